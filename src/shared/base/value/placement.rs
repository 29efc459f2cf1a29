//! Kubernetes' rules for where a pod runs: selector, tolerations, affinity. Pure.
//!
//! The types of the fields are checked before, by [`strict`](super::strict).

use serde_json::Value;

use super::labels::{self, items, one_of, text};
use crate::dns;

const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";
const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";

/// `nodeSelector`, `tolerations` and `affinity` of a mapping, as in a pod's spec.
///
/// # Errors
/// The first thing that an API server would refuse, with its field.
pub fn check(spec: &Value) -> Result<(), String> {
    spec["nodeSelector"].as_object().map_or(Ok(()), labels::labels).map_err(|what| format!("nodeSelector: {what}"))?;
    items(spec, "tolerations", toleration)?;
    within(spec, "affinity", |affinity| {
        within(affinity, "nodeAffinity", nodes)?;
        within(affinity, "podAffinity", pods)?;
        within(affinity, "podAntiAffinity", pods)
    })
}

pub(super) fn toleration(item: &Value) -> Result<(), String> {
    let exists = one_of(item, "operator", &["", "Equal", "Exists"])? == "Exists";
    let effect = one_of(item, "effect", &["", "NoSchedule", "PreferNoSchedule", "NoExecute"])?;
    match text(item, "key") {
        "" if !exists => return Err("key: is missing; only the operator Exists needs none".into()),
        "" => {}
        key => labels::key(key).map_err(|what| format!("key: {what}"))?,
    }
    if exists && !text(item, "value").is_empty() {
        return Err("value: must be empty with the operator Exists".into());
    }
    if !item["tolerationSeconds"].is_null() && effect != "NoExecute" {
        return Err("tolerationSeconds: needs the effect NoExecute".into());
    }
    labels::value(text(item, "value")).map_err(|what| format!("value: {what}"))
}

fn nodes(affinity: &Value) -> Result<(), String> {
    within(affinity, REQUIRED, |required| match required["nodeSelectorTerms"][0] {
        Value::Null => Err("nodeSelectorTerms: expected at least one".into()),
        _ => items(required, "nodeSelectorTerms", node_term),
    })?;
    items(affinity, PREFERRED, |item| weight(item).and_then(|()| within(item, "preference", node_term)))
}

fn node_term(term: &Value) -> Result<(), String> {
    const OPERATORS: [&str; 6] = ["In", "NotIn", "Exists", "DoesNotExist", "Gt", "Lt"];
    items(term, "matchExpressions", |item| labels::requirement(item, &OPERATORS))?;
    items(term, "matchFields", |item| {
        one_of(item, "key", &["metadata.name"])?;
        one_of(item, "operator", &["In", "NotIn"])?;
        match item["values"].as_array().map(Vec::as_slice) {
            Some([Value::String(name)]) if dns::is_name(name) => Ok(()),
            _ => Err("values: expected the name of one node".into()),
        }
    })
}

fn pods(affinity: &Value) -> Result<(), String> {
    items(affinity, REQUIRED, pod_term)?;
    items(affinity, PREFERRED, |item| {
        weight(item)?;
        pod_term(&item["podAffinityTerm"]).map_err(|what| format!("podAffinityTerm.{what}"))
    })
}

fn pod_term(term: &Value) -> Result<(), String> {
    let texts = |field: &str| term[field].as_array().into_iter().flatten().filter_map(Value::as_str);
    labels::key(text(term, "topologyKey")).map_err(|what| format!("topologyKey: {what}"))?;
    labels::selector(term, "labelSelector")?;
    labels::selector(term, "namespaceSelector")?;
    for field in ["matchLabelKeys", "mismatchLabelKeys"] {
        texts(field).try_for_each(labels::key).map_err(|what| format!("{field}: {what}"))?;
        if texts(field).next().is_some() && term["labelSelector"].is_null() {
            return Err(format!("{field}: needs a labelSelector"));
        }
    }
    match texts("namespaces").find(|name| !dns::is_label(name)) {
        Some(name) => Err(format!("namespaces: expected names of namespaces, found {name:?}")),
        None => Ok(()),
    }
}

fn weight(item: &Value) -> Result<(), String> {
    match item["weight"].as_i64() {
        Some(1..=100) => Ok(()),
        _ => Err(format!("weight: expected a number from 1 to 100, found {}", item["weight"])),
    }
}

/// Checks the mapping in a field, if there is one.
fn within(parent: &Value, field: &str, check: impl Fn(&Value) -> Result<(), String>) -> Result<(), String> {
    if parent[field].is_null() { Ok(()) } else { check(&parent[field]).map_err(|what| format!("{field}.{what}")) }
}
