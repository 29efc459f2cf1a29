//! The client of backups and restores. It hides that databases have other routes than the other kinds of data. Shell.

use std::time::Duration;

use bko_api::Reason;
use bko_apps_core::api::{BACKUPS, DataStatus, DatabaseBackup};
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::data_kind::DataKind;

use super::PollResult;
use crate::api::Backend;
use crate::data::api::addons::{BACK_UP_DATABASE, BackupRequest, LIST_DATABASE_BACKUPS, RESTORE_DATABASE};
use crate::data::api::backups::{BACK_UP_DATA, GET_DATA, LIST_DATA_BACKUPS};
use crate::data::ops::addons::Resource;
use crate::data::ops::backups::Data;
use crate::data::ops::backups::restore::DatabaseRestore;
use crate::data::ops::objects::absent;
use crate::ops::{Outcome, because, failed};

/// The state of an object and of its backups.
pub(crate) struct BackupState {
    phase: String,
    message: String,
    backups: Vec<DatabaseBackup>,
    pending_requests: Vec<String>,
    /// What is wrong with the object's backups, or else when they are taken.
    pub(crate) note: Option<String>,
    /// Why the list of backups may be out of date.
    pub(crate) warning: Option<String>,
}

impl Backend {
    /// The backups of a volume or an add-on, which may have been deleted. The newest comes first.
    pub(crate) async fn backups(&self, kind: DataKind, name: &str) -> Outcome<Vec<DatabaseBackup>> {
        let operation = if kind.is_database() { LIST_DATABASE_BACKUPS } else { LIST_DATA_BACKUPS };
        self.call(operation, &[kind.name(), name]).send().await
    }

    pub(crate) async fn request_backup(&self, kind: DataKind, name: &str) -> Outcome<BackupRequest> {
        let operation = if kind.is_database() { BACK_UP_DATABASE } else { BACK_UP_DATA };
        self.call(operation, &[kind.name(), name]).send().await
    }

    async fn data(&self, kind: DataKind, name: &str) -> Outcome<Data> {
        self.call(GET_DATA, &[kind.name(), name]).send().await
    }

    pub(crate) async fn backup_state(&self, kind: DataKind, name: &str) -> Outcome<BackupState> {
        if let Some(kind) = kind.addon().filter(|kind| kind.is_database()) {
            let database = self.addon(kind, name).await?;
            let (note, warning) = (database.condition(BACKUPS), database.backups_warning());
            let backups = database.status_as::<DataStatus>().backups;
            let Resource { phase, message, pending_requests, .. } = database;
            return Ok(BackupState { phase, message, backups, pending_requests, note, warning });
        }
        let Data { piece, phase, message, schedule, backups, pending_requests, warning, .. } =
            self.data(kind, name).await?;
        let note = Some(piece.detail).filter(|detail| !detail.is_empty()).or(schedule);
        Ok(BackupState { phase, message, backups, pending_requests, note, warning })
    }

    /// Takes a backup, and waits until it has succeeded or failed.
    pub async fn back_up(&self, kind: DataKind, name: &str, limit: Duration) -> Outcome<DatabaseBackup> {
        self.until_backed_up(kind, name, &self.request_backup(kind, name).await?.request, limit).await
    }

    /// Waits until the backup of this request has succeeded or failed.
    pub(crate) async fn until_backed_up(
        &self,
        kind: DataKind,
        name: &str,
        request: &str,
        limit: Duration,
    ) -> Outcome<DatabaseBackup> {
        let look = |state: Option<BackupState>| {
            let BackupState { backups, phase, message, pending_requests, .. } =
                state.ok_or_else(|| absent(kind, name))?;
            let running = backups.iter().find(|one| one.phase == "Running").map(|one| match &one.message {
                Some(progress) => format!("backup {}: {progress}", one.name),
                None => format!("backup {} is running", one.name),
            });
            match backups.into_iter().find(|one| one.request.as_deref() == Some(request) && one.phase != "Running") {
                Some(backup) => Ok(PollResult::Done(backup)),
                None if phase == "Failed" => Err(failed(format!("{kind} {name} failed: {message}"))),
                None if running.is_none() && !pending_requests.iter().any(|pending| pending == request) => {
                    let why = format!(
                        "{kind} {name} has no backup for this request: a later request has replaced it, or the backup \
                         is no longer kept"
                    );
                    let hint = format!("see `bko-install app {} backups {name}`", kind.verb());
                    Err(because(Reason::NotFound, why).hint(hint))
                }
                None => {
                    Ok(running
                        .map_or(PollResult::Waiting("the backup has not started yet".into()), PollResult::Working))
                }
            }
        };
        self.watch_by((kind, name, "backups"), limit, || self.backup_state(kind, name), look).await
    }

    /// Starts the restore of a backup of the database `from`, and returns the database that gets the data.
    pub async fn restore_database(&self, kind: AddonKind, from: &str, restore: DatabaseRestore) -> Outcome<Resource> {
        self.call(RESTORE_DATABASE, &[kind.name(), from]).json(&restore).send().await
    }

    /// Waits until a volume, a bucket or a Redis is restored. Returns an error as soon as the restore fails.
    pub(crate) async fn until_restored(&self, kind: DataKind, name: &str, limit: Duration) -> Outcome<Data> {
        let look = |data: Option<Data>| {
            let data = data.ok_or_else(|| absent(kind, name))?;
            match data.phase.as_str() {
                "Ready" | "Bound" if data.restored.is_some() => Ok(PollResult::Done(data)),
                "Restoring" => Ok(PollResult::Working(data.message)),
                "Failed" | "Deleting" => {
                    let hint = format!(
                        "the restore is retried automatically; to give up, run `bko-install app {} delete {name}`",
                        kind.verb()
                    );
                    Err(failed(format!("{kind} {name}: {}", data.message)).hint(hint))
                }
                _ => Ok(PollResult::Waiting("the restore has not started yet".into())),
            }
        };
        self.watch_by((kind, name, "backups"), limit, || self.data(kind, name), look).await
    }
}
