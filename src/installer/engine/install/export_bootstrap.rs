//! Finds the objects that the first step of an export left behind. No record lists them.

use std::collections::BTreeSet;

use bko_base::names::{COMPONENT_LABEL, INSTALLER_MANAGER};
use bko_base::object::{BOOTSTRAP, ObjectId};
use bko_core::plan::{InventoryEntry, Record};
use serde_json::Value;

use crate::cluster::{Cluster, RequestError};

/// Kinds of that step and of the export's recipe, all of version v1.
const KINDS: [(&str, &str); 5] = [
    ("batch", "Job"),
    ("rbac.authorization.k8s.io", "RoleBinding"),
    ("rbac.authorization.k8s.io", "Role"),
    ("", "ServiceAccount"),
    ("", "ConfigMap"),
];

/// Finds them in the namespaces of an installation. Objects that may not be listed stay.
pub(super) async fn find(cluster: &Cluster, record: &Record) -> Result<Vec<(InventoryEntry, Value)>, RequestError> {
    let namespaces = record.inventory.iter().filter_map(|entry| entry.id.namespace.as_ref());
    let namespaces: BTreeSet<&String> = namespaces.collect();
    let (runlevel, component) = BOOTSTRAP;
    let labels = format!("app.kubernetes.io/managed-by={INSTALLER_MANAGER},{COMPONENT_LABEL}={component}");
    let known = |id: &ObjectId| record.inventory.iter().any(|entry| entry.id == *id);
    let mut found = Vec::new();
    for (namespace, (group, kind)) in namespaces.iter().flat_map(|name| KINDS.iter().map(move |kind| (name, kind))) {
        let kind = ObjectId::new(group, "v1", kind, Some(namespace), "");
        let objects = match cluster.labelled(&kind, &labels).await {
            Err(RequestError::Forbidden { .. }) => continue,
            listed => listed?,
        };
        for object in objects {
            let id = ObjectId { name: object.metadata.name.clone().unwrap_or_default(), ..kind.clone() };
            let (uid, live) = (object.metadata.uid.clone(), serde_json::to_value(object).unwrap_or_default());
            let component = component.to_owned();
            if !known(&id) {
                found.push((InventoryEntry { id, uid, component, runlevel, digest: String::new(), added: None }, live));
            }
        }
    }
    Ok(found)
}
