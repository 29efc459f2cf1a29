//! A database in the list of all, with how it is backed up. Pure.

use bko_apps_addons_core::postgres::{backup_due, has_failed};
use bko_apps_core::api::Postgres;
use bko_base::condition;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt as _;
use schemars::JsonSchema;
use serde::Serialize;

/// How a database is backed up.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "DatabaseSummary")]
pub(in crate::api) struct Database {
    project: String,
    name: String,
    /// Whether the installation has a place for backups.
    has_location: bool,
    /// When the newest proved backup was begun.
    last_good_backup: Option<Time>,
    /// Whether the newest backup that has ended has failed, or is unproved.
    has_failed: bool,
    /// When its schedule wants the next proved one. None without a schedule.
    due_at: Option<Time>,
}

impl Database {
    pub(in crate::api) fn of(project: &str, database: &Postgres) -> Self {
        let status = database.status.as_ref();
        let schedule = status.and_then(|status| condition::find(&status.addon.conditions, "Backups"));
        Self {
            project: project.into(),
            name: database.name_any(),
            has_location: schedule.is_none_or(|schedule| schedule.reason != "NoPlace"),
            last_good_backup: status.and_then(|status| status.last_good_backup.clone()),
            has_failed: status.is_some_and(has_failed),
            due_at: backup_due(database).map(Time),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_backup_is_due_only_where_there_is_a_place_for_it() {
        let shown = |reason: &str| {
            let time = "2026-01-01T12:00:00Z";
            let condition = json!({"type": "Backups", "status": "False", "reason": reason, "message": "", "lastTransitionTime": time});
            let backups = [json!({"name": "b", "phase": "Failed"})];
            let status = json!({"provider": "builtin", "conditions": [condition], "backups": backups});
            let metadata = json!({"name": "db", "namespace": "app-shop", "creationTimestamp": time});
            let database = json!({"metadata": metadata, "spec": {}, "status": status});
            let shown = Database::of("shop", &serde_json::from_value(database).unwrap());
            (shown.has_location, shown.has_failed, shown.due_at.is_some())
        };
        assert_eq!(["BackupFailed", "NoPlace"].map(shown), [(true, true, true), (false, true, false)]);
    }
}
