//! What the forwarder counts for each drain, and for the log store. IO: none.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

type Labels = [(&'static str, String); 2];

#[derive(Clone, Default)]
pub(crate) struct Metrics {
    failing: Family<Labels, Gauge>,
    lines: Family<Labels, Counter>,
    errors: Family<Labels, Counter>,
    gaps: Family<Labels, Counter>,
    /// How many feeds are repeating a request that the log store has failed.
    pub(crate) waiting_feeds: Gauge,
}

/// The series of one drain. They go with the value.
pub(crate) struct Series {
    pub(crate) failing: Gauge,
    pub(crate) lines: Counter,
    pub(crate) errors: Counter,
    pub(crate) gaps: Counter,
    of: (Metrics, Labels),
}

impl Metrics {
    pub(crate) fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        registry.register("bko_apps_drain_failing", "Whether a drain's phase is Failing", metrics.failing.clone());
        registry.register("bko_apps_drain_lines", "Lines that a receiver has taken", metrics.lines.clone());
        registry.register("bko_apps_drain_errors", "Deliveries that have failed", metrics.errors.clone());
        registry.register("bko_apps_drain_gaps", "Gaps that were announced to a receiver", metrics.gaps.clone());
        let help = "Apps whose lines wait because the log store does not take them";
        registry.register("bko_apps_log_store_waiting_apps", help, metrics.waiting_feeds.clone());
        metrics
    }

    pub(crate) fn of(&self, namespace: &str, name: &str) -> Series {
        let labels = [("namespace", namespace.to_owned()), ("name", name.to_owned())];
        let [lines, errors, gaps] = [&self.lines, &self.errors, &self.gaps].map(|it| it.get_or_create(&labels).clone());
        let failing = self.failing.get_or_create(&labels).clone();
        Series { failing, lines, errors, gaps, of: (self.clone(), labels) }
    }
}

impl Drop for Series {
    fn drop(&mut self) {
        let (metrics, labels) = &self.of;
        metrics.failing.remove(labels);
        for counters in [&metrics.lines, &metrics.errors, &metrics.gaps] {
            counters.remove(labels);
        }
    }
}
