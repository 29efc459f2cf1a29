//! A build's steps by stage on one time axis, cut to what a page can show. Pure.

use bko_base::printable::clip;
use bko_farm_history_core::report::{Kind, State, Step};
use schemars::JsonSchema;
use serde::Serialize;

use crate::words;

/// The vertices of a page, and the most of other pages that are shown because they have failed or run.
const PAGE: usize = 100;
const PINNED: usize = 50;
/// Of a name, in characters.
const NAME: usize = 300;

/// One page of a build's vertices.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "FarmTimeline")]
pub(crate) struct Timeline {
    /// The length of the axis: a round time that holds the whole build.
    axis_ms: i64,
    /// Into how many round parts it is divided.
    ticks: i64,
    /// BuildKit's own vertices, if the page has any.
    own: Option<Own>,
    /// The other vertices. Exports come last.
    stages: Vec<Stage>,
    /// The vertices of all pages.
    total: usize,
    /// From 1.
    page: usize,
    /// At least 1.
    pages: usize,
}

/// BuildKit's own vertices, as one row.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "FarmOwnVertices")]
struct Own {
    /// The gravest of their states.
    state: State,
    /// When the first began.
    started_ms: Option<i64>,
    /// From then to the end of the last.
    took_ms: i64,
    /// Each of them.
    rows: Vec<Row>,
}

/// The vertices of a stage of the Dockerfile.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "FarmStage")]
struct Stage {
    /// Its name, or `Steps`, `Import` or `Export` for vertices without a stage.
    name: String,
    /// In the order of the Dockerfile.
    rows: Vec<Row>,
}

/// A vertex. Its name is cut at 300 characters, and its `tookMs` counts up while it runs.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "FarmTimelineRow")]
struct Row {
    #[serde(flatten)]
    step: Step,
    /// Its name without its stage.
    label: String,
    /// Why it missed the cache, in words.
    why: Option<String>,
}

impl Timeline {
    /// Of a build that has lasted so long. A page beyond the last is the last.
    pub(crate) fn new(steps: Vec<Step>, elapsed_ms: i64, page: usize) -> Self {
        let ends = steps.iter().filter_map(|step| step.ended_ms.or(step.started_ms));
        let (axis_ms, ticks) = axis(ends.fold(elapsed_ms, i64::max));
        let (total, pages) = (steps.len(), steps.len().div_ceil(PAGE).max(1));
        let page = page.clamp(1, pages);
        let rows = in_view(steps, page).into_iter().map(|step| Row::new(step, elapsed_ms));
        let (own, others): (Vec<_>, Vec<_>) = rows.partition(|row| row.step.kind == Kind::Internal);
        Self { axis_ms, ticks, own: Own::new(own), stages: stages(others), total, page, pages }
    }
}

/// Up to five ticks at a round distance, so the axis changes only now and then while a build runs.
fn axis(length_ms: i64) -> (i64, i64) {
    const SECONDS: [i64; 14] = [1, 2, 5, 10, 15, 20, 30, 60, 120, 180, 300, 600, 900, 1800];
    const HOUR: i64 = 3_600_000;
    let length = length_ms.clamp(100, i64::MAX / 2);
    let ticks = |distance: i64| (length - 1) / distance + 1;
    let mut round = [50, 100, 200, 500].into_iter().chain(SECONDS.map(|seconds| seconds * 1000));
    let distance = round.find(|distance| ticks(*distance) <= 5).unwrap_or(ticks(5 * HOUR) * HOUR);
    (ticks(distance) * distance, ticks(distance))
}

fn in_view(steps: Vec<Step>, page: usize) -> Vec<Step> {
    let is_on_page = |at: usize| at / PAGE + 1 == page;
    let elsewhere = |state| steps.iter().enumerate().filter(move |(at, step)| step.state == state && !is_on_page(*at));
    let pinned = elsewhere(State::Failed).chain(elsewhere(State::Running));
    let pinned = Vec::from_iter(pinned.map(|(at, _)| at).take(PINNED));
    let shown = steps.into_iter().enumerate().filter(|(at, _)| is_on_page(*at) || pinned.contains(at));
    shown.map(|(_, step)| step).collect()
}

fn stages(rows: Vec<Row>) -> Vec<Stage> {
    let mut stages: Vec<(Option<Kind>, Stage)> = Vec::new();
    for row in rows {
        let (kind, name) = match (row.step.kind, &row.step.stage) {
            (Kind::Import, _) => (Some(Kind::Import), "Import"),
            (Kind::Export, _) => (Some(Kind::Export), "Export"),
            (_, stage) => (None, stage.as_deref().unwrap_or("Steps")),
        };
        match stages.iter_mut().find(|(of, stage)| *of == kind && stage.name == name) {
            Some((_, stage)) => stage.rows.push(row),
            None => stages.push((kind, Stage { name: name.into(), rows: vec![row] })),
        }
    }
    stages.sort_by_key(|(kind, _)| (*kind != Some(Kind::Import), *kind == Some(Kind::Export)));
    stages.into_iter().map(|(_, stage)| stage).collect()
}

impl Own {
    fn new(rows: Vec<Row>) -> Option<Self> {
        let steps = || rows.iter().map(|row| &row.step);
        let mut gravest = [State::Failed, State::Running, State::Canceled, State::Executed].into_iter();
        let state = gravest.find(|state| steps().any(|step| step.state == *state)).unwrap_or(rows.first()?.step.state);
        let started_ms = steps().filter_map(|step| step.started_ms).min();
        let ended_ms = steps().filter_map(|step| Some(step.started_ms?.saturating_add(step.took_ms))).max();
        let took_ms = ended_ms.zip(started_ms).map_or(0, |(ended, started)| ended.saturating_sub(started));
        Some(Self { state, started_ms, took_ms, rows })
    }
}

impl Row {
    fn new(mut step: Step, elapsed_ms: i64) -> Self {
        if let (State::Running, Some(started_ms)) = (step.state, step.started_ms) {
            step.took_ms = step.took_ms.max(elapsed_ms.saturating_sub(started_ms));
        }
        step.name = clip(&step.name, NAME);
        let staged = step.stage.as_ref().and_then(|stage| step.name.strip_prefix(&format!("[{stage} ")));
        let own = step.name.strip_prefix("[internal] ").unwrap_or(&step.name);
        let label = staged.map_or_else(|| own.to_owned(), |rest| format!("[{rest}"));
        let why = step.miss.as_deref().map(|reason| words::miss(&step.name, reason, step.missed_input.as_deref()));
        Self { step, label, why }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::fixture::step;

    fn numbers(timeline: &Timeline) -> Vec<u32> {
        timeline.stages.iter().flat_map(|stage| &stage.rows).map(|row| row.step.number).collect()
    }

    #[test]
    fn the_axis_is_round_and_holds_the_build() {
        assert_eq!([0, 3187, 47_000, 61_000].map(axis), [(100, 2), (4000, 4), (50_000, 5), (75_000, 5)]);
        for length in [i64::MIN, 1, 250, 251, 9_000_001, 90_000_000, i64::MAX / 2] {
            let (end, ticks) = axis(length);
            assert!(end >= length && (2..=5).contains(&ticks) && end % ticks == 0, "{length}: {end}, {ticks}");
        }
    }

    #[test]
    fn a_clock_that_lags_cuts_no_step_off_the_axis() {
        assert_eq!(Timeline::new(vec![step(1, json!({"endedMs": 3187}))], 0, 1).axis_ms, 4000);
    }

    #[test]
    fn steps_are_grouped_by_stage_between_imports_and_exports() {
        let steps = [
            json!({"kind": "export"}),
            json!({"stage": "deps", "name": "[deps 2/3] RUN make"}),
            json!({"stage": "app"}),
            json!({"stage": "deps"}),
            json!({"kind": "import"}),
        ];
        let timeline = Timeline::new((1..).zip(steps).map(|(number, it)| step(number, it)).collect(), 0, 1);
        let names = Vec::from_iter(timeline.stages.iter().map(|stage| stage.name.as_str()));
        assert_eq!((names, numbers(&timeline)), (vec!["Import", "deps", "app", "Export"], vec![5, 2, 4, 3, 1]));
        assert_eq!(timeline.stages[1].rows[0].label, "[2/3] RUN make");
        assert!(timeline.own.is_none());
    }

    #[test]
    fn buildkits_own_vertices_fold_into_one_row_that_runs_while_one_of_them_does() {
        let done = step(1, json!({"kind": "internal", "startedMs": 10, "tookMs": 20}));
        let runs = step(2, json!({"kind": "internal", "state": "running", "startedMs": 30}));
        let own = Timeline::new(vec![done, runs], 500, 1).own.unwrap();
        assert_eq!((own.state, own.started_ms, own.took_ms), (State::Running, Some(10), 490));
    }

    #[test]
    fn of_2000_steps_a_page_shows_its_own_and_those_that_failed_or_run() {
        let state = |number| match number {
            1999 => "failed",
            1000..1900 => "running",
            _ => "executed",
        };
        let steps = Vec::from_iter((1..=2000).map(|number| step(number, json!({"state": state(number)}))));
        let second = Timeline::new(steps.clone(), 0, 2);
        assert_eq!(numbers(&second), Vec::from_iter((101..=200).chain(1000..1049).chain([1999])));
        let last = Timeline::new(steps, 0, 99);
        assert_eq!((last.page, last.pages, last.total, numbers(&last).len()), (20, 20, 2000, PAGE + PINNED));
    }
}
