//! Add-ons: databases, key-value stores and buckets.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube_derive::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{DataBackups, DataRecovery, DataStatus, DeletionPolicy, Resources, is_default};

/// A PostgreSQL database.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[kube(group = "shpyrd.io", version = "v1alpha1", derive = "PartialEq", derive = "Default")]
#[kube(kind = "Postgres", plural = "postgres", namespaced, status = "PostgresStatus")]
#[serde(rename_all = "camelCase")]
#[kube(printcolumn = r#"{"name":"Phase","type":"string","jsonPath":".status.phase"}"#)]
#[kube(printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#)]
pub struct PostgresSpec {
    /// Its major version, from 15 to 18. Only `app pg upgrade` changes it. Default: `17`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// A size with at least 128Mi of memory. A change restarts the server. Default: `apps.defaultSize`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub size: Option<String>,
    /// Its disk, at least `512Mi`. It can grow if its storage class allows that, and never shrinks. Default: `5Gi`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub storage: Option<String>,
    /// Its servers, up to 9. More than one needs the provider `cnpg`. Default: 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub instances: Option<i32>,
    /// Its backups.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backups: Option<Backups>,
    /// The backup that it begins from. It cannot be added or changed later.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recovery: Option<Recovery>,
    /// `builtin`, `cnpg`, `external`, or `auto`, which is `cnpg` for several instances and else `builtin`. It cannot
    /// change. Default: `auto`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(pattern("^(auto|cnpg|builtin|external)$"))]
    pub provider: Option<String>,
    /// For `external`: a Secret whose key `url` names the database. Backups also use `backup-url` and `ca.crt`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url_from: Option<SecretName>,
    /// What its deletion does: `FinalBackup`, `Retain` or `Delete`. Default: `FinalBackup`, if one can be taken.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(pattern("^(FinalBackup|Retain|Delete)$"))]
    pub deletion_policy: Option<String>,
    /// Extensions that need a superuser, such as `vector`. A change restarts its server, and drops none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub extensions: Vec<String>,
}

/// When backups are taken.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Backups {
    /// A cron expression in UTC. Default: daily, at a fixed minute between 02:00 and 03:00.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schedule: Option<String>,
    /// How long they are kept, from the newest back, in `h`, `d` or `w`. Three verified ones stay. Default: `14d`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retention: Option<String>,
    /// What a dump may take of a node's disk, and its verification again. Default: twice `storage`, at least `20Gi`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk_space: Option<String>,
}

/// A point in another database's past.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Recovery {
    /// The database whose past it begins from.
    pub from: String,
    /// The point in time. Without a backup of the log, the newest dump that is not later is used.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target_time: Option<String>,
    /// One of its backups. Default: the newest good one that is not later than that point.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup: Option<String>,
    /// Whether what cannot be restored is left out and named. It is meant for an unproved backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub skip_errors: Option<bool>,
}

/// A Secret of the project.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
pub struct SecretName {
    /// Its name.
    pub name: String,
}

/// The state of a database.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PostgresStatus {
    /// What every add-on says.
    #[serde(flatten)]
    pub addon: AddonStatus,
    /// Who runs it. The choice stays once it is made.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub provider: Option<String>,
    /// The major version of its data.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// When the newest verified backup was begun.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_good_backup: Option<Time>,
    /// Its newest backups, the newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub backups: Vec<DatabaseBackup>,
    /// The last value of the annotation `shpyrd.io/backup-at` for which a backup was begun.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_backup_request: Option<String>,
    /// The backup of its write-ahead log, while that is switched on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub log: Option<DatabaseLog>,
}

/// The backup of a database's write-ahead log.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DatabaseLog {
    /// Since when the log is being stored. Absent while it is not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub streaming_since: Option<Time>,
    /// When the newest verified base was begun.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_good_base: Option<Time>,
    /// The newest of the copies from which the log is replayed, the newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub bases: Vec<DatabaseBackup>,
}

/// One backup.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DatabaseBackup {
    /// What `recovery.backup` takes.
    pub name: String,
    /// `Running`, `Proved`, `Unproved` or `Failed`.
    pub phase: String,
    /// When it was begun.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub started_at: Option<Time>,
    /// When it ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ended_at: Option<Time>,
    /// Its size in the backup location.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes: Option<i64>,
    /// What was verified, or why it failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// The value of the annotation `shpyrd.io/backup-at` that asked for it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request: Option<String>,
    /// Whether it belongs to a deleted volume or add-on that had the same name. Only the API sets it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub of_deleted: bool,
}

/// A key-value store.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[kube(group = "shpyrd.io", version = "v1alpha1", derive = "PartialEq", derive = "Default")]
#[kube(kind = "Redis", plural = "redis", namespaced, status = "RedisStatus")]
#[serde(rename_all = "camelCase")]
#[kube(printcolumn = r#"{"name":"Phase","type":"string","jsonPath":".status.phase"}"#)]
#[kube(printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#)]
pub struct RedisSpec {
    /// `valkey` or `redis`. It cannot change. Default: `valkey`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(pattern("^(valkey|redis)$"))]
    pub engine: Option<String>,
    /// Its major version: Valkey 8 or 9, or Redis 7 or 8. It can change. Default: `8`, or `7` of Redis.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// A size with at least 64Mi of memory, of which data may take 75%. Default: `apps.defaultSize`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub size: Option<String>,
    /// Whether it has a disk. It cannot change.
    #[serde(default, skip_serializing_if = "is_default")]
    pub persistent: bool,
    /// That disk. It does not follow `size`, so give it three times what data may take. Default: `1Gi`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub storage: Option<String>,
    /// What happens to that disk. Default: `Retain`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub deletion_policy: DeletionPolicy,
    /// Its backups, if it is persistent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backups: Option<DataBackups>,
    /// What it begins from.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recovery: Option<DataRecovery>,
}

/// The state of a key-value store.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
pub struct RedisStatus {
    /// What every add-on says.
    #[serde(flatten)]
    pub addon: AddonStatus,
    /// Its backups.
    #[serde(flatten)]
    pub data: DataStatus,
}

/// An S3 bucket.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[kube(group = "shpyrd.io", version = "v1alpha1", derive = "PartialEq", derive = "Default")]
#[kube(kind = "ObjectBucket", namespaced, status = "BucketStatus")]
#[serde(rename_all = "camelCase")]
#[kube(printcolumn = r#"{"name":"Phase","type":"string","jsonPath":".status.phase"}"#)]
#[kube(printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#)]
pub struct ObjectBucketSpec {
    /// The Secret for its credentials. It cannot change. Default: `NAME-object-storage`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret_name: Option<String>,
    /// The age in days at which objects are deleted, which Garage checks once a day. Default: never.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retention_days: Option<i32>,
    /// The most that its objects may hold together. A write beyond that gets 403. Default: no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_bytes: Option<i64>,
    /// Whether browsers use it, by presigned URLs. Its app then gets the public endpoint, and it gets rules for CORS.
    #[serde(default, skip_serializing_if = "is_default")]
    pub browsers: bool,
    /// The origins of the pages that may, up to 32. `self`, the default, stands for the app's own, and `*` for any.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub origins: Vec<String>,
    /// Whether old versions are kept. Garage cannot do that, so it is refused.
    #[serde(default, skip_serializing_if = "is_default")]
    pub versioning: bool,
    /// What happens to its objects when it is deleted. Default: `Retain`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub deletion_policy: DeletionPolicy,
    /// Its backups.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backups: Option<DataBackups>,
    /// What it begins from.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recovery: Option<DataRecovery>,
}

/// The state of a bucket.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BucketStatus {
    /// What every add-on says.
    #[serde(flatten)]
    pub addon: AddonStatus,
    /// Its name in S3.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bucket: Option<String>,
    /// What its objects hold together.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes: Option<i64>,
    /// How many there are.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub objects: Option<i64>,
    /// When those two were last found changed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub measured_at: Option<Time>,
    /// Where browsers reach it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub public_endpoint: Option<String>,
    /// The origins that its rules for CORS allow.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub origins: Vec<String>,
    /// Its backups.
    #[serde(flatten)]
    pub data: DataStatus,
}

/// The state of an add-on.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AddonStatus {
    /// `Pending`, `Restoring`, `Ready`, `Failed` or `Deleting`.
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
    /// What each of its servers takes of the project's quota.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub servers: Vec<Resources>,
    /// A change to a larger size, until a node has taken the larger server.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub size_trial: Option<SizeTrial>,
}

/// A change of a server to a larger size.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SizeTrial {
    /// The size to which the server returns if no node takes the new one.
    pub last: Resources,
    /// The size that is being tried.
    pub new: Resources,
    /// Whether no node took the new size in time.
    pub has_failed: bool,
    /// The value of the annotation `shpyrd.io/size-request` that asked for it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request: Option<String>,
}
