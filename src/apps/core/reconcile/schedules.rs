//! Process types with a schedule: their status, and the runs that are started by name, stopped or replaced.
//!
//! A CronJob starts the runs, so they go on without the controller.

mod runs;
mod skips;

use std::collections::BTreeMap;

use bko_base::json;
use bko_base::object::Live;
use bko_workload::live::LiveExt as _;
use k8s_openapi::api::batch::v1::CronJob;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube_core::ResourceExt as _;
use serde_json::Value;

use super::context::{Pass, Step};
use super::{Write, workloads};
use crate::api::{App, AppSpec, AppStatus, Process, RunResult, ScheduleStatus, ScheduledRun, label};
use crate::schedule::{self, DEFAULT_TIMEOUT, DEFAULT_ZONE, LATEST_START_SECONDS, PAUSED, START, STOP};
use crate::validate::Problem;

/// Checks the expressions that no release has.
pub(super) fn check(pass: &Pass<'_>, spec: &AppSpec) -> Result<(), Problem> {
    schedule::check_new(&spec.processes, &Vec::from_iter(pass.releases.iter().map(|one| &one.spec.processes)))
}

/// The processes of a new release, with the default `timeout`. A schedule that runs without one may need longer.
pub(super) fn with_timeouts(pass: &Pass<'_>, mut all: BTreeMap<String, Process>) -> BTreeMap<String, Process> {
    let running = [pass.status.live_release, pass.status.target_release].map(|number| pass.release(number));
    let is_unlimited = |process: &Process| process.schedule.is_some() && process.timeout.is_none();
    // Without a timeout, the CronJob of such an interval starts no run.
    let is_stuck = |process: &Process| {
        process.schedule.as_deref().and_then(schedule::period).is_some_and(|seconds| seconds > LATEST_START_SECONDS)
    };
    for (name, process) in all.iter_mut().filter(|(_, process)| is_unlimited(process)) {
        let mut earlier = running.iter().flatten().filter_map(|release| release.spec.processes.get(name));
        if is_stuck(process) || !earlier.any(is_unlimited) {
            process.timeout = Some(DEFAULT_TIMEOUT.into());
        }
    }
    all
}

/// Whether a CronJob must be suspended. It knows only the runs that it has started, and would start one beside another.
/// A preview and a restore drill have only the runs that somebody asks for.
pub(super) fn is_held(pass: &Pass<'_>, process: &str) -> bool {
    let has_manual_run = request(pass, process).is_some() || runs::under_way(pass, process).any(runs::is_manual);
    pass.preview.is_some() || pass.config.drill || has_manual_run || is_paused(pass, process)
}

fn is_paused(pass: &Pass<'_>, process: &str) -> bool {
    pass.app.annotations().contains_key(&format!("{PAUSED}{process}"))
}

/// The name of the run that somebody asks for.
fn request(pass: &Pass<'_>, process: &str) -> Option<String> {
    let request = pass.app.annotations().get(&format!("{START}{process}"))?;
    Some(schedule::requested_run(pass.name, process, request))
}

/// Notes each schedule in the App's status, and acts on its runs.
pub(super) fn follow(pass: &mut Pass<'_>, workloads: &[Value]) -> Step {
    let mut open = Vec::new();
    for wanted in workloads.iter().filter(|wanted| Live(wanted).is("CronJob")) {
        let name = Live(wanted).label(label::PROCESS).unwrap_or_default();
        let live: Option<CronJob> = workloads::live(pass, wanted).and_then(|live| json::from_value(live).ok());
        let status = observe(pass, name, &live.unwrap_or_default())?;
        if let Some(run) = status.running.as_ref().filter(|run| run.result.is_none()) {
            if pass.annotation(&format!("{STOP}{name}")) == run.name {
                runs::end(pass, &run.name, RunResult::Stopped);
            } else if gives_way(pass, &status, run) {
                runs::end(pass, &run.name, RunResult::Replaced);
            }
        }
        if !answer(pass, name, wanted, &status) {
            open.push(name);
        }
        pass.status.processes.entry(name.into()).or_default().schedule = Some(status);
    }
    remove_requests(pass, &open)
}

/// Ends the runs of a stopped app. Those that become due meanwhile do not count as skipped.
pub(super) fn stop_runs(pass: &mut Pass<'_>) -> Step {
    for (name, process) in pass.status.processes.clone() {
        let Some(mut status) = process.schedule else { continue };
        runs::observe(pass, &name, &mut status)?;
        if let Some(run) = status.running.as_ref().filter(|run| run.result.is_none()) {
            runs::end(pass, &run.name, RunResult::Stopped);
        }
        (status.next_at, status.paused) = (None, is_paused(pass, &name));
        pass.status.processes.entry(name).or_default().schedule = Some(status);
    }
    remove_requests(pass, &[])
}

fn recorded<'a>(status: Option<&'a AppStatus>, process: &str) -> Option<&'a ScheduleStatus> {
    status?.processes.get(process)?.schedule.as_ref()
}

/// The status of a schedule. `live` is empty while the CronJob does not exist.
fn observe(pass: &mut Pass<'_>, name: &str, live: &CronJob) -> Step<ScheduleStatus> {
    let process = pass.release(pass.status.target_release).and_then(|release| release.spec.processes.get(name));
    let Process { schedule, time_zone, timeout, .. } = process.cloned().unwrap_or_default();
    let (cron, time_zone) = (schedule.unwrap_or_default(), time_zone.unwrap_or_else(|| DEFAULT_ZONE.into()));
    let old = recorded(pass.app.status.as_ref(), name).cloned().unwrap_or_default();
    let next_at = old.next_at.clone().filter(|_| old.cron == cron && old.time_zone == time_zone);
    let since = old.since.clone().or(Some(Time(pass.now)));
    let mut status = ScheduleStatus { cron, time_zone, timeout, since, next_at, paused: is_paused(pass, name), ..old };
    runs::observe(pass, name, &mut status)?;
    if status.paused {
        // No run is due, so none counts as skipped, now or when the schedule resumes.
        (status.next_at, status.skipped) = (None, 0);
    } else if pass.preview.is_none()
        && !pass.config.drill
        && let Some(seconds) = skips::count(&mut status, live, pass.now)
    {
        pass.again(seconds);
    }
    Ok(status)
}

/// Whether a run of another release keeps the live one from running. Until it does, it may finish its work.
fn gives_way(pass: &Pass<'_>, status: &ScheduleStatus, run: &ScheduledRun) -> bool {
    let AppStatus { live_release, target_release, live_at, .. } = &pass.status;
    // An upgrade of the platform ends no run.
    let is_new = live_release == target_release && *live_at >= status.since;
    is_new && run.release != *live_release && status.last_skipped_at > run.started_at
}

/// Starts the run that is asked for, unless another is under way. Returns whether the stored status tells the outcome.
fn answer(pass: &mut Pass<'_>, process: &str, wanted: &Value, status: &ScheduleStatus) -> bool {
    let Some(name) = request(pass, process) else { return true };
    if status.running.is_some() || runs::find(pass, &name).is_some() {
        return recorded(pass.app.status.as_ref(), process) == Some(status);
    }
    // Once it is current, it is suspended.
    if let Some(live) = workloads::live(pass, wanted).filter(|live| workloads::is_current(live, wanted)) {
        pass.plan.writes.extend(runs::manual(&name, wanted, Live(live)).map(|job| Write::create(&job)));
    }
    false
}

/// Removes the requests for a run, but for those of the `open` types. So none waits for a schedule that comes later.
fn remove_requests(pass: &Pass<'_>, open: &[&str]) -> Step {
    let is_done = |key: &String| key.strip_prefix(START).is_some_and(|process| !open.contains(&process));
    if !pass.app.annotations().keys().any(is_done) {
        return Ok(());
    }
    Err(pass.change_app(|app| app.annotations_mut().retain(|key, _| !is_done(key))))
}

/// The reason and the message of a warning for each schedule that has begun to fail, or to skip runs.
pub(super) fn warnings(app: &App, status: &AppStatus) -> Vec<(&'static str, String)> {
    let (mut all, none) = (Vec::new(), ScheduleStatus::default());
    for (name, new) in status.processes.iter().filter_map(|(name, one)| Some((name, one.schedule.as_ref()?))) {
        let old = recorded(app.status.as_ref(), name).unwrap_or(&none);
        all.extend(new.failure_message(name).filter(|_| old.failure().is_none()).map(|said| ("RunFailed", said)));
        all.extend(new.skip_message(name).filter(|_| old.skipped == 0).map(|said| ("RunSkipped", said)));
    }
    all
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use serde_json::json;

    use super::*;
    use crate::api::{Release, ReleaseSpec};
    use crate::reconcile::{Observed, Settings};

    fn at(second: i64) -> Option<Time> {
        Some(Time(Timestamp::from_second(second).unwrap()))
    }

    #[test]
    fn only_a_new_schedule_gets_the_default_timeout() {
        let processes = |all: Value| json::from_value::<BTreeMap<String, Process>>(&all).unwrap();
        let daily = json!({"schedule": "@daily"});
        let live = processes(json!({"old": daily, "worker": {}, "limited": {"schedule": "@daily", "timeout": "2h"}}));
        let live = Release::new("v1", ReleaseSpec { number: 1, processes: live, ..ReleaseSpec::default() });
        let (observed, settings) = (Observed::default(), Settings::default());
        let mut pass = Pass::new(&observed, &settings, Timestamp::UNIX_EPOCH);
        (pass.releases, pass.status.live_release) = (vec![&live], Some(1));
        let next = json!({"limited": daily, "new": daily, "old": {"schedule": "@hourly"}, "web": {}, "worker": daily});
        let all = with_timeouts(&pass, processes(next));
        let timeouts = Vec::from_iter(all.values().map(|process| process.timeout.as_deref()));
        assert_eq!(timeouts, [Some("1h"), Some("1h"), None, None, Some("1h")]);
    }

    #[test]
    fn an_interval_that_cannot_run_without_a_timeout_gets_one() {
        let all = json!({"long": {"schedule": "@every 11m"}, "short": {"schedule": "@every 10m"}});
        let all: BTreeMap<String, Process> = json::from_value(&all).unwrap();
        let live = Release::new("v1", ReleaseSpec { number: 1, processes: all.clone(), ..ReleaseSpec::default() });
        let (observed, settings) = (Observed::default(), Settings::default());
        let mut pass = Pass::new(&observed, &settings, Timestamp::UNIX_EPOCH);
        (pass.releases, pass.status.live_release) = (vec![&live], Some(1));
        let all = with_timeouts(&pass, all);
        assert_eq!([all["long"].timeout.as_deref(), all["short"].timeout.as_deref()], [Some("1h"), None]);
    }

    #[test]
    fn a_run_gives_way_to_a_new_release_once_it_has_made_the_schedule_skip() {
        let is_replaced = |release, live_at, skipped_at| {
            let (observed, settings) = (Observed::default(), Settings::default());
            let mut pass = Pass::new(&observed, &settings, Timestamp::UNIX_EPOCH);
            (pass.status.live_release, pass.status.target_release, pass.status.live_at) = (Some(2), Some(2), live_at);
            let status = ScheduleStatus { since: at(100), last_skipped_at: skipped_at, ..ScheduleStatus::default() };
            gives_way(
                &pass,
                &status,
                &ScheduledRun { release: Some(release), started_at: at(60), ..Default::default() },
            )
        };
        assert!(is_replaced(1, at(150), at(120)));
        assert!(!is_replaced(2, at(150), at(120)), "it is of the live release");
        assert!(!is_replaced(1, at(150), None) && !is_replaced(1, at(150), at(0)), "it is in nobody's way");
        assert!(!is_replaced(1, at(90), at(120)) && !is_replaced(1, None, at(120)), "only the platform is new");
    }
}
