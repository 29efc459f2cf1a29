//! What namespaces allow: their Pod Security level and their quotas. Pure.

use std::collections::BTreeMap;

use bko_base::json::from_value;
use bko_base::object::Live;
use bko_base::quantity::Quantity;
use k8s_openapi::api::core::v1::{NamespaceCondition, NamespaceStatus};
use serde_json::Value;

use super::{Check, Finding};
use crate::manifest::Rendered;

/// Label of the level that a namespace enforces.
pub const ENFORCE: &str = "pod-security.kubernetes.io/enforce";

/// The level that the installation gives a namespace, if it does.
pub fn level_to_be<'a>(rendered: &'a Rendered, namespace: &str) -> Option<&'a str> {
    let found = rendered.objects.iter().find(|o| o.id.kind == "Namespace" && o.id.name == namespace)?;
    Live(&found.body).label(ENFORCE)
}

/// Whether a namespace is being deleted.
pub fn is_terminating(live: &Value) -> bool {
    live.pointer("/metadata/deletionTimestamp").is_some()
}

/// Findings about a namespace that is being deleted: nothing can be made in it, and it may never go
/// by itself.
pub fn terminating(name: &str, live: &Value) -> Option<Finding> {
    if !is_terminating(live) {
        return None;
    }
    // Its controller says what it waits for.
    let status: NamespaceStatus = from_value(&live["status"]).unwrap_or_default();
    let conditions: Vec<_> = status.conditions.into_iter().flatten().filter(|it| it.status == "True").collect();
    let messages = conditions.iter().filter_map(|condition| condition.message.as_deref());
    let held: Vec<&str> = messages.map(|message| message.trim_end_matches('.')).collect();
    let why = if held.is_empty() { "it is not known yet what blocks the deletion".to_owned() } else { held.join("; ") };
    let kinds = left(&conditions);
    let look = if kinds.is_empty() {
        format!("`kubectl get namespace {name} --output yaml` shows what the deletion is waiting for")
    } else {
        let kinds = kinds.join(",");
        format!(
            "start the controllers that own these finalizers, or remove the finalizers: `kubectl -n {name} get \
                 {kinds} --output yaml` shows them"
        )
    };
    let hint = format!("wait until it is gone, and run again; {look}");
    Some(Check::NAMESPACES.fail(format!("namespace \"{name}\" is being deleted: {why}"), hint))
}

/// The resources that are left in a namespace, as its conditions name them:
/// `Some resources are remaining: configmaps. has 1 resource instances, x.example.org has 2 …`
fn left(conditions: &[NamespaceCondition]) -> Vec<String> {
    let remaining = conditions.iter().filter(|c| c.type_ == "NamespaceContentRemaining");
    let lists = remaining.filter_map(|c| c.message.as_deref()?.split_once("remaining: ")).map(|(_, list)| list);
    let kinds =
        lists.flat_map(|list| list.split(", ")).filter_map(|part| part.split_once(" has ")).map(|(kind, _)| kind);
    kinds.map(|kind| kind.trim_end_matches('.').to_owned()).collect()
}

/// What pods that do not exist yet ask for, all together.
pub fn demand<'a>(workloads: impl Iterator<Item = &'a Value>) -> BTreeMap<String, Quantity> {
    let mut demand = BTreeMap::new();
    let mut add = |name: String, amount: Quantity| {
        let sum = demand.entry(name).or_insert(Quantity::ZERO);
        *sum = sum.saturating_add(amount);
    };
    for workload in workloads {
        let replicas = workload.pointer("/spec/replicas").and_then(Value::as_u64).unwrap_or(1);
        add("pods".into(), Quantity::new(replicas));
        let containers = workload.pointer("/spec/template/spec/containers").and_then(Value::as_array);
        for container in containers.into_iter().flatten() {
            for kind in ["requests", "limits"] {
                let quantities = container["resources"][kind].as_object().into_iter().flatten();
                for (name, quantity) in quantities {
                    let amount = quantity.as_str().and_then(Quantity::parse).unwrap_or_default();
                    add(format!("{kind}.{name}"), amount.saturating_mul(replicas));
                }
            }
        }
    }
    demand
}

/// Findings about the quotas of a namespace, for what is to come.
pub fn quotas(namespace: &str, quotas: &[Value], demand: &BTreeMap<String, Quantity>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for quota in quotas {
        let name = quota.pointer("/metadata/name").and_then(Value::as_str).unwrap_or_default();
        let hard = quota.pointer("/status/hard").or_else(|| quota.pointer("/spec/hard")).and_then(Value::as_object);
        for (resource, limit) in hard.into_iter().flatten() {
            // `cpu` is short for `requests.cpu`.
            let key = match resource.as_str() {
                "cpu" | "memory" => format!("requests.{resource}"),
                "count/pods" => "pods".to_owned(),
                other => other.to_owned(),
            };
            let used = quota.pointer("/status/used").and_then(|used| used.get(resource)).and_then(Value::as_str);
            let (Some(wanted), Some(limit)) = (demand.get(&key), limit.as_str().and_then(Quantity::parse)) else {
                continue;
            };
            let used = used.and_then(Quantity::parse).unwrap_or_default();
            if wanted.saturating_add(used) > limit {
                let left = limit.saturating_sub(used);
                findings.push(Check::QUOTA.fail(
                    format!(
                        "quota \"{name}\" of namespace \"{namespace}\" leaves {left} of {resource}; the platform's \
                         pods there need {wanted}"
                    ),
                    format!("raise the quota, or ask for less: `kubectl -n {namespace} describe resourcequota {name}`"),
                ));
            }
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn quotas_are_held_against_all_replicas_together() {
        let workload = json!({"spec": {"replicas": 2, "template": {"spec": {"containers": [
            {"resources": {"requests": {"cpu": "100m", "memory": "1Gi"}, "limits": {"cpu": "1"}}},
        ]}}}});
        let demand = demand([&workload].into_iter());
        assert_eq!(["pods", "requests.cpu", "limits.cpu"].map(|name| demand[name].to_string()), ["2", "0.2", "2"]);
        let quota =
            |hard: Value, used: Value| json!({"metadata": {"name": "q"}, "status": {"hard": hard, "used": used}});
        for (hard, used, fails) in [
            (json!({"pods": "2"}), json!({"pods": "0"}), false),
            (json!({"pods": "2"}), json!({"pods": "1"}), true),
            (json!({"cpu": "200m"}), json!({}), false),
            (json!({"requests.cpu": "199m"}), json!({}), true),
            (json!({"limits.memory": "1"}), json!({}), false),
            (json!({"services": "0"}), json!({}), false),
        ] {
            let found = quotas("farm", &[quota(hard.clone(), used)], &demand);
            assert_eq!(!found.is_empty(), fails, "{hard}");
        }
        let spec_only = json!({"metadata": {"name": "q"}, "spec": {"hard": {"pods": "1"}}});
        let found = quotas("farm", &[spec_only], &demand);
        assert_eq!(
            found[0].message,
            "quota \"q\" of namespace \"farm\" leaves 1 of pods; the platform's pods there need 2"
        );
    }
}
