//! Tracks whose passes keep failing, so that their work holds no slot in a shared queue. Pure.
//!
//! A failure counts only if somebody else's pass has succeeded since the previous one. An outage of the API server
//! therefore frees no slot.

use std::collections::BTreeMap;

/// The number of counted failures in a row from which an object is failing.
const LIMIT: u32 = 5;

/// The objects whose last pass has failed, by any key.
#[derive(Default)]
pub struct Failures(BTreeMap<String, Streak>);

#[derive(Default)]
struct Streak {
    count: u32,
    has_other_succeeded: bool,
}

impl Failures {
    /// Records a successful pass, or the deletion of the object.
    pub fn record_success(&mut self, key: &str) {
        self.0.remove(key);
        self.0.values_mut().for_each(|streak| streak.has_other_succeeded = true);
    }

    /// Records an error that may be temporary.
    pub fn record_error(&mut self, key: &str) {
        let streak = self.0.entry(key.into()).or_default();
        if std::mem::take(&mut streak.has_other_succeeded) {
            streak.count = streak.count.saturating_add(1);
        }
    }

    /// Records a write that the API server has refused. The object is failing at once.
    pub fn record_refusal(&mut self, key: &str) {
        self.0.entry(key.into()).or_default().count = LIMIT;
    }

    /// Whether others should stop waiting for this object.
    pub fn is_failing(&self, key: &str) -> bool {
        self.0.get(key).is_some_and(|streak| streak.count >= LIMIT)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_count_only_while_others_succeed() {
        let mut failures = Failures::default();
        (0..100).for_each(|_| failures.record_error("shop"));
        for _ in 0..5 {
            assert!(!failures.is_failing("shop"));
            failures.record_success("blog");
            failures.record_error("shop");
        }
        assert!(failures.is_failing("shop") && !failures.is_failing("blog"));
    }

    #[test]
    fn a_refusal_counts_until_the_next_success() {
        let mut failures = Failures::default();
        failures.record_refusal("shop");
        assert!(failures.is_failing("shop"));
        failures.record_success("shop");
        assert!(!failures.is_failing("shop"));
    }
}
