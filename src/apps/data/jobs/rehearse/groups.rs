//! Matches the tables of two surveys, and groups each partitioned table with its partitions.
//!
//! In: surveys before and after a release command. Out: one [`TableGroup`] for each table or view. IO: none.
//!
//! Rows that move between partitions stay in their group and are not reported as lost, but the rows of a dropped
//! partition are.

use std::collections::BTreeMap;

use super::survey::{Column, Oid, Survey, Table};

/// A table with its partitions, before and after the release command.
#[derive(Default)]
pub(super) struct TableGroup<'a> {
    /// The topmost table before the command, unless it is new.
    pub(super) old: Option<&'a Table>,
    /// The topmost table after the command, unless it was dropped.
    pub(super) new: Option<&'a Table>,
    /// The table and all its partitions before the command.
    pub(super) before: Vec<&'a Table>,
    /// The tables after the command, each with its earlier state if it existed.
    pub(super) after: Vec<(Option<&'a Table>, &'a Table)>,
}

/// The groups by the OID of their topmost table.
pub(super) fn of<'a>(before: &'a Survey, after: &'a Survey) -> BTreeMap<Oid, TableGroup<'a>> {
    let mut groups = BTreeMap::<Oid, TableGroup<'a>>::new();
    for table in before.tables.values() {
        groups.entry(table.root).or_default().before.push(table);
    }
    for (oid, table) in &after.tables {
        // What was attached or detached stays where it was counted before.
        let old = before.tables.get(oid);
        let root = old.or_else(|| before.tables.get(&table.root)).map_or(table.root, |known| known.root);
        groups.entry(root).or_default().after.push((old, table));
    }
    for (root, group) in &mut groups {
        (group.old, group.new) = (before.tables.get(root), after.tables.get(root));
    }
    groups
}

impl<'a> TableGroup<'a> {
    pub(super) fn rows_before(&self) -> i64 {
        self.before.iter().map(|part| part.rows).sum()
    }

    pub(super) fn rows_after(&self) -> i64 {
        self.after.iter().map(|(_, part)| part.rows).sum()
    }

    /// The number of non-NULL values that a column had before the command.
    pub(super) fn values_before(&self, name: &str) -> i64 {
        self.before.iter().filter_map(|part| part.column(name)).map(|(_, column)| column.values).sum()
    }

    /// The number of non-NULL values afterwards in the column that was called `name`.
    pub(super) fn values_after(&self, name: &str) -> i64 {
        self.after.iter().filter_map(|part| self.successor(*part, name)).map(|column| column.values).sum()
    }

    /// The column that was called `name`, in one entry of `after`. Partitions number their columns independently.
    pub(super) fn successor(&self, (old, new): (Option<&'a Table>, &'a Table), name: &str) -> Option<&'a Column> {
        if let Some(old) = old {
            return new.columns.get(&old.column(name)?.0);
        }
        let in_parent = self.new?.columns.get(&self.old?.column(name)?.0)?;
        Some(new.column(&in_parent.name)?.1)
    }

    pub(super) fn is_rewritten(&self) -> bool {
        self.after.iter().any(|(old, new)| old.is_some_and(|old| old.file != new.file && old.rows > 0 && new.rows > 0))
    }

    /// How many existing rows were updated, deleted or locked. A row that is updated twice may count twice.
    pub(super) fn rows_locked(&self) -> i64 {
        let of_part = |old: &Table, new: &Table| {
            (new.writes - old.writes).max(new.marked_rows - old.marked_rows).clamp(0, old.rows)
        };
        self.after.iter().filter_map(|(old, new)| Some(of_part((*old)?, new))).sum()
    }

    /// Whether the command may have changed any stored value.
    pub(super) fn was_written(&self) -> bool {
        self.rows_locked() > 0 || self.is_rewritten()
    }
}
