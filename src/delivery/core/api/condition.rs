//! Types of conditions, and how a list of them is read and changed. Pure.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

/// The object does what its spec says.
pub const READY: &str = "Ready";
/// The controller is still working towards the spec.
pub const RECONCILING: &str = "Reconciling";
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
pub const ACCESS_GRANTED: &str = "AccessGranted";

/// The condition of this type.
pub fn find<'a>(conditions: &'a [Condition], type_: &str) -> Option<&'a Condition> {
    conditions.iter().find(|condition| condition.type_ == type_)
}

/// Whether the condition of this type is there and true.
pub fn is_true(conditions: &[Condition], type_: &str) -> bool {
    find(conditions, type_).is_some_and(|condition| condition.status == "True")
}

/// Adds or replaces a condition. The time of its last transition stays while its status does.
pub fn set(conditions: &mut Vec<Condition>, new: Condition) {
    match conditions.iter_mut().find(|old| old.type_ == new.type_) {
        Some(old) if old.status == new.status => {
            *old = Condition { last_transition_time: old.last_transition_time.clone(), ..new };
        }
        Some(old) => *old = new,
        None => conditions.push(new),
    }
}
