//! What an export was made from. It travels with the export as a ConfigMap, and holds no secret.

use std::collections::BTreeMap;

use std::sync::Arc;

use bko_base::VERSION;
use bko_base::object::{BOOTSTRAP, Live, Object, ObjectId};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::manifest::{Rendered, common_labels};
use crate::plan::{FORMAT, Progress, Record, Run, Settings};

/// The profile and values of an export.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recipe {
    /// Version of the executable that wrote the export.
    pub version: String,
    /// What it was asked for.
    #[serde(flatten)]
    pub settings: Settings,
}

impl Recipe {
    /// Name of the ConfigMap, in the namespace of the control plane.
    pub const CONFIG_MAP: &str = "bko-install-export";

    /// Label by which it is found in any namespace.
    pub const LABEL: &str = "bko-install/export";

    const KEY: &str = "export.json";

    /// Adds the ConfigMap to the objects of an export. It follows the namespaces, so that it is
    /// there before anything that it describes.
    pub fn add_to(rendered: &mut Rendered, settings: Settings) {
        let namespace = &rendered.operator_namespace;
        let home = rendered.objects.iter().rposition(|object| object.id.kind == "Namespace").unwrap_or(0);
        // Files go by component, and that of the last namespace may come before that of the ConfigMap's own.
        let own = rendered.objects.iter().find(|object| object.id.kind == "Namespace" && object.id.name == *namespace);
        let Some(Object { component, runlevel, .. }) = own.or(rendered.objects.get(home)).cloned() else { return };
        // By this component, `uninstall` finds what only an export has.
        let mut labels = common_labels(BOOTSTRAP.1);
        labels.insert(Self::LABEL.to_owned(), String::new());
        let recipe = json!(Self { version: VERSION.to_owned(), settings });
        let body = json!({
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": {"name": Self::CONFIG_MAP, "namespace": namespace, "labels": labels},
            "data": {Self::KEY: recipe.to_string()},
        });
        let id = ObjectId::core("ConfigMap", Some(namespace), Self::CONFIG_MAP);
        let object = Object { id, component, runlevel, body: Arc::new(body), source: "the export".to_owned() };
        rendered.objects.insert(home + 1, object);
    }

    /// Reads the ConfigMap; `None` if it holds no recipe.
    pub fn of(live: &Value) -> Option<Self> {
        serde_json::from_str(live["data"][Self::KEY].as_str()?).ok()
    }

    /// Whether the live ConfigMap of a recipe was applied after that of the installer's record was last written.
    ///
    /// The installer removes [`LABEL`](Self::LABEL) when it takes an export over, and applying the export again puts
    /// it back. Earlier releases left the label in place, so the API server's times are compared too.
    pub fn supersedes(recipe: &Value, record: &Value) -> bool {
        Live(recipe).label(Self::LABEL).is_some() && data_written_at(recipe) >= data_written_at(record)
    }

    /// The record of a run that was asked for the same. It has neither inventory nor history.
    pub fn into_record(self) -> Record {
        let Self { version, settings } = self;
        let started = Timestamp::UNIX_EPOCH;
        let run = Run { state: Progress::Installed, message: None, version, settings, started, finished: None };
        Record { format: FORMAT, run, inventory: Vec::new(), history: Vec::new(), certificate_ends: BTreeMap::new() }
    }
}

/// When a manager of the ConfigMap's data last changed it, to the second. Managers of only metadata do not count.
fn data_written_at(map: &Value) -> Option<Timestamp> {
    let metadata = &map["metadata"];
    let managers = metadata["managedFields"].as_array().into_iter().flatten();
    let writes = managers.filter(|entry| entry["fieldsV1"].get("f:data").is_some()).map(|entry| &entry["time"]);
    writes.chain([&metadata["creationTimestamp"]]).filter_map(|time| time.as_str()?.parse::<Timestamp>().ok()).max()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A ConfigMap that was created at one second, and whose fields were written at others.
    fn map(created: u8, writes: &[(&str, u8)]) -> Value {
        let time = |second: u8| format!("2030-01-01T00:00:{second:02}Z");
        let managers: Vec<Value> =
            writes.iter().map(|&(field, second)| json!({"fieldsV1": {field: {}}, "time": time(second)})).collect();
        let labels = json!({Recipe::LABEL: ""});
        json!({"metadata": {"creationTimestamp": time(created), "labels": labels, "managedFields": managers}})
    }

    #[test]
    fn the_later_of_recipe_and_record_counts() {
        let record = map(10, &[("f:data", 20)]);
        assert!(Recipe::supersedes(&map(20, &[]), &record));
        assert!(Recipe::supersedes(&map(5, &[("f:data", 30)]), &record));
        assert!(!Recipe::supersedes(&map(15, &[("f:data", 15), ("f:metadata", 30)]), &record));
        let mut taken_over = map(20, &[]);
        taken_over["metadata"]["labels"] = json!({});
        assert!(!Recipe::supersedes(&taken_over, &record));
    }
}
