//! Tracks connections by source and age, and picks the one to evict: the oldest of the source that
//! has the most. A source with one connection is never evicted for a source with many. Pure.

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap};

use super::source::Prefix;

/// Connections in one stage, numbered in the order of their arrival.
#[derive(Debug, Default)]
pub struct Crowd {
    sources: HashMap<Prefix, BTreeSet<u64>>,
    /// Sources by their number of connections. On a tie, the source with the oldest connection
    /// sorts last.
    ranking: BTreeSet<(usize, Reverse<u64>, Prefix)>,
    count: usize,
}

/// The entry of a source in the ranking.
fn rank(source: Prefix, numbers: &BTreeSet<u64>) -> Option<(usize, Reverse<u64>, Prefix)> {
    numbers.first().map(|oldest| (numbers.len(), Reverse(*oldest), source))
}

impl Crowd {
    /// Adds one.
    pub fn insert(&mut self, source: Prefix, number: u64) {
        let numbers = self.sources.entry(source).or_default();
        let before = rank(source, numbers);
        if numbers.insert(number) {
            before.map(|before| self.ranking.remove(&before));
            self.ranking.extend(rank(source, numbers));
            self.count += 1;
        }
    }

    /// Takes one away, if it is there.
    pub fn remove(&mut self, source: Prefix, number: u64) {
        let Some(numbers) = self.sources.get_mut(&source) else { return };
        let before = rank(source, numbers);
        if !numbers.remove(&number) {
            return;
        }
        self.count -= 1;
        before.map(|before| self.ranking.remove(&before));
        self.ranking.extend(rank(source, numbers));
        if numbers.is_empty() {
            self.sources.remove(&source);
        }
    }

    /// How many there are.
    pub fn len(&self) -> usize {
        self.count
    }

    /// Whether it holds nobody.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// How many a source has.
    pub fn of(&self, source: Prefix) -> usize {
        self.sources.get(&source).map_or(0, BTreeSet::len)
    }

    /// The oldest of a source.
    pub fn oldest_of(&self, source: Prefix) -> Option<u64> {
        self.sources.get(&source)?.first().copied()
    }

    /// The oldest of the source that has the most.
    pub fn oldest_of_most(&self) -> Option<u64> {
        self.oldest_of(self.ranking.last()?.2)
    }

    /// The connection to evict for a new one from `source`. `None` if its source would then have
    /// fewer than `source`.
    pub fn gives_way_to(&self, source: Prefix) -> Option<u64> {
        let (most, _, whose) = *self.ranking.last()?;
        (most > self.of(source) + 1).then(|| self.oldest_of(whose)).flatten()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn source(last: u8) -> Prefix {
        Prefix::of([192, 0, 2, last].into())
    }

    fn crowd(members: &[(u8, u64)]) -> Crowd {
        let mut crowd = Crowd::default();
        members.iter().for_each(|(last, number)| crowd.insert(source(*last), *number));
        crowd
    }

    #[test]
    fn the_oldest_of_the_source_with_the_most_makes_way() {
        let mut crowd = crowd(&[(1, 1), (2, 2), (2, 3), (2, 4), (3, 5)]);
        assert_eq!((crowd.len(), crowd.of(source(2)), crowd.of(source(9))), (5, 3, 0));
        assert_eq!(crowd.oldest_of_most(), Some(2));
        assert_eq!(crowd.oldest_of(source(3)), Some(5));
        crowd.remove(source(2), 2);
        crowd.remove(source(2), 2);
        assert_eq!((crowd.len(), crowd.oldest_of_most()), (4, Some(3)));
    }

    #[test]
    fn nobody_makes_way_for_one_that_would_then_have_more() {
        let crowd = crowd(&[(1, 1), (2, 2), (2, 3), (3, 4)]);
        assert_eq!(crowd.gives_way_to(source(9)), Some(2), "two against none");
        assert_eq!(crowd.gives_way_to(source(1)), None, "two against one");
        assert_eq!(crowd.gives_way_to(source(2)), None);
        assert_eq!(Crowd::default().gives_way_to(source(1)), None);
    }

    #[test]
    fn what_left_leaves_nothing_behind() {
        let mut crowd = crowd(&[(1, 1), (1, 2), (2, 3)]);
        for (last, number) in [(1, 2), (2, 3), (1, 1)] {
            crowd.remove(source(last), number);
        }
        assert!(crowd.is_empty() && crowd.sources.is_empty() && crowd.ranking.is_empty(), "{crowd:?}");
    }
}
