//! The state of a key-value store or a bucket that is to be filled from a backup.

use bko_apps_core::api::{DataRecovery, RESTORED, RESTORING};
use bko_base::condition;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use crate::pass::{Phase, State};

/// The reason of `Restored` and `Ready` when there is no backup of the data, or no location.
pub const MISSING: &str = "NoBackup";
/// Their reason when a restore has failed, and may have written a part of the data.
pub const RESTORE_FAILED: &str = "RestoreFailed";
/// In the message of a database that is `Restoring`, as long as nothing can be loaded into it.
pub(crate) const NO_SERVER: &str = "the server is not ready";
/// The type and reason of the condition that a database has while its restore waits for its server.
pub const WAITING_FOR_SERVER: &str = "WaitingForServer";
/// The annotation that asks to delete what a failed restore has written, and to begin empty. It holds the [`failure`]
/// that a person has seen, and so counts for no later one.
pub const EMPTY: &str = "shpyrd.io/empty-after";
pub(crate) const INVALID: &str = "InvalidSpec";
pub(crate) const OTHER_DATA: &str = "OtherData";

/// Tells one failure in the condition `Restored` from all others.
pub fn failure(restored: &Condition) -> String {
    restored.last_transition_time.0.as_second().to_string()
}

/// What its condition `Restored` says, unless it has its data.
pub fn state(recovery: Option<&DataRecovery>, conditions: &[Condition]) -> Option<State> {
    recovery?;
    let Some(told) = condition::find(conditions, RESTORED) else {
        return Some(State::new(Phase::Restoring, RESTORING, "about to be restored from a backup"));
    };
    let failure = [MISSING, RESTORE_FAILED, INVALID, OTHER_DATA].into_iter().find(|reason| told.reason == *reason);
    let (phase, reason) = failure.map_or((Phase::Restoring, RESTORING), |reason| (Phase::Failed, reason));
    (told.status != "True").then(|| State::new(phase, reason, &told.message))
}
