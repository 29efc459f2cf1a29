//! The calls about add-ons and volumes that several verbs share. A wait polls, so that no call is open for minutes. Shell.

use std::time::Duration;

use bko_api::Reason;
use bko_api_client::{is_temporary, reason};
use bko_apps_core::api::DatabaseBackup;
use bko_apps_core::bindings::AddonKind::{self, Postgres};
use bko_apps_core::data_kind::DataKind;
use bko_apps_data_core::postgres::upgrade::{self, Stage};
use bko_base::error::not_ready;

use crate::api::Backend;
use crate::data::api::addons::{
    BACK_UP_DATABASE, BackupRequest, CREATE_RESOURCE, GET_RESOURCE, LIST_RESOURCES, NewResource, RESTORE_DATABASE,
};
use crate::data::api::backups::{BACK_UP_DATA, GET_DATA};
use crate::data::ops::addons::backups::Restore;
use crate::data::ops::addons::spec::Wanted;
use crate::data::ops::addons::{self, Resource};
use crate::data::ops::backups::{self, Data};
use crate::ops::{Event, Outcome, POLL_INTERVAL, failed, instant};

/// What one look at an add-on has shown.
enum Look<T> {
    Done(T),
    Waiting(String),
    /// Data is being copied, which takes as long as it needs.
    Working(String),
}

impl Backend {
    /// Lists the app's add-ons.
    pub(crate) async fn addons(&self) -> Outcome<Vec<Resource>> {
        self.call(LIST_RESOURCES, &[]).send().await
    }

    /// Returns one add-on.
    pub(crate) async fn addon(&self, kind: AddonKind, name: &str) -> Outcome<Resource> {
        self.call(GET_RESOURCE, &[kind.name(), name]).send().await
    }

    /// Creates an add-on, and does not wait for it.
    pub async fn create_addon(&self, kind: AddonKind, name: &str, wanted: Wanted) -> Outcome<Resource> {
        let body = NewResource { kind, name: name.into(), spec: wanted.spec, url: wanted.url };
        self.reported(self.call(CREATE_RESOURCE, &[]).json(&body)).await
    }

    /// Requests a backup of a database, and returns the request's name.
    pub async fn back_up(&self, kind: AddonKind, name: &str) -> Outcome<String> {
        Ok(self.call(BACK_UP_DATABASE, &[kind.name(), name]).send().await?.request)
    }

    /// Creates a new database from a backup, and does not wait for it.
    pub async fn restore(&self, kind: AddonKind, from: &str, restore: Restore) -> Outcome<Resource> {
        self.call(RESTORE_DATABASE, &[kind.name(), from]).json(&restore).send().await
    }

    /// Waits until an add-on is ready. It fails as soon as the add-on does.
    pub async fn until_ready(&self, kind: AddonKind, name: &str, limit: Duration) -> Outcome<Resource> {
        let look = |addon: Option<Resource>| {
            let addon = addon.ok_or_else(|| addons::absent(kind, name))?;
            match addon.phase.as_str() {
                "Ready" => Ok(Look::Done(addon)),
                "Restoring" => Ok(Look::Working(addon.message)),
                // CloudNativePG says so until it has looked at the larger disk.
                "Failed" if addon.reason == "DiskFull" => Ok(Look::Waiting(addon.message)),
                "Failed" | "Deleting" => {
                    let verb = kind.verb();
                    let hint = format!(
                        "the controller continues once that problem is fixed; to give up, run `bko-install app \
                             {verb} delete {name}`"
                    );
                    Err(failed(format!("{kind} {name}: {}: {}", addon.reason, addon.message)).hint(hint))
                }
                _ => Ok(Look::Waiting(addon.message)),
            }
        };
        self.watch(kind, name, limit, look).await
    }

    /// Waits until the upgrade of this request has ended, and the database has started again.
    pub(crate) async fn until_upgraded(&self, name: &str, request: &str, limit: Duration) -> Outcome<Resource> {
        let look = |addon: Option<Resource>| {
            let addon = addon.ok_or_else(|| addons::absent(Postgres, name))?;
            let status = addon.status_as();
            let Some((stage, message)) = upgrade::progress(&status, request) else {
                return Ok(Look::Waiting("waiting for the controller".into()));
            };
            match (stage, addon.phase.as_str()) {
                _ if !stage.has_ended() => Ok(Look::Working(message.into())),
                (_, "Pending") => Ok(Look::Waiting(addon.message)),
                (Stage::Failed, _) => Err(failed(format!("Postgres {name}: {message}"))),
                (_, "Ready") => Ok(Look::Done(addon)),
                _ => Err(failed(format!("Postgres {name} is {}: {}", addon.phase, addon.message)).hint(message)),
            }
        };
        self.watch(Postgres, name, limit, look).await
    }

    /// Waits until it is gone.
    pub async fn until_gone(&self, kind: AddonKind, name: &str, limit: Duration) -> Outcome {
        let look = |addon: Option<Resource>| Ok(addon.map_or(Look::Done(()), |addon| Look::Waiting(addon.message)));
        self.watch(kind, name, limit, look).await
    }

    /// Waits until the requested backup of a Postgres or a MariaDB has succeeded or failed.
    pub async fn until_dumped(
        &self,
        kind: AddonKind,
        name: &str,
        request: &str,
        limit: Duration,
    ) -> Outcome<DatabaseBackup> {
        let look = |addon: Option<Resource>| {
            let addon = addon.ok_or_else(|| addons::absent(kind, name))?;
            let (all, Resource { phase, message, .. }) = (addon.backups(), &addon);
            let running =
                all.iter().find(|one| one.phase == "Running").map(|one| format!("backup {} is running", one.name));
            match all.into_iter().find(|one| one.request.as_deref() == Some(request) && one.phase != "Running") {
                Some(backup) => Ok(Look::Done(backup)),
                None if phase == "Failed" => Err(failed(format!("{kind} {name} failed: {message}"))),
                None => Ok(running.map_or(Look::Waiting("the backup has not started yet".into()), Look::Working)),
            }
        };
        self.watch(kind, name, limit, look).await
    }

    /// Waits until the requested backup of a volume, a bucket or a key-value store has succeeded or failed.
    pub(crate) async fn until_data_is_backed_up(
        &self,
        (kind, name): (DataKind, &str),
        request: &str,
        limit: Duration,
    ) -> Outcome<DatabaseBackup> {
        let look = |data: Option<Data>| {
            let Data { backups, phase, message, .. } = data.ok_or_else(|| backups::absent(kind, name))?;
            let running = backups.iter().find(|one| one.phase == "Running");
            let running = running.map(|one| {
                format!("backup {}: {}", one.name, one.message.as_deref().unwrap_or("the backup is running"))
            });
            match backups.into_iter().find(|one| one.request.as_deref() == Some(request) && one.phase != "Running") {
                Some(backup) => Ok(Look::Done(backup)),
                None if phase == "Failed" => Err(failed(format!("{kind} {name} failed: {message}"))),
                None => Ok(running.map_or(Look::Waiting("the backup has not started yet".into()), Look::Working)),
            }
        };
        self.watch_by((kind, name, "backups"), limit, || self.call(GET_DATA, &[kind.name(), name]).send(), look).await
    }

    /// Backs up a volume, and waits until that backup has succeeded or failed.
    pub async fn back_up_volume(&self, name: &str, limit: Duration) -> Outcome<DatabaseBackup> {
        let BackupRequest { request } = self.call(BACK_UP_DATA, &[DataKind::Volume.name(), name]).send().await?;
        self.until_data_is_backed_up((DataKind::Volume, name), &request, limit).await
    }

    /// Waits until one holds the backup that it is made of. It fails as soon as that does.
    pub(crate) async fn until_restored(&self, kind: DataKind, name: &str, limit: Duration) -> Outcome<Data> {
        let look = |data: Option<Data>| {
            let data = data.ok_or_else(|| backups::absent(kind, name))?;
            match data.phase.as_str() {
                "Ready" | "Bound" if data.restored.is_some() => Ok(Look::Done(data)),
                "Restoring" => Ok(Look::Working(data.message)),
                "Failed" | "Deleting" => {
                    let hint = format!(
                        "the restore is retried automatically; to give up, run `bko-install app {} delete {name}`",
                        kind.verb()
                    );
                    Err(failed(format!("{kind} {name}: {}", data.message)).hint(hint))
                }
                _ => Ok(Look::Waiting("the restore has not started yet".into())),
            }
        };
        self.watch_by((kind, name, "backups"), limit, || self.call(GET_DATA, &[kind.name(), name]).send(), look).await
    }

    async fn watch<T>(
        &self,
        kind: AddonKind,
        name: &str,
        limit: Duration,
        look: impl Fn(Option<Resource>) -> Outcome<Look<T>>,
    ) -> Outcome<T> {
        self.watch_by((kind.into(), name, "info"), limit, || self.addon(kind, name), look).await
    }

    /// Looks again and again, and reports what is new. `more` is the verb that says more.
    async fn watch_by<S, T, F: Future<Output = Outcome<S>>>(
        &self,
        (kind, name, more): (DataKind, &str, &str),
        limit: Duration,
        read: impl Fn() -> F,
        look: impl Fn(Option<S>) -> Outcome<Look<T>>,
    ) -> Outcome<T> {
        let (mut since, mut told) = (instant(), String::new());
        loop {
            let seen = match read().await {
                Ok(found) => look(Some(found))?,
                Err(failure) if reason(&failure) == Some(Reason::NotFound) => look(None)?,
                // Minutes may pass, so a server that is away for a moment ends nothing.
                Err(failure) if is_temporary(&failure) => {
                    Look::Waiting(failure.error.map(|error| error.to_string()).unwrap_or_default())
                }
                Err(failure) => return Err(failure),
            };
            let now = match seen {
                Look::Done(value) => return Ok(value),
                Look::Waiting(now) => now,
                Look::Working(now) => {
                    since = instant();
                    now
                }
            };
            if since.elapsed() > limit {
                let failure = not_ready(format!("still waiting for {kind} {name} after {} s: {now}", limit.as_secs()));
                let hint =
                    format!("the controller keeps working on it; see `bko-install app {} {more} {name}`", kind.verb());
                return Err(failure.hint(hint));
            }
            if now != told {
                self.emit(Event::Step(format!("{kind} {name}: {now}")));
                told = now;
            }
            tokio::time::sleep(2 * POLL_INTERVAL).await;
        }
    }
}
