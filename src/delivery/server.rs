//! The server: each role has an election, and runs its controllers while this process leads.
//!
//! In: [`Setup`] and the runtime's shell. Out: nothing. IO: the API server.
//! Caches and controllers live for one term, so a new leader starts from a fresh list.

use std::sync::Arc;

use anyhow::Context as _;
use bko_delivery_core::config::Config;
use bko_runtime::election::{self, Candidate, Timing};
use bko_runtime::lease;
use bko_runtime::server::Server;
use futures::future::{BoxFuture, join_all};
use prometheus_client::registry::Registry;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use crate::access;
pub use crate::caches::Role;
pub use crate::context::Process;
use crate::context::{Caches, Context};
use crate::migrations::{self, Shift};
use crate::monitor::lineage::Lineage;
use crate::monitor::{self, Monitor};
use crate::resolver::Resolver;

/// The Lease of the role `packages`.
pub const LEASE: &str = "bko-delivery-packages";

/// The Lease of the role `migrations`.
pub const MIGRATIONS_LEASE: &str = "bko-delivery-migrations";

/// What the server was started with.
pub struct Setup {
    /// Its roles.
    pub roles: Vec<Role>,
    /// Its configuration.
    pub config: Config,
    /// Its own namespace.
    pub namespace: String,
    /// The key of the keyed hash.
    pub key: Vec<u8>,
    /// Where lineage goes, if anywhere.
    pub lineage: Option<Lineage>,
}

/// Runs until SIGTERM or Ctrl-C.
///
/// # Errors
/// A key, an authority or a mirror of the configuration is not valid, or no signal handler can be installed.
pub async fn serve(setup: Setup, server: Server, listener: TcpListener) -> anyhow::Result<()> {
    let Setup { roles, config, namespace, key, lineage } = setup;
    let (client, clock, config) = (server.client.clone(), server.clock.clone(), Arc::new(config));
    let mut registry = Registry::default();
    let monitor = Arc::new(Monitor::register(&mut registry, lineage));
    let resolver = Resolver::new(client.clone(), config.clone(), &namespace);
    let resolver = monitor.metrics.measure(Arc::new(resolver.context("configure registries and signatures")?));
    let process = Process { client, config, resolver, monitor, namespace, key: key.into(), clock };
    server.readiness.set("rights", false);
    server.serve(listener, registry, work(&server, &process, &roles)).await
}

async fn work(server: &Server, process: &Process, roles: &[Role]) {
    let (leaving, namespace) = (&server.shutdown.leaving, process.namespace.as_str());
    let rights = access::await_own_rights(&process.client, server.candidate.is_some().then_some(namespace));
    if leaving.run_until_cancelled(rights).await.is_none() {
        return;
    }
    server.readiness.set("rights", true);
    let identity = server.candidate.as_ref().map_or_else(election::identity, |candidate| candidate.identity.clone());
    let shift = Arc::new(Shift::new(identity, leaving.clone()));
    let migrate = |context: &Arc<Context>| vec![migrations::run(context.clone(), shift.clone())];
    let parts = roles.iter().map(|&role| {
        let (lease, until, start): (_, _, Controllers<'_>) = match role {
            Role::Packages => (LEASE, leaving, &controllers),
            Role::Migrations => (MIGRATIONS_LEASE, &shift.drained, &migrate),
        };
        server.lead(namespace, lease, until, move || term(process, role, start))
    });
    futures::join!(join_all(parts), shift.drain());
    process.monitor.flush().await;
}

/// Starts the controllers of one term. Each runs until it is dropped.
pub type Controllers<'a> = &'a (dyn Fn(&Arc<Context>) -> Vec<BoxFuture<'static, ()>> + Sync);

fn controllers(context: &Arc<Context>) -> Vec<BoxFuture<'static, ()>> {
    monitor::follow(context);
    vec![crate::packages::run(context.clone(), context.resolver.clone()), crate::stores::run(context.clone())]
}

/// One role without a listener and signals: runs its controllers while it has the Lease, until `leaving`.
pub async fn lead(
    process: &Process,
    role: Role,
    lease: lease::Config,
    leaving: CancellationToken,
    start: Controllers<'_>,
) {
    let lease::Config { namespace, name, identity, clock } = lease;
    let candidate = Some(Candidate { identity, timing: Timing::default() });
    let server = Server { clock, ..Server::new(process.client.clone(), candidate) };
    server.lead(&namespace, &name, &leaving, || term(process, role, start)).await;
}

/// Fills new caches and runs the controllers over them, until it is dropped.
pub fn term<'a>(process: &'a Process, role: Role, start: Controllers<'a>) -> BoxFuture<'a, ()> {
    Box::pin(async move {
        let context = Arc::new(Context { process: process.clone(), caches: Caches::new(role) });
        let control = async {
            context.caches.filled().await;
            tracing::info!(?role, "starting the controllers");
            join_all(start(&context)).await;
        };
        futures::join!(context.caches.follow(&process.client), control);
    })
}
