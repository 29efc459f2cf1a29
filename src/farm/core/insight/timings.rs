//! How long steps took when they last ran. Times and durations are microseconds. Pure.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The usual duration is the median of so many runs.
const MEDIAN_OF: usize = 5;

/// Runs kept of one step. Some may have ended after the judged build began.
const RUNS: usize = 8;

/// Steps kept. Those that ran longest ago are dropped first.
const STEPS: usize = 5000;

/// Older runs are ignored: 90 days.
const MAX_AGE: i64 = 90 * 86_400 * 1_000_000;

/// The end and the duration of recent runs, oldest first, by the step's key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timings(BTreeMap<String, Vec<(i64, i64)>>);

impl Timings {
    pub(super) fn knows(&self, key: &str) -> bool {
        self.0.contains_key(key)
    }

    pub(super) fn is_empty_before(&self, moment: i64) -> bool {
        self.0.values().flatten().all(|(end, _)| *end > moment)
    }

    pub(super) fn usual(&self, key: &str, before: i64) -> Option<i64> {
        let runs = self.0.get(key)?.iter().rev().filter(|(end, _)| (before - MAX_AGE..=before).contains(end));
        let mut took: Vec<_> = runs.take(MEDIAN_OF).map(|(_, took)| *took).collect();
        took.sort_unstable();
        let upper = *took.get(took.len() / 2)?;
        Some(upper.midpoint(took[(took.len() - 1) / 2]))
    }

    /// Whether another build has recorded this very run.
    pub(super) fn has_run(&self, key: &str, end: i64) -> bool {
        self.0.get(key).is_some_and(|runs| runs.iter().any(|run| run.0 == end))
    }

    pub(super) fn record(&mut self, key: &str, end: i64, took: i64) {
        let runs = self.0.entry(key.to_owned()).or_default();
        runs.push((end, took));
        runs.drain(..runs.len().saturating_sub(RUNS));
    }

    pub(super) fn trim(&mut self, now: i64) {
        let mut ends: Vec<_> = self.0.values().filter_map(|runs| Some(runs.last()?.0)).collect();
        ends.sort_unstable();
        let dropped = ends.into_iter().nth_back(STEPS).unwrap_or(i64::MIN).max(now - MAX_AGE);
        self.0.retain(|_, runs| runs.last().is_some_and(|run| run.0 > dropped));
    }
}
