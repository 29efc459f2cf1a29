//! Command-line flags of the build farm, under the reference's names. A flag
//! that is given overrides its value of the configuration.

use std::path::PathBuf;
use std::time::Duration;

use bko_base::arch::Arch;
use bko_base::dns;
use bko_base::names::{dns_label, domain_or_nothing};
use bko_base::value::syntax::is_quantity;
use bko_farm_core::api::SecurityProfile;
use bko_farm_core::cold_cache;
use bko_farm_core::config::{CacheKind, CertsLayout, CertsMode, DataPath, FarmConfig, SweepMode, help};
use bko_farm_core::defaults::{DefaultsFault, ProjectDefaults};
use bko_farm_core::expiry;
use bko_farm_core::identity::authorities;
use bko_farm_core::scheduling::Scheduling;
use bko_farm_core::settings::Settings;
use clap::Args;

/// Flags of the build farm.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Build farm")]
pub struct FarmArgs {
    #[arg(long, value_name = "NAME", value_parser = dns_label, help = help("namespaces.builds"))]
    namespace: Option<String>,
    #[arg(long, visible_alias = "daemon-port", help = help("daemon.port"))]
    port: Option<u16>,
    #[arg(long, value_name = "REF", help = help("daemon.image"))]
    buildkit_image: Option<String>,
    #[arg(long, value_name = "NAME,…", value_delimiter = ',', value_parser = object_name,
          help = help("imagePullSecrets"))]
    daemon_pull_secrets: Option<Vec<String>>,
    #[arg(long, value_name = "NAME", help = help("forks.sandbox.runtimeClass"))]
    sandbox_runtime_class: Option<String>,
    #[arg(long, value_name = "REF", help = help("forks.sandbox.image"))]
    sandbox_buildkit_image: Option<String>,
    #[arg(long, value_name = "JSON", help = help("daemon.scheduling"))]
    daemon_scheduling: Option<Scheduling>,
    #[arg(long, value_name = "QUANTITY", value_parser = quantity_or_nothing, help = help("daemon.requests.cpu"))]
    daemon_cpu_request: Option<String>,
    #[arg(long, value_name = "QUANTITY", value_parser = quantity_or_nothing, help = help("daemon.requests.memory"))]
    daemon_memory_request: Option<String>,
    #[arg(long, value_name = "QUANTITY", value_parser = quantity_or_nothing, help = help("daemon.limits.memory"))]
    daemon_memory_limit: Option<String>,
    #[arg(long, value_name = "NAME", value_parser = name_or_nothing, help = help("daemon.priorityClassName"))]
    daemon_priority_class: Option<String>,
    #[arg(long, value_name = "QUANTITY", value_parser = quantity_or_nothing, help = help("daemon.maxIdleMemory"))]
    max_idle_memory: Option<String>,
    #[arg(long, value_name = "SECONDS", value_parser = clap::value_parser!(u32).range(1..=3600),
          help = help("daemon.memorySettleSeconds"))]
    memory_settle_seconds: Option<u32>,
    #[arg(long, value_name = "SECONDS", help = help("daemon.unschedulableWaitSeconds"))]
    unschedulable_wait_seconds: Option<u32>,
    #[arg(long, value_name = "SECONDS", value_parser = clap::value_parser!(u32).range(1..=3600),
          help = help("daemon.volumeWaitSeconds"))]
    volume_wait_seconds: Option<u32>,
    /// Whether a companion runs beside each daemon; without it, unregistered builds are not detected
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true",
          default_value_t = true, action = clap::ArgAction::Set)]
    pub companion: bool,
    /// Image of the companion, which is the image of this executable [value: image]
    #[arg(long, value_name = "REF")]
    pub companion_image: Option<String>,
    /// Architectures of the companion's image; daemons for other architectures are refused. By default any is accepted
    /// [value: images.architectures]
    #[arg(long, value_name = "ARCH,…", value_delimiter = ',', value_parser = architecture)]
    pub companion_architectures: Option<Vec<Arch>>,
    /// Proxy of the daemons for plain HTTP [value: proxy.http]
    #[arg(long, value_name = "URL")]
    pub daemon_http_proxy: Option<String>,
    /// Proxy of the daemons for HTTPS, mainly for registries [value: proxy.https]
    #[arg(long, value_name = "URL")]
    pub daemon_https_proxy: Option<String>,
    /// Hosts, domains and networks that daemons reach without a proxy [value: proxy.noProxy]
    #[arg(long, value_name = "NAME,…")]
    pub daemon_no_proxy: Option<String>,
    /// File of CA certificates in PEM that daemons trust for registries, in addition to the public ones; read once
    #[arg(long, value_name = "FILE")]
    pub registry_ca_file: Option<PathBuf>,
    #[arg(long, value_name = "NAME", value_parser = name_or_nothing, help = help("s3.bucket"))]
    s3_bucket: Option<String>,
    #[arg(long, value_name = "NAME", value_parser = cold_cache::name, help = help("s3.region"))]
    s3_region: Option<String>,
    #[arg(long, value_name = "URL", value_parser = cold_cache::url, help = help("s3.endpoint"))]
    s3_endpoint: Option<String>,
    #[arg(long, value_name = "NAME", value_parser = name_or_nothing, help = help("s3.credsSecret"))]
    s3_creds_secret: Option<String>,
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true",
          action = clap::ArgAction::Set, help = help("s3.sharedKey"))]
    s3_shared_key: Option<bool>,
    /// Refuse untrusted builds if this server can connect to their daemon, which the network policies forbid
    #[arg(long)]
    require_network_policies: bool,
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration,
          help = help("s3.cacheExportInterval"))]
    s3_cache_export_interval: Option<Duration>,
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true",
          action = clap::ArgAction::Set, help = help("insight.enabled"))]
    insight: Option<bool>,
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true",
          action = clap::ArgAction::Set, help = help("mirror.enabled"))]
    mirror: Option<bool>,
    #[arg(long, value_name = "REGISTRY", help = help("mirror.registry"))]
    mirror_registry: Option<String>,
    #[arg(long, value_name = "REGISTRY", value_delimiter = ',', help = help("registries.ownAuthority"))]
    registry_own_authority: Option<Vec<String>>,
    #[arg(long, value_name = "NAME", help = help("certs.daemonSecretName"))]
    daemon_certs_secret: Option<String>,
    /// Whether that Secret is cert-manager's, with ca.crt, tls.crt and tls.key [value: certs.layout]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true",
          action = clap::ArgAction::Set)]
    pub cert_manager_certs: Option<bool>,
    #[arg(long, value_enum, value_name = "MODE", help = help("certs.mode"))]
    certs_mode: Option<CertsMode>,
    /// Overrides `identity.dataPath`.
    #[arg(long, value_enum, value_name = "KIND", help = help("identity.dataPath"))]
    pub data_path: Option<DataPath>,
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration,
          help = help("identity.certificateLifetime"))]
    client_certificate_lifetime: Option<Duration>,
    #[arg(long, value_name = "NAME", help = help("identity.seedSecret"))]
    seed_secret: Option<String>,
    /// ConfigMap with the base buildkitd.toml for all daemons, if it exists
    #[arg(long, value_name = "NAME", default_value = "buildkitd-config")]
    pub buildkitd_configmap: String,
    #[arg(long, value_name = "NAME", help = help("cache.storageClass"))]
    default_storage_class: Option<String>,
    #[arg(long, value_enum, value_name = "KIND", help = help("cache.kind"))]
    cache_kind: Option<CacheKind>,
    #[arg(long, value_name = "GIB", value_parser = clap::value_parser!(i32).range(1..), help = help("cache.sizeGi"))]
    cache_volume_gi: Option<i32>,
    #[arg(long, value_name = "PERCENT", value_parser = clap::value_parser!(u8).range(..=50), help = help("cache.keepFreePct"))]
    keep_free_pct: Option<u8>,
    #[arg(long, value_name = "NAME", help = help("snapshots.class"))]
    snapshot_class: Option<String>,
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..),
          help = help("snapshots.keep"))]
    keep_snapshots: Option<u16>,
    #[arg(long, value_name = "SECONDS", value_parser = clap::value_parser!(i32).range(0..),
          help = help("snapshots.everySeconds"))]
    snapshot_every_seconds: Option<i32>,
    #[arg(long, value_name = "BOOL", help = help("snapshots.seedForks"))]
    seed_forks: Option<bool>,
    #[arg(long, value_name = "PERCENT", value_parser = clap::value_parser!(u8).range(0..=100),
          help = help("autoGrow.thresholdPct"))]
    auto_grow_threshold_pct: Option<u8>,
    #[arg(long, value_name = "FACTOR", value_parser = factor, help = help("autoGrow.factor"))]
    auto_grow_factor: Option<String>,
    #[arg(long, value_name = "GIB", value_parser = clap::value_parser!(i32).range(1..),
          help = help("autoGrow.maxGi"))]
    auto_grow_max_gi: Option<i32>,
    #[arg(long, value_name = "MODE", value_enum, help = help("sweep.mode"))]
    sweep: Option<SweepMode>,
    #[arg(long, value_name = "DURATION", value_parser = interval, help = help("sweep.every"))]
    sweep_every: Option<Duration>,
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration, help = help("sweep.minAge"))]
    sweep_min_age: Option<Duration>,
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration, help = help("expiry.unusedFor"))]
    expire_unused_for: Option<Duration>,
    #[arg(long, value_name = "SIZE", value_parser = expiry::max_total, help = help("expiry.maxTotal"))]
    expire_max_total: Option<String>,
    #[arg(long, value_name = "PATTERN,…", value_delimiter = ',', value_parser = expiry::exemption,
          help = help("expiry.exempt"))]
    expire_exempt: Option<Vec<String>>,
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration, help = help("expiry.grace"))]
    expire_grace: Option<Duration>,
    #[arg(long, value_name = "SECONDS", help = help("projects.idleSeconds"))]
    idle_seconds: Option<u32>,
    #[arg(long, value_name = "PROFILE", help = help("projects.securityProfile"))]
    default_security_profile: Option<SecurityProfile>,
    /// File of rules, in YAML or JSON, that override the defaults of new projects: tier, idleTimeoutSec, cacheVolumeGi,
    /// s3Cache and resources, selected by match.repo, match.name and match.arch
    #[arg(long, value_name = "FILE")]
    pub project_defaults_config: Option<PathBuf>,
    #[arg(long, value_name = "SECONDS", help = help("forks.idleSeconds"))]
    fork_idle_seconds: Option<u32>,
    #[arg(long, value_name = "SECONDS", help = help("adaptiveIdle.maxSeconds"))]
    adaptive_idle_max_seconds: Option<u32>,
    #[arg(long, value_name = "SECONDS", help = help("maxBuildSeconds"))]
    max_build_seconds: Option<u32>,
    #[arg(long, value_name = "SECONDS", help = help("unusedEntrySeconds"))]
    unused_entry_seconds: Option<u32>,
    /// Maximum number of concurrent builds per project
    #[arg(long, value_name = "N", default_value_t = 2000, value_parser = clap::value_parser!(u16).range(1..=2000))]
    pub max_inflight: u16,
    #[arg(long, value_name = "N", help = help("projects.maxPerRepository"))]
    max_projects_per_repository: Option<u16>,
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration, help = help("gateway.wakeWindow"))]
    wake_window: Option<Duration>,
    /// Domain of the gateway; without it, endpoints are in-cluster names [value: gateway.domains]
    #[arg(long, value_name = "DOMAIN", value_parser = domain_or_nothing)]
    pub gateway_host: Option<String>,
    /// Port of the gateway that clients dial; 0 means the daemons' port [value: gateway.externalPort]
    #[arg(long, value_name = "PORT")]
    pub gateway_port: Option<u16>,
}

fn object_name(s: &str) -> Result<String, &'static str> {
    if dns::is_name(s) { Ok(s.to_owned()) } else { Err("must be a name of a-z, 0-9, - and .") }
}

fn quantity_or_nothing(s: &str) -> Result<String, &'static str> {
    if s.is_empty() || is_quantity(s) { Ok(s.to_owned()) } else { Err("must be a quantity such as 500m or 2Gi") }
}

fn name_or_nothing(s: &str) -> Result<String, String> {
    if s.is_empty() { Ok(String::new()) } else { cold_cache::name(s) }
}

/// The reference takes 1 or less for its default.
fn factor(s: &str) -> Result<String, &'static str> {
    let valid = bko_farm_core::formats::percent(s).is_some() || s.parse::<f64>().is_ok_and(|factor| factor <= 1.0);
    if valid { Ok(s.to_owned()) } else { Err("must be a number from 1.01 to 10") }
}

fn interval(s: &str) -> Result<Duration, &'static str> {
    humantime::parse_duration(s).ok().filter(|every| every.as_secs() > 0).ok_or("must be a duration of at least 1s")
}

fn architecture(s: &str) -> Result<Arch, &'static str> {
    match s {
        "amd64" => Ok(Arch::Amd64),
        "arm64" => Ok(Arch::Arm64),
        _ => Err("must be amd64 or arm64"),
    }
}

/// Why flags of the build farm cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum FarmError {
    /// The rules for new projects cannot be read.
    #[error("read --project-defaults-config {path:?}")]
    Read {
        /// The file.
        path: PathBuf,
        /// Why.
        source: std::io::Error,
    },
    /// The authorities of registries cannot be read.
    #[error("read --registry-ca-file {path:?}")]
    ReadAuthorities {
        /// The file.
        path: PathBuf,
        /// Why.
        source: std::io::Error,
    },
    /// They are none.
    #[error("--registry-ca-file {path:?} contains no CA certificate: expected certificates in PEM")]
    Authorities {
        /// The file.
        path: PathBuf,
    },
    /// The rules for new projects are wrong.
    #[error("--project-defaults-config {path:?}")]
    Defaults {
        /// The file.
        path: PathBuf,
        /// What is wrong.
        source: DefaultsFault,
    },
}

#[expect(clippy::disallowed_methods, reason = "shell: reads a file that a flag names")]
fn project_defaults(path: &PathBuf) -> Result<ProjectDefaults, FarmError> {
    let text = bko_runtime::file::read(path)
        .and_then(bko_base::text::of_file)
        .map_err(|source| FarmError::Read { path: path.clone(), source })?;
    ProjectDefaults::read(&text).map_err(|source| FarmError::Defaults { path: path.clone(), source })
}

#[expect(clippy::disallowed_methods, reason = "shell: reads a file that a flag names")]
fn registry_ca(path: &PathBuf) -> Result<String, FarmError> {
    let text = bko_runtime::file::read(path)
        .and_then(bko_base::text::of_file)
        .map_err(|source| FarmError::ReadAuthorities { path: path.clone(), source })?;
    match authorities::check(&text) {
        Ok(()) => Ok(text),
        Err(_) => Err(FarmError::Authorities { path: path.clone() }),
    }
}

impl FarmArgs {
    /// The settings of `config` with these flags on top. Reads the files that they name.
    ///
    /// # Errors
    /// See [`FarmError`].
    pub fn settings(&self, config: &FarmConfig) -> Result<Settings, FarmError> {
        let mut config = config.clone();
        self.apply(&mut config);
        self.apply_gateway(&mut config);
        Ok(Settings {
            project_defaults: self
                .project_defaults_config
                .as_ref()
                .map(project_defaults)
                .transpose()?
                .unwrap_or_default(),
            registry_ca: self.registry_ca_file.as_ref().map(registry_ca).transpose()?.unwrap_or_default(),
            max_inflight: self.max_inflight.into(),
            requires_network_policies: self.require_network_policies,
            ..Settings::from(&config)
        })
    }

    fn apply(&self, config: &mut FarmConfig) {
        set(&mut config.namespaces.builds, &self.namespace);
        set(&mut config.daemon.port, &self.port);
        set(&mut config.daemon.image, &self.buildkit_image);
        set(&mut config.image_pull_secrets, &self.daemon_pull_secrets);
        set(&mut config.forks.sandbox.runtime_class, &self.sandbox_runtime_class);
        set(&mut config.forks.sandbox.image, &self.sandbox_buildkit_image);
        set(&mut config.daemon.scheduling, &self.daemon_scheduling);
        set(&mut config.daemon.requests.cpu, &self.daemon_cpu_request);
        set(&mut config.daemon.requests.memory, &self.daemon_memory_request);
        set(&mut config.daemon.limits.memory, &self.daemon_memory_limit);
        set(&mut config.daemon.priority_class_name, &self.daemon_priority_class);
        set(&mut config.daemon.max_idle_memory, &self.max_idle_memory);
        set(&mut config.daemon.unschedulable_wait_seconds, &self.unschedulable_wait_seconds);
        set(&mut config.daemon.memory_settle_seconds, &self.memory_settle_seconds);
        set(&mut config.daemon.volume_wait_seconds, &self.volume_wait_seconds);
        set(&mut config.image, &self.companion_image);
        set(&mut config.images.architectures, &self.companion_architectures);
        set(&mut config.proxy.http, &self.daemon_http_proxy);
        set(&mut config.proxy.https, &self.daemon_https_proxy);
        set(&mut config.s3.bucket, &self.s3_bucket);
        set(&mut config.s3.region, &self.s3_region);
        set(&mut config.s3.endpoint, &self.s3_endpoint);
        set(&mut config.s3.creds_secret, &self.s3_creds_secret);
        set(&mut config.s3.shared_key, &self.s3_shared_key);
        set(&mut config.s3.cache_export_interval, &self.s3_cache_export_interval);
        set(&mut config.insight.enabled, &self.insight);
        set(&mut config.mirror.enabled, &self.mirror);
        set(&mut config.mirror.registry, &self.mirror_registry);
        set(&mut config.registries.own_authority, &self.registry_own_authority);
        set(&mut config.certs.mode, &self.certs_mode);
        set(&mut config.certs.daemon_secret_name, &self.daemon_certs_secret);
        set(&mut config.identity.data_path, &self.data_path);
        set(&mut config.identity.certificate_lifetime, &self.client_certificate_lifetime);
        set(&mut config.identity.seed_secret, &self.seed_secret);
        set(&mut config.cache.storage_class, &self.default_storage_class);
        set(&mut config.cache.kind, &self.cache_kind);
        set(&mut config.cache.size_gi, &self.cache_volume_gi);
        set(&mut config.cache.keep_free_pct, &self.keep_free_pct);
        set(&mut config.snapshots.class, &self.snapshot_class);
        set(&mut config.snapshots.keep, &self.keep_snapshots.map(usize::from));
        set(&mut config.snapshots.every_seconds, &self.snapshot_every_seconds);
        set(&mut config.snapshots.seed_forks, &self.seed_forks);
        set(&mut config.auto_grow.threshold_pct, &self.auto_grow_threshold_pct);
        set(&mut config.auto_grow.factor, &self.auto_grow_factor);
        set(&mut config.auto_grow.max_gi, &self.auto_grow_max_gi);
        set(&mut config.sweep.mode, &self.sweep);
        set(&mut config.sweep.every, &self.sweep_every);
        set(&mut config.sweep.min_age, &self.sweep_min_age);
        set(&mut config.expiry.unused_for, &self.expire_unused_for);
        set(&mut config.expiry.max_total, &self.expire_max_total);
        set(&mut config.expiry.exempt, &self.expire_exempt);
        set(&mut config.expiry.grace, &self.expire_grace);
        set(&mut config.projects.idle_seconds, &self.idle_seconds);
        set(&mut config.projects.security_profile, &self.default_security_profile);
        set(&mut config.forks.idle_seconds, &self.fork_idle_seconds);
        set(&mut config.adaptive_idle.max_seconds, &self.adaptive_idle_max_seconds);
        set(&mut config.unused_entry_seconds, &self.unused_entry_seconds);
        set(&mut config.projects.max_per_repository, &self.max_projects_per_repository);
        set(&mut config.gateway.wake_window, &self.wake_window);
        // The reference takes 0 for "not given".
        set(&mut config.max_build_seconds, &self.max_build_seconds.filter(|seconds| *seconds > 0));
        set(&mut config.proxy.no_proxy, &self.daemon_no_proxy.clone().map(|names| vec![names]));
        let layout = |tls| if tls { CertsLayout::Tls } else { CertsLayout::Pem };
        set(&mut config.certs.layout, &self.cert_manager_certs.map(layout));
        if !self.companion {
            config.image.clear();
        }
    }

    /// A gateway that only `--gateway-host` names has the daemons' port, as in the reference.
    fn apply_gateway(&self, FarmConfig { gateway, daemon, .. }: &mut FarmConfig) {
        let configured =
            !gateway.domains.is_empty() || gateway.external_port != FarmConfig::defaults().gateway.external_port;
        gateway.external_port = match self.gateway_port {
            None if configured => gateway.external_port,
            None | Some(0) => daemon.port,
            Some(port) => port,
        };
        if let Some(host) = &self.gateway_host {
            gateway.domains = if host.is_empty() { Vec::new() } else { vec![host.clone()] };
        }
    }
}

fn set<T: Clone>(value: &mut T, flag: &Option<T>) {
    if let Some(flag) = flag {
        value.clone_from(flag);
    }
}
