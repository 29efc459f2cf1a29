//! The endpoints for data safety, and for the backups of volumes, buckets and key-value stores. Only a fetch waits.

use bko_api::need::{DEPLOYER, DEVELOPER, SIGNED_IN, VIEWER};
use bko_api::socket::Socket;
use bko_api::{Call, Endpoint, Operation, Reason, Right, WebSocket};
use bko_apps_core::api::DatabaseBackup;
use bko_apps_core::data_kind::DataKind;
use bko_base::clock::Clock;
use serde_json::json;

use super::data_loss;
use crate::api::NoDetails;
use crate::api::console::{Console, open};
use crate::data::api::addons::BackupRequest;
use crate::data::ops::backups::fetch::{self, Fetch};
use crate::data::ops::backups::restore::{self, DataRestore};
use crate::data::ops::backups::{self, BackupSettings, Data, history, lost};
use crate::data::ops::safety::{Objects, Safety};
use crate::ops::{Outcome, because};

pub(crate) const LIST_DATA: Operation<(), (), Safety> = Operation::get("/api/data", "listData", SIGNED_IN)
    .summary("Lists the data of the projects that the caller can view, with its backup status.");
pub(crate) const LIST_PROJECT_DATA: Operation<(), (), Safety> =
    Operation::get("/api/projects/{project}/data", "listProjectData", VIEWER)
        .summary("Lists a project's data, with its backup status.");
pub(crate) const GET_DATA: Operation<(), (), Data> =
    Operation::get("/api/projects/{project}/data/{kind}/{name}", "getData", VIEWER)
        .summary("Returns the backup status of a Volume, a Redis or an ObjectBucket.");
pub(crate) const CHANGE_DATA_BACKUPS: Operation<(), BackupSettings, Data> =
    Operation::patch("/api/projects/{project}/data/{kind}/{name}", "changeDataBackups", DEVELOPER)
        .summary("Sets whether and when data is backed up.")
        .audited_as("Change backups of data");
pub(crate) const LIST_DATA_BACKUPS: Operation<(), (), Vec<DatabaseBackup>> =
    Operation::get("/api/projects/{project}/data/{kind}/{name}/backups", "listDataBackups", VIEWER)
        .summary("Lists the backups of a volume or add-on, even a deleted one.");
pub(crate) const BACK_UP_DATA: Operation<(), (), BackupRequest> =
    Operation::post("/api/projects/{project}/data/{kind}/{name}/backups", "backUpData", DEPLOYER)
        .summary("Starts a backup of a volume or add-on now.")
        .audited_as("Back up data");
pub(crate) const RESTORE_DATA: Operation<(), DataRestore, Data> =
    Operation::post("/api/projects/{project}/data/{kind}/{name}/restore", "restoreData", DEVELOPER)
        .summary("Creates a new volume or add-on from a backup.")
        .audited_as("Restore data");
pub(crate) const FETCH_FILE: Operation<(), Fetch, WebSocket<NoDetails>> =
    Operation::get("/api/projects/{project}/data/{kind}/{name}/file", "fetchFile", DEVELOPER)
        .summary("Downloads one file or object from a backup.")
        .audited_as("Fetch a file of a backup");
pub(crate) const ACCEPT_EMPTY: Operation<(), (), NoDetails> =
    Operation::delete("/api/projects/{project}/data/{kind}/{name}/recovery", "acceptEmpty", DEVELOPER)
        .summary("Starts a volume or an add-on empty after its restore failed.")
        .audited_as("Accept empty storage");

pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        LIST_DATA.serve(of_all),
        LIST_PROJECT_DATA.serve(of_project),
        GET_DATA.serve(get),
        CHANGE_DATA_BACKUPS.serve(configure),
        LIST_DATA_BACKUPS.serve(backups),
        BACK_UP_DATA.serve(back_up),
        RESTORE_DATA.serve(restore),
        FETCH_FILE.connect(file),
        ACCEPT_EMPTY.serve(accept_empty),
    ]
}

/// The kind and the name of the volume or add-on in the request's path.
pub(super) fn data_in_path(call: &Call) -> Outcome<(DataKind, &str)> {
    let unknown =
        || because(Reason::NotFound, format!("kind: expected one of {}", DataKind::ALL.map(DataKind::name).join(", ")));
    Ok((DataKind::named(call.parameter("kind")).ok_or_else(unknown)?, call.parameter("name")))
}

/// The kind and the name of the volume or add-on in the request's path. Fails for a database.
fn named(call: &Call) -> Outcome<(DataKind, &str)> {
    match data_in_path(call)? {
        (kind, _) if kind.is_database() => {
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
    backups::get(&open(&call, drop).await?, kind, name).await
}

async fn configure(call: Call, body: BackupSettings) -> Outcome<Data> {
    let ((kind, name), ctx) = (named(&call)?, open(&call, drop).await?);
    data_loss::check_patch(&call, &ctx, (kind, name), json!({"backups": body.patch()})).await?;
    backups::configure(&ctx, kind, name, &body).await
}

async fn backups(call: Call) -> Outcome<Vec<DatabaseBackup>> {
    let (kind, name) = named(&call)?;
    history::list(&open(&call, drop).await?, kind, name).await
}

async fn back_up(call: Call) -> Outcome<BackupRequest> {
    let (kind, name) = named(&call)?;
    Ok(BackupRequest { request: backups::ask_for(&open(&call, drop).await?, kind, name).await? })
}

async fn restore(call: Call, body: DataRestore) -> Outcome<Data> {
    let (kind, name) = named(&call)?;
    let (ctx, new) = (open(&call, drop).await?, body.name.clone());
    restore::start(&ctx, kind, name, body.into()).await?;
    backups::get(&ctx, kind, &new).await
}

async fn file(call: Call, start: Fetch, mut socket: Socket) -> Outcome<NoDetails> {
    let (named, client) = (named(&call)?, socket.output.clone());
    let ctx = open(&call, move |event| client.report(&event)).await?;
    fetch::send(&ctx, named, start, &mut socket).await.map(|()| NoDetails {})
}

async fn accept_empty(call: Call) -> Outcome<NoDetails> {
    let (kind, name) = data_in_path(&call)?;
    lost::accept_empty(&open(&call, drop).await?, kind, name).await.map(|()| NoDetails {})
}
