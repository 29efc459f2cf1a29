//! Compares the values of a table by their hashes, so that the agent never holds a value.
//!
//! In: for each row before and after a release command, a hash of its key and of each value. Out: how many values of
//! each column were lost or overwritten. IO: none.

/// The digest of NULL. All others are odd.
pub(super) const NULL: i32 = 0;
/// The digest of the empty string.
pub(super) const EMPTY: i32 = 1;

/// The digests of a table's rows before the release command.
pub(super) struct Digests {
    width: usize,
    /// The hash of each row's key, with the start of that row in `values`.
    keys: Vec<(i64, usize)>,
    values: Vec<i32>,
}

/// What became of the values of one column.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Changes {
    /// Values that became NULL or empty.
    pub(super) lost: i64,
    /// Values that were replaced by other values.
    pub(super) changed: i64,
}

impl Digests {
    /// Reserves memory for so many rows of `width` columns.
    pub(super) fn new(rows: usize, width: usize) -> Self {
        Self { width, keys: Vec::with_capacity(rows), values: Vec::with_capacity(rows * width) }
    }

    pub(super) fn push(&mut self, key: i64, values: &[i32]) {
        self.keys.push((key, self.values.len()));
        self.values.extend(values);
    }

    pub(super) fn rows(&self) -> i64 {
        i64::try_from(self.keys.len()).unwrap_or(i64::MAX)
    }
}

/// Compares each row with the earlier row of the same key. New rows and filled NULLs are no changes.
pub(super) struct ByKey {
    before: Digests,
    is_found: Vec<bool>,
    columns: Vec<Changes>,
}

impl ByKey {
    pub(super) fn new(mut before: Digests) -> Self {
        before.keys.sort_unstable();
        Self { is_found: vec![false; before.keys.len()], columns: vec![Changes::default(); before.width], before }
    }

    /// Adds a row of the migrated table.
    pub(super) fn add(&mut self, key: i64, values: &[i32]) {
        let Ok(index) = self.before.keys.binary_search_by_key(&key, |(key, _)| *key) else { return };
        self.is_found[index] = true;
        let old_values = &self.before.values[self.before.keys[index].1..];
        for ((changes, old), new) in self.columns.iter_mut().zip(old_values).zip(values) {
            match (*old, *new) {
                (NULL | EMPTY, _) => {}
                (_, NULL | EMPTY) => changes.lost += 1,
                (old, new) => changes.changed += i64::from(old != new),
            }
        }
    }

    /// The number of rows whose key is gone, and the changes in each column of the other rows.
    pub(super) fn finish(self) -> (i64, Vec<Changes>) {
        (self.is_found.iter().map(|is_found| i64::from(!is_found)).sum(), self.columns)
    }
}

/// Compares a table without a key: each earlier value must still occur in its column, at least as often.
pub(super) struct ByColumn {
    /// For each column, the sorted digests with the number of occurrences that have not been found again.
    missing: Vec<Vec<(i32, u32)>>,
}

impl ByColumn {
    pub(super) fn new(before: Digests) -> Self {
        let count = |column: usize| -> Vec<(i32, u32)> {
            let values = before.values.iter().skip(column).step_by(before.width).copied();
            let mut values = Vec::from_iter(values.filter(|value| !matches!(*value, NULL | EMPTY)));
            values.sort_unstable();
            let runs = values.chunk_by(|one, other| one == other);
            runs.map(|run| (run[0], u32::try_from(run.len()).unwrap_or(u32::MAX))).collect()
        };
        Self { missing: (0..before.width).map(count).collect() }
    }

    /// Adds a row of the migrated table.
    pub(super) fn add(&mut self, values: &[i32]) {
        for (missing, value) in self.missing.iter_mut().zip(values) {
            if let Ok(index) = missing.binary_search_by_key(value, |(digest, _)| *digest) {
                missing[index].1 = missing[index].1.saturating_sub(1);
            }
        }
    }

    /// The number of values that each column no longer has, whether they were overwritten or deleted with their row.
    pub(super) fn finish(self) -> Vec<i64> {
        self.missing.iter().map(|column| column.iter().map(|(_, count)| i64::from(*count)).sum()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn before() -> Digests {
        let mut digests = Digests::new(4, 2);
        for (key, values) in [(9, [3, NULL]), (2, [3, EMPTY]), (5, [5, 7]), (7, [9, 7])] {
            digests.push(key, &values);
        }
        digests
    }

    #[test]
    fn filled_values_and_new_rows_are_no_changes() {
        let mut comparison = ByKey::new(before());
        for (key, values) in [(2, [EMPTY, 11]), (5, [3, NULL]), (9, [3, 11]), (8, [9, 7])] {
            comparison.add(key, &values);
        }
        let columns = vec![Changes { lost: 1, changed: 1 }, Changes { lost: 1, changed: 0 }];
        assert_eq!(comparison.finish(), (1, columns));
    }

    #[test]
    fn without_a_key_each_occurrence_of_a_value_counts() {
        let mut comparison = ByColumn::new(before());
        for values in [[3, 7], [5, 7], [5, 7], [9, 11]] {
            comparison.add(&values);
        }
        assert_eq!(comparison.finish(), [1, 0]);
    }
}
