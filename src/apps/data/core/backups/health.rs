//! Says whether data of any kind has a recent verified backup.
//!
//! In: a backup source, and the time. Out: reasons and messages for conditions, metrics and notifications. IO: none.

use bko_apps_core::api::{BACKUPS, DatabaseBackup};
use bko_apps_core::backup_source::BackupSource;
use bko_base::condition;
use jiff::{SignedDuration, Timestamp};

use super::history::{self, BackupPhase};
use super::schedule::Schedule;
use crate::whereabouts;

/// How late a verified backup may be. The alert `DatabaseBackupIsOld` has the same limit.
pub(super) const OVERDUE: SignedDuration = SignedDuration::from_hours(12);
/// The reasons of the condition `Backups` that point to a mistake in the spec, and get an Event.
pub(super) const INVALID_SPEC_REASONS: [&str; 3] = ["InvalidSchedule", "InvalidRetention", "InvalidDiskSpace"];
/// The reason of the condition `Backups` for a database in an installation without a backup location, or in a drill.
pub(super) const NO_LOCATION: &str = "NoPlace";
/// The reason of the condition `Backups` for a preview's database.
pub(super) const OF_PREVIEW: &str = "Preview";
/// The reason of the condition `Backups` for data whose owner has turned its schedule off.
pub(super) const OPTED_OUT: &str = "OptedOut";
/// The reason of the condition `Backups` while there is no data to back up.
pub(super) const NO_DATA: &str = "NoData";
const FAILED: &str = "BackupFailed";
const UNPROVED: &str = "BackupUnproved";

/// The reason and message for the condition `Backups`, if the newest finished backup has failed or is not verified.
pub(super) fn last_failure(backups: &[DatabaseBackup]) -> Option<(&'static str, String)> {
    let backup = history::last_finished(backups)?;
    let reason = match BackupPhase::of(backup) {
        BackupPhase::Failed => FAILED,
        BackupPhase::Unproved => UNPROVED,
        BackupPhase::Running | BackupPhase::Proved => return None,
    };
    Some((reason, format!("backup {}: {}", backup.name, backup.message.as_deref().unwrap_or_default())))
}

/// Whether the newest finished backup has failed, or is not verified.
pub fn has_failed(source: &BackupSource) -> bool {
    last_failure(&source.data.backups).is_some()
}

/// When the next verified backup is due. Failed attempts do not move that time. `None` if no schedule applies.
pub fn due(source: &BackupSource) -> Option<Timestamp> {
    let reason = condition::find(&source.conditions, BACKUPS)?.reason.as_str();
    if [NO_LOCATION, OF_PREVIEW, OPTED_OUT, NO_DATA].contains(&reason) || source.is_opted_out(None) {
        return None;
    }
    let since = source.data.last_good_backup.as_ref().or(source.metadata.creation_timestamp.as_ref())?.0;
    let since = whereabouts::moved_at(&source.conditions).map_or(since, |moved| moved.max(since));
    // No backup follows from a schedule that cannot be read, so one is missing from then on.
    Schedule::of_source(source).map_or(Some(since), |schedule| schedule.due(since, &[]))
}

/// Why data lacks a recent verified backup: the last one has failed or is not verified, or the next is overdue.
pub fn trouble(source: &BackupSource, now: Timestamp) -> Option<String> {
    let reported = condition::find(&source.conditions, BACKUPS)?;
    if [FAILED, UNPROVED].contains(&reported.reason.as_str()) {
        return Some(reported.message.clone());
    }
    let late = now.duration_since(due(source)?);
    (late > OVERDUE).then(|| format!("a successful backup is {} hours overdue", late.as_hours()))
}

#[cfg(test)]
mod tests {
    use bko_apps_core::data_kind::DataKind;
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn a_backup_is_due_by_the_schedule_after_the_last_good_one_or_the_creation() {
        let due_at = |backups: Value, provider: &str, reason: &str, good: Option<&str>| {
            let condition = condition::new(BACKUPS, false, reason, "", None, Timestamp::UNIX_EPOCH);
            let failed = json!({"name": "x", "phase": "Failed", "startedAt": "2026-01-09T03:00:00Z"});
            let database = json!({
                "apiVersion": "shpyrd.io/v1alpha1", "kind": "Postgres",
                "metadata": {"name": "db", "namespace": "app-shop", "creationTimestamp": "2026-01-01T12:00:00Z"},
                "spec": {"backups": backups},
                "status": {"provider": provider, "conditions": [condition], "lastGoodBackup": good, "backups": [failed]},
            });
            due(&BackupSource::read(DataKind::Postgres, &database).unwrap()).map(|time| time.to_string())
        };
        let (daily, good) = (|| json!({"schedule": "0 3 * * *"}), Some("2026-01-05T03:00:01Z"));
        assert_eq!(due_at(daily(), "builtin", "BackupFailed", None).unwrap(), "2026-01-02T03:00:00Z");
        assert_eq!(due_at(daily(), "external", "BackupFailed", good).unwrap(), "2026-01-06T03:00:00Z");
        assert_eq!(due_at(json!({"schedule": "often"}), "builtin", "InvalidSchedule", good).as_deref(), good);
        assert_eq!(due_at(daily(), "builtin", "NoPlace", good), None);
        assert_eq!(due_at(Value::Null, "external", "BackupFailed", good), None);
    }
}
