//! What the controller counts. IO: none.

mod schedules;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

use self::schedules::Schedules;

type Labels = Vec<(&'static str, String)>;

/// The counters.
#[derive(Clone, Default)]
pub struct Metrics {
    pub(crate) passes: Counter,
    pub(crate) unreadable: Gauge,
    pub(crate) schedules: Schedules,
    leader: Gauge,
    errors: Family<Labels, Counter>,
    writes: Family<Labels, Counter>,
}

impl Metrics {
    /// Counters that `registry` shows.
    pub fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        // A series that exists from the start lets a query tell "none" from "absent".
        for cause in ["failed", "conflict", "denied", "refused"] {
            drop(metrics.errors.get_or_create(&vec![("cause", cause.to_owned())]));
        }
        registry.register("bko_apps_leader", "Whether this replica reconciles", metrics.leader.clone());
        registry.register("bko_apps_passes", "Completed reconciliations of an App", metrics.passes.clone());
        registry.register("bko_apps_pass_errors", "Reconciliations that failed", metrics.errors.clone());
        registry.register("bko_apps_writes", "Writes that the API server accepted", metrics.writes.clone());
        let unreadable = metrics.unreadable.clone();
        registry.register("bko_apps_edge_pods_unreadable", "Pods of the edge that could not be read", unreadable);
        metrics.schedules.register(registry);
        metrics
    }

    /// Shows this replica as the leader, until the value is dropped.
    pub(crate) fn lead(&self) -> Leading {
        self.leader.set(1);
        Leading(self.clone())
    }

    pub(crate) fn error(&self, cause: &str) {
        self.errors.get_or_create(&vec![("cause", cause.to_owned())]).inc();
    }

    /// A function that counts one failed pass.
    pub(crate) fn failure_counter(&self) -> impl Fn() + Send + Sync + use<> {
        let metrics = self.clone();
        move || metrics.error("failed")
    }

    pub(crate) fn write(&self, verb: &str, kind: &str) {
        self.writes.get_or_create(&vec![("verb", verb.to_owned()), ("kind", kind.to_owned())]).inc();
    }
}

pub(crate) struct Leading(Metrics);

impl Drop for Leading {
    fn drop(&mut self) {
        self.0.leader.set(0);
        self.0.schedules.clear();
    }
}
