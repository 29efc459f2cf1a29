//! Everything that serves while the farm is up, and its end.
#![expect(clippy::disallowed_methods, reason = "shell: judges entries as of now")]

use std::collections::HashMap;
use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use bko_base::VERSION;
use bko_dashboard::host::Dashboard;
use bko_farm_companion::Signals;
use bko_farm_core::domains::Domains;
use bko_farm_core::lifecycle::{self, Want};
use bko_farm_core::status_ops::{Operation, Outcome};
use bko_runtime::admin::{self, Readiness};
use bko_runtime::http::{self, Bounds};
use bko_runtime::tls::{Certificate, Files};
use futures::FutureExt as _;
use jiff::Timestamp;
use prometheus_client::registry::Registry;
use tokio::net::TcpListener;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::prepare::PreparedHost;
use super::{UpError, dashboard};
use crate::args::UpArgs;
use crate::control::{self, Control, Info};
use crate::farm::{Farm, Terms};
use crate::history::History;
use crate::process::Process;
use crate::shared::HostState;
use crate::supervisor::Supervisors;
use crate::writer::{Change, WriteError};
use crate::{budget, clock, disk, monitoring, storage};
use bko_farm_route::{self as route, Router};
use bko_gateway::directory::{API, Backend, Directory};
use bko_gateway::rules::Rules;
use bko_gateway::source::{Relayed, SourceKey};
use bko_gateway::streams::Streams;
use bko_gateway::wake::{Ask, WakeOutcome, Waker};
use bko_gateway::{self as gateway, Deps};

pub(super) async fn serve(
    args: &UpArgs,
    core: Arc<HostState>,
    prepared: PreparedHost,
    found: HashMap<String, Process>,
    changes: UnboundedReceiver<String>,
    info: Info,
    greet: impl FnOnce(&Info, Arc<Farm>),
) -> Result<(), UpError> {
    let PreparedHost { layout, lock, gateway, api, admin, dashboard, route, .. } = prepared;
    let mut signals = Signals::new().map_err(|error| UpError::System("handle signals", error))?;
    let control =
        control::bind(&layout.control()).map_err(|error| UpError::System("create the control socket", error))?;
    let socket =
        control::bind(&layout.api()).map_err(|error| UpError::System("create the socket of the routing API", error))?;
    let (closing, tasks, readiness) = (CancellationToken::new(), TaskTracker::new(), Readiness::default());
    let mut registry = Registry::default();
    core.counters.register(&mut registry);
    registry.register_collector(Box::new(monitoring::Gauges(core.clone())));
    let terms = Terms {
        unisolated_forks: args.daemons.allow_unisolated_forks,
        snapshot_every: args.daemons.snapshot_every_seconds,
    };
    let farm = Arc::new(Farm::new(core.clone(), terms));
    let history = History::start(core.clone(), farm.clone(), &mut registry);
    let supervisors = tokio::spawn(Supervisors::new(core.clone(), found).run(changes));

    tasks.spawn(clock::watch(core.clone()));
    tasks.spawn(sweep(core.clone()));
    let disk_watch = tokio::spawn(disk::watch(core.clone()));
    if let Some(budget) = args.daemons.cache_budget {
        tasks.spawn(budget::keep(core.clone(), budget, args.daemons.cache_budget_every));
    }
    let bounds = Bounds::api(route.route_wait, route.max_conns);
    route.auth.register_metrics(&mut registry);
    tasks.spawn(route.auth.clone().keep_fresh(closing.clone()));
    let dashboard =
        dashboard.and_then(|it| dashboard::start(it, history.backend(&info), (&layout, &info), &tasks, &closing));
    let info = Info { dashboard: dashboard.as_ref().map(Dashboard::url), ..info };
    let router = Router::new(route, farm.clone(), route::Metrics::register(&mut registry), info.dashboard.clone());
    router.use_bucket(&core.settings, &crate::bucket::authorities(), &tasks, &closing);
    api_over_tls(&core, &router, bounds.clone(), &tasks, &closing).await?;
    if let Some(api) = api {
        tasks.spawn(route::run(api, router.clone(), bounds.clone(), None, closing.clone()));
    }
    tasks.spawn(route::run(socket, router, bounds, None, closing.clone()));
    serve_gateway(args, &core, gateway, &mut registry, &tasks, &closing)?;
    let calls = control::router(Control { core: core.clone(), farm: farm.clone(), info: info.clone() });
    let registry = Arc::new(registry);
    let calls =
        calls.merge(admin::routes(registry.clone(), readiness.clone())).merge(dashboard::calls(dashboard.clone()));
    let calls = calls.merge(dashboard::usage(history.backend(&info)));
    tokio::spawn(http::run(
        control,
        calls.merge(monitoring::rules()).merge(dashboard::erasures(history.backend(&info))),
        Bounds::control(),
        None,
        CancellationToken::new(),
    ));
    if let Some(admin) = admin {
        tokio::spawn(admin::serve(admin, registry, readiness.clone(), monitoring::rules(), closing.clone()));
    }
    tracing::info!(state = %layout.root().display(), api = info.base(), version = VERSION, "serving");
    greet(&Info { link: dashboard.and_then(|it| dashboard::link(&it).ok()), ..info.clone() }, farm);

    signals.next().await;
    readiness.set("ending", false);
    tracing::info!("shutting down when the running builds have finished; a second signal cancels them");
    tell_what_is_waited_for(&core, &info);
    core.draining.cancel();
    let cutting = core.cutting.clone();
    let drain = args.drain;
    tokio::spawn(async move {
        tokio::select! {
            () = signals.next() => tracing::warn!("received a second signal, cancelling the running builds"),
            () = tokio::time::sleep(drain) => tracing::warn!("the shutdown timeout has expired, cancelling the running builds"),
        }
        cutting.cancel();
    });
    let kept = supervisors.await;
    history.end().await;
    // The disk is watched until here, because builds go on during shutdown.
    disk_watch.abort();
    closing.cancel();
    tasks.close();
    tasks.wait().await;
    core.runtime.end().await;
    drop(lock);
    tracing::info!("ended");
    kept.map_err(|error| UpError::System("supervise daemons", io::Error::other(error)))
}

/// Tries again, until the farm ends, to remove what could not be removed.
async fn sweep(core: Arc<HostState>) {
    while core.draining.run_until_cancelled(tokio::time::sleep(storage::AGAIN)).await.is_some() {
        core.storage.again().await;
        for key in core.runtime.instances() {
            // A daemon holds the lock of its cache.
            if let Some(_cache) = core.caches.try_take(&key) {
                core.clear(&key).await;
            }
        }
    }
}

/// Serves the routing API as `api.<domain>`, through the gateway.
async fn api_over_tls(
    core: &Arc<HostState>,
    router: &Router,
    bounds: Bounds,
    tasks: &TaskTracker,
    closing: &CancellationToken,
) -> Result<(), UpError> {
    let Some(folder) = core.certificates.api()? else { return Ok(()) };
    let files = Files { certificate: folder.join("cert.pem"), key: folder.join("key.pem") };
    let certificate = Certificate::read(files)?;
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await;
    let listener = listener.map_err(|error| UpError::System("listen for the gateway", error))?;
    let address = listener.local_addr().map_err(|error| UpError::System("read a listener's address", error))?;
    let acceptor = certificate.acceptor().map_err(|error| UpError::System("use TLS", io::Error::other(error)))?;
    let key =
        SourceKey::random().map_err(|error| UpError::System("generate a key", io::Error::other(error.to_string())))?;
    core.directory.set_source_key(Some(key.clone()));
    tasks.spawn(route::run(Relayed { listener, key }, router.clone(), bounds, Some(acceptor), closing.clone()));
    tokio::spawn(certificate.follow(closing.clone()));
    core.directory.set(API, Some(Backend { ready: vec![address], terminating: vec![] }));
    Ok(())
}

fn serve_gateway(
    args: &UpArgs,
    core: &Arc<HostState>,
    listener: TcpListener,
    registry: &mut Registry,
    tasks: &TaskTracker,
    closing: &CancellationToken,
) -> Result<(), UpError> {
    let domains = args.domain().map(|domain| Domains::new(vec![domain])).transpose()?.unwrap_or_default();
    let config = gateway::Config {
        rules: Rules { domains, limits: args.limits.or(gateway::Limits::default()), ..Rules::default() }.fixed(),
        idle: Some(*args.stream_idle).filter(|idle| !idle.is_zero()),
        // Nothing runs any more when it is closed.
        drain: Duration::from_secs(2),
        ..gateway::Config::default()
    };
    let (directory, streams): (Arc<Directory>, Arc<Streams>) = (core.directory.clone(), core.streams.clone());
    let metrics = Arc::new(gateway::metrics::Metrics::register(registry));
    let waker = Arc::new(Waker::new(Some(ask(core.clone())), args.wakes_per_source));
    tasks.spawn(gateway::run(listener, config, Deps { directory, streams, metrics, waker }, closing.clone()));
    Ok(())
}

/// Wakes are decided here.
fn ask(core: Arc<HostState>) -> Ask {
    Arc::new(move |daemon| {
        let core = core.clone();
        async move {
            if core.draining.is_cancelled() || refused(&core, daemon.key()) {
                return Ok(WakeOutcome::Asleep);
            }
            match core.writer.submit(daemon.key(), Change::Apply(Operation::Wake)).await {
                Ok(Outcome::Forgotten) => Ok(WakeOutcome::Asleep),
                Ok(_) => Ok(WakeOutcome::Starting),
                Err(WriteError::Gone) => Ok(WakeOutcome::Unknown),
                Err(error) => Err(error.to_string()),
            }
        }
        .boxed()
    })
}

/// Whether to refuse a wake: the client's build was just cut, or it is a fork and forks are not allowed.
fn refused(core: &HostState, key: &str) -> bool {
    let Some(record) = core.index.get(key) else { return false };
    let wanted = lifecycle::want(&record.project, &core.settings, Timestamp::now()) != Want::Zero;
    (core.was_cut(key) && !wanted) || (lifecycle::is_fork(&record.project) && !core.takes_forks())
}

/// Logs what the shutdown waits for, and how to skip the wait.
fn tell_what_is_waited_for(core: &HostState, info: &Info) {
    for record in core.index.all() {
        let (key, status) = (&record.project.spec.key, record.project.status_or_default());
        let entries = lifecycle::live_entries(&status, core.settings.max_build, Timestamp::now());
        let since: Vec<_> = entries.map(|entry| entry.since.0).collect();
        let (_, running) = core.builds(&record);
        if since.is_empty() && running == 0 {
            continue;
        }
        let oldest = since.iter().min().map(|since| since.strftime("%H:%M:%SZ").to_string()).unwrap_or_default();
        tracing::info!(
            project.key = key,
            repo = record.project.spec.repo,
            builds = since.len().max(running),
            since = oldest,
            "waiting for builds: `bko-install stop {key} --cut-builds{}` cancels these, and a second Ctrl-C \
                 cancels all",
            info.state_flag()
        );
    }
}
