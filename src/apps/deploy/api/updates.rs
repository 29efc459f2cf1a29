//! The update of an app's images to the digests that their tags name now. No call waits for a backup or a release.

use bko_api::need::{DEVELOPER, VIEWER};
use bko_api::{Call, Endpoint, Operation};

use crate::api::Reported;
use crate::api::console::open;
use crate::api::routes::Events;
use crate::data::api::addons::BackupRequest;
use crate::data::ops::backups::update_backups::{self, Progress};
use crate::deploy::api::bodies::check_text;
use crate::deploy::ops::image_updates::{self, Plan, Update};
use crate::deploy::ops::order::Submitted;
use crate::ops::Outcome;
use crate::repositories::api::connection::asker;

pub(crate) const GET_UPDATE: Operation<(), (), Plan> =
    Operation::get("/api/projects/{project}/update", "getUpdate", VIEWER)
        .summary("Shows which image tags of the live release have moved.");
pub(crate) const BACK_UP_FOR_UPDATE: Operation<(), (), BackupRequest> =
    Operation::post("/api/projects/{project}/update/backups", "backUpForUpdate", DEVELOPER)
        .summary("Starts the backups of the volumes and databases that an update could change.")
        .audited_as("Back up before an update");
pub(crate) const LIST_UPDATE_BACKUPS: Operation<(), (), Vec<Progress>> =
    Operation::get("/api/projects/{project}/update/backups/{request}", "listUpdateBackups", VIEWER)
        .summary("Lists the backups of an update.");
pub(crate) const UPDATE_IMAGES: Operation<(), Update, Reported<Submitted>> =
    Operation::post("/api/projects/{project}/update", "updateImages", DEVELOPER)
        .summary("Releases new digests of the app's images.")
        .audited_as("Update images")
        .versioned();

pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        GET_UPDATE.serve(plan),
        BACK_UP_FOR_UPDATE.serve(back_up),
        LIST_UPDATE_BACKUPS.serve(backups),
        UPDATE_IMAGES.serve(release),
    ]
}

async fn plan(call: Call) -> Outcome<Plan> {
    image_updates::plan(&open(&call, drop).await?, asker(&call)).await
}

async fn back_up(call: Call) -> Outcome<BackupRequest> {
    let ctx = open(&call, drop).await?;
    let (app, live) = image_updates::live(&ctx).await?;
    // A backup may stop a database, so an update that would be refused gets none.
    image_updates::require_rest(&app, live.number)?;
    Ok(BackupRequest { request: update_backups::ask_for(&ctx, &app, &live).await? })
}

async fn backups(call: Call) -> Outcome<Vec<Progress>> {
    let ctx = open(&call, drop).await?;
    let (app, live) = image_updates::live(&ctx).await?;
    update_backups::progress(&ctx, &app, &live, call.parameter("request")).await
}

async fn release(call: Call, body: Update) -> Outcome<Reported<Submitted>> {
    check_text("note", body.note.as_ref())?;
    let events = Events::default();
    let ctx = open(&call, events.sink()).await?;
    Ok(events.with(image_updates::submit(&ctx, body).await?))
}
