//! The resources that permissions name, and how they follow from kinds. Pure.

use std::collections::{BTreeMap, BTreeSet};

use bko_base::object::ObjectId;
use serde_json::Value;

use super::Permission;
use crate::manifest::Rendered;

/// Group and plural of a resource.
pub(super) struct Place {
    pub(super) group: String,
    resource: String,
}

impl Place {
    pub(super) fn new(group: &str, resource: &str) -> Self {
        Self { group: group.to_owned(), resource: resource.to_owned() }
    }

    pub(super) fn of(id: &ObjectId, plurals: &Plurals) -> Self {
        let known = plurals.get(&(id.group.clone(), id.kind.clone())).cloned();
        Self { group: id.group.clone(), resource: known.unwrap_or_else(|| plural(&id.kind)) }
    }
}

/// Plurals by group and kind, where they are known.
pub type Plurals = BTreeMap<(String, String), String>;

/// Plurals of the kinds that the bundle itself defines.
pub fn plurals(rendered: &Rendered) -> Plurals {
    let definitions = rendered.objects.iter().filter(|object| object.id.kind == "CustomResourceDefinition");
    let entry = |body: &Value| {
        let text = |pointer| body.pointer(pointer)?.as_str().map(str::to_owned);
        Some(((text("/spec/group")?, text("/spec/names/kind")?), text("/spec/names/plural")?))
    };
    definitions.filter_map(|object| entry(&object.body)).collect()
}

/// The plural of a built-in kind, which follows English.
pub(super) fn plural(kind: &str) -> String {
    let kind = kind.to_lowercase();
    match kind.as_str() {
        kind if kind.ends_with('y') => format!("{}ies", kind.trim_end_matches('y')),
        kind if kind.ends_with('s') => format!("{kind}es"),
        kind => format!("{kind}s"),
    }
}

/// The resources of a custom resource definition, which its name tells.
pub(super) fn instances(id: &ObjectId) -> Option<Place> {
    let definition = id.group == "apiextensions.k8s.io" && id.kind == "CustomResourceDefinition";
    let (plural, group) = id.name.split_once('.').filter(|_| definition)?;
    Some(Place::new(group, plural))
}

pub(super) fn add(
    to: &mut BTreeSet<Permission>,
    namespace: Option<&str>,
    place: &Place,
    name: Option<&str>,
    verbs: &[&str],
) {
    to.extend(verbs.iter().map(|verb| Permission {
        namespace: namespace.map(str::to_owned),
        group: place.group.clone(),
        resource: place.resource.clone(),
        name: name.map(str::to_owned),
        verb: (*verb).to_owned(),
    }));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plurals_follow_english() {
        for (kind, expected) in [
            ("NetworkPolicy", "networkpolicies"),
            ("Ingress", "ingresses"),
            ("IngressClass", "ingressclasses"),
            ("PodDisruptionBudget", "poddisruptionbudgets"),
            ("Namespace", "namespaces"),
        ] {
            assert_eq!(plural(kind), expected);
        }
    }
}
