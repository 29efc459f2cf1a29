//! The update of an app's images to the digests that their tags name now. No call waits for a backup or a release.

use bko_api::need::{DEPLOYER, DEVELOPER, VIEWER};
use bko_api::{Call, Endpoint, Operation, Problem, authorise};

use crate::api::Reported;
use crate::api::console::open;
use crate::api::routes::Events;
use crate::deploy::api::bodies::check_text;
use crate::deploy::ops::image_updates::{self, Plan, Update};
use crate::deploy::ops::order::Submitted;
use crate::ops::Outcome;
use crate::repositories::api::connection::asker;

pub(crate) const GET_UPDATE: Operation<(), (), Plan> =
    Operation::get("/api/projects/{project}/update", "getUpdate", VIEWER)
        .summary("Shows which image tags of the live release have moved.");
pub(crate) const UPDATE_IMAGES: Operation<(), Update, Reported<Submitted>> =
    Operation::post("/api/projects/{project}/update", "updateImages", DEPLOYER)
        .summary("Releases new digests of the app's images, after a rehearsal and a backup of its data.")
        .audited_as("Update images")
        .versioned();

pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![GET_UPDATE.serve(plan), UPDATE_IMAGES.serve(release)]
}

async fn plan(call: Call) -> Outcome<Plan> {
    image_updates::plan(&open(&call, drop).await?, asker(&call)).await
}

async fn release(call: Call, body: Update) -> Outcome<Reported<Submitted>> {
    check_text("note", body.note.as_ref())?;
    if body.no_backup || body.no_rehearsal {
        authorise(DEVELOPER, &call.caller, Some(call.parameter("project"))).map_err(|refusal| Problem {
            error: format!("to skip the backup or the rehearsal, {}", refusal.error),
            ..refusal
        })?;
    }
    let events = Events::default();
    let ctx = open(&call, events.sink()).await?;
    Ok(events.with(image_updates::submit(&ctx, body).await?))
}
