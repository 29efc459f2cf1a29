//! `bko-install server`: the roles of the control plane, in one process or in
//! several, over one set of caches and one admin listener.
#![expect(clippy::disallowed_methods, reason = "shell: a server reads its file")]

mod api;
pub mod args;
mod certificates;
pub mod directory;
mod gateway_role;
pub mod insight;
pub mod peers;
mod renewal;
pub mod wake;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bko_base::VERSION;
use bko_base::names::OPERATOR_NAMESPACE;
use bko_farm_core::config::{DataPath, FarmConfig};
use bko_farm_core::domains::DomainsError;
use bko_farm_core::names::LEASE;
use bko_farm_core::settings::Settings;
use bko_runtime::admin::Readiness;
use bko_runtime::election::{Candidate, ElectionArgs, TimingError};
use bko_runtime::internal::{self, InternalToken};
use bko_runtime::listen::ListenAddress;
use bko_runtime::server::Server;
use bko_runtime::tls::TlsError;
use bko_runtime::{cluster_time, descriptors};
use clap::{Args, ValueEnum};
use futures::future::OptionFuture;
use kube::Client;
use prometheus_client::registry::Registry;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::controller::caches::Caches;
use crate::controller::companion_poller::CompanionPoller;
use crate::controller::metrics::{DaemonMetrics, Metrics as ControllerMetrics};
use crate::controller::provisioner::Farm;
use crate::controller::sources::{ActivityPoller, ActivitySources};
use crate::controller::writer::Writer;
use crate::controller::{Controller, Pollers, seeds};
use crate::gateway::args::GatewayArgs;
use crate::gateway::directory::{API, Directory};
use crate::gateway::reload::ReloadError;
use crate::gateway::rules::{self, RulesError};
use crate::gateway::streams::{self, Streams};
use crate::gateway::wake::Waker;
use crate::gateway::{self, Deps};
use crate::route::{self, RouteArgs};
use api::Api;
use args::{FarmArgs, FarmError};
use gateway_role::{GatewayConfig, GatewayRole};
use insight::{InsightArgs, InsightRole};

/// What a process can be.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Role {
    /// Reconciles projects, on one replica at a time.
    Controller,
    /// Serves the routing API.
    Route,
    /// Relays builds to daemons by their TLS server name.
    Gateway,
    /// Stores the build history on a volume, and serves it to the console.
    Insight,
}

/// Flags of `bko-install server`.
#[derive(Clone, Debug, Args)]
pub struct ServerArgs {
    /// Roles of this process, separated by commas
    #[arg(long, value_enum, value_delimiter = ',', default_value = "controller,route,gateway")]
    pub roles: Vec<Role>,
    /// File of values in YAML or JSON; a flag overrides its value. The gateway reads its domains, limits and proxyFrom
    /// again when the file changes
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// Address of /metrics, /healthz and /readyz
    #[arg(long, visible_alias = "health-listen", value_name = "ADDRESS", default_value_t = ListenAddress::Any(8081))]
    pub metrics_addr: ListenAddress,
    /// Address of the routing API
    #[arg(long, value_name = "ADDRESS", default_value_t = ListenAddress::Any(8080))]
    pub api_listen: ListenAddress,
    /// Address of the routing API over TLS, which the gateway relays `api.<domain>` to
    #[arg(long, value_name = "ADDRESS", requires = "api_tls_cert", requires = "api_tls_key")]
    pub api_tls_listen: Option<ListenAddress>,
    /// TLS certificate of the routing API in PEM, with the chain; reloaded when it changes
    #[arg(long, value_name = "FILE", requires = "api_tls_listen")]
    pub api_tls_cert: Option<PathBuf>,
    /// The certificate's private key in PEM; reloaded when it changes
    #[arg(long, value_name = "FILE", requires = "api_tls_listen")]
    pub api_tls_key: Option<PathBuf>,
    /// Address of a dashboard with the build history, such as `https://shpyrd.example.org`; route responses then link
    /// to its pages
    // Not in the file of values, which an older server would refuse.
    #[arg(long, env = "BKO_DASHBOARD_URL", value_name = "URL", value_parser = bko_farm_core::cold_cache::url)]
    pub dashboard_url: Option<String>,
    /// Timers of the election.
    #[command(flatten)]
    pub election: ElectionArgs,
    /// Namespace of the leader's Lease
    #[arg(long, env = "POD_NAMESPACE", value_name = "NAME", default_value = OPERATOR_NAMESPACE)]
    pub pod_namespace: String,
    /// Token with which the farm's own processes authenticate to each other
    #[arg(long, env = "BUILDKIT_OPERATOR_INTERNAL_TOKEN", hide_env_values = true, value_name = "TOKEN")]
    pub internal_token: Option<InternalToken>,
    /// Port of /internal/streams on the gateways' pods
    #[arg(long, value_name = "PORT", default_value_t = 8081)]
    pub gateway_metrics_port: u16,
    /// Port of /internal/wake on the servers' pods
    #[arg(long, value_name = "PORT", default_value_t = 8081)]
    pub server_metrics_port: u16,
    /// File that declares the certificates which the leader renews before they expire; without it, none are renewed
    #[arg(long, value_name = "FILE")]
    pub renew_certificates: Option<PathBuf>,
    /// Seconds to keep accepting connections after SIGTERM, while clients are still being sent to this address
    #[arg(long, value_name = "SECONDS", default_value_t = 15)]
    pub shutdown_delay_seconds: u64,
    /// Flags of the build farm.
    #[command(flatten)]
    pub farm: FarmArgs,
    /// Flags of the routing API.
    #[command(flatten)]
    pub route: RouteArgs,
    /// Flags of the gateway.
    #[command(flatten)]
    pub gateway: GatewayArgs,
    /// Flags of the history.
    #[command(flatten)]
    pub insight: InsightArgs,
}

/// Why flags make no server.
#[derive(Debug, thiserror::Error)]
pub enum ServerSetupError {
    /// The routing API.
    #[error(transparent)]
    Route(route::ConfigError),
    /// The build farm.
    #[error(transparent)]
    Farm(#[from] FarmError),
    /// The timers of the election.
    #[error(transparent)]
    Election(#[from] TimingError),
    /// The gateway's domains.
    #[error("--domain: {0}")]
    Domains(DomainsError),
    /// The file of the configuration.
    #[error("--config")]
    Config(#[source] ReloadError),
    /// Nothing would know of builds that nobody registered.
    #[error(
        "--companion-image: the role controller needs the companion's image, which is the image of this \
             executable; --companion=false runs daemons without a companion, and then only registered builds keep \
             them up"
    )]
    NoCompanionImage,
    /// The gateway without a domain would refuse every name.
    #[error(
        "the role gateway needs at least one --domain, or a --config; without a gateway, run --roles controller,route"
    )]
    NoDomain,
    /// The history would be kept nowhere, or shown to nobody.
    #[error("the role insight needs {0}")]
    InsightNeeds(&'static str),
}

/// Why a server ended early.
#[derive(Debug, thiserror::Error)]
pub enum ServerError {
    /// An address could not be bound.
    #[error("listen on {address} ({flag})")]
    Listen {
        /// The address.
        address: ListenAddress,
        /// The flag that sets it.
        flag: &'static str,
        /// Why.
        source: std::io::Error,
    },
    /// Signal handlers could not be installed.
    #[error(transparent)]
    Signals(anyhow::Error),
    /// The routing API's certificate.
    #[error("--api-tls-cert, --api-tls-key")]
    Tls(#[source] TlsError),
    /// No randomness for the key of PROXY headers.
    #[error("read randomness")]
    Randomness(#[source] getrandom::Error),
}

/// Checked flags: what is left to do is IO.
pub struct ServerSetup {
    roles: BTreeSet<Role>,
    args: ServerArgs,
    config: FarmConfig,
    settings: Arc<Settings>,
    candidate: Option<Candidate>,
    route: Option<route::Config>,
    gateway: Option<GatewayConfig>,
}

impl TryFrom<ServerArgs> for ServerSetup {
    type Error = ServerSetupError;

    fn try_from(args: ServerArgs) -> Result<Self, ServerSetupError> {
        let roles: BTreeSet<Role> = args.roles.iter().copied().collect();
        let file =
            args.config.as_deref().map(|path| read(path, &roles)).transpose().map_err(ServerSetupError::Config)?;
        let mut config = file.unwrap_or_else(|| FarmConfig::defaults().clone());
        args.gateway.apply(&mut config.gateway);
        let unnamed = if args.config.is_some() { config.identity.data_path } else { args.route.default_data_path() };
        config.identity.data_path = args.farm.data_path.unwrap_or(unnamed);
        let settings = args.route.settings(args.farm.settings(&config)?);
        if roles.contains(&Role::Controller) && args.farm.companion && settings.companion.is_none() {
            return Err(ServerSetupError::NoCompanionImage);
        }
        if let Some(flag) = args.insight.missing().filter(|_| roles.contains(&Role::Insight)) {
            return Err(ServerSetupError::InsightNeeds(flag));
        }
        let route = roles.contains(&Role::Route).then(|| args.route.clone().config(&config));
        let gateway = roles.contains(&Role::Gateway).then(|| told(&args));
        Ok(Self {
            settings: Arc::new(settings),
            candidate: args.election.candidate()?,
            route: route.transpose().map_err(ServerSetupError::Route)?,
            gateway: gateway.transpose()?,
            roles,
            args,
            config,
        })
    }
}

fn read(path: &Path, roles: &BTreeSet<Role>) -> Result<FarmConfig, ReloadError> {
    let text = bko_runtime::file::read(path)
        .and_then(bko_base::text::of_file)
        .map_err(|error| ReloadError::Read(path.to_owned(), error))?;
    // Such a file holds only the gateway's rules, and the gateway checks it.
    if roles.contains(&Role::Gateway) && rules::is_earlier_format(&text) {
        return Ok(FarmConfig::defaults().clone());
    }
    text.parse().map_err(|error| ReloadError::Rules(path.to_owned(), RulesError::Config(error)))
}

fn told(args: &ServerArgs) -> Result<GatewayConfig, ServerSetupError> {
    let flags = args.gateway.overrides().map_err(ServerSetupError::Domains)?;
    if flags.domains.is_none() && args.config.is_none() {
        return Err(ServerSetupError::NoDomain);
    }
    GatewayConfig::read(flags, args.config.as_ref()).map_err(ServerSetupError::Config)
}

/// Runs the roles until a signal, then drains.
///
/// # Errors
/// When an address cannot be bound.
pub async fn run(plan: ServerSetup, client: Client) -> Result<(), ServerError> {
    descriptors::raise();
    let ServerSetup { roles, args, config, mut settings, candidate, route, gateway } = plan;
    let shutdown_delay = Duration::from_secs(args.shutdown_delay_seconds);
    let mut server = Server { shutdown_delay, ..Server::new(client.clone(), candidate) };
    let (shutdown, readiness, tasks) = (server.shutdown.clone(), server.readiness.clone(), TaskTracker::new());
    let mut registry = Registry::default();
    if let Some(issuers) = route.as_ref().and_then(|route| route.auth.issuers.as_ref()) {
        issuers.use_cluster(&client);
    }
    // Bind everything first: a taken port is known before anything has begun.
    let admin_listener = listen(args.metrics_addr, "--metrics-addr")?;
    let api = route.map(|config| Api::bind(config, &args)).transpose()?;
    let relay = gateway.map(|rules| GatewayRole::bind(rules, &args.gateway, &config)).transpose()?;
    let insight = roles.contains(&Role::Insight).then(|| InsightRole::bind(&args.insight)).transpose()?;

    let streams = relay.is_some().then(Arc::<Streams>::default);
    let own_api = api.as_ref().and_then(Api::backend);
    let own_source_key = api.as_ref().map(|api| api.source_key.clone());
    let mut internal = axum::Router::new();
    let mut own_writer = None;
    if roles.contains(&Role::Controller) || roles.contains(&Role::Route) {
        Arc::make_mut(&mut settings).clock = cluster_time::follow(client.clone()).await;
        let view = Caches::start(&client, &settings, &args.farm.buildkitd_configmap, &shutdown.closing);
        let writer = Writer::new(client.clone(), view.clone(), settings.clone());
        let daemons = DaemonMetrics::register(&mut registry);
        let figures = CompanionPoller::start(view.clone(), daemons.clone(), shutdown.leaving.clone());
        view.seeds.locate(&client, &args.pod_namespace, &settings);
        if settings.identity.data_path == DataPath::Project {
            readiness.set("seed", false);
            let ready = readiness.clone();
            let follow = seeds::follow(view.clone(), move || ready.set("seed", true));
            tasks.spawn(shutdown.closing.clone().run_until_cancelled_owned(follow));
        }
        readiness.set("caches", false);
        tasks.spawn(synced(view.clone(), readiness.clone(), shutdown.closing.clone()));
        internal = internal.merge(wake::router(writer.clone()));
        own_writer = Some(writer.clone());
        let following = certificates::follow(client.clone(), settings.clone(), view.clone(), daemons);
        tasks.spawn(shutdown.leaving.clone().run_until_cancelled_owned(following));
        if let Some(api) = api {
            let wait = api.config.route_wait;
            let farm = Farm::new(client.clone(), view.clone(), writer.clone(), figures.clone(), settings.clone(), wait);
            api.serve(Arc::new(farm), &settings, &mut registry, &tasks, &shutdown);
        }
        if roles.contains(&Role::Controller) {
            if settings.auto_grow.threshold_pct > 0 && settings.companion.is_none() {
                tracing::warn!("volumes do not grow by their usage: --companion=false leaves nothing to measure it");
            }
            let metrics = Arc::new(ControllerMetrics::default());
            metrics.register(&mut registry);
            let sources = ActivitySources {
                namespace: args.pod_namespace.clone(),
                port: args.gateway_metrics_port,
                token: args.internal_token.clone(),
                own: streams.clone(),
            };
            let activity = ActivityPoller::start(client.clone(), view.clone(), sources, shutdown.leaving.clone());
            let sources = Pollers { activity, figures };
            let controller = Controller::new(client.clone(), view, writer, settings.clone(), metrics, sources);
            tasks.spawn(lead(server.clone(), args.pod_namespace.clone(), controller, args.renew_certificates.clone()));
        }
    }
    if let Some(insight) = insight {
        insight.serve(&server, settings.clone(), &mut registry, &tasks);
    }
    if let (Some(relay), Some(streams)) = (relay, streams) {
        internal = internal.merge(streams::router(streams.clone()));
        let directory = Arc::new(Directory::default());
        let namespace = settings.namespace.clone();
        // Streams outlive the listener: the table must be kept until they end.
        tokio::spawn(directory::feed(client.clone(), namespace, directory.clone(), readiness.clone()));
        let ask = match own_writer {
            Some(writer) => {
                directory.set_source_key(own_source_key);
                directory.set(API, own_api);
                gateway_role::ask_here(writer)
            }
            None => gateway_role::ask_servers(client, &args, directory.clone()),
        };
        let metrics = Arc::new(gateway::metrics::Metrics::register(&mut registry));
        let waker = Arc::new(Waker::new(Some(ask), config.gateway.wakes_per_source));
        relay.serve(Deps { directory, streams, metrics, waker }, &tasks, &shutdown);
    }
    server.internal = internal::guarded(args.internal_token, internal);
    tracing::info!(roles = ?roles, namespace = settings.namespace, version = VERSION, "serving");
    tasks.close();
    server.serve(admin_listener, registry, tasks.wait()).await.map_err(ServerError::Signals)?;
    tracing::info!("ended");
    Ok(())
}

fn listen(address: ListenAddress, flag: &'static str) -> Result<TcpListener, ServerError> {
    address.bind().map_err(|source| ServerError::Listen { address, flag, source })
}

/// Caches may never be filled, when the type is not defined: that must not keep
/// the process from ending.
async fn synced(view: Arc<Caches>, readiness: Readiness, shutdown: CancellationToken) {
    if shutdown.run_until_cancelled(view.synced()).await.is_some() {
        readiness.set("caches", true);
    }
}

/// Runs the controller, and renews the certificates that a file declares, while this process leads.
async fn lead(server: Server, namespace: String, controller: Arc<Controller>, certificates: Option<PathBuf>) {
    let term = || async {
        let renewal = certificates.as_deref().map(|file| renewal::run(&server.client, file));
        futures::join!(controller.clone().lead(), OptionFuture::from(renewal));
    };
    server.lead(&namespace, LEASE, &server.shutdown.leaving, term).await;
}
