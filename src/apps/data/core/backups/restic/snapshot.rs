//! Lets a backup read a CSI snapshot of a volume, so that all its files are saved as of one instant.
//!
//! In: a claim, the cluster's snapshot classes, and the Job that reads the volume. Out: a VolumeSnapshot, which has the
//! Job's name and is deleted with it, and a pod's volume that is made from it. IO: none.

use bko_apps_core::quantity::millis;
use bko_base::json;
use bko_base::object::Live;
use bko_workload::fields::MetadataExt as _;
use bko_workload::parts::claim_spec;
use jiff::SignedDuration;
use k8s_openapi::api::core::v1::{
    EphemeralVolumeSource, PersistentVolumeClaim, PersistentVolumeClaimTemplate, TypedLocalObjectReference, Volume,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::Deserialize;

use super::pass::ResticPass;
use super::site::{Site, capacity};
use crate::jobs::pod::owned_by;
use crate::jobs::state::ObservedJob;

/// How long a snapshot and the disk that is made from it may take.
pub(super) const TIMEOUT: SignedDuration = SignedDuration::from_hours(1);
/// How long a snapshot that shows an error may take.
const ERROR_TIMEOUT: SignedDuration = SignedDuration::from_mins(2);
const GROUP: &str = "snapshot.storage.k8s.io";
const KIND: &str = "VolumeSnapshot";
/// The annotation of a claim that names the driver of its disk.
const PROVISIONER: &str = "volume.kubernetes.io/storage-provisioner";
const DEFAULT_CLASS: &str = "snapshot.storage.kubernetes.io/is-default-class";

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct VolumeSnapshotClass {
    metadata: ObjectMeta,
    driver: String,
    deletion_policy: String,
}

/// The name of a class that can snapshot the claim and deletes the snapshot again. `None` also if no copy fits the
/// project's quota.
pub(super) fn class(site: &Site, claim: &PersistentVolumeClaim) -> Option<String> {
    let driver = claim.metadata.annotation(PROVISIONER)?;
    let fits = |resource: &str, needed: i128| site.quota_left(resource).is_none_or(|left| left >= needed);
    if !fits("requests.storage", millis(capacity(claim)?)?) || !fits("persistentvolumeclaims", 1000) {
        return None;
    }
    let classes = site.snapshot_classes.iter().filter_map(|class| json::from_value::<VolumeSnapshotClass>(class).ok());
    let usable = classes.filter(|class| class.driver == driver && class.deletion_policy == "Delete");
    usable.min_by_key(|class| class.metadata.annotation(DEFAULT_CLASS) != Some("true"))?.metadata.name
}

/// Creates the snapshot that a Job waits for. Returns false if the Job should be replaced by one that reads the claim.
pub(super) fn ensure(pass: &mut ResticPass<'_>, reader: &ObservedJob<'_>) -> bool {
    if reader.has_started() {
        return true;
    }
    let Some(site) = pass.site() else { return true };
    if let Some(snapshot) = site.snapshots.iter().find(|it| Live(it).name() == Some(reader.job.metadata.name())) {
        let timeout = if snapshot["status"]["error"].is_null() { TIMEOUT } else { ERROR_TIMEOUT };
        return reader.age() < timeout;
    }
    let Some(class) = pass.method.observed.claim.as_ref().and_then(|claim| class(site, claim)) else { return false };
    let snapshot = serde_json::json!({
        "apiVersion": format!("{GROUP}/v1"), "kind": KIND, "metadata": owned_by(reader.job),
        "spec": {"volumeSnapshotClassName": class, "source": {"persistentVolumeClaimName": pass.source.claim()}},
    });
    pass.create(&snapshot);
    true
}

/// Whether the storage has taken the snapshot of a Job, which may be long before a disk can be made from it.
pub(super) fn is_taken(pass: &mut ResticPass<'_>, reader: &ObservedJob<'_>) -> bool {
    if reader.has_started() {
        return true;
    }
    let mut snapshots = pass.site().into_iter().flat_map(|site| &site.snapshots);
    snapshots.any(|it| Live(it).name() == Some(reader.job.metadata.name()) && it["status"]["creationTime"].is_string())
}

/// A pod's volume with a copy of `claim`, which is made from the snapshot of `job` and deleted with the pod.
pub(super) fn volume(name: &str, claim: &PersistentVolumeClaim, job: &ObjectMeta) -> Volume {
    let storage_class = claim.spec.as_ref().and_then(|spec| spec.storage_class_name.as_deref());
    let mut spec = claim_spec(capacity(claim).unwrap_or_default(), storage_class);
    spec.data_source =
        Some(TypedLocalObjectReference { api_group: Some(GROUP.into()), kind: KIND.into(), name: job.name().into() });
    let metadata = Some(ObjectMeta { labels: job.labels.clone(), ..ObjectMeta::default() });
    let volume_claim_template = Some(PersistentVolumeClaimTemplate { metadata, spec });
    Volume { name: name.into(), ephemeral: Some(EphemeralVolumeSource { volume_claim_template }), ..Volume::default() }
}
