//! What the phases of apps do not show: whether a controller keeps them current, and which attached add-ons have failed.

use axum::http::Method;
use bko_api::{Call, Endpoint, Need, Route};

use crate::api::console::Console;
use crate::ops::Outcome;
use crate::projects::ops::health::{self, ControllerState, FailedAddon};

pub(crate) fn endpoints() -> Vec<Endpoint> {
    let controller = "Reports whether the statuses of apps and add-ons are stale, because no controller is running.";
    let addons = "Lists the attached add-ons that have failed, in the projects that the caller may view.";
    vec![
        Route::new(Method::GET, "/api/apps-controller", "getControllerState", Need::SignIn, controller)
            .gives(answers!(controller_state)),
        Route::new(Method::GET, "/api/failed-resources", "listFailedResources", Need::SignIn, addons)
            .gives(answers!(failed_addons)),
    ]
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
