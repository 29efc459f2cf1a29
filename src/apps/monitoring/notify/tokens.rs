//! Warns before the token of a connected forge expires. IO: the project's credentials, and a lookup at the forge.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use bko_apps_core::api::{self, AppSpec, Connection, ForgeKind};
use bko_apps_core::connection::Repository;
use bko_apps_core::{credentials, project};
use bko_runtime::requests::{self, Requests};
use futures::future::BoxFuture;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Secret;

use crate::faults::App;
use crate::sight::{Fault, Sight, Sights};

/// The prefix of the keys of tokens.
pub(crate) const TOKEN: &str = "token/";
pub(crate) const INTERVAL: Duration = Duration::from_secs(3600);
const WARNING: SignedDuration = SignedDuration::from_hours(14 * 24);

/// Asks a forge when the token of a repository expires, if it ever does.
pub type TokenExpiry = dyn Fn(Repository) -> BoxFuture<'static, Result<Option<Timestamp>>> + Send + Sync;

pub(crate) async fn check(requests: &Requests, apps: &[Arc<App>], lookup: &TokenExpiry, now: Timestamp) -> Sights {
    let mut sights = Sights::new();
    for app in apps {
        let (Some(name), Some(connection)) = (app.name(), &app.spec.connection) else { continue };
        if matches!(connection.forge, ForgeKind::GitHub | ForgeKind::GitLab) {
            // A token that is refused shows in the app's status.
            let expiry = expiry(requests, name, connection, lookup).await;
            let sight = expiry.map_or(Sight::Unsure, |expiry| judge(name, &connection.url, expiry, now));
            sights.insert(format!("{TOKEN}{name}"), sight);
        }
    }
    sights
}

async fn expiry(
    requests: &Requests,
    name: &str,
    connection: &Connection,
    lookup: &TokenExpiry,
) -> Result<Option<Timestamp>> {
    // The controller may list a project's Secrets, but not get one.
    let query = format!("secrets?fieldSelector=metadata.name%3D{}", credentials::SECRET);
    let secrets: Vec<Secret> = requests.get(&requests::path("v1", &project::namespace(name), &query)).await?.items()?;
    let app = api::App::new(name, AppSpec { connection: Some(connection.clone()), ..AppSpec::default() });
    match Repository::of(&app, &secrets) {
        Some(repository) => lookup(repository).await,
        None => Ok(None),
    }
}

fn judge(app: &str, url: &str, expiry: Option<Timestamp>, now: Timestamp) -> Sight {
    match expiry.map(|time| (time, time.duration_since(now))) {
        // The token has just worked, so this date is wrong, or too near for a warning to help.
        Some((_, left)) if left < SignedDuration::from_hours(1) => Sight::Unsure,
        Some((time, left)) if left <= WARNING => Sight::Failing(Fault {
            kind: "expiry",
            app: Some(app.into()),
            title: format!("The Git access token of the app {app} expires at {time:.0}"),
            detail: "pushes will no longer be deployed. Create a new token with the same permissions, and store it"
                .into(),
            command: format!("bko-install app credentials set git {url} --app {app}"),
            ..Fault::default()
        }),
        _ => Sight::Well,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_warning_comes_fourteen_days_ahead() {
        let seen = [None, Some(15), Some(14), Some(0)].map(|days: Option<i64>| {
            let expiry = days.map(|days| Timestamp::from_second(days * 86_400).unwrap());
            judge("shop", "https://github.com/a/b.git", expiry, Timestamp::UNIX_EPOCH)
        });
        assert!(matches!(seen, [Sight::Well, Sight::Well, Sight::Failing(_), Sight::Unsure]), "{seen:?}");
    }
}
