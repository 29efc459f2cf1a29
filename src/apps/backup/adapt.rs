//! What a saved object is like when it comes back. Pure.

use bko_apps_core::api::{API_VERSION, Build, annotation};
use bko_apps_core::edge::{self, CertificateRecord};
use bko_apps_core::preview::data::CONSENTS;
use bko_apps_core::schedule::START;
use serde::Deserialize as _;
use serde_json::{Value, json};

use super::data::{self, OPTED_OUT};
use super::standing::{self, State};
use crate::ops::kept::CREATED_AT;

pub(super) fn adapt(object: &mut Value) {
    let is_ours = object["apiVersion"] == API_VERSION;
    match object["kind"].as_str() {
        Some("App") if is_ours => app(object),
        Some("Postgres") if is_ours => database(object),
        Some("Volume" | "Redis" | "ObjectBucket") if is_ours => storage(object),
        Some("Release") if is_ours => {}
        Some("Build") if Build::deserialize(&*object).is_ok_and(|build| build.phase().has_ended()) => {}
        // Its status tells of pods and disks that are not there.
        _ if is_ours => remove(object, "", "status"),
        // They may have been revoked since.
        Some("Namespace") => remove(object, "/metadata/annotations", CONSENTS),
        // With its label it would be removed before its app asks for it again.
        Some("Secret") if object["metadata"]["namespace"] == edge::NAMESPACE => {
            remove(object, "/metadata/labels", CertificateRecord::LABEL);
        }
        _ => {}
    }
}

fn remove(object: &mut Value, pointer: &str, key: &str) {
    object.pointer_mut(pointer).and_then(Value::as_object_mut).and_then(|map| map.remove(key));
}

fn app(app: &mut Value) {
    // Sources, images and the hashes of environments are named after the project's id.
    if app["spec"]["id"].is_null() {
        app["spec"]["id"] = app["metadata"]["uid"].clone();
    }
    // The project's audit trail begins there, and not at the restore.
    if app["metadata"]["annotations"][CREATED_AT].is_null() && app["metadata"]["creationTimestamp"].is_string() {
        app["metadata"]["annotations"][CREATED_AT] = app["metadata"]["creationTimestamp"].clone();
    }
    // No release says what ran, so all that can be done is what was asked for.
    if app["status"]["liveRelease"].is_null() && !app["spec"]["source"].is_null() {
        app["metadata"]["annotations"][annotation::REBUILD_AT] = "restored".into();
    }
    // The old installation has started the runs that were asked for.
    if let Some(annotations) = app.pointer_mut("/metadata/annotations").and_then(Value::as_object_mut) {
        annotations.retain(|name, _| !name.starts_with(START));
    }
    let verified = verified_hosts(&app["status"]["domains"]);
    for stale in ["conditions", "processes", "domains"] {
        remove(app, "/status", stale);
    }
    if !verified.is_empty() {
        app["status"]["domains"] = verified.into();
    }
    (app["status"]["phase"], app["status"]["restored"]) = ("Pending".into(), json!({}));
}

/// The record that has proved a host may be gone by now. As `served`, it would take the host from a project that has
/// proved it since.
fn verified_hosts(domains: &Value) -> Vec<Value> {
    let all = domains.as_array().into_iter().flatten();
    let verified = all.filter(|domain| domain["served"] == true || domain["restored"] == true);
    verified.map(|domain| json!({"host": domain["host"], "restored": true})).collect()
}

/// Also without a dump it asks for a recovery. That fails and says why, so that no app runs on an empty database.
fn database(database: &mut Value) {
    let (status, name) = (database["status"].take(), database["metadata"]["name"].clone());
    let has_served = status["provider"].as_str().is_some_and(|provider| provider != "external");
    let is_unfilled =
        status["lastGoodBackup"].is_null() && !database["spec"]["recovery"].is_null() && status["phase"] != "Ready";
    if has_served && !is_unfilled {
        database["spec"]["recovery"] = json!({"from": name});
    }
    let chosen = ["provider", "version", "observedBackupRequest"].into_iter().filter(|key| !status[key].is_null());
    database["status"] = chosen.map(|key| (key, status[key].clone())).collect();
}

/// The same for a volume, a bucket or a Redis, unless its data was not meant to be kept.
fn storage(object: &mut Value) {
    let (name, status) = (object["metadata"]["name"].clone(), object["status"].clone());
    let is_unfilled = status["lastGoodBackup"].is_null() && standing::data(object).0 != State::Up;
    if status[OPTED_OUT] == true || object["spec"]["backups"]["enabled"] == false {
        remove(object, "/spec", "recovery");
    } else if data::has_storage(object) && !is_unfilled {
        object["spec"]["recovery"] = json!({"from": name});
        remove(object, "/spec", "fromSnapshot");
    }
    remove(object, "/metadata/annotations", annotation::FETCH);
    remove(object, "", "status");
    if let Some(request) = status.get("observedBackupRequest") {
        object["status"] = json!({"observedBackupRequest": request});
    }
}

#[cfg(test)]
mod tests {
    use bko_apps_core::project;

    use super::*;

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
        let id = |app: &Value| project::id(&serde_json::from_value(app.clone()).unwrap());
        let old = saved("App", json!({}), json!({"phase": "Running", "liveRelease": 2, "conditions": []}));
        let mut new = adapted(old.clone());
        new["metadata"]["uid"] = "new".into();
        assert_eq!(id(&new), id(&old));
        assert_eq!(new["status"], json!({"phase": "Pending", "liveRelease": 2, "restored": {}}));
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

        let filled = json!({"phase": "Bound", "conditions": [{"type": "Restored", "status": "True"}]});
        assert_eq!(spec("Volume", copy(), filled), own());
        assert_eq!(spec("ObjectBucket", copy(), phase("Restoring")), copy());
        assert_eq!(spec("Volume", copy(), json!({"phase": "Bound", OPTED_OUT: true})), json!({}));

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
