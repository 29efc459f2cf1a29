//! `app schedules`, and the lines of `app info` about them. Shell.

use std::time::Duration;

use bko_apps_core::api::{AppStatus, NotStarted, RunResult, ScheduleStatus, ScheduledRun};
use bko_base::clock::Clock;
use bko_base::{elapsed, table};
use clap::{Args, Subcommand};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde_json::json;

use crate::api::Backend;
use crate::cli::session::{Cli, cell};
use crate::ops::{Outcome, failed};
use crate::processes::api::schedules::{PAUSE_SCHEDULE, RESUME_SCHEDULE, START_RUN, STOP_RUN};

/// Between two looks at a run, which may take hours.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Args)]
pub(crate) struct ScheduleArgs {
    #[command(subcommand)]
    verb: Option<ScheduleVerb>,
}

#[derive(Subcommand)]
enum ScheduleVerb {
    /// List schedules, with their next run, their last result and skipped runs
    List,
    /// Start a run now
    Run {
        /// The process type that has the schedule
        #[arg(value_name = "TYPE")]
        process: String,
        /// Wait for the run to finish, and fail if the run fails
        #[arg(long)]
        wait: bool,
    },
    /// Stop the current run. The schedule stays active
    Stop {
        /// The process type that has the schedule
        #[arg(value_name = "TYPE")]
        process: String,
        /// Wait for the run to stop
        #[arg(long)]
        wait: bool,
    },
    /// Pause a cron job until it is resumed. Deploys keep it paused
    Pause {
        /// The process type that has the schedule
        #[arg(value_name = "TYPE")]
        process: String,
    },
    /// Resume a paused cron job
    Resume {
        /// The process type that has the schedule
        #[arg(value_name = "TYPE")]
        process: String,
    },
}

pub(crate) async fn run(cli: &Cli, args: ScheduleArgs) -> Outcome {
    let app = &cli.open().await?;
    match args.verb.unwrap_or(ScheduleVerb::List) {
        ScheduleVerb::List => list(cli, &app.info().await?.status),
        ScheduleVerb::Run { process, wait } => start(cli, app, &process, wait).await,
        ScheduleVerb::Pause { process } => {
            let status = app.call(PAUSE_SCHEDULE, &[&process]).send().await?;
            if status.running.is_some() {
                cli.say(&format!(
                    "Note: the current run continues; `bko-install app schedules stop {process}` stops it"
                ));
            }
            let resume = format!("`bko-install app schedules resume {process} -a {}`", app.name());
            cli.print(&status, &format!("The cron job {process} is paused until you run {resume}."))
        }
        ScheduleVerb::Resume { process } => {
            let status = app.call(RESUME_SCHEDULE, &[&process]).send().await?;
            let due = next(&status, Clock::default().now()).map(|next| format!(" Its next run is due {next}."));
            cli.print(&status, &format!("The cron job {process} is resumed.{}", due.unwrap_or_default()))
        }
        ScheduleVerb::Stop { process, wait } => {
            let mut run = app.call(STOP_RUN, &[&process]).send().await?;
            if wait {
                run = ended(app, &process, run).await?;
            }
            let how = run.message.as_deref().unwrap_or("is stopping");
            cli.print(&run, &format!("The run of {process} {how}."))
        }
    }
}

async fn start(cli: &Cli, app: &Backend, process: &str, wait: bool) -> Outcome {
    let run = app.call(START_RUN, &[process]).send().await?;
    let logs = format!("`bko-install app logs -a {} -p {process}`", app.name());
    let begun = format!("A run of {process} has started. {logs} shows its output.");
    if !wait {
        return cli.print(&run, &begun);
    }
    cli.say(&begun);
    let run = ended(app, process, run).await?;
    let how = run.message.as_deref().unwrap_or("has finished");
    if run.result != Some(RunResult::Succeeded) {
        return Err(failed(format!("the run of {process} {how}")).hint(hint(run.not_started, process, &logs)));
    }
    cli.print(&run, &format!("The run of {process} {how}."))
}

/// A run that has never started has no log.
fn hint(not_started: Option<NotStarted>, process: &str, logs: &str) -> String {
    if not_started == Some(NotStarted::StartError) {
        format!("fix processes.{process}.command in shpyrd.yaml, or that program in the image, and deploy again")
    } else if not_started == Some(NotStarted::Unscheduled) {
        format!(
            "choose a smaller size with `bko-install app resize {process}=SIZE`, or ask an administrator for \
             another node or more quota"
        )
    } else {
        format!("see {logs}")
    }
}

async fn ended(app: &Backend, process: &str, mut run: ScheduledRun) -> Outcome<ScheduledRun> {
    while run.ended_at.is_none() {
        tokio::time::sleep(POLL_INTERVAL).await;
        let status = app.info().await?.status;
        let found = status.processes.get(process).and_then(|one| one.schedule.as_ref()?.run(&run.name)).cloned();
        let lost = || failed(format!("the run of {process} no longer exists, so its result is unknown"));
        run = found.ok_or_else(|| lost().hint("see `bko-install app schedules`"))?;
    }
    Ok(run)
}

fn all(status: &AppStatus) -> impl Iterator<Item = (&String, &ScheduleStatus)> {
    status.processes.iter().filter_map(|(name, one)| Some((name, one.schedule.as_ref()?)))
}

fn since(time: Option<&Time>, now: Timestamp) -> String {
    cell(time.map(|time| elapsed::one_unit(elapsed::between(time.0, now))))
}

fn running(status: &ScheduleStatus, now: Timestamp) -> Option<String> {
    let run = status.running.as_ref()?;
    let age = since(run.started_at.as_ref(), now);
    Some(if run.result.is_some() { format!("stopping after {age}") } else { format!("running for {age}") })
}

fn last(status: &ScheduleStatus, now: Timestamp) -> Option<String> {
    let run = status.last.as_ref()?;
    Some(format!("{}, {} ago", run.message.as_deref()?, since(run.ended_at.as_ref(), now)))
}

fn next(status: &ScheduleStatus, now: Timestamp) -> Option<String> {
    let left = elapsed::between(now, status.next_at.as_ref()?.0);
    Some(if left.as_secs() == 0 { "now".into() } else { format!("in {}", elapsed::one_unit(left)) })
}

fn list(cli: &Cli, status: &AppStatus) -> Outcome {
    const HEAD: [&str; 8] = ["PROCESS", "SCHEDULE", "ZONE", "TIMEOUT", "NEXT", "SKIPPED", "NOW", "LAST RUN"];
    let now = Clock::default().now();
    let (mut described, mut rows) = (Vec::new(), Vec::new());
    for (name, one) in all(status) {
        let mut json = json!(one);
        json["process"] = json!(name);
        described.push(json);
        let [name, cron, zone] = [name, &one.cron, &one.time_zone].map(String::clone);
        let next = if one.paused { Some("paused".into()) } else { next(one, now) };
        let [next, running, last] = [next, running(one, now), last(one, now)].map(cell);
        rows.push([name, cron, zone, cell(one.timeout.as_ref()), next, one.skipped.to_string(), running, last]);
    }
    if rows.is_empty() {
        cli.say("Note: no process type has a `schedule`");
    }
    cli.show(&described.into(), &table::plain(HEAD, rows))
}

/// A line for each schedule.
pub(crate) fn lines(status: &AppStatus) -> Vec<String> {
    Vec::from_iter(all(status).map(|(name, one)| line(name, one, Clock::default().now())))
}

fn line(name: &str, status: &ScheduleStatus, now: Timestamp) -> String {
    let skipped = status.last_skipped_at.as_ref().map(|at| match status.skipped {
        0 => format!("last skipped {} ago", since(Some(at), now)),
        1 => "1 run skipped".into(),
        count => format!("{count} runs skipped"),
    });
    let mut parts = Vec::from_iter(status.paused.then(|| "paused".to_owned()));
    parts.extend(running(status, now));
    parts.extend(last(status, now).map(|last| format!("last run {last}")));
    if parts.is_empty() {
        parts.push("no run yet".into());
    }
    parts.extend(skipped.into_iter().chain(next(status, now).map(|next| format!("next {next}"))));
    format!("{name} ({}, {}): {}", status.cron, status.time_zone, parts.join("; "))
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    #[test]
    fn a_schedule_is_one_line_with_all_that_is_amiss() {
        let at = |time: &str| format!("2026-01-01T{time}:00Z");
        let shown = |mut status: Value| {
            (status["cron"], status["timeZone"], status["nextAt"]) =
                (json!("@hourly"), json!("UTC"), json!(at("13:00")));
            line("report", &bko_base::json::from_value(&status).unwrap(), at("12:30").parse().unwrap())
        };
        assert_eq!(shown(json!({})), "report (@hourly, UTC): no run yet; next in 30m");
        let hung = json!({
            "running": {"name": "b", "startedAt": at("10:00")}, "skipped": 2, "lastSkippedAt": at("12:00"),
            "last": {"name": "a", "endedAt": at("09:01"), "result": "Failed", "message": "failed with exit code 3"},
        });
        let want = "running for 2h; last run failed with exit code 3, 3h ago; 2 runs skipped; next in 30m";
        assert_eq!(shown(hung), format!("report (@hourly, UTC): {want}"));
        assert!(shown(json!({"paused": true})).starts_with("report (@hourly, UTC): paused"));
        assert!(shown(json!({"lastSkippedAt": at("12:00")})).contains("; last skipped 30m ago; "));
    }

    #[test]
    fn only_a_run_that_has_started_points_to_its_log() {
        let hint = |not_started| hint(not_started, "typo", "the log");
        assert!(hint(Some(NotStarted::StartError)).contains("processes.typo.command"));
        assert!(hint(Some(NotStarted::Unscheduled)).contains("app resize typo=SIZE"));
        assert_eq!(hint(None), "see the log");
    }
}
