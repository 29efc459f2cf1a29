//! Fields that the API server does not let anybody change.
//!
//! A plan learns them from dry runs. An export without a cluster has only this table of Kubernetes' own kinds.

use bko_base::object::{Object, ObjectId};
use bko_base::quantity::Quantity;
use serde_json::Value;

use crate::plan::loss;

const CLAIM_FIELDS: &[&str] =
    &["spec.accessModes", "spec.storageClassName", "spec.volumeMode", "spec.selector", "spec.dataSource"];
const CLAIM_SIZE: &str = "spec.resources.requests.storage";

/// What the API server fills in where one of the fields is left out.
const DEFAULTS: [(&str, &str); 7] = [
    ("spec.podManagementPolicy", "OrderedReady"),
    ("spec.completionMode", "NonIndexed"),
    ("spec.volumeMode", "Filesystem"),
    ("reclaimPolicy", "Delete"),
    ("volumeBindingMode", "Immediate"),
    ("preemptionPolicy", "PreemptLowerPriority"),
    ("type", "Opaque"),
];

/// The fields of an object that are fixed once it exists with this body.
pub(super) fn fields(id: &ObjectId, body: &Value) -> &'static [&'static str] {
    match (id.group.as_str(), id.kind.as_str()) {
        ("", "ConfigMap") if body["immutable"] == true => &["immutable", "data", "binaryData"],
        ("", "PersistentVolumeClaim") => CLAIM_FIELDS,
        ("", "Secret") => &["type"],
        ("", "Service") => &["spec.clusterIP", "spec.loadBalancerClass"],
        ("apiextensions.k8s.io", "CustomResourceDefinition") => &["spec.scope", "spec.names.kind"],
        ("apps", "Deployment" | "DaemonSet" | "ReplicaSet") => &["spec.selector"],
        ("apps", "StatefulSet") => {
            &["spec.selector", "spec.serviceName", "spec.podManagementPolicy", "spec.volumeClaimTemplates"]
        }
        ("batch", "Job") => &["spec.selector", "spec.template", "spec.completionMode"],
        ("networking.k8s.io", "IngressClass") => &["spec.controller"],
        ("node.k8s.io", "RuntimeClass") => &["handler"],
        ("rbac.authorization.k8s.io", "RoleBinding" | "ClusterRoleBinding") => &["roleRef.kind", "roleRef.name"],
        ("scheduling.k8s.io", "PriorityClass") => &["value", "preemptionPolicy"],
        ("storage.k8s.io", "StorageClass") => &["provisioner", "parameters", "reclaimPolicy", "volumeBindingMode"],
        _ => &[],
    }
}

/// Why an object cannot be changed from its `earlier` body, if it cannot.
pub(super) fn change(earlier: &Value, object: &Object) -> Option<String> {
    let changed = fields(&object.id, earlier).iter().filter(|field| is_refused(field, earlier, &object.body));
    let mut reasons: Vec<String> = changed.map(|field| format!("{field} cannot be changed")).collect();
    let size = |body: &Value| Quantity::parse(at(body, CLAIM_SIZE).as_str()?);
    let shrinks = size(earlier).zip(size(&object.body)).is_some_and(|(old, new)| new < old);
    if object.id.kind == "PersistentVolumeClaim" && shrinks {
        reasons.push(format!("{CLAIM_SIZE} cannot be reduced"));
    }
    (!reasons.is_empty()).then(|| describe_immutable(object, &reasons.join(", ")))
}

/// One line for the user about an object that cannot be changed, with the cost of recreating it.
pub fn describe_immutable(object: &Object, why: &str) -> String {
    format!("{}: {why} (if it is recreated: {})", object.id, loss(&object.id, &object.body))
}

fn is_refused(field: &str, earlier: &Value, wanted: &Value) -> bool {
    let (old, new) = (at(earlier, field), at(wanted, field));
    let types = [earlier, wanted].map(|body| body["spec"]["type"].as_str());
    let may_change = match field {
        // A Service keeps its address when the manifest stops naming it.
        "spec.clusterIP" => types.contains(&Some("ExternalName")) || (new.is_null() && old != "None"),
        "spec.loadBalancerClass" => types != [Some("LoadBalancer"); 2],
        _ => false,
    };
    old != new && !may_change
}

/// The value of a field as the API server has it, or null.
fn at(body: &Value, field: &str) -> Value {
    let value = field.split('.').fold(body, |value, step| &value[step]);
    match DEFAULTS.iter().find(|(name, _)| *name == field) {
        Some((_, default)) if value.is_null() => Value::from(*default),
        _ => value.clone(),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bko_base::object::Runlevel;
    use serde_json::json;

    use super::*;

    fn is_immutable(group: &str, kind: &str, old: Value, new: Value) -> bool {
        let object = Object {
            id: ObjectId::new(group, "v1", kind, None, "a"),
            component: String::new(),
            runlevel: Runlevel::Rc2,
            body: Arc::new(json!({"spec": new})),
            source: String::new(),
        };
        change(&json!({"spec": old}), &object).is_some()
    }

    #[test]
    fn a_claim_may_grow_but_not_shrink() {
        let size = |size: &str| json!({"resources": {"requests": {"storage": size}}});
        let to = |new| is_immutable("", "PersistentVolumeClaim", size("1Gi"), size(new));
        assert_eq!(["2Gi", "1024Mi", "1G"].map(to), [false, false, true]);
    }

    #[test]
    fn a_service_keeps_its_address() {
        let service = |old: Option<&str>, new: Option<&str>| {
            is_immutable("", "Service", json!({"clusterIP": old}), json!({"clusterIP": new}))
        };
        assert!(service(Some("10.0.0.1"), Some("10.0.0.2")) && service(Some("None"), None));
        assert!(!service(Some("10.0.0.1"), None) && !service(None, None));
    }

    #[test]
    fn a_default_may_be_spelled_out_and_other_groups_have_no_rules() {
        let policy =
            |group, name: &str| is_immutable(group, "StatefulSet", json!({}), json!({"podManagementPolicy": name}));
        assert!(policy("apps", "Parallel"));
        assert!(!policy("apps", "OrderedReady") && !policy("apps.kruise.io", "Parallel"));
    }
}
