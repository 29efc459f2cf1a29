//! `app logs`, and the logs of pods that run once. Shell.

mod merged;

use bko_apps_core::api::{Build, label};
use bko_apps_core::{job, project};
use bko_engine::cli::screen::TerminalArgs;
use clap::Args;
use futures::{AsyncBufReadExt as _, AsyncReadExt as _};
use k8s_openapi::api::core::v1::{ContainerState, Pod};
use kube::ResourceExt as _;
use kube::api::LogParams;
use serde_json::json;

use super::Outcome;
use super::session::{PATIENCE, POLL, Session, ask, failed, instant};

/// A longer line is printed in pieces.
const LONGEST_LINE: u64 = 1 << 20;

type Print<'a> = &'a (dyn Fn(&str) -> Outcome + Sync);

#[derive(Args)]
pub(super) struct LogsArgs {
    /// Only this process type
    #[arg(long, short, value_name = "TYPE", conflicts_with = "build")]
    process: Option<String>,
    /// The log of this build
    #[arg(long, value_name = "N")]
    build: Option<u32>,
    /// Go on printing, also from new instances
    #[arg(long, short, visible_short_alias = 't')]
    follow: bool,
    /// Begin with the last N lines of each instance
    #[arg(long, value_name = "N")]
    tail: Option<u32>,
    /// Begin with the last N lines of all instances together
    #[arg(long, short, value_name = "N", conflicts_with = "tail")]
    num: Option<u32>,
    #[command(flatten)]
    terminal: TerminalArgs,
}

pub(super) async fn run(session: &Session, args: LogsArgs) -> Outcome {
    session.app().await?;
    match args.build {
        Some(number) => build(session, number, args.follow, args.tail.or(args.num).map(i64::from)).await,
        None => merged::print(session, &args).await,
    }
}

async fn build(session: &Session, number: u32, follow: bool, tail: Option<i64>) -> Outcome {
    let show = |line: &str| session.cli.show(&json!({"build": number, "line": line}), line);
    let print = |line: &str| if line.starts_with(job::REPORT) { Ok(()) } else { show(line) };
    let pod = loop {
        let build = session.get::<Build>(&project::build(&session.name, number)).await?;
        let phase = build.ok_or_else(|| no_build(number))?.phase();
        match newest(session, &format!("{}={number}", label::BUILD)).await? {
            Some(pod) => break pod.name_any(),
            None if follow && !phase.has_ended() => tokio::time::sleep(2 * POLL).await,
            None => {
                let failure = failed(format!("build {number} is {phase:?}, and has no pod with a log"));
                return Err(failure.hint(format!("see `bko-install app builds {number}`")));
            }
        }
    };
    let last = LogParams { container: Some(job::CONTAINER.into()), tail_lines: Some(1), ..LogParams::default() };
    // The report is not shown, so it does not count.
    let has_report = tail.is_some()
        && ask("read the log", session.api::<Pod>().logs(&pod, &last))
            .await
            .is_ok_and(|log| log.starts_with(job::REPORT));
    let tail = tail.map(|lines| lines + i64::from(has_report));
    if follow {
        return to_end(session, &pod, job::CONTAINER, tail, &print).await.map(drop);
    }
    read(session, &pod, &LogParams { tail_lines: tail, ..last }, &mut 0, &print)
        .await?
        .map_or(Ok(()), |why| Err(failed(why)))
}

/// The newest pod with these labels. One that stands by counts only once its build has taken it.
pub(super) async fn newest(session: &Session, labels: &str) -> Outcome<Option<Pod>> {
    let pods = session.list::<Pod>(labels).await?;
    let Some(pod) = pods.into_iter().max_by_key(|pod| pod.creation_timestamp()) else { return Ok(None) };
    let number = pod.labels().get(label::BUILD).and_then(|number| number.parse().ok());
    let Some(number) = number.filter(|_| pod.labels().contains_key(label::STANDBY)) else { return Ok(Some(pod)) };
    let build = session.get::<Build>(&project::build(&session.name, number)).await?;
    Ok(build.and_then(|build| build.status).is_some_and(|status| status.standby).then_some(pod))
}

pub(super) fn no_build(number: u32) -> bko_engine::cli::exit::Failure {
    failed(format!("there is no build {number}")).hint("see `bko-install app builds`")
}

pub(super) fn process(pod: &Pod) -> &str {
    pod.labels().get(label::PROCESS).map_or("", String::as_str)
}

pub(super) fn container(pod: &Pod) -> Option<String> {
    Some(pod.spec.as_ref()?.containers.first()?.name.clone())
}

/// Whether it serves, and is not on its way out.
pub(super) fn is_ready(pod: &Pod) -> bool {
    let mut conditions = pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
    pod.metadata.deletion_timestamp.is_none() && conditions.any(|one| one.type_ == "Ready" && one.status == "True")
}

/// The pods of process types, with names such as `web.1`, the oldest first.
pub(super) async fn instances(session: &Session, only: Option<&str>) -> Outcome<Vec<(String, Pod)>> {
    let mut pods = session.list::<Pod>(&format!("{}={},{}", label::APP, session.name, label::PROCESS)).await?;
    pods.retain(|pod| only.is_none_or(|only| only == process(pod)));
    pods.sort_by_cached_key(|pod| {
        (pod.metadata.deletion_timestamp.is_some(), pod.creation_timestamp(), pod.name_any())
    });
    pods.sort_by(|a, b| process(a).cmp(process(b)));
    let of_one_type = pods.chunk_by(|a, b| process(a) == process(b));
    let named = of_one_type.flat_map(|pods| pods.iter().zip(1..));
    Ok(named.map(|(pod, at)| (format!("{}.{at}", process(pod)), pod.clone())).collect())
}

/// Prints a log but for the `seen` lines, and counts on. Gives why it broke off; the error is that of `print`.
async fn read(
    session: &Session,
    pod: &str,
    params: &LogParams,
    seen: &mut usize,
    print: Print<'_>,
) -> Outcome<Option<String>> {
    let pods = session.api::<Pod>();
    let mut stream = match ask(format!("read the log of {pod}"), pods.log_stream(pod, params)).await {
        Ok(stream) => Box::pin(stream),
        Err(failure) => return Ok(failure.error.map(|error| error.to_string())),
    };
    let (mut line, mut at) = (Vec::new(), 0);
    loop {
        line.clear();
        match (&mut stream).take(LONGEST_LINE).read_until(b'\n', &mut line).await {
            Ok(0) => return Ok(None),
            Ok(_) => at += 1,
            Err(error) => return Ok(Some(format!("the log of {pod} broke off: {error}"))),
        }
        if at > *seen {
            *seen = at;
            print(String::from_utf8_lossy(&line).trim_end_matches(['\n', '\r']))?;
        }
    }
}

pub(super) fn state<'a>(pod: &'a Pod, container: &str) -> Option<&'a ContainerState> {
    pod.status.as_ref()?.container_statuses.as_ref()?.iter().find(|one| one.name == container)?.state.as_ref()
}

pub(super) fn has_ended(pod: &Pod) -> bool {
    matches!(pod.status.as_ref().and_then(|status| status.phase.as_deref()), Some("Succeeded" | "Failed"))
}

/// Prints the log of a container that runs once, from before its start to its end. Gives its exit code, if it has one.
pub(super) async fn to_end(
    session: &Session,
    name: &str,
    container: &str,
    tail: Option<i64>,
    print: Print<'_>,
) -> Outcome<Option<i32>> {
    let mut params =
        LogParams { container: Some(container.into()), follow: true, tail_lines: tail, ..LogParams::default() };
    let (mut seen, mut heard, mut tries) = (0, instant(), 0);
    loop {
        match session.get::<Pod>(name).await {
            Ok(None) => return Ok(None),
            Ok(Some(pod)) => {
                heard = instant();
                let state = state(&pod, container);
                let code = state.and_then(|state| Some(state.terminated.as_ref()?.exit_code));
                if code.is_some() || state.is_some_and(|state| state.running.is_some()) {
                    // Only a read that began after the end is sure to have every line.
                    let broken = read(session, name, &params, &mut seen, print).await?;
                    tries += u32::from(code.is_some());
                    if code.is_some() && (broken.is_none() || tries == 3) {
                        broken.inspect(|why| session.cli.say(&format!("warning: {why}")));
                        return Ok(code);
                    }
                    if tail.is_some() && seen > 0 {
                        (params.tail_lines, seen) = (Some(0), 0);
                    }
                } else if has_ended(&pod) {
                    return Ok(None);
                }
            }
            Err(failure) if heard.elapsed() > 5 * PATIENCE => return Err(failure),
            Err(_) => {}
        }
        tokio::time::sleep(POLL).await;
    }
}
