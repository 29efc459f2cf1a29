//! The logs of instances, and those of pods that run once. Shell.
//!
//! Each line goes to `emit`, whose future is awaited: a slow reader slows the reading, and its error ends it.

mod excerpt;
mod history;
mod listing;
mod merged;
mod search;
mod sources;

use bko_apps_core::api::label;
use bko_apps_core::job;
use bko_runtime::pod_log;
use futures::future::Either;
use futures::stream::BoxStream;
use futures::{StreamExt as _, TryFutureExt as _, TryStreamExt as _};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use kube::api::LogParams;

pub(crate) use self::excerpt::Excerpt;
pub(crate) use self::listing::Listing;
pub(crate) use self::merged::of_instances;
pub(crate) use self::merged::{Entry, LogsQuery};
pub(crate) use self::search::{Search, has_words, terms};
use crate::ops::context::{Context, Outcome, POLL_INTERVAL, Reason, SILENCE_TIMEOUT, ask, because, instant};
use crate::processes::ops::instances::{has_ended, state};
use crate::projects::ops::inspect::no_build;

/// The log of a build, or its last `tail` lines. With `follow`, until the build ends.
pub(crate) async fn of_build<F: Future<Output = Outcome>>(
    ctx: &Context,
    number: u32,
    follow: bool,
    tail: Option<u32>,
    emit: impl Fn(String) -> F,
) -> Outcome {
    if ctx.app().await?.erased_logs().contains(&number) {
        return Err(because(Reason::NotFound, format!("an administrator has erased the log of build {number}")));
    }
    let emit = |line: String| match line.starts_with(job::REPORT) {
        true => Either::Left(std::future::ready(Ok(()))),
        false => Either::Right(emit(line)),
    };
    let pod = loop {
        let phase = ctx.build(number).await?.ok_or_else(|| no_build(number))?.phase();
        match newest(ctx, &format!("{}={number}", label::BUILD)).await? {
            Some(pod) => break pod.name_any(),
            None if follow && !phase.has_ended() => tokio::time::sleep(2 * POLL_INTERVAL).await,
            None => {
                let failure =
                    because(Reason::NotFound, format!("build {number} is {phase:?}, and has no pod with a log"));
                return Err(failure.hint(format!("see `bko-install app builds {number}`")));
            }
        }
    };
    let tail = match tail {
        // The report is not shown, so it does not count.
        Some(lines) => Some(i64::from(lines) + report_pieces(ctx, &pod).await),
        None => None,
    };
    if follow {
        return to_end(ctx, &pod, job::CONTAINER, tail, emit).await.map(drop);
    }
    lines(ctx, pod, last_of(job::CONTAINER, tail)).try_for_each(emit).await
}

fn last_of(container: &str, tail_lines: Option<i64>) -> LogParams {
    LogParams { container: Some(container.into()), tail_lines, ..LogParams::default() }
}

/// As how many lines the kubelet counts the report at the end of a build's log. Zero if there is none.
async fn report_pieces(ctx: &Context, pod: &str) -> i64 {
    let last = |pieces| async move {
        let params = last_of(job::CONTAINER, Some(pieces));
        ask("read the log", ctx.api::<Pod>().logs(pod, &params)).await.unwrap_or_default()
    };
    if last(job::REPORT_PIECES).await.lines().last().is_some_and(|line| line.starts_with(job::REPORT)) {
        for pieces in 1..=job::REPORT_PIECES {
            if last(pieces).await.starts_with(job::REPORT) {
                return pieces;
            }
        }
    }
    0
}

/// The last lines of the newest pod with these labels, as far as they can be read.
pub(crate) async fn last_lines(ctx: &Context, labels: &str, container: &str, most: i64) -> Vec<String> {
    let Ok(Some(pod)) = newest(ctx, labels).await else { return Vec::new() };
    let shown = |line: Outcome<String>| std::future::ready(line.ok().filter(|line| !line.starts_with(job::REPORT)));
    lines(ctx, pod.name_any(), last_of(container, Some(most))).filter_map(shown).collect().await
}

/// The newest pod with these labels. One that stands by counts only once its build has taken it.
pub(crate) async fn newest(ctx: &Context, labels: &str) -> Outcome<Option<Pod>> {
    let pods = ctx.list::<Pod>(labels).await?;
    let Some(pod) = pods.into_iter().max_by_key(|pod| pod.creation_timestamp()) else { return Ok(None) };
    let number = pod.labels().get(label::BUILD).and_then(|number| number.parse().ok());
    let Some(number) = number.filter(|_| pod.labels().contains_key(label::STANDBY)) else { return Ok(Some(pod)) };
    let build = ctx.build(number).await?;
    Ok(build.and_then(|build| build.status).is_some_and(|status| status.standby).then_some(pod))
}

/// The lines of one answer. If it breaks off, an error is its last item.
fn lines(ctx: &Context, pod: String, params: LogParams) -> BoxStream<'_, Outcome<String>> {
    let answer = async move {
        let log = ask(format!("read the log of {pod}"), ctx.api::<Pod>().log_stream(&pod, &params)).await?;
        let broken =
            move |error| because(Reason::Unavailable, format!("the log stream of {pod} was interrupted: {error}"));
        Outcome::Ok(pod_log::lines(log).map_err(broken))
    };
    answer.try_flatten_stream().boxed()
}

/// The log of a container that runs once, from before its start to its end. Gives its exit code, if it has one.
pub(crate) async fn to_end<F: Future<Output = Outcome>>(
    ctx: &Context,
    name: &str,
    container: &str,
    tail: Option<i64>,
    emit: impl Fn(String) -> F,
) -> Outcome<Option<i32>> {
    let mut params = LogParams { follow: true, ..last_of(container, tail) };
    let (mut seen, mut heard, mut tries) = (0, instant(), 0);
    loop {
        match ctx.get::<Pod>(name).await {
            Ok(None) => return Ok(None),
            Ok(Some(pod)) => {
                heard = instant();
                let state = state(&pod, container);
                let code = state.and_then(|state| Some(state.terminated.as_ref()?.exit_code));
                if code.is_some() || state.is_some_and(|state| state.running.is_some()) {
                    // Only a read that began after the end is sure to have every line.
                    let (mut log, mut broken) = (lines(ctx, name.into(), params.clone()).enumerate(), None);
                    while let Some((at, line)) = log.next().await {
                        match line {
                            Ok(_) if at < seen => {}
                            Ok(line) => seen = emit(line).await.map(|()| at + 1)?,
                            Err(failure) => broken = failure.error,
                        }
                    }
                    tries += u32::from(code.is_some());
                    if code.is_some() && (broken.is_none() || tries == 3) {
                        broken.inspect(|why| ctx.warn(why.to_string()));
                        return Ok(code);
                    }
                    if tail.is_some() && seen > 0 {
                        (params.tail_lines, seen) = (Some(0), 0);
                    }
                } else if has_ended(&pod) {
                    return Ok(None);
                }
            }
            Err(failure) if heard.elapsed() > 5 * SILENCE_TIMEOUT => return Err(failure),
            Err(_) => {}
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
