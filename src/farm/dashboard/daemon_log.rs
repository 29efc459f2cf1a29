//! The log of a project's daemon: its end for a page, or all of it as a stream. IO: the backend.

use bko_api::need::PLATFORM_VIEWER;
use bko_api::{Call, Lines, Operation, Outcome, Problem};
use bko_base::printable::clip;
use futures::StreamExt as _;
use futures::stream::BoxStream;
use jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::backend::State;

/// How many lines a page shows, and how many characters of each.
const SHOWN_LINES: u32 = 500;
const SHOWN_CHARACTERS: usize = 2000;

/// Which part of a daemon's log to read.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DaemonLogQuery {
    /// Whether to wait for new lines, also while the daemon is stopped. Only a cluster can.
    #[serde(default)]
    pub follow: bool,
    /// Begin with at most this many of the last lines.
    pub tail: Option<u32>,
    /// Only lines after this `time`, to resume a stream that was cut. Only a cluster has times.
    #[schemars(with = "Option<String>")]
    pub after: Option<Timestamp>,
}

/// A line of a daemon's log, a note about the log, or the error that ends it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[schemars(rename = "FarmDaemonLogItem")]
pub struct DaemonLogItem {
    /// What the daemon has printed, without the end of the line.
    pub text: Option<String>,
    /// When the node has recorded the line.
    #[schemars(with = "Option<String>")]
    pub time: Option<Timestamp>,
    /// Why there are no lines now, for example because the daemon is scaled to zero.
    pub note: Option<String>,
    /// Why the log cannot be read any further.
    pub problem: Option<Problem>,
}

/// The items of a daemon's log.
pub type DaemonLog = BoxStream<'static, DaemonLogItem>;

/// The end of a daemon's log.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "FarmDaemonLogEnd")]
pub(crate) struct LogEnd {
    /// Up to 500 lines of up to 2,000 characters, the oldest first.
    lines: Vec<String>,
    /// Why there are no lines, if that is known.
    note: Option<String>,
}

pub(crate) const GET_FARM_DAEMON_LOG: Operation<(), (), LogEnd> =
    Operation::get("/api/farm/projects/{key}/log", "getFarmDaemonLog", PLATFORM_VIEWER)
        .summary("Returns the last 500 lines of a daemon's log.");
/// Streams a daemon's log.
pub const STREAM_FARM_DAEMON_LOG: Operation<DaemonLogQuery, (), Lines<DaemonLogItem>> =
    Operation::get("/api/farm/projects/{key}/log.ndjson", "streamFarmDaemonLog", PLATFORM_VIEWER)
        .summary("Returns or follows a daemon's log.");

pub(crate) async fn stream(call: Call, query: DaemonLogQuery) -> Outcome<DaemonLog> {
    open(&call, query).await
}

pub(crate) async fn end(call: Call) -> Outcome<LogEnd> {
    let mut items = open(&call, DaemonLogQuery { tail: Some(SHOWN_LINES), ..DaemonLogQuery::default() }).await?;
    let mut end = LogEnd { lines: Vec::new(), note: None };
    while let Some(item) = items.next().await {
        if let Some(problem) = item.problem {
            return Err(problem);
        }
        end.lines.extend(item.text.map(|text| clip(&text, SHOWN_CHARACTERS)));
        end.note = item.note.or(end.note);
    }
    Ok(end)
}

async fn open(call: &Call, query: DaemonLogQuery) -> Outcome<DaemonLog> {
    let state = call.state::<State>()?;
    let project = state.project(call.parameter("key")).await?.summary;
    state.0.daemon_log(&project, query).await
}
