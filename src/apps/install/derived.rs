//! The values of apps that are read from the cluster, and whether the nodes' folder is that of their distribution.
//!
//! In: nodes, Services and ServiceCIDRs. Out: defaults, and a finding. IO: none.

use bko_apps_core::config::NAMESPACE;
use bko_base::json;
use bko_base::object::Live;
use bko_core::derive::{Derivation, NODES};
use bko_core::distribution::{Distribution, has_kube_router};
use bko_core::manifest::Rendered;
use bko_core::preflight::requirements::Observed;
use bko_core::preflight::{Check, Finding};
use bko_core::profile::Values;
use bko_workload::node_fields::{runs_crio, runs_windows};
use k8s_openapi::api::core::v1::Volume;
use serde_json::Value;

use super::{SERVICE, address, nodes};

/// Whether the nodes' containerd reads the folder that tells it of the registry.
const FOLDER: Check = Check::new(166, "node-folder");

const CONTAINERD_PATH: &str = "apps.nodes.containerdPath";
const CLUSTER_IP: &str = "apps.registry.clusterIP";
pub(super) const LOG_STORE: &str = "apps.logs.enabled";

/// Name and namespace of the DaemonSet that writes there.
const WRITER: &str = "bko-apps-nodes";

/// In the order in which they are read.
pub(super) const DERIVATIONS: &[Derivation] = &[
    Derivation::new(CONTAINERD_PATH, &[NODES], |_, observed| folder(observed).map(|(_, folder)| folder.into())),
    // These nodes have no CRI-O, and Talos lets nobody make its folder.
    Derivation::new("apps.nodes.crioPath", &[NODES], |_, observed| folder(observed).map(|_| "".into())),
    Derivation::new("apps.nodes.hostsEntry", &[NODES], |_, observed| {
        nodes(observed)?.iter().any(runs_crio).then_some(true.into())
    }),
    Derivation::new(CLUSTER_IP, &[address::RANGES, address::SERVICES], |values, observed| {
        let (_, declared) = values.iter().find(|(name, _)| *name == CLUSTER_IP)?;
        let free = address::choose(declared.spec.default.as_str()?.parse().ok()?, observed)?;
        Some(free.to_string().into())
    }),
    super::host_ports::NODE,
    super::host_ports::ADDRESS,
    super::builds::MEMORY,
    super::builds::ADDRESSES,
    super::disks::STORAGE,
    super::disks::SOCKET,
    // Only a new installation on one server gets the log store, so an upgrade claims no memory or disk for it.
    Derivation::new(LOG_STORE, &[NODES], |values, _| suits_log_store(values).then_some(true.into())),
    // An upgrade does not read it, since that would stop a Garage that has buckets.
    Derivation::new("apps.buckets.startOnFirstUse", &[NODES], |values, _| {
        super::is_on(values, "edge.hostPorts").then_some(true.into())
    }),
    // An upgrade may read it, since running instances get the wait only with their next release.
    Derivation::new("apps.policyWaitSeconds", &[NODES], |values, observed| {
        let can_pull = super::private_images::projects_can_pull(values);
        (can_pull && has_kube_router(observed.items(NODES))).then_some(30.into())
    })
    .late(),
];

/// Whether a new installation with these values gets the log store by default.
pub(super) fn suits_log_store(values: &Values) -> bool {
    super::is_on(values, "edge.hostPorts") && super::is_on(values, "apps.drains.enabled")
}

/// The folder of the nodes' distribution, if all that run Linux have the same.
fn folder(observed: &Observed) -> Option<(Distribution, String)> {
    let all = observed.items(NODES).iter().zip(nodes(observed)?);
    let linux = all.filter(|(_, node)| !runs_windows(node)).map(|(manifest, _)| manifest);
    let mut folders = linux.map(|node| Distribution::of(node).and_then(|it| Some((it, it.registry_folder(node)?))));
    let first = folders.next()??;
    folders.all(|other| other.as_ref() == Some(&first)).then_some(first)
}

/// Judges the folder. Another one is no failure, since containerd can be told to read any.
pub(super) fn node_folder(rendered: &Rendered, observed: &Observed) -> Option<Finding> {
    let daemon_set = super::body(rendered, WRITER, "DaemonSet", WRITER)?;
    let volumes: Vec<Volume> = json::from_value(&daemon_set["spec"]["template"]["spec"]["volumes"]).ok()?;
    let ours = volumes.into_iter().find(|volume| volume.name == "containerd")?.host_path?.path;
    let (distribution, theirs) = folder(observed)?;
    let is_registry = |it: &Value| Live(it).namespace() == Some(NAMESPACE) && Live(it).name() == Some(SERVICE);
    Some(match distribution {
        // Once there is a registry, a pull shows it.
        Distribution::K0s if observed.items(address::SERVICES).iter().any(is_registry) => return None,
        Distribution::K0s => FOLDER.warn(
            format!(
                "the containerd of k0s reads {ours} only if a drop-in configures it, and no app can start without that"
            ),
            "add the drop-in of docs/operate/distributions.md#k0s on each worker, if it is missing",
        ),
        _ if ours.trim_end_matches('/') == theirs => {
            FOLDER.ok(format!("the containerd of {distribution} reads {ours}"))
        }
        _ => FOLDER.warn(
            format!("the containerd of {distribution} reads {theirs}, but the registry is configured in {ours}"),
            format!("unless you have changed its config_path: --set {CONTAINERD_PATH}={theirs}"),
        ),
    })
}
