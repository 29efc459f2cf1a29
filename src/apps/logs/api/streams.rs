//! The progress of a request, and logs. Any replica serves them, since none remembers a follower.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use axum::response::Response;
use bko_api::{Call, Content, Endpoint, Route, problem};
use bko_apps_drains::store::wire as store;
use bko_base::dns;
use futures::{FutureExt as _, TryFutureExt as _};
use schemars::SchemaGenerator;

use crate::api::console::{Console, open, signed_in};
use crate::api::feed::{Feed, KEEP_ALIVE};
use crate::api::routes::{number, read};
use crate::deploy::ops::follow::Request;
use crate::logs::ops::logs::{self, Entry, Query, Search, stored};
use crate::logs::wire::{BuildLinesQuery, BuildLogQuery, Item, Line, LogSearch, LogsQuery, StoredLogSearch};
use crate::ops::{Context, Event, Outcome, usage};
use crate::projects::api::projects::release_filter;
use crate::projects::ops::inspect;

/// Lines of each instance, for a caller that does not say.
const TAIL: u32 = 200;
/// Lines of a search of the log store, for a caller that does not say.
const STORED_LINES: u32 = 500;
/// Bytes of the lines that a log begins with, which a console holds to sort them.
const HISTORY: usize = 2 << 20;

pub(crate) fn endpoints() -> Vec<Endpoint> {
    let follows = "Streams the progress of a change, and its report.";
    let searches = "Streams the lines of instances that have some words.";
    let numbered = "Streams the numbered lines of a build.";
    let of_instances = read("/api/projects/{project}/logs", "getLogs", "Streams the logs of instances.");
    let of_build = read("/api/projects/{project}/builds/{build}/logs", "getBuildLog", "Streams the log of a build.");
    let lines = read("/api/projects/{project}/builds/{build}/lines", "getBuildLines", numbered);
    let stored = read("/api/projects/{project}/logs/stored", "searchStoredLogs", "Searches the log store.");
    vec![
        stream(read("/api/projects/{project}/requests/{handle}", "followRequest", follows), request),
        stream(of_instances.with_query::<LogsQuery>(), logs),
        stream(read("/api/projects/{project}/logs/search", "searchLogs", searches).with_query::<LogSearch>(), search),
        stream(stored.with_query::<StoredLogSearch>(), search_stored),
        stream(of_build.with_query::<BuildLogQuery>(), build_log),
        stream(lines.with_query::<BuildLinesQuery>(), build_lines),
    ]
}

fn stream<F: Future<Output = Outcome<Response>> + Send + 'static>(route: Route, handler: fn(Call) -> F) -> Endpoint {
    let lines = Content::Lines(SchemaGenerator::subschema_for::<Item>);
    route.with(Content::Nothing, lines, move |call, _| handler(call).map_err(problem).boxed())
}

/// The project, with its events going into the feed.
pub(crate) async fn feeding(call: &Call, feed: &Feed) -> Outcome<Context> {
    let (sink, feed) = (feed.clone(), feed.clone());
    let room = move || {
        let feed = feed.clone();
        async move { feed.room().await }.boxed()
    };
    let ctx = open(call, drop).await?.paced(move |event| sink.push(Item::Event(event)), room);
    ctx.app().await?;
    Ok(ctx)
}

/// What is followed may be silent for long. Else the first line is awaited, so that a failure has its status.
fn patience(follows: bool) -> Duration {
    if follows { Duration::ZERO } else { KEEP_ALIVE }
}

async fn request(call: Call) -> Outcome<Response> {
    let feed = Feed::of(&call, true);
    let (mut request, sink) = (Request::resume(&feeding(&call, &feed).await?, call.parameter("handle"))?, feed.clone());
    let shown_release = release_filter(&call);
    let work = async move {
        let mut report = request.follow_advising(|advice| sink.push(Item::Advice(advice))).await?;
        report.info.live = report.info.live.map(shown_release);
        sink.push(Item::Report(Box::new(report)));
        Ok(())
    };
    feed.answer(work, patience(true)).await
}

async fn logs(call: Call) -> Outcome<Response> {
    let LogsQuery { process, follow, tail, total, since, events, format: _ } = call.query()?;
    let process = process.filter(|name| !name.is_empty());
    if process.as_ref().is_some_and(|name| !dns::is_label(name)) {
        return Err(usage("process: expected the name of a process type, such as web"));
    }
    if since.is_some_and(|time| time.as_second() < 0) {
        return Err(usage("since: expected a time after 1970"));
    }
    let feed = Feed::of(&call, events);
    let (ctx, sink) = (feeding(&call, &feed).await?, feed.clone());
    let (tail, listing) =
        (tail.or((total.is_none() && since.is_none()).then_some(TAIL)), call.state::<Console>()?.listing(&ctx.name));
    let query = Query { process, follow, tail, total, since, room: signed_in(&call).map(|_| HISTORY), listing };
    let work = async move { logs::of_instances(&ctx, &query, |entry| sink.send(Item::Entry(entry))).await };
    feed.answer(work, patience(follow)).await
}

async fn build_log(call: Call) -> Outcome<Response> {
    let (BuildLogQuery { follow, tail, events }, number) = (call.query()?, number(&call, "build")?);
    let feed = Feed::of(&call, events);
    let (ctx, sink) = (feeding(&call, &feed).await?, feed.clone());
    inspect::build(&ctx, number).await?;
    let work = async move { logs::of_build(&ctx, number, follow, tail, |m| sink.send(Item::Output { m })).await };
    feed.answer(work, patience(follow)).await
}

async fn search(call: Call) -> Outcome<Response> {
    let LogSearch { of, q, follow, after } = call.query()?;
    let search = Search::new(of.as_deref(), q.as_deref(), follow, after.as_deref())?;
    let feed = Feed::of(&call, !follow);
    let (ctx, sink) = (feeding(&call, &feed).await?, feed.clone());
    let listing = call.state::<Console>()?.listing(&ctx.name);
    let line = |entry: Entry, id| {
        let Entry { time, instance, pod, message: text } = entry;
        Line { id, time: Some(time), instance: Some(instance), pod: Some(pod), text }
    };
    let work = async move { search.run(&ctx, listing, |entry, id| sink.send(Item::Line(line(entry, id)))).await };
    feed.answer(work, patience(follow)).await
}

async fn search_stored(call: Call) -> Outcome<Response> {
    let search = stored_search(call.query()?)?;
    let feed = Feed::of(&call, true);
    let (ctx, sink) = (feeding(&call, &feed).await?, feed.clone());
    let found = stored::find(&ctx, &search).await?;
    let work = async move {
        let warnings = stored::warnings(&found);
        for store::StoredLine { time, instance, pod, text } in found.lines {
            let line = Line { id: None, time: Some(time), instance: Some(instance), pod: Some(pod), text };
            sink.send(Item::Line(line)).await?;
        }
        for warning in warnings {
            sink.send(Item::Event(Event::Warning(warning))).await?;
        }
        Ok(())
    };
    feed.answer(work, KEEP_ALIVE).await
}

/// An empty parameter counts as absent, since a form sends its empty fields too.
fn stored_search(query: StoredLogSearch) -> Outcome<store::Search> {
    let given = |value: Option<String>| value.filter(|value| !value.is_empty());
    let time = |name, text| given(text).map(|text| stored::parse_time(name, &text)).transpose();
    let of = given(query.of);
    let mut names = of.iter().flat_map(|of| of.splitn(2, '/')).map(str::to_owned);
    let words = query.q.iter().flat_map(|words| words.split_whitespace()).map(str::to_owned);
    let search = store::Search {
        process: names.next(),
        pod: names.next(),
        texts: words.chain(given(query.text)).collect(),
        since: time("since", query.since)?,
        until: time("until", query.until)?,
        limit: query.limit.unwrap_or(STORED_LINES),
    };
    search.validate().map_err(usage)?;
    Ok(search)
}

async fn build_lines(call: Call) -> Outcome<Response> {
    let (BuildLinesQuery { follow, after }, number) = (call.query()?, number(&call, "build")?);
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
    feed.answer(work, patience(follow)).await
}
