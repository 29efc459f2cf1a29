//! Prepares an archived object for a restore: its stale status is removed, and data gets a `spec.recovery`, so that the
//! controller restores it from its backups instead of starting it empty.
//!
//! In and out: one object as JSON. It is edited in place, which keeps the fields of other releases. IO: none.

use anyhow::Result;
use bko_apps_core::api::{API_VERSION, App, AppPhase, Build, DataRecovery, RESTORED, Release, Restored, annotation};
use bko_apps_core::data_kind::BackupMethod;
use bko_apps_core::disk::STOPPED;
use bko_apps_core::edge::{self, CertificateRecord};
use bko_apps_core::preview::data::CONSENTS;
use bko_apps_core::schedule::START;
use bko_base::object::Live;
use bko_base::{condition, json};
use bko_workload::fields::MetadataExt as _;
use k8s_openapi::api::core::v1::{Namespace, Secret};
use kube::api::ObjectMeta;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::data_object::DataObject;
use super::objects::{decode, is, section};
use crate::projects::ops::kept::{CREATED_AT, original_creation};

/// The fields of an archived App's spec that a restore reads.
#[derive(Default, Deserialize)]
struct ArchivedSpec {
    id: Option<String>,
    source: Option<IgnoredAny>,
}

/// The fields of an archived App's status that a restore reads.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct ArchivedStatus {
    pub(super) live_release: Option<u32>,
    domains: Vec<Domain>,
}

/// A host of an App, and whether the project has verified that it owns the host.
#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
struct Domain {
    host: String,
    /// Not restored, since that would take the host from a project that has verified it in the meantime.
    #[serde(skip_serializing)]
    served: bool,
    restored: bool,
}

/// The fields of an App's status that a restore sets.
#[derive(Serialize)]
struct FreshStatus {
    phase: AppPhase,
    restored: Restored,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    domains: Vec<Domain>,
}

/// Adapts an object of any kind. A malformed object stays unchanged, and [`check`] refuses the restore because of it.
pub(super) fn adapt(object: &mut Value) {
    let _ = try_adapt(object);
}

/// Fails if an object cannot be adapted, because its data would then come back empty.
pub(super) fn check(object: &Value) -> Result<()> {
    try_adapt(&mut object.clone())
}

fn try_adapt(object: &mut Value) -> Result<()> {
    if let Some(data) = DataObject::decode(object)? {
        match data.kind.row().backup_method {
            BackupMethod::Dump => adapt_database(object, &data),
            BackupMethod::Restic => adapt_storage(object, &data),
        }
    } else if is::<App>(object) {
        adapt_app(object)?;
    } else if is::<Namespace>(object) {
        // The consents to copy data into previews may have been revoked since.
        remove(object, "/metadata/annotations", CONSENTS);
    } else if is::<Secret>(object) && Live(object).namespace() == Some(edge::NAMESPACE) {
        // A certificate with this label would be deleted before its app asks for it again.
        remove(object, "/metadata/labels", CertificateRecord::LABEL);
    } else if is_history(object) {
        let mut metadata: ObjectMeta = section(object, "metadata")?;
        keep_creation_time(&mut metadata);
        object["metadata"] = json::to_value(&metadata);
    } else if object["apiVersion"] == API_VERSION {
        remove(object, "", "status");
    }
    Ok(())
}

/// Whether an object's status records the past, and so stays true without the old cluster's pods and disks.
fn is_history(object: &Value) -> bool {
    let has_ended = |build: Build| build.phase().has_ended();
    is::<Release>(object) || (is::<Build>(object) && decode(object).is_ok_and(has_ended))
}

/// The API server gives a restored object the time of the restore.
fn keep_creation_time(metadata: &mut ObjectMeta) {
    if let Some(created) = original_creation(metadata) {
        metadata.set_annotation(CREATED_AT, &created.0.to_string());
    }
}

/// Removes a key from the map at a JSON pointer, if both exist.
fn remove(object: &mut Value, pointer: &str, key: &str) {
    object.pointer_mut(pointer).and_then(Value::as_object_mut).and_then(|map| map.remove(key));
}

/// Keeps an App's identity and release numbers, and marks it as restored, so that it waits for its data.
fn adapt_app(app: &mut Value) -> Result<()> {
    let mut metadata: ObjectMeta = section(app, "metadata")?;
    let spec: ArchivedSpec = section(app, "spec")?;
    let status: ArchivedStatus = section(app, "status")?;

    // Sources, images and the hashes of environments are named after the project's id, which defaults to the UID.
    app["spec"]["id"] = spec.id.or_else(|| metadata.uid.clone()).into();
    // The project's audit trail begins at its first creation, and not at the restore.
    keep_creation_time(&mut metadata);
    // Without a live release to return to, the requested source is built.
    if status.live_release.is_none() && spec.source.is_some() {
        metadata.set_annotation(annotation::REBUILD_AT, "restored");
    }
    // The old installation has already started the requested runs of schedules.
    if let Some(annotations) = &mut metadata.annotations {
        annotations.retain(|name, _| !name.starts_with(START));
        // The disk for which the app was stopped is not the one that it is restored to.
        annotations.remove(STOPPED);
    }
    app["metadata"] = json::to_value(&metadata);

    // The DNS record that verified a host may be gone by now, so the host needs no new verification.
    let verified = status.domains.into_iter().filter(|domain| domain.served || domain.restored);
    let domains = Vec::from_iter(verified.map(|domain| Domain { restored: true, ..domain }));
    for stale in ["conditions", "processes", "domains", "sites", "ports", "restored", "prestart", "update"] {
        remove(app, "/status", stale);
    }
    let fresh = FreshStatus { phase: AppPhase::Pending, restored: Restored::default(), domains };
    json::merge(&mut app["status"], json::to_value(&fresh));
    Ok(())
}

/// Requests a database's recovery even if it has no dump. That fails visibly, so no app runs on an empty database.
fn adapt_database(object: &mut Value, database: &DataObject) {
    let is_ready = database.status.phase.as_deref() == Some("Ready");
    request_recovery(object, database, is_ready);
    object["status"] = json::to_value(&database.status.lasting);
}

/// Requests the recovery of a volume, bucket or key-value store, unless it is excluded from backups.
fn adapt_storage(object: &mut Value, data: &DataObject) {
    if data.status.opted_out || data.spec.backups.enabled == Some(false) {
        remove(object, "/spec", "recovery");
    } else {
        request_recovery(object, data, condition::is_true(&data.status.conditions, RESTORED));
    }
    remove(object, "/metadata/annotations", annotation::FETCH);
    remove(object, "", "status");
    if data.status.lasting.observed_backup_request.is_some() {
        object["status"] = json::to_value(&data.status.lasting);
    }
}

/// Points `spec.recovery` at the object's own backups. An object that was still being restored when it was archived
/// has no data of its own, and keeps the source of that restore.
fn request_recovery(object: &mut Value, data: &DataObject, was_restored: bool) {
    let was_restoring = data.spec.recovery.is_some() && !was_restored && data.status.last_good_backup.is_none();
    if data.has_storage() && !was_restoring {
        let recovery = DataRecovery { from: data.name.clone(), ..DataRecovery::default() };
        object["spec"]["recovery"] = json::to_value(&recovery);
        remove(object, "/spec", "fromSnapshot");
    }
}

#[cfg(test)]
mod tests {
    use bko_apps_core::data_kind::DataKind;
    use bko_apps_core::project;
    use serde_json::json;

    use super::*;
    use crate::cluster_backup::data_object::tests::in_use;

    fn saved(kind: &str, spec: Value, status: Value) -> Value {
        let metadata = json!({"name": "db", "namespace": "app-db", "uid": "old"});
        json!({"apiVersion": API_VERSION, "kind": kind, "metadata": metadata, "spec": spec, "status": status})
    }

    fn adapted(mut object: Value) -> Value {
        adapt(&mut object);
        object
    }

    #[test]
    fn an_app_keeps_its_id_and_its_numbers_and_is_not_ready() {
        let id = |app: &Value| project::id(&json::from_value(app).unwrap());
        let old = saved("App", json!({}), json!({"phase": "Running", "liveRelease": 2, "conditions": []}));
        let mut new = adapted(old.clone());
        new["metadata"]["uid"] = "new".into();
        assert_eq!(id(&new), id(&old));
        assert_eq!(new["status"], json!({"phase": "Pending", "liveRelease": 2, "restored": {}}));
    }

    #[test]
    fn every_kind_with_data_gets_a_recovery_and_keeps_unknown_fields() {
        for kind in DataKind::ALL {
            let mut object = in_use(kind);
            object["spec"]["ofAnotherRelease"] = true.into();
            let mut want = object["spec"].clone();
            want["recovery"] = json!({"from": "one"});
            assert_eq!(adapted(object)["spec"], want, "{kind}");
        }
    }

    #[test]
    fn an_object_that_cannot_be_adapted_is_refused() {
        assert!(check(&adapted(saved("Volume", json!({}), json!({"phase": 1})))).is_err());
        assert!(check(&adapted(saved("App", json!({}), Value::Null))).is_ok());
    }

    #[test]
    fn no_consent_to_copy_data_comes_back() {
        let namespace = json!({"kind": "Namespace", "metadata": {"annotations": {CONSENTS: "[]", "other": "kept"}}});
        assert_eq!(adapted(namespace)["metadata"]["annotations"], json!({"other": "kept"}));
    }

    #[test]
    fn only_the_hosts_that_were_verified_need_no_new_proof() {
        let domains =
            json!([{"host": "a", "served": true, "dns": "ok"}, {"host": "b"}, {"host": "c", "restored": true}]);
        let kept = adapted(saved("App", json!({}), json!({"domains": domains})))["status"]["domains"].take();
        assert_eq!(kept, json!([{"host": "a", "restored": true}, {"host": "c", "restored": true}]));
    }

    #[test]
    fn an_app_keeps_the_time_of_its_first_creation() {
        let mut app = saved("App", json!({}), json!({}));
        for created in ["2027-01-01T00:00:00Z", "2028-01-01T00:00:00Z"] {
            app["metadata"]["creationTimestamp"] = created.into();
            adapt(&mut app);
            assert_eq!(app["metadata"]["annotations"][CREATED_AT], "2027-01-01T00:00:00Z");
        }
    }

    #[test]
    fn a_release_keeps_its_age() {
        let mut release = saved("Release", json!({}), json!({}));
        release["metadata"]["creationTimestamp"] = "2027-01-01T00:00:00Z".into();
        adapt(&mut release);
        release["metadata"]["creationTimestamp"] = "2028-01-01T00:00:00Z".into();
        let created = original_creation(&section(&release, "metadata").unwrap()).unwrap();
        assert_eq!(created.0.to_string(), "2027-01-01T00:00:00Z");
    }

    #[test]
    fn a_database_that_has_served_is_recovered_from_its_own_dumps() {
        let from = |spec, status| adapted(saved("Postgres", spec, status))["spec"]["recovery"].clone();
        let (own, copy) = (json!({"from": "db"}), || json!({"recovery": {"from": "other", "backup": "b"}}));
        for provider in ["builtin", "cnpg"] {
            assert_eq!(from(json!({}), json!({"provider": provider, "phase": "Ready"})), own);
        }
        assert_eq!(from(copy(), json!({"provider": "builtin", "phase": "Ready"})), own);
        assert_eq!(from(copy(), json!({"provider": "builtin", "phase": "Restoring"})), copy()["recovery"]);
        assert_eq!(from(json!({}), json!({"provider": "external"})), Value::Null);
        let status = json!({"provider": "builtin", "version": "17", "phase": "Ready"});
        let kept = json!({"provider": "builtin", "version": "17"});
        assert_eq!(adapted(saved("Postgres", json!({}), status))["status"], kept);
    }

    #[test]
    fn storage_that_had_data_never_begins_empty_unless_that_was_asked_for() {
        let spec = |kind, spec, status| adapted(saved(kind, spec, status))["spec"].clone();
        let (own, copy) = (|| json!({"recovery": {"from": "db"}}), || json!({"recovery": {"from": "other"}}));
        let phase = |phase: &str| json!({"phase": phase});
        assert_eq!(spec("Volume", json!({"fromSnapshot": "s"}), phase("Bound")), own());
        assert_eq!(spec("ObjectBucket", json!({}), phase("Ready")), own());
        assert_eq!(spec("Redis", json!({"persistent": true}), phase("Pending"))["recovery"], own()["recovery"]);
        assert_eq!(spec("Redis", json!({}), phase("Ready")), json!({}));
        assert_eq!(spec("Volume", json!({}), phase("Pending")), json!({}));

        let restored = condition::new(RESTORED, true, RESTORED, "", None, jiff::Timestamp::UNIX_EPOCH);
        let filled = json!({"phase": "Bound", "conditions": [restored]});
        assert_eq!(spec("Volume", copy(), filled), own());
        assert_eq!(spec("ObjectBucket", copy(), phase("Restoring")), copy());
        assert_eq!(spec("Volume", copy(), json!({"phase": "Bound", "optedOut": true})), json!({}));

        let status = json!({"phase": "Bound", "observedBackupRequest": "r"});
        assert_eq!(adapted(saved("Volume", json!({}), status))["status"], json!({"observedBackupRequest": "r"}));
    }

    #[test]
    fn a_build_that_was_under_way_is_queued_again() {
        let spec = || json!({"app": "db", "number": 1, "basis": "b", "source": {}});
        let status = |phase: &str| adapted(saved("Build", spec(), json!({"phase": phase})))["status"].clone();
        assert_eq!([status("Building"), status("Failed")], [Value::Null, json!({"phase": "Failed"})]);
    }
}
