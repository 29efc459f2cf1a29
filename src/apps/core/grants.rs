//! Which App the permission for root and the public ports of a namespace were granted to. Pure.
//!
//! They are labels of the namespace, which outlives an App that kubectl deletes. An App is known by its project's id
//! and the time of its first creation, which a restore keeps. Either alone can repeat: a manifest may state the id, and
//! the time has whole seconds.

use bko_workload::fields::MetadataExt as _;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, Time};

use crate::api::App;
use crate::project;

/// On a namespace: the [`holder`] of its grants.
pub const GRANTED_TO: &str = "shpyrd.io/granted-to";
/// On a namespace that has had an App. It tells an App that kubectl deleted from a `create` that was interrupted.
pub const HAD_APP: &str = "shpyrd.io/had-app";
/// On an App, a Release or a Build that was restored from an archive: when it was first made.
pub const CREATED_AT: &str = "shpyrd.io/created-at";

/// When an App, a Release or a Build was created, not counting restores.
pub fn original_creation(metadata: &ObjectMeta) -> Option<Time> {
    let first = metadata.annotation(CREATED_AT).and_then(|text| text.parse().ok());
    first.map(Time).or_else(|| metadata.creation_timestamp.clone())
}

/// The value of [`GRANTED_TO`] for an App.
pub fn holder(app: &App) -> Option<String> {
    original_creation(&app.metadata).map(|time| format!("{} {}", project::id(app), time.0))
}

/// Whether the grants of a namespace belong to this App, and not to an earlier one of its name.
pub fn are_for(namespace: &ObjectMeta, app: &App) -> bool {
    if let Some(named) = namespace.annotation(GRANTED_TO) {
        return holder(app).as_deref() == Some(named);
    }
    // An earlier version or kubectl has written the labels. If nothing has changed the namespace since this App was
    // created, they and the mark of `app create` are older than it. A port that is open already is not closed for that.
    let changed = namespace.managed_fields.iter().flatten().filter_map(|entry| entry.time.clone()).max();
    let is_successor =
        namespace.annotation(HAD_APP).is_some() && changed.is_some() && changed < original_creation(&app.metadata);
    !is_successor || app.status.iter().flat_map(|status| &status.ports).any(|port| port.address.is_some())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const FIRST: &str = "2026-01-01T00:00:00Z";
    const GRANTED: &str = "2026-01-02T00:00:00Z";
    const LATER: &str = "2026-01-03T00:00:00Z";

    fn holds(annotations: &Value, app: Value) -> bool {
        let namespace = json!({"annotations": annotations, "managedFields": [{"time": FIRST}, {"time": GRANTED}]});
        let app = App { metadata: bko_base::json::from_value(&app).unwrap(), ..App::default() };
        are_for(&bko_base::json::from_value(&namespace).unwrap(), &app)
    }

    #[test]
    fn a_recreated_app_inherits_no_grant_and_a_restored_one_keeps_its_own() {
        let first = App {
            metadata: bko_base::json::from_value(&json!({"creationTimestamp": FIRST})).unwrap(),
            ..App::default()
        };
        let granted = json!({GRANTED_TO: holder(&first)});
        assert!(!holds(&granted, json!({"creationTimestamp": FIRST, "uid": "another in the same second"})));
        for annotations in [granted, json!({HAD_APP: "true"})] {
            assert!(holds(&annotations, json!({"creationTimestamp": FIRST})));
            assert!(holds(&annotations, json!({"creationTimestamp": LATER, "annotations": {CREATED_AT: FIRST}})));
            assert!(!holds(&annotations, json!({"creationTimestamp": LATER})));
        }
    }

    #[test]
    fn the_labels_of_a_declared_namespace_or_a_preview_count_for_the_app_that_follows_them() {
        assert!(holds(&json!({}), json!({"creationTimestamp": LATER})));
    }
}
