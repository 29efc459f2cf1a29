//! The sidecar beside each daemon: whether it is healthy, what it builds and what its cache holds;
//! its drain; room on its volume. BuildKit stays stock.
//!
//! In: flags and the daemon's answers. Out: probes, status and metrics. IO: the daemon's socket,
//! the cache volume, two HTTP listeners and a control socket.
//!
//! | Core | |
//! |---|---|
//! | [`bko_farm_core::observation`] | what is known of the daemon, and what that means for probes |
//! | [`drain`] | when a drain is over |
//! | [`prune`] | when the cache is pruned |
//! | [`progress`] | how far a running build has come |
//!
//! | Shell | |
//! |---|---|
//! | [`daemon`] | a client of BuildKit's Control API |
//! | [`observer`] | the task that asks it, and publishes what it learns |
//! | [`follow`] | one stream for each running build |
//! | `appraiser` | what the cache saved each finished build |
//! | [`harvest`] | the report and the log of each build, spooled and offered |
//! | [`power_cut`] | flushes the cache, and removes the layers that an earlier boot did not flush |
//! | [`watch`] | the gate, the observation and the drain that joins them |
//! | [`upkeep`], [`memory`] | measures, and prunes |
//! | `cache_size` | the size of the cache, as BuildKit counts it |
//! | [`http`], [`metrics`] | read only, for probes, the controller and Prometheus |
//! | [`control`] | drain and prune, over a private socket |
//! | [`handover`] | the `postStart` hook that shows us the daemon's memory |
//! | [`guard`] | the process in the daemon's container that ends a step which takes too much |
//! | [`hook`] | the `preStop` hook of the daemon's container |

mod appraiser;
mod cache_size;
pub mod control;
pub mod daemon;
pub mod drain;
pub mod follow;
pub mod guard;
pub mod handover;
pub mod harvest;
pub mod hook;
pub mod http;
pub mod memory;
pub mod metrics;
pub mod observer;
pub mod power_cut;
pub mod progress;
pub mod prune;
pub mod reserve;
mod savings;
mod shared_disk;
pub mod upkeep;
pub mod watch;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bko_farm_core::build::room::SPOOL_BYTES;
use bko_farm_core::key::ProjectKey;
use bko_runtime::descriptors;
use bko_runtime::http::{self as serving, Bounds};
use bko_runtime::listen::ListenAddress;
use clap::Args;
use prometheus_client::registry::Registry;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use daemon::{Daemon, SocketAddress};
use harvest::{Harvest, Place};
use metrics::{Counters, Present};
use reserve::Reserve;
use upkeep::Pruner;
use watch::Watch;

/// Where a stock daemon serves.
pub const BUILDKIT_ADDRESS: &str = "unix:///run/buildkit/buildkitd.sock";
/// Where the companion is controlled.
pub const CONTROL_SOCKET: &str = "/run/companion/control.sock";
/// How long a drain waits: as long as a build may take.
pub const DRAIN_SECONDS: u64 = 7200;

/// Flags of `companion`, under the reference's names.
#[derive(Clone, Debug, Args)]
pub struct CompanionArgs {
    /// The daemon's socket
    #[arg(long, value_name = "ADDRESS", default_value = BUILDKIT_ADDRESS, env = "BUILDKIT_OPERATOR_BUILDKIT_ADDR")]
    pub buildkit_addr: SocketAddress,
    /// Folder of the daemon's cache; the usage of its volume is monitored
    #[arg(long, value_name = "DIR", default_value = "/var/lib/buildkit", env = "BUILDKIT_OPERATOR_CACHE_DIR")]
    pub cache_dir: PathBuf,
    /// Address of the read-only HTTP endpoints
    #[arg(long, value_name = "ADDRESS", default_value = ":8080", env = "BUILDKIT_OPERATOR_LISTEN")]
    pub listen: ListenAddress,
    /// Socket for drain and prune, open to this user only
    #[arg(long, value_name = "PATH", default_value = CONTROL_SOCKET, env = "BUILDKIT_OPERATOR_CONTROL_SOCKET")]
    pub control_socket: PathBuf,
    /// Folder to copy this executable into, for the daemon's preStop hook
    #[arg(long, value_name = "DIR", env = "BUILDKIT_OPERATOR_INSTALL_TO")]
    pub install_to: Option<PathBuf>,
    /// Longest interval between two prunes
    #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = humantime::parse_duration, env = "BUILDKIT_OPERATOR_INODE_CHECK_INTERVAL")]
    pub inode_check_interval: Duration,
    /// Share of used inodes at which the cache is pruned
    #[arg(long, value_name = "SHARE", default_value_t = 0.95, value_parser = share, env = "BUILDKIT_OPERATOR_INODE_THRESHOLD")]
    pub inode_threshold: f64,
    /// Share of used bytes at which the cache is pruned
    #[arg(long, value_name = "SHARE", default_value_t = 0.93, value_parser = share, env = "BUILDKIT_OPERATOR_SPACE_THRESHOLD")]
    pub space_threshold: f64,
    /// Percentage of a shared disk that builds leave free; the cache is pruned a few percent earlier; 0 disables the
    /// limit
    #[arg(long, value_name = "PERCENT", default_value_t = 0, value_parser = clap::value_parser!(u8).range(..=50))]
    pub keep_free_pct: u8,
    /// Maximum number of seconds that a drain waits
    #[arg(long, value_name = "SECONDS", default_value_t = DRAIN_SECONDS, env = "BUILDKIT_OPERATOR_DRAIN_SECONDS")]
    pub drain_seconds: u64,
    /// A drain stops as soon as this file exists; empty disables the check
    #[arg(long, value_name = "PATH", default_value = "", env = "BUILDKIT_OPERATOR_DRAIN_DONE_FILE")]
    pub drain_done_file: String,
    /// Snapshotters, one of which the daemon must use to be ready, for example overlayfs; by default any is accepted
    #[arg(long, value_name = "NAME,…", value_delimiter = ',', env = "BUILDKIT_OPERATOR_EXPECT_SNAPSHOTTER")]
    pub expect_snapshotter: Vec<String>,
    /// Key of the daemon's project; with it, reports and logs of builds are spooled beside the cache
    #[arg(long, value_name = "KEY", env = "BUILDKIT_OPERATOR_HISTORY_OF")]
    pub history_of: Option<ProjectKey>,
    /// Size of that spool
    #[arg(long, value_name = "BYTES", default_value_t = SPOOL_BYTES, env = "BUILDKIT_OPERATOR_HISTORY_BYTES")]
    pub history_bytes: u64,
    /// Address at which the spool is served to the insight role, over TLS
    #[arg(long, value_name = "ADDRESS", requires = "history_of", env = "BUILDKIT_OPERATOR_FEED_LISTEN")]
    pub feed_listen: Option<ListenAddress>,
    /// Folder with ca.pem, cert.pem and key.pem for that address
    #[arg(long, value_name = "DIR", default_value = "/certs", env = "BUILDKIT_OPERATOR_FEED_CERTS")]
    pub feed_certs: PathBuf,
}

fn share(text: &str) -> Result<f64, String> {
    let share = text.parse::<f64>().ok().filter(|share| *share > 0.0 && *share <= 1.0);
    share.ok_or_else(|| "expected a number above 0 and up to 1".to_owned())
}

/// Why the companion cannot run.
#[derive(Debug, thiserror::Error)]
pub enum RunCompanion {
    /// Signals cannot be handled.
    #[error("cannot handle signals")]
    HandleSignals(#[source] std::io::Error),
    /// The executable cannot be copied for the hook.
    #[error("cannot copy this executable into \"{0}\"")]
    Install(PathBuf, #[source] std::io::Error),
    /// The HTTP address is not free.
    #[error("cannot listen on \"{0}\"")]
    Listen(ListenAddress, #[source] std::io::Error),
    /// The control socket cannot be made.
    #[error("cannot create the control socket \"{0}\"")]
    MakeControlSocket(PathBuf, #[source] std::io::Error),
    /// A part of the companion ended.
    #[error("\"{0}\" ended")]
    Ended(&'static str, #[source] Option<std::io::Error>),
}

/// How long shutdown waits for requests in flight.
const FAREWELL: Duration = Duration::from_millis(500);

/// Runs the companion until it has received a signal to stop and no build runs.
///
/// # Errors
/// When it cannot begin, or a listener fails.
pub async fn run(args: CompanionArgs) -> Result<(), RunCompanion> {
    descriptors::raise();
    let mut signals = Signals::new().map_err(RunCompanion::HandleSignals)?;
    if let Some(folder) = &args.install_to {
        hook::install(folder).map_err(|error| RunCompanion::Install(folder.clone(), error))?;
    }
    let budget = Duration::from_secs(args.drain_seconds);
    let closing = CancellationToken::new();
    let harvest = begin_harvest(&args, &closing);
    let (watch, mut parts) = begin(args, budget, harvest.clone(), closing.clone())?;
    tokio::select! {
        () = signals.next() => {}
        ended = ended(&mut parts) => return Err(ended),
    }
    // The cluster ends a sidecar after the daemon. An earlier signal must not take probes, metrics
    // and the hook from a build that still runs.
    let drained = async {
        let is_cut = watch.drain(false, budget).await.outcome.cuts();
        if let Some(harvest) = harvest.filter(|_| !is_cut) {
            harvest.settle().await;
        }
    };
    tokio::select! {
        () = drained => {}
        () = signals.next() => tracing::warn!("received a second signal, exiting immediately"),
        ended = ended(&mut parts) => return Err(ended),
    }
    closing.cancel();
    let farewell = async { while parts.join_next().await.is_some() {} };
    let _ = tokio::time::timeout(FAREWELL, farewell).await;
    Ok(())
}

/// The harvest, if one is asked for, and its feed. A feed that cannot be served ends nothing else.
fn begin_harvest(args: &CompanionArgs, closing: &CancellationToken) -> Option<Harvest> {
    let owner = args.history_of.as_ref()?.to_string();
    let harvest = Harvest::new(Place { cache_dir: args.cache_dir.clone(), owner, bytes: args.history_bytes });
    if let Some(address) = args.feed_listen {
        let (listener, certs) = (address.bind(), args.feed_certs.clone());
        let (feed, closing) = (Arc::new(harvest.clone()), closing.clone());
        tokio::spawn(async move {
            let served = async { harvest::listener::serve(listener?, &certs, feed, closing).await };
            if let Err(error) = served.await {
                tracing::error!(feed.address = %address, %error, "cannot serve the build history");
            }
        });
    }
    Some(harvest)
}

/// The tasks, each of which returns its name.
type Parts = JoinSet<&'static str>;

/// Starts all parts. They end when `closing` is cancelled.
fn begin(
    args: CompanionArgs,
    budget: Duration,
    harvest: Option<Harvest>,
    closing: CancellationToken,
) -> Result<(Watch, Parts), RunCompanion> {
    let listen = |error| RunCompanion::Listen(args.listen, error);
    let listener = args.listen.bind().map_err(listen)?;
    let address = listener.local_addr().map_err(listen)?;
    let control = control::bind(&args.control_socket)
        .map_err(|error| RunCompanion::MakeControlSocket(args.control_socket.clone(), error))?;
    let probes = handover::socket(&args.control_socket);
    let probes = control::bind(&probes).map_err(|error| RunCompanion::MakeControlSocket(probes, error))?;
    let daemon = Daemon::new(args.buildkit_addr.clone());
    let counters = Counters::default();
    let done_file = Some(args.drain_done_file).filter(|file| !file.is_empty()).map(PathBuf::from);
    let (watch, mut observer) = Watch::new(daemon.clone(), counters.clone(), done_file);
    observer.cache_dir = Some(args.cache_dir.clone());
    let (publish, samples) = tokio::sync::watch::channel(None);
    let mut registry = Registry::default();
    counters.register(&mut registry);
    registry.register_collector(Box::new(Present { watch: watch.clone(), samples: samples.clone() }));

    let thresholds = prune::Thresholds { inodes: args.inode_threshold, bytes: args.space_threshold };
    let shares_disk = args.keep_free_pct > 0 && shared_disk::is_shared(&args.cache_dir);
    let thresholds = if shares_disk { thresholds.on_shared_disk(args.keep_free_pct) } else { thresholds };
    let pause = args.inode_check_interval;
    let reserve = Arc::new(Reserve::new(&args.cache_dir));
    let pruner = Pruner {
        daemon: daemon.clone(),
        watch: watch.clone(),
        samples: samples.clone(),
        thresholds,
        shares_disk,
        reserve,
        pause,
        counters,
    };
    let (publish_size, cache_size) = tokio::sync::watch::channel(None);
    let sizing = cache_size::measure(daemon.clone(), watch.clone(), publish_size);
    let sources = http::Sources {
        watch: watch.clone(),
        daemon: daemon.clone(),
        samples,
        cache_size,
        registry: Arc::new(registry),
        snapshotters: args.expect_snapshotter,
        longest: budget,
    };
    let sampling = upkeep::sample(args.cache_dir, daemon.clone(), watch.clock, publish);
    let handover = handover::serve(probes, daemon.clone(), watch.clone());
    let targets = control::Targets { watch: watch.clone(), daemon, budget };

    let mut parts = Parts::new();
    match harvest {
        Some(harvest) => task(&mut parts, &closing, "observer", harvest.run(observer)),
        None => task(&mut parts, &closing, "observer", observer.run()),
    }
    task(&mut parts, &closing, "sampler", sampling);
    task(&mut parts, &closing, "cache size", sizing);
    task(&mut parts, &closing, "handover", handover);
    task(&mut parts, &closing, "pruner", pruner.run());
    let http = serving::run(listener, http::router(sources), Bounds::sidecar("companion"), None, closing.clone());
    parts.spawn(async {
        http.await;
        "http"
    });
    let control = serving::run(control, control::router(targets), Bounds::control(), None, closing);
    parts.spawn(async {
        control.await;
        "control"
    });
    tracing::info!(http.address = %address, daemon.address = %args.buildkit_addr, "serving");
    Ok((watch, parts))
}

fn task(
    parts: &mut Parts,
    closing: &CancellationToken,
    name: &'static str,
    work: impl Future<Output = ()> + Send + 'static,
) {
    let closing = closing.clone();
    parts.spawn(async move {
        closing.run_until_cancelled(work).await;
        name
    });
}

/// A part that ended, though none should.
async fn ended(parts: &mut Parts) -> RunCompanion {
    match parts.join_next().await {
        Some(Ok(name)) => RunCompanion::Ended(name, None),
        Some(Err(error)) => RunCompanion::Ended("a task", Some(std::io::Error::other(error))),
        None => RunCompanion::Ended("everything", None),
    }
}

/// SIGTERM and Ctrl-C, each time that one arrives.
#[derive(Debug)]
pub struct Signals {
    terminate: Signal,
    interrupt: Signal,
}

impl Signals {
    /// Starts to listen. From now on they do not end the process.
    pub fn new() -> std::io::Result<Self> {
        Ok(Self { terminate: signal(SignalKind::terminate())?, interrupt: signal(SignalKind::interrupt())? })
    }

    /// Waits for the next one.
    pub async fn next(&mut self) {
        tokio::select! {
            _ = self.terminate.recv() => {}
            _ = self.interrupt.recv() => {}
        }
    }
}
