//! The add-on MariaDB.

use kube_derive::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{AddonStatus, Backups, DataStatus, Recovery};

/// A MariaDB database.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[kube(group = "shpyrd.io", version = "v1alpha1", derive = "PartialEq", derive = "Default")]
#[kube(kind = "MariaDB", root = "MariaDb", plural = "mariadbs", namespaced, status = "MariaDbStatus")]
#[serde(rename_all = "camelCase")]
#[kube(printcolumn = r#"{"name":"Phase","type":"string","jsonPath":".status.phase"}"#)]
#[kube(printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#)]
pub struct MariaDbSpec {
    /// Its release series. It cannot change. Default: `11.8`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// A size with at least 256Mi of memory. A change restarts the server. Default: `apps.defaultSize`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub size: Option<String>,
    /// Its disk, at least `512Mi`. It can grow if its storage class allows that, and never shrinks. Default: `5Gi`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub storage: Option<String>,
    /// Its backups.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backups: Option<Backups>,
    /// The backup that it begins from. It cannot be added or changed later.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recovery: Option<Recovery>,
    /// What its deletion does: `FinalBackup`, `Retain` or `Delete`. Default: `FinalBackup`, if one can be taken.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(pattern("^(FinalBackup|Retain|Delete)$"))]
    pub deletion_policy: Option<String>,
}

/// The state of a MariaDB database.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MariaDbStatus {
    /// What every add-on says.
    #[serde(flatten)]
    pub addon: AddonStatus,
    /// The release series of its data.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Its backups.
    #[serde(flatten)]
    pub data: DataStatus,
}
