//! The kinds of the modelled API server, and how they differ.

use serde_json::Value;

/// The kinds that the controllers use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    Project,
    StatefulSet,
    Service,
    Pod,
    ConfigMap,
    Claim,
    Snapshot,
    Lease,
    Budget,
    Slice,
    Job,
    CronJob,
    Deployment,
    Secret,
    Package,
    Cell,
    Store,
    DataSet,
    ClickHouseMigration,
    PostgresMigration,
    Event,
}

impl Kind {
    /// From the plural in a path.
    pub fn from_plural(plural: &str) -> Option<Self> {
        Some(match plural {
            "buildprojects" => Self::Project,
            "statefulsets" => Self::StatefulSet,
            "services" => Self::Service,
            "pods" => Self::Pod,
            "configmaps" => Self::ConfigMap,
            "persistentvolumeclaims" => Self::Claim,
            "volumesnapshots" => Self::Snapshot,
            "leases" => Self::Lease,
            "poddisruptionbudgets" => Self::Budget,
            "endpointslices" => Self::Slice,
            "jobs" => Self::Job,
            "cronjobs" => Self::CronJob,
            "deployments" => Self::Deployment,
            "secrets" => Self::Secret,
            "packagedeployments" => Self::Package,
            "cells" => Self::Cell,
            "stores" => Self::Store,
            "datasets" => Self::DataSet,
            "clickhousemigrations" => Self::ClickHouseMigration,
            "postgresmigrations" => Self::PostgresMigration,
            "events" => Self::Event,
            _ => return None,
        })
    }

    pub fn plural(self) -> &'static str {
        match self {
            Self::Project => "buildprojects",
            Self::StatefulSet => "statefulsets",
            Self::Service => "services",
            Self::Pod => "pods",
            Self::ConfigMap => "configmaps",
            Self::Claim => "persistentvolumeclaims",
            Self::Snapshot => "volumesnapshots",
            Self::Lease => "leases",
            Self::Budget => "poddisruptionbudgets",
            Self::Slice => "endpointslices",
            Self::Job => "jobs",
            Self::CronJob => "cronjobs",
            Self::Deployment => "deployments",
            Self::Secret => "secrets",
            Self::Package => "packagedeployments",
            Self::Cell => "cells",
            Self::Store => "stores",
            Self::DataSet => "datasets",
            Self::ClickHouseMigration => "clickhousemigrations",
            Self::PostgresMigration => "postgresmigrations",
            Self::Event => "events",
        }
    }

    /// Kind and version, for lists.
    pub fn type_meta(self) -> (&'static str, &'static str) {
        match self {
            Self::Project => ("buildkit-operator.socialgouv.github.io/v1alpha1", "BuildProject"),
            Self::StatefulSet => ("apps/v1", "StatefulSet"),
            Self::Service => ("v1", "Service"),
            Self::Pod => ("v1", "Pod"),
            Self::ConfigMap => ("v1", "ConfigMap"),
            Self::Claim => ("v1", "PersistentVolumeClaim"),
            Self::Snapshot => ("snapshot.storage.k8s.io/v1", "VolumeSnapshot"),
            Self::Lease => ("coordination.k8s.io/v1", "Lease"),
            Self::Budget => ("policy/v1", "PodDisruptionBudget"),
            Self::Slice => ("discovery.k8s.io/v1", "EndpointSlice"),
            Self::Job => ("batch/v1", "Job"),
            Self::CronJob => ("batch/v1", "CronJob"),
            Self::Deployment => ("apps/v1", "Deployment"),
            Self::Secret => ("v1", "Secret"),
            Self::Package => ("datakit.infoblox.dev/v1alpha1", "PackageDeployment"),
            Self::Cell => ("datakit.infoblox.dev/v1alpha1", "Cell"),
            Self::Store => ("datakit.infoblox.dev/v1alpha1", "Store"),
            Self::DataSet => ("datakit.infoblox.dev/v1alpha1", "DataSet"),
            Self::ClickHouseMigration => ("datakit.infoblox.dev/v1alpha1", "ClickHouseMigration"),
            Self::PostgresMigration => ("datakit.infoblox.dev/v1alpha1", "PostgresMigration"),
            Self::Event => ("events.k8s.io/v1", "Event"),
        }
    }

    pub(crate) fn has_status(self) -> bool {
        !matches!(self, Self::ConfigMap | Self::Secret | Self::Lease | Self::Slice | Self::Event)
    }

    pub(crate) fn has_generation(self) -> bool {
        matches!(self, Self::Project | Self::StatefulSet | Self::Budget | Self::Job | Self::CronJob | Self::Deployment)
            || self.is_of_delivery()
    }

    /// Whether to replace what is not there is to create it.
    pub(crate) fn comes_by_replacement(self) -> bool {
        matches!(self, Self::Service | Self::Lease)
    }

    /// Whether a replacement may leave out the version that it replaces.
    pub(crate) fn unconditional(self) -> bool {
        !matches!(self, Self::Project | Self::Snapshot | Self::Lease) && !self.is_of_delivery()
    }

    pub(crate) fn is_of_delivery(self) -> bool {
        matches!(
            self,
            Self::Package
                | Self::Cell
                | Self::Store
                | Self::DataSet
                | Self::ClickHouseMigration
                | Self::PostgresMigration
        )
    }

    /// Whether a replacement changes what cannot be changed.
    pub(crate) fn forbids(self, old: &Value, new: &Value) -> bool {
        let changes = |path| old.pointer(path) != new.pointer(path);
        match self {
            Self::Job => changes("/spec/template/spec"),
            Self::ConfigMap | Self::Secret => old["immutable"] == true && (changes("/data") || changes("/immutable")),
            _ => false,
        }
    }

    /// Whether a replacement begins another generation.
    pub(crate) fn advances(self, old: &Value, new: &Value) -> bool {
        let annotated = self == Self::Deployment && old["metadata"]["annotations"] != new["metadata"]["annotations"];
        self.has_generation() && (annotated || old["spec"] != new["spec"])
    }
}

/// How many there are.
pub const KINDS: usize = Kind::Event as usize + 1;
