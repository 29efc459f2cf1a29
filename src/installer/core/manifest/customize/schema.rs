//! What patches need to know about Kubernetes' own kinds: where their pods are, and which lists merge.
//!
//! The merge keys are those that Kustomize knows, so that a patch means the same in both programs.

use bko_base::object::ObjectId;

const BUILT_IN_GROUPS: [&str; 17] = [
    "",
    "admissionregistration.k8s.io",
    "apiextensions.k8s.io",
    "apiregistration.k8s.io",
    "apps",
    "autoscaling",
    "batch",
    "certificates.k8s.io",
    "coordination.k8s.io",
    "discovery.k8s.io",
    "flowcontrol.apiserver.k8s.io",
    "networking.k8s.io",
    "node.k8s.io",
    "policy",
    "rbac.authorization.k8s.io",
    "scheduling.k8s.io",
    "storage.k8s.io",
];

/// How the items of a list are matched with those of a patch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MergeKey {
    /// The items are strings, and the list is a set.
    Item,
    /// By one field.
    Field(&'static str),
    /// By one field, and by a second one that a patch may leave out.
    Fields(&'static str, &'static str),
}

/// The JSON pointer to the mapping with the `metadata` and `spec` of an object's pods.
pub(super) fn pod_pointer(id: &ObjectId) -> Option<&'static str> {
    match (id.group.as_str(), id.kind.as_str()) {
        ("", "Pod") => Some(""),
        ("", "PodTemplate") => Some("/template"),
        ("", "ReplicationController")
        | ("apps", "Deployment" | "ReplicaSet" | "StatefulSet" | "DaemonSet")
        | ("batch", "Job") => Some("/spec/template"),
        ("batch", "CronJob") => Some("/spec/jobTemplate/spec/template"),
        _ => None,
    }
}

/// The merge key of the list at a path without indexes, such as `/spec/ports`. Other lists are replaced.
pub(super) fn merge_key(id: &ObjectId, path: &str) -> Option<MergeKey> {
    if !BUILT_IN_GROUPS.contains(&id.group.as_str()) {
        return None;
    }
    let within_pod = pod_pointer(id).and_then(|pod| path.strip_prefix(pod));
    match (id.kind.as_str(), within_pod.unwrap_or(path)) {
        (_, "/metadata/finalizers") => Some(MergeKey::Item),
        (_, "/metadata/ownerReferences") => Some(MergeKey::Field("uid")),
        ("Service", "/spec/ports") => Some(MergeKey::Fields("port", "protocol")),
        ("ServiceAccount", "/secrets")
        | ("MutatingWebhookConfiguration" | "ValidatingWebhookConfiguration", "/webhooks") => {
            Some(MergeKey::Field("name"))
        }
        _ => pod_spec_merge_key(within_pod?.strip_prefix("/spec/")?),
    }
}

fn pod_spec_merge_key(path: &str) -> Option<MergeKey> {
    let (field, inner) = path.split_once('/').unwrap_or((path, ""));
    let is_container = matches!(field, "containers" | "initContainers" | "ephemeralContainers");
    match (field, inner) {
        (_, "" | "env") if is_container => Some(MergeKey::Field("name")),
        (_, "ports") if is_container => Some(MergeKey::Fields("containerPort", "protocol")),
        (_, "volumeMounts") if is_container => Some(MergeKey::Field("mountPath")),
        (_, "volumeDevices") if is_container => Some(MergeKey::Field("devicePath")),
        ("volumes" | "imagePullSecrets", "") => Some(MergeKey::Field("name")),
        ("hostAliases", "") => Some(MergeKey::Field("ip")),
        ("topologySpreadConstraints", "") => Some(MergeKey::Fields("topologyKey", "whenUnsatisfiable")),
        _ => None,
    }
}
