//! What a release command did, against the app's limits, in sentences.

use bko_apps_core::api::{DatabaseFindings, DatabaseReport, Objection, RehearsalSettings, TableFindings};
use bko_base::printable;

use super::context::objection;
use crate::rehearsal_report::{count, time};

/// Objections to limits in one report. Its tables show the rest.
const MOST: usize = 20;

fn quoted(name: &str) -> String {
    format!("\"{}\"", printable::line(name, 130))
}

fn some(number: i64, what: &str) -> String {
    format!("{} {what}{}", count(number), if number == 1 { "" } else { "s" })
}

/// What the server knows of why a release command has failed or hung.
pub(super) fn cause(found: &DatabaseFindings, has_hung: bool) -> Option<String> {
    if has_hung {
        return found.unfinished.clone();
    }
    let error = found.errors.last()?;
    let names = String::from_iter(error.names.iter().map(|name| format!(", {}", quoted(name))));
    Some(format!("the server's last error was: {} (SQLSTATE {}{names})", error.meaning, error.code))
}

/// What exceeds the limits: losses first, then locks.
pub(super) fn beyond(limits: &RehearsalSettings, databases: &[DatabaseReport]) -> Vec<Objection> {
    let (mut losses, mut locks) = (Vec::new(), Vec::new());
    for database in databases {
        for table in database.findings.iter().flat_map(|found| &found.tables) {
            let what = format!("{} of {}", quoted(&table.name), database.name);
            losses.extend(lost(limits, table, &what));
            locks.extend(locked(limits, table, &what));
        }
    }
    losses.into_iter().chain(locks).take(MOST).map(|(reason, message)| objection(reason, &message, false)).collect()
}

fn lost(limits: &RehearsalSettings, table: &TableFindings, what: &str) -> Vec<(&'static str, String)> {
    const DROPS: &str = "and rehearsal.allowDrops is off";
    let (mut all, most) = (Vec::new(), limits.max_deleted_rows);
    match (table.rows_before, table.rows_after) {
        (Some(before @ 1..), None) if !limits.allow_drops => {
            all.push(("TableDropped", format!("the table {what} is dropped with {}, {DROPS}", some(before, "row"))));
        }
        (Some(before), Some(after)) if before - after > i64::from(most) => {
            let rows = format!("{} of its {}", count(before - after), some(before, "row"));
            all.push(("RowsDeleted", format!("the table {what} loses {rows}, and rehearsal.maxDeletedRows is {most}")));
        }
        _ => {}
    }
    let gone = table.columns.iter().filter(|column| column.renamed_to.is_none() && column.values > 0);
    for column in gone.filter(|_| !limits.allow_drops && table.rows_after.is_some()) {
        let (name, values) = (quoted(&column.name), some(column.values, "value"));
        all.push(("ColumnDropped", format!("the column {name} in {what} is dropped with {values}, {DROPS}")));
    }
    all
}

fn locked(limits: &RehearsalSettings, table: &TableFindings, what: &str) -> Option<(&'static str, String)> {
    let most = limits.max_lock_millis();
    let both = [("reads and writes", table.reads_blocked_millis), ("writes", table.writes_blocked_millis)];
    let (against, millis) = both.into_iter().find(|(_, millis)| *millis > most)?;
    let how = if table.rewritten { "is rewritten, and locked" } else { "is locked" };
    let (long, most) = (time(millis), time(most));
    Some(("LongLock", format!("the table {what} {how} against {against} for {long}, and rehearsal.maxLock is {most}")))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn said(limits: &Value, mut table: Value) -> Vec<String> {
        table["name"] = json!("orders");
        let database = serde_json::from_value(json!({"name": "db", "findings": {"tables": [table]}})).unwrap();
        let all = beyond(&serde_json::from_value(limits.clone()).unwrap(), &[database]);
        assert!(all.iter().all(|one| !one.fatal));
        all.into_iter().map(|one| one.message).collect()
    }

    #[test]
    fn what_exceeds_a_limit_is_named_with_the_setting_that_allows_it() {
        let column = json!([{"name": "note", "values": 1}]);
        for (table, want, allowing) in [
            (
                json!({"rowsBefore": 9, "rowsAfter": 9, "rewritten": true, "readsBlockedMillis": 4200, "writesBlockedMillis": 4200}),
                "the table \"orders\" of db is rewritten, and locked against reads and writes for 4.2s, and rehearsal.maxLock is 2.0s",
                json!({"maxLock": "4200ms"}),
            ),
            (
                json!({"rowsBefore": 9, "rowsAfter": 9, "readsBlockedMillis": 5, "writesBlockedMillis": 2500}),
                "the table \"orders\" of db is locked against writes for 2.5s, and rehearsal.maxLock is 2.0s",
                json!({"maxLock": "1m"}),
            ),
            (
                json!({"rowsBefore": 9, "rowsAfter": 0}),
                "the table \"orders\" of db loses 9 of its 9 rows, and rehearsal.maxDeletedRows is 0",
                json!({"maxDeletedRows": 9}),
            ),
            (
                json!({"rowsBefore": 1}),
                "the table \"orders\" of db is dropped with 1 row, and rehearsal.allowDrops is off",
                json!({"allowDrops": true}),
            ),
            (
                json!({"rowsBefore": 9, "rowsAfter": 9, "columns": column}),
                "the column \"note\" in \"orders\" of db is dropped with 1 value, and rehearsal.allowDrops is off",
                json!({"allowDrops": true}),
            ),
        ] {
            assert_eq!(said(&json!({}), table.clone()), [want]);
            assert_eq!(said(&allowing, table), [""; 0]);
        }
    }

    #[test]
    fn what_loses_nothing_is_no_objection() {
        let columns = json!([{"name": "empty"}, {"name": "a", "renamedTo": "b", "values": 9}]);
        for table in [
            json!({"rowsBefore": 0}),
            json!({"rowsAfter": 5}),
            json!({"rowsBefore": 9, "rowsAfter": 10, "renamedTo": "sales", "columns": columns, "rewritten": true}),
        ] {
            assert_eq!(said(&json!({}), table), [""; 0]);
        }
    }
}
