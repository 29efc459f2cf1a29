//! Constructors for what governs a tenant's namespace: roles, accounts and quotas.
//!
//! In: metadata, rights and limits. Out: values of `k8s_openapi`. IO: none.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{
    ResourceQuota, ResourceQuotaSpec, ScopeSelector, ScopedResourceSelectorRequirement, ServiceAccount,
};
use k8s_openapi::api::rbac::v1::{PolicyRule, Role, RoleBinding, RoleRef, Subject};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use crate::fields::MetadataExt as _;
use crate::parts::{quantities, strings};

/// A rule of a role, from an API group, a resource and verbs.
pub fn policy_rule(&(group, resource, verbs): &(&str, &str, &[&str])) -> PolicyRule {
    PolicyRule {
        api_groups: Some(strings(&[group])),
        resources: Some(strings(&[resource])),
        verbs: strings(verbs),
        ..PolicyRule::default()
    }
}

/// A Role. Each rule is an API group, a resource and verbs.
pub fn role(metadata: ObjectMeta, rules: &[(&str, &str, &[&str])]) -> Role {
    Role { metadata, rules: Some(rules.iter().map(policy_rule).collect()) }
}

/// The RoleBinding that grants a Role to a ServiceAccount of any namespace. The binding has the Role's metadata.
pub fn role_binding(role: &Role, account_namespace: &str, account: &str) -> RoleBinding {
    let role_ref = RoleRef {
        api_group: Some("rbac.authorization.k8s.io".into()),
        kind: "Role".into(),
        name: role.metadata.name().into(),
    };
    let subject = Subject {
        api_group: None,
        kind: "ServiceAccount".into(),
        name: account.into(),
        namespace: Some(account_namespace.into()),
    };
    RoleBinding { metadata: role.metadata.clone(), role_ref, subjects: Some(vec![subject]) }
}

/// A ServiceAccount whose token is not mounted into pods by default.
pub fn service_account(metadata: ObjectMeta) -> ServiceAccount {
    ServiceAccount { metadata, automount_service_account_token: Some(false), ..ServiceAccount::default() }
}

/// A quota with these limits, such as `requests.memory: 2Gi`.
pub fn quota(metadata: ObjectMeta, limits: &BTreeMap<String, String>) -> ResourceQuota {
    let hard = limits.iter().map(|(name, amount)| (name.clone(), Quantity(amount.clone()))).collect();
    let spec = ResourceQuotaSpec { hard: Some(hard), ..ResourceQuotaSpec::default() };
    ResourceQuota { metadata, spec: Some(spec), status: None }
}

/// A quota that forbids the system's priority classes. A pod with one could preempt the pods of any other tenant, and
/// the Pod Security level `restricted` allows them.
pub fn no_critical_pods(metadata: ObjectMeta) -> ResourceQuota {
    let critical = ScopedResourceSelectorRequirement {
        scope_name: "PriorityClass".into(),
        operator: "In".into(),
        values: Some(strings(&["system-node-critical", "system-cluster-critical"])),
    };
    let spec = ResourceQuotaSpec {
        hard: Some(quantities(&[("pods", "0")])),
        scope_selector: Some(ScopeSelector { match_expressions: Some(vec![critical]) }),
        scopes: None,
    };
    ResourceQuota { metadata, spec: Some(spec), status: None }
}
