//! The VolumeSnapshot: the object that the farm requests, and what it reads of one. Pure.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube_core::{ApiResource, DynamicObject, GroupVersionKind, Resource, ResourceExt};
use serde_json::json;
use sha2::{Digest, Sha256};

use super::READY_WITHIN;
use crate::api::BuildProject;
use crate::build::{self, room};
use crate::key::RepositoryIds;
use crate::lifecycle::age;
use crate::validate::Valid;
use crate::{tenancy, volume};

/// Annotation of a snapshot that has not been seen cut while its daemon was at zero.
pub const UNCONFIRMED: &str = "buildkit-operator.socialgouv.github.io/unconfirmed";

/// Annotation with the project's `storageClass`; empty for the cluster's default.
const STORAGE_CLASS: &str = "buildkit-operator.socialgouv.github.io/storage-class";

/// A snapshot of a cache.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Snapshot {
    /// The name of the object.
    pub name: String,
    /// The key of its project.
    pub key: String,
    /// The resourceVersion of the object.
    pub version: Option<String>,
    /// When it was requested.
    pub created: Timestamp,
    /// Whether the driver has fixed its content.
    pub cut: bool,
    /// Whether it lacks [`UNCONFIRMED`].
    pub confirmed: bool,
    /// Whether it is `readyToUse`.
    pub ready: bool,
    /// The last error of the snapshot controller, which keeps trying.
    pub error: Option<String>,
    /// The least size of a volume made from it, in GiB.
    pub size_gi: i32,
    /// Whether it has an owner, with which it is deleted.
    pub owned: bool,
    /// The ids that its project was pinned to.
    pub ids: Option<RepositoryIds>,
    /// The `storageClass` of its project, if it was recorded.
    pub storage_class: Option<String>,
}

impl Snapshot {
    /// Reads a snapshot that the farm or the reference took. Others are not ours to use or delete.
    pub fn read(object: &DynamicObject) -> Option<Self> {
        let key = volume::key_of_claim(object.data["spec"]["source"]["persistentVolumeClaimName"].as_str()?)?;
        let name = Some(object.name_any()).filter(|name| name.starts_with(&format!("snap-{key}-")))?;
        let status = &object.data["status"];
        let ready = status["readyToUse"] == true;
        let size = status["restoreSize"].as_u64().or_else(|| room::quantity(status["restoreSize"].as_str()?));
        Some(Self {
            name,
            key: key.to_owned(),
            version: object.resource_version(),
            created: object.metadata.creation_timestamp.as_ref()?.0,
            cut: ready || status["creationTime"].is_string(),
            confirmed: !object.annotations().contains_key(UNCONFIRMED),
            ready,
            error: status["error"]["message"].as_str().map(str::to_owned),
            size_gi: i32::try_from(size.unwrap_or(0).div_ceil(1 << 30)).unwrap_or(i32::MAX),
            owned: !object.owner_references().is_empty(),
            ids: tenancy::pinned(&object.metadata),
            storage_class: object.annotations().get(STORAGE_CLASS).cloned(),
        })
    }

    /// Whether a volume can be made from it.
    pub fn is_usable(&self) -> bool {
        self.ready && self.confirmed
    }

    /// Whether it is of this project's repository and class. It may be older than the project.
    pub fn fits(&self, project: &BuildProject) -> bool {
        let class = project.spec.storage_class.as_deref().unwrap_or_default();
        self.storage_class.as_deref().is_none_or(|own| own == class)
            && tenancy::merged(self.ids.as_ref(), &project.metadata, &self.key).is_ok()
    }

    /// How long it may still take to become ready; `None` when it has failed.
    pub fn time_left(&self, now: Timestamp) -> Option<Duration> {
        Some(READY_WITHIN.saturating_sub(age(self.created, now))).filter(|left| !left.is_zero() && self.error.is_none())
    }
}

/// The kind.
pub fn resource() -> ApiResource {
    ApiResource::from_gvk(&GroupVersionKind::gvk("snapshot.storage.k8s.io", "v1", "VolumeSnapshot"))
}

/// One name for each time that a daemon is at zero, so that a repeated request makes no second
/// snapshot. The uid is in it because a project that is made again counts its epochs anew.
pub fn name(project: &BuildProject, epoch: i64) -> String {
    let uid = Sha256::digest(project.uid().unwrap_or_default());
    format!("snap-{}-{}-{epoch}", project.spec.key, hex::encode(&uid[..4]))
}

/// The owners that a project's snapshots should have.
pub fn owners(project: &BuildProject) -> Option<Vec<OwnerReference>> {
    project.owner_ref(&()).filter(|_| project.spec.delete_snapshots_with_project).map(|owner| vec![owner])
}

/// The request for a snapshot of a daemon that is at zero.
pub fn request(valid: &Valid<'_>, class: &str) -> DynamicObject {
    let source = json!({"persistentVolumeClaimName": valid.key.cache_claim()});
    let name = name(valid.project, valid.project.status_or_default().gate.epoch);
    let mut object = DynamicObject::new(&name, &resource())
        .data(json!({"spec": {"volumeSnapshotClassName": class, "source": source}}));
    let mut annotations = BTreeMap::from([
        (UNCONFIRMED.to_owned(), "true".to_owned()),
        (STORAGE_CLASS.to_owned(), valid.spec.storage_class.clone().unwrap_or_default()),
    ]);
    annotations.extend(tenancy::pinned(&valid.project.metadata).iter().flat_map(tenancy::annotations));
    object.metadata.annotations = Some(annotations);
    object.metadata.labels = Some(build::labels(valid));
    object.metadata.owner_references = owners(valid.project);
    object
}
