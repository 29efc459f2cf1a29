//! `Volume`: a disk that outlives releases, and by default its own object too.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube_derive::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{DataBackups, DataRecovery, DataStatus, is_default};

/// A disk of a project.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[kube(group = "shpyrd.io", version = "v1alpha1", derive = "PartialEq", derive = "Default")]
#[kube(kind = "Volume", namespaced, status = "VolumeStatus")]
#[serde(rename_all = "camelCase")]
#[kube(printcolumn = r#"{"name":"Phase","type":"string","jsonPath":".status.phase"}"#)]
#[kube(printcolumn = r#"{"name":"Size","type":"string","jsonPath":".spec.size"}"#)]
#[kube(printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#)]
pub struct VolumeSpec {
    /// Its size, such as `5Gi`. It can grow, and never shrinks.
    pub size: String,
    /// Its StorageClass. Default: the cluster's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub storage_class: Option<String>,
    /// With `ReadWriteOnce`, the default, a process that mounts it has one instance.
    #[serde(default, skip_serializing_if = "is_default")]
    pub access_mode: AccessMode,
    /// A VolumeSnapshot to begin from.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from_snapshot: Option<String>,
    /// What happens to its data when it is deleted. Default: `Retain`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub deletion_policy: DeletionPolicy,
    /// Its backups.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backups: Option<DataBackups>,
    /// What it begins from.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recovery: Option<DataRecovery>,
}

/// A Volume that an App asks for.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct VolumeRequest {
    /// Its size, such as `5Gi`.
    pub size: String,
    /// Its StorageClass. Default: the cluster's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub storage_class: Option<String>,
    /// Whether many instances may mount it, which takes a class with `ReadWriteMany`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub shared: bool,
    /// With `false`, it is backed up only on request. The Volume's own `backups.enabled` comes first.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backups: Option<bool>,
    /// Whether the processes that write to it stop while a backup reads it, as a database needs it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub stop_for_backup: bool,
}

/// Who may mount a volume.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[schemars(rename = "VolumeAccessMode")]
pub enum AccessMode {
    /// One instance.
    #[default]
    ReadWriteOnce,
    /// Any number.
    ReadWriteMany,
}

/// What happens to data when its object is deleted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub enum DeletionPolicy {
    /// It stays.
    #[default]
    Retain,
    /// It is deleted.
    Delete,
}

/// The state of a volume.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct VolumeStatus {
    /// In one word.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub phase: Option<VolumePhase>,
    /// `Ready`, and those of its backups.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
    /// The generation that this status describes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Process types that mount it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub mounted_by: Vec<String>,
    /// Its backups.
    #[serde(flatten)]
    pub data: DataStatus,
}

/// A volume in one word.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub enum VolumePhase {
    /// It has no disk yet.
    #[default]
    Pending,
    /// It has one.
    Bound,
    /// It is being filled from a snapshot or a backup.
    Restoring,
    /// It cannot be made or filled, or its disk is lost.
    Failed,
}
