//! The companion over HTTP, for probes, the controller and Prometheus. Read
//! only, and answered from what is known: build steps share the pod's network.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Json, Router};
use bko_farm_core::observation::{self, Build, CacheSize, Gate, Identity};
use jiff::Timestamp;
use prometheus_client::registry::Registry;
use serde::Serialize;
use tokio::sync::watch;

use super::daemon::Daemon;
use super::upkeep::Sample;
use super::watch::Watch;

/// A sample older than this is ignored.
const STALE: Duration = Duration::from_secs(10);

/// What the endpoints answer from.
#[derive(Clone, Debug)]
pub struct Sources {
    /// The daemon and the gate.
    pub watch: Watch,
    /// The daemon, for what its hook has handed over. No endpoint calls it.
    pub daemon: Daemon,
    /// The volume.
    pub samples: watch::Receiver<Option<Sample>>,
    /// The size of the cache, once it has been measured.
    pub cache_size: watch::Receiver<Option<CacheSize>>,
    /// Metrics.
    pub registry: Arc<Registry>,
    /// Snapshotters, one of which the daemon must use to be ready; any when empty.
    pub snapshotters: Vec<String>,
    /// Longest that a build may be alive without the daemon answering.
    pub longest: Duration,
}

/// The endpoints.
pub fn router(sources: Sources) -> Router {
    Router::new()
        .route("/healthz", get(|| async { "ok\n" }))
        .route("/readyz", get(readyz))
        .route("/started", get(started))
        .route("/livez", get(livez))
        .route("/usage", get(usage))
        .route("/builds", get(builds))
        .route("/metrics", get(metrics))
        .with_state(sources)
}

async fn readyz(State(sources): State<Sources>) -> Response {
    let watch = &sources.watch;
    verdict(observation::unready(&watch.observation(), watch.gate(), &sources.snapshotters))
}

/// `/readyz` can pass before the hook has started the guard, since the kubelet probes only after the hook.
async fn started(State(Sources { watch, daemon, snapshotters, .. }): State<Sources>) -> Json<bool> {
    Json(daemon.is_handed_over() && observation::unready(&watch.observation(), watch.gate(), &snapshotters).is_none())
}

async fn livez(State(sources): State<Sources>) -> Response {
    let watch = &sources.watch;
    verdict(observation::dead(&watch.observation(), watch.clock.now(), sources.longest))
}

fn verdict(problem: Option<impl std::fmt::Display>) -> Response {
    match problem {
        None => (StatusCode::OK, "ok\n").into_response(),
        Some(problem) => (StatusCode::SERVICE_UNAVAILABLE, format!("{problem}\n")).into_response(),
    }
}

/// Body of `/usage`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Usage {
    bytes_used: u64,
    bytes_total: u64,
    inode_ratio: f64,
}

async fn usage(State(sources): State<Sources>) -> Response {
    let sample = *sources.samples.borrow();
    let fresh = sample.filter(|sample| sources.watch.clock.now().saturating_sub(sample.at) < STALE);
    let Some(Sample { volume, .. }) = fresh else {
        return (StatusCode::SERVICE_UNAVAILABLE, "the cache's volume cannot be measured\n").into_response();
    };
    Json(Usage { bytes_used: volume.bytes_used, bytes_total: volume.bytes_total, inode_ratio: volume.inode_ratio() })
        .into_response()
}

/// Body of `/builds`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Builds {
    /// `answering`, `silent`, `gone` or `unknown`.
    daemon: &'static str,
    identity: Identity,
    draining: bool,
    /// Age of `active`: when the daemon last answered.
    heard_ms_ago: u64,
    /// Time since a build last ran; absent when none was ever seen.
    idle_ms: Option<u64>,
    active: Vec<Build>,
    finished: Vec<Build>,
    /// When BuildKit last lost its cache metadata.
    cache_reset: Option<Timestamp>,
    /// Resident memory of the daemon's process, where it can be seen.
    memory_bytes: Option<u64>,
    /// The size of the cache, once it has been measured.
    cache_size: Option<CacheSize>,
}

async fn builds(State(Sources { watch, samples, cache_size, .. }): State<Sources>) -> impl IntoResponse {
    let cache_reset = samples.borrow().and_then(|sample| sample.reset);
    let cache_size = *cache_size.borrow();
    let seen = watch.observation();
    let now = watch.clock.now();
    let fresh = samples.borrow().filter(|sample| now.saturating_sub(sample.at) < STALE);
    let ago = |then: Duration| u64::try_from(now.saturating_sub(then).as_millis()).unwrap_or(u64::MAX);
    Json(Builds {
        daemon: seen.link.as_str(),
        draining: watch.gate() != Gate::Open,
        heard_ms_ago: ago(seen.heard),
        idle_ms: seen.last_activity.map(ago),
        identity: seen.identity,
        active: seen.active,
        finished: seen.finished,
        cache_reset,
        memory_bytes: fresh.and_then(|sample| sample.memory.resident),
        cache_size,
    })
}

async fn metrics(State(sources): State<Sources>) -> Response {
    let mut text = String::new();
    match prometheus_client::encoding::text::encode(&mut text, &sources.registry) {
        Ok(()) => {
            let kind = "application/openmetrics-text; version=1.0.0; charset=utf-8";
            ([(header::CONTENT_TYPE, kind)], text).into_response()
        }
        Err(_) => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
    }
}
