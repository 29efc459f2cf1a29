//! The `readiness` of own components as CEL expressions, which Flux reads from version 2.5 on.

use std::collections::BTreeMap;

use bko_base::object::Object;
use serde::Serialize;
use serde_json::Value;

use crate::bundle::policy::Policy;
use crate::manifest::is_own;

/// One entry of a Kustomization's `healthCheckExprs`.
#[derive(PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Rule {
    api_version: String,
    kind: String,
    current: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    failed: String,
}

/// The rule that an own component declares for this object, if it names conditions that must be true.
pub(super) fn rule(object: &Object, policies: &BTreeMap<String, Policy>) -> Option<Rule> {
    let id = &object.id;
    let policy = policies.get(&object.component).filter(|_| is_own(object))?;
    let declared = policy.readiness.iter().find(|declared| declared.is_of(&id.group, &id.kind))?;
    (!declared.ready.is_empty()).then(|| Rule {
        api_version: id.api_version(),
        kind: id.kind.clone(),
        current: expression(&declared.ready, " && "),
        failed: expression(&declared.failed, " || "),
    })
}

/// Flux takes one rule for each kind in a level. A kind whose objects have different rules gets none, because
/// some of them might never meet it.
pub(super) fn rules<'a>(objects: impl Iterator<Item = &'a Object>, policies: &BTreeMap<String, Policy>) -> Vec<Rule> {
    let mut by_kind: BTreeMap<(&str, &str), Vec<Option<Rule>>> = BTreeMap::new();
    for object in objects {
        let found = by_kind.entry((object.id.group.as_str(), object.id.kind.as_str())).or_default();
        let wanted = rule(object, policies);
        if !found.contains(&wanted) {
            found.push(wanted);
        }
    }
    by_kind.into_values().filter(|found| found.len() == 1).flatten().flatten().collect()
}

/// Joins a test for each condition: that it is true, and not from an earlier generation.
fn expression(conditions: &[String], operator: &str) -> String {
    let is_true = |condition: &String| {
        let name = Value::from(condition.as_str());
        format!(
            "status.conditions.exists(c, c.type == {name} && c.status == \"True\" && \
             (!has(c.observedGeneration) || c.observedGeneration >= metadata.generation))"
        )
    };
    conditions.iter().map(is_true).collect::<Vec<_>>().join(operator)
}
