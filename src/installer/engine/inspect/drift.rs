//! Drift without a dry run: which fields that were installed no longer have their values. Pure.
//!
//! An apply is predicted by laying the manifest over the live object. So a default of the API server, or a field that
//! somebody else has added, is no drift.

use bko_base::names::INSTALLER_MANAGER;
use bko_base::object::Object;
use bko_base::quantity::Quantity;
use bko_core::{first_use, plan};
use serde_json::{Map, Value};

use super::view::Drift;

const FIELDS: usize = 20;
/// Lists to which others may add elements. Every other list is ours as a whole.
const SHARED: [&str; 7] =
    ["containers", "initContainers", "env", "volumes", "volumeMounts", "ports", "imagePullSecrets"];
/// Maps whose meaning changes with a further key.
const CLOSED: [&str; 5] = ["selector", "podSelector", "namespaceSelector", "nodeSelector", "matchLabels"];

/// The installed fields that have other values in the live object.
pub(super) fn changes(object: &Object, live: &Value) -> Vec<plan::FieldChange> {
    let mut installed = object.clone();
    first_use::leave_replicas_out(&mut installed);
    plan::difference(live, &overlaid(("", ""), live, &installed.body))
}

pub(super) fn of(object: &Object, live: &Value, is_exported: bool) -> Option<Drift> {
    // Whatever applies an export may rewrite labels.
    let paths = changes(object, live).into_iter().map(|change| change.path);
    let mut fields = Vec::from_iter(paths.filter(|path| !(is_exported && path.starts_with(".metadata."))));
    let more = fields.split_off(fields.len().min(FIELDS)).len();
    let writers = live["metadata"]["managedFields"].as_array().into_iter().flatten();
    let others = writers.filter(|entry| entry["manager"] != INSTALLER_MANAGER && entry["subresource"] != "status");
    let last = others.max_by_key(|entry| entry["time"].as_str());
    let said = |field: &str| Some(last?[field].as_str()?.to_owned());
    (!fields.is_empty()).then(|| Drift {
        object: object.id.to_string(),
        component: object.component.clone(),
        fields,
        more,
        manager: said("manager"),
        written_at: said("time"),
    })
}

/// `keys` are those of the value's parent and of the value.
fn overlaid(keys: (&str, &str), live: &Value, wanted: &Value) -> Value {
    match (live, wanted) {
        (_, Value::Null) => live.clone(),
        (Value::Object(live), Value::Object(wanted)) => overlaid_map(keys.1, live, wanted).into(),
        (Value::Array(live), Value::Array(wanted)) => overlaid_list(keys.1, live, wanted).into(),
        _ if is_same(keys, live, wanted) => live.clone(),
        _ => wanted.clone(),
    }
}

fn overlaid_map(name: &str, live: &Map<String, Value>, wanted: &Map<String, Value>) -> Map<String, Value> {
    let mut all = live.clone();
    all.retain(|key, _| wanted.contains_key(key) || !CLOSED.contains(&name));
    for (key, value) in wanted {
        match live.get(key) {
            Some(live) => all.insert(key.clone(), overlaid((name, key), live, value)),
            None if is_dropped(key, value) => None,
            None => all.insert(key.clone(), value.clone()),
        };
    }
    all
}

fn overlaid_list(name: &str, live: &[Value], wanted: &[Value]) -> Vec<Value> {
    let over =
        |live: Option<&Value>, wanted: &Value| live.map_or(wanted.clone(), |it| overlaid((name, ""), it, wanted));
    if !SHARED.contains(&name) || !wanted.iter().all(|element| element["name"].is_string()) {
        return wanted.iter().enumerate().map(|(at, element)| over(live.get(at), element)).collect();
    }
    let mut all = live.to_vec();
    for element in wanted {
        // One volume may be mounted several times.
        match live.iter().position(|it| it["name"] == element["name"] && it["mountPath"] == element["mountPath"]) {
            Some(at) => all[at] = over(live.get(at), element),
            None => all.push(element.clone()),
        }
    }
    all
}

/// Whether the API server stores nothing for this value.
fn is_dropped(key: &str, value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::String(text) => text.is_empty(),
        Value::Array(list) => list.is_empty(),
        Value::Object(map) => map.is_empty() && key != "emptyDir",
        Value::Bool(_) | Value::Number(_) => false,
    }
}

/// The API server writes numbers and quantities in a form of its own.
fn is_same((parent, key): (&str, &str), live: &Value, wanted: &Value) -> bool {
    let quantity = |value: &Value| Quantity::parse(&value.as_str().map_or_else(|| value.to_string(), str::to_owned));
    if matches!(parent, "requests" | "limits") || key == "sizeLimit" {
        return quantity(live) == quantity(wanted);
    }
    live.as_f64().is_some_and(|number| Some(number) == wanted.as_f64())
}

#[cfg(test)]
mod tests {
    use bko_base::object::{ObjectId, Runlevel};
    use serde_json::json;

    use super::*;

    const POD: &str = "/spec/template/spec";

    fn object() -> Object {
        let mounts = json!([{"name": "a", "mountPath": "/a"}, {"name": "a", "mountPath": "/b"}]);
        let container = json!({
            "name": "server", "image": "i:1", "env": [], "volumeMounts": mounts,
            "resources": {"limits": {"cpu": 1, "memory": "1024Mi"}},
            "securityContext": {"allowPrivilegeEscalation": false},
        });
        let body = json!({
            "apiVersion": "apps/v1", "kind": "Deployment",
            "metadata": {"name": "a", "namespace": "n", "labels": {"app": "a"}, "annotations": {}},
            "spec": {"replicas": 2.0, "template": {"spec": {
                "nodeSelector": {"a": "b"}, "tolerations": [{"key": "k"}], "containers": [container],
            }}},
        });
        let id = ObjectId::of(&body).unwrap();
        Object { id, component: "server".into(), runlevel: Runlevel::Rc3, body: body.into(), source: String::new() }
    }

    /// As the API server stores it, with a container that somebody has injected.
    fn live() -> Value {
        let mut live = Value::clone(&object().body);
        live["metadata"].as_object_mut().unwrap().remove("annotations");
        live["spec"]["replicas"] = 2.into();
        let containers = live["spec"]["template"]["spec"]["containers"].as_array_mut().unwrap();
        containers[0].as_object_mut().unwrap().remove("env");
        containers[0]["imagePullPolicy"] = "Always".into();
        containers[0]["resources"]["limits"] = json!({"cpu": "1", "memory": "1Gi"});
        containers.insert(0, json!({"name": "injected"}));
        live["metadata"]["managedFields"] = json!([
            {"manager": "older", "time": "2030-01-01T00:00:00Z"},
            {"manager": "kubectl-edit", "time": "2030-01-02T00:00:00Z"},
            {"manager": INSTALLER_MANAGER, "time": "2030-01-03T00:00:00Z"},
            {"manager": "controller", "subresource": "status", "time": "2030-01-04T00:00:00Z"},
        ]);
        live
    }

    #[test]
    fn a_workload_that_its_first_use_has_started_is_no_drift() {
        let (mut object, mut live) = (object(), live());
        live["spec"]["replicas"] = 1.into();
        assert_eq!(of(&object, &live, false).unwrap().fields, [".spec.replicas"]);
        live["metadata"]["annotations"] = json!({first_use::ANNOTATION: "true"});
        std::sync::Arc::make_mut(&mut object.body)["metadata"]["annotations"] = live["metadata"]["annotations"].clone();
        assert!(of(&object, &live, false).is_none());
    }

    #[test]
    fn defaults_spellings_and_what_others_have_added_are_no_drift() {
        assert_eq!(json!(of(&object(), &live(), false)), Value::Null);
    }

    #[test]
    fn an_edit_is_named_by_its_field_and_its_writer_and_not_by_its_value() {
        for (pointer, value, field) in [
            ("/containers/1/image", json!("hunter2"), ".containers[server].image"),
            ("/containers/1/resources/limits/memory", json!("2Gi"), ".containers[server].resources.limits.memory"),
            (
                "/containers/1/securityContext",
                json!({}),
                ".containers[server].securityContext.allowPrivilegeEscalation",
            ),
            ("/nodeSelector", json!({"a": "b", "c": "hunter2"}), ".nodeSelector.c"),
            ("/tolerations", json!([{"key": "k"}, {"key": "hunter2"}]), ".tolerations[1]"),
        ] {
            let mut live = live();
            *live.pointer_mut(&format!("{POD}{pointer}")).unwrap() = value;
            let drift = of(&object(), &live, false).unwrap();
            assert_eq!(drift.fields, [format!(".spec.template.spec{field}")]);
            assert_eq!((&*drift.object, drift.manager.as_deref()), ("Deployment n/a", Some("kubectl-edit")));
            assert!(!json!(drift).to_string().contains("hunter2"));
        }
    }

    #[test]
    fn labels_count_unless_an_export_was_applied() {
        let mut live = live();
        live["metadata"]["labels"]["app"] = "other".into();
        assert_eq!(of(&object(), &live, false).unwrap().fields, [".metadata.labels.app"]);
        assert!(of(&object(), &live, true).is_none());
    }
}
