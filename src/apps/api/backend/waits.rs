//! Waits for add-ons, backups and hosts by asking again and again, so that no call is open for minutes. Shell.

use std::time::Duration;

use bko_api::Reason;
use bko_api_client::{is_temporary, reason};
use bko_apps_core::api::{DatabaseBackup, DomainStatus};
use bko_apps_core::bindings::AddonKind::{self, Postgres};
use bko_apps_core::data_kind::DataKind;
use bko_apps_data_core::postgres::upgrade::{self, Stage};
use bko_base::error::not_ready;

use super::Backend;
use crate::data::ops::addons::{self, Resource};
use crate::data::ops::data::{self, Data};
use crate::data::wire::BackupRequest;
use crate::ops::{Event, Outcome, POLL_INTERVAL, failed, instant};
use crate::routing::ops::domains::{self, is_refused, is_secure, trouble};

/// What one look at an add-on has shown.
enum Look<T> {
    Done(T),
    Waiting(String),
    /// Data is being copied, which takes as long as it needs.
    Working(String),
}

impl Backend {
    /// Waits until the edge serves each of these hosts with a certificate. One that it refuses is taken out again.
    pub(crate) async fn until_secure(&self, hosts: &[String], limit: Duration) -> Outcome<Vec<DomainStatus>> {
        let (start, mut told) = (instant(), String::new());
        loop {
            // Minutes may pass, so a server that is away for a moment ends nothing.
            let awaited = match self.domains().await {
                Ok(mut all) => {
                    all.retain(|one| hosts.contains(&one.host));
                    if let Some(gone) = hosts.iter().find(|host| all.iter().all(|one| one.host != **host)) {
                        return Err(failed(format!("{gone} was removed in the meantime")));
                    }
                    if let Some(first) = all.iter().find(|one| is_refused(one)) {
                        let going =
                            Vec::from_iter(all.iter().filter(|one| is_refused(one)).map(|one| one.host.clone()));
                        self.remove_domains(&going, false).await?;
                        return Err(domains::refusal(first));
                    }
                    let Some(open) = all.iter().find(|one| !is_secure(one)) else { return Ok(all) };
                    let said = |one: &DomainStatus| format!("{}: {}", one.host, trouble(one).unwrap_or_default());
                    // No waiting mends that.
                    let is_hopeless =
                        |one: &&DomainStatus| !is_secure(one) && one.reason.as_deref() == Some("NotConfigured");
                    if let Some(hopeless) = all.iter().find(is_hopeless) {
                        return Err(not_ready(said(hopeless)));
                    }
                    said(open)
                }
                Err(failure) => failure.error.map(|error| error.to_string()).unwrap_or_default(),
            };
            if start.elapsed() > limit {
                let why = format!("still not served with a certificate after {} s: {awaited}", limit.as_secs());
                return Err(not_ready(why).hint("the controller keeps trying; see `bko-install app domains list`"));
            }
            if awaited != told {
                self.emit(Event::Step(format!("Waiting for {awaited}")));
                told = awaited;
            }
            tokio::time::sleep(4 * POLL_INTERVAL).await;
        }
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

    /// Waits until the backup of this request has ended, well or not.
    pub async fn until_backed_up(&self, name: &str, request: &str, limit: Duration) -> Outcome<DatabaseBackup> {
        self.until_dumped(Postgres, name, request, limit).await
    }

    /// Waits until the requested backup of a Postgres or a MariaDB has succeeded or failed.
    pub(crate) async fn until_dumped(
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

    /// The same for a volume, a bucket or a key-value store.
    pub(crate) async fn until_data_is_backed_up(
        &self,
        (kind, name): (DataKind, &str),
        request: &str,
        limit: Duration,
    ) -> Outcome<DatabaseBackup> {
        let look = |data: Option<Data>| {
            let Data { backups, phase, message, .. } = data.ok_or_else(|| data::absent(kind, name))?;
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
        self.watch_by((kind, name, "backups"), limit, || self.data(kind, name), look).await
    }

    /// Backs up a volume, and waits until that backup has succeeded or failed.
    pub async fn back_up_volume(&self, name: &str, limit: Duration) -> Outcome<DatabaseBackup> {
        let BackupRequest { request } = self.call("backUpData", &[DataKind::Volume.name(), name])?.send().await?;
        self.until_data_is_backed_up((DataKind::Volume, name), &request, limit).await
    }

    /// Waits until one holds the backup that it is made of. It fails as soon as that does.
    pub(crate) async fn until_restored(&self, kind: DataKind, name: &str, limit: Duration) -> Outcome<Data> {
        let look = |data: Option<Data>| {
            let data = data.ok_or_else(|| data::absent(kind, name))?;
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
        self.watch_by((kind, name, "backups"), limit, || self.data(kind, name), look).await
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
