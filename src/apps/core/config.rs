//! The installation's settings, as `cluster init` renders them for the controller and the command line. Pure.

mod addons;
mod place;

use std::collections::BTreeMap;

use bko_workload::{parts, traffic};
use k8s_openapi::api::networking::v1::NetworkPolicyPeer;
use serde::{Deserialize, Serialize};

pub use self::addons::{Addons, Images};
pub use self::place::Place;
use crate::api::Access;
use crate::default_images::DEFAULT_IMAGES;
use crate::edge::Edge;
use crate::quantity::{Amounts, millis};

/// The namespace of controller and registry. Images carry it in their names, so it is no value.
pub const NAMESPACE: &str = "bko-apps";
/// The ConfigMap there that holds the [`Config`].
pub const CONFIG_MAP: &str = "bko-apps";
/// Its key. `config.json` beside it has only the fields of the release 6ca6f3f.
pub const CONFIG_KEY: &str = "settings.json";
/// The Secret there whose key `key` derives all credentials and hashes.
pub const KEY_SECRET: &str = "bko-apps-key";
/// The bundled registry, as images name it.
pub const REGISTRY: &str = "registry.bko-apps.svc:5000";
/// Tokens and sources, as pods reach them.
pub const STORE: &str = "https://registry.bko-apps.svc:5001";
/// The same through the API server.
pub const STORE_PROXY: &str = "/api/v1/namespaces/bko-apps/services/https:registry:5001/proxy";
/// The audience of the token with which a build calls the farm.
pub const AUDIENCE: &str = "bko-route";

/// The images for static sites. An empty name stands for none.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct StaticImages {
    /// Builds them.
    pub node: String,
    /// Serves them.
    pub nginx: String,
}

impl Default for StaticImages {
    fn default() -> Self {
        Self { node: DEFAULT_IMAGES.node.clone(), nginx: DEFAULT_IMAGES.nginx.clone() }
    }
}

/// The settings. Unknown fields are passed over, since the installation may be of a later version.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Config {
    /// Our own image.
    pub image: String,
    /// An image with `buildctl`.
    pub buildctl_image: String,
    /// The platform's images that need a login, by their original names. Unless the registry is external, the other
    /// fields name them at its relay instead.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub private_images: Vec<String>,
    /// The farm's routing API.
    pub farm_url: String,
    /// `DOMAIN:PORT` of the Services of its daemons; empty to dial what the routing API answers.
    pub farm_daemons: String,
    /// The namespaces of the farm's server and of its daemons.
    pub farm_namespaces: Vec<String>,
    /// `HOST[/PREFIX]` of a registry that replaces the bundled one; empty for none.
    pub external_registry: String,
    /// Registries that are spoken to without TLS.
    pub http_registries: Vec<String>,
    /// For a registry, the `HOST[/PREFIX]` of the mirrors that are asked first.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub mirrors: BTreeMap<String, Vec<String>>,
    /// Authorities of registries in PEM, beside the public ones and the platform's.
    pub ca_bundle: String,
    /// The builder of `buildpacks` for apps that name none; empty for none.
    pub builder: String,
    /// The images for static sites.
    pub static_images: StaticImages,
    /// The memory limit of a build daemon. Empty for none.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub daemon_memory: String,
    /// Builds at once in the cluster.
    pub max_builds: usize,
    /// Whether an App that names no architecture is built for all of the nodes', and not only for that of most.
    pub all_architectures: bool,
    /// How long a pod stands by for an app's next build; 0 for not at all.
    pub standby_seconds: u32,
    /// The PriorityClass of such a pod; empty for none.
    pub standby_class: String,
    /// Whether the PriorityClasses below 0 are installed. The API server refuses a pod that names a missing one.
    pub priority_classes: bool,
    /// Whether the cluster has no other tenants, so that production's data may have a priority above 0.
    pub dedicated_cluster: bool,
    /// Between two looks at the Git repository of an app.
    pub git_poll_seconds: u64,
    /// Releases and builds that an app keeps, beside the live one.
    pub keep: usize,
    /// The size catalog.
    pub sizes: BTreeMap<String, Size>,
    /// The size of a process that names none.
    pub default_size: String,
    /// How much of its CPU a process reserves that names no size, in percent.
    pub default_cpu_percent: u32,
    /// The same for its memory.
    pub default_memory_percent: u32,
    /// The access that `app create` gives an app.
    pub default_access: Access,
    /// The default of `rollout.watch`.
    pub watch_seconds: i32,
    /// Variables of every app.
    pub globals: BTreeMap<String, String>,
    /// The ResourceQuota that `app create` gives a project; empty for none.
    pub quota: BTreeMap<String, String>,
    /// Whether projects get network policies.
    pub network_policy: bool,
    /// The longest that a new pod waits until those policies apply to it; 0 for not at all.
    pub policy_wait_seconds: u32,
    /// The resolvers that those policies let pods ask.
    pub dns_peers: Vec<NetworkPolicyPeer>,
    /// Networks that they keep pods from, although their addresses are public.
    pub closed_networks: Vec<String>,
    /// The addresses of the cluster's servers, which pods reach only at the ports of the edge.
    pub server_addresses: Vec<String>,
    /// Private networks in which the console may try the credentials of Git servers and registries, and in which forges
    /// may be.
    pub credential_networks: Vec<String>,
    /// The address at which people reach the console; empty for the one behind the edge, or for none.
    pub console_url: String,
    /// The most previews that an app may ask for.
    pub max_previews: u32,
    /// How `web` is reached from outside.
    pub routing: Routing,
    /// The ports of the pods in `routing.namespaces` that apps may dial, where the edge does not route.
    pub routing_ports: Vec<u16>,
    /// The edge, if that is how.
    pub edge: Edge,
    /// Databases and key-value stores.
    pub addons: Addons,
    /// Where their dumps go.
    pub backup: Place,
    /// Whether the forwarder of log drains is installed.
    pub drains: bool,
    /// Whether the log store is installed.
    pub log_store: bool,
    /// Whether this installation is a restore drill. It serves `web`, and starts nothing else by itself.
    pub drill: bool,
    /// The server of buckets, if they are switched on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub garage: Option<Garage>,
    /// The repository of templates, if an administrator has named one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub catalogue: Option<CatalogueSource>,
}

/// Where the templates come from.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(default)]
pub struct CatalogueSource {
    /// The URL of a public Git repository.
    pub repository: String,
    /// A branch, a tag or a commit; empty for the default branch.
    pub revision: String,
    /// `github`, `gitlab`, `gitea` or `forgejo`; anything else means that the URL tells.
    pub forge: String,
}

/// How Garage is reached.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Garage {
    /// The URL of its S3 API.
    pub endpoint: String,
    /// That of its admin API.
    pub admin: String,
    /// The controller's file with the token of that API.
    pub token_file: String,
    /// The host at which the edge serves the S3 API, if it does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub public_host: Option<String>,
    /// Whether it is installed without a pod, so that the controller must scale it up for a bucket.
    #[serde(default)]
    pub starts_on_first_use: bool,
}

/// CPU and memory of one instance.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Size {
    /// Such as `250m`.
    pub cpu: String,
    /// Such as `512Mi`.
    pub memory: String,
    /// How much of `cpu` is reserved. Default: all of it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cpu_request: Option<String>,
}

impl Size {
    fn check(&self) -> Result<(), String> {
        let most = Amounts::parse(&self.cpu, &self.memory)?.cpu;
        match &self.cpu_request {
            Some(text) if millis(text).is_none_or(|cpu| !(1..=most).contains(&cpu)) => {
                Err(format!("cpuRequest: expected 1m to {}, which is its cpu, found \"{text}\"", self.cpu))
            }
            _ => Ok(()),
        }
    }
}

/// The name that stands for having no size.
pub const DEFAULT_SIZE: &str = "default";

/// The size that a spec names. `default` is none, unless the installation has a size of that name.
pub fn named_size<'a>(size: Option<&'a String>, config: &Config) -> Option<&'a String> {
    size.filter(|name| *name != DEFAULT_SIZE || config.sizes.contains_key(DEFAULT_SIZE))
}

/// The sizes that the reference's files name, and `shared-2xl`. A shared one reserves an eighth of its CPU.
pub(crate) fn reference_sizes() -> BTreeMap<String, Size> {
    BTreeMap::from([
        size("shared-xs", "250m", "32Mi", Some("31m")),
        size("shared-s", "500m", "64Mi", Some("62m")),
        size("shared-m", "500m", "256Mi", Some("62m")),
        size("shared-l", "1", "512Mi", Some("125m")),
        size("shared-xl", "2", "1Gi", Some("250m")),
        size("shared-2xl", "2", "2Gi", Some("250m")),
        size("dedicated-s", "1", "1Gi", None),
        size("dedicated-m", "2", "4Gi", None),
        size("dedicated-l", "4", "8Gi", None),
        size("dedicated-xl", "8", "16Gi", None),
        size("dedicated-2xl", "16", "32Gi", None),
    ])
}

fn size(name: &str, cpu: &str, memory: &str, request: Option<&str>) -> (String, Size) {
    (name.into(), Size { cpu: cpu.into(), memory: memory.into(), cpu_request: request.map(Into::into) })
}

/// How `web` is reached from outside.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Routing {
    /// What is written.
    pub mode: RoutingMode,
    /// Every app is `NAME.DOMAIN`.
    pub domain: String,
    /// The class of Ingresses; empty for the cluster's default.
    pub ingress_class: String,
    /// `NAMESPACE/NAME` of the Gateway of HTTPRoutes.
    pub gateway: String,
    /// Namespaces whose pods may connect to every app: those of the ingress controller or gateway.
    pub namespaces: Vec<String>,
    /// Address ranges that may connect to `web`: those of a load balancer that is no pod.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub networks: Vec<String>,
}

/// The end of the names of sslip.io, whose DNS answers with the address that a name spells.
pub const SSLIP_SUFFIX: &str = ".sslip.io";

/// Whether a domain is the installation's own, and neither a name of a free DNS service nor a local one.
pub fn is_own_domain(domain: &str) -> bool {
    !domain.is_empty() && ![SSLIP_SUFFIX, ".nip.io", ".localhost"].iter().any(|end| domain.ends_with(end))
}

/// What is written for `web`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum RoutingMode {
    /// Only a Service.
    #[default]
    None,
    /// An Ingress.
    Ingress,
    /// An HTTPRoute.
    GatewayApi,
    /// A route of the platform's own edge.
    Edge,
}

impl Config {
    /// The host at which browsers reach buckets. No app can have it.
    pub fn bucket_host(&self) -> Option<&str> {
        self.garage.as_ref()?.public_host.as_deref()
    }
}

impl Default for Config {
    fn default() -> Self {
        let sizes = [("tiny", "100m", "64Mi"), ("small", "250m", "256Mi"), ("standard", "1", "512Mi")];
        let sizes = sizes.map(|(name, cpu, memory)| size(name, cpu, memory, None));
        Self {
            image: String::new(),
            buildctl_image: String::new(),
            private_images: Vec::new(),
            farm_url: String::new(),
            farm_daemons: String::new(),
            farm_namespaces: Vec::new(),
            external_registry: String::new(),
            http_registries: Vec::new(),
            mirrors: BTreeMap::new(),
            ca_bundle: String::new(),
            builder: DEFAULT_IMAGES.builder.clone(),
            static_images: StaticImages::default(),
            daemon_memory: String::new(),
            max_builds: 8,
            all_architectures: false,
            standby_seconds: 900,
            standby_class: String::new(),
            priority_classes: false,
            dedicated_cluster: false,
            git_poll_seconds: 300,
            keep: 50,
            sizes: sizes.into_iter().chain(reference_sizes()).collect(),
            default_size: "standard".into(),
            default_cpu_percent: 10,
            default_memory_percent: 100,
            default_access: Access::Public,
            watch_seconds: 7,
            globals: BTreeMap::new(),
            quota: BTreeMap::new(),
            network_policy: true,
            policy_wait_seconds: 0,
            dns_peers: usual_resolvers(),
            closed_networks: Vec::new(),
            server_addresses: Vec::new(),
            credential_networks: Vec::new(),
            console_url: String::new(),
            max_previews: 20,
            routing: Routing::default(),
            routing_ports: Vec::new(),
            edge: Edge::default(),
            addons: Addons::default(),
            backup: Place::default(),
            garage: None,
            catalogue: None,
            drains: false,
            log_store: false,
            drill: false,
        }
    }
}

impl std::str::FromStr for Config {
    /// Begins with the field that is wrong.
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let config: Self = serde_json::from_str(text).map_err(|error| format!("config: {error}"))?;
        for (name, size) in &config.sizes {
            size.check().map_err(|fault| format!("sizes.{name}.{fault}"))?;
        }
        if !config.sizes.contains_key(&config.default_size) {
            return Err(format!("defaultSize: the size \"{}\" does not exist", config.default_size));
        }
        if !(1..=86_400).contains(&config.git_poll_seconds) {
            return Err("gitPollSeconds: expected 1 to 86400".into());
        }
        if !(1..=100).contains(&config.default_cpu_percent) {
            return Err("defaultCpuPercent: expected 1 to 100".into());
        }
        if !(1..=100).contains(&config.default_memory_percent) {
            return Err("defaultMemoryPercent: expected 1 to 100".into());
        }
        if !(0..=300).contains(&config.watch_seconds) {
            return Err("watchSeconds: expected 0 to 300".into());
        }
        for name in config.globals.keys() {
            crate::validate::variable_name::variable(name).map_err(|fault| format!("globals: {fault}"))?;
        }
        if let Some((name, _)) = config.quota.iter().find(|(_, text)| millis(text).is_none()) {
            return Err(format!("quota.{name}: expected a quantity, such as 4 or 8Gi"));
        }
        if config.dns_peers.is_empty() {
            return Err(
                "dnsPeers: expected at least one peer, because a rule without peers allows every address".into()
            );
        }
        let routing = &config.routing;
        if routing.mode != RoutingMode::None && routing.domain.is_empty() {
            return Err("routing.domain: is required for routing, such as apps.example.com".into());
        }
        if routing.mode == RoutingMode::GatewayApi && !routing.gateway.contains('/') {
            return Err("routing.gateway: expected NAMESPACE/NAME of a Gateway".into());
        }
        if routing.mode == RoutingMode::Edge {
            config.edge.check().map_err(|fault| format!("edge.{fault}"))?;
        }
        if config.default_access != Access::Public && routing.mode != RoutingMode::Edge {
            return Err("defaultAccess: sign-in requires the platform's edge; set apps.routing.mode=edge".into());
        }
        if config.default_access != Access::Public && !config.edge.sign_in {
            let fix = "set console.database.enabled=true, or console.database.secret";
            return Err(format!("defaultAccess: sign-in requires a database for the console; {fix}"));
        }
        Ok(config)
    }
}

/// The default of the value `networkPolicy.dnsPeers`, for a configuration that names none.
fn usual_resolvers() -> Vec<NetworkPolicyPeer> {
    let pods = |name| parts::peer(Some("kube-system"), &[("k8s-app", name)]);
    let block = |cidr| traffic::ip_block(cidr, &[]);
    vec![pods("kube-dns"), pods("node-local-dns"), block("169.254.20.10/32"), block("169.254.169.254/32")]
}
