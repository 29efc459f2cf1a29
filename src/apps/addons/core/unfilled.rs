//! The state of a key-value store or a bucket that is to be filled from a backup.

use bko_apps_core::api::{DataRecovery, RESTORED, RESTORING};
use bko_base::condition;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use crate::pass::{Phase, State};

/// The reason of `Restored` and `Ready` when there is no backup of the data, or no location.
pub const MISSING: &str = "NoBackup";
pub(crate) const RESTORE_FAILED: &str = "RestoreFailed";
pub(crate) const INVALID: &str = "InvalidSpec";
pub(crate) const OTHER_DATA: &str = "OtherData";

/// What its condition `Restored` says, unless it has its data.
pub fn state(recovery: Option<&DataRecovery>, conditions: &[Condition]) -> Option<State> {
    recovery?;
    let Some(told) = condition::find(conditions, RESTORED) else {
        return Some(State::new(Phase::Restoring, RESTORING, "it is about to be filled from a backup"));
    };
    let failure = [MISSING, RESTORE_FAILED, INVALID, OTHER_DATA].into_iter().find(|reason| told.reason == *reason);
    let (phase, reason) = failure.map_or((Phase::Restoring, RESTORING), |reason| (Phase::Failed, reason));
    (told.status != "True").then(|| State::new(phase, reason, &told.message))
}
