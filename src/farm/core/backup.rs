//! What a backup keeps of a project. Pure.

use serde_json::{Value, json};

use crate::volume;

/// What a status remembers of the past. The rest describes a daemon, its builds in flight and its volume.
const PAST: [&str; 5] = ["lastBuildTime", "stoppedAfter", "recentBuildTimes", "lastBuilds", "callers"];

/// The project at rest, with its pins. Forks and clones are left out, since the farm makes them again.
pub fn lasting(mut project: Value) -> Option<Value> {
    if volume::is_copy(project["spec"]["key"].as_str()?) || project["metadata"]["deletionTimestamp"].is_string() {
        return None;
    }
    // A claim whose snapshot is not there would never be bound.
    project["spec"].as_object_mut()?.shift_remove("restoreFromSnapshot");
    if let Some(status) = project.get_mut("status").and_then(Value::as_object_mut) {
        let epoch = status.get("gate").and_then(|gate| gate["epoch"].as_i64()).unwrap_or(0);
        // A reset that is under way is carried out after a restore too. An expiry is decided again.
        let is_reset = status.get("discard").is_some_and(|discard| discard["reason"] == "Requested");
        status.retain(|field, _| PAST.contains(&field.as_str()) || (is_reset && field == "discard"));
        status.insert("gate".to_owned(), json!({"closed": true, "epoch": epoch.saturating_add(1)}));
    }
    Some(project)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::BuildProject;
    use crate::tenancy::REPOSITORY_ID;

    fn project(key: &str) -> Value {
        let at = "2026-01-02T03:04:05Z";
        json!({
            "metadata": {"name": key, "annotations": {REPOSITORY_ID: "74"}},
            "spec": {"key": key, "arch": "amd64", "repo": "github.com/acme/shop", "restoreFromSnapshot": "snap-1"},
            "status": {"phase": "Warm", "lastBuildTime": at, "inflight": [{"id": "1", "since": at}], "wakeUntil": at,
                "lastSnapshot": "snap-2", "gate": {"epoch": 4}},
        })
    }

    #[test]
    fn pins_and_the_past_stay_and_nothing_in_flight_does() {
        let kept = lasting(project("p1")).unwrap();
        assert_eq!(kept["metadata"]["annotations"][REPOSITORY_ID], "74");
        let status = json!({"lastBuildTime": "2026-01-02T03:04:05Z", "gate": {"closed": true, "epoch": 5}});
        assert_eq!(kept["status"], status);
        assert_eq!(bko_base::json::from_value::<BuildProject>(&kept).unwrap().spec.restore_from_snapshot, None);
        assert_eq!(lasting(project("fork7-p1")), None);
    }

    #[test]
    fn a_reset_is_kept_and_an_expiry_is_not() {
        for (reason, is_kept) in [("Requested", true), ("Unused", false)] {
            let mut project = project("p1");
            project["status"]["discard"] = json!({"scope": "Cache", "reason": reason});
            assert_eq!(lasting(project).unwrap()["status"]["discard"].is_object(), is_kept, "{reason}");
        }
    }
}
