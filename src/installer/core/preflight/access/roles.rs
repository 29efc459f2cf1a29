//! What it takes to install roles and their bindings. Pure.

use std::collections::BTreeSet;

use bko_base::object::ObjectId;
use serde_json::Value;

use super::Permission;
use super::place::{Place, add, plural};
use crate::manifest::{Rendered, is_own};

/// Whether it gives permissions.
pub fn is_role(id: &ObjectId) -> bool {
    id.group == "rbac.authorization.k8s.io" && matches!(id.kind.as_str(), "Role" | "ClusterRole")
}

/// Every permission that these roles give.
pub(super) fn grants<'a>(roles: impl Iterator<Item = &'a Value>) -> BTreeSet<Permission> {
    let mut grants = BTreeSet::new();
    for role in roles {
        let namespace = role.pointer("/metadata/namespace").and_then(Value::as_str);
        for rule in role["rules"].as_array().into_iter().flatten() {
            let list = |key: &str| {
                let items = rule.get(key).and_then(Value::as_array).into_iter().flatten();
                items.filter_map(Value::as_str).collect::<Vec<_>>()
            };
            let (verbs, names) = (list("verbs"), list("resourceNames"));
            let names: Vec<Option<&str>> =
                if names.is_empty() { vec![None] } else { names.into_iter().map(Some).collect() };
            for group in list("apiGroups") {
                for resource in list("resources") {
                    let place = Place::new(group, resource);
                    for name in &names {
                        add(&mut grants, namespace, &place, *name, &verbs);
                    }
                }
            }
        }
    }
    grants
}

/// An own component may bind a role that is not in the profile, or have one whose rules [`grants`] cannot list.
pub(super) fn own_roles(to: &mut BTreeSet<Permission>, rendered: &Rendered) {
    const RBAC: &str = "rbac.authorization.k8s.io";
    for object in rendered.objects.iter().filter(|object| object.id.group == RBAC && is_own(object)) {
        let (id, body) = (&object.id, &object.body);
        if let Some((kind, name)) = body["roleRef"]["kind"].as_str().zip(body["roleRef"]["name"].as_str())
            && !rendered.objects.iter().any(|role| role.id.kind == kind && role.id.name == name)
        {
            add(to, id.namespace.as_deref(), &Place::new(RBAC, &plural(kind)), Some(name), &["bind"]);
        }
        let has_urls = body["rules"].as_array().into_iter().flatten().any(|rule| rule["nonResourceURLs"].is_array());
        if has_urls || body["aggregationRule"].is_object() {
            add(to, None, &Place::new(RBAC, "clusterroles"), Some(&id.name), &["escalate"]);
        }
    }
}
