//! What the farm reads of a daemon's StatefulSet, Service and claim.
//!
//! In: those objects, as protobuf or whole. Out: the same with few fields. No IO.
//!
//! The tags are those of `generated.proto` in `k8s.io/api` and `k8s.io/apimachinery`. To read another
//! field from the caches, add it to the message, its conversion and `cut`.

use std::collections::BTreeMap;

use bko_farm_core::names::GROUP;
use jiff::Timestamp;
use k8s_openapi::api::apps::v1 as apps;
use k8s_openapi::api::core::v1 as corev1;
use k8s_openapi::apimachinery::pkg::api::resource;
use k8s_openapi::apimachinery::pkg::apis::meta::v1 as meta;
use prost::Message;

use super::{Listed, given};

#[derive(Message)]
struct ObjectMeta {
    #[prost(string, optional, tag = "1")]
    name: Option<String>,
    #[prost(string, optional, tag = "3")]
    namespace: Option<String>,
    #[prost(string, optional, tag = "5")]
    uid: Option<String>,
    #[prost(string, optional, tag = "6")]
    resource_version: Option<String>,
    #[prost(int64, tag = "7")]
    generation: i64,
    #[prost(message, optional, tag = "8")]
    creation_timestamp: Option<Time>,
    #[prost(message, optional, tag = "9")]
    deletion_timestamp: Option<Time>,
    #[prost(btree_map = "string, string", tag = "11")]
    labels: BTreeMap<String, String>,
    // Kubernetes does not check that free text is UTF-8, and one bad object must not fail a list.
    #[prost(btree_map = "string, bytes", tag = "12")]
    annotations: BTreeMap<String, Vec<u8>>,
    #[prost(message, repeated, tag = "13")]
    owner_references: Vec<OwnerReference>,
}

#[derive(Message)]
struct Time {
    #[prost(int64, tag = "1")]
    seconds: i64,
}

#[derive(Message)]
struct OwnerReference {
    #[prost(string, tag = "4")]
    uid: String,
    #[prost(bool, optional, tag = "6")]
    controller: Option<bool>,
}

impl From<ObjectMeta> for meta::ObjectMeta {
    fn from(sent: ObjectMeta) -> Self {
        let owner = |OwnerReference { uid, controller }| meta::OwnerReference { uid, controller, ..Default::default() };
        Self {
            name: sent.name,
            namespace: sent.namespace,
            uid: sent.uid,
            resource_version: sent.resource_version,
            generation: given(sent.generation),
            creation_timestamp: time(sent.creation_timestamp),
            deletion_timestamp: time(sent.deletion_timestamp),
            labels: given(sent.labels),
            annotations: given(sent.annotations.into_iter().map(|(name, value)| (name, text(&value))).collect()),
            owner_references: given(sent.owner_references.into_iter().map(owner).collect()),
            ..Self::default()
        }
    }
}

fn text(sent: &[u8]) -> String {
    String::from_utf8_lossy(sent).into_owned()
}

fn time(sent: Option<Time>) -> Option<meta::Time> {
    Timestamp::from_second(given(sent?.seconds)?).ok().map(meta::Time)
}

/// The labels or annotations of our own API group.
fn ours(all: Option<BTreeMap<String, String>>) -> Option<BTreeMap<String, String>> {
    let mut all = all?;
    all.retain(|name, _| name.starts_with(GROUP));
    given(all)
}

fn cut_metadata(metadata: &mut meta::ObjectMeta) {
    (metadata.labels, metadata.annotations) = (ours(metadata.labels.take()), ours(metadata.annotations.take()));
    (metadata.generate_name, metadata.self_link, metadata.finalizers) = (None, None, None);
    (metadata.deletion_grace_period_seconds, metadata.managed_fields) = (None, None);
    for owner in metadata.owner_references.iter_mut().flatten() {
        let (uid, controller) = (std::mem::take(&mut owner.uid), owner.controller);
        *owner = meta::OwnerReference { uid, controller, ..Default::default() };
    }
}

/// An object as it is sent.
#[derive(Message)]
#[prost(skip_debug)]
pub struct Object<Spec: Message + Default, Status: Message + Default> {
    #[prost(message, required, tag = "1")]
    metadata: ObjectMeta,
    #[prost(message, optional, tag = "2")]
    spec: Option<Spec>,
    #[prost(message, optional, tag = "3")]
    status: Option<Status>,
}

/// Of the claim templates it only matters whether there is one.
#[derive(Message)]
pub struct StatefulSetSpec {
    #[prost(int32, optional, tag = "1")]
    replicas: Option<i32>,
    #[prost(message, repeated, tag = "4")]
    volume_claim_templates: Vec<()>,
}

/// What tells whether a daemon runs in its current revision.
#[derive(Message)]
pub struct StatefulSetStatus {
    #[prost(int64, tag = "1")]
    observed_generation: i64,
    #[prost(int32, tag = "2")]
    replicas: i32,
    #[prost(int32, tag = "3")]
    ready_replicas: i32,
    #[prost(string, tag = "7")]
    update_revision: String,
}

impl Listed for apps::StatefulSet {
    type Wire = Object<StatefulSetSpec, StatefulSetStatus>;

    fn cut(&mut self) {
        cut_metadata(&mut self.metadata);
        self.spec = self.spec.take().map(|spec| apps::StatefulSetSpec {
            replicas: spec.replicas,
            volume_claim_templates: spec.volume_claim_templates.map(|_| Vec::new()),
            ..Default::default()
        });
        self.status = self.status.take().map(|status| apps::StatefulSetStatus {
            observed_generation: status.observed_generation,
            replicas: status.replicas,
            ready_replicas: status.ready_replicas,
            update_revision: status.update_revision,
            ..Default::default()
        });
    }
}

impl From<Object<StatefulSetSpec, StatefulSetStatus>> for apps::StatefulSet {
    fn from(sent: Object<StatefulSetSpec, StatefulSetStatus>) -> Self {
        let spec = sent.spec.map(|spec| apps::StatefulSetSpec {
            replicas: spec.replicas,
            volume_claim_templates: given(spec.volume_claim_templates).map(|_| Vec::new()),
            ..Default::default()
        });
        let status = sent.status.map(|status| apps::StatefulSetStatus {
            observed_generation: given(status.observed_generation),
            replicas: status.replicas,
            ready_replicas: given(status.ready_replicas),
            update_revision: given(status.update_revision),
            ..Default::default()
        });
        Self { metadata: sent.metadata.into(), spec, status }
    }
}

/// What tells whether a Service is shut, or is an old load balancer.
#[derive(Message)]
pub struct ServiceSpec {
    #[prost(btree_map = "string, string", tag = "2")]
    selector: BTreeMap<String, String>,
    #[prost(string, tag = "4")]
    type_: String,
}

impl Listed for corev1::Service {
    type Wire = Object<ServiceSpec, ()>;

    fn cut(&mut self) {
        cut_metadata(&mut self.metadata);
        self.spec = self.spec.take().map(|spec| corev1::ServiceSpec {
            selector: ours(spec.selector),
            type_: spec.type_,
            ..Default::default()
        });
        self.status = None;
    }
}

impl From<Object<ServiceSpec, ()>> for corev1::Service {
    fn from(sent: Object<ServiceSpec, ()>) -> Self {
        let spec = sent.spec.map(|spec| corev1::ServiceSpec {
            selector: given(spec.selector),
            type_: given(spec.type_),
            ..Default::default()
        });
        Self { metadata: sent.metadata.into(), spec, status: None }
    }
}

/// How much a claim asks for.
#[derive(Message)]
pub struct ClaimSpec {
    #[prost(message, required, tag = "2")]
    resources: Resources,
}

#[derive(Message)]
struct Resources {
    #[prost(btree_map = "string, message", tag = "2")]
    requests: BTreeMap<String, Quantity>,
}

#[derive(PartialEq, Message)]
struct Quantity {
    #[prost(string, tag = "1")]
    text: String,
}

/// How much a claim has, and how far it has grown.
#[derive(Message)]
pub struct ClaimStatus {
    #[prost(string, tag = "1")]
    phase: String,
    #[prost(btree_map = "string, message", tag = "3")]
    capacity: BTreeMap<String, Quantity>,
    #[prost(message, repeated, tag = "4")]
    conditions: Vec<ClaimCondition>,
}

#[derive(Message)]
struct ClaimCondition {
    #[prost(string, tag = "1")]
    type_: String,
    #[prost(string, tag = "2")]
    status: String,
    #[prost(message, optional, tag = "4")]
    last_transition_time: Option<Time>,
    #[prost(bytes, tag = "6")]
    message: Vec<u8>,
}

impl Listed for corev1::PersistentVolumeClaim {
    type Wire = Object<ClaimSpec, ClaimStatus>;

    fn cut(&mut self) {
        cut_metadata(&mut self.metadata);
        self.spec = self.spec.take().map(|spec| asking(spec.resources.and_then(|resources| resources.requests)));
        self.status = self.status.take().map(|mut status| {
            for condition in status.conditions.iter_mut().flatten() {
                (condition.last_probe_time, condition.reason) = (None, None);
            }
            let corev1::PersistentVolumeClaimStatus { phase, capacity, conditions, .. } = status;
            corev1::PersistentVolumeClaimStatus { phase, capacity, conditions, ..Default::default() }
        });
    }
}

impl From<Object<ClaimSpec, ClaimStatus>> for corev1::PersistentVolumeClaim {
    fn from(sent: Object<ClaimSpec, ClaimStatus>) -> Self {
        let condition = |sent: ClaimCondition| corev1::PersistentVolumeClaimCondition {
            type_: sent.type_,
            status: sent.status,
            last_transition_time: time(sent.last_transition_time),
            message: given(text(&sent.message)),
            ..Default::default()
        };
        let status = sent.status.map(|status| corev1::PersistentVolumeClaimStatus {
            phase: given(status.phase),
            capacity: quantities(status.capacity),
            conditions: given(status.conditions.into_iter().map(condition).collect()),
            ..Default::default()
        });
        let spec = sent.spec.map(|spec| asking(quantities(spec.resources.requests)));
        Self { metadata: sent.metadata.into(), spec, status }
    }
}

fn asking(requests: Option<BTreeMap<String, resource::Quantity>>) -> corev1::PersistentVolumeClaimSpec {
    let resources = Some(corev1::VolumeResourceRequirements { requests, ..Default::default() });
    corev1::PersistentVolumeClaimSpec { resources, ..Default::default() }
}

fn quantities(sent: BTreeMap<String, Quantity>) -> Option<BTreeMap<String, resource::Quantity>> {
    given(sent.into_iter().map(|(name, quantity)| (name, resource::Quantity(quantity.text))).collect())
}
