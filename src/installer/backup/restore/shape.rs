//! What a saved object is like in another cluster. Pure.

use std::collections::BTreeMap;

use bko_base::names::RESTORING;
use bko_base::object::Live;
use serde_json::{Map, Value, json};

/// Names the restore that made an object, so that its next run knows the object for its own.
pub(super) const MARK: &str = "bko-install/restored";

/// Storage classes: the saved name, and the one to use.
pub(super) type Classes = BTreeMap<String, String>;

/// Annotations that speak of the old cluster's volumes, of its GitOps tool, or of an earlier restore.
const OF_ONE_CLUSTER: [&str; 7] = [
    "pv.kubernetes.io/",
    "volume.kubernetes.io/",
    "volume.beta.kubernetes.io/",
    "argocd.argoproj.io/tracking-id",
    "kubectl.kubernetes.io/last-applied-configuration",
    MARK,
    RESTORING,
];

/// The object as it is created: without owners, and without what one cluster gave it.
pub(super) fn anew(saved: &Value, classes: &Classes) -> Value {
    let mut object = saved.clone();
    let kept = ["name", "namespace", "labels", "annotations", "finalizers"];
    retain(&mut object, "/metadata", |key| kept.contains(&key));
    retain(&mut object, "/metadata/annotations", |key| !OF_ONE_CLUSTER.iter().any(|old| key.starts_with(old)));
    match Live(saved).kind() {
        Some("PersistentVolumeClaim") => retain(&mut object, "/spec", |key| key != "volumeName"),
        Some("Service") if saved["spec"]["clusterIP"] != "None" => {
            retain(&mut object, "/spec", |key| !key.starts_with("clusterIP"));
        }
        _ => {}
    }
    if let Some(spec) = object.get_mut("spec") {
        map_classes(spec, classes);
    }
    object
}

fn retain(object: &mut Value, pointer: &str, keeps: impl Fn(&str) -> bool) {
    if let Some(map) = object.pointer_mut(pointer).and_then(Value::as_object_mut) {
        map.retain(|key, _| keeps(key));
    }
}

/// Renames the class in every field or value whose name ends in `storageClass` or `storageClassName`.
pub(super) fn map_classes(value: &mut Value, classes: &Classes) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(|item| map_classes(item, classes)),
        Value::Object(map) => {
            for (key, inner) in map {
                let is_class = key.ends_with("storageClass") || key.ends_with("storageClassName");
                match inner.as_str().filter(|_| is_class).and_then(|old| classes.get(old)) {
                    Some(new) => *inner = new.as_str().into(),
                    None => map_classes(inner, classes),
                }
            }
        }
        _ => {}
    }
}

/// Whether a live object has all that the wanted one says. A claim holds data, and so counts as it is.
pub(super) fn is_same(wanted: &Value, live: &Value) -> bool {
    let content = |object: &Value| -> Map<String, Value> {
        let fields = object.as_object().into_iter().flatten();
        let fields = fields.filter(|(key, _)| !["apiVersion", "metadata", "status"].contains(&key.as_str()));
        fields.map(|(key, value)| (key.clone(), value.clone())).collect()
    };
    let has_labels = || {
        let mut labels = wanted["metadata"]["labels"].as_object().into_iter().flatten();
        labels.all(|(name, text)| Live(live).label(name) == text.as_str())
    };
    match Live(wanted).kind() {
        Some("PersistentVolumeClaim") => true,
        Some("Namespace") => has_labels(),
        _ => content(wanted) == content(&anew(live, &Classes::new())),
    }
}

/// The saved owners that are there again, each with its new UID.
pub(super) fn owners(saved: &Value, uids: &BTreeMap<String, String>) -> Vec<Value> {
    let linked = |owner: &Value| {
        let mut owner = owner.clone();
        owner["uid"] = uids.get(owner["uid"].as_str()?)?.as_str().into();
        Some(owner)
    };
    saved["metadata"]["ownerReferences"].as_array().into_iter().flatten().filter_map(linked).collect()
}

/// The saved status. What described the saved generation describes the new one, and nothing else does.
pub(super) fn status(saved: &Value, generation: i64) -> Option<Value> {
    fn renumber(value: &mut Value, old: Option<i64>, new: i64) {
        match value {
            Value::Array(items) => items.iter_mut().for_each(|item| renumber(item, old, new)),
            Value::Object(map) => {
                if let Some(observed) = map.get_mut("observedGeneration") {
                    *observed = json!(if observed.as_i64() == old { new } else { 0 });
                }
                map.values_mut().for_each(|inner| renumber(inner, old, new));
            }
            _ => {}
        }
    }
    let mut status = saved.get("status")?.clone();
    renumber(&mut status, Live(saved).generation(), generation);
    Some(status)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_claim_forgets_its_volume_and_gets_the_other_class() {
        let annotations = json!({"pv.kubernetes.io/bind-completed": "yes", "mine": "a", MARK: "earlier"});
        let metadata = json!({"name": "data", "uid": "1", "ownerReferences": [{}], "annotations": annotations});
        let spec = json!({"volumeName": "pv-1", "storageClassName": "old"});
        let saved = json!({"kind": "PersistentVolumeClaim", "metadata": metadata, "spec": spec});
        let made = anew(&saved, &Classes::from([("old".into(), "new".into())]));
        assert_eq!(made["metadata"], json!({"name": "data", "annotations": {"mine": "a"}}));
        assert_eq!(made["spec"], json!({"storageClassName": "new"}));
    }

    #[test]
    fn a_status_stays_as_current_or_as_stale_as_it_was() {
        let status_of = json!({"observedGeneration": 7, "conditions": [{"observedGeneration": 1}]});
        let saved = json!({"metadata": {"generation": 7}, "status": status_of});
        let wanted = json!({"observedGeneration": 1, "conditions": [{"observedGeneration": 0}]});
        assert_eq!(status(&saved, 1), Some(wanted));
    }

    #[test]
    fn an_owner_that_is_not_there_is_left_out_so_that_nothing_is_collected() {
        let saved = json!({"metadata": {"ownerReferences": [{"uid": "a"}, {"uid": "gone"}]}});
        assert_eq!(owners(&saved, &BTreeMap::from([("a".into(), "b".into())])), [json!({"uid": "b"})]);
    }

    #[test]
    fn only_content_makes_a_conflict() {
        let secret = |uid: &str, key: &str| json!({"kind": "Secret", "metadata": {"uid": uid}, "data": {"key": key}});
        assert!(is_same(&secret("1", "a"), &secret("2", "a")));
        assert!(!is_same(&secret("1", "a"), &secret("1", "b")));
    }
}
