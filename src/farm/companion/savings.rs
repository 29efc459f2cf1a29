//! Metrics of what the cache saved, summed over builds.

use std::sync::atomic::AtomicU64;
use std::time::Duration;

use bko_farm_core::observation::Build;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::Registry;

type Seconds = Counter<f64, AtomicU64>;

const STATES: [&str; 6] = ["cached", "executed", "shared", "failed", "canceled", "skipped"];

#[derive(Clone, Debug)]
pub(super) struct Savings {
    steps: Family<[(&'static str, &'static str); 1], Counter>,
    executed: Seconds,
    avoided: Seconds,
    saved: Seconds,
    overhead: Seconds,
    coverage: Histogram,
    memory: Histogram,
}

impl Default for Savings {
    fn default() -> Self {
        let savings = Self {
            steps: Family::default(),
            executed: Seconds::default(),
            avoided: Seconds::default(),
            saved: Seconds::default(),
            overhead: Seconds::default(),
            coverage: Histogram::new([0.0, 0.5, 0.9, 1.0]),
            memory: Histogram::new(exponential_buckets(f64::from(64 << 20), 2.0, 11)),
        };
        savings.count([0; 6]);
        savings
    }
}

impl Savings {
    pub(super) fn register(&self, registry: &mut Registry) {
        let help = "Steps of finished builds, without BuildKit's own vertices";
        registry.register("build_step_states", help, self.steps.clone());
        for (name, help, seconds) in [
            ("build_executed_seconds", "Work that successful builds did", &self.executed),
            ("build_avoided_seconds", "Work that successful builds found cached or shared", &self.avoided),
            ("build_saved_seconds", "Critical path that the cache saved successful builds", &self.saved),
            ("build_overhead_seconds", "Cache import and export of successful builds", &self.overhead),
        ] {
            registry.register(name, help, seconds.clone());
        }
        let help = "Share of a build's cached steps whose usual duration is known";
        registry.register("build_coverage_ratio", help, self.coverage.clone());
        let help = "Peak memory of the daemon and its steps during a build";
        registry.register("build_peak_memory_bytes", help, self.memory.clone());
    }

    pub(super) fn add(&self, build: &Build) {
        let Some(insight) = &build.insight else { return };
        self.count([
            insight.cached,
            insight.executed,
            insight.shared,
            insight.failed,
            insight.canceled,
            insight.skipped,
        ]);
        if let Some(bytes) = insight.peak_memory_bytes {
            self.memory.observe(bytes as f64);
        }
        if build.error.is_some() {
            return;
        }
        if let Some(percent) = insight.coverage_percent {
            self.coverage.observe(f64::from(percent) / 100.0);
        }
        // A counter cannot fall, so the overhead is counted apart.
        let charged = if insight.is_first_build() { 0 } else { insight.overhead_ms };
        for (seconds, ms) in [
            (&self.executed, insight.executed_ms),
            (&self.avoided, insight.avoided_ms),
            (&self.saved, insight.saved_ms.saturating_add(charged)),
            (&self.overhead, insight.overhead_ms),
        ] {
            seconds.inc_by(Duration::from_millis(u64::try_from(ms).unwrap_or(0)).as_secs_f64());
        }
    }

    fn count(&self, steps: [i32; 6]) {
        for (state, steps) in STATES.into_iter().zip(steps) {
            self.steps.get_or_create(&[("state", state)]).inc_by(steps.unsigned_abs().into());
        }
    }
}

#[cfg(test)]
mod tests {
    use bko_farm_core::insight::{Insight, Miss};

    use super::*;

    #[test]
    fn the_export_of_a_first_build_is_no_saving() {
        let savings = Savings::default();
        for (reason, saved_ms) in [("FirstBuild", 0), ("Content", -58_000)] {
            let misses = vec![Miss { step: None, reason: reason.into(), input: None }];
            let insight = Insight { saved_ms, overhead_ms: 60_000, misses, ..Insight::default() };
            savings.add(&Build { insight: Some(Box::new(insight)), ..Build::default() });
        }
        assert_eq!(format!("{} {}", savings.saved.get(), savings.overhead.get()), "2 120");
    }
}
