//! Whether a node can pull from the registry, told by how a pull of an image that nobody has fails.
//!
//! Only the registry refuses it for want of a right. A node that hears this has found the name and the
//! address, has believed the certificate, and has asked for a token. In: pods. Out: findings. IO: none.

use std::collections::BTreeMap;

use bko_apps_core::config::REGISTRY;
use bko_base::json;
use bko_core::preflight::{Check, Finding};
use bko_workload::{owner, parts};
use k8s_openapi::api::core::v1::{Pod, PodSpec, Toleration};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::Value;

use super::{SERVICE, excerpt};

/// Whether each node reaches the registry.
pub(crate) const PULL: Check = Check::new(400, "registry-pull");

/// What came of a pull.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Outcome {
    /// The registry refused it.
    Reached,
    /// The runtime did not read what the DaemonSet wrote.
    Untold,
    /// It failed on the way.
    Failed,
    /// The node did not try, or did not tell.
    Unknown,
}

/// The pod that attempts a pull on a node. The registry's Service owns the pod, so a leftover blocks no uninstall.
pub(super) fn pod(node: &str, service_uid: &str) -> Pod {
    let metadata = ObjectMeta {
        generate_name: Some("pull-check-".into()),
        labels: Some(parts::string_map(&[("app.kubernetes.io/name", "bko-apps-pull-check")])),
        owner_references: Some(vec![owner::reference("v1", "Service", SERVICE, service_uid)]),
        ..ObjectMeta::default()
    };
    let resources = parts::resources(&[("cpu", "1m"), ("memory", "16Mi")], &[("memory", "16Mi")]);
    let mut container = parts::restricted_container("pull", &format!("{REGISTRY}/probe/none:latest"), &resources);
    container.image_pull_policy = Some("Always".into());
    let spec = PodSpec {
        node_name: Some(node.into()),
        restart_policy: Some("Never".into()),
        active_deadline_seconds: Some(300),
        termination_grace_period_seconds: Some(0),
        tolerations: Some(vec![Toleration { operator: Some("Exists".into()), ..Toleration::default() }]),
        ..parts::restricted_pod(65532, None, vec![container])
    };
    Pod { metadata, spec: Some(spec), status: None }
}

/// The outcome of the pull of a pod that is given as JSON, with the kubelet's message. `None` until the node has tried.
pub fn outcome(pod: &Value) -> Option<(Outcome, String)> {
    json::from_value(pod).map_or_else(|error| Some((Outcome::Unknown, error.to_string())), outcome_of)
}

/// The outcome of a pod's pull, with the kubelet's message. `None` until the node has tried.
pub(super) fn outcome_of(pod: Pod) -> Option<(Outcome, String)> {
    let status = pod.status?;
    if status.phase.as_deref() == Some("Failed") {
        return Some((Outcome::Unknown, status.message.unwrap_or_else(|| "the test pod failed".into())));
    }
    let waiting = status.container_statuses?.into_iter().next()?.state?.waiting?;
    let message = waiting.message?;
    match waiting.reason?.as_str() {
        "ErrImagePull" | "RegistryUnavailable" => {}
        // Kubelets before 1.32 do not repeat the cause while they back off.
        "ImagePullBackOff" if message.contains("ErrImagePull") => {}
        _ => return None,
    }
    let lower = message.to_lowercase();
    let says = |words: &[&str]| words.iter().any(|word| lower.contains(word));
    let outcome = if says(&["lookup ", "no such host", "x509"]) {
        Outcome::Untold
    } else if says(&["dial tcp", "proxyconnect"]) {
        Outcome::Failed
    } else if says(&["unauthorized", "insufficient_scope", "authorization failed", "authentication required"])
        || says(&["access denied", "resource is denied", "invalid username/password", "manifest unknown"])
    {
        Outcome::Reached
    } else {
        Outcome::Failed
    };
    Some((outcome, message))
}

/// One finding for each outcome, with the words of its first node.
pub fn findings(nodes: &BTreeMap<String, (Outcome, String)>) -> Vec<Finding> {
    let finding = |outcome| {
        let these: Vec<_> = nodes.iter().filter(|(_, (of, _))| *of == outcome).collect();
        let (first, (_, why)) = these.first()?;
        let names = Vec::from_iter(these.iter().map(|(name, _)| name.to_string()));
        let names = format!("node{} {}", if these.len() > 1 { "s" } else { "" }, excerpt(&names));
        let why = if these.len() > 1 { format!("{first}: {why}") } else { why.clone() };
        Some(match outcome {
            Outcome::Reached => PULL.ok(format!("{names} can pull from {REGISTRY}")),
            Outcome::Untold => PULL.fail(
                format!("{names} cannot resolve or trust {REGISTRY}: {why}"),
                "containerd's `config_path` must be set to the folder of apps.nodes.containerdPath, CRI-O needs \
                     apps.nodes.hostsEntry=true, and the DaemonSet must be ready there: `kubectl -n bko-apps-nodes \
                     get pods -o wide`",
            ),
            Outcome::Failed => PULL.fail(
                format!("{names} cannot pull from {REGISTRY}: {why}"),
                "the registry must be ready (`kubectl -n bko-apps get pods`), and a node must reach \
                 apps.registry.clusterIP on ports 5000 and 5001, without a proxy",
            ),
            Outcome::Unknown => PULL.warn(format!("not checked on {names}: {why}"), "fix that, and check again"),
        })
    };
    [Outcome::Reached, Outcome::Untold, Outcome::Failed, Outcome::Unknown].into_iter().filter_map(finding).collect()
}
