//! Lets the scheduled backup read the Secrets of an own component, and no others in their namespaces. Pure.

use std::collections::BTreeMap;

use bko_base::names::BACKUP_MANAGER;
use bko_base::object::{Object, ObjectId};
use serde_json::{Value, json};

use crate::manifest::Rendered;
use crate::plan::is_secret;

const RBAC: &str = "rbac.authorization.k8s.io";

/// A Role and a RoleBinding for each namespace in which these objects of one component have Secrets. There are none
/// unless the installation has the backup's service account.
pub(super) fn roles(rendered: &Rendered, objects: &[Object]) -> Vec<Value> {
    let home = rendered.operator_namespace.as_str();
    let account = ObjectId::core("ServiceAccount", Some(home), BACKUP_MANAGER);
    let Some(first) = objects.first().filter(|_| rendered.objects.iter().any(|object| object.id == account)) else {
        return Vec::new();
    };
    let mut secrets: BTreeMap<Option<&str>, Vec<&str>> = BTreeMap::new();
    for secret in objects.iter().filter(|object| is_secret(&object.body)) {
        secrets.entry(secret.id.namespace.as_deref()).or_default().push(&secret.id.name);
    }
    let (name, api_version) = (format!("{BACKUP_MANAGER}-own-{}", first.component), format!("{RBAC}/v1"));
    let mut roles = Vec::new();
    for (namespace, names) in secrets {
        let metadata = json!({"name": name, "namespace": namespace});
        let rule = json!({"apiGroups": [""], "resources": ["secrets"], "resourceNames": names, "verbs": ["get"]});
        roles.push(json!({"apiVersion": api_version, "kind": "Role", "metadata": metadata, "rules": [rule]}));
        roles.push(json!({
            "apiVersion": api_version,
            "kind": "RoleBinding",
            "metadata": metadata,
            "roleRef": {"apiGroup": RBAC, "kind": "Role", "name": name},
            "subjects": [{"kind": "ServiceAccount", "name": BACKUP_MANAGER, "namespace": home}],
        }));
    }
    roles
}
