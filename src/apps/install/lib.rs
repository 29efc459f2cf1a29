//! What the installer needs to install apps: the manifests, the formats and defaults of values, and the checks.
//!
//! In: a rendered installation, and what a cluster showed. Out: [`FAMILY`], findings. IO: the API server, in
//! [`health`] and [`checked_next_steps`].

mod addons;
pub mod address;
mod builds;
mod certificates;
mod derived;
mod disks;
mod edge;
mod farm;
pub mod host_ports;
mod images;
mod private_images;
mod probe;
pub mod pull;
pub mod relayed;
mod roles;
mod wildcard;

use std::collections::BTreeMap;
use std::net::IpAddr;

use bko_apps_core::api::{ADDON_FINALIZER, GROUP, MANAGER};
use bko_apps_core::config::{CONFIG_KEY, CONFIG_MAP, Config, KEY_SECRET, NAMESPACE, REGISTRY, Size};
use bko_apps_core::edge::{NAME as EDGE, NAMESPACE as EDGE_NAMESPACE};
use bko_base::fault::{Fault, Faults};
use bko_base::json;
use bko_base::value::{Format, Rule, strict};
use bko_core::bundle::embedded::Folder;
use bko_core::derive::NODES;
use bko_core::family::{Controller, Family, KeptKey, Work};
use bko_core::manifest::Rendered;
use bko_core::preflight::access::Permission;
use bko_core::preflight::requirements::{Observed, Requirements};
use bko_core::preflight::{Check, Finding};
use bko_core::profile::Values;
use bko_core::some_of;
use bko_engine::cli::platform::NextSteps;
use bko_engine::cluster::{Cluster, RequestError};
use bko_workload::lists::decode_all;
use include_dir::include_dir;
use k8s_openapi::api::core::v1::{Node, Service};
use serde::Deserialize;
use serde_json::{Map, Value};

static FOLDERS: [Folder; 13] = [
    some_of!("../../..", "certs", ["apps-nodes.yaml", "apps-registry.yaml"]),
    some_of!("../../..", "profiles", ["apps.yaml", "local.yaml", "server.yaml", "small-server.yaml"]),
    ("manifests/apps", include_dir!("$CARGO_MANIFEST_DIR/../../../manifests/apps")),
    ("manifests/apps-crd", include_dir!("$CARGO_MANIFEST_DIR/../../../manifests/apps-crd")),
    ("manifests/apps-drains", include_dir!("$CARGO_MANIFEST_DIR/../../../manifests/apps-drains")),
    ("manifests/apps-logs", include_dir!("$CARGO_MANIFEST_DIR/../../../manifests/apps-logs")),
    ("manifests/apps-nodes", include_dir!("$CARGO_MANIFEST_DIR/../../../manifests/apps-nodes")),
    ("manifests/apps-ns", include_dir!("$CARGO_MANIFEST_DIR/../../../manifests/apps-ns")),
    ("manifests/apps-registry", include_dir!("$CARGO_MANIFEST_DIR/../../../manifests/apps-registry")),
    ("manifests/edge", include_dir!("$CARGO_MANIFEST_DIR/../../../manifests/edge")),
    ("manifests/edge-ns", include_dir!("$CARGO_MANIFEST_DIR/../../../manifests/edge-ns")),
    ("manifests/garage", include_dir!("$CARGO_MANIFEST_DIR/../../../manifests/garage")),
    ("manifests/prometheus", include_dir!("$CARGO_MANIFEST_DIR/../../../manifests/prometheus")),
];

/// Apps, from source to a running release.
pub const FAMILY: Family = Family {
    needs: &["farm"],
    brings: |values| {
        let parts = [farm::brings, host_ports::brings, wildcard::brings, builds::brings, private_images::brings];
        parts.into_iter().flat_map(|brings| brings(values)).collect()
    },
    images: images::used,
    derivations: derived::DERIVATIONS,
    formats: &[
        Format::text("address", "an address such as 10.96.0.50", |text| Ok(text.parse::<IpAddr>().is_ok())),
        Format::text("node-folder", "a folder such as /etc/containerd/certs.d", |text| Ok(is_folder(text))),
        Format { name: "sizes", rule: Rule::Quantities(sizes) },
        Format { name: "quota", rule: Rule::Quantities(|_| Ok(())) },
        disks::SOCKET_FORMAT,
        edge::RESOLVER,
        edge::HTTPS_URL,
        edge::EMAIL,
        edge::KIND,
        wildcard::SOLVER,
    ],
    validate: |rendered| configuration(rendered).map(drop),
    requirements,
    check: |rendered, observed| {
        let address = address_of(rendered).map(|at| address::judge(at, observed));
        address.into_iter().chain(derived::node_folder(rendered, observed)).collect()
    },
    kubernetes: Some((30, "a preStop hook that sleeps")),
    work: Some(Work { plural: "apps", is_running }),
    how_work_ends: "remove each with `bko-install app destroy -a NAME`, and its add-ons with their `delete` commands",
    // It has nothing to do before an object goes, and no object can have the empty finalizer.
    controller: Some(Controller { manager: MANAGER, finalizer: "" }),
    data_finalizer: Some(ADDON_FINALIZER),
    kept_keys: &[KeptKey {
        namespace: NAMESPACE,
        name: KEY_SECRET,
        why: "it decrypts the database dumps, and the next installation reuses it",
    }],
    ..Family::new("apps", GROUP, &FOLDERS)
};

/// The registry's Service.
const SERVICE: &str = "registry";

/// How many objects a finding names.
const SHOWN: usize = 5;

/// The configuration that an installation gives its controller, read as the controller reads it.
///
/// # Errors
/// What the controller would refuse.
pub fn configuration(rendered: &Rendered) -> Result<Config, Faults> {
    let text = body(rendered, NAMESPACE, "ConfigMap", CONFIG_MAP).and_then(|map| map["data"][CONFIG_KEY].as_str());
    text.unwrap_or("{}").parse().map_err(|fault| Faults(vec![Fault::of("values", format!("apps.{fault}"))]))
}

/// Checks the nodes' pulls from the bundled registry, the edge's own certificates, and the add-ons.
///
/// # Errors
/// When the API server cannot be asked.
pub async fn health(cluster: &Cluster, rendered: &Rendered) -> Result<Vec<Finding>, RequestError> {
    let mut findings = probe::health(cluster, rendered).await?;
    let config = configuration(rendered).unwrap_or_default();
    findings.extend(private_images::health(cluster, &config).await);
    findings.extend(private_images::missing_logins(cluster, rendered, &config).await);
    findings.extend(certificates::health(cluster, rendered).await?);
    findings.extend(addons::health(cluster).await?);
    Ok(findings)
}

/// What `cluster init` says about apps at its end.
pub fn next_steps(rendered: &Rendered) -> NextSteps {
    let config = configuration(rendered).unwrap_or_default();
    let registry = if config.external_registry.is_empty() { REGISTRY } else { &config.external_registry };
    let first = "`bko-install app create NAME`, then `bko-install app deploy` in its checkout";
    let edge = edge::next_steps(&config, service(rendered, EDGE_NAMESPACE, EDGE).as_ref());
    NextSteps {
        lines: [vec![("apps", first.to_owned()), ("registry", registry.to_owned())], edge.lines].concat(),
        fields: [vec![("registry", registry.into())], edge.fields].concat(),
    }
}

/// The [`next_steps`] of an installation, and what keeps projects from pulling the platform's images. It also
/// updates the Roles of existing projects.
pub async fn checked_next_steps(cluster: &Cluster, rendered: &Rendered) -> NextSteps {
    let (config, mut next) = (configuration(rendered).unwrap_or_default(), next_steps(rendered));
    for finding in private_images::missing_logins(cluster, rendered, &config).await {
        next.lines.push(("warning", format!("{}; {}", finding.message, finding.hint.unwrap_or_default())));
    }
    next.lines.extend(roles::renew(cluster).await.map(|why| ("warning", why)));
    next.lines.extend(private_images::relay_failure(cluster, &config).await.map(|why| (NextSteps::FAILED, why)));
    next
}

/// The manifest of a rendered object.
fn body<'a>(rendered: &'a Rendered, namespace: &str, kind: &str, name: &str) -> Option<&'a Value> {
    let mut there = rendered.objects.iter().filter(|object| object.id.namespace.as_deref() == Some(namespace));
    there.find(|object| object.id.kind == kind && object.id.name == name).map(|object| &*object.body)
}

/// A rendered Service. The API server would refuse one that cannot be decoded.
fn service(rendered: &Rendered, namespace: &str, name: &str) -> Option<Service> {
    json::from_value(body(rendered, namespace, "Service", name)?).ok()
}

/// The cluster's nodes, or `None` if any cannot be decoded, so that no value is derived from only some of them.
fn nodes(observed: &Observed) -> Option<Vec<Node>> {
    decode_all(observed.items(NODES)).ok()
}

/// The finding of a check whose objects cannot be decoded.
fn undecodable(check: Check, error: &serde_json::Error) -> Finding {
    check.warn(format!("not checked: the API server's response is not valid: {error}"), "run the check again")
}

/// The fixed address of the bundled registry; none with an external one.
fn address_of(rendered: &Rendered) -> Option<IpAddr> {
    service(rendered, NAMESPACE, SERVICE)?.spec?.cluster_ip?.parse().ok()
}

fn requirements(rendered: &Rendered) -> Requirements {
    if address_of(rendered).is_none() {
        return Requirements::default();
    }
    let may = |verb: &str, group: &str, resource: &str, namespace: Option<&str>| Permission {
        namespace: namespace.map(str::to_owned),
        group: group.into(),
        resource: resource.into(),
        name: None,
        verb: verb.into(),
    };
    let mut permissions =
        vec![may("list", "networking.k8s.io", "servicecidrs", None), may("list", "", "services", None)];
    permissions.extend(["create", "get", "delete"].map(|verb| may(verb, "", "pods", Some(NAMESPACE))));
    let lists = [address::RANGES, address::SERVICES, NODES].map(str::to_owned).into();
    Requirements { lists, permissions, ..Requirements::default() }
}

/// The text of a value, which is empty if the value is unset.
fn text<'a>(values: &'a Values, name: &str) -> &'a str {
    values.get(name).and_then(Value::as_str).unwrap_or_default()
}

/// Whether a value is true.
fn is_on(values: &Values, name: &str) -> bool {
    values.get(name) == Some(&Value::Bool(true))
}

/// `a, b, c, d, e and 3 more`.
fn excerpt(names: &[String]) -> String {
    let more = if names.len() > SHOWN { format!(" and {} more", names.len() - SHOWN) } else { String::new() };
    names[..names.len().min(SHOWN)].join(", ") + &more
}

fn is_folder(text: &str) -> bool {
    text.is_empty() || (text.starts_with('/') && text.len() > 1 && !text.split('/').any(|part| part == ".."))
}

fn sizes(sizes: &Map<String, Value>) -> Result<(), String> {
    strict::read::<BTreeMap<String, Size>>(&sizes.clone().into()).map(drop)
}

/// The fields that show running work, in the status of any kind of this family.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Activity {
    phase: Option<String>,
    live_release: Option<u64>,
    target_release: Option<u64>,
    endpoint: Option<String>,
}

/// Whether an uninstall would interrupt this object, which is assumed if its status cannot be decoded. An App stands
/// for its Builds and Releases, which have a number, so each app counts once. An add-on counts once it has an endpoint.
fn is_running(object: &Value) -> bool {
    let status = json::from_value::<Option<Activity>>(&object["status"]);
    let Ok(status) = status.map(Option::unwrap_or_default) else { return true };
    let is_on_its_way = matches!(status.phase.as_deref(), Some("Building" | "Releasing" | "Deploying"));
    let has_instances = status.live_release.is_some() || status.target_release.is_some();
    object["spec"]["number"].is_null() && (is_on_its_way || has_instances || status.endpoint.is_some())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_app_counts_once_while_anything_of_it_runs() {
        for (spec, status, want) in [
            (json!({}), json!({"phase": "Failed", "liveRelease": 1}), true),
            (json!({}), json!({"phase": "Failed", "targetRelease": 1}), true),
            (json!({}), json!({"phase": "Building"}), true),
            (json!({}), json!({"phase": ["unknown"]}), true),
            (json!({}), Value::Null, false),
            (json!({}), json!({"phase": "Failed", "latestRelease": 1}), false),
            (json!({}), json!({"phase": "Ready", "endpoint": "db-rw.app-shop.svc:5432"}), true),
            (json!({"number": 1}), json!({"phase": "Building"}), false),
            (json!({"number": 1}), json!({"phase": "Live"}), false),
        ] {
            assert_eq!(is_running(&json!({"spec": spec, "status": status})), want, "{spec} {status}");
        }
    }
}
