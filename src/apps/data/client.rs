//! The API calls for add-ons and volumes that several verbs share. Waits poll, so that no call stays open long. Shell.

mod backups;

use std::time::Duration;

use bko_api::Reason;
use bko_api_client::{is_temporary, reason};
use bko_apps_core::bindings::AddonKind::{self, Postgres};
use bko_apps_core::data_kind::DataKind;
use bko_apps_data_core::postgres::upgrade::{self, Stage};
use bko_base::error::not_ready;

use crate::api::Backend;
use crate::data::api::addons::{CREATE_RESOURCE, GET_RESOURCE, LIST_RESOURCES};
use crate::data::ops::addons::Resource;
use crate::data::ops::addons::spec::NewResource;
use crate::data::ops::objects::absent;
use crate::ops::{Event, Outcome, POLL_INTERVAL, because, failed, instant};

/// The result of polling a volume or an add-on once.
enum PollResult<T> {
    Done(T),
    Waiting(String),
    /// Data is being copied. This time does not count toward the timeout.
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
    pub async fn create_addon(&self, body: NewResource) -> Outcome<Resource> {
        self.reported(self.call(CREATE_RESOURCE, &[]).json(&body)).await
    }

    /// Waits until an add-on is ready. Returns an error as soon as the add-on fails.
    pub async fn until_ready(&self, kind: AddonKind, name: &str, limit: Duration) -> Outcome<Resource> {
        let look = |addon: Option<Resource>| {
            let addon = addon.ok_or_else(|| absent(kind.into(), name))?;
            match addon.phase.as_str() {
                "Ready" => Ok(PollResult::Done(addon)),
                "Restoring" => Ok(PollResult::Working(addon.message)),
                // CloudNativePG says so until it has looked at the larger disk.
                "Failed" if addon.reason == "DiskFull" => Ok(PollResult::Waiting(addon.message)),
                "Failed" | "Deleting" => {
                    let verb = kind.verb();
                    let hint = format!(
                        "the controller continues once that problem is fixed; to give up, run `bko-install app \
                             {verb} delete {name}`"
                    );
                    Err(failed(format!("{kind} {name}: {}: {}", addon.reason, addon.message)).hint(hint))
                }
                _ => Ok(PollResult::Waiting(addon.message)),
            }
        };
        self.watch(kind, name, limit, look).await
    }

    /// Waits until the upgrade of this request has ended, and the database has started again.
    pub(crate) async fn until_upgraded(&self, name: &str, request: &str, limit: Duration) -> Outcome<Resource> {
        let look = |addon: Option<Resource>| {
            let addon = addon.ok_or_else(|| absent(Postgres.into(), name))?;
            let status = addon.status_as();
            let Some((stage, message)) = upgrade::progress(&status, request) else {
                if !addon.pending_requests.iter().any(|pending| pending == request) {
                    let why =
                        format!("Postgres {name} has no such request for an upgrade, or a later one has replaced it");
                    return Err(because(Reason::NotFound, why).hint(format!("see `bko-install app pg info {name}`")));
                }
                return Ok(PollResult::Waiting("waiting for the controller".into()));
            };
            match (stage, addon.phase.as_str()) {
                _ if !stage.has_ended() => Ok(PollResult::Working(message.into())),
                (_, "Pending") => Ok(PollResult::Waiting(addon.message)),
                (Stage::Failed, _) => Err(failed(format!("Postgres {name}: {message}"))),
                (_, "Ready") => Ok(PollResult::Done(addon)),
                _ => Err(failed(format!("Postgres {name} is {}: {}", addon.phase, addon.message)).hint(message)),
            }
        };
        self.watch(Postgres, name, limit, look).await
    }

    /// Waits until an add-on no longer exists.
    pub async fn until_gone(&self, kind: AddonKind, name: &str, limit: Duration) -> Outcome {
        let look = |addon: Option<Resource>| {
            Ok(addon.map_or(PollResult::Done(()), |addon| PollResult::Waiting(addon.message)))
        };
        self.watch(kind, name, limit, look).await
    }

    async fn watch<T>(
        &self,
        kind: AddonKind,
        name: &str,
        limit: Duration,
        look: impl Fn(Option<Resource>) -> Outcome<PollResult<T>>,
    ) -> Outcome<T> {
        self.watch_by((kind.into(), name, "info"), limit, || self.addon(kind, name), look).await
    }

    /// Polls with `read` until `look` returns `Done`, and reports each new message. `details_verb` is the verb that the
    /// hint suggests after a timeout.
    async fn watch_by<S, T, F: Future<Output = Outcome<S>>>(
        &self,
        (kind, name, details_verb): (DataKind, &str, &str),
        limit: Duration,
        read: impl Fn() -> F,
        look: impl Fn(Option<S>) -> Outcome<PollResult<T>>,
    ) -> Outcome<T> {
        let (mut since, mut last_reported) = (instant(), String::new());
        loop {
            let seen = match read().await {
                Ok(found) => look(Some(found))?,
                Err(failure) if reason(&failure) == Some(Reason::NotFound) => look(None)?,
                // Minutes may pass, so a server that is away for a moment ends nothing.
                Err(failure) if is_temporary(&failure) => {
                    PollResult::Waiting(failure.error.map(|error| error.to_string()).unwrap_or_default())
                }
                Err(failure) => return Err(failure),
            };
            let message = match seen {
                PollResult::Done(value) => return Ok(value),
                PollResult::Waiting(message) => message,
                PollResult::Working(message) => {
                    since = instant();
                    message
                }
            };
            if since.elapsed() > limit {
                let failure =
                    not_ready(format!("still waiting for {kind} {name} after {} s: {message}", limit.as_secs()));
                let hint = format!(
                    "the controller keeps working on it; see `bko-install app {} {details_verb} {name}`",
                    kind.verb()
                );
                return Err(failure.hint(hint));
            }
            if message != last_reported {
                self.emit(Event::Step(format!("{kind} {name}: {message}")));
                last_reported = message;
            }
            tokio::time::sleep(2 * POLL_INTERVAL).await;
        }
    }
}
