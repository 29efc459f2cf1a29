//! The whole farm at a glance. IO: the backend.

use bko_api::need::PLATFORM_VIEWER;
use bko_api::{Call, Operation, Outcome, Problem};
use bko_farm_history_core::answer::{Attention, BuildRow, Figures, Overview, PhaseCount, StoreState};
use bko_farm_history_core::mirror::Project;
use bko_farm_history_core::question::Question;
use schemars::JsonSchema;
use serde::Serialize;

use crate::backend::State;
use crate::chart::{Point, points};
use crate::{fallback, words};

/// The whole farm. Each list has at most 100 entries.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "FarmOverviewView")]
pub(crate) struct View {
    /// Why there is no history. Then the rest comes from the projects alone, and its builds have no pages.
    missing: Option<Problem>,
    /// The builds that run, the newest first.
    running: Vec<BuildRow>,
    /// How many run.
    running_total: u32,
    /// The projects that wait for their daemon.
    queued: Vec<Concern>,
    /// How many wait.
    queued_total: u32,
    /// The projects that need a person, the gravest first.
    attention: Vec<Concern>,
    /// Every phase, in the order of a daemon's life.
    phases: Vec<PhaseCount>,
    /// The sum of `hours`.
    day: Option<Figures>,
    /// This hour and the 23 before it.
    hours: Vec<Point>,
    /// The last ten builds that have ended.
    recent: Vec<BuildRow>,
    /// Shell lines after which `bko-install build` reaches this farm.
    client_lines: Vec<String>,
}

/// A project that waits or needs a person.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "FarmConcern")]
struct Concern {
    /// Which.
    project: Project,
    /// `Waiting`, `Failed`, `Stuck`, `CacheFull` or `Failing`.
    reason: String,
    /// Why, in a sentence.
    message: String,
    /// What to do, if anything.
    cure: Option<String>,
}

pub(crate) const GET_FARM_OVERVIEW: Operation<(), (), View> =
    Operation::get("/api/farm/overview", "getFarmOverview", PLATFORM_VIEWER)
        .summary("Shows running builds, queued builds and what needs attention.");
pub(crate) const GET_FARM_HISTORY: Operation<(), (), StoreState> =
    Operation::get("/api/farm/history", "getFarmHistory", PLATFORM_VIEWER)
        .summary("Shows the size and the bounds of the build history.");

pub(crate) async fn show(call: Call) -> Outcome<View> {
    let state = call.state::<State>()?;
    let (overview, missing) = match state.try_ask(Question::Overview).await? {
        Ok(overview) => (overview, None),
        Err(missing) => (fallback::overview(&state.0.projects().await?, &state.0.queue().await?), Some(missing)),
    };
    let Overview { running, running_total, queued, queued_total, phases, day, hours, recent, attention } = overview;
    let waiting = |project| {
        let (message, cure) = (words::standing(&project, None), words::cure(&project));
        Concern { project, reason: "Waiting".into(), message, cure }
    };
    let needy = |Attention { project, reason, message }| Concern {
        cure: Some(words::attend(&reason, &project)),
        project,
        reason,
        message,
    };
    Ok(View {
        day: missing.is_none().then_some(day),
        missing,
        running,
        running_total,
        queued: queued.into_iter().map(waiting).collect(),
        queued_total,
        attention: attention.into_iter().map(needy).collect(),
        phases,
        hours: points(hours),
        recent,
        client_lines: state.0.client_lines(),
    })
}

pub(crate) async fn history(call: Call) -> Outcome<StoreState> {
    call.state::<State>()?.ask(Question::State).await
}
