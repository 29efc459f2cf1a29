//! The console's process: it starts its parts, serves, and drains. IO: two listeners, and what the parts do.

use std::any::Any;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, bail};
use axum::Router;
use bko_api::{Host, Part, Projects, Recovery, Sites};
use bko_api_store::Store;
use bko_runtime::http::{self, Bounds, Timeouts};
use bko_runtime::requests::Requests;
use bko_runtime::server::Server;
use futures::future::{self, BoxFuture};
use prometheus_client::registry::Registry;
use tokio::net::TcpListener;
use tokio::time::timeout;

use crate::admin_session::AdminSessions;
use crate::callers::Callers;
use crate::console::Console;
use crate::dispatch::{Dispatcher, Served};
use crate::lifetimes::{self, FirstPass};
use crate::metrics::Metrics;
use crate::settings::Settings;
use crate::sign_in::{self, oversize, state::SignIn};
use crate::trail::Trail;
use crate::{admin_token, dashboard, endpoints, expiry, import, router};

/// Field manager and user agent.
pub(crate) const MANAGER: &str = "bko-console";
/// The longest that a part holds a question of the edge.
const HOLD: Duration = Duration::from_secs(20);
/// For open requests, and then for changes whose clients have gone.
const DRAIN: Duration = Duration::from_secs(21);
const LAST_CHANGES: Duration = Duration::from_secs(5);
/// From the head of a request to the head of its answer, so an upload must fit.
const LONGEST_REQUEST: Duration = Duration::from_secs(3600);
/// To the listener, a connection is idle from the head of an answer on.
const LONGEST_STREAM: Duration = Duration::from_secs(24 * 3600);
/// Longer than Traefik keeps an idle connection, so that it is never the console that closes one.
const IDLE: Duration = Duration::from_secs(120);
/// Of each listener.
const CONNECTIONS: usize = 8192;
/// Of each listener: the bytes that requests with very many cookies may take together.
const LONG_HEADS: usize = 32 << 20;

/// What the flags name.
pub(crate) struct Config {
    pub(crate) settings: Settings,
    pub(crate) key: Vec<u8>,
    pub(crate) database_url_file: Option<PathBuf>,
}

/// A console that does not listen yet.
pub(crate) struct Started {
    console: Arc<Console>,
    dispatcher: Arc<Dispatcher>,
    pub(crate) visitors: Router,
    pub(crate) edge: Router,
    work: Vec<BoxFuture<'static, ()>>,
}

/// The parts of the families that are installed.
#[derive(Default)]
struct Parts {
    states: BTreeMap<&'static str, Arc<dyn Any + Send + Sync>>,
    work: Vec<BoxFuture<'static, ()>>,
    internal: Router,
    sites: Option<Arc<dyn Sites>>,
    projects: Option<Arc<dyn Projects>>,
    recovery: Option<Arc<dyn Recovery>>,
}

impl Parts {
    fn start(server: &Server, settings: &Settings, parts: &[Part], registry: &mut Registry) -> anyhow::Result<Self> {
        let (mut all, log_keeper) = (Self::default(), bko_api::LogKeeperSlot::default());
        for (family, settings) in &settings.parts {
            let Some(part) = parts.iter().find(|part| part.family == family) else {
                bail!("parts: this executable has no family \"{family}\"");
            };
            let host = Host { server, settings, registry: &mut *registry, log_keeper: log_keeper.clone() };
            let running = (part.start)(host).with_context(|| format!("parts.{family}"))?;
            all.states.insert(part.family, running.state);
            all.work.push(running.work);
            all.internal = all.internal.merge(running.internal);
            all.sites = all.sites.or(running.sites);
            all.projects = all.projects.or(running.projects);
            all.recovery = all.recovery.or(running.recovery);
        }
        Ok(all)
    }
}

pub(crate) fn start(
    server: &Server,
    config: Config,
    parts: &[Part],
    registry: &mut Registry,
) -> anyhow::Result<Started> {
    let Config { settings, key, database_url_file } = config;
    server.readiness.set(admin_token::READINESS, false);
    let Parts { mut states, work, internal, sites, projects, recovery } =
        Parts::start(server, &settings, parts, registry)?;
    let (metrics, clock, has_database) =
        (Metrics::register(registry), server.clock.clone(), database_url_file.is_some());
    let store = Store::new(database_url_file, &key)?;
    let admin_sessions = AdminSessions::new(&key, server.client.clone(), clock.clone())?;
    let first_pass = FirstPass::new(projects.clone());
    let console = Arc::new(Console {
        callers: Callers::new(&settings, store.clone(), has_database, admin_sessions, first_pass, clock.clone()),
        trail: Trail::new(has_database.then(|| store.clone()), clock.clone(), metrics.clone()),
        sign_in: SignIn::new(&settings, &key)?,
        document: endpoints::document(parts).to_string().into(),
        settings,
        clock,
        store,
        has_database,
        sites,
        projects,
        recovery,
    });
    states.insert(endpoints::OWN, console.clone());
    let served = |(family, endpoint)| Arc::new(Served { family, endpoint, state: states.get(family).cloned() });
    let served: Vec<_> = endpoints::all(parts).into_iter().map(served).collect();
    let dispatcher = Dispatcher::new(Arc::clone(&console), metrics, server.shutdown.closing.clone());
    let sections = dashboard::sections(parts.iter().filter(|part| states.contains_key(part.family)));
    let operations = dashboard::Operations::new(Arc::clone(&console), Arc::clone(&dispatcher), &served);
    let pages = bko_dashboard::router(operations, sections, server.shutdown.closing.clone())?;
    let pages = pages.merge(sign_in::pages(Arc::clone(&console)));
    let (visitors, proxies) = (router::visitors(&dispatcher, served, pages), &console.settings.trusted_proxies);
    let visitors = router::with_source(visitors, console.settings.behind_edge, proxies);
    let edge = internal.merge(router::with_source(sign_in::edge(Arc::clone(&console)), true, proxies));
    Ok(Started { console, dispatcher, visitors, edge, work })
}

impl Started {
    /// Serves until the shutdown, and then until what is open is answered and audited.
    pub(crate) async fn serve(self, server: &Server, of_edge: TcpListener, of_visitors: TcpListener) {
        let Self { console, dispatcher, visitors, edge, work } = self;
        let listen = |listener: TcpListener, routes, name, timeouts| {
            let bounds = Bounds::new(name, timeouts, CONNECTIONS).with_long_heads(oversize::LONGEST_HEAD, LONG_HEADS);
            http::run(listener, routes, bounds, None, server.shutdown.closing.clone())
        };
        // A busy Traefik may be slow to use a connection that it has opened, and fails the visitor if it is closed.
        let usual = Timeouts::new(HOLD);
        let short = Timeouts { header: IDLE, idle: IDLE, shutdown: DRAIN, ..usual };
        let header = if console.settings.behind_edge { IDLE } else { usual.header };
        let long = Timeouts { header, write: LONGEST_REQUEST, idle: LONGEST_STREAM, ..short };
        let listeners = async {
            tracing::info!("console starts");
            tokio::join!(listen(of_edge, edge, "edge", short), listen(of_visitors, visitors, "api", long));
            dispatcher.tasks.close();
            let _ = timeout(LAST_CHANGES, dispatcher.tasks.wait()).await;
            console.trail.finish().await;
        };
        let requests = Requests::new(server.client.clone(), MANAGER);
        // These run while the listeners drain: the parts' watches end the holds.
        let background = async {
            tokio::join!(
                future::join_all(work),
                console.callers.admin_token.follow(&server.client, &server.readiness),
                console.callers.admin_sessions.spent.follow(),
                console.store.run(),
                console.trail.run(),
                lifetimes::run(&console),
                expiry::run(&console, &requests),
                import::run(&console, &requests),
            );
        };
        tokio::select! {
            () = background => {}
            () = listeners => {}
        }
    }
}

#[cfg(test)]
mod tests;
