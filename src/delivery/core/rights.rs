//! What the server may do: in the cluster, in its own namespace, and in that of a cell.
//!
//! In: namespaces. Out: a Role and its binding. A test holds the roles of `manifests/delivery`
//! equal to them. IO: none.

use serde_json::{Value, json};

use crate::api::{GROUP, MANAGER};

/// Default namespace of the server.
pub const NAMESPACE: &str = "bko-delivery";

/// API group, resource and verbs.
pub type Rule = (&'static str, &'static str, &'static [&'static str]);

/// The rules of the server's ClusterRole.
pub const CLUSTER: &[Rule] = &[
    (GROUP, "cells", &["list", "watch"]),
    (GROUP, "cells/status", &["update"]),
    (GROUP, "datasets", &["list", "watch"]),
    (GROUP, "datasets/status", &["update"]),
    (GROUP, "stores", &["list", "watch"]),
    (GROUP, "stores/status", &["update"]),
    (GROUP, "packagedeployments", &["get", "list", "watch", "patch"]),
    (GROUP, "packagedeployments/status", &["update"]),
    (GROUP, "clickhousemigrations", &["list", "watch"]),
    (GROUP, "clickhousemigrations/status", &["update"]),
    (GROUP, "postgresmigrations", &["list", "watch"]),
    (GROUP, "postgresmigrations/status", &["update"]),
];

/// The rules of the Role in the server's own namespace, apart from its pull secrets.
pub const OWN: &[Rule] = &[("coordination.k8s.io", "leases", &["get", "list", "watch", "create", "update"])];

/// The rule by which a cell's Role names its Cell. No request needs it: the server only asks whether it holds.
pub const NAMING: Rule = (GROUP, "cells", &["use"]);

/// The other rules of a cell's Role.
pub const CELL: &[Rule] = &[
    ("batch", "jobs", &["get", "list", "watch", "create", "update", "delete"]),
    ("batch", "cronjobs", &["get", "list", "watch", "create", "update", "delete"]),
    ("batch", "cronjobs/status", &["patch"]),
    ("apps", "deployments", &["get", "list", "watch", "create", "update", "patch", "delete"]),
    ("", "configmaps", &["get", "list", "watch", "create", "delete"]),
    ("", "secrets", &["get", "list", "watch", "create", "delete"]),
    ("", "pods", &["list", "watch"]),
    ("", "serviceaccounts", &["get"]),
    ("", "namespaces", &["get"]),
    ("", "events", &["create"]),
    (GROUP, "clickhousemigrations", &["get", "create", "update", "delete"]),
    (GROUP, "postgresmigrations", &["get", "create", "update", "delete"]),
];

/// Whether the server can work in a namespace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Access {
    /// It is not known yet.
    Pending,
    /// It has every right, and its caches are filled.
    Granted,
    /// It cannot. The text says why, and how to mend it.
    Denied(String),
}

impl Access {
    /// For a namespace that no Cell names.
    pub fn no_cell(namespace: &str) -> Self {
        Self::Denied(format!(
            "no Cell uses the namespace \"{namespace}\": set spec.cell, or create a Cell for the namespace and \
                 apply the output of `bko-install cell rbac NAME`"
        ))
    }

    /// For a Cell that no Role in its namespace names.
    pub fn not_named(cell: &str, namespace: &str) -> Self {
        Self::Denied(format!(
            "namespace \"{namespace}\" is not granted to Cell \"{cell}\": run \
             `bko-install cell rbac {cell} | kubectl apply -f -`"
        ))
    }

    /// For a cell whose namespace lacks these rights, such as `create jobs`.
    pub fn lacking(cell: &str, namespace: &str, missing: &[String]) -> Self {
        let all: usize = CELL.iter().map(|(_, _, verbs)| verbs.len()).sum();
        let what = if missing.len() == all { "do anything".to_owned() } else { missing.join(", ") };
        Self::Denied(format!(
            "the controller is not allowed to {what} in namespace \"{namespace}\": run `bko-install cell rbac \
                 {cell} | kubectl apply -f -`"
        ))
    }
}

/// The Role and the RoleBinding that open `namespace` to one Cell, for the server in the namespace `server`.
pub fn grant(cell: &str, namespace: &str, server: &str) -> [Value; 2] {
    let rule = |(group, resource, verbs): &Rule| json!({"apiGroups": [group], "resources": [resource], "verbs": verbs});
    let mut naming = rule(&NAMING);
    naming["resourceNames"] = json!([cell]);
    let rules: Vec<Value> = CELL.iter().map(rule).chain([naming]).collect();
    let name = "bko-delivery-cell";
    let (version, metadata) = ("rbac.authorization.k8s.io/v1", json!({"name": name, "namespace": namespace}));
    [
        json!({"apiVersion": version, "kind": "Role", "metadata": metadata, "rules": rules}),
        json!({
            "apiVersion": version, "kind": "RoleBinding", "metadata": metadata,
            "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": name},
            "subjects": [{"kind": "ServiceAccount", "name": MANAGER, "namespace": server}],
        }),
    ]
}
