//! Add-ons, and waiting for them. Shell.

use std::time::Duration;

use bko_api::Reason;
use bko_api_client::{is_temporary, reason};
use bko_apps_core::api::DatabaseBackup;
use bko_apps_core::bindings::AddonKind::{self, Postgres};
use bko_engine::cli::exit::{Code, Failure};
use http::Method;
use serde::de::IgnoredAny;

use super::Backend;
use crate::api::wire::{BackupRequest, NewResource, ResourceDeletion};
use crate::ops::addons::backups::{self, Restore};
use crate::ops::addons::spec::{self, Wanted};
use crate::ops::addons::{self, Resource, deletion};
use crate::ops::{Event, Outcome, POLL_INTERVAL, failed, instant};

/// What one look at an add-on has shown.
enum Look<T> {
    Done(T),
    Waiting(String),
    /// Data is being copied, which takes as long as it needs.
    Working(String),
}

impl Backend {
    /// See [`addons::list`].
    pub async fn addons(&self) -> Outcome<Vec<Resource>> {
        match self {
            Self::Cluster(ctx) => addons::list(ctx).await,
            Self::Api(api) => api.read(&["resources"]).send().await,
        }
    }

    /// See [`addons::get`].
    pub async fn addon(&self, kind: AddonKind, name: &str) -> Outcome<Resource> {
        match self {
            Self::Cluster(ctx) => addons::get(ctx, kind, name).await,
            Self::Api(api) => api.read(&["resources", &kind.to_string(), name]).send().await,
        }
    }

    /// See [`spec::create`].
    pub async fn create_addon(&self, kind: AddonKind, name: &str, wanted: Wanted) -> Outcome<Resource> {
        match self {
            Self::Cluster(ctx) => spec::create(ctx, kind, name, wanted).await,
            Self::Api(api) => {
                let body = NewResource { kind, name: name.into(), spec: wanted.spec, url: wanted.url };
                api.write(Method::POST, &["resources"]).json(&body).send().await
            }
        }
    }

    /// See [`spec::update`].
    pub async fn update_addon(&self, kind: AddonKind, name: &str, wanted: Wanted) -> Outcome<Resource> {
        match self {
            Self::Cluster(ctx) => spec::update(ctx, kind, name, wanted).await,
            Self::Api(api) => {
                api.write(Method::PATCH, &["resources", &kind.to_string(), name]).json(&wanted).send().await
            }
        }
    }

    /// See [`deletion::delete`].
    pub async fn delete_addon(&self, kind: AddonKind, name: &str, delete_data: bool) -> Outcome {
        match self {
            Self::Cluster(ctx) => deletion::delete(ctx, kind, name, delete_data).await,
            Self::Api(api) => {
                let request = api.write(Method::DELETE, &["resources", &kind.to_string(), name]);
                request.query(&ResourceDeletion { delete_data }).send::<IgnoredAny>().await.map(drop)
            }
        }
    }

    /// See [`addons::listing::backups`].
    pub async fn backups(&self, name: &str) -> Outcome<Vec<DatabaseBackup>> {
        match self {
            Self::Cluster(ctx) => addons::listing::backups(ctx, name).await,
            Self::Api(api) => api.read(&["resources", "Postgres", name, "backups"]).send().await,
        }
    }

    /// See [`backups::ask_for`].
    pub async fn back_up(&self, name: &str) -> Outcome<String> {
        match self {
            Self::Cluster(ctx) => backups::ask_for(ctx, name).await,
            Self::Api(api) => {
                let request = api.write(Method::POST, &["resources", "Postgres", name, "backups"]);
                Ok(request.send::<BackupRequest>().await?.request)
            }
        }
    }

    /// See [`backups::restore`].
    pub async fn restore(&self, from: &str, restore: Restore) -> Outcome<Resource> {
        match self {
            Self::Cluster(ctx) => backups::restore(ctx, from, restore).await,
            Self::Api(api) => {
                api.write(Method::POST, &["resources", "Postgres", from, "restore"]).json(&restore).send().await
            }
        }
    }

    /// Waits until an add-on is ready. It fails as soon as the add-on does.
    pub async fn until_ready(&self, kind: AddonKind, name: &str, limit: Duration) -> Outcome<Resource> {
        let look = |addon: Option<Resource>| {
            let addon = addon.ok_or_else(|| addons::absent(kind, name))?;
            match addon.phase.as_str() {
                "Ready" => Ok(Look::Done(addon)),
                "Restoring" => Ok(Look::Working(addon.message)),
                "Failed" | "Deleting" => {
                    let verb = kind.verb();
                    let hint =
                        format!("it goes on once that is mended; `bko-install app {verb} delete {name}` ends it");
                    Err(failed(format!("{kind} {name}: {}: {}", addon.reason, addon.message)).hint(hint))
                }
                _ => Ok(Look::Waiting(addon.message)),
            }
        };
        self.watch(kind, name, limit, look).await
    }

    /// Waits until it is gone.
    pub async fn until_gone(&self, kind: AddonKind, name: &str, limit: Duration) -> Outcome {
        let look = |addon: Option<Resource>| Ok(addon.map_or(Look::Done(()), |addon| Look::Waiting(addon.message)));
        self.watch(kind, name, limit, look).await
    }

    /// Waits until the backup of this request has ended, well or not.
    pub async fn until_backed_up(&self, name: &str, request: &str, limit: Duration) -> Outcome<DatabaseBackup> {
        let look = |addon: Option<Resource>| {
            let addon = addon.ok_or_else(|| addons::absent(Postgres, name))?;
            let all = addon.backups();
            let running = all.iter().find(|one| one.phase == "Running").map(|one| format!("backup {} runs", one.name));
            match all.into_iter().find(|one| one.request.as_deref() == Some(request) && one.phase != "Running") {
                Some(backup) => Ok(Look::Done(backup)),
                None if addon.phase == "Failed" => {
                    Err(failed(format!("Postgres {name} has failed: {}", addon.message)))
                }
                None => Ok(running.map_or(Look::Waiting("the backup has yet to begin".into()), Look::Working)),
            }
        };
        self.watch(Postgres, name, limit, look).await
    }

    /// Looks again and again, and reports what is new.
    async fn watch<T>(
        &self,
        kind: AddonKind,
        name: &str,
        limit: Duration,
        look: impl Fn(Option<Resource>) -> Outcome<Look<T>>,
    ) -> Outcome<T> {
        let (mut since, mut told) = (instant(), String::new());
        loop {
            let seen = match self.addon(kind, name).await {
                Ok(addon) => look(Some(addon))?,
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
                let failure = failed(format!("{kind} {name} still waits after {} s: {now}", limit.as_secs()));
                let hint = format!("the controller goes on; see `bko-install app {} info {name}`", kind.verb());
                return Err(Failure { code: Code::NotReady, ..failure.hint(hint) });
            }
            if now != told {
                self.emit(Event::Step(format!("{kind} {name}: {now}")));
                told = now;
            }
            tokio::time::sleep(2 * POLL_INTERVAL).await;
        }
    }
}
