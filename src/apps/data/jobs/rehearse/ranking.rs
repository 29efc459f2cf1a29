//! Sorts the findings of a database by severity, and cuts them down to a size that fits a log line and a status.
//!
//! In: the findings of all tables. Out: the most severe ones, and how many were left out. IO: none.
//!
//! The worst table and column by each measure always stay, so that truncation hides no reason to hold the release.

use std::cmp::Reverse;

use bko_apps_core::api::{ColumnFindings, DatabaseFindings, TableFindings};

/// The size of JSON above which fewer tables and columns are listed.
const MAX_BYTES: usize = 128 << 10;
/// The numbers of tables, and of columns in each, that are tried in turn. The last has one for each measure.
const SIZES: [(usize, usize); 3] = [(40, 40), (40, 8), (TABLE_MEASURES.len(), COLUMN_MEASURES.len())];

const COLUMN_MEASURES: [fn(&ColumnFindings) -> i64; 4] = [
    |column| if column.is_dropped() { column.values } else { 0 },
    ColumnFindings::values_destroyed,
    |column| i64::from(column.narrowed && column.values > 0),
    |column| i64::from(column.renamed_to.is_some()),
];

const TABLE_MEASURES: [fn(&TableFindings) -> i64; 10] = [
    |table| table.writes_blocked_millis,
    TableFindings::rows_deleted,
    |table| table.rows_before.filter(|_| table.rows_after.is_none()).unwrap_or(0),
    |table| worst_column(table, 0),
    |table| worst_column(table, 1),
    |table| if table.rows_compared.is_some() { worst_column(table, 2) } else { 0 },
    |table| worst_column(table, 3).max(table.renamed_to.is_some().into()),
    |table| i64::from(table.view_dropped || (table.rows_before.is_none() && !table.columns.is_empty())),
    TableFindings::row_lock_millis,
    |table| table.rows_before.filter(|_| table.rewritten).unwrap_or(0),
];

fn worst_column(table: &TableFindings, measure: usize) -> i64 {
    table.columns.iter().map(COLUMN_MEASURES[measure]).max().unwrap_or(0)
}

/// Findings with the most severe of these tables, and the number of the others.
pub(super) fn select(mut tables: Vec<TableFindings>) -> DatabaseFindings {
    tables.sort_by(|one, other| one.name.cmp(&other.name));
    for table in &mut tables {
        table.columns = most_severe_first(std::mem::take(&mut table.columns), &COLUMN_MEASURES);
    }
    let mut found = DatabaseFindings { tables: most_severe_first(tables, &TABLE_MEASURES), ..Default::default() };
    for (max_tables, max_columns) in SIZES {
        found.omitted += truncate(&mut found.tables, max_tables);
        for table in &mut found.tables {
            table.omitted_columns += truncate(&mut table.columns, max_columns);
        }
        if serde_json::to_vec(&found).is_ok_and(|json| json.len() <= MAX_BYTES) {
            break;
        }
    }
    found
}

/// Returns the number of removed items.
fn truncate<T>(items: &mut Vec<T>, max: usize) -> u32 {
    let removed = items.len().saturating_sub(max);
    items.truncate(max);
    u32::try_from(removed).unwrap_or(u32::MAX)
}

/// Sorts items by their highest rank in any measure. Items of equal rank keep their order.
fn most_severe_first<T>(items: Vec<T>, measures: &[fn(&T) -> i64]) -> Vec<T> {
    let mut ranked = Vec::from_iter(items.into_iter().enumerate().map(|(index, item)| (usize::MAX, index, item)));
    for measure in measures {
        ranked.sort_by_key(|(_, index, item)| (Reverse(measure(item)), *index));
        for (rank, (best, ..)) in ranked.iter_mut().take_while(|(.., item)| measure(item) > 0).enumerate() {
            *best = rank.min(*best);
        }
    }
    ranked.sort_by_key(|(best, index, _)| (*best, *index));
    ranked.into_iter().map(|(.., item)| item).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longest_findings_fit_and_keep_their_only_loss() {
        // JSON needs six bytes for a control character.
        let name = |length: usize| "\u{1}".repeat(length);
        let renamed = ColumnFindings {
            name: name(63),
            renamed_to: Some(name(63)),
            old_type: Some(name(80)),
            new_type: Some(name(80)),
            ..ColumnFindings::default()
        };
        let table = TableFindings {
            name: name(127),
            renamed_to: Some(name(127)),
            columns: vec![renamed; 50],
            ..TableFindings::default()
        };
        let mut tables = vec![table; 60];
        tables[59].columns[49].lost = 1;
        let found = select(tables);
        assert!(serde_json::to_vec(&found).unwrap().len() <= MAX_BYTES);
        assert_eq!((found.tables.len(), found.omitted, found.tables[0].omitted_columns), (10, 50, 46));
        assert!(found.tables.iter().flat_map(|table| &table.columns).any(|column| column.lost == 1));
    }
}
