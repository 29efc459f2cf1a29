//! The update of an app's images to the digests that their tags name now. No call waits for a backup or a release.

use axum::http::Method;
use bko_api::{Call, Endpoint};

use crate::api::console::open;
use crate::api::routes::{Events, change, read};
use crate::api::wire::Reported;
use crate::data::ops::data::update_backups::{self, Progress};
use crate::data::wire::BackupRequest;
use crate::deploy::ops::image_updates::{self, Plan, Update};
use crate::deploy::ops::order::Submitted;
use crate::deploy::wire::changes::check_text;
use crate::ops::Outcome;
use crate::repositories::api::connection::asker;

pub(crate) fn endpoints() -> Vec<Endpoint> {
    const PATH: &str = "/api/projects/{project}/update";
    const BACKUPS: &str = "/api/projects/{project}/update/backups";
    const PROGRESS: &str = "/api/projects/{project}/update/backups/{request}";
    let backs_up = "Starts the backups of the volumes and databases that an update could change.";
    vec![
        read(PATH, "getUpdate", "Shows which image tags of the live release have moved.").gives(answers!(plan)),
        change(Method::POST, BACKUPS, "backUpForUpdate", "Back up before an update", backs_up).gives(answers!(back_up)),
        read(PROGRESS, "listUpdateBackups", "Lists the backups of an update.").gives(answers!(backups)),
        change(Method::POST, PATH, "updateImages", "Update images", "Releases new digests of the app's images.")
            .versioned()
            .takes(answers!(release, body)),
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
