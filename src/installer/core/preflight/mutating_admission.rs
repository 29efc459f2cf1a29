//! Who may have changed a pod: the mutating policies and webhooks that see pods
//! of a namespace. Pure.

use bko_base::json::from_value;
use k8s_openapi::api::admissionregistration::v1::RuleWithOperations;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use serde::Deserialize;
use serde_json::Value;

use super::admission::Mutation;

/// What intercepts the creation of objects.
#[derive(Clone, Debug, Default)]
pub struct Interceptors {
    /// MutatingAdmissionPolicies.
    pub policies: Vec<Value>,
    /// Their bindings; a policy without one does nothing.
    pub bindings: Vec<Value>,
    /// MutatingWebhookConfigurations.
    pub webhooks: Vec<Value>,
    /// LimitRanges of the namespace.
    pub limits: Vec<Value>,
}

/// The fields that we read of a MutatingAdmissionPolicy or its binding, which all versions of their API share.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct PolicySpec {
    match_constraints: Scope,
    mutations: Value,
    policy_name: String,
    match_resources: Scope,
}

impl PolicySpec {
    fn of(object: &Value) -> Self {
        from_value(&object["spec"]).unwrap_or_default()
    }
}

/// The requests that a webhook or a policy intercepts.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Scope {
    /// The name of a webhook.
    name: String,
    #[serde(alias = "resourceRules")]
    rules: Vec<RuleWithOperations>,
    namespace_selector: Option<LabelSelector>,
}

impl Scope {
    fn has_namespace(&self, labels: &Value) -> bool {
        self.namespace_selector.as_ref().is_none_or(|selector| matches(selector, labels))
    }

    fn has_new_pods(&self) -> bool {
        let has = |items: &Option<Vec<String>>, wanted: &[&str]| {
            items.iter().flatten().any(|item| wanted.contains(&item.as_str()))
        };
        self.rules.iter().any(|rule| {
            has(&rule.api_groups, &["", "*"])
                && has(&rule.resources, &["pods", "*", "*/*", "pods/*"])
                && has(&rule.operations, &["CREATE", "*"])
        })
    }
}

/// The possible authors of these changes, for a message; empty when nobody is known. A policy that
/// names a changed field is certain; a webhook is only possible.
pub fn suspects(mutations: &[&Mutation], all: &Interceptors, labels: &Value) -> Vec<String> {
    let mut suspects = Vec::new();
    let resources_only = mutations.iter().all(|m| m.path.contains(".limits") || m.path.contains(".requests"));
    if resources_only {
        suspects.extend(all.limits.iter().map(|limit| format!("LimitRange \"{}\"", name(limit))));
    }
    let bindings: Vec<_> = all.bindings.iter().map(PolicySpec::of).collect();
    let active: Vec<&Value> = all.policies.iter().filter(|policy| is_active(policy, &bindings, labels)).collect();
    let naming: Vec<&Value> = active.iter().copied().filter(|policy| names_a_field(policy, mutations)).collect();
    let policies = if naming.is_empty() { &active } else { &naming };
    suspects.extend(policies.iter().map(|policy| format!("MutatingAdmissionPolicy \"{}\"", name(policy))));
    if naming.is_empty() {
        for configuration in &all.webhooks {
            let hooks: Vec<Scope> = from_value(&configuration["webhooks"]).unwrap_or_default();
            for hook in hooks.iter().filter(|hook| hook.has_new_pods() && hook.has_namespace(labels)) {
                let hook = &hook.name;
                suspects
                    .push(format!("webhook \"{hook}\" of MutatingWebhookConfiguration \"{}\"", name(configuration)));
            }
        }
    }
    suspects
}

fn name(object: &Value) -> &str {
    object.pointer("/metadata/name").and_then(Value::as_str).unwrap_or_default()
}

fn is_active(policy: &Value, bindings: &[PolicySpec], labels: &Value) -> bool {
    let scope = PolicySpec::of(policy).match_constraints;
    let binds =
        |binding: &PolicySpec| binding.policy_name == name(policy) && binding.match_resources.has_namespace(labels);
    bindings.iter().any(binds) && scope.has_new_pods() && scope.has_namespace(labels)
}

/// Whether the policy's expressions contain the last name of a changed field.
fn names_a_field(policy: &Value, mutations: &[&Mutation]) -> bool {
    let text = PolicySpec::of(policy).mutations.to_string();
    mutations.iter().any(|mutation| {
        let field = mutation.path.rsplit('.').next().unwrap_or_default();
        let field = field.split('[').next().unwrap_or_default();
        !field.is_empty() && text.contains(field)
    })
}

fn matches(selector: &LabelSelector, labels: &Value) -> bool {
    let label = |key: &str| labels.get(key).and_then(Value::as_str);
    selector.match_labels.iter().flatten().all(|(key, wanted)| label(key) == Some(wanted.as_str()))
        && selector.match_expressions.iter().flatten().all(|expression| {
            let value = label(&expression.key);
            let listed = expression.values.iter().flatten().any(|wanted| Some(wanted.as_str()) == value);
            match expression.operator.as_str() {
                "In" => listed,
                "NotIn" => !listed,
                "Exists" => value.is_some(),
                "DoesNotExist" => value.is_none(),
                _ => true,
            }
        })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn policy(name: &str, expression: &str, selector: Value) -> Value {
        json!({
            "metadata": {"name": name},
            "spec": {
                "matchConstraints": {
                    "namespaceSelector": selector,
                    "resourceRules": [{"apiGroups": [""], "operations": ["CREATE"], "resources": ["pods"]}],
                },
                "mutations": [{"applyConfiguration": {"expression": expression}}],
            },
        })
    }

    fn binding(policy: &str) -> Value {
        json!({"metadata": {"name": policy}, "spec": {"policyName": policy}})
    }

    #[test]
    fn the_policy_that_names_the_field_is_blamed_alone() {
        let webhook = json!({"metadata": {"name": "mesh"}, "webhooks": [{
            "name": "inject.mesh.io", "rules": [{"apiGroups": ["*"], "operations": ["*"], "resources": ["pods"]}],
            "namespaceSelector": {"matchExpressions": [{"key": "mesh", "operator": "In", "values": ["on"]}]},
        }]});
        let mut all = Interceptors {
            policies: vec![
                policy("hardened", "Object{spec: … allowPrivilegeEscalation: false}", Value::Null),
                policy("other", "Object{metadata: …}", Value::Null),
                policy("elsewhere", "allowPrivilegeEscalation", json!({"matchLabels": {"team": "x"}})),
                policy("unbound", "allowPrivilegeEscalation", Value::Null),
            ],
            bindings: vec![binding("hardened"), binding("other"), binding("elsewhere")],
            webhooks: vec![webhook],
            limits: Vec::new(),
        };
        let escalation = Mutation {
            path: ".spec.containers[buildkitd].securityContext.allowPrivilegeEscalation".into(),
            sent: None,
            got: Some(json!(false)),
        };
        let labels = json!({"mesh": "on"});
        assert_eq!(suspects(&[&escalation], &all, &labels), ["MutatingAdmissionPolicy \"hardened\""]);
        all.policies.clear();
        assert_eq!(
            suspects(&[&escalation], &all, &labels),
            ["webhook \"inject.mesh.io\" of MutatingWebhookConfiguration \"mesh\""]
        );
        assert!(suspects(&[&escalation], &all, &json!({})).is_empty());
    }
}
