//! Decides when a volume, a bucket or a Redis is backed up, and reports that in its status.
//!
//! In: a pass over this backup source. Out: Jobs, the list of backups, and the condition `Backups`. IO: none.

use std::time::Duration;

use bko_apps_core::api::{AppSpec, BACKUPS, Backups, DataBackups, READY, annotation};
use bko_apps_core::data_loss::{self, Cause};
use bko_base::quantity::Quantity;
use bko_base::{condition, quantity};
use jiff::Timestamp;

use super::pass::BackupPass;
use super::pod::Purpose;
use super::run::{self, Task};
use super::site::capacity;
use super::source::{BackupSource, kind_name};
use super::writers;
use crate::dump::listing::{self, Listing};
use crate::job_failure::{Failure, Reason};
use crate::backups::history::{self, History, StoredBackup};
use crate::backups::schedule::{FIRST_BACKUP_DELAY, Schedule, retention_hours};
use crate::backups::health;
use crate::jobs::Outcome;
use crate::location::DRILL;
use crate::restic::Kind;
use crate::restic::job::{Order, Report};
use crate::whereabouts;

/// The longest time between two passes, so that a change of the clock is noticed.
const IDLE_INTERVAL: Duration = Duration::from_secs(3600);
const OPTED_OUT: &str = "OptedOut";
const NO_DATA: &str = "NoData";
/// The bytes that a backup of even the smallest volume may upload. Some storage lets a volume exceed its size.
const MIN_UPLOAD_LIMIT: u64 = 100 << 30;

/// Validates the schedule and the retention in `spec.backups`.
pub fn check(backups: &DataBackups) -> Result<(), String> {
    Schedule::of(&settings(backups), "")?;
    retention_hours(&settings(backups)).map(drop)
}

/// Whether a source is backed up only on request, according to its own spec or else its app's.
pub fn is_opted_out(source: &BackupSource, app: Option<&AppSpec>) -> bool {
    let request = app.filter(|_| source.kind == Kind::Volume).and_then(|app| app.volumes.get(source.name()));
    source.backups.enabled.or(request.and_then(|request| request.backups)) == Some(false)
}

/// Whether the newest finished backup of a source with a schedule has failed, or is not verified.
pub fn has_failed(source: &BackupSource) -> bool {
    health::reported_failure(&source.conditions).is_some()
}

/// When the next verified backup is due. Failed attempts do not move that time. `None` without a schedule.
pub fn due(source: &BackupSource) -> Option<Timestamp> {
    let reported = condition::find(&source.conditions, BACKUPS)?;
    if [OPTED_OUT, NO_DATA].contains(&reported.reason.as_str()) {
        return None;
    }
    let since = source.data.last_good_backup.as_ref().or(source.metadata.creation_timestamp.as_ref())?.0;
    let since = whereabouts::moved_at(&source.conditions).map_or(since, |moved| moved.max(since));
    // No backup follows from a schedule that cannot be read, so one is missing from then on.
    schedule(source).map_or(Some(since), |schedule| schedule.due(since, &[]))
}

/// Why a source lacks a recent verified backup: the last one has failed, or the next is overdue.
pub fn trouble(source: &BackupSource, now: Timestamp) -> Option<String> {
    health::trouble(&source.conditions, due(source), now)
}

fn settings(backups: &DataBackups) -> Backups {
    Backups { schedule: backups.schedule.clone(), retention: backups.retention.clone(), ..Backups::default() }
}

fn schedule(source: &BackupSource) -> Result<Schedule, String> {
    let whose = format!("{}/{}/{}", source.namespace(), source.kind.word(), source.name());
    Schedule::of(&settings(&source.backups), &whose)
}

/// Why this source is never backed up, not even on request.
fn exclusion(pass: &BackupPass<'_>) -> Option<Failure> {
    if !pass.has_location() {
        Some(Failure::no_location())
    } else if pass.config.drill {
        Some(Failure::other(DRILL))
    } else if !pass.config.backup.volumes {
        let hint = "ask an administrator to set the value backup.volumes to true";
        Some(Failure::other("backups of volumes, buckets and Redis are disabled in this installation").hint(hint))
    } else if pass.observed.is_preview {
        Some(Failure::other("the data of a preview is not backed up"))
    } else {
        (!pass.source.keeps_data()).then(|| Failure::other("a cache is not backed up"))
    }
}

/// Why the source has no data to back up yet. A backup of an empty disk would be mistaken for the newest state.
fn emptiness(pass: &BackupPass<'_>, is_filled: bool) -> Option<&'static str> {
    let claim = pass.observed.claim.as_ref().and_then(|claim| claim.status.as_ref()?.phase.as_deref());
    // The volume of a destroyed app has no condition about its loss.
    let folder = pass.observed.claim.as_ref().and_then(|claim| Cause::of_claim(&claim.metadata));
    let is_scratch = is_opted_out(pass.source, pass.observed.app.as_ref().map(|app| &app.spec));
    if data_loss::find(&pass.conditions).is_some() || (folder.is_some() && !is_scratch) {
        return Some("the disk was wiped or replaced, so the earlier backups stay the newest");
    }
    if !is_filled {
        return Some("the data has not been restored from its backup yet");
    }
    match pass.source.kind {
        Kind::Bucket => pass.source.created_bucket().is_none().then_some("the bucket has not been created yet"),
        Kind::Volume | Kind::Redis => {
            claim.is_none_or(|phase| phase == "Pending").then_some("the volume has no disk yet")
        }
    }
}

/// Advances or begins a backup, and sets the condition `Backups`. `is_filled` is false while a restore is pending.
pub(super) fn keep(pass: &mut BackupPass<'_>, is_filled: bool) {
    let has_moved =
        whereabouts::follow(&mut pass.conditions, &pass.config.backup, !pass.data.backups.is_empty(), pass.now);
    if has_moved {
        History::of_source(&mut pass.data).clear();
    }
    let (excluded, empty) = (exclusion(pass), emptiness(pass, is_filled));
    let is_opted_out = is_opted_out(pass.source, pass.observed.app.as_ref().map(|app| &app.spec));
    // The seed is created early, so that the cluster's archive has it before the first backup needs it.
    let can_begin = excluded.is_some() || pass.ensure_seed();
    let obstacle = excluded.clone().or(empty.map(Failure::other));
    if let Some(name) = history::running(&pass.data.backups).map(|backup| backup.name.clone()) {
        let outcome = obstacle.map_or_else(|| advance(pass, name), Err);
        pass.events.extend(History::of_source(&mut pass.data).record(outcome, pass.now));
    } else if can_begin {
        let asked = pass.source.annotation(annotation::BACKUP_AT);
        let asked = asked.filter(|asked| pass.data.observed_backup_request.as_deref() != Some(*asked));
        if asked.is_some() || (obstacle.is_none() && !is_opted_out && is_due(pass)) {
            History::of_source(&mut pass.data).begin(asked.map(Into::into), pass.now);
            pass.again(Duration::from_secs(1));
        }
    }
    match (excluded, empty) {
        (Some(_), _) => pass.remove_condition(BACKUPS),
        _ if is_opted_out => _ = pass.set_condition(BACKUPS, false, OPTED_OUT, "the data is backed up only on request"),
        (_, Some(why)) => {
            pass.set_condition(BACKUPS, false, NO_DATA, why);
            pass.again(IDLE_INTERVAL);
        }
        _ => report_schedule(pass),
    }
}

/// Whether a scheduled backup should begin now. If not, it asks for a pass when one should.
fn is_due(pass: &mut BackupPass<'_>) -> bool {
    // A copy has data from the start, and the backups of its source expire without regard to it.
    let is_copy = pass.source.recovery.as_ref().is_some_and(|it| it.from != pass.source.name());
    if pass.data.backups.is_empty() && (is_copy || whereabouts::moved_at(&pass.conditions).is_some()) {
        return true;
    }
    let created = pass.source.metadata.creation_timestamp.as_ref().map_or(pass.now, |time| time.0);
    let Some(due) = schedule(pass.source).ok().and_then(|it| it.due(created, &pass.data.backups)) else {
        return false;
    };
    let due = first_backup(pass).map_or(due, |first| first.min(due));
    if due > pass.now {
        pass.again(due.duration_since(pass.now).unsigned_abs().min(IDLE_INTERVAL));
    }
    due <= pass.now
}

/// When new data gets its first backup, since nothing could restore it before the night.
fn first_backup(pass: &BackupPass<'_>) -> Option<Timestamp> {
    if !pass.data.backups.is_empty() {
        return None;
    }
    // An empty successor must not become the newest backup of data that was just deleted by mistake.
    let listing = pass.observed.secrets.iter().find(|secret| secret.metadata.name.as_deref() == Some(listing::SECRET));
    let listing = listing.and_then(Listing::of).unwrap_or_default();
    let has_backups = !listing.of_data(kind_name(pass.source.kind), pass.source.name(), Vec::new()).is_empty();
    let ready = condition::find_true(&pass.conditions, READY)?;
    let is_new = !has_backups && pass.source.recovery.is_none();
    ready.last_transition_time.0.checked_add(FIRST_BACKUP_DELAY).ok().filter(|_| is_new)
}

/// Advances the Jobs of the running backup with this name.
fn advance(pass: &mut BackupPass<'_>, name: String) -> Result<Outcome<StoredBackup>, Failure> {
    // A retention that cannot be read deletes nothing.
    let retention_hours = retention_hours(&settings(&pass.source.backups)).ok();
    // Twice, since what an outage has cut off is sent again.
    let size = pass.observed.claim.as_ref().and_then(capacity).and_then(Quantity::parse).map_or(0, Quantity::units);
    let most_bytes = u64::try_from(size).ok().map(|size| size.saturating_mul(2).max(MIN_UPLOAD_LIMIT));
    let order = Order { name: Some(name.clone()), retention_hours, most_bytes, ..Order::default() };
    let source = pass.source.name();
    let is_second_attempt = writers::has_found_database(pass);
    let attempt = if is_second_attempt { format!("{name}-stopped") } else { name };
    let outcome = match run::advance(pass, Task { purpose: Purpose::Backup, attempt, source, order }) {
        Err(failure) if failure.reason == Reason::RunningDatabase && !is_second_attempt => {
            writers::note_database(pass, &failure.message);
            Outcome::waiting("starting again, with the processes that write to the volume stopped")
        }
        outcome => outcome?,
    };
    Ok(outcome.map(|report| stored(report, pass.source.kind)))
}

/// Describes a stored backup for the list in the status.
fn stored(Report { contents, added, expired, warning, unproved, .. }: Report, kind: Kind) -> StoredBackup {
    let (described, added) = (contents.describe(kind), quantity::size(added));
    let summary = match &unproved {
        None => format!("{described}, read back from the backup location, which grew by {added}"),
        Some(why) => format!("the backup contains {described}, but is not verified: {why}"),
    };
    StoredBackup { is_verified: unproved.is_none(), summary, warning, bytes: contents.bytes, expired }
}

/// Sets the condition `Backups` of a source that its schedule should back up.
fn report_schedule(pass: &mut BackupPass<'_>) {
    let failure = health::last_failure(&pass.data.backups);
    let (reason, message) = match (schedule(pass.source), failure, retention_hours(&settings(&pass.source.backups))) {
        (Err(why), ..) => ("InvalidSchedule", format!("the data is backed up only on request: {why}")),
        (_, Some(failure), _) => failure,
        (.., Err(why)) => ("InvalidRetention", format!("old backups are not deleted: {why}")),
        (Ok(schedule), ..) => ("Scheduled", format!("the data is backed up on the schedule {:?} (UTC)", schedule.cron)),
    };
    if pass.set_condition(BACKUPS, reason == "Scheduled", reason, &message)
        && health::INVALID_SPEC_REASONS.contains(&reason)
    {
        pass.event(true, reason, &message);
    }
}
