//! What pages ask again and again. All viewers of a project share one snapshot of it.

use bko_api::need::VIEWER;
use bko_api::{Call, Endpoint, Operation, Reason};
use bko_apps_core::rollback::previous;

use crate::api::console::{context, open, snapshot, snapshot_with};
use crate::api::routes::number;
use crate::data::ops::restore_points::Destination;
use crate::deploy::ops::follow::Request;
use crate::deploy::ops::rollback::{deleted_data, undone};
use crate::deploy::ops::variables;
use crate::deploy::view::builds::Timeline;
use crate::deploy::view::releases::{ReleaseChanges, RollbackQuery};
use crate::deploy::view::request::RequestState;
use crate::ops::{Context, Outcome, because, usage};
use crate::projects::ops::inspect::{no_build, no_release};
use crate::projects::ops::snapshot::Snapshot;
use crate::projects::view::overview::Overview;

const GET_APP_OVERVIEW: Operation<(), (), Overview> =
    Operation::get("/api/projects/{project}/overview", "getAppOverview", VIEWER)
        .summary("Returns an app's status, with its releases and builds.");
const GET_REQUEST_STATE: Operation<(), (), RequestState> =
    Operation::get("/api/projects/{project}/requests/{handle}/state", "getRequestState", VIEWER)
        .summary("Returns the progress of a change.");
const GET_BUILD_TIMELINE: Operation<(), (), Timeline> =
    Operation::get("/api/projects/{project}/builds/{build}/timeline", "getBuildTimeline", VIEWER)
        .summary("Returns the timeline of a build's steps.");
const GET_RELEASE_CHANGES: Operation<(), (), ReleaseChanges> =
    Operation::get("/api/projects/{project}/releases/{release}/changes", "getReleaseChanges", VIEWER)
        .summary("Returns what a release changed.");
pub(crate) const CHECK_ROLLBACK: Operation<RollbackQuery, (), ReleaseChanges> =
    Operation::get("/api/projects/{project}/rollback", "checkRollback", VIEWER)
        .summary("Returns what a rollback would change.");

pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        GET_APP_OVERVIEW.serve(overview),
        GET_REQUEST_STATE.serve(request),
        GET_BUILD_TIMELINE.serve(timeline),
        GET_RELEASE_CHANGES.serve(release),
        CHECK_ROLLBACK.serve(rollback),
    ]
}

/// The snapshot has let the console into the project.
fn project(call: &Call) -> Outcome<Context> {
    context(call, call.parameter("project"), drop)
}

async fn overview(call: Call) -> Outcome<Overview> {
    Ok(Overview::from(&*snapshot(&call).await?))
}

async fn request(call: Call) -> Outcome<RequestState> {
    let request = Request::resume(&project(&call)?, call.parameter("handle"))?;
    // The watch may not have the request yet, which would look like a later one.
    let now = snapshot_with(&call, |app| request.is_latest(app)).await?;
    Ok(RequestState::new(request.standing(&now).await?, &now))
}

async fn timeline(call: Call) -> Outcome<Timeline> {
    let (number, now) = (number(&call, "build")?, snapshot(&call).await?);
    let build = now.builds.iter().find(|build| build.spec.number == number).ok_or_else(|| no_build(number))?;
    Ok(Timeline::of(build, &now))
}

async fn release(call: Call) -> Outcome<ReleaseChanges> {
    let (number, now) = (number(&call, "release")?, snapshot(&call).await?);
    let (from, to) = (now.live_before(number), now.release(Some(number)).ok_or_else(|| no_release(number))?);
    let ctx = project(&call)?;
    let mut changes = ReleaseChanges::new(from, to, variables::between(&ctx, from, to).await?, &now);
    if let Some(from) = from.filter(|_| !to.restore_points().is_empty()) {
        changes.undone = undone(&ctx, &now.app, from).await?;
    }
    Ok(changes)
}

async fn rollback(call: Call, query: RollbackQuery) -> Outcome<ReleaseChanges> {
    let ctx = open(&call, drop).await?;
    let now = Snapshot::of_releases(&ctx).await?;
    let (number, images, data) = match query {
        RollbackQuery { data_before: None, release, images } => {
            let before = previous(&now.releases, now.status.live_release).map(|release| release.spec.number);
            (release.or(before), images == Some(true), None)
        }
        RollbackQuery { data_before: Some(number), release: None, images: None } => {
            let Destination { release, images, data, .. } = Destination::before(&now.app, &now.releases, number)?;
            (Some(release), images, Some(data))
        }
        _ => return Err(usage("dataBefore: expected neither release nor images beside it")),
    };
    let none = || because(Reason::NotFound, "no earlier release was live").hint("specify one of the retained releases");
    let number = number.ok_or_else(none)?;
    let to = now.release(Some(number)).ok_or_else(|| no_release(number))?;
    let variables = variables::restored(&ctx, now.release(now.status.live_release), to).await?;
    let mut changes = ReleaseChanges::of_rollback(to, images, data.as_ref(), variables, &now);
    changes.undone = undone(&ctx, &now.app, to).await?;
    // A rollback of code and data runs on copies, and does not need the originals.
    if data.is_none()
        && let Some(prediction) = &mut changes.prediction
    {
        prediction.warnings.extend(deleted_data(&ctx, to).await);
    }
    Ok(changes)
}
