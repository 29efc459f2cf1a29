//! Decides when data of any kind is restored or backed up, records the results, and sets the condition `Backups`.
//!
//! In: a pass over a backup source, with its [`Method`]. Out: changes to the pass. IO: none.

use std::time::Duration;

use bko_apps_core::api::{BACKUPS, Recovery, annotation};
use bko_workload::fields::MetadataExt as _;
use jiff::{SignedDuration, Timestamp};

use super::health::{self, INVALID_SPEC_REASONS};
use super::history::{self, History, StoredBackup};
use super::pass::BackupPass;
use super::restore::Target;
use super::schedule::{self, Schedule};
use crate::job_failure::Failure;
use crate::jobs::Outcome;
use crate::pass::Plan;
use crate::whereabouts;

/// The longest time between two passes, so that a change of the clock is noticed.
pub(super) const IDLE_INTERVAL: Duration = Duration::from_secs(3600);
/// The first pause before a failed final backup is retried.
const FINAL_RETRY_DELAY: SignedDuration = SignedDuration::from_mins(1);

/// A way to back up and restore data. It runs the Jobs, and the planner decides when.
pub(super) trait Method<'a>: Sized {
    /// What the condition `Backups` calls the data.
    const NOUN: &'static str;
    /// Whether a requested backup waits for a pending restore. Otherwise the restore must be a [`Pause`].
    const WAITS_FOR_RESTORE: bool;

    /// The plan that receives the writes which precede the status.
    fn plan(&mut self) -> &mut Plan;

    /// Advances the pending restore. The error of `target` says what is wrong with `recovery`.
    fn restore(pass: &mut BackupPass<'a, Self>, recovery: &'a Recovery, target: Result<Target, String>);

    /// Why scheduled backups are paused, if they are.
    fn pause(pass: &mut BackupPass<'a, Self>) -> Option<Pause>;

    /// Creates the project's seed early, so that the cluster's archive has it before the first backup needs it.
    /// Returns whether a backup may begin.
    fn prepare(pass: &mut BackupPass<'a, Self>) -> bool;

    /// Whether the data needs a backup now, whatever its schedule says.
    fn is_backup_needed(pass: &BackupPass<'a, Self>) -> bool;

    /// The time from which new data counts as in use. `None` if it needs no backup ahead of its schedule.
    fn in_use_since(pass: &BackupPass<'a, Self>) -> Option<Timestamp>;

    /// Advances the Jobs of the running backup with this name. Without a retention, they delete no older backup.
    fn back_up(
        pass: &mut BackupPass<'a, Self>,
        name: &str,
        retention_hours: Option<u32>,
    ) -> Result<Outcome<StoredBackup>, Failure>;

    /// The request for the last backup of deleted data, while its deletion waits for that.
    fn final_request(&self) -> Option<String> {
        None
    }

    /// Forgets the method's own records of backups, after the backup location has changed.
    fn forget_backups(&mut self) {}

    /// Whether the method has records of backups beside those in `status.backups`.
    fn has_own_backups(&self) -> bool {
        false
    }

    /// A remark to append to the message about a working schedule.
    fn caveat(_pass: &BackupPass<'a, Self>) -> &'static str {
        ""
    }
}

/// A state in which data gets no scheduled backups.
pub(super) struct Pause {
    /// Why even a requested backup fails.
    pub(super) obstacle: Option<Failure>,
    /// The reason and the message of the condition `Backups`. `None` removes the condition.
    pub(super) condition: Option<(&'static str, String)>,
}

/// Advances the pending restore and the running backup, or begins a backup that is due.
pub(super) fn keep<'a, M: Method<'a>>(pass: &mut BackupPass<'a, M>) {
    let source = pass.source;
    if let Some(recovery) = source.pending_recovery() {
        M::restore(pass, recovery, Target::of(source, recovery));
        if M::WAITS_FOR_RESTORE {
            return;
        }
    }
    follow_location(pass);
    let (pause, can_begin) = (M::pause(pass), M::prepare(pass));
    if let Some(name) = history::running(&pass.data.backups).map(|backup| backup.name.clone()) {
        let outcome = match pause.as_ref().and_then(|pause| pause.obstacle.clone()) {
            Some(obstacle) => Err(obstacle),
            None => M::back_up(pass, &name, schedule::retention_hours(&source.backups).ok()),
        };
        pass.after.extend(History::of_source(&mut pass.data).record(outcome, pass.now));
    } else if can_begin && let Some(request) = due_request(pass, pause.as_ref()) {
        History::of_source(&mut pass.data).begin(request, pass.now);
        pass.again(Duration::from_secs(1));
    }
    let Some((reason, message)) = pause.map_or_else(|| Some(describe_schedule(pass)), |pause| pause.condition) else {
        return pass.remove_condition(BACKUPS);
    };
    if pass.set_condition(BACKUPS, reason == "Scheduled", reason, &message) && INVALID_SPEC_REASONS.contains(&reason) {
        pass.event(true, reason, &message);
    }
}

/// Forgets all backups if the backup location has changed.
fn follow_location<'a, M: Method<'a>>(pass: &mut BackupPass<'a, M>) {
    let has_backups = !pass.data.backups.is_empty() || pass.method.has_own_backups();
    if whereabouts::follow(&mut pass.conditions, &pass.config.backup, has_backups, pass.now) {
        History::of_source(&mut pass.data).clear();
        pass.method.forget_backups();
    }
}

/// `Some` if a backup should begin now. It holds the request that the backup answers, or `None` for a scheduled one.
fn due_request<'a, M: Method<'a>>(pass: &mut BackupPass<'a, M>, pause: Option<&Pause>) -> Option<Option<String>> {
    if let Some(request) = pass.method.final_request() {
        let was_tried = pass.data.backups.first().is_some_and(|backup| backup.request.as_ref() == Some(&request));
        let retry = schedule::retry(&pass.data.backups, FINAL_RETRY_DELAY).filter(|_| was_tried);
        return (pass.has_location() && retry.is_none_or(|retry| retry <= pass.now)).then_some(Some(request));
    }
    // A change of the location may have reopened the request in this pass.
    let request = pass.source.metadata.annotation(annotation::BACKUP_AT);
    if let Some(request) = request.filter(|request| pass.data.observed_backup_request.as_deref() != Some(*request)) {
        return Some(Some(request.into()));
    }
    let is_needed = pause.is_none_or(|pause| pause.obstacle.is_none()) && M::is_backup_needed(pass);
    let follows_schedule = pause.is_none() && !pass.source.is_opted_out(None);
    (is_needed || (follows_schedule && is_due(pass))).then_some(None)
}

/// Whether a scheduled backup should begin now. If not, it asks for a pass when one should.
fn is_due<'a, M: Method<'a>>(pass: &mut BackupPass<'a, M>) -> bool {
    if pass.data.backups.is_empty() && whereabouts::moved_at(&pass.conditions).is_some() {
        return true;
    }
    let created = pass.source.metadata.creation_timestamp.as_ref().map_or(pass.now, |time| time.0);
    let Some(due) = Schedule::of_source(pass.source).ok().and_then(|it| it.due(created, &pass.data.backups)) else {
        return false;
    };
    let due = first_backup(pass).map_or(due, |first| first.min(due));
    if due > pass.now {
        pass.again(due.duration_since(pass.now).unsigned_abs().min(IDLE_INTERVAL));
    }
    due <= pass.now
}

/// When new data gets its first backup. Without this early backup, it could not be restored until the nightly one.
pub(super) fn first_backup<'a, M: Method<'a>>(pass: &BackupPass<'a, M>) -> Option<Timestamp> {
    let source = pass.source;
    let since = M::in_use_since(pass).filter(|_| pass.data.backups.is_empty())?;
    // An empty successor must not become the newest backup of data that was just deleted by mistake.
    let has_predecessor = match source.recovery {
        Some(_) => !source.is_copy(),
        None => !pass.listing().stored(source.kind, source.name()).is_empty(),
    };
    since.checked_add(schedule::FIRST_BACKUP_DELAY).ok().filter(|_| !has_predecessor)
}

/// The reason and the message of the condition `Backups` while nothing pauses the schedule.
fn describe_schedule<'a, M: Method<'a>>(pass: &BackupPass<'a, M>) -> (&'static str, String) {
    let (source, noun) = (pass.source, M::NOUN);
    let schedule = match Schedule::of_source(source) {
        Ok(schedule) => schedule,
        Err(why) => return ("InvalidSchedule", format!("the {noun} is backed up only on request: {why}")),
    };
    if let Some(failure) = health::last_failure(&pass.data.backups) {
        failure
    } else if let Err(why) = schedule::retention_hours(&source.backups) {
        ("InvalidRetention", format!("old backups are not deleted: {why}"))
    } else if let Err(why) = schedule::disk_gibibytes(source.database().disk_space.as_deref()) {
        ("InvalidDiskSpace", format!("backup Jobs use the default disk space: {why}"))
    } else if source.is_opted_out(None) {
        ("NotScheduled", "an external database is backed up on request, or once spec.backups is set".into())
    } else {
        ("Scheduled", format!("the {noun} is backed up on the schedule {:?} (UTC){}", schedule.cron, M::caveat(pass)))
    }
}
