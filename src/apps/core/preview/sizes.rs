//! The sizes of a preview's add-ons, processes and volumes. A pull request chooses none of them.

use serde_json::{Map, Value};

use crate::api::AppSpec;
use crate::bindings::AddonKind;
use crate::config::Config;
use crate::quantity::millis;

/// The largest disk that a preview gets, except for a copy of another database.
const DISK: &str = "1Gi";

/// The size of a preview's disk in place of the `wanted` one.
pub(crate) fn disk(wanted: Option<&str>) -> String {
    wanted.filter(|size| millis(size) < millis(DISK)).unwrap_or(DISK).into()
}

/// Gives a new add-on the smallest size that can run its server, which so has no more memory than the parent's.
pub(crate) fn shrink_addon(kind: AddonKind, spec: &mut Map<String, Value>, config: &Config) {
    let least = match kind {
        AddonKind::Postgres => millis("128Mi"),
        AddonKind::MariaDb => millis("256Mi"),
        AddonKind::Redis => millis("64Mi"),
        AddonKind::ObjectBucket => return,
    };
    let sufficient = config.sizes.iter().filter(|(_, size)| millis(&size.memory) >= least);
    let smallest = sufficient
        .min_by_key(|(_, size)| (millis(&size.memory), millis(size.cpu_request.as_ref().unwrap_or(&size.cpu))));
    spec.extend(smallest.map(|(name, _)| ("size".to_owned(), Value::from(name.as_str()))));
    // A cache has no disk, and the default disk of a persistent store is small enough.
    let storage = spec.get("storage").and_then(Value::as_str);
    if kind.is_database() || storage.is_some() {
        let storage = disk(storage);
        spec.insert("storage".into(), storage.into());
    }
}

/// Replaces the process sizes in a pull request's `file` with those that the preview has from its parent or from
/// `app resize`. A new process type gets the default size.
pub(crate) fn keep_process_sizes(file: &mut AppSpec, present: &AppSpec) {
    for (name, process) in &mut file.processes {
        let old = present.processes.get(name).cloned().unwrap_or_default();
        (process.size, process.resources) = (old.size, old.resources);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_addon_gets_the_smallest_size_and_no_larger_disk_than_its_parent() {
        for (kind, mut spec, want) in [
            (AddonKind::Postgres, json!({}), json!({"size": "shared-m", "storage": "1Gi"})),
            (AddonKind::Postgres, json!({"storage": "600Mi"}), json!({"size": "shared-m", "storage": "600Mi"})),
            (AddonKind::Redis, json!({"storage": "9Gi"}), json!({"size": "shared-s", "storage": "1Gi"})),
            (AddonKind::Redis, json!({}), json!({"size": "shared-s"})),
            (AddonKind::ObjectBucket, json!({}), json!({})),
        ] {
            shrink_addon(kind, spec.as_object_mut().unwrap(), &Config::default());
            assert_eq!(spec, want);
        }
    }

    #[test]
    fn a_file_changes_no_size_of_a_process() {
        let spec = |processes: Value| bko_base::json::from_value::<AppSpec>(&json!({"processes": processes})).unwrap();
        let mut file =
            spec(json!({"web": {"resources": {"limits": {"memory": "9Gi"}}}, "new": {"size": "dedicated-l"}}));
        keep_process_sizes(&mut file, &spec(json!({"web": {"size": "shared-l"}})));
        assert_eq!(file, spec(json!({"web": {"size": "shared-l"}, "new": {}})));
    }
}
