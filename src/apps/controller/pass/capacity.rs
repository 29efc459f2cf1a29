//! Reads the nodes' capacity for a plan that would release a larger size. IO: the API server.

use bko_apps_core::api::Release;
use bko_apps_core::fit::{Capacity, Resize};
use bko_apps_core::reconcile::{Observed, Plan, Write};
use bko_runtime::requests::{Error, Requests};

/// The capacity with which the plan must be made again. `None` if no size grows, or the capacity is unknown.
pub(super) async fn read(requests: &Requests, observed: &Observed, plan: &Plan) -> Result<Option<Capacity>, Error> {
    let created = plan.writes.iter().find(|write| matches!(write, Write::Create(_)) && write.kind() == "Release");
    let Some(new) = created.and_then(|write| bko_base::json::from_value::<Release>(write.object()).ok()) else {
        return Ok(None);
    };
    let number = observed.app.status.as_ref().and_then(|status| status.live_release);
    let live = observed.releases.iter().find(|release| Some(release.spec.number) == number);
    match Resize::between(&observed.app, live.map(|live| &live.spec.processes), &new.spec.processes) {
        Some(resize) => bko_apps_data_controller::capacity::read_for(requests, &resize).await,
        None => Ok(None),
    }
}
