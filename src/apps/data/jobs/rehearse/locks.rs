//! Measures how long a rehearsed release command blocks reads and writes of each table.
//!
//! In: timed samples of `pg_locks`. Out: the longest lock of each table, and how long the command was connected. IO:
//! none.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::survey::{Oid, Survey};

/// The query for one sample. Each row is a lock that blocks writes to a table or to some of its rows: its relation, its
/// transaction and its mode. A lock that is not yet granted counts, since other queries queue behind it. Each session
/// of the app adds a row with the relation 0.
pub(super) const QUERY: &str = "
    SELECT relation, virtualtransaction, mode FROM pg_locks
    WHERE locktype = 'relation' AND mode NOT IN ('AccessShareLock', 'ShareUpdateExclusiveLock', 'SIReadLock')
    UNION ALL SELECT 0::oid, '', '' FROM pg_stat_get_activity(NULL)
    WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()";

/// The most time that is added before and after the samples that saw a lock. Within this limit, a lock is assumed to
/// begin and end halfway between two samples.
const MAX_EXTRAPOLATION: Duration = Duration::from_millis(50);

/// The kind of access that a lock blocks.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Blocks {
    Reads,
    Writes,
    /// Writes to single rows. PostgreSQL does not list row locks, but their transaction also has a weak lock on the
    /// table, and keeps both until it ends.
    Rows,
}

/// The lock durations so far. All times count from the start of sampling.
#[derive(Default)]
pub(super) struct Locks {
    /// For each relation that existed before the command: the table that a lock on it blocks, and whether that table is
    /// writable.
    tables: BTreeMap<Oid, (Oid, bool)>,
    /// The tables and partitions that had rows before the command. `VACUUM` takes the same weak lock as an update, but
    /// only on indexes.
    with_rows: BTreeSet<Oid>,
    /// The start of each current lock, by table, access and transaction. Transactions are timed separately, because
    /// waiting queries run between them.
    held: BTreeMap<(Oid, Blocks, String), Duration>,
    /// The duration of the longest released lock, by table and access.
    longest: BTreeMap<(Oid, Blocks), Duration>,
    /// The estimated start of the app's first session, and the end of its last.
    sessions: Option<(Duration, Duration)>,
    last_sample: Duration,
}

impl Locks {
    /// Starts measuring the surveyed tables. A lock on an index or a partition counts for its table, since queries of
    /// the table wait for it.
    pub(super) fn new(before: &Survey) -> Self {
        let mut tables = BTreeMap::new();
        for (oid, table) in &before.tables {
            tables.extend(table.indexes.iter().chain([oid]).map(|part| (*part, (table.root, !table.is_view))));
        }
        let with_rows = before.tables.iter().filter(|(_, table)| table.rows > 0).map(|(oid, _)| *oid).collect();
        Self { tables, with_rows, ..Self::default() }
    }

    /// Records the rows that [`QUERY`] returned at the time `at`.
    pub(super) fn add_sample(&mut self, at: Duration, rows: Vec<(Oid, String, String)>) {
        let unseen = (at.saturating_sub(self.last_sample) / 2).min(MAX_EXTRAPOLATION);
        let mut seen = BTreeSet::new();
        for (relation, transaction, mode) in rows {
            if relation == 0 {
                self.sessions.get_or_insert((at.saturating_sub(unseen), at)).1 = at + unseen;
            }
            let Some(&(table, is_written)) = self.tables.get(&relation) else { continue };
            if matches!(mode.as_str(), "RowShareLock" | "RowExclusiveLock") {
                seen.extend(self.with_rows.contains(&relation).then_some((table, Blocks::Rows, transaction)));
                continue;
            }
            let blocks_reads = mode == "AccessExclusiveLock";
            seen.extend(blocks_reads.then(|| (table, Blocks::Reads, transaction.clone())));
            seen.extend((blocks_reads || is_written).then_some((table, Blocks::Writes, transaction)));
        }
        for (lock, since) in self.held.iter().filter(|(lock, _)| !seen.contains(*lock)) {
            let longest = self.longest.entry((lock.0, lock.1)).or_default();
            *longest = (self.last_sample + unseen).saturating_sub(*since).max(*longest);
        }
        self.held.retain(|lock, _| seen.contains(lock));
        for lock in seen {
            self.held.entry(lock).or_insert(at.saturating_sub(unseen));
        }
        self.last_sample = at;
    }

    /// The duration of a table's longest released lock, in milliseconds.
    pub(super) fn longest(&self, table: Oid, blocks: Blocks) -> i64 {
        self.longest.get(&(table, blocks)).copied().map_or(0, millis)
    }

    /// The time from the start of the app's first session to the end of its last, in milliseconds.
    pub(super) fn span(&self) -> i64 {
        self.sessions.map_or(0, |(first, last)| millis(last.saturating_sub(first)))
    }
}

fn millis(time: Duration) -> i64 {
    i64::try_from(time.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::super::survey::Table;
    use super::*;

    type Sample<'a> = (u64, &'a [(Oid, &'a str, &'a str)]);

    const SHARE: &str = "ShareLock";
    const EXCLUSIVE: &str = "AccessExclusiveLock";
    const UPDATE: &str = "RowExclusiveLock";

    /// Samples of the table 1 with the index 2, and of the view 3, at these milliseconds.
    fn sampled(samples: &[Sample<'_>]) -> Locks {
        let table = Table { root: 1, rows: 1, indexes: vec![2], ..Table::default() };
        let view = Table { root: 3, is_view: true, ..Table::default() };
        let mut locks = Locks::new(&Survey { tables: [(1, table), (3, view)].into(), ..Survey::default() });
        for (at, rows) in samples {
            locks.add_sample(
                Duration::from_millis(*at),
                rows.iter().map(|row| (row.0, row.1.to_owned(), row.2.to_owned())).collect(),
            );
        }
        locks
    }

    #[test]
    fn a_lock_lasts_as_long_as_its_transaction_has_it() {
        let locks = sampled(&[
            (0, &[(0, "", "")]),
            (10, &[(1, "a", SHARE), (9, "a", EXCLUSIVE)]),
            (20, &[(1, "a", SHARE), (2, "a", EXCLUSIVE), (3, "a", SHARE)]),
            (30, &[(1, "a", SHARE), (2, "a", EXCLUSIVE)]),
            (40, &[(1, "b", EXCLUSIVE), (0, "", "")]),
            (50, &[]),
        ]);
        assert_eq!((locks.longest(1, Blocks::Reads), locks.longest(1, Blocks::Writes), locks.span()), (20, 30, 45));
        assert_eq!(sampled(&[(0, &[]), (10, &[(0, "", "")]), (20, &[])]).span(), 10);
        assert_eq!((locks.longest(3, Blocks::Writes), locks.longest(9, Blocks::Reads)), (0, 0));
    }

    #[test]
    fn row_locks_are_timed_by_transaction_and_block_no_table() {
        let batches = sampled(&[(0, &[]), (10, &[(1, "a", UPDATE)]), (20, &[(1, "b", UPDATE)]), (30, &[])]);
        assert_eq!((batches.longest(1, Blocks::Rows), batches.longest(1, Blocks::Writes)), (10, 0));
        let vacuum = sampled(&[(0, &[]), (10, &[(2, "a", UPDATE)]), (20, &[])]);
        assert_eq!(vacuum.longest(1, Blocks::Rows), 0);
    }

    #[test]
    fn a_pause_of_the_watcher_makes_no_long_lock() {
        assert_eq!(sampled(&[(9000, &[(1, "a", EXCLUSIVE)]), (18_000, &[])]).longest(1, Blocks::Reads), 100);
    }
}
