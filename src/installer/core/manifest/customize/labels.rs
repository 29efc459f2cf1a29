//! Labels for all objects. Unlike Kustomize's, they never reach selectors, claim templates or the
//! pod template of a Job, because Kubernetes refuses to change those on an installed object.

use std::collections::BTreeSet;
use std::sync::Arc;

use bko_base::object::{Object, ObjectId};
use serde_json::{Map, Value};

use super::{fields, guard, schema};

/// Most labels of one entry.
const MAX_LABELS: usize = 64;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Labels {
    pairs: Map<String, Value>,
    include_templates: bool,
}

impl Labels {
    /// Reads an entry of `labels`.
    pub(super) fn parse_entry(entry: &Value) -> Result<Self, String> {
        let map = fields::mapping(entry, &["pairs", "includeTemplates", "includeSelectors", "fields"])?;
        if fields::flag(map, "includeSelectors")? {
            return Err("includeSelectors is not supported, because the selector of an installed workload cannot \
                        change: use includeTemplates"
                .to_owned());
        }
        if !fields::list(map, "fields")?.is_empty() {
            return Err("fields is not supported: use a patch to put labels elsewhere".to_owned());
        }
        let pairs = fields::given(map, "pairs").ok_or("expected \"pairs\" with the labels")?;
        Self::parse(pairs, fields::flag(map, "includeTemplates")?)
    }

    /// Reads a mapping of labels.
    pub(super) fn parse(pairs: &Value, include_templates: bool) -> Result<Self, String> {
        let pairs = fields::metadata_map(pairs, "labels")?;
        if pairs.len() > MAX_LABELS {
            return Err(format!("expected at most {MAX_LABELS} labels, found {}", pairs.len()));
        }
        if let Some(key) = pairs.keys().find(|key| guard::is_reserved_label(key)) {
            return Err(format!("the label {key:?} is reserved, because the installer finds its objects by it"));
        }
        Ok(Self { pairs: pairs.clone(), include_templates })
    }

    pub(super) fn apply(&self, objects: &mut [Object]) -> Result<(), String> {
        let selected = selected_keys(objects);
        for object in objects {
            let id = &object.id;
            let body = Arc::make_mut(&mut object.body);
            self.add_to(body).map_err(|what| format!("{id}: {what}"))?;
            if !self.include_templates {
                continue;
            }
            for pointer in template_pointers(id) {
                let Some(template) = body.pointer_mut(pointer) else { continue };
                let outcome = self.check_selected(template, &selected).and_then(|()| self.add_to(template));
                outcome.map_err(|what| format!("{id}: {what}"))?;
            }
        }
        Ok(())
    }

    /// A pod whose selected label changed would drop out of its workload, Service or network policy.
    fn check_selected(&self, template: &Value, selected: &BTreeSet<String>) -> Result<(), String> {
        for (key, value) in &self.pairs {
            let old = &template["metadata"]["labels"][key.as_str()];
            if !old.is_null() && old != value && selected.contains(key) {
                return Err(format!("its pods are selected by the label {key:?}, so choose another key"));
            }
        }
        Ok(())
    }

    fn add_to(&self, parent: &mut Value) -> Result<(), String> {
        metadata_mut(parent, "labels").ok_or("its labels are not a mapping")?.extend(self.pairs.clone());
        Ok(())
    }
}

/// The labels or annotations of an object or template, created if they are absent. `None` if
/// something on the way is not a mapping.
pub(super) fn metadata_mut<'a>(parent: &'a mut Value, field: &str) -> Option<&'a mut Map<String, Value>> {
    let mut value = parent;
    for key in ["metadata", field] {
        value = value.as_object_mut()?.entry(key).or_insert(Value::Null);
        if value.is_null() {
            *value = Value::Object(Map::new());
        }
    }
    value.as_object_mut()
}

fn template_pointers(id: &ObjectId) -> Vec<&'static str> {
    match (id.kind.as_str(), schema::pod_pointer(id)) {
        ("Pod" | "Job", _) | (_, None) => Vec::new(),
        ("CronJob", Some(pod)) => vec!["/spec/jobTemplate", pod],
        (_, Some(pod)) => vec![pod],
    }
}

/// The label keys by which workloads, Services, budgets and network policies choose their pods.
fn selected_keys(objects: &[Object]) -> BTreeSet<String> {
    let mut keys = BTreeSet::new();
    for object in objects {
        for field in ["selector", "podSelector"] {
            let selector = &object.body["spec"][field];
            let labels = selector.get("matchLabels").unwrap_or(selector);
            keys.extend(labels.as_object().into_iter().flat_map(Map::keys).cloned());
            let expressions = selector["matchExpressions"].as_array().into_iter().flatten();
            keys.extend(expressions.filter_map(|expression| expression["key"].as_str()).map(str::to_owned));
        }
    }
    keys
}
