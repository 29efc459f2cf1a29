//! Add-ons. Their kinds are fixed already, but no controller serves them, so the API server refuses their objects.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube_derive::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{DeletionPolicy, is_default};

/// A PostgreSQL database. Not supported yet.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[kube(group = "shpyrd.io", version = "v1alpha1", derive = "PartialEq", derive = "Default")]
#[kube(kind = "Postgres", plural = "postgres", namespaced, status = "AddonStatus")]
#[serde(rename_all = "camelCase")]
#[kube(printcolumn = r#"{"name":"Phase","type":"string","jsonPath":".status.phase"}"#)]
#[kube(printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#)]
pub struct PostgresSpec {
    /// Its major version.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// A size of the catalog.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub size: Option<String>,
    /// The size of its disk.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub storage: Option<String>,
    /// Its servers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub instances: Option<i32>,
    /// Its backups.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backups: Option<Backups>,
    /// What it begins from.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recovery: Option<Recovery>,
    /// Who runs it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(pattern("^(auto|cnpg|builtin|external)$"))]
    pub provider: Option<String>,
    /// What happens to its data.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(pattern("^(FinalBackup|Retain|Delete)$"))]
    pub deletion_policy: Option<String>,
}

/// When backups are taken.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Backups {
    /// A cron expression.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schedule: Option<String>,
    /// How long they are kept.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retention: Option<String>,
}

/// A point in another database's past.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Recovery {
    /// That database.
    pub from: String,
    /// The point.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target_time: Option<String>,
}

/// A key-value store. Not supported yet.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[kube(group = "shpyrd.io", version = "v1alpha1", derive = "PartialEq", derive = "Default")]
#[kube(kind = "Redis", plural = "redis", namespaced, status = "AddonStatus")]
#[serde(rename_all = "camelCase")]
#[kube(printcolumn = r#"{"name":"Phase","type":"string","jsonPath":".status.phase"}"#)]
#[kube(printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#)]
pub struct RedisSpec {
    /// Its server.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(pattern("^(valkey|redis)$"))]
    pub engine: Option<String>,
    /// Its version.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// A size of the catalog.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub size: Option<String>,
    /// Whether it has a disk.
    #[serde(default, skip_serializing_if = "is_default")]
    pub persistent: bool,
    /// The size of that disk.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub storage: Option<String>,
}

/// An S3 bucket. Not supported yet.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[kube(group = "shpyrd.io", version = "v1alpha1", derive = "PartialEq", derive = "Default")]
#[kube(kind = "ObjectBucket", namespaced, status = "AddonStatus")]
#[serde(rename_all = "camelCase")]
#[kube(printcolumn = r#"{"name":"Phase","type":"string","jsonPath":".status.phase"}"#)]
#[kube(printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#)]
pub struct ObjectBucketSpec {
    /// The Secret for its credentials.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret_name: Option<String>,
    /// How long objects are kept.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retention_days: Option<i32>,
    /// Whether old versions are kept.
    #[serde(default, skip_serializing_if = "is_default")]
    pub versioning: bool,
    /// Default: `Retain`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub deletion_policy: DeletionPolicy,
}

/// A place that logs are sent to. Not supported yet.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[kube(group = "shpyrd.io", version = "v1alpha1", derive = "PartialEq", derive = "Default")]
#[kube(kind = "LogDrain", namespaced, status = "AddonStatus")]
#[serde(rename_all = "camelCase")]
#[kube(printcolumn = r#"{"name":"Phase","type":"string","jsonPath":".status.phase"}"#)]
#[kube(printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#)]
pub struct LogDrainSpec {
    /// Where.
    #[schemars(pattern(r"^(https|syslog|syslog\+tls)://"))]
    pub url: String,
    /// How.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(pattern("^(json|syslog|loki)$"))]
    pub format: Option<String>,
    /// A Secret with HTTP headers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub headers_from: Option<String>,
    /// Process types whose logs are sent. Default: all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub processes: Vec<String>,
}

/// The state of an add-on.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AddonStatus {
    /// In one word.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub phase: Option<String>,
    /// `Ready`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
    /// The generation that this status describes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Where it listens.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    /// The Secret that opens it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub credentials_secret: Option<String>,
}
