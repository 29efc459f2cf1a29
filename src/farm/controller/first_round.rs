//! The order and pace of a new leader's first pass over every project.
//!
//! In: all keys, and those whose pass has ended. Out: the keys to queue. No IO.
//!
//! The reconcile queue serves its keys in no order. If it held all of them, a new build would wait
//! behind thousands of idle projects.

use std::collections::HashSet;

/// The projects that have not had their first pass.
pub(super) struct FirstRound {
    /// The next comes last.
    waiting: Vec<String>,
    queued: HashSet<String>,
    at_once: usize,
}

impl FirstRound {
    /// Active projects come first: the last leader may have ended in the middle of their pass.
    pub(super) fn new(mut keys: Vec<String>, at_once: usize, is_active: impl Fn(&str) -> bool) -> Self {
        keys.reverse();
        keys.sort_by_cached_key(|key| is_active(key));
        Self { waiting: keys, queued: HashSet::new(), at_once }
    }

    /// The next key to queue, if there is room for it.
    pub(super) fn next(&mut self) -> Option<String> {
        let key = self.waiting.pop_if(|_| self.queued.len() < self.at_once)?;
        self.queued.insert(key.clone());
        Some(key)
    }

    /// Notes the end of any pass, whatever its outcome.
    pub(super) fn ended(&mut self, key: &str) {
        self.queued.remove(key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn active_projects_come_first_and_only_the_end_of_a_first_pass_makes_room() {
        let mut round = FirstRound::new(["a", "b", "c", "d"].map(String::from).into(), 2, |key| key == "c");
        let mut after = |ended| {
            round.ended(ended);
            std::iter::from_fn(|| round.next()).collect::<String>()
        };
        assert_eq!(["new", "a", "a", "new", "c", "b"].map(&mut after), ["ca", "b", "", "", "d", ""]);
    }
}
