//! Types of conditions. Pure.

pub use bko_base::condition::{find, is_true, new, set};

/// The object does what its spec says.
pub const READY: &str = "Ready";
/// The controller is still working towards the spec.
pub(crate) const RECONCILING: &str = "Reconciling";
/// The controller cannot go on until somebody changes something.
pub const STALLED: &str = "Stalled";
/// The package's digest is known.
pub const RESOLVED: &str = "Resolved";
/// The package's signature satisfies the cell's policy.
pub const VERIFIED: &str = "Verified";
/// Every store that the package needs was found.
pub const STORES_RESOLVED: &str = "StoresResolved";
/// The package's migrations have run.
pub const MIGRATIONS_APPLIED: &str = "MigrationsApplied";
/// The ledger has the migration as applied.
pub const APPLIED: &str = "Applied";
/// The Job, CronJob or Deployment is ready.
pub const WORKLOAD_READY: &str = "WorkloadReady";
/// The controller has its rights in the cell's namespace.
pub(crate) const ACCESS_GRANTED: &str = "AccessGranted";
