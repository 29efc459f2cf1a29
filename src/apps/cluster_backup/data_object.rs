//! A database, volume, key-value store or bucket, reduced to the fields that a backup or restore of the cluster reads.
//!
//! In: a live or archived object as JSON. Out: a [`DataObject`]. IO: none.
//!
//! Every field is optional and others are ignored, so that objects of any release decode. A `DataObject` is never
//! written back, because that would drop the other fields.

use anyhow::Result;
use bko_apps_core::api::{DataBackups, DataRecovery};
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::data_kind::DataKind;
use bko_apps_data_core::dump;
use bko_base::object::Live;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::objects::section;

/// An object of any kind that holds data.
pub(super) struct DataObject {
    pub(super) kind: DataKind,
    pub(super) name: String,
    pub(super) spec: Spec,
    pub(super) status: Status,
}

/// The fields of the spec that say whether the data is backed up, and what it is restored from.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Spec {
    pub(super) recovery: Option<DataRecovery>,
    pub(super) backups: DataBackups,
    persistent: bool,
}

/// The fields of the status that say whether the data and its backups exist.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Status {
    pub(super) phase: Option<String>,
    pub(super) conditions: Vec<Condition>,
    /// The time of the newest verified backup.
    pub(super) last_good_backup: Option<String>,
    pub(super) log: LogStatus,
    /// Set only in an archive, for data that its own spec or its App excludes from backups.
    pub(super) opted_out: bool,
    #[serde(flatten)]
    pub(super) lasting: LastingStatus,
}

/// The state of the backup of a database's write-ahead log.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct LogStatus {
    /// The time of the newest verified base backup.
    pub(super) last_good_base: Option<String>,
}

/// The part of a status that a restore keeps, because the controller cannot observe it again.
#[derive(Default, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct LastingStatus {
    #[serde(skip_serializing_if = "Option::is_none")]
    provider: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) observed_backup_request: Option<String>,
}

impl DataObject {
    /// Decodes an object, or returns `None` if its kind holds no data.
    pub(super) fn decode(object: &Value) -> Result<Option<Self>> {
        let Some(kind) = Live(object).kind().and_then(DataKind::from_name) else { return Ok(None) };
        let name = Live(object).name().unwrap_or_default().to_owned();
        Ok(Some(Self { kind, name, spec: section(object, "spec")?, status: section(object, "status")? }))
    }

    /// Names the object in a message, such as `volume files of the project shop`.
    pub(super) fn describe(&self, project: &str) -> String {
        format!("{} {} of the project {project}", self.kind.row().archive_noun, self.name)
    }

    /// The folder of a database's dumps.
    pub(super) fn dump_folder(&self, namespace: &str, seed: &[u8]) -> String {
        dump::folder_of(self.kind.addon().unwrap_or(AddonKind::Postgres), namespace, seed, &self.name)
    }

    /// Whether this is a database that runs outside the cluster.
    pub(super) fn is_external(&self) -> bool {
        self.status.lasting.provider.as_deref() == Some("external")
    }

    /// Whether the data lives only in memory.
    pub(super) fn is_cache(&self) -> bool {
        self.kind == DataKind::Redis && !self.spec.persistent
    }

    /// Whether `spec.recovery` names the object's own backups, and not those of another object.
    pub(super) fn recovers_own_data(&self) -> bool {
        self.spec.recovery.as_ref().is_some_and(|recovery| recovery.from == self.name)
    }

    /// Whether the object has ever had storage in the cluster. A server that restarts is not ready, but has data.
    pub(super) fn has_storage(&self) -> bool {
        let phase = self.status.phase.as_deref();
        let has_backup = self.status.last_good_backup.is_some();
        let LastingStatus { provider, version, .. } = &self.status.lasting;
        match self.kind {
            kind if kind.is_database() => (provider.is_some() || version.is_some()) && !self.is_external(),
            DataKind::Volume => has_backup || matches!(phase, Some("Bound" | "Failed")),
            _ => has_backup || (phase.is_some() && !self.is_cache()),
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use bko_apps_core::api::API_VERSION;
    use serde_json::json;

    use super::*;

    /// An object named `one` that is in use, and has no backup yet.
    pub(in crate::cluster_backup) fn in_use(kind: DataKind) -> Value {
        let (spec, status) = match kind {
            DataKind::Postgres => (json!({}), json!({"phase": "Ready", "provider": "builtin"})),
            DataKind::MariaDb => (json!({}), json!({"phase": "Ready", "version": "11.8"})),
            DataKind::Volume => (json!({"size": "1Gi"}), json!({"phase": "Bound"})),
            DataKind::Redis => (json!({"persistent": true}), json!({"phase": "Ready"})),
            DataKind::ObjectBucket => (json!({}), json!({"phase": "Ready"})),
        };
        let metadata = json!({"name": "one", "namespace": "app-shop"});
        json!({"apiVersion": API_VERSION, "kind": kind.name(), "metadata": metadata, "spec": spec, "status": status})
    }

    #[test]
    fn a_malformed_object_is_an_error_and_not_an_object_without_data() {
        let mut volume = in_use(DataKind::Volume);
        volume["status"]["phase"] = 1.into();
        assert_eq!(DataObject::decode(&volume).err().unwrap().to_string(), "cannot parse the Volume one");
    }
}
