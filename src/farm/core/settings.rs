//! The configuration in the form that decisions use. Plain values.

use std::num::NonZeroUsize;
use std::time::Duration;

use bko_base::arch::Arch;
use bko_base::clock::Clock;

use crate::api::SecurityProfile;
use crate::config::{AutoGrow, CacheKind, CertsLayout, CertsMode, FarmConfig, Identity, Proxy, S3, Snapshots, Sweep};
use crate::defaults::ProjectDefaults;
use crate::expiry::policy::Policy;
use crate::scheduling::Scheduling;

/// The default of [`Settings::host_min_uptime`].
pub const HOST_MIN_UPTIME_SECONDS: u32 = 10;

/// Settings of the controller and of the projects that it makes.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Namespace of projects and daemons.
    pub namespace: String,
    /// Port that daemons serve on.
    pub port: u16,
    /// Image of the daemon.
    pub daemon_image: String,
    /// Where untrusted builds run, when they have a sandbox.
    pub sandbox: Option<Sandbox>,
    /// On which nodes daemons run.
    pub scheduling: Scheduling,
    /// CPU that a daemon's container asks for; by tier when absent.
    pub cpu_request: Option<String>,
    /// Memory that it asks for; by tier when absent.
    pub memory_request: Option<String>,
    /// Memory that it may use with its steps, unless its project has a limit; any when absent.
    pub memory_limit: Option<String>,
    /// The PriorityClass of daemons. With one, idle daemons give way on a full node.
    pub priority_class: Option<String>,
    /// Share of a disk that caches share which builds leave free; none when zero.
    pub keep_free_percent: u8,
    /// Bytes of memory above which an idle daemon is recycled; never when absent.
    pub max_idle_memory: Option<u64>,
    /// How long after its last build that memory is judged.
    pub memory_settle: Duration,
    /// Image of the companion beside each daemon; none runs when absent.
    pub companion: Option<String>,
    /// Whether companions keep the history of builds, and offer it.
    pub keeps_history: bool,
    /// Architectures of that image; any when empty.
    pub companion_architectures: Vec<Arch>,
    /// Variables by which daemons find their proxies.
    pub proxy: Vec<(String, String)>,
    /// The bucket of the cold cache, if there is one.
    pub cold_cache: Option<S3>,
    /// Whether untrusted builds are refused unless the network enforces the policies of their daemons.
    pub requires_network_policies: bool,
    /// The registry that the bundled mirror serves, if there is one.
    pub mirrored: Option<String>,
    /// Authorities in PEM that daemons believe of registries beside the public ones; none when empty.
    pub registry_ca: String,
    /// Registries whose certificate is signed by the farm's own authority.
    pub own_registries: Vec<String>,
    /// Secret with `ca.pem`, `cert.pem`, `key.pem` of the daemons.
    pub certs_secret: String,
    /// Whether it has cert-manager's keys instead: `ca.crt`, `tls.crt`, `tls.key`.
    pub cert_manager_certs: bool,
    /// Whether the server has the key of the farm's CA.
    pub has_authority: bool,
    /// Which clients the daemons accept.
    pub identity: Identity,
    /// StorageClass stamped on new projects; the cluster's default when absent.
    pub storage_class: Option<String>,
    /// Where caches are kept.
    pub cache_kind: CacheKind,
    /// Cache size stamped on new projects, in GiB.
    pub cache_volume_gi: i32,
    /// How snapshots are taken and kept; none are without a class.
    pub snapshots: Snapshots,
    /// When a volume grows by itself.
    pub auto_grow: AutoGrow,
    /// What happens to caches without a project.
    pub sweep: Sweep,
    /// When the caches of projects are deleted.
    pub expiry: Policy,
    /// Idle timeout stamped on new projects.
    pub idle: Duration,
    /// Security profile stamped on new projects.
    pub security_profile: SecurityProfile,
    /// What new projects begin with instead, by rules.
    pub project_defaults: ProjectDefaults,
    /// Secrets with which the images of daemons are pulled.
    pub pull_secrets: Vec<String>,
    /// Idle timeout of forks.
    pub fork_idle: Duration,
    /// How long a pod that no node could ever take waits before routes are told.
    pub unschedulable: Duration,
    /// How long a volume may take to be made, attached or mounted before routes are told.
    pub volume_wait: Duration,
    /// Longest idle timeout that a busy project may earn; zero switches that off.
    pub adaptive_idle_max: Duration,
    /// Age at which an in-flight entry expires.
    pub max_build: Duration,
    /// Age from which an entry may expire that neither a build nor a stream stands behind; never when absent.
    pub unused_entry: Option<Duration>,
    /// Domain and port of the gateway, when clients come through it.
    pub gateway: Option<(String, u16)>,
    /// Builds that may be in flight at once on one project.
    pub max_inflight: usize,
    /// Clones that a busy project gets on one host. In a cluster each project has its `spec.fanout`.
    pub host_fanout: u32,
    /// A daemon on one host that crashes sooner than this counts as unable to start.
    pub host_min_uptime: Duration,
    /// Projects that one repository may have, and forks at once; any number when zero.
    pub max_projects_per_repository: usize,
    /// Daemons that may start at once.
    pub max_cold_starts: NonZeroUsize,
    /// For how long after a route or a prewarm a dial alone may wake the daemon; never when zero.
    pub wake_window: Duration,
    /// The clock by which decisions are dated.
    pub clock: Clock,
}

impl Default for Settings {
    fn default() -> Self {
        FarmConfig::defaults().into()
    }
}

impl From<&FarmConfig> for Settings {
    fn from(config: &FarmConfig) -> Self {
        let FarmConfig { daemon, cache, certs, projects, forks, gateway, .. } = config;
        let some = |text: &String| (!text.is_empty()).then(|| text.clone());
        let seconds = |seconds: u32| Duration::from_secs(seconds.into());
        let bytes = |text: &str| crate::build::room::quantity(text).filter(|bytes| *bytes > 0);
        let limit = bytes(&daemon.limits.memory);
        Self {
            namespace: config.namespaces.builds.clone(),
            port: daemon.port,
            daemon_image: daemon.image.clone(),
            sandbox: some(&forks.sandbox.runtime_class)
                .map(|runtime_class| Sandbox { runtime_class, image: some(&forks.sandbox.image) }),
            cpu_request: some(&daemon.requests.cpu),
            memory_request: some(&daemon.requests.memory),
            memory_limit: limit.map(|_| daemon.limits.memory.clone()),
            priority_class: some(&daemon.priority_class_name),
            keep_free_percent: cache.keep_free_pct,
            // A daemon must leave its steps half of the limit.
            max_idle_memory: bytes(&daemon.max_idle_memory).map(|most| limit.map_or(most, |limit| most.min(limit / 2))),
            memory_settle: seconds(daemon.memory_settle_seconds),
            scheduling: daemon.scheduling.clone(),
            companion: some(&config.image),
            keeps_history: config.insight.enabled,
            companion_architectures: config.images.architectures.clone(),
            proxy: variables(&config.proxy),
            cold_cache: (!config.s3.bucket.is_empty()).then(|| config.s3.clone()),
            requires_network_policies: false,
            mirrored: some(&config.mirror.registry).filter(|_| config.mirror.enabled),
            registry_ca: String::new(),
            own_registries: config.registries.own_authority.clone(),
            certs_secret: certs.daemon_secret_name.clone(),
            cert_manager_certs: certs.layout == CertsLayout::Tls,
            has_authority: certs.mode == CertsMode::Own,
            identity: config.identity.clone(),
            storage_class: some(&cache.storage_class),
            cache_kind: cache.kind,
            cache_volume_gi: cache.size_gi,
            snapshots: config.snapshots.clone(),
            auto_grow: config.auto_grow.clone(),
            sweep: config.sweep.clone(),
            expiry: Policy::from(&config.expiry),
            idle: seconds(projects.idle_seconds),
            security_profile: projects.security_profile,
            project_defaults: ProjectDefaults::default(),
            pull_secrets: config.image_pull_secrets.clone(),
            fork_idle: seconds(forks.idle_seconds),
            unschedulable: seconds(daemon.unschedulable_wait_seconds),
            volume_wait: seconds(daemon.volume_wait_seconds),
            adaptive_idle_max: seconds(config.adaptive_idle.max_seconds),
            max_build: seconds(config.max_build_seconds),
            unused_entry: Some(seconds(config.unused_entry_seconds)).filter(|age| !age.is_zero()),
            gateway: gateway.domains.first().map(|domain| (domain.clone(), gateway.external_port)),
            max_inflight: super::api::MAX_INFLIGHT,
            host_fanout: 0,
            host_min_uptime: seconds(HOST_MIN_UPTIME_SECONDS),
            max_projects_per_repository: projects.max_per_repository.into(),
            max_cold_starts: config.max_cold_starts,
            wake_window: gateway.wake_window,
            clock: Clock::default(),
        }
    }
}

/// The variables that Go's HTTP client reads.
fn variables(proxy: &Proxy) -> Vec<(String, String)> {
    let all = [
        ("HTTP_PROXY", proxy.http.clone()),
        ("HTTPS_PROXY", proxy.https.clone()),
        ("NO_PROXY", proxy.no_proxy.join(",")),
    ];
    all.into_iter().filter(|(_, value)| !value.is_empty()).map(|(name, value)| (name.to_owned(), value)).collect()
}

/// A machine of its own for every daemon of untrusted builds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sandbox {
    /// The runtime class that makes it, for example of Kata Containers.
    pub runtime_class: String,
    /// Image of the daemon within, when it is not the usual one for root.
    pub image: Option<String>,
}
