//! What the phases of apps do not show: whether a controller keeps them current, and which attached add-ons have failed.

use bko_api::need::SIGNED_IN;
use bko_api::{Call, Endpoint, Operation};

use crate::api::console::Console;
use crate::ops::Outcome;
use crate::projects::ops::health::{self, ControllerState, FailedAddon};

pub(crate) const GET_CONTROLLER_STATE: Operation<(), (), ControllerState> =
    Operation::get("/api/apps-controller", "getControllerState", SIGNED_IN)
        .summary("Reports whether the statuses of apps and add-ons are stale, because no controller is running.");
pub(crate) const LIST_FAILED_RESOURCES: Operation<(), (), Vec<FailedAddon>> =
    Operation::get("/api/failed-resources", "listFailedResources", SIGNED_IN)
        .summary("Lists the attached add-ons that have failed, in the projects that the caller may view.");

pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![GET_CONTROLLER_STATE.serve(controller_state), LIST_FAILED_RESOURCES.serve(failed_addons)]
}

async fn controller_state(call: Call) -> Outcome<ControllerState> {
    call.state::<Console>()?.controller().await
}

async fn failed_addons(call: Call) -> Outcome<Vec<FailedAddon>> {
    let console = call.state::<Console>()?;
    let mut failed = health::failed_addons(&console.data().await?);
    failed.retain(|addon| console.lets_view(&call.caller, Some(&addon.project)));
    Ok(failed)
}
