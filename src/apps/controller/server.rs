//! The controller while this process leads. IO: the API server.
//!
//! Caches live for one term, so a new leader starts from a fresh list.

use std::sync::Arc;
use std::time::Duration;

use bko_apps_core::api::MANAGER;
use bko_apps_core::config::{NAMESPACE, RoutingMode};
use bko_runtime::admin::Readiness;
use bko_runtime::controller::{self, Controller};
use bko_runtime::requests::Requests;
use bko_runtime::server::Server;
use futures::FutureExt as _;

use crate::context::Context;
use crate::environment::Environment;
use crate::metrics::Metrics;
use crate::{caches, notices, pass, previews};

/// Passes at once. Some may wait for a slow registry.
const PASSES: usize = 32;
const RELOAD_INTERVAL: Duration = Duration::from_secs(5);

/// Runs the controller whenever the server leads, until its shutdown. It reaches nothing but its arguments.
pub async fn run(server: &Server, environment: Arc<dyn Environment>, metrics: Metrics) {
    let term = || term(server.clone(), environment.clone(), metrics.clone()).boxed();
    server.lead(NAMESPACE, MANAGER, &server.shutdown.leaving, term).await;
}

/// Fills new caches and runs passes, until it is dropped.
async fn term(server: Server, environment: Arc<dyn Environment>, metrics: Metrics) {
    let filling = Filling::begin(&server.readiness);
    let mode = environment.settings().config.routing.mode;
    let has_http_routes =
        mode == RoutingMode::GatewayApi || (mode == RoutingMode::Edge && has_http_routes(&server).await);
    let context = Arc::new(Context::new(server.clone(), environment, metrics, has_http_routes));
    let mut all = context.caches.watches(&server.client);
    if context.has_edge() {
        all.extend(context.edge.watches(&server.client));
    }
    let watch = controller::fill(all, "apps").await;
    drop(filling);
    let _leading = context.metrics.lead();
    tracing::info!("controller starts");
    context.listen();
    let apps = Controller::new("App", &context.queue, PASSES)
        .watching(watch)
        .counting_failures(context.metrics.failure_counter())
        .run(|key| pass::run(context.clone(), key));
    let addons = context.environment.addons(&server);
    let notifications = context.environment.notifications(&server);
    // A restore drill has production's receivers and forge tokens, and must not use them.
    let outward = async {
        if !context.environment.settings().config.drill {
            futures::future::join3(notifications, notices::run(&context), previews::run(&context)).await;
        }
    };
    let beside = futures::future::join3(addons, outward, context.environment.disks(&server));
    futures::join!(reload(&context), apps, beside_the_edge(&context), beside);
}

/// Whether the mode `gateway-api` has left routes, whose hosts the edge takes over. Their kind may not be served.
async fn has_http_routes(server: &Server) -> bool {
    let path = format!("/apis/gateway.networking.k8s.io/v1/httproutes?limit=1&labelSelector={}", caches::ours());
    let requests = Requests::new(server.client.clone(), MANAGER);
    loop {
        match requests.get(&path).await.and_then(|list| list.items::<serde_json::Value>()) {
            Ok(routes) => return !routes.is_empty(),
            Err(error) if error.code() == Some(404) => return false,
            Err(error) => tracing::warn!(%error, "cannot look for HTTPRoutes, trying again"),
        }
        tokio::time::sleep(RELOAD_INTERVAL).await;
    }
}

async fn beside_the_edge(context: &Arc<Context>) {
    let Context { server, environment, edge, queue, wakes, metrics, .. } = &**context;
    if context.has_edge() {
        futures::join!(
            Controller::new("routes", wakes, PASSES)
                .counting_failures(metrics.failure_counter())
                .run(|key| pass::wake::run(context.clone(), key)),
            edge.dns.run(environment, &server.clock, queue),
            edge.traffic.run(&**environment, &edge.pods, queue, &metrics.unreadable),
            environment.certificates(server),
        );
    }
}

/// A leader is not ready while it fills its caches. One that loses the Lease meanwhile is ready again.
struct Filling<'a>(&'a Readiness);

impl<'a> Filling<'a> {
    fn begin(readiness: &'a Readiness) -> Self {
        readiness.set("caches", false);
        Self(readiness)
    }
}

impl Drop for Filling<'_> {
    fn drop(&mut self) {
        self.0.set("caches", true);
    }
}

async fn reload(context: &Context) {
    loop {
        match context.environment.reload() {
            Ok(false) => {}
            Ok(true) => {
                tracing::info!("the CA or the registry's credentials have changed");
                context.queue_all();
            }
            Err(error) => {
                tracing::warn!(error = format!("{error:#}"), "cannot reload a file, keeping its previous contents")
            }
        }
        context.readings.expire();
        tokio::time::sleep(RELOAD_INTERVAL).await;
    }
}
