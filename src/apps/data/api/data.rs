//! Whether data is safe, and the backups of volumes, buckets and key-value stores. Only a fetch waits.

use axum::http::Method;
use bko_api::socket::Socket;
use bko_api::{Call, Endpoint, Need, Reason, Right, Route};
use bko_apps_core::api::DatabaseBackup;
use bko_apps_core::data_kind::DataKind;
use bko_base::clock::Clock;

use crate::api::console::{Console, open};
use crate::api::routes::{change, read};
use crate::data::ops::data::fetch::{self, Fetch};
use crate::data::ops::data::restore::{self, Restore};
use crate::data::ops::data::{self, BackupSettings, Data};
use crate::data::ops::safety::{Objects, Safety};
use crate::data::wire::BackupRequest;
use crate::ops::{Outcome, because};
use crate::processes::wire::NoDetails;

pub(crate) fn endpoints() -> Vec<Endpoint> {
    const ALL: &str = "/api/projects/{project}/data";
    const ONE: &str = "/api/projects/{project}/data/{kind}/{name}";
    const BACKUPS: &str = "/api/projects/{project}/data/{kind}/{name}/backups";
    const RESTORE: &str = "/api/projects/{project}/data/{kind}/{name}/restore";
    const RECOVERY: &str = "/api/projects/{project}/data/{kind}/{name}/recovery";
    const FILE: &str = "/api/projects/{project}/data/{kind}/{name}/file";
    let everything = "Lists the data of the projects that the caller can view, with its backup status.";
    let accepts = "Starts a volume or an add-on empty after its restore failed.";
    vec![
        Route::new(Method::GET, "/api/data", "listData", Need::SignIn, everything).gives(answers!(of_all)),
        read(ALL, "listProjectData", "Lists a project's data, with its backup status.").gives(answers!(of_project)),
        read(ONE, "getData", "Returns the backup status of a Volume, a Redis or an ObjectBucket.").gives(answers!(get)),
        change(
            Method::PATCH,
            ONE,
            "changeDataBackups",
            "Change backups of data",
            "Sets whether and when data is backed up.",
        )
        .takes(answers!(configure, body)),
        read(BACKUPS, "listDataBackups", "Lists the backups of a volume or add-on, even a deleted one.")
            .gives(answers!(backups)),
        change(Method::POST, BACKUPS, "backUpData", "Back up data", "Starts a backup of a volume or add-on now.")
            .gives(answers!(back_up)),
        change(Method::POST, RESTORE, "restoreData", "Restore data", "Creates a new volume or add-on from a backup.")
            .takes(answers!(restore, body)),
        change(
            Method::GET,
            FILE,
            "fetchFile",
            "Fetch a file of a backup",
            "Downloads one file or object from a backup.",
        )
        .connects(answers!(file, socket)),
        change(Method::DELETE, RECOVERY, "acceptEmpty", "Accept empty storage", accepts).gives(answers!(accept_empty)),
    ]
}

/// The volume or the add-on of the path.
fn any(call: &Call) -> Outcome<(DataKind, &str)> {
    let unknown = || because(Reason::NotFound, "kind: expected Volume, Postgres, MariaDB, Redis or ObjectBucket");
    Ok((DataKind::named(call.parameter("kind")).ok_or_else(unknown)?, call.parameter("name")))
}

/// The same, unless it is a database.
fn named(call: &Call) -> Outcome<(DataKind, &str)> {
    match any(call)? {
        (kind @ (DataKind::Postgres | DataKind::MariaDb), _) => {
            Err(because(Reason::NotFound, format!("{kind} backups are under the path `resources`")))
        }
        other => Ok(other),
    }
}

async fn answer(call: &Call, objects: Objects) -> Outcome<Safety> {
    let installation = call.state::<Console>()?.installation().await;
    Ok(installation.answer(&objects, call.caller.may(Right::ManagePlatform, None), Clock::default().now()))
}

async fn of_all(call: Call) -> Outcome<Safety> {
    let objects = call.state::<Console>()?.data().await?;
    answer(&call, objects.among(|project| call.caller.may(Right::View, Some(project)))).await
}

async fn of_project(call: Call) -> Outcome<Safety> {
    let ctx = open(&call, drop).await?;
    let objects = Objects::read(&ctx.client, Some(&ctx.namespace)).await?;
    // A mistyped name must not pass for an app whose data is all safe. A destroyed app may have data.
    if objects.pieces(None, Clock::default().now()).is_empty() {
        ctx.app().await?;
    }
    answer(&call, objects).await
}

async fn get(call: Call) -> Outcome<Data> {
    let (kind, name) = named(&call)?;
    data::get(&open(&call, drop).await?, kind, name).await
}

async fn configure(call: Call, body: BackupSettings) -> Outcome<Data> {
    let (kind, name) = named(&call)?;
    data::configure(&open(&call, drop).await?, kind, name, &body).await
}

async fn backups(call: Call) -> Outcome<Vec<DatabaseBackup>> {
    let (kind, name) = named(&call)?;
    data::backups(&open(&call, drop).await?, kind, name).await
}

async fn back_up(call: Call) -> Outcome<BackupRequest> {
    let (kind, name) = named(&call)?;
    Ok(BackupRequest { request: data::ask_for(&open(&call, drop).await?, kind, name).await? })
}

async fn restore(call: Call, body: Restore) -> Outcome<Data> {
    let (kind, name) = named(&call)?;
    restore::restore(&open(&call, drop).await?, kind, name, body).await
}

async fn file(call: Call, start: Fetch, mut socket: Socket) -> Outcome<NoDetails> {
    let (named, client) = (named(&call)?, socket.output.clone());
    let ctx = open(&call, move |event| client.report(&event)).await?;
    fetch::send(&ctx, named, start, &mut socket).await.map(|()| NoDetails {})
}

async fn accept_empty(call: Call) -> Outcome<NoDetails> {
    let (kind, name) = any(&call)?;
    data::accept_empty(&open(&call, drop).await?, kind, name).await.map(|()| NoDetails {})
}
