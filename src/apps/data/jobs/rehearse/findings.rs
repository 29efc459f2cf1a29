//! Works out what a rehearsed release command did to the tables of a database's copy.
//!
//! In: surveys of the tables before and after the command, the locks that it held, and the comparison of values. Out:
//! the changed or locked tables, the most severe first. IO: none.

use std::collections::BTreeMap;

use bko_apps_core::api::{ColumnFindings, DatabaseFindings, TableFindings};
use bko_base::printable;

use super::groups::{self, TableGroup};
use super::locks::{Blocks, Locks};
use super::survey::{Oid, Survey, Table};
use super::values::Comparison;
use super::{ranking, types};

/// The maximum length of a type's name, in characters.
const LONGEST_TYPE: usize = 80;
/// Tables in which migration tools update their own rows, apart from those with the word `migrations` in their name.
const TOOL_TABLES: [&str; 5] =
    ["alembic_version", "ar_internal_metadata", "databasechangelog", "databasechangeloglock", "flyway_schema_history"];
/// Parts of the names of timestamps that a trigger or an ORM sets in every update, including a harmless backfill.
const UPDATE_TIMES: [&str; 3] = ["update", "modif", "changed"];

/// Compares two surveys of a database, and adds the locks and the changed values between them.
pub(super) fn compare(
    before: &Survey,
    after: &Survey,
    locks: &Locks,
    comparisons: &BTreeMap<Oid, Comparison>,
) -> DatabaseFindings {
    let mut tables = Vec::new();
    for (root, group) in groups::of(before, after) {
        let Some(table) = group.old.or(group.new) else { continue };
        let unchanged = TableFindings { name: table.name.clone(), ..TableFindings::default() };
        let mut found = TableFindings {
            renamed_to: group.new.map(|new| new.name.clone()).filter(|name| *name != table.name),
            reads_blocked_millis: locks.longest(root, Blocks::Reads),
            writes_blocked_millis: locks.longest(root, Blocks::Writes),
            ..unchanged.clone()
        };
        if !table.is_view {
            add_table_changes(&mut found, &group, comparisons.get(&root));
            found.rows_locked_millis = if found.rows_locked > 0 { locks.longest(root, Blocks::Rows) } else { 0 };
        } else if let Some(view) = group.old {
            add_view_changes(&mut found, view, after);
        }
        if found != (TableFindings { rows_before: found.rows_before, rows_after: found.rows_before, ..unchanged }) {
            tables.push(found);
        }
    }
    DatabaseFindings { bytes: before.bytes, millis: locks.span(), values_compared: true, ..ranking::select(tables) }
}

/// Adds what queries of a view will miss. Migrations often drop a view and create it again, so only its name counts.
fn add_view_changes(found: &mut TableFindings, view: &Table, after: &Survey) {
    let Some(successor) = after.tables.values().find(|table| table.name == view.name) else {
        found.view_dropped = found.renamed_to.is_none();
        return;
    };
    let missing = view.columns.values().filter(|column| successor.column(&column.name).is_none());
    found.columns = missing.map(|column| ColumnFindings { name: column.name.clone(), ..Default::default() }).collect();
    found.renamed_to = None;
}

/// Adds the changes to a table's rows and columns.
fn add_table_changes(found: &mut TableFindings, group: &TableGroup<'_>, comparison: Option<&Comparison>) {
    let (rows_before, rows_after) = (group.rows_before(), group.rows_after());
    (found.rows_before, found.rows_after) = (group.old.map(|_| rows_before), group.new.map(|_| rows_after));
    let Some((old, new)) = group.old.zip(group.new) else { return };
    (found.rewritten, found.rows_locked) = (group.is_rewritten(), group.rows_locked());
    let rows_missing = comparison.map_or(0, |comparison| comparison.rows_missing);
    found.rows_missing = if rows_missing > rows_before - rows_after { rows_missing } else { 0 };
    found.columns = changed_columns(old, new, group, comparison);
    let has_changed_values = found.columns.iter().any(|column| column.lost + column.changed > 0);
    if group.was_written() || has_changed_values {
        let rows_compared = comparison.map_or(0, |comparison| comparison.rows_compared);
        found.rows_compared = Some(rows_compared).filter(|compared| *compared < rows_before && rows_after > 0);
        found.bookkeeping = is_tool_table(&old.name, rows_before.max(rows_after));
    }
    for column in found.columns.iter_mut().filter(|column| column.changed > 0 && column.old_type.is_none()) {
        column.bookkeeping = found.bookkeeping || is_update_time(old, &column.name);
    }
}

/// Whether a migration tool keeps its state in this table. A tool of the app's own typically has a single row.
fn is_tool_table(name: &str, rows: i64) -> bool {
    let name = name.rsplit('.').next().unwrap_or(name).to_lowercase();
    let has_word = |wanted: &[&str]| name.split('_').any(|word| wanted.contains(&word));
    TOOL_TABLES.contains(&name.as_str())
        || has_word(&["migrations"])
        || (rows == 1 && has_word(&["migration", "schema", "version", "meta", "metadata"]))
}

/// Whether a column records when its row was last updated.
fn is_update_time(table: &Table, name: &str) -> bool {
    let is_timestamp = table.column(name).is_some_and(|(_, column)| column.type_name.starts_with("timestamp"));
    is_timestamp && UPDATE_TIMES.iter().any(|part| name.to_lowercase().contains(part))
}

/// The columns that were dropped, renamed or converted, or whose values were lost or overwritten.
fn changed_columns(
    old: &Table,
    new: &Table,
    group: &TableGroup<'_>,
    comparison: Option<&Comparison>,
) -> Vec<ColumnFindings> {
    let is_sampled = comparison.is_some_and(|comparison| comparison.rows_compared < group.rows_before());
    let written = Some(group.rows_locked()).filter(|rows| is_sampled && *rows > 0 && !group.is_rewritten());
    let mut columns = Vec::new();
    for (number, column) in &old.columns {
        let values = group.values_before(&column.name);
        let mut found = ColumnFindings { name: column.name.clone(), values, ..ColumnFindings::default() };
        if let Some(successor) = new.columns.get(number) {
            found.kept = successor.name == column.name;
            found.renamed_to = (!found.kept).then(|| successor.name.clone());
            if successor.type_name != column.type_name {
                found.old_type = Some(printable::clip(&column.type_name, LONGEST_TYPE));
                found.new_type = Some(printable::clip(&successor.type_name, LONGEST_TYPE));
                found.narrowed = types::is_narrower(&column.type_name, &successor.type_name);
            }
            if let Some(changes) = comparison.and_then(|comparison| comparison.columns.get(&column.name)) {
                // An estimate from a sample may exceed what is possible.
                let possible = values.min(written.unwrap_or(values));
                found.lost = changes.lost.min(possible);
                found.changed = changes.changed.min(possible - found.lost);
            }
        }
        if !found.kept || found.old_type.is_some() || found.lost + found.changed > 0 {
            columns.push(found);
        }
    }
    columns
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A survey of tables, each given by its OID, its parent's OID and its row count.
    fn survey(tables: impl IntoIterator<Item = (Oid, Oid, i64)>) -> Survey {
        let table = |(oid, root, rows): (Oid, Oid, i64)| {
            (oid, Table { name: format!("t{oid}"), root, rows, ..Table::default() })
        };
        Survey { tables: tables.into_iter().map(table).collect(), ..Survey::default() }
    }

    fn rows(before: &Survey, after: &Survey) -> Vec<(String, Option<i64>, Option<i64>)> {
        let tables = compare(before, after, &Locks::default(), &BTreeMap::new()).tables;
        tables.into_iter().map(|table| (table.name, table.rows_before, table.rows_after)).collect()
    }

    #[test]
    fn only_a_dropped_partition_loses_rows() {
        let before = survey([(1, 1, 0), (2, 1, 5), (3, 1, 7), (4, 4, 9)]);
        let moved_detached_and_attached = survey([(1, 1, 0), (2, 1, 1), (5, 1, 4), (3, 3, 7), (4, 1, 9)]);
        assert!(rows(&before, &moved_detached_and_attached).is_empty());
        assert_eq!(rows(&before, &survey([(1, 1, 0), (2, 1, 5), (4, 4, 9)])), [("t1".to_owned(), Some(12), Some(5))]);
    }

    #[test]
    fn only_the_tables_of_migration_tools_are_bookkeeping() {
        for name in ["alembic_version", "app.schema_migrations", "knex_migrations_lock", "DATABASECHANGELOGLOCK"] {
            assert!(is_tool_table(name, 2), "{name}");
        }
        assert!(is_tool_table("schema_version", 1) && !is_tool_table("product_version", 2));
        assert!(!is_tool_table("immigrations", 2) && !is_tool_table("users", 1));
    }

    #[test]
    fn one_dropped_table_is_reported_among_many_that_shrink() {
        let before = survey((1..=100).map(|oid| (oid, oid, 1000)).chain([(999, 999, 1)]));
        let after = survey((1..=100).map(|oid| (oid, oid, 1000 - i64::from(oid))));
        let reported = rows(&before, &after);
        assert_eq!(reported[..2], [("t100".to_owned(), Some(1000), Some(900)), ("t999".to_owned(), Some(1), None)]);
        assert_eq!((reported.len(), compare(&before, &after, &Locks::default(), &BTreeMap::new()).omitted), (40, 61));
    }
}
