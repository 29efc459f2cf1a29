//! Keeps the list of backups in a status: begins a backup, records its outcome, and trims the list.
//!
//! In: the status of a database, its log, a volume, a bucket or a Redis. Out: changes to it, and Events. IO: none.
//!
//! The newest backup is first, and only that one can be running. A backup is listed before it has a Job, and its Job is
//! deleted after its outcome is listed. So a controller that is killed between two writes loses nothing.

use bko_apps_core::api::{DataStatus, DatabaseBackup, DatabaseLog};
use bko_base::printable;
use bko_base::write::Write;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::pass::MAX_MESSAGE_CHARS;
use crate::dump::job::LISTED;
use crate::dump::{self, PROVED, UNPROVED};
use crate::job_failure::Failure;
use crate::jobs::{Outcome, Progress};
use crate::own;

const LISTED_BASES: usize = 10;
/// The newest entries are never trimmed, because the delay of a retry is computed from them.
const ALWAYS_LISTED: usize = 7;

/// The phase of one backup.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum BackupPhase {
    Running,
    /// The backup is stored and verified.
    Proved,
    /// The backup is stored, but its verification has failed.
    Unproved,
    /// Nothing was stored.
    Failed,
}

impl BackupPhase {
    /// Reads the phase of a listed backup. An unknown phase counts as a failure.
    pub(super) fn of(backup: &DatabaseBackup) -> Self {
        let others = [Self::Running, Self::Proved, Self::Unproved];
        others.into_iter().find(|phase| phase.name() == backup.phase).unwrap_or(Self::Failed)
    }

    /// Whether the backup is in the backup location, verified or not.
    pub(super) fn is_stored(self) -> bool {
        matches!(self, Self::Proved | Self::Unproved)
    }

    fn name(self) -> &'static str {
        match self {
            Self::Running => "Running",
            Self::Proved => PROVED,
            Self::Unproved => UNPROVED,
            Self::Failed => "Failed",
        }
    }
}

/// A backup that a Job has stored.
pub(super) struct StoredBackup {
    pub(super) is_verified: bool,
    /// What was verified, or why the verification has failed.
    pub(super) summary: String,
    /// A remark to show after the summary of a verified backup.
    pub(super) warning: Option<String>,
    pub(super) bytes: u64,
    /// The names of older backups that retention has deleted.
    pub(super) expired: Vec<String>,
}

/// The backup that is running, if there is one.
pub(crate) fn running(backups: &[DatabaseBackup]) -> Option<&DatabaseBackup> {
    backups.first().filter(|backup| BackupPhase::of(backup) == BackupPhase::Running)
}

/// The newest backup that is no longer running.
pub(super) fn last_finished(backups: &[DatabaseBackup]) -> Option<&DatabaseBackup> {
    backups.iter().find(|backup| BackupPhase::of(backup) != BackupPhase::Running)
}

/// The fields of a status that record its backups.
pub(super) struct History<'a> {
    backups: &'a mut Vec<DatabaseBackup>,
    /// When the newest verified backup began.
    last_good: &'a mut Option<Time>,
    /// The last request for which a backup began. Base backups are never requested.
    request: Option<&'a mut Option<String>>,
    /// The first word of the reasons of Events.
    noun: &'static str,
    /// The most entries that the list may have.
    limit: usize,
}

impl<'a> History<'a> {
    /// The history of the base backups of a database's write-ahead log.
    pub(super) fn of_bases(log: &'a mut DatabaseLog) -> Self {
        let DatabaseLog { bases: backups, last_good_base: last_good, .. } = log;
        Self { backups, last_good, request: None, noun: "Base", limit: LISTED_BASES }
    }

    /// The history of the dumps or the snapshots of a source.
    pub(super) fn of_source(status: &'a mut DataStatus) -> Self {
        let DataStatus { backups, last_good_backup: last_good, observed_backup_request: request } = status;
        Self { backups, last_good, request: Some(request), noun: "Backup", limit: LISTED }
    }

    /// Lists a new running backup. Backups are named by their second, so nothing happens if this second has one.
    pub(super) fn begin(self, request: Option<String>, now: Timestamp) {
        let name = dump::name(now);
        if self.backups.iter().any(|backup| backup.name == name) {
            return;
        }
        if let Some(observed) = self.request.filter(|_| request.is_some()) {
            observed.clone_from(&request);
        }
        let (phase, started_at) = (BackupPhase::Running.name().into(), dump::begun(&name).map(Time));
        self.backups.insert(0, DatabaseBackup { name, phase, started_at, request, ..DatabaseBackup::default() });
        // Failures are trimmed first, or a bad week would push the good backups out of the list.
        if self.backups.len() > self.limit {
            let oldest_failure = self.backups.iter().rposition(|backup| BackupPhase::of(backup) == BackupPhase::Failed);
            self.backups.remove(oldest_failure.filter(|index| *index >= ALWAYS_LISTED).unwrap_or(self.limit));
        }
    }

    /// Records the outcome of the running backup. If it has finished, returns an Event to write after the status.
    pub(super) fn record(self, outcome: Result<Outcome<StoredBackup>, Failure>, now: Timestamp) -> Option<Write> {
        let backup = self.backups.first_mut()?;
        if matches!(outcome, Ok(Outcome::Running(Progress::Preempted))) {
            // The backup location may have a file of the old name already. The new name also leads to new Jobs.
            backup.name = dump::name(now);
            backup.started_at = dump::begun(&backup.name).map(Time);
        }
        let (phase, message) = match &outcome {
            Ok(Outcome::Running(progress)) => (BackupPhase::Running, progress.to_string()),
            Ok(Outcome::Succeeded(StoredBackup { is_verified: true, summary, warning, .. })) => {
                let warning = warning.as_ref().map(|warning| format!("; {warning}")).unwrap_or_default();
                (BackupPhase::Proved, format!("{summary}{warning}"))
            }
            Ok(Outcome::Succeeded(stored)) => (BackupPhase::Unproved, stored.summary.clone()),
            Err(failure) => (BackupPhase::Failed, failure.to_string()),
        };
        backup.phase = phase.name().into();
        backup.message = Some(printable::line(&message, MAX_MESSAGE_CHARS));
        if phase == BackupPhase::Running {
            return None;
        }

        backup.ended_at = Timestamp::from_second(now.as_second()).ok().map(Time);
        let message = format!("{} {}: {message}", self.noun.to_lowercase(), backup.name);
        if let Ok(Outcome::Succeeded(stored)) = outcome {
            backup.bytes = stored.bytes.try_into().ok();
            if stored.is_verified {
                self.last_good.clone_from(&backup.started_at);
            }
            self.backups.retain(|backup| !stored.expired.contains(&backup.name));
        }
        let reason = format!("{}{}", self.noun, phase.name());
        let message = printable::line(&message, MAX_MESSAGE_CHARS);
        Some(own::event(phase != BackupPhase::Proved, reason, message))
    }

    /// Forgets all backups, after the backup location has changed. A request that was running is answered again.
    pub(super) fn clear(self) {
        let was_requested = running(self.backups).is_some_and(|backup| backup.request.is_some());
        if let Some(observed) = self.request.filter(|_| was_requested) {
            *observed = None;
        }
        self.backups.clear();
        *self.last_good = None;
    }
}
