//! Snapshots of the Kubernetes objects that the plans write, in the order of the writes.
//!
//! Review a difference with an upgrade in mind: a changed pod template of a StatefulSet restarts every such server, and
//! a changed name of a Deployment replaces every log streamer.

mod databases;
mod rehearsals;
mod storage;
mod yaml;

use bko_base::write::Write;
use serde_json::{Value, json};

use super::fixtures::Scenario;

/// Compares the objects that were written since the last call with a snapshot. Statuses and Events are left out.
fn assert_writes(name: &str, scenario: &mut Scenario) {
    let writes = Vec::from_iter(scenario.writes.drain(..).filter_map(describe));
    assert!(!writes.is_empty(), "no object was written for {name}: {}", scenario.subject["status"]);
    assert_yaml(name, writes.into());
}

fn describe(write: Write) -> Option<Value> {
    match write {
        Write::Create(object) => Some(json!({"create": object})),
        Write::Update(object) => Some(json!({"update": object})),
        Write::Attempt(object) => Some(json!({"attempt": object})),
        Write::Delete(object) => {
            let metadata = &object["metadata"];
            Some(json!({"delete": [object["apiVersion"], object["kind"], metadata["namespace"], metadata["name"]]}))
        }
        Write::Patch(_) | Write::Status(_) | Write::Event(_) => None,
        other => panic!("{other:?}"),
    }
}

fn assert_yaml(name: &str, value: Value) {
    insta::with_settings!({prepend_module_to_snapshot => false, omit_expression => true}, {
        insta::assert_snapshot!(name, yaml::render(value));
    });
}
