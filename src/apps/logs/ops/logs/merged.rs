//! Merges the logs of instances into one, ordered by time. Shell.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::pin::pin;

use bko_apps_core::log_lines::{self, addons};
use bko_apps_core::validate::WEB;
use futures::StreamExt as _;
use futures::stream::{BoxStream, FuturesUnordered};
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt as _;
use kube::api::LogParams;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::history::{History, Line};
use super::lines;
use super::listing::Listing;
use super::sources::{self, Mask};
use crate::ops::context::{Context, Outcome, POLL_INTERVAL, instant};
use crate::ops::event::Event;
use crate::processes::ops::instances::{self, container, has_ended};

/// How many logs are read concurrently.
const MAX_CONCURRENT_READS: usize = 8;

/// A line of an instance.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub(crate) struct Entry {
    /// When it was printed, in RFC 3339.
    #[serde(rename = "t")]
    #[schemars(with = "String")]
    pub time: Timestamp,
    /// Such as `web.1`.
    #[serde(rename = "i")]
    pub instance: String,
    /// The instance's pod.
    #[serde(rename = "p")]
    pub pod: String,
    /// The text, with the control sequences that the app printed.
    #[serde(rename = "m")]
    pub message: String,
}

impl Entry {
    fn new(instance: &str, pod: &Pod, (time, message): Line) -> Self {
        Self { time, instance: instance.into(), pod: pod.name_any(), message }
    }
}

/// Which lines of instances are wanted.
#[derive(Clone, Debug, Default, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct LogsQuery {
    /// Only those of this process type.
    pub process: Option<String>,
    /// Also those to come, from new instances too.
    #[serde(default)]
    pub follow: bool,
    /// Begin with so many of each instance. Default: 200, unless `total` or `since` is given.
    pub tail: Option<u32>,
    /// Begin with so many of all instances together.
    pub total: Option<u32>,
    /// Only those after this time, such as the `t` of a line.
    #[schemars(with = "Option<String>", extend("format" = "date-time"))]
    pub since: Option<Timestamp>,
    /// Also the lines about the stream itself.
    #[serde(default)]
    pub events: bool,
    /// There is only one.
    pub format: Option<LogFormat>,
}

/// The format of a log.
#[derive(Clone, Copy, Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum LogFormat {
    /// A line of JSON for each line.
    Json,
}

/// How far the log of one pod has been read. The API repeats lines: it begins at whole seconds, and gives the
/// container that ended last as the present one until the next has started.
#[derive(Clone, Copy, Default)]
struct Cursor {
    latest: Option<Timestamp>,
    /// The time of the last new line in the current response.
    reading: Option<Timestamp>,
    /// The step of the last crash that was shown.
    crash: u64,
}

impl Cursor {
    fn after(latest: Option<Timestamp>) -> Self {
        Self { latest, reading: None, crash: 0 }
    }

    /// The whole second from which the next request reads the log.
    fn second(&self) -> Option<Timestamp> {
        Timestamp::from_second(self.latest?.as_second()).ok()
    }

    /// The time and the text of a line, if it is new.
    fn take<'a>(&mut self, line: &'a str) -> Option<(Timestamp, &'a str)> {
        let (first, rest) = line.split_once(' ').unwrap_or((line, ""));
        // Without a time, it is the next piece of a long line, or else the kubelet's word that a log is gone.
        let Ok(time) = first.parse() else { return self.reading.map(|time| (time, line)) };
        if self.reading.is_none() && Some(time) <= self.latest {
            return None;
        }
        (self.reading, self.latest) = (Some(time), self.latest.max(Some(time)));
        Some((time, rest))
    }

    /// Requests the log, and streams its new lines. If the response is interrupted, the last item is an error.
    fn read<'a>(&'a mut self, ctx: &'a Context, pod: &Pod, params: LogParams) -> BoxStream<'a, Outcome<Line>> {
        self.reading = None;
        let all = lines(ctx, pod.name_any(), LogParams { container: container(pod), timestamps: true, ..params });
        let mut new = move |line: String| self.take(&line).map(|(time, text)| (time, text.to_owned()));
        all.filter_map(move |line| std::future::ready(line.map(&mut new).transpose())).boxed()
    }
}

/// The logs of the app's instances.
///
/// The first lines are buffered to be sorted, in at most `max_bytes`. Followers of one app that share `listing` ask the
/// API server as often as one.
pub(crate) async fn of_instances<F: Future<Output = Outcome>>(
    ctx: &Context,
    query: &LogsQuery,
    max_bytes: usize,
    listing: &Listing,
    emit: impl Fn(Entry) -> F,
) -> Outcome {
    let asleep = instances::asleep(&ctx.app().await?).filter(|_| query.process.as_deref().is_none_or(|it| it == WEB));
    let pods = sources::list(ctx, query.process.as_deref()).await?;
    let mask = Mask::of(ctx, &pods).await?;
    let emit = |entry| emit(mask.apply(entry));
    if let Some(why) = asleep {
        ctx.emit(Event::Notice(format!("Note: {why}")));
    } else if pods.is_empty() {
        ctx.emit(Event::Notice(match &query.process {
            Some(process) if process == log_lines::router::PROCESS => {
                "Failed and slow requests are only in the stored logs. Search them with a start time, such as --since 2h."
                    .into()
            }
            Some(process) => format!("No instance of \"{process}\" is running. `bko-install app ps` lists the running instances. `bko-install app logs --since 2h` searches past instances, `router` and `release`."),
            None => "No instance is running. If a release failed, `bko-install app info` shows its last lines. `bko-install app logs --since 2h` searches past instances.".into(),
        }));
    }
    // Who follows on gets every line, however many have come meanwhile. So they are not held.
    if query.follow && query.since.is_some() && query.tail.or(query.total).is_none() {
        let cursors = vec![Cursor::after(query.since); pods.len()];
        return follow(ctx, query, listing, pods, cursors, &emit).await;
    }
    let max_bytes_per_pod = max_bytes / pods.len().max(1);
    let reads = Vec::from_iter(pods.iter().map(|(name, pod)| history(ctx, name, pod, query, max_bytes_per_pod)));
    let (cursors, logs): (Vec<_>, Vec<_>) = futures::stream::iter(reads).buffered(MAX_CONCURRENT_READS).unzip().await;
    for (at, line) in merge(logs, query.total) {
        emit(Entry::new(&pods[at].0, &pods[at].1, line)).await?;
    }
    if query.follow { follow(ctx, query, listing, pods, cursors, &emit).await } else { Ok(()) }
}

/// Follows each instance from a time of its own, which `after` gives by the name of its pod.
pub(super) async fn resume<F: Future<Output = Outcome>>(
    ctx: &Context,
    query: &LogsQuery,
    listing: &Listing,
    after: impl Fn(&str) -> Option<Timestamp>,
    emit: impl Fn(Entry) -> F,
) -> Outcome {
    let pods = sources::list(ctx, query.process.as_deref()).await?;
    let mask = Mask::of(ctx, &pods).await?;
    let emit = |entry| emit(mask.apply(entry));
    let cursors = Vec::from_iter(pods.iter().map(|(_, pod)| Cursor::after(after(&pod.name_any()))));
    follow(ctx, query, listing, pods, cursors, &emit).await
}

/// The lines of all logs by time, each with the index of its log.
fn merge(logs: Vec<Vec<Line>>, most: Option<u32>) -> Vec<(usize, Line)> {
    let numbered = logs.into_iter().enumerate().flat_map(|(at, log)| log.into_iter().map(move |line| (at, line)));
    let mut lines = Vec::from_iter(numbered);
    lines.sort_by_key(|(_, (time, _))| *time);
    lines.drain(..most.map_or(0, |most| lines.len().saturating_sub(most as usize)));
    lines
}

/// Reads what an instance has printed so far. After a restart that includes the previous container, which has the
/// output of the crash.
async fn history(
    ctx: &Context,
    name: &str,
    pod: &Pod,
    query: &LogsQuery,
    max_bytes_per_pod: usize,
) -> (Cursor, Vec<Line>) {
    let most = query.tail.or(query.total);
    let (mut cursor, mut kept) = (Cursor::after(query.since), History::new(most, max_bytes_per_pod));
    // At least one, which tells where following goes on.
    let tail_lines = most.map(|most| most.max(1).into());
    let params = LogParams { tail_lines, since_time: cursor.second(), ..LogParams::default() };
    let mut statuses = pod.status.iter().flat_map(|status| status.container_statuses.iter().flatten());
    let has_restarted = statuses.any(|status| status.restart_count > 0);
    let crashes = sources::crashes(ctx, pod, 0, query.since).await;
    cursor.crash = crashes.last().map_or(0, |note| note.step);
    let mut crashes = VecDeque::from_iter(crashes.into_iter().map(|note| (note.time, note.text)));
    for &previous in if has_restarted { &[true, false][..] } else { &[false] } {
        let mut log = cursor.read(ctx, pod, LogParams { previous, ..params.clone() });
        while let Some(line) = log.next().await {
            match line.map_err(|failure| failure.error) {
                Ok(line) => {
                    let earlier = crashes.iter().take_while(|(time, _)| *time <= line.0).count();
                    crashes.drain(..earlier).chain([line]).for_each(|line| kept.push(line));
                }
                Err(Some(why)) if !previous => ctx.warn(format!("{name}: {why}")),
                // The node may have removed it.
                Err(_) => {}
            }
        }
    }
    crashes.into_iter().for_each(|line| kept.push(line));
    if kept.is_cut {
        ctx.warn(format!("{name}: the lines before the last {} KiB are omitted", max_bytes_per_pod >> 10));
    }
    (cursor, kept.lines.into())
}

/// Follows the logs of `pods` from their cursors, and the logs of pods that start later.
async fn follow<F: Future<Output = Outcome>>(
    ctx: &Context,
    query: &LogsQuery,
    listing: &Listing,
    mut pods: Vec<(String, Pod)>,
    mut cursors: Vec<Cursor>,
    emit: &impl Fn(Entry) -> F,
) -> Outcome {
    let (mut names, mut streams) = (BTreeMap::<String, String>::new(), FuturesUnordered::new());
    let addon = pods.first().and_then(|(_, pod)| addons::name(pod)).map(str::to_owned);
    loop {
        names.retain(|known, _| pods.iter().any(|(_, pod)| pod.name_any() == *known));
        for (at, (_, pod)) in pods.iter().enumerate() {
            if !names.contains_key(&pod.name_any()) {
                // An instance keeps its name while it lives.
                let taken: BTreeSet<_> = names.values().cloned().collect();
                let process = log_lines::process(pod).unwrap_or_default();
                let free = (1..=taken.len() + 1).map(|at| format!("{process}.{at}")).find(|name| !taken.contains(name));
                let (name, pod) = (free.unwrap_or_default(), pod.clone());
                let cursor = cursors.get(at).copied().unwrap_or_default();
                names.insert(pod.name_any(), name.clone());
                streams.push(follow_instance(ctx, name, pod, cursor, emit));
            }
        }
        cursors.clear();
        let mut next = pin!(async {
            let last = instant();
            tokio::time::sleep(4 * POLL_INTERVAL).await;
            match &addon {
                Some(name) => sources::servers(ctx, name).await,
                None => listing.after(last, ctx, query.process.as_deref()).await,
            }
        });
        pods = loop {
            tokio::select! {
                Some(ended) = streams.next() => ended?,
                listed = &mut next => break listed.unwrap_or(pods),
            }
        };
    }
}

/// Follows the log of an instance, across restarts, until its pod terminates or is deleted.
async fn follow_instance<F: Future<Output = Outcome>>(
    ctx: &Context,
    name: String,
    mut pod: Pod,
    mut cursor: Cursor,
    emit: &impl Fn(Entry) -> F,
) -> Outcome {
    let since = cursor.latest;
    loop {
        for note in sources::crashes(ctx, &pod, cursor.crash, since).await {
            cursor.crash = note.step;
            emit(Entry::new(&name, &pod, (note.time, note.text))).await?;
        }
        let since_time = cursor.second();
        let mut log = cursor.read(ctx, &pod, LogParams { follow: true, since_time, ..LogParams::default() });
        while let Some(Ok(line)) = log.next().await {
            emit(Entry::new(&name, &pod, line)).await?;
        }
        if has_ended(&pod) {
            return Ok(());
        }
        tokio::time::sleep(4 * POLL_INTERVAL).await;
        match ctx.get::<Pod>(&pod.name_any()).await {
            Ok(None) => return Ok(()),
            Ok(Some(live)) => pod = live,
            Err(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(cursor: &mut Cursor, lines: &[&str]) -> Vec<Line> {
        cursor.reading = None;
        let lines = lines.iter().map(|line| line.replace('@', "2026-01-01T00:00:0"));
        lines.filter_map(|line| cursor.take(&line).map(|(time, text)| (time, text.to_owned()))).collect()
    }

    #[test]
    fn a_line_that_the_api_repeats_is_taken_once() {
        let mut cursor = Cursor::default();
        let mut texts = |lines: &[&str]| Vec::from_iter(answer(&mut cursor, lines).into_iter().map(|(_, text)| text));
        assert_eq!(texts(&["unable to retrieve container logs"]), [""; 0]);
        assert_eq!(texts(&["@1.2Z out", "@1.1Z err", "its rest", "@1.2Z "]), ["out", "err", "its rest", ""]);
        assert_eq!(texts(&["@1.2Z out", "@1.1Z err", "its rest", "@1.3Z  new"]), [" new"]);
    }

    #[test]
    fn who_resumes_gets_only_later_lines() {
        let mut cursor = Cursor::after("2026-01-01T00:00:01.2Z".parse().ok());
        assert_eq!(cursor.second().unwrap().to_string(), "2026-01-01T00:00:01Z");
        let lines = answer(&mut cursor, &["@1.1Z seen", "@1.2Z last seen", "its rest", "@1.3Z new"]);
        assert_eq!(Vec::from_iter(lines.into_iter().map(|(_, text)| text)), ["new"]);
    }

    #[test]
    fn the_lines_of_an_old_instance_come_at_their_time() {
        let logs = [&["@3Z new", "@5Z last"], &["@1Z old", "@4Z bye"]].map(|log| answer(&mut Cursor::default(), log));
        let order = |most| merge(logs.to_vec(), most).into_iter().map(|(at, (_, text))| format!("{at} {text}"));
        assert_eq!(Vec::from_iter(order(None)), ["1 old", "0 new", "1 bye", "0 last"]);
        assert_eq!(Vec::from_iter(order(Some(2))), ["1 bye", "0 last"]);
    }
}
