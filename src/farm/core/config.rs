//! The farm's configuration: the values of a profile that its servers read.
//!
//! In: the text of `server --config`. Out: [`FarmConfig`]. No IO.
//!
//! A field has the name of its value. Its default, bounds and description stand
//! in the value's declaration under `manifests/`, and nowhere else.
#![allow(missing_docs, reason = "the declaration of a value describes its field")]

use std::num::NonZeroUsize;
use std::str::FromStr;
use std::sync::LazyLock;
use std::time::Duration;

use bko_base::arch::Arch;
use bko_base::value::ValueSpec;
use bko_base::yaml;
use bko_core::bundle::Bundle;
use bko_core::manifest::Rendered;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::api::SecurityProfile;
use crate::scheduling::Scheduling;

/// The ConfigMap of the roles controller and route.
pub const SERVER_CONFIG_MAP: &str = "buildkit-operator-buildd";

/// The ConfigMap of the role gateway.
pub const GATEWAY_CONFIG_MAP: &str = "buildkit-operator-gateway";

/// The key of the file in both.
pub const FILE: &str = "config.json";

/// Declares one struct for each group of values.
macro_rules! groups {
    ($($(#[$doc:meta])* $group:ident { $($(#[$serde:meta])* $field:ident: $kind:ty),* $(,)? })*) => {$(
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
        #[serde(rename_all = "camelCase")]
        pub struct $group { $($(#[$serde])* pub $field: $kind),* }
    )*};
}

groups! {
    /// The values of all roles. Read it with [`str::parse`], which checks them.
    FarmConfig {
        namespaces: Namespaces,
        image: String,
        images: Images,
        image_pull_secrets: Vec<String>,
        daemon: Daemon,
        cache: Cache,
        snapshots: Snapshots,
        auto_grow: AutoGrow,
        sweep: Sweep,
        expiry: Expiry,
        certs: Certs,
        proxy: Proxy,
        s3: S3,
        mirror: Mirror,
        insight: InsightConfig,
        registries: Registries,
        projects: Projects,
        forks: Forks,
        adaptive_idle: AdaptiveIdle,
        max_build_seconds: u32,
        unused_entry_seconds: u32,
        max_cold_starts: NonZeroUsize,
        #[serde(with = "duration")]
        route_wait: Duration,
        api: Api,
        auth: Auth,
        oidc: Oidc,
        identity: Identity,
        gateway: Gateway,
    }
    Namespaces { builds: String }
    Images { architectures: Vec<Arch> }
    Daemon {
        image: String,
        port: u16,
        requests: Requests,
        limits: Limits,
        priority_class_name: String,
        max_idle_memory: String,
        memory_settle_seconds: u32,
        scheduling: Scheduling,
        unschedulable_wait_seconds: u32,
        volume_wait_seconds: u32,
    }
    Requests { cpu: String, memory: String }
    Limits { memory: String }
    Cache { kind: CacheKind, size_gi: i32, storage_class: String, keep_free_pct: u8 }
    Snapshots { class: String, keep: usize, every_seconds: i32, seed_forks: bool }
    AutoGrow { threshold_pct: u8, factor: String, max_gi: i32 }
    Sweep {
        mode: SweepMode,
        #[serde(with = "duration")]
        every: Duration,
        #[serde(with = "duration")]
        min_age: Duration,
    }
    Expiry {
        #[serde(with = "duration")]
        unused_for: Duration,
        max_total: String,
        exempt: Vec<String>,
        #[serde(with = "duration")]
        grace: Duration,
    }
    Certs { mode: CertsMode, daemon_secret_name: String, layout: CertsLayout }
    Proxy { http: String, https: String, no_proxy: Vec<String> }
    Mirror { enabled: bool, registry: String }
    InsightConfig { enabled: bool }
    Registries { own_authority: Vec<String> }
    S3 {
        bucket: String,
        region: String,
        endpoint: String,
        creds_secret: String,
        shared_key: bool,
        #[serde(with = "duration")]
        cache_export_interval: Duration,
    }
    Projects { idle_seconds: u32, max_per_repository: u16, security_profile: SecurityProfile }
    Forks { idle_seconds: u32, sandbox: Sandbox }
    Sandbox { runtime_class: String, image: String }
    AdaptiveIdle { max_seconds: u32 }
    Api { rate_limit: f64, rate_burst: u32, max_conns: usize, require_build_id: bool, trusted_proxies: Vec<String> }
    Auth { open: bool, token_secret: String }
    Oidc { trust_events: Vec<String> }
    Identity {
        data_path: DataPath,
        #[serde(with = "duration")]
        certificate_lifetime: Duration,
        seed_secret: String,
    }
    Gateway {
        domains: Vec<String>,
        external_port: u16,
        #[serde(with = "duration")]
        wake_window: Duration,
        wakes_per_source: u32,
        #[serde(with = "duration")]
        stream_idle: Duration,
        drain_seconds: u64,
        loops: u16,
        congestion_control: String,
        proxy_from: Vec<String>,
        max_conns: usize,
        max_conns_per_source: usize,
        max_conns_per_daemon: usize,
        max_unidentified: usize,
        max_held: usize,
        max_hello_bytes: usize,
    }
}

/// Where a daemon keeps its cache.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, clap::ValueEnum)]
#[serde(rename_all = "camelCase")]
#[value(rename_all = "camelCase")]
pub enum CacheKind {
    /// A persistent volume for each cache, which outlives the daemon's pods.
    Pvc,
    /// The node's disk: the cache is lost whenever the daemon scales to zero.
    EmptyDir,
}

/// Which client certificates a daemon accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, clap::ValueEnum)]
#[serde(rename_all = "camelCase")]
pub enum DataPath {
    /// Every client certificate that the farm's CA signed.
    Shared,
    /// Only the client certificates that /route issued for this daemon.
    Project,
}

/// What happens to caches without a project.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, clap::ValueEnum)]
#[serde(rename_all = "camelCase")]
pub enum SweepMode {
    /// Do not look for orphaned caches.
    Off,
    /// Report orphaned caches.
    Report,
    /// Delete the orphaned caches of forks and clones, and report the others.
    Copies,
    /// Delete orphaned caches.
    Delete,
}

/// Who issues the farm's certificates.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, clap::ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum CertsMode {
    /// The installer and the server, with the CA's key in the cluster.
    #[serde(rename = "self")]
    #[value(name = "self")]
    Own,
    /// cert-manager.
    CertManager,
    /// The user.
    Provided,
}

/// How the Secret of the daemons' certificate names its keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum CertsLayout {
    Pem,
    Tls,
}

/// Why a text is no configuration.
#[derive(Debug, thiserror::Error)]
pub enum ParseConfig {
    /// It is no mapping in YAML or JSON.
    #[error(transparent)]
    Syntax(yaml::Error),
    /// No server reads this field.
    #[error("unknown field `{name}`, expected one of {known}")]
    Unknown { name: String, known: String },
    /// A value is wrong.
    #[error("{name}: {problem}")]
    Invalid { name: String, problem: String },
}

/// What happens to a field that this version does not have.
#[derive(Clone, Copy, PartialEq)]
enum Unknown {
    Refuse,
    Skip,
}

impl FromStr for FarmConfig {
    type Err = ParseConfig;

    /// A value that the text leaves out has its default.
    fn from_str(text: &str) -> Result<Self, ParseConfig> {
        let config = Self::read(text, Unknown::Refuse)?;
        crate::expiry::policy::max_total(&config.expiry.max_total)
            .map_err(|problem| ParseConfig::Invalid { name: "expiry.maxTotal".to_owned(), problem })?;
        Ok(config)
    }
}

impl FarmConfig {
    /// Every value at its declared default.
    #[allow(clippy::expect_used, reason = "the declarations are embedded, and a test reads them")]
    pub fn defaults() -> &'static Self {
        static DEFAULTS: LazyLock<FarmConfig> = LazyLock::new(|| {
            let mut tree = Value::Null;
            for (name, declared) in &bundle().values {
                *name.split('.').fold(&mut tree, |group, key| &mut group[key]) = declared.spec.default.clone();
            }
            FarmConfig::typed(&tree).expect("every field is a declared value")
        });
        &DEFAULTS
    }

    /// The configuration that an installation has in one of its ConfigMaps.
    pub fn rendered(rendered: &Rendered, config_map: &str) -> Option<Self> {
        let map = rendered.objects.iter().find(|o| o.id.kind == "ConfigMap" && o.id.name == config_map)?;
        // Rendering has refused a file that is wrong.
        map.body["data"][FILE].as_str()?.parse().ok()
    }

    /// Reads the file of a running installation. It skips unknown fields, because
    /// a later version may have written it.
    ///
    /// # Errors
    /// See [`ParseConfig`].
    pub fn installed(text: &str) -> Result<Self, ParseConfig> {
        Self::read(text, Unknown::Skip)
    }

    fn read(text: &str, unknown: Unknown) -> Result<Self, ParseConfig> {
        let file: Map<String, Value> = yaml::from_str(text).map_err(ParseConfig::Syntax)?;
        let mut tree = serde_json::to_value(Self::defaults()).unwrap_or_default();
        merge(&mut tree, &file, "", unknown)?;
        Self::typed(&tree)
    }

    fn typed(tree: &Value) -> Result<Self, ParseConfig> {
        serde_path_to_error::deserialize(tree).map_err(|error| ParseConfig::Invalid {
            name: error.path().to_string(),
            problem: error.inner().to_string(),
        })
    }
}

/// Checks the values of one group against their declarations, and writes them into `tree`.
fn merge(tree: &mut Value, file: &Map<String, Value>, prefix: &str, unknown: Unknown) -> Result<(), ParseConfig> {
    for (key, given) in file {
        let name = format!("{prefix}{key}");
        match (tree.get_mut(key), declaration(&name), given) {
            (Some(field), Some(spec), _) => {
                *field = spec.accept(given).map_err(|problem| ParseConfig::Invalid { name, problem })?;
            }
            (Some(group), None, Value::Object(given)) => merge(group, given, &format!("{name}."), unknown)?,
            (Some(_), None, _) => return Err(ParseConfig::Invalid { name, problem: "expected a mapping".to_owned() }),
            (None, ..) if unknown == Unknown::Skip => {}
            (None, ..) => {
                let known: Vec<_> = tree.as_object().into_iter().flat_map(Map::keys).map(String::as_str).collect();
                return Err(ParseConfig::Unknown { name, known: known.join(", ") });
            }
        }
    }
    Ok(())
}

#[allow(clippy::expect_used, reason = "the bundle is embedded, and a test reads it")]
fn bundle() -> &'static Bundle {
    super::bundle::bundle().expect("the embedded bundle is valid")
}

/// The bytes of the smallest volume that has room for a history beside its journal.
pub const SMALLEST_HISTORY: u64 = 256 << 20;

/// The type, default and description of a value.
pub fn declaration(name: &str) -> Option<&'static ValueSpec> {
    bundle().values.get(name).map(|declared| &declared.spec)
}

/// The description of a value.
pub fn description(name: &str) -> &'static str {
    declaration(name).map_or("", |spec| &spec.description)
}

/// The help of a flag that overrides a value.
pub fn help(name: &str) -> String {
    let default = match declaration(name).map(|spec| &spec.default) {
        Some(Value::String(text)) if !text.is_empty() => format!(" [default: {text}]"),
        Some(scalar @ (Value::Number(_) | Value::Bool(_))) => format!(" [default: {scalar}]"),
        _ => String::new(),
    };
    format!("{} [value: {name}]{default}", description(name))
}

/// A duration as text: `90s`.
mod duration {
    use std::time::Duration;

    use serde::{Deserialize, Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(duration: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&humantime::format_duration(*duration))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
        humantime::parse_duration(&String::deserialize(deserializer)?).map_err(serde::de::Error::custom)
    }
}
