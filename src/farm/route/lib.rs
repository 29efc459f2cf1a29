//! The routing API: `/route`, `/prewarm`, `/complete` and `/healthz` over a
//! [`Provisioner`], on the wire as the reference has them; and what can be read
//! of projects: `/projects`, `/projects/{key}` and `/openapi.json`.
//!
//! In: HTTP requests. Out: answers, one audit line each, and metrics. IO: its listeners, the token
//! files, the provisioner, and the S3 server. It knows nothing of Kubernetes. A request passes, in this order:
//! source → identify → rate → method → decode → validate → ensure → begin → ready? → wait.

mod answer;
mod args;
mod audit;
pub mod bucket_access;
mod bucket_probe;
mod client;
mod coldstart;
mod endpoints;
mod entry;
mod handlers;
mod identity;
pub mod issuers;
mod limit;
mod metrics;
mod openapi;
mod projects;
mod request;
mod serve;
mod spread;
mod strangers;
mod tokens;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bko_farm_core::provisioner::Provisioner;
use bko_farm_core::settings::Settings;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

pub use args::{ConfigError, RouteArgs};
pub use client::TrustedProxies;
pub use identity::{Auth, AuthError, GivenToken, Identity, Secret};
pub use limit::{RateError, RateLimit};
pub use metrics::Metrics;
pub use serve::{Arrival, Timeouts, run};
pub use tokens::{TokenDir, TokenDirError};

/// How the routing API behaves.
#[derive(Debug)]
pub struct Config {
    /// Who may call.
    pub auth: Auth,
    /// The rate limit of each caller.
    pub rate: RateLimit,
    /// How often a source address may have a token verified, or present a wrong one or none.
    pub source_rate: RateLimit,
    /// The whole time that one route may take: store, queue and wait together.
    pub route_wait: Duration,
    /// Whether `/complete` without a build id is refused.
    pub require_build_id: bool,
    /// Whose `X-Forwarded-For` is trusted.
    pub trusted_proxies: TrustedProxies,
    /// How many connections at once, over all its listeners; 0 for any number.
    pub max_conns: usize,
}

/// The routing API, ready to be served by [`run`].
#[derive(Clone, Debug)]
pub struct Router {
    app: axum::Router,
    bucket: bucket_probe::BucketProbe,
    issuer: Arc<OnceLock<bucket_access::Issuer>>,
    releases: TaskTracker,
}

/// What every handler shares.
struct Shared {
    config: Config,
    provisioner: Arc<dyn Provisioner>,
    metrics: Metrics,
    /// The address of a dashboard that has the history, without a path.
    dashboard: Option<String>,
    strangers: Arc<strangers::Strangers>,
    pending: spread::Pending,
    bucket: bucket_probe::BucketProbe,
    /// Set unless daemons share the bucket's key.
    issuer: Arc<OnceLock<bucket_access::Issuer>>,
    releases: TaskTracker,
    /// The document of `/openapi.json`, made when it is first asked for.
    document: OnceLock<axum::body::Bytes>,
}

impl Router {
    /// Builds the API over a provisioner. Answers name their pages in the `dashboard`, an address such as `https://HOST`.
    pub fn new(config: Config, provisioner: Arc<dyn Provisioner>, metrics: Metrics, dashboard: Option<String>) -> Self {
        let releases = TaskTracker::new();
        let document = OnceLock::new();
        let strangers = Arc::new(strangers::Strangers::new(metrics.clone()));
        metrics.saturated().watch(&provisioner);
        let pending = spread::Pending::default();
        let bucket = bucket_probe::BucketProbe::new(metrics.cold_cache_silent());
        let issuer = Arc::<OnceLock<_>>::default();
        let shared = Shared {
            config,
            provisioner,
            metrics,
            dashboard,
            strangers,
            pending,
            bucket: bucket.clone(),
            issuer: issuer.clone(),
            releases: releases.clone(),
            document,
        };
        let shared = Arc::new(shared);
        let app = endpoints::ENDPOINTS
            .iter()
            .fold(axum::Router::new(), |app, endpoint| app.route(endpoint.path, (endpoint.handler)()));
        let app = app.fallback(answer::not_found).with_state(shared);
        Self { app, bucket, issuer, releases }
    }

    /// Adds credentials for the cold cache to answers, and leaves the cache out while its server accepts connections
    /// but does not answer. `authorities` are trusted for that server. Call it before the API is served.
    pub fn use_bucket(&self, settings: &Settings, authorities: &[u8], tasks: &TaskTracker, stop: &CancellationToken) {
        let Some(s3) = &settings.cold_cache else { return };
        self.bucket.start(s3, tasks, stop);
        if let Some(issuer) = bucket_access::Issuer::new(settings, authorities) {
            self.issuer.get_or_init(|| issuer);
        }
    }

    /// The API as a service, for a caller with its own connections.
    pub fn service(&self) -> axum::Router {
        self.app.clone()
    }

    /// Releases of builds that no client will run, still on their way.
    pub fn releases(&self) -> &TaskTracker {
        &self.releases
    }
}
