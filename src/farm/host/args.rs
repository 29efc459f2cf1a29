//! Flags of `bko-install up`.
//!
//! In: the command line and the environment. Out: typed settings. IO: none beyond clap's.

mod values;

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use bko_base::names::domain_or_nothing;
use bko_farm_core::config::{DataPath, FarmConfig, description};
use bko_farm_core::names::DAEMON_PORT;
use bko_farm_core::settings::{HOST_MIN_UPTIME_SECONDS, Settings};
use bko_runtime::listen::ListenAddress;
use clap::Args;

use super::bucket::BucketArgs;
use super::incus::IncusArgs;
pub use super::state_args::StateArgs;
use super::storage::Kind;
use super::{environment, runtime};
use bko_farm_route::RouteArgs;
use bko_gateway::LimitArgs;
pub use values::{Buildkit, GatewayListen};

/// Flags of `bko-install up`.
#[derive(Clone, Debug, Args)]
pub struct UpArgs {
    /// Where everything is kept.
    #[command(flatten)]
    pub state: StateArgs,
    /// Address that builds connect to; lo:PORT is every loopback address of this host
    #[arg(long, value_name = "ADDRESS", default_value_t = GatewayListen::Loopback(DAEMON_PORT))]
    pub listen: GatewayListen,
    /// Domain whose names `buildkitd-<key>.<domain>` and `api.<domain>` resolve to this host; without it, loopback
    /// addresses are used
    #[arg(long, env = "BUILDKIT_OPERATOR_GATEWAY_DOMAIN", value_name = "DOMAIN", default_value = "",
          value_parser = domain_or_nothing)]
    pub domain: String,
    /// Folder with cert.pem and key.pem for `*.<domain>`, which all daemons use instead of their own certificates; they
    /// also accept clients signed by its ca.pem
    #[arg(long, value_name = "DIR")]
    pub daemon_certs: Option<PathBuf>,
    /// Client certificates that a daemon accepts [default: project; with --auth-open or --daemon-certs, shared]
    #[arg(long, value_enum, value_name = "KIND")]
    pub data_path: Option<DataPath>,
    /// Loopback address of the routing API, without TLS, in addition to its socket in the state folder; other hosts use
    /// `https://api.<domain>`. The default is skipped if its port is in use, or if builds could reach it [default:
    /// 127.0.0.1:8080]
    #[arg(long, value_name = "ADDRESS")]
    pub api_listen: Option<ListenAddress>,
    /// Allow an --api-listen address that other hosts can reach, although their tokens then cross the network without
    /// TLS
    #[arg(long, requires = "api_listen")]
    pub allow_plain_api: bool,
    /// Address of /metrics, /healthz and /readyz, without authentication, in addition to `control.sock` in the state
    /// folder. The default is skipped in the same cases as for --api-listen [default: 127.0.0.1:8081]
    #[arg(long, value_name = "ADDRESS")]
    pub metrics_addr: Option<ListenAddress>,
    /// Loopback address of the dashboard, which has no TLS; reach it from elsewhere through `ssh -L`. The default is
    /// skipped in the same cases as for --api-listen [default: 127.0.0.1:8082]
    #[arg(long, value_name = "ADDRESS")]
    pub dashboard_addr: Option<ListenAddress>,
    /// Do not listen on the default addresses of --api-listen, --metrics-addr and --dashboard-addr, so that other users
    /// of this host cannot reach them
    #[arg(long)]
    pub sockets_only: bool,
    /// How long builds may continue after the first Ctrl-C or SIGTERM; a second signal cancels them
    #[arg(long, value_name = "DURATION", default_value = "1h", value_parser = humantime::parse_duration)]
    pub drain: Duration,
    /// The value `gateway.wakesPerSource`.
    #[arg(long, value_name = "N", default_value_t = FarmConfig::defaults().gateway.wakes_per_source,
          help = description("gateway.wakesPerSource"))]
    pub wakes_per_source: u32,
    /// The value `gateway.streamIdle`.
    #[arg(long, value_name = "DURATION", default_value_t = FarmConfig::defaults().gateway.stream_idle.into(),
          help = description("gateway.streamIdle"))]
    pub stream_idle: humantime::Duration,
    /// How much at once.
    #[command(flatten)]
    pub limits: LimitArgs,
    /// How daemons are run.
    #[command(flatten)]
    pub daemons: DaemonArgs,
    /// When daemons go.
    #[command(flatten)]
    pub life: LifeArgs,
    /// The cold cache.
    #[command(flatten)]
    pub bucket: BucketArgs,
    /// Flags of the routing API.
    #[command(flatten)]
    pub route: RouteArgs,
}

/// How daemons are run.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Daemons")]
pub struct DaemonArgs {
    /// How daemons are run
    #[arg(long, value_enum, default_value_t)]
    pub runtime: runtime::Kind,
    /// Parent cgroup of the daemons' cgroups [default: this process's, at the top with cgroup v1; "" for none]
    #[arg(long, value_name = "PATH")]
    pub cgroup: Option<String>,
    /// Which BuildKit the daemons run: a file, a folder, an image, or auto, which uses the buildkitd on PATH and
    /// otherwise the stock image
    #[arg(long, value_name = "auto|PATH|IMAGE", default_value_t = Buildkit::Auto)]
    pub buildkit: Buildkit,
    /// Registry mirror to pull the image from, such as mirror.example.org/hub
    #[arg(long, value_name = "REGISTRY")]
    pub buildkit_mirror: Option<String>,
    /// Where Docker keeps credentials of registries.
    #[arg(long, env = "DOCKER_CONFIG", hide = true, hide_env = true)]
    pub docker_config: Option<OsString>,
    /// Base buildkitd.toml for all daemons
    #[arg(long, value_name = "FILE")]
    pub buildkitd_config: Option<PathBuf>,
    /// Port that daemons listen on, each on its own loopback address
    #[arg(long, value_name = "PORT", default_value_t = DAEMON_PORT + 1)]
    pub daemon_port: u16,
    /// How caches are stored
    #[arg(long, value_enum, default_value_t = Kind::Auto)]
    pub storage: Kind,
    /// Parent dataset of the caches, such as tank/bko; implies --storage zfs, and takes over buildkit-operator's
    /// datasets below it [default: one on the dataset of the state folder]
    #[arg(long, value_name = "DATASET", value_parser = values::dataset)]
    pub zfs_dataset: Option<String>,
    /// Size of a cache, in GiB
    #[arg(long, value_name = "GIB", default_value_t = FarmConfig::defaults().cache.size_gi,
          value_parser = clap::value_parser!(i32).range(1..))]
    pub cache_volume_gi: i32,
    /// Maximum total size of all caches, such as 200Gi; the least recently used are pruned first
    #[arg(long, value_name = "BYTES", value_parser = values::bytes)]
    pub cache_budget: Option<u64>,
    /// How often the total cache size is checked against the budget
    #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = humantime::parse_duration, hide = true)]
    pub cache_budget_every: Duration,
    /// Seconds between snapshots of a cache, taken when its daemon scales to zero; 0 disables snapshots
    #[arg(long, value_name = "SECONDS", default_value_t = 0)]
    pub snapshot_every_seconds: u32,
    /// Snapshots to keep of each cache
    #[arg(long, value_name = "N", default_value_t = 3)]
    pub keep_snapshots: usize,
    /// Let untrusted builds run beside others, with only process isolation between them
    #[arg(long)]
    pub allow_unisolated_forks: bool,
    /// Whether a fork starts from a copy of its project's cache, which lets untrusted builds read that cache's layers
    #[arg(long, value_name = "BOOL", action = clap::ArgAction::Set,
          default_value_t = FarmConfig::defaults().snapshots.seed_forks)]
    pub seed_forks: bool,
    /// Environment variable to pass to daemons in addition to PATH, HOME, proxies and the like; may be repeated. Build
    /// steps do not see it
    #[arg(long, value_name = "NAME", value_parser = environment::name)]
    pub daemon_env: Vec<String>,
    /// Let builds use this host's network, with its loopback services, daemons of other projects, and its cloud's
    /// metadata
    #[arg(long)]
    pub allow_host_network: bool,
    /// Let steps see all processes of this host, and signal those of the user who runs this; only
    /// for hosts where rootless steps cannot get their own process namespace
    #[arg(long)]
    pub allow_host_processes: bool,
    /// TCP port of 127.0.0.1 that builds may reach, such as that of a registry on this host; may be repeated
    #[arg(long, value_name = "PORT", conflicts_with = "allow_host_network",
          value_parser = clap::value_parser!(u16).range(1..))]
    pub host_port: Vec<u16>,
    /// Where programs are looked for.
    #[arg(long, env = "PATH", hide = true, hide_env = true, default_value = "/usr/local/bin:/usr/bin:/bin")]
    pub path: std::ffi::OsString,
    /// Flags of the runtime `incus`.
    #[command(flatten)]
    pub incus: IncusArgs,
}

/// When daemons go, and when builds stop holding them.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Lifecycle")]
pub struct LifeArgs {
    /// The value `projects.idleSeconds`.
    #[arg(long, value_name = "SECONDS", default_value_t = FarmConfig::defaults().projects.idle_seconds,
          help = description("projects.idleSeconds"))]
    pub idle_seconds: u32,
    /// Idle seconds after which the daemon for untrusted builds scales to zero; its cache is then deleted, once it is
    /// 90 seconds old
    #[arg(long, value_name = "SECONDS", default_value_t = FarmConfig::defaults().forks.idle_seconds)]
    pub fork_idle_seconds: u32,
    /// The value `adaptiveIdle.maxSeconds`.
    #[arg(long, value_name = "SECONDS", default_value_t = FarmConfig::defaults().adaptive_idle.max_seconds,
          help = description("adaptiveIdle.maxSeconds"))]
    pub adaptive_idle_max_seconds: u32,
    /// The value `daemon.maxIdleMemory`.
    #[arg(long, value_name = "QUANTITY", default_value = FarmConfig::defaults().daemon.max_idle_memory.as_str(),
          value_parser = values::memory, help = description("daemon.maxIdleMemory"))]
    pub max_idle_memory: u64,
    /// The value `daemon.memorySettleSeconds`.
    #[arg(long, value_name = "SECONDS", default_value_t = FarmConfig::defaults().daemon.memory_settle_seconds,
          value_parser = clap::value_parser!(u32).range(1..=3600), help = description("daemon.memorySettleSeconds"))]
    pub memory_settle_seconds: u32,
    /// A daemon that crashes within this many seconds of its start counts as unable to start, from 1 to 3600
    #[arg(long, value_name = "SECONDS", default_value_t = HOST_MIN_UPTIME_SECONDS,
          value_parser = clap::value_parser!(u32).range(1..=3600))]
    pub min_uptime_seconds: u32,
    /// The value `maxBuildSeconds`.
    #[arg(long, value_name = "SECONDS", default_value_t = FarmConfig::defaults().max_build_seconds,
          value_parser = clap::value_parser!(u32).range(1..),
          help = description("maxBuildSeconds"))]
    pub max_build_seconds: u32,
    /// Age in seconds at which a build that was never released may be dropped early, if the daemon has no build and no
    /// connection; 0 waits for the full age
    #[arg(long, value_name = "SECONDS", default_value_t = FarmConfig::defaults().unused_entry_seconds)]
    pub unused_entry_seconds: u32,
    /// Maximum number of concurrent builds per project
    #[arg(long, value_name = "N", default_value_t = 2000, value_parser = clap::value_parser!(u16).range(1..=2000))]
    pub max_inflight: u16,
    /// Number of clones that a busy project gets; they take its builds beyond 64 concurrent ones
    #[arg(long, value_name = "N", default_value_t = 0, value_parser = clap::value_parser!(u32).range(0..=64))]
    pub fanout: u32,
    /// The value `projects.maxPerRepository`.
    #[arg(long, value_name = "N", default_value_t = FarmConfig::defaults().projects.max_per_repository,
          help = description("projects.maxPerRepository"))]
    pub max_projects_per_repository: u16,
}

impl UpArgs {
    /// The domain, if there is one.
    pub fn domain(&self) -> Option<String> {
        Some(self.domain.clone()).filter(|domain| !domain.is_empty())
    }

    /// Which client certificates daemons accept.
    pub fn data_path(&self) -> DataPath {
        let unnamed = if self.daemon_certs.is_some() { DataPath::Shared } else { self.route.default_data_path() };
        self.data_path.unwrap_or(unnamed)
    }

    /// The farm's settings, given the port that clients dial.
    pub fn settings(&self, port: u16) -> Settings {
        let seconds = |n: u32| Duration::from_secs(n.into());
        let LifeArgs { idle_seconds, fork_idle_seconds, .. } = self.life;
        let mut defaults = Settings::default();
        defaults.identity.data_path = self.data_path();
        defaults.snapshots.seed_forks = self.daemons.seed_forks;
        Settings {
            namespace: "local".to_owned(),
            keeps_history: true,
            cold_cache: self.bucket.config(),
            port,
            cache_volume_gi: self.daemons.cache_volume_gi,
            idle: seconds(idle_seconds),
            fork_idle: seconds(fork_idle_seconds),
            adaptive_idle_max: seconds(self.life.adaptive_idle_max_seconds),
            max_idle_memory: Some(self.life.max_idle_memory).filter(|bytes| *bytes > 0),
            memory_settle: seconds(self.life.memory_settle_seconds),
            host_min_uptime: seconds(self.life.min_uptime_seconds),
            max_build: seconds(self.life.max_build_seconds),
            unused_entry: Some(seconds(self.life.unused_entry_seconds)).filter(|age| !age.is_zero()),
            max_inflight: self.life.max_inflight.into(),
            host_fanout: self.life.fanout,
            max_projects_per_repository: self.life.max_projects_per_repository.into(),
            gateway: self.domain().map(|domain| (domain, port)),
            ..self.route.settings(defaults)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::layout::LayoutError;

    #[test]
    fn the_state_is_where_such_a_user_keeps_state() {
        let args = |state: Option<&str>, xdg: Option<&str>| StateArgs {
            state_dir: state.map(Into::into),
            xdg_state_home: xdg.map(Into::into),
            home: Some("/home/ci".into()),
        };
        for (state, xdg, uid, folder) in [
            (None, None, 0, "/var/lib/bko"),
            (None, None, 1000, "/home/ci/.local/state/bko"),
            (None, Some("/x"), 1000, "/x/bko"),
            (None, Some("relative"), 1000, "/home/ci/.local/state/bko"),
            (Some("/s"), Some("/x"), 1000, "/s"),
            (Some(""), Some(""), 1000, "/home/ci/.local/state/bko"),
        ] {
            assert_eq!(args(state, xdg).folder(uid), Ok(PathBuf::from(folder)));
        }
        for home in [None, Some(""), Some("relative")] {
            let args = StateArgs { home: home.map(Into::into), ..args(None, None) };
            assert_eq!(args.folder(1000), Err(LayoutError::NoHome));
            assert!(args.folder(0).is_ok(), "root's folder is not in a home");
        }
    }
}
