//! What the console counts about its API. IO: none.

use std::time::Duration;

use axum::http::StatusCode;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::Registry;

#[derive(Clone)]
pub(crate) struct Metrics {
    requests: Family<[(&'static str, String); 2], Counter>,
    seconds: Histogram,
    pub(crate) streams: Gauge,
    pub(crate) sockets: Gauge,
    pub(crate) uploads: Gauge,
    pub(crate) changes: Gauge,
    pub(crate) audit_waiting: Gauge,
    pub(crate) audit_dropped: Counter,
}

impl Metrics {
    pub(crate) fn register(registry: &mut Registry) -> Self {
        let (requests, streams, sockets, uploads, changes, audit_waiting, audit_dropped) = Default::default();
        let seconds = Histogram::new(exponential_buckets(0.001, 4.0, 9));
        let metrics = Self { requests, seconds, streams, sockets, uploads, changes, audit_waiting, audit_dropped };
        let Self { requests, seconds, streams, sockets, uploads, changes, audit_waiting, audit_dropped } =
            metrics.clone();
        registry.register("bko_console_requests", "Requests to the API that were answered", requests);
        registry.register("bko_console_request_duration_seconds", "Time until an answer of the API begins", seconds);
        registry.register("bko_console_streams", "Streams that are open", streams);
        registry.register("bko_console_sockets", "Commands, shells, dumps and tunnels that are open", sockets);
        registry.register("bko_console_uploads", "Uploads that are under way", uploads);
        registry.register("bko_console_changes", "Other changes that are under way", changes);
        registry.register("bko_console_audit_waiting", "Audit entries that wait for the database", audit_waiting);
        registry.register("bko_console_audit_dropped", "Audit entries that only the log has", audit_dropped);
        metrics
    }

    pub(crate) fn answered(&self, operation: &str, status: StatusCode, took: Duration) {
        self.requests.get_or_create(&[("operation", operation.into()), ("code", status.as_str().into())]).inc();
        self.seconds.observe(took.as_secs_f64());
    }
}
