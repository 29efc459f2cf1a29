//! Both releases on the migrated copies: one instance of each process that runs all the time, and the app's check.

use bko_apps_core::api::{CheckReport, RehearsalStep, Release};
use bko_apps_core::render::one_off;
use bko_apps_core::render::rehearsal::{instance, lasting};
use k8s_openapi::api::core::v1::Pod;

use super::context::{Stage, Step, objection, start_seconds};
use super::runs::{self, Run};
use super::{pods, rollback, servers, tail};
use crate::rehearsal_report::{is_rollback, time};

pub(super) const RUN: &str = "the releases are started on the copies";
/// The message of a check that was started, and has not been judged.
const OPEN: &str = "it has no result yet";
/// The seconds that a live instance has beyond twice the start of the slowest new one.
const LIVE_SECONDS: i64 = 30;

struct Check<'a> {
    is_live: bool,
    release: &'a Release,
    /// Absent for `rehearsal.command`.
    process: Option<&'a str>,
}

enum Outcome<'a> {
    Open,
    /// With the seconds that its start took.
    Passed(i64),
    Failed(String, &'a Pod),
}

impl Check<'_> {
    fn part(&self) -> String {
        let side = pods::side(self.is_live);
        self.process.map_or_else(|| format!("check-{side}"), |name| format!("{side}-{name}"))
    }

    fn what(&self) -> String {
        let number = if self.is_live { format!(" v{}", self.release.spec.number) } else { String::new() };
        format!("{} of the {} release{number}", self.process.unwrap_or("rehearsal.command"), pods::side(self.is_live))
    }
}

/// Those of the new release come first.
fn all<'a>(stage: &Stage<'a>, is_wanted: impl Fn(&Check<'a>) -> bool) -> Vec<Check<'a>> {
    let of = |(is_live, release): (bool, &'a Release)| {
        let processes = release.spec.processes.keys().map(|name| Some(name.as_str())).chain([None]);
        processes.map(move |process| Check { is_live, release, process })
    };
    stage.sides().into_iter().flat_map(of).filter(is_wanted).collect()
}

pub(super) fn start(stage: &mut Stage<'_>) -> Step {
    let (servers, command) = (servers::all(stage)?, &stage.rehearsal.spec.settings.command);
    let app = stage.observed.project.app.clone().unwrap_or_default();
    for side in stage.sides() {
        pods::redirect(stage, side, &servers);
    }
    let checks = all(stage, |check| {
        check.process.map_or(!command.is_empty(), |name| lasting(&app, check.release).contains(&name))
    });
    for check in checks {
        let pod = match check.process {
            Some(name) => instance(check.release, name).0,
            None => one_off(check.release, command.clone()).spec.unwrap_or_default(),
        };
        pods::start(stage, (&check.part(), RehearsalStep::Check), (check.is_live, check.release), pod, &servers)?;
        let (live, process) = (check.is_live, check.process.map(Into::into));
        stage.status.report.checks.push(CheckReport { live, process, passed: false, message: Some(OPEN.into()) });
    }
    Ok(())
}

/// Returns what it waits for. Once the new release has failed, it waits for nothing.
pub(super) fn follow(stage: &mut Stage<'_>) -> Step<Option<String>> {
    if stage.status.report.checks.iter().any(is_rollback) {
        return rollback::follow(stage);
    }
    servers::all(stage)?;
    let is_for = |report: &CheckReport, check: &Check<'_>| {
        report.live == check.is_live && report.process.as_deref() == check.process
    };
    let mut outcomes: Vec<(Check<'_>, Outcome<'_>)> = Vec::new();
    for check in all(stage, |check| stage.status.report.checks.iter().any(|report| is_for(report, check))) {
        let mut new = outcomes.iter().filter(|(other, _)| !other.is_live && other.process.is_some());
        let slowest = new.try_fold(0, |most: i64, (_, outcome)| match outcome {
            Outcome::Passed(start) => Some(most.max(*start)),
            _ => None,
        });
        // One that will never be well is not waited for as long as a rollout would.
        let patience = slowest.filter(|_| check.is_live).map_or(i64::MAX, |slowest| LIVE_SECONDS + 2 * slowest);
        let outcome = judge(stage, &check, patience.min(start_seconds(check.release)))?;
        outcomes.push((check, outcome));
    }
    let has_failed = outcomes.iter().any(|(check, outcome)| !check.is_live && matches!(outcome, Outcome::Failed(..)));
    if !has_failed && outcomes.iter().any(|(_, outcome)| matches!(outcome, Outcome::Open)) {
        return Ok(Some(RUN.into()));
    }
    stage.status.report.checks.clear();
    for (check, outcome) in outcomes {
        let message = match outcome {
            Outcome::Open => continue,
            Outcome::Passed(_) => None,
            Outcome::Failed(how, pod) => {
                record(stage, &check, &how, pod)?;
                Some(format!("it {how}"))
            }
        };
        let (live, process) = (check.is_live, check.process.map(Into::into));
        stage.status.report.checks.push(CheckReport { live, process, passed: message.is_none(), message });
    }
    rollback::start(stage)
}

fn record(stage: &mut Stage<'_>, check: &Check<'_>, how: &str, pod: &Pod) -> Step {
    if stage.status.log_tail.is_none() {
        stage.status.log_tail = tail::of(stage, check.release, pod)?;
    }
    let what = format!("on the migrated copy, {} {how}", check.what());
    stage.status.report.objections.push(if check.is_live {
        objection(
            "LiveReleaseFails",
            &format!("{what}, so it would fail during the rollout, and after a rollback"),
            false,
        )
    } else {
        let hint = "mend the release or its migration; if it only lacks the network, let it look for SHPYRD_REHEARSAL";
        stage.status.hint = Some(hint.into());
        objection("NewReleaseFails", &what, true)
    });
    Ok(())
}

/// An instance has so many seconds to become healthy.
fn judge<'a>(stage: &Stage<'a>, check: &Check<'_>, patience: i64) -> Step<Outcome<'a>> {
    let watch = check.process.map(|name| i64::from(instance(check.release, name).1));
    let unhealthy = |pod: &'a Pod, how: String| Outcome::Failed(how + &answer(stage, pod).unwrap_or_default(), pod);
    Ok(match (runs::look(stage, &check.part(), &check.what())?, watch) {
        (Run::Ended { exit, .. }, None) if exit.exit_code == 0 => Outcome::Passed(0),
        (Run::Ended { pod, exit }, _) => unhealthy(pod, runs::ending(exit)),
        (Run::Running { pod, running_for, .. }, None) if running_for > stage.timeout() => {
            Outcome::Failed(format!("did not end within {}", time(1000 * stage.timeout())), pod)
        }
        (Run::Running { running_for, ready_for: Some(ready_for), .. }, Some(watch)) if ready_for >= watch => {
            Outcome::Passed((running_for - ready_for).max(0))
        }
        (Run::Running { pod, running_for, ready_for: None }, Some(_)) if running_for > patience => {
            unhealthy(pod, format!("did not pass its health check within {}", time(1000 * patience)))
        }
        _ => Outcome::Open,
    })
}

/// The status with which a health check was answered. The rest of that Event may have the app's words.
fn answer(stage: &Stage<'_>, pod: &Pod) -> Option<String> {
    let own = stage.observed.warnings.iter().filter(|event| event.involved_object.uid == pod.metadata.uid);
    let mut codes = own.filter_map(|event| event.message.as_ref()?.split_once("HTTP probe failed with statuscode: "));
    let code = codes.find_map(|(_, rest)| rest.get(..3)?.parse::<u16>().ok())?;
    Some(format!(" (its health check got the status {code})"))
}
