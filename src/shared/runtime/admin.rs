//! One admin listener per process: `/metrics`, `/healthz`, `/readyz`, and what
//! our own processes ask one another.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::IntoResponse;
use axum::routing::get;
use prometheus_client::registry::Registry;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use super::http::{self, Bounds};
use crate::{liveness, lock};

/// What must hold before this process takes traffic. Each part reports for
/// itself; the process is ready when all of them are.
#[derive(Clone, Debug, Default)]
pub struct Readiness(Arc<Mutex<BTreeMap<&'static str, bool>>>);

impl Readiness {
    /// Reports one part, for example `("caches", true)`. A part that has once
    /// reported counts from then on.
    pub fn set(&self, part: &'static str, ready: bool) {
        lock(&self.0).insert(part, ready);
    }

    /// The parts that are not ready.
    pub fn missing(&self) -> Vec<&'static str> {
        let parts = lock(&self.0);
        parts.iter().filter(|(_, ready)| !**ready).map(|(part, _)| *part).collect()
    }
}

/// Serves the admin endpoints, and `internal` beside them, until `shutdown`.
pub async fn serve(
    listener: TcpListener,
    registry: Arc<Registry>,
    readiness: Readiness,
    internal: Router,
    shutdown: CancellationToken,
) {
    let app = routes(registry, readiness).merge(internal);
    http::run(listener, app, Bounds::admin(), None, shutdown).await;
}

/// The admin endpoints, for a listener that serves more.
pub fn routes(registry: Arc<Registry>, readiness: Readiness) -> Router {
    Router::new()
        .route("/healthz", get(health))
        .route("/readyz", get(ready).with_state(readiness))
        .route("/metrics", get(metrics).with_state(registry))
}

async fn health() -> impl IntoResponse {
    let Some(object) = liveness::stuck_object() else { return (StatusCode::OK, String::new()) };
    let minutes = liveness::PASS_TIMEOUT.as_secs() / 60;
    tracing::error!(object.name = object, minutes, "a reconciliation is stuck, so this process needs a restart");
    (StatusCode::SERVICE_UNAVAILABLE, format!("a pass has been running for more than {minutes} minutes\n"))
}

async fn ready(State(readiness): State<Readiness>) -> impl IntoResponse {
    let missing = readiness.missing();
    if missing.is_empty() {
        (StatusCode::OK, "ok\n".to_owned())
    } else {
        (StatusCode::SERVICE_UNAVAILABLE, format!("not ready: {}\n", missing.join(", ")))
    }
}

async fn metrics(State(registry): State<Arc<Registry>>) -> impl IntoResponse {
    let mut text = String::new();
    match prometheus_client::encoding::text::encode(&mut text, &registry) {
        Ok(()) => (
            StatusCode::OK,
            [(header::CONTENT_TYPE, "application/openmetrics-text; version=1.0.0; charset=utf-8")],
            text,
        ),
        Err(_) => (StatusCode::INTERNAL_SERVER_ERROR, [(header::CONTENT_TYPE, "text/plain")], String::new()),
    }
}
