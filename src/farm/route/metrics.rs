//! What the routing API counts.
#![expect(clippy::disallowed_methods, reason = "durations are measured here")]

use std::sync::Arc;

use bko_farm_core::provisioner::TenancyReason;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;
use tokio::time::Instant;

use super::spread::SaturatedGauge;

const ROUTE_SECONDS: [f64; 10] = [0.1, 0.5, 1.0, 2.0, 5.0, 10.0, 20.0, 45.0, 90.0, 180.0];
const COLD_START_SECONDS: [f64; 11] = [1.0, 5.0, 10.0, 20.0, 30.0, 45.0, 60.0, 90.0, 120.0, 180.0, 300.0];

/// How a well-formed `/route` ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// The daemon was ready.
    Warm,
    /// The daemon had to start.
    Cold,
    /// An untrusted build got its fork's daemon.
    Untrusted,
    /// No endpoint was given; also when the client left.
    Error,
}

impl Outcome {
    /// As metrics and the audit log call it.
    pub(super) fn as_str(self) -> &'static str {
        match self {
            Self::Warm => "warm",
            Self::Cold => "cold",
            Self::Untrusted => "untrusted",
            Self::Error => "error",
        }
    }

    fn labels(self) -> RouteLabels {
        [("result", self.as_str())]
    }
}

type RouteLabels = [(&'static str, &'static str); 1];

type TenancyLabels = [(&'static str, &'static str); 1];

/// The metrics of the routing API; cheap to clone.
#[derive(Clone, Debug)]
pub struct Metrics(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    routes: Family<RouteLabels, Counter>,
    route_seconds: Histogram,
    cold_start_seconds: Histogram,
    cold_starts: Gauge,
    cold_cache_silent: Gauge,
    saturated: SaturatedGauge,
    denied: Family<TenancyLabels, Counter>,
    unidentified: Family<TenancyLabels, Counter>,
}

impl Default for Metrics {
    fn default() -> Self {
        let routes = Family::<RouteLabels, Counter>::default();
        // A series that exists from the start lets alerts tell "none" from "absent".
        for result in [Outcome::Warm, Outcome::Cold, Outcome::Untrusted, Outcome::Error] {
            drop(routes.get_or_create(&result.labels()));
        }
        let denied = Family::<TenancyLabels, Counter>::default();
        for why in TenancyReason::ALL {
            drop(denied.get_or_create(&[("reason", why.as_str())]));
        }
        let unidentified = Family::<TenancyLabels, Counter>::default();
        for why in ["anonymous", "unknown_token", "rate_limited"] {
            drop(unidentified.get_or_create(&[("reason", why)]));
        }
        Self(Arc::new(Inner {
            saturated: SaturatedGauge::default(),
            denied,
            unidentified,
            routes,
            route_seconds: Histogram::new(ROUTE_SECONDS),
            cold_start_seconds: Histogram::new(COLD_START_SECONDS),
            cold_starts: Gauge::default(),
            cold_cache_silent: Gauge::default(),
        }))
    }
}

impl Metrics {
    /// Makes the metrics and registers them under the reference's names.
    pub fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        let Inner { routes, route_seconds, cold_start_seconds, cold_starts, saturated, denied, unidentified, .. } =
            &*metrics.0;
        registry.register(
            "buildkit_operator_daemons_saturated",
            "Daemons at the saturation mark or above",
            saturated.clone(),
        );
        // The encoder appends `_total` to the names of counters.
        registry.register("buildkit_operator_routes", "Well-formed calls of /route by result", routes.clone());
        registry.register(
            "buildkit_operator_route_duration_seconds",
            "Time from a well-formed /route to its answer",
            route_seconds.clone(),
        );
        registry.register(
            "buildkit_operator_coldstart_seconds",
            "Time that a successful cold route waited for its daemon, queue included",
            cold_start_seconds.clone(),
        );
        registry.register(
            "buildkit_operator_coldstarts_inflight",
            "Routes that wait for their daemon",
            cold_starts.clone(),
        );
        registry.register(
            "buildkit_operator_denied",
            "Calls that were denied a project, by the rule: whose key, whose ids, how many",
            denied.clone(),
        );
        registry.register(
            "buildkit_operator_unidentified_calls",
            "Calls refused without an identity, by the reason",
            unidentified.clone(),
        );
        registry.register(
            "buildkit_operator_cold_cache_silent",
            "1 while the S3 server accepts connections but does not answer, and builds get no cold cache",
            metrics.cold_cache_silent(),
        );
        metrics
    }

    /// The gauge that says whether the S3 server is silent.
    pub(super) fn cold_cache_silent(&self) -> Gauge {
        self.0.cold_cache_silent.clone()
    }

    /// The gauge of saturated daemons.
    pub(super) fn saturated(&self) -> &SaturatedGauge {
        &self.0.saturated
    }

    /// A call was denied a project.
    pub(super) fn denied(&self, why: TenancyReason) {
        self.0.denied.get_or_create(&[("reason", why.as_str())]).inc();
    }

    /// A call was refused without an identity.
    pub(super) fn unidentified(&self, why: &'static str) {
        self.0.unidentified.get_or_create(&[("reason", why)]).inc();
    }

    /// Begins to measure one route. Counts an error unless `succeed` is called.
    pub(super) fn route(&self) -> RouteTimer {
        RouteTimer { metrics: self.clone(), started: Instant::now(), outcome: Outcome::Error, is_counted: true }
    }

    /// Counts one cold start until dropped, and measures it.
    pub(super) fn cold_start(&self) -> ColdStartTimer {
        self.0.cold_starts.inc();
        ColdStartTimer { metrics: self.clone(), started: Instant::now() }
    }
}

/// Measures one route, however it ends.
pub(super) struct RouteTimer {
    metrics: Metrics,
    started: Instant,
    outcome: Outcome,
    is_counted: bool,
}

impl RouteTimer {
    /// The route gets its endpoint.
    pub(super) fn succeed(mut self, outcome: Outcome) {
        self.outcome = outcome;
    }

    /// The call renews a route, which was counted when it began.
    pub(super) fn skip(&mut self) {
        self.is_counted = false;
    }
}

impl Drop for RouteTimer {
    fn drop(&mut self) {
        if !self.is_counted {
            return;
        }
        self.metrics.0.routes.get_or_create(&self.outcome.labels()).inc();
        self.metrics.0.route_seconds.observe(self.started.elapsed().as_secs_f64());
    }
}

/// Measures one wait for a daemon; one that fails is not observed.
pub(super) struct ColdStartTimer {
    metrics: Metrics,
    started: Instant,
}

impl ColdStartTimer {
    /// The daemon is ready.
    pub(super) fn succeed(self) {
        self.metrics.0.cold_start_seconds.observe(self.started.elapsed().as_secs_f64());
    }
}

impl Drop for ColdStartTimer {
    fn drop(&mut self) {
        self.metrics.0.cold_starts.dec();
    }
}
