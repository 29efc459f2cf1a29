//! The endpoints that stream the logs of instances and builds. Any replica can serve them, since none keeps state for a
//! client.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use axum::response::Response;
use bko_api::need::VIEWER;
use bko_api::{Call, Endpoint, Lines, Operation};
use bko_apps_drains::store::wire::Around;
use bko_base::dns;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::stored::{self, SEARCH_STORED_LOGS};
use crate::api::console::{Console, signed_in};
use crate::api::feed::{Feed, KEEP_ALIVE, feeding};
use crate::api::routes::number;
use crate::api::stream::{Item, Line};
use crate::logs::ops::logs::{self, Entry, LogsQuery, Search};
use crate::ops::{Outcome, usage};
use crate::projects::ops::inspect;

/// The number of lines per instance unless the caller sets one.
const DEFAULT_TAIL_LINES: u32 = 200;
/// The limit on a log's initial lines, which a console buffers to sort them.
const MAX_HISTORY_BYTES: usize = 2 << 20;

/// Which lines of a build are wanted.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct BuildLogQuery {
    /// Also those to come, until the build ends.
    #[serde(default)]
    pub follow: bool,
    /// Begin with the last so many. Default: all.
    pub tail: Option<u32>,
    /// Also the lines about the stream itself.
    #[serde(default)]
    pub events: bool,
}

/// Which lines of instances a window shows.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct LogSearch {
    /// Only those of a process type, such as `web`, or of one of its pods, such as `web/shop-web-5d8f7-x2k4p`.
    pub of: Option<String>,
    /// Only those with all of these words and quoted phrases, in any case.
    pub q: Option<String>,
    /// Also those to come.
    #[serde(default)]
    pub follow: bool,
    /// With `follow`, only those after the line of this `id`.
    pub after: Option<String>,
    /// Also this many lines of the same instance before and after each match, from 0 to 100.
    pub context: Option<u32>,
    /// The number of lines before each match. It overrides `context`.
    pub before_context: Option<u32>,
    /// The number of lines after each match. It overrides `context`.
    pub after_context: Option<u32>,
}

/// Which lines of a build a window shows.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct BuildLinesQuery {
    /// Also those to come, until the build ends.
    #[serde(default)]
    pub follow: bool,
    /// Only those after the line of this `id`.
    #[serde(default)]
    pub after: u64,
}

pub(crate) const GET_LOGS: Operation<LogsQuery, (), Lines<Item>> =
    Operation::get("/api/projects/{project}/logs", "getLogs", VIEWER).summary("Streams the logs of instances.");
const SEARCH_LOGS: Operation<LogSearch, (), Lines<Item>> =
    Operation::get("/api/projects/{project}/logs/search", "searchLogs", VIEWER)
        .summary("Streams the lines of instances that have some words.");
pub(crate) const GET_BUILD_LOG: Operation<BuildLogQuery, (), Lines<Item>> =
    Operation::get("/api/projects/{project}/builds/{build}/logs", "getBuildLog", VIEWER)
        .summary("Streams the log of a build.");
const GET_BUILD_LINES: Operation<BuildLinesQuery, (), Lines<Item>> =
    Operation::get("/api/projects/{project}/builds/{build}/lines", "getBuildLines", VIEWER)
        .summary("Streams the numbered lines of a build.");

pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        GET_LOGS.stream_encoded(logs),
        SEARCH_LOGS.stream_encoded(search),
        SEARCH_STORED_LOGS.stream_encoded(stored::search),
        GET_BUILD_LOG.stream_encoded(build_log),
        GET_BUILD_LINES.stream_encoded(build_lines),
    ]
}

/// How long to wait for the first line before responding, so that an early failure gets its HTTP status. A followed log
/// may stay silent for a long time, so its response starts at once.
fn first_line_timeout(follows: bool) -> Duration {
    if follows { Duration::ZERO } else { KEEP_ALIVE }
}

async fn logs(call: Call, mut query: LogsQuery) -> Outcome<Response> {
    query.process.take_if(|name| name.is_empty());
    if query.process.as_ref().is_some_and(|name| !dns::is_label(name)) {
        return Err(usage("process: expected the name of a process type, such as web"));
    }
    if query.since.is_some_and(|time| time.as_second() < 0) {
        return Err(usage("since: expected a time after 1970"));
    }
    if query.total.is_none() && query.since.is_none() {
        query.tail.get_or_insert(DEFAULT_TAIL_LINES);
    }
    let (feed, follow) = (Feed::of(&call, query.events), query.follow);
    let (ctx, sink) = (feeding(&call, &feed).await?, feed.clone());
    let listing = call.state::<Console>()?.listing(&ctx.name);
    let max_bytes = if signed_in(&call).is_some() { MAX_HISTORY_BYTES } else { usize::MAX };
    let work = async move {
        logs::of_instances(&ctx, &query, max_bytes, &listing, |entry| sink.send(Item::Entry(entry))).await
    };
    feed.answer(work, first_line_timeout(follow)).await
}

async fn build_log(call: Call, query: BuildLogQuery) -> Outcome<Response> {
    let (BuildLogQuery { follow, tail, events }, number) = (query, number(&call, "build")?);
    let feed = Feed::of(&call, events);
    let (ctx, sink) = (feeding(&call, &feed).await?, feed.clone());
    inspect::build(&ctx, number).await?;
    let work = async move { logs::of_build(&ctx, number, follow, tail, |m| sink.send(Item::Output { m })).await };
    feed.answer(work, first_line_timeout(follow)).await
}

async fn search(call: Call, query: LogSearch) -> Outcome<Response> {
    let LogSearch { of, q, follow, after, context, before_context, after_context } = query;
    let around = Around::new(context, before_context, after_context);
    let search = Search::new(of.as_deref(), q.as_deref(), around, follow, after.as_deref())?;
    let feed = Feed::of(&call, !follow);
    let (ctx, sink) = (feeding(&call, &feed).await?, feed.clone());
    let (listing, search) = (call.state::<Console>()?.listing(&ctx.name), search.masked_by(feed.masker()));
    let line = |(entry, context): (Entry, bool), id| {
        let Entry { time, instance, pod, message: text } = entry;
        Line { id, time: Some(time), instance: Some(instance), pod: Some(pod), text, context }
    };
    let work = async move { search.run(&ctx, listing, |found, id| sink.send(Item::Line(line(found, id)))).await };
    feed.answer(work, first_line_timeout(follow)).await
}

async fn build_lines(call: Call, query: BuildLinesQuery) -> Outcome<Response> {
    let (BuildLinesQuery { follow, after }, number) = (query, number(&call, "build")?);
    let feed = Feed::of(&call, false);
    let (ctx, sink) = (feeding(&call, &feed).await?, feed.clone());
    inspect::build(&ctx, number).await?;
    let work = async move {
        let (count, sink) = (AtomicU64::new(0), &sink);
        let emit = |text| {
            let at = count.fetch_add(1, Ordering::Relaxed) + 1;
            let line = Line { id: Some(at.to_string()), text, ..Line::default() };
            async move { if at > after { sink.send(Item::Line(line)).await } else { Ok(()) } }
        };
        logs::of_build(&ctx, number, follow, None, emit).await
    };
    feed.answer(work, first_line_timeout(follow)).await
}
