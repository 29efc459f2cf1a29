//! Plans the base backups of a database: the physical copies onto which its write-ahead log is replayed.
//!
//! In: a database, the status of its log, and its Jobs. Out: writes, and the updated list of base backups. IO: none.

use std::time::Duration;

use bko_apps_core::api::DatabaseLog;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::method::DumpPass;
use super::task::{self, Task};
use crate::backups::history::{self, BackupPhase, History, StoredBackup};
use crate::backups::schedule::{self, Schedule};
use crate::dump::job::{LOG_URL, LogOrder, Order, Report};
use crate::job_failure::Failure;
use crate::jobs::Outcome;
use crate::pass::hash;
use crate::postgres::replication;

/// The most base backups that gaps in the log may cause in an hour. Each reads the whole database.
const MAX_PER_HOUR: usize = 6;

/// The name of the first Job of a base backup.
pub(super) fn job_name(database: &ObjectMeta, base: &str) -> String {
    format!("base-{}-{base}", hash(database.uid.as_deref().unwrap_or_default()))
}

/// When the newest stored base backup finished. If it is no longer listed, when the last verified one began.
pub(super) fn last_stored(log: &DatabaseLog) -> Option<Timestamp> {
    let listed =
        log.bases.iter().find(|base| BackupPhase::of(base).is_stored()).and_then(|base| base.ended_at.as_ref());
    listed.or(log.last_good_base.as_ref()).map(|time| time.0)
}

/// Advances the running base backup, or begins one that is due. `is_up` says that the database accepts connections, and
/// `is_needed` that no base backup leads to the newest log.
pub(super) fn keep(pass: &mut DumpPass<'_>, log: &mut DatabaseLog, is_up: bool, is_needed: bool) {
    if let Some(base) = history::running(&log.bases) {
        let outcome = advance(pass, &base.name, is_up);
        return pass.after.extend(History::of_bases(log).record(outcome, pass.now));
    }
    let Some(due) = due(pass, log, is_needed).filter(|_| is_up && !pass.method.addon.is_deleted()) else { return };
    pass.again(due.duration_since(pass.now).max(SignedDuration::from_secs(1)).unsigned_abs());
    if due <= pass.now {
        History::of_bases(log).begin(None, pass.now);
    }
}

/// When the next base backup is due. `None` while a dump goes first, and while the log is not being stored, since a
/// base backup is useless without it.
fn due(pass: &DumpPass<'_>, log: &DatabaseLog, is_needed: bool) -> Option<Timestamp> {
    let now = pass.now;
    let since = log.streaming_since.as_ref()?;
    let Some(last) = log.bases.first() else { return Some(now) };
    // The log has resumed since that failure, so its cause may be gone.
    if BackupPhase::of(last) == BackupPhase::Failed && last.ended_at.as_ref().is_some_and(|ended| ended.0 < since.0) {
        return Some(now);
    }
    if is_needed {
        let oldest = log.bases.get(MAX_PER_HOUR - 1).and_then(|base| base.started_at.as_ref());
        let paced = oldest.and_then(|time| time.0.checked_add(SignedDuration::from_hours(1)).ok());
        return schedule::retry(&log.bases, SignedDuration::from_mins(1)).or(paced).or(Some(now));
    }
    match pass.data.backups.first() {
        Some(dump) if BackupPhase::of(dump) == BackupPhase::Running => None,
        Some(dump) if dump.request.is_some() && BackupPhase::of(dump).is_stored() && dump.name > last.name => Some(now),
        _ => Schedule::of_source(pass.source).ok()?.due(now, &log.bases),
    }
}

/// Advances the Job of the running base backup with this name.
fn advance(pass: &mut DumpPass<'_>, name: &str, is_up: bool) -> Result<Outcome<StoredBackup>, Failure> {
    let (jobs, addon) = (pass.method.jobs, &mut pass.method.addon);
    let Some(url) = replication::url(addon) else {
        addon.again(Duration::from_secs(1));
        return Ok(Outcome::waiting("waiting for the server to apply its new password"));
    };
    let retention_hours = schedule::retention_hours(&pass.source.backups).ok();
    let order = Order { name: Some(name.into()), retention_hours, log: Some(LogOrder::default()), ..Order::default() };
    let mut task = Task::new(addon, pass.source, (job_name(addon.metadata, name), task::BASE), addon.name, order)?;
    task.files.insert(LOG_URL.into(), url);
    Ok(jobs.back_up(addon, task, is_up)?.map(stored))
}

/// Describes a stored base backup for the list in the status.
fn stored(Report { bytes, proof, expired, warning, unproved, .. }: Report) -> StoredBackup {
    let summary = match &unproved {
        None => format!("{}, replayed in a temporary server and read back", proof.contents()),
        Some(why) => format!("the base backup is stored, but not verified: {why}"),
    };
    StoredBackup { is_verified: unproved.is_none(), summary, warning, bytes, expired }
}
