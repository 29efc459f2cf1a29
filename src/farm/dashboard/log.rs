//! A build's log: a window, a stream or a file. IO: the history and the clock.
#![expect(clippy::disallowed_methods, reason = "a released route is given up after a time")]

use std::sync::Arc;
use std::time::Duration;

use axum::response::Response;
use bko_api::need::PLATFORM_VIEWER;
use bko_api::{Call, Download, Lines, Operation, Outcome, Problem, Reason};
use bko_farm_history_core::answer::Window;
use bko_farm_history_core::question::{Log, Question};
use bko_farm_history_core::report::Line;
use futures::{Stream, TryStreamExt as _, stream};
use jiff::Timestamp;
use schemars::JsonSchema;
use serde::Deserialize;

use crate::backend::State;
use crate::{download, one_build};

pub(crate) const MEDIA: &str = "text/plain; charset=utf-8";

/// The lines that are shown before one that is asked for.
const CONTEXT: u32 = 20;
/// At the present end of a log that goes on.
const PAUSE: Duration = Duration::from_millis(300);

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct WindowQuery {
    /// The first lines from the one with this number. Without it or `line`, the last lines.
    from: Option<u32>,
    /// The lines around the one with this number.
    line: Option<u32>,
    /// Only lines before the one with this number.
    before: Option<u32>,
    /// Only the lines of the step with this number.
    step: Option<u32>,
    /// Only lines that have this text, in any case.
    q: Option<String>,
    /// At most, and by default, 2,000.
    limit: Option<u32>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct StreamQuery {
    /// Only lines after the one with this number.
    after: Option<u32>,
    /// Only the lines of the step with this number.
    step: Option<u32>,
    /// Only lines that have this text, in any case.
    q: Option<String>,
}

pub(crate) const GET_FARM_BUILD_LOG: Operation<WindowQuery, (), Window> =
    Operation::get("/api/farm/builds/{build}/log", "getFarmBuildLog", PLATFORM_VIEWER)
        .summary("Returns up to 2,000 lines of a build's log.");
pub(crate) const FOLLOW_FARM_BUILD_LOG: Operation<StreamQuery, (), Lines<Line>> =
    Operation::get("/api/farm/builds/{build}/log.ndjson", "followFarmBuildLog", PLATFORM_VIEWER)
        .summary("Follows a build's log to its end.");
pub(crate) const DOWNLOAD_FARM_BUILD_LOG: Operation<StreamQuery, (), Download> =
    Operation::get("/api/farm/builds/{build}/log.txt", "downloadFarmBuildLog", PLATFORM_VIEWER)
        .summary("Returns a build's log so far, as a file.");

pub(crate) async fn window(call: Call, query: WindowQuery) -> Outcome<Window> {
    let (state, WindowQuery { from, line, before, step, q, limit }) = (call.state::<State>()?, query);
    let from = from.or(line.map(|line| line.saturating_sub(CONTEXT).max(1)));
    read(&state, &mut Log { build: one_build::id(&call)?.into(), from, before, step, q: q.unwrap_or_default(), limit })
        .await
}

pub(crate) async fn follow(call: Call, query: StreamQuery) -> Outcome<Response> {
    let (state, log) = (call.state::<State>()?, from_the_start(&call, query)?);
    let file = format!("{}.ndjson", log.build);
    let parts = windows(state, log, true).map_ok(|window| download::json_lines(&window.lines));
    download::answer(download::NDJSON, &file, parts).await
}

pub(crate) async fn as_text(call: Call, query: StreamQuery) -> Outcome<Response> {
    let (state, log) = (call.state::<State>()?, from_the_start(&call, query)?);
    let (file, is_merged) = (format!("{}.log", log.build), log.step.is_none());
    let parts = windows(state, log, false).and_then(move |window| async move {
        if window.is_dropped {
            let why = if window.is_erased {
                "erased by an administrator"
            } else {
                "deleted because it expired or the history was full"
            };
            return Err(Problem::new(Reason::NotFound, format!("this log was {why}")));
        }
        Ok(window.lines.iter().map(|line| text(line, is_merged)).collect())
    });
    download::answer(MEDIA, &file, parts).await
}

fn text(Line { step, text, .. }: &Line, is_merged: bool) -> String {
    let text = text.strip_suffix('\n').unwrap_or(text);
    if is_merged { format!("#{step} {text}\n") } else { format!("{text}\n") }
}

fn from_the_start(call: &Call, StreamQuery { after, step, q }: StreamQuery) -> Outcome<Log> {
    let from = Some(after.unwrap_or(0).saturating_add(1));
    Ok(Log { build: one_build::id(call)?.into(), from, step, q: q.unwrap_or_default(), ..Log::default() })
}

/// Replaces the id of a route by that of its build. Until there is one, the log is empty.
async fn read(state: &State, log: &mut Log) -> Outcome<Window> {
    if one_build::is_route(&log.build) {
        let found = one_build::find(state, &log.build).await?;
        let Some(stored) = found.as_ref().and_then(|found| found.build.as_ref()) else {
            let is_final = found.is_some_and(|found| !one_build::is_live(&found, Timestamp::now()));
            return Ok(Window { is_final, ..Window::default() });
        };
        log.build.clone_from(&stored.row.id);
    }
    state.ask::<Option<Window>>(Question::Log(log.clone())).await?.ok_or_else(one_build::unknown)
}

/// To the log's present end, or to that of its build.
fn windows(state: Arc<State>, log: Log, waits: bool) -> impl Stream<Item = Outcome<Window>> {
    stream::try_unfold(Some((state, log, false)), move |next| async move {
        let Some((state, mut log, was_at_end)) = next else { return Ok(None) };
        if was_at_end {
            tokio::time::sleep(PAUSE).await;
        }
        let window = read(&state, &mut log).await?;
        let is_at_end = window.later.is_none();
        log.from = log.from.max(Some(window.later.unwrap_or(window.total.saturating_add(1))));
        let is_last = is_at_end && (window.is_final || !waits);
        Ok(Some((window, (!is_last).then_some((state, log, is_at_end)))))
    })
}
