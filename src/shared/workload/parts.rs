//! Constructors for the small parts of Kubernetes objects: metadata, variables, volumes, containers and network rules.
//!
//! In: names and amounts. Out: values of `k8s_openapi`, in which all other fields are unset. IO: none.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{
    Capabilities, Container, EmptyDirVolumeSource, EnvVar, EnvVarSource, LocalObjectReference,
    PersistentVolumeClaimSpec, PersistentVolumeClaimVolumeSource, PodSecurityContext, PodSpec, ResourceRequirements,
    SeccompProfile, SecretKeySelector, SecretVolumeSource, SecurityContext, Volume, VolumeMount,
    VolumeResourceRequirements,
};
use k8s_openapi::api::networking::v1::{NetworkPolicyPeer, NetworkPolicyPort};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

/// An owned list, such as a command.
pub fn strings(items: &[&str]) -> Vec<String> {
    items.iter().map(|item| (*item).to_owned()).collect()
}

/// An owned map, such as labels or annotations.
pub fn string_map(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
}

/// Amounts by the name of their resource, such as `("memory", "2Gi")`.
pub fn quantities(pairs: &[(&str, &str)]) -> BTreeMap<String, Quantity> {
    pairs.iter().map(|(name, amount)| ((*name).to_owned(), Quantity((*amount).to_owned()))).collect()
}

/// The metadata of an object in a namespace.
pub fn metadata(namespace: &str, name: &str, labels: &[(&str, &str)]) -> ObjectMeta {
    let labels = (!labels.is_empty()).then(|| string_map(labels));
    ObjectMeta { name: Some(name.into()), namespace: Some(namespace.into()), labels, ..ObjectMeta::default() }
}

/// A selector of the objects that have all these labels. Without labels it selects everything.
pub fn selector(labels: &[(&str, &str)]) -> LabelSelector {
    LabelSelector { match_labels: (!labels.is_empty()).then(|| string_map(labels)), match_expressions: None }
}

/// An environment variable. The kubelet expands `$(NAME)` in its value.
pub fn variable(name: &str, value: impl ToString) -> EnvVar {
    EnvVar { name: name.into(), value: Some(value.to_string()), value_from: None }
}

/// An environment variable whose value is a key of a Secret.
pub fn secret_variable(name: &str, secret: &str, key: &str) -> EnvVar {
    let reference = SecretKeySelector { name: secret.into(), key: key.into(), optional: None };
    let source = EnvVarSource { secret_key_ref: Some(reference), ..EnvVarSource::default() };
    EnvVar { name: name.into(), value: None, value_from: Some(source) }
}

/// A writable mount of a volume.
pub fn mount(volume: &str, path: &str) -> VolumeMount {
    VolumeMount { name: volume.into(), mount_path: path.into(), ..VolumeMount::default() }
}

/// A read-only mount of a volume.
pub fn read_only_mount(volume: &str, path: &str) -> VolumeMount {
    VolumeMount { read_only: Some(true), ..mount(volume, path) }
}

/// A volume on the node's disk that lasts as long as its pod.
pub fn empty_dir(name: &str, size_limit: Option<&str>) -> Volume {
    let size_limit = size_limit.map(|limit| Quantity(limit.into()));
    let source = EmptyDirVolumeSource { size_limit, ..EmptyDirVolumeSource::default() };
    Volume { name: name.into(), empty_dir: Some(source), ..Volume::default() }
}

/// A volume with a file for each key of a Secret.
pub fn secret_volume(name: &str, secret: &str) -> Volume {
    let source = SecretVolumeSource { secret_name: Some(secret.into()), ..SecretVolumeSource::default() };
    Volume { name: name.into(), secret: Some(source), ..Volume::default() }
}

/// The volume of a persistent volume claim.
pub fn claim_volume(name: &str, claim: &str) -> Volume {
    let source = PersistentVolumeClaimVolumeSource { claim_name: claim.into(), read_only: None };
    Volume { name: name.into(), persistent_volume_claim: Some(source), ..Volume::default() }
}

/// The spec of a claim that one node mounts at a time. Without a storage class it gets the cluster's default.
pub fn claim_spec(size: &str, storage_class: Option<&str>) -> PersistentVolumeClaimSpec {
    PersistentVolumeClaimSpec {
        access_modes: Some(strings(&["ReadWriteOnce"])),
        storage_class_name: storage_class.map(str::to_owned),
        resources: Some(VolumeResourceRequirements { requests: Some(quantities(&[("storage", size)])), limits: None }),
        ..PersistentVolumeClaimSpec::default()
    }
}

/// The requests and limits of a container.
pub fn resources(requests: &[(&str, &str)], limits: &[(&str, &str)]) -> ResourceRequirements {
    let [requests, limits] = [requests, limits].map(|pairs| (!pairs.is_empty()).then(|| quantities(pairs)));
    ResourceRequirements { requests, limits, claims: None }
}

/// The value of a pod's `imagePullSecrets`.
pub fn pull_secrets(names: &[String]) -> Vec<LocalObjectReference> {
    names.iter().map(|name| LocalObjectReference { name: name.clone() }).collect()
}

/// A container without capabilities, whose root file system is read-only.
pub fn restricted_container(name: &str, image: &str, resources: &ResourceRequirements) -> Container {
    let security = SecurityContext {
        allow_privilege_escalation: Some(false),
        read_only_root_filesystem: Some(true),
        capabilities: Some(Capabilities { add: None, drop: Some(strings(&["ALL"])) }),
        ..SecurityContext::default()
    };
    Container {
        name: name.into(),
        image: Some(image.into()),
        image_pull_policy: Some("IfNotPresent".into()),
        resources: Some(resources.clone()),
        security_context: Some(security),
        ..Container::default()
    }
}

/// A pod that runs as this user and the group of the same number, and has no token for the API server.
/// The kubelet gives the pod's volumes to `fs_group`.
pub fn restricted_pod(user: i64, fs_group: Option<i64>, containers: Vec<Container>) -> PodSpec {
    let security = PodSecurityContext {
        run_as_non_root: Some(true),
        run_as_user: Some(user),
        run_as_group: Some(user),
        fs_group,
        seccomp_profile: Some(SeccompProfile { type_: "RuntimeDefault".into(), localhost_profile: None }),
        ..PodSecurityContext::default()
    };
    PodSpec {
        automount_service_account_token: Some(false),
        enable_service_links: Some(false),
        security_context: Some(security),
        containers,
        ..PodSpec::default()
    }
}

/// A TCP port in a rule of a network policy.
pub fn tcp_port(port: u16) -> NetworkPolicyPort {
    NetworkPolicyPort { port: Some(IntOrString::Int(port.into())), protocol: Some("TCP".into()), end_port: None }
}

/// The pods with these labels, in a rule of a network policy. Without a namespace they are in the policy's own.
pub fn peer(namespace: Option<&str>, labels: &[(&str, &str)]) -> NetworkPolicyPeer {
    let namespace_selector = namespace.map(|name| selector(&[("kubernetes.io/metadata.name", name)]));
    NetworkPolicyPeer { namespace_selector, pod_selector: Some(selector(labels)), ip_block: None }
}
