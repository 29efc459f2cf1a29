//! How long steps took when they last ran, and which have succeeded. Times and durations are microseconds. Pure.

use std::collections::{BTreeMap, HashMap, HashSet};

use serde::{Deserialize, Serialize};

/// The usual duration is the median of so many runs.
const MEDIAN_OF: usize = 5;

/// Runs kept of one step. Some may have ended after the judged build began.
const RUNS: usize = 8;

/// Steps kept. Those that ran longest ago are dropped first.
const STEPS: usize = 5000;

/// Lineages kept, of which a step has up to two. Those that were used longest ago are dropped first.
const LINEAGES: usize = 4 * STEPS;

/// Older runs are ignored: 90 days.
const MAX_AGE: i64 = 90 * 86_400 * 1_000_000;

/// What is remembered of the steps of earlier builds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timings {
    /// The end and the duration of recent runs, oldest first, by the step's key.
    #[serde(flatten)]
    runs: BTreeMap<String, Vec<(i64, i64)>>,
    /// When each lineage first succeeded, and its hash; the most recently used is last.
    #[serde(rename = "lineages.v1", default, skip_serializing_if = "Vec::is_empty")]
    lineages: Vec<(i64, i64)>,
}

impl Timings {
    pub(super) fn knows(&self, key: &str) -> bool {
        self.runs.contains_key(key)
    }

    pub(super) fn is_empty_before(&self, moment: i64) -> bool {
        self.runs.values().flatten().all(|(end, _)| *end > moment)
    }

    pub(super) fn usual(&self, key: &str, before: i64) -> Option<i64> {
        let runs = self.runs.get(key)?.iter().rev().filter(|(end, _)| (before - MAX_AGE..=before).contains(end));
        let mut took: Vec<_> = runs.take(MEDIAN_OF).map(|(_, took)| *took).collect();
        took.sort_unstable();
        let upper = *took.get(took.len() / 2)?;
        Some(upper.midpoint(took[(took.len() - 1) / 2]))
    }

    /// Whether another build has recorded this very run.
    pub(super) fn has_run(&self, key: &str, end: i64) -> bool {
        self.runs.get(key).is_some_and(|runs| runs.iter().any(|run| run.0 == end))
    }

    pub(super) fn record(&mut self, key: &str, end: i64, took: i64) {
        let runs = self.runs.entry(key.to_owned()).or_default();
        runs.push((end, took));
        runs.drain(..runs.len().saturating_sub(RUNS));
    }

    /// The lineages that had succeeded by this moment.
    pub(super) fn lineages_before(&self, moment: i64) -> HashSet<i64> {
        self.lineages.iter().filter(|(first, _)| *first <= moment).map(|(_, hash)| *hash).collect()
    }

    /// Notes the end and the hash of each lineage that has succeeded in a build.
    pub(super) fn record_lineages(&mut self, succeeded: impl Iterator<Item = (i64, i64)>) {
        let mut used: HashMap<i64, i64> = succeeded.map(|(end, hash)| (hash, end)).collect();
        self.lineages.retain(|(first, hash)| {
            let Some(end) = used.get_mut(hash) else { return true };
            *end = (*end).min(*first);
            false
        });
        let mut used = Vec::from_iter(used.into_iter().map(|(hash, first)| (first, hash)));
        used.sort_unstable();
        self.lineages.extend(used);
        self.lineages.drain(..self.lineages.len().saturating_sub(LINEAGES));
    }

    pub(super) fn trim(&mut self, now: i64) {
        let mut ends: Vec<_> = self.runs.values().filter_map(|runs| Some(runs.last()?.0)).collect();
        ends.sort_unstable();
        let dropped = ends.into_iter().nth_back(STEPS).unwrap_or(i64::MIN).max(now - MAX_AGE);
        self.runs.retain(|_, runs| runs.last().is_some_and(|run| run.0 > dropped));
    }
}
