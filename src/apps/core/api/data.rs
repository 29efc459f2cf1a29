//! What volumes, key-value stores and buckets have in common: their backups.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::DatabaseBackup;

/// The type of the condition that says whether data is backed up.
pub const BACKUPS: &str = "Backups";
/// The type of the condition that is true once it holds what `spec.recovery` names. Until then it says how far that is.
pub const RESTORED: &str = "Restored";
/// The type of the condition of a database that was restored to an earlier time than `spec.recovery` names.
pub const RESTORED_EARLIER: &str = "RestoredEarlier";
/// The reason of the condition `Restored` while data is on its way. Any other one is a failure.
pub const RESTORING: &str = "Restoring";
/// The type of the condition that answers the annotation `shpyrd.io/fetch`.
pub const FETCH: &str = "Fetch";

/// When backups are taken, if the installation takes any of this kind.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DataBackups {
    /// With `false`, one is taken only on request, and nothing warns of that. Default: `true`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,
    /// A cron expression in UTC. Default: daily, at a fixed minute between 02:00 and 03:00.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schedule: Option<String>,
    /// How long they are kept, from the newest back, in `h`, `d` or `w`. Three verified ones stay. Default: `14d`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retention: Option<String>,
}

/// The backup that data begins from.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DataRecovery {
    /// An object of the same kind in this project. It may have been deleted.
    pub from: String,
    /// One of its backups. Default: the newest.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup: Option<String>,
    /// No backup that is later than this is taken.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target_time: Option<String>,
}

/// What the status says of backups.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DataStatus {
    /// When the newest verified backup was begun.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_good_backup: Option<Time>,
    /// Its newest backups, the newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub backups: Vec<DatabaseBackup>,
    /// The last value of the annotation `shpyrd.io/backup-at` for which a backup was begun.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_backup_request: Option<String>,
}
