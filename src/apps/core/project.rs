//! A project: its names, its credentials, and the rights that the controller has in it. Pure.

mod role;

use bko_base::json;
use bko_workload::{parts, tenancy, traffic};
use k8s_openapi::api::core::v1::Namespace;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use ring::hmac;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use self::role::{ADDON_STATUSES, ADDONS, role};
use crate::api::{App, GROUP, MANAGER, label};
use crate::config::{Config, NAMESPACE, REGISTRY};
use crate::root;

/// The longest name of an app, so that the names of its CronJobs fit.
pub const LONGEST_NAME: usize = 30;
/// The longest name of a process type.
pub const LONGEST_PROCESS: usize = 20;
/// The Secret with which a project's pods pull.
pub const PULL_SECRET: &str = "bko-pull";
/// The Secret with which its builds push. Its key `token` opens the project's part of the source store.
pub const PUSH_SECRET: &str = "bko-push";
/// The Role and the RoleBinding that open a project to the controller.
pub const ROLE: &str = "bko-apps-controller";
/// There is one workspace so far.
const WORKSPACE: &str = "0000000000000000000000000";

/// The namespace of an app.
pub fn namespace(app: &str) -> String {
    format!("app-{app}")
}

/// The Secret with an app's config vars.
pub fn config_secret(app: &str) -> String {
    format!("{app}-env")
}

/// A Release.
pub fn release(app: &str, number: u32) -> String {
    format!("{app}-v{number}")
}

/// The Secret with a release's environment.
pub fn env_secret(app: &str, number: u32) -> String {
    format!("{app}-v{number}-env")
}

/// The Job of a release phase.
pub fn release_job(app: &str, number: u32) -> String {
    format!("{app}-v{number}-release")
}

/// A Rehearsal.
pub fn rehearsal(app: &str, number: u32) -> String {
    format!("{app}-r{number}")
}

/// A Build, and its Job.
pub fn build(app: &str, number: u32) -> String {
    format!("{app}-b{number}")
}

/// The Deployment or CronJob of a process type, and its Service.
pub fn workload(app: &str, process: &str) -> String {
    format!("{app}-{process}")
}

/// The host that an app has below the platform's domain.
pub fn host(app: &str, config: &Config) -> String {
    format!("{app}.{}", config.routing.domain)
}

/// The ServiceAccount by which the farm knows a project's builds.
pub fn build_account(id: &str) -> String {
    format!("build-{id}")
}

/// The repository that the farm gives that account.
pub fn farm_repo(app: &str, id: &str) -> String {
    format!("apps/{}/{}", namespace(app), build_account(id))
}

/// The claim of a Volume.
pub fn claim(volume: &str) -> String {
    format!("vol-{volume}")
}

/// A project's id: 25 characters of base 36. The namespace is part of it, since anybody can write any `spec.id`.
pub fn id(app: &App) -> String {
    let own = app.spec.id.as_ref().or(app.metadata.uid.as_ref()).map_or("", String::as_str);
    let digest = Sha256::digest(format!("{}/{own}", app.metadata.namespace.as_deref().unwrap_or_default()));
    let number = digest.iter().take(16).fold(0u128, |number, byte| number << 8 | u128::from(*byte));
    let digit = |place| char::from_digit((number / 36u128.pow(place) % 36) as u32, 36);
    (0..25).rev().filter_map(digit).collect()
}

/// The path of a project's repository in a registry.
pub fn repository_path(id: &str) -> String {
    format!("apps/{WORKSPACE}/{id}")
}

/// A project's repository, with its registry.
pub fn repository(config: &Config, id: &str) -> String {
    let registry = if config.external_registry.is_empty() { REGISTRY } else { &config.external_registry };
    format!("{registry}/{}", repository_path(id))
}

/// The path of an archive in the source store.
pub fn source_path(id: &str, sha256: &str) -> String {
    format!("/sources/{id}/{sha256}")
}

/// The path of a build's order in the source store.
pub fn order_path(app: &str, number: u32) -> String {
    format!("/orders/{app}/{number}")
}

/// Who presents a password to the registry's server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum User {
    /// The pods of the project with this id. They pull from its repository and from `farm/…`.
    Pull(String),
    /// Its builds, and whoever uploads its sources. They push to its repository too.
    Push(String),
    /// A user of the farm with this name. They push to and pull from `farm/NAME` and below.
    Farm(String),
    /// Whoever holds the installation's key. They start a collection.
    Admin,
}

impl User {
    /// The user name.
    pub fn name(&self) -> String {
        match self {
            Self::Pull(id) => format!("pull-{id}"),
            Self::Push(id) => format!("push-{id}"),
            Self::Farm(name) => format!("farm-{name}"),
            Self::Admin => "admin".into(),
        }
    }

    /// The password. It is derived, so nothing is stored for a project.
    pub fn password(&self, key: &[u8]) -> String {
        keyed(key, &format!("password {}", self.name()))
    }

    /// The user, if the password is theirs.
    pub fn authenticate(key: &[u8], name: &str, password: &str) -> Option<Self> {
        let key = hmac::Key::new(hmac::HMAC_SHA256, key);
        hmac::verify(&key, format!("password {name}").as_bytes(), &hex::decode(password).ok()?).ok()?;
        match name.split_once('-') {
            Some(("pull", id)) => Some(Self::Pull(id.into())),
            Some(("push", id)) => Some(Self::Push(id.into())),
            Some(("farm", name)) => Some(Self::Farm(name.into())),
            _ => (name == "admin").then_some(Self::Admin),
        }
    }

    /// Whether the user may `pull` or `push` in the repository with this path.
    pub fn may(&self, action: &str, repository: &str) -> bool {
        let team = repository.strip_prefix("farm/").and_then(|rest| rest.split('/').next());
        match (self, action) {
            (Self::Pull(id) | Self::Push(id), "pull") => repository == repository_path(id) || team.is_some(),
            (Self::Push(id), "push") => repository == repository_path(id),
            (Self::Farm(name), "pull" | "push") => team == Some(name),
            _ => false,
        }
    }

    /// `NAME:PASSWORD`, the value of the header `X-Shpyrd-Token`.
    pub fn token(&self, key: &[u8]) -> String {
        format!("{}:{}", self.name(), self.password(key))
    }

    /// A Docker configuration for the bundled registry.
    pub fn docker_config(&self, key: &[u8]) -> String {
        use base64::Engine as _;
        let auth = base64::engine::general_purpose::STANDARD.encode(self.token(key));
        json!({"auths": {REGISTRY: {"auth": auth}}}).to_string()
    }
}

/// HMAC-SHA256 in hex.
pub fn keyed(key: &[u8], text: &str) -> String {
    hex::encode(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text.as_bytes()))
}

/// API group, resource and verbs.
pub type Rule = (&'static str, &'static str, &'static [&'static str]);

const WATCH: &[&str] = &["list", "watch"];
const WRITE: &[&str] = &["create", "update", "delete"];

/// The controller's ClusterRole. It reads no Secret and no pod. It writes statuses, and the finalizers of add-ons,
/// since a namespace that is being deleted loses its Role first. It also writes what the `shpyrd.yaml` of a source asks
/// for, rehearsals with their copies of volumes, and the snapshots from which volumes are backed up, since an upgrade
/// does not renew the Roles of projects.
pub const CLUSTER: &[Rule] = role![
    (GROUP, "apps", &["get", "list", "watch", "update"]),
    (GROUP, "apps/status", &["update"]),
    (GROUP, "builds", WATCH),
    (GROUP, "releases", WATCH),
    (GROUP, "rehearsals", &["get", "list", "watch", "create", "update", "delete"]),
    (GROUP, "rehearsals/status", &["update"]),
    (GROUP, "volumes", &["list", "watch", "create", "update", "delete"]),
    (GROUP, ADDONS, &["get", "list", "watch", "create", "update", "patch"]),
    (GROUP, ADDON_STATUSES, &["update"]),
    ("apps", "deployments", WATCH),
    ("apps", "statefulsets", WATCH),
    ("batch", "jobs", WATCH),
    ("batch", "cronjobs", WATCH),
    ("", "services", WATCH),
    ("", "serviceaccounts", WATCH),
    ("", "persistentvolumeclaims", WATCH),
    ("", "resourcequotas", WATCH),
    ("", "limitranges", WATCH),
    ("", "nodes", WATCH),
    ("", "namespaces", &["get", "list"]),
    ("", "events", &["list"]),
    ("policy", "poddisruptionbudgets", WATCH),
    ("autoscaling", "horizontalpodautoscalers", WATCH),
    ("networking.k8s.io", "networkpolicies", WATCH),
    ("networking.k8s.io", "ingresses", WATCH),
    ("gateway.networking.k8s.io", "httproutes", WATCH),
    ("discovery.k8s.io", "endpointslices", WATCH),
    ("snapshot.storage.k8s.io", "volumesnapshotclasses", &["list"]),
    ("snapshot.storage.k8s.io", "volumesnapshots", &["list", "create"]),
];

/// What routes need in the edge's namespace. Certificates need more there.
pub const EDGE: &[Rule] = &[
    ("networking.k8s.io", "ingresses", WRITE),
    ("", "services", WRITE),
    ("discovery.k8s.io", "endpointslices", WRITE),
    ("", "configmaps", WATCH),
    ("", "pods", WATCH),
];

/// Its Role in a project.
pub const PROJECT: &[Rule] = role![
    (GROUP, "builds", &["create", "delete"]),
    (GROUP, "builds/status", &["update"]),
    (GROUP, "releases", &["create", "delete"]),
    (GROUP, "releases/status", &["update"]),
    (GROUP, "volumes/status", &["update"]),
    ("apps", "deployments", WRITE),
    ("apps", "statefulsets", &["get", "create", "update", "delete"]),
    ("postgresql.cnpg.io", "clusters", &["list", "create", "update", "delete"]),
    ("batch", "jobs", WRITE),
    ("batch", "cronjobs", WRITE),
    ("", "services", WRITE),
    ("", "serviceaccounts", WRITE),
    ("", "persistentvolumeclaims", WRITE),
    ("", "secrets", &["list", "watch", "create", "update", "delete"]),
    ("", "pods", &["list"]),
    ("", "pods/log", &["get"]),
    ("", "events", &["create"]),
    ("policy", "poddisruptionbudgets", WRITE),
    ("autoscaling", "horizontalpodautoscalers", WRITE),
    ("networking.k8s.io", "networkpolicies", WRITE),
    ("networking.k8s.io", "ingresses", WRITE),
    ("gateway.networking.k8s.io", "httproutes", WRITE),
];

/// Rules as a Role lists them.
pub fn rules(rules: &[Rule]) -> Vec<Value> {
    rules.iter().map(|rule| json::to_value(&tenancy::policy_rule(rule))).collect()
}

/// What `app create` makes before the App: the namespace, the rights of controller and forwarder in it, the Role
/// `bko-developer` for people, quotas, and a network policy that denies all.
pub fn objects(app: &str, config: &Config) -> Vec<Value> {
    let labels = parts::string_map(&[(label::APP, app), (root::ENFORCE, "restricted"), (root::WARN, "restricted")]);
    let own = ObjectMeta { name: Some(namespace(app)), labels: Some(labels), ..ObjectMeta::default() };
    let mut objects = vec![json::to_value(&Namespace { metadata: own, ..Namespace::default() })];
    objects.extend(access(app, ROLE, PROJECT, (NAMESPACE, MANAGER)));
    objects.push(json::to_value(&tenancy::role(metadata(app, "bko-developer"), DEVELOPER)));
    objects.extend(forwarder_access(app));
    objects.push(json::to_value(&tenancy::no_critical_pods(metadata(app, "bko-priority"))));
    if config.network_policy {
        // The App's own policies add to this one, and go when the App does.
        objects.push(json::to_value(&traffic::deny_all(metadata(app, "bko.deny"))));
    }
    if !config.quota.is_empty() {
        objects.push(json::to_value(&tenancy::quota(metadata(app, "bko"), &config.quota)));
    }
    objects
}

/// The metadata of an object in an app's project that has no owner.
pub fn metadata(app: &str, name: &str) -> ObjectMeta {
    parts::metadata(&namespace(app), name, &[(label::APP, app)])
}

/// What the verbs of `app` need in a project, apart from `create` and `destroy`.
pub const DEVELOPER: &[Rule] = role![
    (GROUP, "apps", &["get", "list", "watch", "update", "patch"]),
    (GROUP, "builds", &["get", "list", "watch"]),
    (GROUP, "releases", &["get", "list", "watch"]),
    (GROUP, "rehearsals", &["get", "list", "watch"]),
    (GROUP, "volumes", &["get", "list", "watch", "create", "update", "patch", "delete"]),
    (GROUP, ADDONS, &["get", "list", "watch", "create", "update", "patch", "delete"]),
    (GROUP, "logdrains", &["get", "list", "watch", "create", "update", "patch", "delete"]),
    ("", "secrets", &["get", "create", "update"]),
    ("", "pods", &["get", "list", "watch", "create", "delete"]),
    ("", "pods/log", &["get"]),
    ("", "pods/attach", &["get", "create"]),
    ("", "pods/exec", &["get", "create"]),
    ("", "pods/portforward", &["get", "create"]),
    ("", "events", WATCH),
    // A deleted volume leaves its claim.
    ("", "persistentvolumeclaims", &["list"]),
];

/// The forwarder of log drains: its Deployment, account and Lease, and the Role that opens a project to it.
pub const FORWARDER: &str = "bko-drains";

/// That Role. The Secrets are those with the headers of drains.
pub const FORWARDING: &[Rule] = &[
    ("", "pods", &["get", "list", "watch"]),
    ("", "pods/log", &["get"]),
    ("", "secrets", &["get"]),
    ("", "events", &["create"]),
];

/// That Role, and its binding.
pub fn forwarder_access(app: &str) -> [Value; 2] {
    access(app, FORWARDER, FORWARDING, (NAMESPACE, FORWARDER))
}

/// The Role and the RoleBinding that open a project to the console.
pub const CONSOLE_ROLE: &str = "bko-console";

/// The console's Role in a project, and only there may it start or enter a pod. Its admission policy allows no further rule.
pub const CONSOLE: &[Rule] = role![
    (GROUP, "apps", &["get", "list", "create", "update", "patch", "delete"]),
    (GROUP, "builds", &["get", "list"]),
    (GROUP, "releases", &["get", "list"]),
    (GROUP, "volumes", &["get", "list", "create", "patch", "delete"]),
    (GROUP, ADDONS, &["get", "list", "create", "patch", "delete"]),
    (GROUP, "logdrains", &["get", "list", "create", "delete"]),
    ("", "secrets", &["get", "list", "create", "update", "delete"]),
    ("", "configmaps", &["get", "create", "patch"]),
    ("", "pods", &["get", "list", "create", "delete"]),
    ("", "pods/log", &["get"]),
    ("", "pods/attach", &["get", "create"]),
    ("", "pods/exec", &["get", "create"]),
    ("", "pods/portforward", &["get", "create"]),
    ("", "resourcequotas", &["get", "create", "patch"]),
    ("networking.k8s.io", "networkpolicies", &["create", "patch"]),
    // `destroy` looks for what others keep in the namespace.
    ("", "persistentvolumeclaims", &["list"]),
    ("apps", "deployments", &["list"]),
    ("apps", "statefulsets", &["list"]),
    ("apps", "daemonsets", &["list"]),
    ("apps", "replicasets", &["list"]),
    ("batch", "jobs", &["list"]),
    ("batch", "cronjobs", &["list"]),
];

/// What the console applies, in this order, to let itself into a project. Only a server-side apply is allowed to it.
pub fn console_access(app: &str) -> [Value; 2] {
    access(app, CONSOLE_ROLE, CONSOLE, ("bko-console", "console"))
}

/// A Role in a project, and its binding to an account of another namespace.
fn access(app: &str, role: &str, granted: &[Rule], (home, account): (&str, &str)) -> [Value; 2] {
    let role = tenancy::role(metadata(app, role), granted);
    [json::to_value(&role), json::to_value(&tenancy::role_binding(&role, home, account))]
}
