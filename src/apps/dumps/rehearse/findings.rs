//! What a command has done to the tables, from the surveys before and after it and from its locks. Pure.
//!
//! Partitions count under their table, so rows that move between them are not lost, and those of a dropped one are.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use bko_apps_core::api::{ColumnFindings, DatabaseFindings, TableFindings};

use super::locks::{Locks, Stops};
use super::survey::{Oid, Survey, Table};

const MOST_TABLES: usize = 40;
/// Of each table.
const MOST_COLUMNS: usize = 40;

/// How grave a finding is in each way that a limit may judge. The gravest of each way is always told.
const GRAVITY: [fn(&TableFindings) -> i64; 5] = [
    |table| table.writes_blocked_millis,
    |table| table.rows_before.zip(table.rows_after).map_or(0, |(before, after)| before - after),
    |table| table.rows_before.filter(|_| table.rows_after.is_none()).unwrap_or(0),
    |table| table.columns.iter().map(lost).max().unwrap_or(0),
    |table| table.rows_before.filter(|_| table.rewritten).unwrap_or(0),
];

/// A table with its partitions.
#[derive(Default)]
struct Family<'a> {
    before: Vec<&'a Table>,
    rows_after: i64,
    is_rewritten: bool,
}

pub(super) fn of(before: &Survey, after: &Survey, locks: &Locks) -> DatabaseFindings {
    let mut families = BTreeMap::<Oid, Family<'_>>::new();
    for table in before.tables.values() {
        families.entry(table.root).or_default().before.push(table);
    }
    for (oid, table) in &after.tables {
        // What was attached or detached stays where it was counted before.
        let old = before.tables.get(oid);
        let root = old.or_else(|| before.tables.get(&table.root)).map_or(table.root, |known| known.root);
        let family = families.entry(root).or_default();
        family.rows_after += table.rows;
        family.is_rewritten |= old.is_some_and(|old| old.file != table.file && old.rows > 0 && table.rows > 0);
    }
    let tables = families.iter().filter_map(|(root, family)| {
        let blocked = [Stops::Reads, Stops::Writes].map(|stops| locks.longest(*root, stops));
        change(before.tables.get(root), after.tables.get(root), family, blocked)
    });
    let mut tables = gravest_first(tables.collect());
    let omitted = u32::try_from(tables.len().saturating_sub(MOST_TABLES)).unwrap_or(u32::MAX);
    tables.truncate(MOST_TABLES);
    DatabaseFindings { bytes: before.bytes, millis: locks.span(), tables, omitted, ..DatabaseFindings::default() }
}

/// Nothing, if there is nothing to tell.
fn change(old: Option<&Table>, new: Option<&Table>, family: &Family<'_>, blocked: [i64; 2]) -> Option<TableFindings> {
    let (table, [reads_blocked_millis, writes_blocked_millis]) = (old.or(new)?, blocked);
    let name = table.name.clone();
    let mut found = TableFindings { name, reads_blocked_millis, writes_blocked_millis, ..TableFindings::default() };
    if !table.is_view {
        found.renamed_to = new.map(|new| new.name.clone()).filter(|name| *name != table.name);
        found.rows_before = old.map(|_| family.before.iter().map(|part| part.rows).sum());
        found.rows_after = new.map(|_| family.rows_after);
        found.rewritten = family.is_rewritten;
        found.columns = old.zip(new).map(|(old, new)| columns(old, new, family)).unwrap_or_default();
    }
    let is_renamed_or_narrower = found.renamed_to.is_some() || !found.columns.is_empty();
    let has_other_rows = found.rewritten || found.rows_before != found.rows_after;
    (is_renamed_or_narrower || has_other_rows || writes_blocked_millis > 0).then_some(found)
}

fn columns(old: &Table, new: &Table, family: &Family<'_>) -> Vec<ColumnFindings> {
    let changed = old.columns.iter().filter(|(number, name)| new.columns.get(*number) != Some(*name));
    let mut columns = Vec::from_iter(changed.map(|(number, name)| ColumnFindings {
        name: name.clone(),
        renamed_to: new.columns.get(number).cloned(),
        values: family.before.iter().filter_map(|part| part.values.get(name)).sum(),
    }));
    columns.sort_by_key(|column| Reverse(lost(column)));
    columns.truncate(MOST_COLUMNS);
    columns
}

fn lost(column: &ColumnFindings) -> i64 {
    if column.renamed_to.is_none() { column.values } else { 0 }
}

/// By the best place that each has in any of the rankings, and then by name.
fn gravest_first(tables: Vec<TableFindings>) -> Vec<TableFindings> {
    let mut placed = Vec::from_iter(tables.into_iter().map(|table| (usize::MAX, table)));
    for gravity in GRAVITY {
        placed.sort_by_key(|(_, table)| Reverse(gravity(table)));
        for (place, (best, _)) in placed.iter_mut().take_while(|(_, table)| gravity(table) > 0).enumerate() {
            *best = place.min(*best);
        }
    }
    placed.sort_by(|a, b| (a.0, &a.1.name).cmp(&(b.0, &b.1.name)));
    placed.into_iter().map(|(_, table)| table).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Of tables by their number, their root and their rows.
    fn survey(tables: impl IntoIterator<Item = (Oid, Oid, i64)>) -> Survey {
        let table = |(oid, root, rows): (Oid, Oid, i64)| {
            (oid, Table { name: format!("t{oid}"), root, rows, ..Table::default() })
        };
        Survey { tables: tables.into_iter().map(table).collect(), ..Survey::default() }
    }

    fn rows(before: &Survey, after: &Survey) -> Vec<(String, Option<i64>, Option<i64>)> {
        let tables = of(before, after, &Locks::default()).tables;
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
    fn one_dropped_table_is_told_among_many_that_shrink() {
        let before = survey((1..=100).map(|oid| (oid, oid, 1000)).chain([(999, 999, 1)]));
        let after = survey((1..=100).map(|oid| (oid, oid, 1000 - i64::from(oid))));
        let told = rows(&before, &after);
        assert_eq!(told[..2], [("t100".to_owned(), Some(1000), Some(900)), ("t999".to_owned(), Some(1), None)]);
        assert_eq!((told.len(), of(&before, &after, &Locks::default()).omitted), (MOST_TABLES, 61));
    }
}
