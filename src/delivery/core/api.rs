//! The custom resources of delivery, and the labels and conditions that they carry.
//!
//! They have every field of the reference's kinds, so existing objects keep working.
//! `manifests/delivery-crd` is generated from these types. IO: none.

pub(crate) mod bounds;
mod cell;
pub mod condition;
pub mod definitions;
mod deployment;
mod migration;
mod status;
mod store;

pub use cell::*;
pub use deployment::*;
pub use migration::*;
pub use status::*;
pub use store::*;

/// API group of all kinds.
pub const GROUP: &str = "datakit.infoblox.dev";
/// `apiVersion` of all kinds.
pub const API_VERSION: &str = "datakit.infoblox.dev/v1alpha1";
/// Field manager, user agent and ServiceAccount of the server.
pub const MANAGER: &str = "bko-delivery";
/// Holds a PackageDeployment until its objects in another namespace are gone.
pub const FINALIZER: &str = "datakit.infoblox.dev/cleanup";

/// A DNS label, such as the name of a namespace.
const LABEL: &str = "^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$";
/// A duration as Go writes it, such as `1h30m`.
const DURATION: &str = r"^([0-9]+(\.[0-9]+)?(ms|s|m|h))+$";

/// Labels of the objects that the controller makes.
pub mod label {
    /// Name of the package.
    pub const NAME: &str = "app.kubernetes.io/name";
    /// Version of the package.
    pub const VERSION: &str = "app.kubernetes.io/version";
    /// Always [`CONTROLLER`].
    pub const MANAGED_BY: &str = "app.kubernetes.io/managed-by";
    /// The value of [`MANAGED_BY`].
    pub const CONTROLLER: &str = "dk-controller";
    /// Name of the package.
    pub const PACKAGE: &str = "datakit.infoblox.dev/package";
    /// `batch`, `streaming` or `semantic`.
    pub const MODE: &str = "datakit.infoblox.dev/mode";
    /// Name of the PackageDeployment.
    pub const DEPLOYMENT: &str = "datakit.infoblox.dev/deployment";
    /// UID of the PackageDeployment.
    pub const OWNER: &str = "datakit.infoblox.dev/owner";
    /// Name of the cell.
    pub const CELL: &str = "datakit.infoblox.dev/cell";
    /// The first 16 hex digits of the package's digest.
    pub const DIGEST: &str = "datakit.infoblox.dev/digest";
    /// On a user's Deployment: the semantic package whose revisions it follows.
    pub const CUBE: &str = "datakit.infoblox.dev/cube";
}

/// Annotations.
pub mod annotation {
    /// On a PackageDeployment: each new value asks for one run.
    pub const RUN: &str = "datakit.infoblox.dev/run";
    /// `namespace/name` of the PackageDeployment.
    pub const OWNER: &str = "datakit.infoblox.dev/owner";
    /// On a migration: a [`bko_sql_core::Decision`] as JSON.
    pub const REQUEST: &str = "datakit.infoblox.dev/request";
    /// On a migration: `true` lets it run after a higher order.
    pub const ALLOW_OUT_OF_ORDER: &str = "datakit.infoblox.dev/allow-out-of-order";
    /// On a migration: each new value has the ledger read.
    pub const REFRESH: &str = "datakit.infoblox.dev/refresh";
    /// On a migration: a [`Survey`](crate::migrations::survey::Survey) as JSON. Each new value has that tool's table read.
    pub const SURVEY: &str = "datakit.infoblox.dev/survey";
    /// On a package's migration: the object that comes before it.
    pub(crate) const AFTER: &str = "datakit.infoblox.dev/after";
    /// On a package's last migration of a database: each new value has the ledger read.
    pub const RELEASE: &str = "datakit.infoblox.dev/release";
    /// On a package's migration: its path in the package.
    pub const FILE: &str = "datakit.infoblox.dev/file";
    /// The package's whole digest.
    pub const DIGEST: &str = "datakit.infoblox.dev/digest";
}

/// Reasons of conditions that the reference gives too.
pub mod reason {
    /// The spec is wrong.
    pub const VALIDATION_FAILED: &str = "ValidationFailed";
    /// The package is being fetched.
    pub(crate) const PULLING: &str = "Pulling";
    /// The package could not be fetched.
    pub const PULL_FAILED: &str = "PullFailed";
    /// The package was fetched.
    pub(crate) const PACKAGE_READY: &str = "PackageReady";
    /// No workload can be made of the package.
    pub(crate) const GENERATION_FAILED: &str = "GenerationFailed";
    /// The Job has started.
    pub(crate) const JOB_RUNNING: &str = "JobRunning";
    /// The Deployment is available.
    pub(crate) const DEPLOYMENT_RUNNING: &str = "DeploymentRunning";
    /// The store of a data set exists.
    pub(crate) const STORE_RESOLVED: &str = "StoreResolved";
    /// The store of a data set does not exist.
    pub const STORE_NOT_FOUND: &str = "StoreNotFound";
}
