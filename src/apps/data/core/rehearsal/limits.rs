//! Judges what a rehearsed release command did to the copies of the databases.
//!
//! In: the findings of each copy, and the limits in the app's settings `rehearsal`. Out: objections that hold the
//! release until somebody accepts them, and the likely cause of a failure. IO: none.

use bko_apps_core::api::{
    ColumnFindings, DatabaseFindings, DatabaseReport, Objection, RehearsalSettings, TableFindings,
};
use bko_base::printable;

use super::planner::objection;
use crate::rehearsal_report::{estimate, format_count, format_millis, plural};

/// The maximum number of objections to exceeded limits. The report's tables show the rest.
const MAX_OBJECTIONS: usize = 20;
const DROPS: &str = "rehearsal.allowDrops is off";

fn quoted(name: &str) -> String {
    format!("\"{}\"", printable::line(name, 130))
}

/// Explains a failed release command by the server's last error, or a hung one by its unfinished work.
pub(super) fn failure_cause(found: &DatabaseFindings, has_hung: bool) -> Option<String> {
    if has_hung {
        return found.unfinished.clone();
    }
    let error = found.errors.last()?;
    let names = String::from_iter(error.names.iter().map(|name| format!(", {}", quoted(name))));
    Some(format!("the last PostgreSQL error was: {} (SQLSTATE {}{names})", error.meaning, error.code))
}

/// The reason and the message of an objection.
type Cause = (&'static str, String);

/// An objection for each exceeded limit: lost data first, then names that the live release may miss, then long locks.
pub fn objections(limits: &RehearsalSettings, databases: &[DatabaseReport], has_live_release: bool) -> Vec<Objection> {
    // If there is a command, the live release runs it next, and its failure holds the new release.
    let is_live_release_untested = has_live_release && limits.command.is_empty();
    let (mut losses, mut names, mut locks) = (Vec::new(), Vec::new(), Vec::new());
    for database in databases {
        for table in database.findings.iter().flat_map(|found| &found.tables) {
            let what = format!("{} in {}", quoted(&table.name), database.name);
            losses.extend(lost_rows(limits, table, &what));
            losses.extend(table.columns.iter().filter_map(|column| lost_values(limits, table, column, &what)));
            if is_live_release_untested {
                names.extend(missing_names(limits, table, &what));
            }
            locks.extend(long_lock(limits, table, &what).or_else(|| long_row_lock(limits, table, &what)));
        }
    }
    let exceeded = losses.into_iter().chain(names).chain(locks).take(MAX_OBJECTIONS);
    exceeded.map(|(reason, message)| objection(reason, &message, false)).collect()
}

/// Objects to a dropped table or to deleted rows. Here and below, `what` names the table.
fn lost_rows(limits: &RehearsalSettings, table: &TableFindings, what: &str) -> Option<Cause> {
    let (before, max) = (table.rows_before.filter(|rows| *rows > 0)?, limits.max_deleted_rows);
    let rows = plural(before, "row");
    if table.rows_after.is_none() {
        let message = format!("the migration drops the table {what} with {rows} ({DROPS})");
        return (!limits.allow_drops).then_some(("TableDropped", message));
    }
    let deleted = table.rows_deleted();
    let verb = if deleted == table.rows_missing { "deletes, or changes the key of," } else { "deletes" };
    let count = format_count(deleted);
    let message =
        format!("the migration {verb} {count} of {rows} of the table {what} (rehearsal.maxDeletedRows is {max})");
    (deleted > i64::from(max)).then_some(("RowsDeleted", message))
}

/// Objects to a dropped column, or to values that were erased, overwritten or altered by a conversion.
fn lost_values(
    limits: &RehearsalSettings,
    table: &TableFindings,
    column: &ColumnFindings,
    what: &str,
) -> Option<Cause> {
    let (what, max) = (format!("the column {} of {what}", quoted(&column.name)), limits.max_changed_values);
    if column.is_dropped() {
        let message = format!("the migration drops {what} with {} ({DROPS})", plural(column.values, "value"));
        return (column.values > 0 && !limits.allow_drops).then_some(("ColumnDropped", message));
    }
    let types = column.old_type.as_ref().zip(column.new_type.as_ref());
    let conversion = types.map(|(old, new)| format!("converts {what} from {old} to {new}"));
    let limit = format!("rehearsal.maxChangedValues is {max}");
    if column.values_destroyed() <= i64::from(max) {
        // A sample can miss the few values that do not fit.
        let is_unverified = column.narrowed && table.rows_compared.is_some() && column.values > i64::from(max);
        let doubt = "which may lose data, and not all rows could be compared";
        return is_unverified.then_some(("TypeNarrowed", format!("the migration {}, {doubt} ({limit})", conversion?)));
    }
    let counts = [("erases", column.lost), ("changes", column.values_destroyed() - column.lost)];
    let effects = counts.into_iter().filter(|(_, count)| *count > 0);
    let effects = Vec::from_iter(effects.map(|(verb, count)| format!("{verb} {}", estimate(table, count, "value"))));
    let message = match conversion {
        Some(conversion) => format!("the migration {conversion}, which {} ({limit})", effects.join(" and ")),
        None => format!("the migration {} in {what} ({limit})", effects.join(" and ")),
    };
    let reason = match (column.lost, column.narrowed) {
        (1.., _) => "ValuesLost",
        (_, true) => "TypeNarrowed",
        (_, false) => "ValuesChanged",
    };
    Some((reason, message))
}

/// Objects to renames and dropped views, which break a live release that still uses the old names.
fn missing_names(limits: &RehearsalSettings, table: &TableFindings, what: &str) -> Vec<Cause> {
    let is_view = table.rows_before.is_none();
    let kind = if is_view { "view" } else { "table" };
    let mut changes = Vec::new();
    changes.extend(
        table.renamed_to.iter().map(|new| ("TableRenamed", format!("renames the {kind} {what} to {}", quoted(new)))),
    );
    if table.view_dropped && !limits.allow_drops {
        changes.push(("ViewDropped", format!("drops the view {what}")));
    }
    for column in &table.columns {
        let name = quoted(&column.name);
        if let Some(new) = &column.renamed_to {
            changes.push(("ColumnRenamed", format!("renames the column {name} of {what} to {}", quoted(new))));
        } else if is_view && !limits.allow_drops {
            changes.push(("ViewDropped", format!("removes the column {name} from the view {what}")));
        }
    }
    let risk = "and the live release may still use that name (set rehearsal.command to test this)";
    changes.into_iter().map(|(reason, change)| (reason, format!("the migration {change}, {risk}"))).collect()
}

/// Objects to a table that was locked for too long.
fn long_lock(limits: &RehearsalSettings, table: &TableFindings, what: &str) -> Option<Cause> {
    let max = limits.max_lock_millis();
    let both = [("reads and writes", table.reads_blocked_millis), ("writes", table.writes_blocked_millis)];
    let (access, millis) = both.into_iter().find(|(_, millis)| *millis > max)?;
    let verb = if table.rewritten { "rewrites" } else { "locks" };
    let (long, max) = (format_millis(millis), format_millis(max));
    let effect = format!("which blocks {access} for {long} (rehearsal.maxLock is {max})");
    Some(("LongLock", format!("the migration {verb} the table {what}, {effect}")))
}

/// Objects to rows that were locked for too long.
fn long_row_lock(limits: &RehearsalSettings, table: &TableFindings, what: &str) -> Option<Cause> {
    let max = limits.max_lock_millis();
    let millis = Some(table.row_lock_millis()).filter(|millis| *millis > max)?;
    let (rows, long, max) = (plural(table.rows_locked, "row"), format_millis(millis), format_millis(max));
    let effect = format!("and its longest transaction there takes {long} (rehearsal.maxLock is {max})");
    Some(("LongRowLock", format!("the migration locks {rows} of the table {what}, {effect}")))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn messages(limits: &Value, mut table: Value) -> Vec<String> {
        table["name"] = json!("orders");
        let database = bko_base::json::from_value(&json!({"name": "db", "findings": {"tables": [table]}})).unwrap();
        let all = objections(&bko_base::json::from_value(limits).unwrap(), &[database], true);
        assert!(all.iter().all(|one| !one.fatal));
        all.into_iter().map(|one| one.message).collect()
    }

    /// A table of nine rows whose column `n` has these findings.
    fn with_column(mut column: Value, rows_compared: Option<i64>) -> Value {
        (column["name"], column["values"], column["kept"]) = (json!("n"), json!(9), json!(true));
        json!({"rowsBefore": 9, "rowsAfter": 9, "rowsCompared": rows_compared, "columns": [column]})
    }

    #[test]
    fn what_exceeds_a_limit_is_named_with_the_setting_that_allows_it() {
        let column = json!([{"name": "note", "values": 1}]);
        for (table, want, allowing) in [
            (
                json!({"rowsBefore": 9, "rowsAfter": 9, "rewritten": true, "readsBlockedMillis": 4200, "writesBlockedMillis": 4200}),
                "the migration rewrites the table \"orders\" in db, which blocks reads and writes for 4.2s (rehearsal.maxLock is 2.0s)",
                json!({"maxLock": "4200ms"}),
            ),
            (
                json!({"rowsBefore": 9, "rowsAfter": 9, "readsBlockedMillis": 5, "writesBlockedMillis": 2500}),
                "the migration locks the table \"orders\" in db, which blocks writes for 2.5s (rehearsal.maxLock is 2.0s)",
                json!({"maxLock": "1m"}),
            ),
            (
                json!({"rowsBefore": 9, "rowsAfter": 0}),
                "the migration deletes 9 of 9 rows of the table \"orders\" in db (rehearsal.maxDeletedRows is 0)",
                json!({"maxDeletedRows": 9}),
            ),
            (
                json!({"rowsBefore": 1}),
                "the migration drops the table \"orders\" in db with 1 row (rehearsal.allowDrops is off)",
                json!({"allowDrops": true}),
            ),
            (
                json!({"rowsBefore": 9, "rowsAfter": 9, "columns": column}),
                "the migration drops the column \"note\" of \"orders\" in db with 1 value (rehearsal.allowDrops is off)",
                json!({"allowDrops": true}),
            ),
            (
                with_column(json!({"lost": 2, "changed": 1}), None),
                "the migration erases 2 values and changes 1 value in the column \"n\" of \"orders\" in db (rehearsal.maxChangedValues is 0)",
                json!({"maxChangedValues": 3}),
            ),
            (
                with_column(
                    json!({"oldType": "numeric", "newType": "integer", "narrowed": true, "changed": 6}),
                    Some(3),
                ),
                "the migration converts the column \"n\" of \"orders\" in db from numeric to integer, which changes about 6 values (rehearsal.maxChangedValues is 0)",
                json!({"maxChangedValues": 9}),
            ),
            (
                with_column(json!({"oldType": "numeric", "newType": "integer", "narrowed": true}), Some(3)),
                "the migration converts the column \"n\" of \"orders\" in db from numeric to integer, which may lose data, and not all rows could be compared (rehearsal.maxChangedValues is 0)",
                json!({"maxChangedValues": 9}),
            ),
            (
                with_column(json!({"renamedTo": "m"}), None),
                "the migration renames the column \"n\" of \"orders\" in db to \"m\", and the live release may still use that name (set rehearsal.command to test this)",
                json!({"command": ["check"]}),
            ),
            (
                json!({"viewDropped": true}),
                "the migration drops the view \"orders\" in db, and the live release may still use that name (set rehearsal.command to test this)",
                json!({"allowDrops": true}),
            ),
            (
                json!({"rowsBefore": 9, "rowsAfter": 9, "rowsLocked": 9, "rowsLockedMillis": 12_000}),
                "the migration locks 9 rows of the table \"orders\" in db, and its longest transaction there takes 12s (rehearsal.maxLock is 2.0s)",
                json!({"maxLock": "12s"}),
            ),
        ] {
            assert_eq!(messages(&json!({}), table.clone()), [want]);
            assert_eq!(messages(&allowing, table), [""; 0]);
        }
    }

    #[test]
    fn what_loses_nothing_is_no_objection() {
        let columns = json!([{"name": "empty"}, {"name": "a", "renamedTo": "b", "values": 9}]);
        for table in [
            json!({"rowsBefore": 0}),
            json!({"rowsAfter": 5}),
            with_column(json!({"oldType": "bigint", "newType": "integer", "narrowed": true}), None),
            with_column(json!({"changed": 9, "bookkeeping": true}), None),
        ] {
            assert_eq!(messages(&json!({}), table), [""; 0]);
        }
        let renamed =
            json!({"rowsBefore": 9, "rowsAfter": 10, "renamedTo": "sales", "columns": columns, "rewritten": true});
        let database = bko_base::json::from_value(&json!({"name": "db", "findings": {"tables": [renamed]}})).unwrap();
        assert!(objections(&RehearsalSettings::default(), &[database], false).is_empty());
    }
}
