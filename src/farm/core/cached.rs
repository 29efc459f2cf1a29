//! The fields of a daemon's objects that decisions read, which is all that a server caches of them.
//!
//! In: objects as the API server sends them; other fields are skipped unparsed. Out: small structs. No IO.
//!
//! A whole pod or StatefulSet takes tens of kilobytes. To read a further field, add it here. Lists are boxed slices,
//! which keep no spare room.
#![expect(missing_docs, reason = "they are named as in Kubernetes")]

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer};

pub type CachedSet = Cached<SetSpec, SetStatus>;
pub type CachedService = Cached<ServiceSpec>;
pub type CachedClaim = Cached<ClaimSpec, ClaimStatus>;
pub type CachedPod = Cached<PodSpec, PodStatus>;

/// An object. By default only its metadata is read.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub struct Cached<Spec: Default = IgnoredAny, Status: Default = IgnoredAny> {
    pub metadata: Metadata,
    pub spec: Spec,
    pub status: Status,
}

impl<Spec: Default, Status: Default> AsRef<Metadata> for Cached<Spec, Status> {
    fn as_ref(&self) -> &Metadata {
        &self.metadata
    }
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Metadata {
    pub name: String,
    pub uid: Option<String>,
    pub resource_version: Option<String>,
    pub generation: Option<i64>,
    pub creation_timestamp: Option<Timestamp>,
    pub deletion_timestamp: Option<Timestamp>,
    pub owner_references: Box<[Owner]>,
    pub labels: Labels,
    pub annotations: Annotations,
}

#[derive(Clone, Debug, PartialEq, Deserialize)]
pub struct Owner {
    pub uid: String,
    pub controller: Option<bool>,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
pub struct Labels {
    #[serde(rename = "buildkit-operator.socialgouv.github.io/project-key")]
    pub project_key: Option<String>,
    #[serde(rename = "buildkit-operator.socialgouv.github.io/client-seeds")]
    pub client_seeds: Option<String>,
    #[serde(rename = "controller-revision-hash")]
    pub revision: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub struct Annotations {
    /// Zero if it is missing or no number.
    #[serde(rename = "buildkit-operator.socialgouv.github.io/gate-epoch", deserialize_with = "number_or_zero")]
    pub gate_epoch: i64,
    #[serde(rename = "buildkit-operator.socialgouv.github.io/template-hash")]
    pub template_hash: Option<String>,
    #[serde(rename = "buildkit-operator.socialgouv.github.io/roll-held-since")]
    pub roll_held_since: Option<String>,
    #[serde(rename = "buildkit-operator.socialgouv.github.io/certificates")]
    pub certificates: Option<String>,
    #[serde(rename = "buildkit-operator.socialgouv.github.io/safeguards")]
    pub safeguards: Option<String>,
    #[serde(rename = "buildkit-operator.socialgouv.github.io/prepared-by")]
    pub prepared_by: Option<String>,
    #[serde(rename = "buildkit-operator.socialgouv.github.io/serving-pod")]
    pub serving_pod: Option<String>,
    /// The node for which a claim's volume was made.
    #[serde(rename = "volume.kubernetes.io/selected-node")]
    pub selected_node: Option<String>,
}

fn number_or_zero<'de, D: Deserializer<'de>>(text: D) -> Result<i64, D::Error> {
    Ok(String::deserialize(text)?.parse().unwrap_or(0))
}

/// A condition of a pod or a claim.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Condition {
    #[serde(rename = "type")]
    pub type_: String,
    pub status: String,
    pub reason: Option<String>,
    pub message: Option<String>,
    pub last_transition_time: Option<Timestamp>,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
pub struct Conditions(Box<[Condition]>);

impl Conditions {
    pub fn get(&self, type_: &str) -> Option<&Condition> {
        self.0.iter().find(|condition| condition.type_ == type_)
    }

    /// The condition of this type, if it is true.
    pub fn holding(&self, type_: &str) -> Option<&Condition> {
        self.get(type_).filter(|condition| condition.status == "True")
    }
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SetSpec {
    replicas: Option<i32>,
    volume_claim_templates: Option<IgnoredAny>,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct SetStatus {
    pub observed_generation: Option<i64>,
    pub ready_replicas: i32,
    pub update_revision: Option<String>,
}

impl CachedSet {
    pub fn asks_for_pod(&self) -> bool {
        self.spec.replicas.unwrap_or(1) > 0
    }

    pub fn has_claim(&self) -> bool {
        self.spec.volume_claim_templates.is_some()
    }
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub struct ServiceSpec {
    #[serde(rename = "type")]
    pub type_: Option<String>,
    pub selector: Selector,
    pub ports: Box<[ServicePort]>,
}

#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ServicePort {
    pub target_port: Option<IntOrString>,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
pub struct Selector {
    #[serde(rename = "buildkit-operator.socialgouv.github.io/gate")]
    pub gate: Option<IgnoredAny>,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ClaimSpec {
    pub volume_name: Option<String>,
    pub resources: ClaimResources,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub struct ClaimResources {
    pub requests: Storage,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
pub struct Storage {
    pub storage: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub struct ClaimStatus {
    pub phase: String,
    pub capacity: Storage,
    pub conditions: Conditions,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct PodSpec {
    pub node_name: Option<String>,
    pub init_containers: Box<[Named]>,
    pub containers: Box<[Container]>,
    pub automount_service_account_token: Option<bool>,
    pub host_users: Option<bool>,
    pub runtime_class_name: Option<String>,
    pub security_context: SecurityContext,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub struct Named {
    pub name: String,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Container {
    pub env_from: Box<[EnvFrom]>,
}

#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct EnvFrom {
    pub secret_ref: Option<Named>,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SecurityContext {
    pub run_as_user: Option<i64>,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct PodStatus {
    pub phase: String,
    pub reason: Option<String>,
    pub message: Option<String>,
    #[serde(rename = "podIP")]
    pub pod_ip: Option<String>,
    pub conditions: Conditions,
    pub init_container_statuses: Box<[ContainerStatus]>,
    pub container_statuses: Box<[ContainerStatus]>,
}

impl PodStatus {
    /// Init containers first.
    pub(crate) fn all_containers(&self) -> impl Iterator<Item = &ContainerStatus> {
        self.init_container_statuses.iter().chain(&self.container_statuses)
    }

    /// Why the scheduler has found no node.
    pub fn unscheduled(&self) -> Option<&str> {
        self.conditions.get("PodScheduled").filter(|condition| condition.status == "False")?.message.as_deref()
    }
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ContainerStatus {
    pub name: String,
    pub restart_count: i32,
    pub state: ContainerState,
    pub last_state: ContainerState,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
pub struct ContainerState {
    pub waiting: Option<Box<Waiting>>,
    pub running: Option<IgnoredAny>,
    pub terminated: Option<Box<Terminated>>,
}

#[derive(Clone, Debug, PartialEq, Deserialize)]
pub struct Waiting {
    pub reason: Option<String>,
    pub message: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Terminated {
    #[serde(rename = "containerID")]
    pub container_id: Option<String>,
    pub exit_code: i32,
    pub reason: Option<String>,
    pub message: Option<String>,
    pub started_at: Option<Timestamp>,
    pub finished_at: Option<Timestamp>,
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::build::{GATE_EPOCH, PROJECT_KEY, ROLL_HELD_SINCE, TEMPLATE_HASH, trust};
    use crate::{recycle, safeguards};

    #[test]
    fn labels_and_annotations_are_read_under_the_names_that_they_are_written_with() {
        let sent = json!({
            "labels": {PROJECT_KEY: "a", trust::SEEDS: "b", "other": "x"},
            "annotations": {TEMPLATE_HASH: "c", ROLL_HELD_SINCE: "d", recycle::CERTIFICATES: "e",
                safeguards::ANNOTATION: "f", GATE_EPOCH: "no number"},
        });
        let Metadata { labels, annotations, .. } = bko_base::json::from_value(&sent).unwrap();
        let Annotations { gate_epoch, template_hash, roll_held_since, certificates, safeguards, .. } = annotations;
        let read = [labels.project_key, labels.client_seeds, template_hash, roll_held_since, certificates, safeguards];
        assert_eq!((read.map(Option::unwrap).concat().as_str(), gate_epoch), ("abcdef", 0));
    }
}
