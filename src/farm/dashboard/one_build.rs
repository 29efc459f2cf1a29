//! One build at one address: before it begins, while it runs and after. IO: the history and the clock.
#![expect(clippy::disallowed_methods, reason = "a build that runs has lasted until now")]

use bko_api::need::PLATFORM_VIEWER;
use bko_api::{Call, Operation, Outcome, Problem, Reason};
use bko_farm_core::provisioner::project::Phase;
use bko_farm_history_core::answer::{Build, BuildRow, Found, Window};
use bko_farm_history_core::mirror::{Project, Route};
use bko_farm_history_core::question::{Log, Question};
use bko_farm_history_core::report::{Line, Status, Summary};
use jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::backend::State;
use crate::timeline::Timeline;
use crate::words;

/// The lines of a failed step that are shown with the error.
const LAST_OUTPUT: u32 = 15;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct StepsQuery {
    /// The page of its steps, from 1. Each has 100, and also those that have failed or run.
    page: Option<usize>,
}

/// A build, or the route that waits for one.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "FarmBuildView")]
pub(crate) struct View {
    /// The status of `build`. Without one it is `unknown`, `queued`, `blocked`, `waiting`, `several` or `released`.
    status: &'static str,
    /// Whether it can still change.
    is_live: bool,
    /// Without `build`, why there is none. With a canceled one, the likely cause, if one is known.
    why: Option<String>,
    /// What mends the fault of the daemon that it waits for.
    cure: Option<String>,
    /// Its project, if that still exists.
    project: Option<Project>,
    /// Its route, if that is certain.
    route: Option<Route>,
    /// The build.
    build: Option<Shown>,
    /// Without `build`, those that belong or may belong to the route.
    builds: Vec<BuildRow>,
    /// The first of `builds` that has failed, if they all belong to the route, as the targets of a bake do.
    failed: Option<Shown>,
}

/// A build with a page of its steps.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "FarmBuildShown")]
struct Shown {
    /// As in a list.
    row: BuildRow,
    /// As its companion has told.
    summary: Summary,
    /// How long it took, or has taken so far.
    elapsed_ms: Option<i64>,
    /// The name of the step that failed.
    failed_step: Option<String>,
    /// The last lines of that step.
    last_output: Vec<Line>,
    /// Its vertices.
    timeline: Timeline,
    /// Whether its steps were dropped for room.
    are_steps_dropped: bool,
}

pub(crate) const GET_FARM_BUILD: Operation<StepsQuery, (), View> =
    Operation::get("/api/farm/builds/{build}", "getFarmBuild", PLATFORM_VIEWER)
        .summary("Shows a build, by its own id or by that of its route.");

pub(crate) async fn show(call: Call, StepsQuery { page }: StepsQuery) -> Outcome<View> {
    let state = call.state::<State>()?;
    let (found, now) = (find(&state, id(&call)?).await?, Timestamp::now());
    let failed = match found.as_ref().and_then(first_failure) {
        Some(row) => find(&state, &row.id).await?.and_then(|found| found.build),
        None => None,
    };
    let failed = failed.map(|build| Shown::new(build, 1, now));
    let mut view = View { failed, ..View::new(found, page.unwrap_or(1), now) };
    if view.build.as_ref().is_some_and(|shown| shown.row.status == Status::Canceled)
        && let Some(route) = &view.route
        && find(&state, &route.id).await?.is_some_and(|all| first_failure(&all).is_some())
    {
        view.why = Some("Another build of the same route failed, and bake then cancels its other targets.".into());
    }
    if let Some(shown) = view.build.as_mut().or(view.failed.as_mut())
        && let Some(step) = shown.summary.error.as_ref().and_then(|error| error.step)
    {
        let log = Log { build: shown.row.id.clone(), step: Some(step), limit: Some(LAST_OUTPUT), ..Log::default() };
        shown.last_output = state.ask::<Option<Window>>(Question::Log(log)).await?.unwrap_or_default().lines;
    }
    Ok(view)
}

/// The one that has ended first, since its client then ends the others.
fn first_failure(found: &Found) -> Option<&BuildRow> {
    let failed = found.builds.iter().filter(|row| !found.is_ambiguous && row.status == Status::Failed);
    failed.min_by_key(|row| row.started.as_millisecond().saturating_add(row.duration_ms.unwrap_or(0)))
}

/// The id in the path. It is safe in the name of a file.
pub(crate) fn id(call: &Call) -> Outcome<&str> {
    checked(call.parameter("build"))
}

pub(crate) fn checked(id: &str) -> Outcome<&str> {
    let is_hash = |hash: &str| hash.len() == 20 && hash.bytes().all(|byte| byte.is_ascii_hexdigit());
    Some(id).filter(|id| id.strip_prefix(['b', 'r']).is_some_and(is_hash)).ok_or_else(unknown)
}

pub(crate) fn is_route(id: &str) -> bool {
    id.starts_with('r')
}

pub(crate) fn unknown() -> Problem {
    Problem::new(Reason::NotFound, "the history has no such build")
        .hint("the URL may be incomplete, or the build may be too old to be in the history")
}

/// An unknown route is no error, since its address is printed before the history hears of it.
pub(crate) async fn find(state: &State, id: &str) -> Outcome<Option<Found>> {
    match state.ask(Question::Build(id.into())).await? {
        None if !is_route(id) => Err(unknown()),
        found => Ok(found),
    }
}

impl View {
    fn new(found: Option<Found>, page: usize, now: Timestamp) -> Self {
        let Some(found) = found else {
            let why = "No build is known at this address. A new one appears here within seconds, and an old one may \
                have left the history.";
            let (why, builds) = (Some(why.into()), Vec::new());
            return Self {
                status: "unknown",
                is_live: true,
                why,
                cure: None,
                project: None,
                route: None,
                build: None,
                builds,
                failed: None,
            };
        };
        let (status, why) = match &found.build {
            Some(build) => (build.row.status.as_str(), None),
            None => without_build(&found),
        };
        let is_live = is_live(&found, now);
        let Found { project, route, build, builds, .. } = found;
        let cure = project.as_ref().filter(|_| ["blocked", "waiting"].contains(&status)).and_then(words::cure);
        let build = build.map(|it| Shown::new(it, page, now));
        Self { status, is_live, why, cure, project, route, build, builds, failed: None }
    }
}

/// A short build may be released before the history has collected it.
pub(crate) fn is_live(found: &Found, now: Timestamp) -> bool {
    let is_open = |route: &Route| route.released.is_none_or(|released| now.duration_since(released).as_secs() < 120);
    match &found.build {
        Some(build) => build.row.status == Status::Running,
        None => found.builds.iter().any(|row| row.status == Status::Running) || found.route.iter().any(is_open),
    }
}

fn without_build(found: &Found) -> (&'static str, Option<String>) {
    let is_released = found.route.as_ref().is_none_or(|route| route.released.is_some());
    let (status, why) = match &found.project {
        _ if found.is_ambiguous => (
            "several",
            "Routes of this project overlapped, so some of these builds may belong to another route.".into(),
        ),
        _ if first_failure(found).is_some() => {
            let failed = found.builds.iter().filter(|row| row.status == Status::Failed).count();
            ("several", format!("{failed} of the {} builds over this route failed.", found.builds.len()))
        }
        _ if !found.builds.is_empty() => ("several", "Several builds ran over this route.".into()),
        _ if is_released => ("released", "The route was released, and no build of it is known so far.".into()),
        Some(project) if project.phase == Phase::Warm => {
            ("waiting", "The daemon is ready, and is waiting for the client to start the build.".into())
        }
        Some(project) if project.phase == Phase::Failed => ("blocked", words::standing(project, None)),
        Some(project) if project.position.is_some() => ("queued", words::standing(project, None)),
        Some(project) => ("waiting", words::standing(project, None)),
        None => ("waiting", "The project is being created.".into()),
    };
    (status, Some(why))
}

impl Shown {
    fn new(Build { row, summary, steps, are_steps_dropped, .. }: Build, page: usize, now: Timestamp) -> Self {
        let so_far = (now.as_millisecond() - row.started.as_millisecond()).max(0);
        let elapsed_ms = if row.status == Status::Running { Some(so_far) } else { row.duration_ms };
        let failed = summary.error.as_ref().and_then(|error| error.step);
        let failed_step = steps.iter().find(|step| Some(step.number) == failed).map(|step| step.name.clone());
        let timeline = Timeline::new(steps, elapsed_ms.unwrap_or(0), page);
        Self { row, summary, elapsed_ms, failed_step, last_output: Vec::new(), timeline, are_steps_dropped }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::fixture::{at, found, row, stored};

    fn standing(changes: Value, second: i64) -> (&'static str, bool) {
        let view = View::new(Some(found(changes)), 1, at(second));
        (view.status, view.is_live)
    }

    #[test]
    fn one_address_leads_from_the_queue_to_the_end() {
        let unknown = View::new(None, 1, at(0));
        assert_eq!((unknown.status, unknown.is_live), ("unknown", true));
        for (changes, want) in [
            (json!({"project": {"phase": "Scaling", "position": 2}}), ("queued", true)),
            (json!({"project": {"phase": "Scaling"}}), ("waiting", true)),
            (json!({"project": {"phase": "Failed"}}), ("blocked", true)),
            (json!({"project": {"phase": "Warm"}}), ("waiting", true)),
            (json!({"build": stored("running")}), ("running", true)),
            (json!({"build": stored("failed")}), ("failed", false)),
            (json!({"builds": [row(json!({})), row(json!({}))]}), ("several", true)),
        ] {
            assert_eq!(standing(changes.clone(), 9), want, "{changes}");
        }
    }

    #[test]
    fn a_released_route_waits_a_while_for_its_build() {
        let released = json!({"route": {"id": "r1", "key": "p1", "routed": at(0), "released": at(1)}});
        assert_eq!([standing(released.clone(), 2), standing(released, 600)], [("released", true), ("released", false)]);
    }

    #[test]
    fn a_build_that_runs_has_lasted_until_now_and_never_less_than_nothing() {
        let elapsed = |status, second| Shown::new(stored(status), 1, at(second)).elapsed_ms;
        assert_eq!([elapsed("running", 7), elapsed("running", -7), elapsed("lost", 7)], [Some(7000), Some(0), None]);
    }
}
