//! What counts as a change of a project. Pure.

use bko_apps_core::api::{API_VERSION, annotation};
use bko_apps_data_core::dump::listing;
use bko_base::object::Live;
use serde_json::Value;

use super::adapt::adapt;
use crate::deploy::ops::follow::awaited::{HANDLE, REHEARSAL_REQUEST};

/// Requests that change nothing themselves.
const REQUESTS: [&str; 6] =
    [annotation::REQUEST, HANDLE, REHEARSAL_REQUEST, annotation::NOTIFIED_AT, annotation::BACKUP_AT, listing::REQUEST];
/// The parts of an App's status that decide what runs after a restore.
const APP_STATUS: [&str; 7] = [
    "/latestBuild",
    "/latestRelease",
    "/startedRelease",
    "/targetRelease",
    "/liveRelease",
    "/image/image/reference",
    "/domains",
];

/// The object as a restore would bring it back, without what changes while an app runs, sleeps or is backed up.
pub(super) fn significant(mut object: Value) -> Value {
    if object["apiVersion"] != API_VERSION {
        return object;
    }
    adapt(&mut object);
    let pointers: &[&str] = match Live(&object).kind() {
        Some("App") => &APP_STATUS,
        Some("Build" | "Release") => &["/phase"],
        _ => &["/provider", "/version"],
    };
    let status = object["status"].take();
    object["status"] = pointers.iter().map(|pointer| status.pointer(pointer).cloned()).collect();
    let mut annotations = object["metadata"]["annotations"].as_object().cloned().unwrap_or_default();
    annotations.retain(|name, _| !REQUESTS.contains(&name.as_str()));
    object["metadata"]["annotations"] = annotations.into();
    object
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn is_change(kind: &str, [section, field]: [&str; 2], value: Value) -> bool {
        let before = json!({
            "apiVersion": API_VERSION, "kind": kind, "metadata": {"name": "shop"},
            "spec": {"recovery": {"from": "other"}},
            "status": {"phase": "Pending", "provider": "builtin", "liveRelease": 1},
        });
        let mut after = before.clone();
        after[section][field] = value;
        significant(before) != significant(after)
    }

    #[test]
    fn releases_bindings_and_filled_databases_are_changes() {
        assert!(is_change("App", ["status", "liveRelease"], json!(2)));
        assert!(is_change("App", ["spec", "bindings"], json!([{"kind": "Postgres", "name": "db2"}])));
        assert!(is_change("App", ["status", "domains"], json!([{"host": "example.org", "served": true}])));
        assert!(is_change("Release", ["status", "phase"], json!("Failed")));
        assert!(is_change("Postgres", ["status", "phase"], json!("Ready")));
    }

    #[test]
    fn a_new_major_version_of_a_database_is_a_change() {
        assert!(is_change("Postgres", ["status", "version"], json!("18")));
    }

    #[test]
    fn sleep_restarts_and_backups_are_no_changes() {
        assert!(!is_change("App", ["status", "phase"], json!("Sleeping")));
        assert!(!is_change("App", ["status", "processes"], json!({"web": {"ready": 0}})));
        assert!(!is_change("App", ["metadata", "annotations"], json!({listing::REQUEST: "now"})));
        assert!(!is_change("Postgres", ["metadata", "annotations"], json!({annotation::BACKUP_AT: "now"})));
        assert!(!is_change("Postgres", ["status", "backups"], json!([{"phase": "Running"}])));
    }
}
