//! What the console counts. IO: none.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

#[derive(Clone, Default)]
pub(crate) struct Metrics {
    pub(crate) wakes: Counter,
    pub(crate) challenges: Counter,
    held: Gauge,
    checks: Family<[(&'static str, &'static str); 1], Counter>,
}

/// Counts as a held request until it is dropped.
pub(crate) struct Held<'a>(&'a Gauge);

impl Metrics {
    pub(crate) fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        registry.register("bko_console_wakes", "Sleeping apps that this replica has woken", metrics.wakes.clone());
        registry.register("bko_console_challenges", "ACME challenges answered", metrics.challenges.clone());
        registry.register("bko_console_held_requests", "Requests that wait for their app", metrics.held.clone());
        registry.register("bko_console_checks", "Waking checks that have ended", metrics.checks.clone());
        metrics
    }

    pub(crate) fn hold(&self) -> Held<'_> {
        self.held.inc();
        Held(&self.held)
    }

    pub(crate) fn checked(&self, outcome: &'static str) {
        self.checks.get_or_create(&[("outcome", outcome)]).inc();
    }
}

impl Drop for Held<'_> {
    fn drop(&mut self) {
        self.0.dec();
    }
}
