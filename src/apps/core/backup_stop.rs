//! What the backups of a volume and its App's controller agree on about `stopForBackup`.
//!
//! In: a Volume's conditions. Out: whether its writers are to be stopped. IO: none.
//!
//! The backup asks for the stop with a condition of the Volume, and withdraws it once the files are read. The App's
//! controller derives the number of instances from that condition in each pass, and ignores it once it is too old. So
//! nobody has to remember to start a process again.

use bko_base::condition;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use crate::api::AppSpec;

/// The type of the Volume's condition, and the reason of the App's condition `Ready` during the stop.
pub const STOPPED_FOR_BACKUP: &str = "StoppedForBackup";
/// The type of the condition that a Volume has for the rest of a backup that has found the files of a database in it.
pub const HOLDS_DATABASE: &str = "HoldsDatabase";
/// How long a backup may keep the writers stopped before it fails.
pub const TIMEOUT: SignedDuration = SignedDuration::from_mins(30);
/// The age at which the App's controller ignores the condition. Kubernetes has terminated the backup's pod by then.
pub(crate) const EXPIRY: SignedDuration = SignedDuration::from_mins(32);

/// Whether the writers of a volume stop for its backup: its app asks for that, or the backup has found a database.
pub fn is_wanted(app: &AppSpec, volume: &str, conditions: &[Condition]) -> bool {
    app.volumes.get(volume).is_some_and(|request| request.stop_for_backup)
        || condition::is_true(conditions, HOLDS_DATABASE)
}

/// When the running backup asked for the stop, unless it has withdrawn that.
pub fn asked_at(conditions: &[Condition]) -> Option<Timestamp> {
    condition::find_true(conditions, STOPPED_FOR_BACKUP).map(|asked| asked.last_transition_time.0)
}
