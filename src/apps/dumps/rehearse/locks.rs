//! For how long each table could not be read or written, from samples of `pg_locks`. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::survey::{Oid, Survey};

/// The locks that stop writes, each with its transaction and whether it stops reads too. One that waits counts, since
/// others queue behind it. A session of the app is a row with the relation 0.
pub(super) const QUERY: &str = "
    SELECT relation, virtualtransaction, mode = 'AccessExclusiveLock' FROM pg_locks
    WHERE locktype = 'relation' AND mode IN ('ShareLock', 'ShareRowExclusiveLock', 'ExclusiveLock', 'AccessExclusiveLock')
    UNION ALL SELECT 0::oid, '', false FROM pg_stat_get_activity(NULL)
    WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()";

/// A lock is taken to begin and end halfway between two samples, but no further than this from one that has seen it.
const MOST_UNSEEN: Duration = Duration::from_millis(50);

/// What a lock stops.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stops {
    Reads,
    Writes,
}

#[derive(Default)]
pub(super) struct Locks {
    /// What was there before, with the table that a lock on it blocks, and whether anybody writes to that.
    tables: BTreeMap<Oid, (Oid, bool)>,
    /// Since when each transaction blocks a table. Between two transactions, those who wait get their turn.
    held: BTreeMap<(Oid, Stops, String), Duration>,
    longest: BTreeMap<(Oid, Stops), Duration>,
    /// When the first session began and the last one ended, by the same estimate.
    sessions: Option<(Duration, Duration)>,
    last_sample: Duration,
}

impl Locks {
    /// A lock on an index or a partition counts for its table, since queries of the table wait for it.
    pub(super) fn new(before: &Survey) -> Self {
        let mut tables = BTreeMap::new();
        for (oid, table) in &before.tables {
            tables.extend(table.indexes.iter().chain([oid]).map(|part| (*part, (table.root, !table.is_view))));
        }
        Self { tables, ..Self::default() }
    }

    /// Takes the rows of [`QUERY`].
    pub(super) fn note(&mut self, at: Duration, rows: Vec<(Oid, String, bool)>) {
        let unseen = (at.saturating_sub(self.last_sample) / 2).min(MOST_UNSEEN);
        let mut seen = BTreeSet::new();
        for (relation, transaction, stops_reads) in rows {
            if relation == 0 {
                self.sessions.get_or_insert((at.saturating_sub(unseen), at)).1 = at + unseen;
            }
            let Some(&(table, is_written)) = self.tables.get(&relation) else { continue };
            seen.extend(stops_reads.then(|| (table, Stops::Reads, transaction.clone())));
            seen.extend((stops_reads || is_written).then_some((table, Stops::Writes, transaction)));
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

    /// The longest of the locks that have ended, in milliseconds.
    pub(super) fn longest(&self, table: Oid, stops: Stops) -> i64 {
        self.longest.get(&(table, stops)).copied().map_or(0, millis)
    }

    /// From the first session to the last, in milliseconds.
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

    type Sample<'a> = (u64, &'a [(Oid, &'a str, bool)]);

    /// Samples of the table 1 with the index 2, and of the view 3, at these milliseconds.
    fn sampled(samples: &[Sample<'_>]) -> Locks {
        let table = Table { root: 1, indexes: vec![2], ..Table::default() };
        let view = Table { root: 3, is_view: true, ..Table::default() };
        let mut locks = Locks::new(&Survey { tables: [(1, table), (3, view)].into(), ..Survey::default() });
        for (at, rows) in samples {
            locks.note(Duration::from_millis(*at), rows.iter().map(|row| (row.0, row.1.to_owned(), row.2)).collect());
        }
        locks
    }

    #[test]
    fn a_lock_lasts_as_long_as_its_transaction_has_it() {
        let locks = sampled(&[
            (0, &[(0, "", false)]),
            (10, &[(1, "a", false), (9, "a", true)]),
            (20, &[(1, "a", false), (2, "a", true), (3, "a", false)]),
            (30, &[(1, "a", false), (2, "a", true)]),
            (40, &[(1, "b", true), (0, "", false)]),
            (50, &[]),
        ]);
        assert_eq!((locks.longest(1, Stops::Reads), locks.longest(1, Stops::Writes), locks.span()), (20, 30, 45));
        assert_eq!(sampled(&[(0, &[]), (10, &[(0, "", false)]), (20, &[])]).span(), 10);
        assert_eq!((locks.longest(3, Stops::Writes), locks.longest(9, Stops::Reads)), (0, 0));
    }

    #[test]
    fn a_pause_of_the_watcher_makes_no_long_lock() {
        assert_eq!(sampled(&[(9000, &[(1, "a", true)]), (18_000, &[])]).longest(1, Stops::Reads), 100);
    }
}
