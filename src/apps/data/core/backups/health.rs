//! The parts of the condition `Backups` that are alike for all kinds of data: failed and overdue backups.
//!
//! In: the backups and conditions of a status. Out: reasons and messages for conditions and notifications. IO: none.

use bko_apps_core::api::{BACKUPS, DatabaseBackup};
use bko_base::condition;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use super::history::{self, BackupPhase};

/// How late a verified backup may be. The alert `DatabaseBackupIsOld` has the same limit.
pub(crate) const OVERDUE: SignedDuration = SignedDuration::from_hours(12);
/// The reasons of the condition `Backups` that point to a mistake in the spec, and get an Event.
pub(crate) const INVALID_SPEC_REASONS: [&str; 3] = ["InvalidSchedule", "InvalidRetention", "InvalidDiskSpace"];
const FAILED: &str = "BackupFailed";
const UNPROVED: &str = "BackupUnproved";

/// The reason and message for the condition `Backups`, if the newest finished backup has failed or is not verified.
pub(crate) fn last_failure(backups: &[DatabaseBackup]) -> Option<(&'static str, String)> {
    let backup = history::last_finished(backups)?;
    let reason = match BackupPhase::of(backup) {
        BackupPhase::Failed => FAILED,
        BackupPhase::Unproved => UNPROVED,
        BackupPhase::Running | BackupPhase::Proved => return None,
    };
    Some((reason, format!("backup {}: {}", backup.name, backup.message.as_deref().unwrap_or_default())))
}

/// The condition `Backups`, if it reports a backup that has failed or is not verified.
pub(crate) fn reported_failure(conditions: &[Condition]) -> Option<&Condition> {
    condition::find(conditions, BACKUPS).filter(|backups| [FAILED, UNPROVED].contains(&backups.reason.as_str()))
}

/// Why data lacks a recent verified backup: the last one has failed, or the one that was `due` is overdue.
pub(crate) fn trouble(conditions: &[Condition], due: Option<Timestamp>, now: Timestamp) -> Option<String> {
    if let Some(failure) = reported_failure(conditions) {
        return Some(failure.message.clone());
    }
    let late = now.duration_since(due?);
    (late > OVERDUE).then(|| format!("a successful backup is {} hours overdue", late.as_hours()))
}
