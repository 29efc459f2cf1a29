//! The order of kinds within a level.

use bko_base::object::ObjectId;
use serde::Serialize;

/// The ConfigMap that lists the parts of the cluster's copy of the profile. Their names begin with this one.
pub const STORED_PROFILE_MAP: &str = "bko-install-profile";

/// Objects of one wave do not need one another and are written at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Wave {
    /// Namespaces, which hold everything else.
    Namespaces,
    /// Custom resource definitions.
    Definitions,
    /// Classes, quotas and service accounts: what pods refer to by name.
    Accounts,
    /// Secrets of authorities, which others are made from.
    Authorities,
    /// Secrets and ConfigMaps.
    Configuration,
    /// Roles.
    Roles,
    /// Role bindings.
    Bindings,
    /// Services, volumes, network policies, and custom resources.
    Services,
    /// Workloads, which run pods.
    Workloads,
    /// Objects that refer to workloads from outside.
    Exposure,
    /// Hooks that the API server calls while it serves requests, including ours.
    Webhooks,
}

impl Wave {
    /// The wave of a kind. Unknown kinds are custom resources that workloads may need.
    pub fn of(id: &ObjectId) -> Self {
        match (id.group.as_str(), id.kind.as_str()) {
            ("", "Namespace") => Self::Namespaces,
            ("apiextensions.k8s.io", "CustomResourceDefinition") => Self::Definitions,
            ("", "ServiceAccount" | "ResourceQuota" | "LimitRange")
            | ("scheduling.k8s.io" | "node.k8s.io" | "storage.k8s.io" | "snapshot.storage.k8s.io", _) => Self::Accounts,
            // An interrupted run must not leave a list of parts that do not exist yet.
            ("", "ConfigMap") if id.name.starts_with(STORED_PROFILE_MAP) && id.name != STORED_PROFILE_MAP => {
                Self::Accounts
            }
            ("", "Secret" | "ConfigMap") => Self::Configuration,
            ("rbac.authorization.k8s.io", "Role" | "ClusterRole") => Self::Roles,
            ("rbac.authorization.k8s.io", _) => Self::Bindings,
            ("apps" | "batch", _) | ("", "Pod" | "ReplicationController") => Self::Workloads,
            ("networking.k8s.io", "Ingress") | ("autoscaling", _) => Self::Exposure,
            ("admissionregistration.k8s.io" | "apiregistration.k8s.io", _) => Self::Webhooks,
            _ => Self::Services,
        }
    }
}
