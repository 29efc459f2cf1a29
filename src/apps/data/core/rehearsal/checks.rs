//! The step `Check` of a rehearsal: tests whether the new and the live release work on the migrated copies.
//!
//! Each release starts one instance of every long-running process, and runs `rehearsal.command` if the app has one. A
//! failure of the new release fails the rehearsal. A failure of the live release holds the new one for acceptance.
//!
//! In: the Jobs and pods of these checks. Out: those Jobs, and their results in the report. IO: none.

use bko_apps_core::api::{CheckReport, RehearsalStep};
use bko_apps_core::render::one_off;
use bko_apps_core::render::rehearsal::{instance, lasting};
use k8s_openapi::api::core::v1::Pod;

use super::job_state::{self, Run};
use super::planner::{Planner, RehearsedRelease, StepResult, StepState, health_timeout, objection};
use super::{app_pods, log_tail, rollback, servers};
use crate::rehearsal_agent::Stage;
use crate::rehearsal_report::{format_millis, is_rollback};

/// The status message while the checks run.
pub(super) const PROGRESS: &str = "running health checks on the database copies";
/// The message of a check that was started, and has not been judged.
const PENDING: &str = "no result yet";
/// The time that a live instance gets to become healthy, in addition to twice the slowest new instance's start.
const LIVE_GRACE_SECONDS: i64 = 30;

/// One process or command of one release, which runs in its own Job.
struct Check<'a> {
    which: RehearsedRelease<'a>,
    /// The process type, or `None` for `rehearsal.command`.
    process: Option<&'a str>,
}

/// The result of a check so far.
enum CheckState<'a> {
    Pending,
    /// The check passed. The number is how many seconds an instance took to become healthy.
    Passed(i64),
    /// The check failed in this pod. The text says how, such as `ran out of memory`.
    Failed(String, &'a Pod),
}

impl Check<'_> {
    /// The name of the check's Job without the rehearsal's prefix, such as `live-web`.
    fn job_part(&self) -> String {
        let which = self.which.name();
        self.process.map_or_else(|| format!("check-{which}"), |name| format!("{which}-{name}"))
    }

    /// The check's name in messages, such as `web of the live release v4`.
    fn describe(&self) -> String {
        let number = if self.which.is_live { format!(" v{}", self.which.release.spec.number) } else { String::new() };
        format!("{} of the {} release{number}", self.process.unwrap_or("rehearsal.command"), self.which.name())
    }
}

/// All possible checks that satisfy `is_wanted`, with the new release's first.
fn all<'a>(planner: &Planner<'a>, is_wanted: impl Fn(&Check<'a>) -> bool) -> Vec<Check<'a>> {
    let checks_of = |which: RehearsedRelease<'a>| {
        let processes = which.release.spec.processes.keys().map(|name| Some(name.as_str())).chain([None]);
        processes.map(move |process| Check { which, process })
    };
    planner.rehearsed_releases().into_iter().flat_map(checks_of).filter(is_wanted).collect()
}

/// Creates the Job of each check, and lists the check in the report as pending.
pub(super) fn start(planner: &mut Planner<'_>) -> StepResult {
    for check in ensure_jobs(planner, None)? {
        let (live, process) = (check.which.is_live, check.process.map(Into::into));
        planner.status.report.checks.push(CheckReport { live, process, passed: false, message: Some(PENDING.into()) });
    }
    Ok(())
}

/// Creates the Job of each check with a pod that waits until the copies are compared. The report is not changed.
pub(super) fn start_early(planner: &mut Planner<'_>) -> StepResult {
    ensure_jobs(planner, Some(Stage::Compared)).map(drop)
}

/// Creates the Jobs that do not exist yet, and returns all checks.
fn ensure_jobs<'a>(planner: &mut Planner<'a>, gate: Option<Stage>) -> StepResult<Vec<Check<'a>>> {
    let command = &planner.rehearsal.spec.settings.command;
    let app = planner.observed.project.app.clone().unwrap_or_default();
    for which in planner.rehearsed_releases() {
        app_pods::ensure_variables(planner, which)?;
    }
    let checks = all(planner, |check| {
        check.process.map_or(!command.is_empty(), |name| lasting(&app, check.which.release).contains(&name))
    });
    for check in &checks {
        let pod = match check.process {
            Some(name) => instance(check.which.release, name).0,
            None => one_off(check.which.release, command.clone()).spec.unwrap_or_default(),
        };
        app_pods::start(planner, &check.job_part(), RehearsalStep::Check, check.which, pod, gate)?;
    }
    Ok(checks)
}

/// Waits until every check has a result or the new release has failed. Then records the results, and goes on to the
/// check of a rollback.
pub(super) fn follow(planner: &mut Planner<'_>) -> StepResult<StepState> {
    if planner.status.report.checks.iter().any(is_rollback) {
        return rollback::follow(planner);
    }
    // The servers are checked first, so that a release that lost its server is not blamed.
    servers::all(planner)?;
    let is_for = |report: &CheckReport, check: &Check<'_>| {
        report.live == check.which.is_live && report.process.as_deref() == check.process
    };
    let mut states: Vec<(Check<'_>, CheckState<'_>)> = Vec::new();
    for check in all(planner, |check| planner.status.report.checks.iter().any(|report| is_for(report, check))) {
        let mut new = states.iter().filter(|(other, _)| !other.which.is_live && other.process.is_some());
        let slowest = new.try_fold(0, |most: i64, (_, state)| match state {
            CheckState::Passed(start) => Some(most.max(*start)),
            _ => None,
        });
        // The new release shows how long a start takes, so a broken live release need not use up its whole timeout.
        let timeout =
            slowest.filter(|_| check.which.is_live).map_or(i64::MAX, |slowest| LIVE_GRACE_SECONDS + 2 * slowest);
        let state = judge(planner, &check, timeout.min(health_timeout(check.which.release)))?;
        states.push((check, state));
    }
    let has_failed = states.iter().any(|(one, state)| !one.which.is_live && matches!(state, CheckState::Failed(..)));
    if !has_failed && states.iter().any(|(_, state)| matches!(state, CheckState::Pending)) {
        return Ok(StepState::Waiting(PROGRESS.into()));
    }
    planner.status.report.checks.clear();
    for (check, state) in states {
        let message = match state {
            CheckState::Pending => continue,
            CheckState::Passed(_) => None,
            CheckState::Failed(how, pod) => {
                record_failure(planner, &check, &how, pod)?;
                Some(how)
            }
        };
        let (live, process) = (check.which.is_live, check.process.map(Into::into));
        planner.status.report.checks.push(CheckReport { live, process, passed: message.is_none(), message });
    }
    rollback::start(planner)
}

/// Adds the objection for a failed check, and keeps the log of the first failure.
fn record_failure(planner: &mut Planner<'_>, check: &Check<'_>, how: &str, pod: &Pod) -> StepResult {
    if planner.status.log_tail.is_none() {
        planner.status.log_tail = log_tail::read(planner, check.which.release, pod)?;
    }
    let what = format!("on the migrated copy, {} {how}", check.describe());
    planner.status.report.objections.push(if check.which.is_live {
        let message = format!("{what}, so it would fail during the rollout and after a rollback");
        objection("LiveReleaseFails", &message, false)
    } else {
        let hint = "fix the release or its migration; a rehearsal has no network access, so skip steps that need it when \
             SHPYRD_REHEARSAL is set";
        planner.status.hint = Some(hint.into());
        objection("NewReleaseFails", &what, true)
    });
    Ok(())
}

/// Reads the state of a check from its pod. An instance must become healthy within `timeout` seconds, and stay healthy
/// for as long as a rollout would watch it.
fn judge<'a>(planner: &Planner<'a>, check: &Check<'_>, timeout: i64) -> StepResult<CheckState<'a>> {
    let watch = check.process.map(|name| i64::from(instance(check.which.release, name).1));
    let unhealthy =
        |pod: &'a Pod, how: String| CheckState::Failed(how + &probe_status(planner, pod).unwrap_or_default(), pod);
    Ok(match (job_state::read(planner, &check.job_part(), &check.describe())?, watch) {
        (Run::Exited { exit, .. }, None) if exit.exit_code == 0 => CheckState::Passed(0),
        (Run::Exited { pod, exit }, _) => unhealthy(pod, job_state::describe_exit(exit)),
        (Run::Running { pod, running_for, .. }, None) if running_for > planner.command_timeout() => CheckState::Failed(
            format!("did not finish within {}", format_millis(1000 * planner.command_timeout())),
            pod,
        ),
        (Run::Running { running_for, ready_for: Some(ready_for), .. }, Some(watch)) if ready_for >= watch => {
            CheckState::Passed((running_for - ready_for).max(0))
        }
        (Run::Running { pod, running_for, ready_for: None }, Some(_)) if running_for > timeout => {
            unhealthy(pod, format!("did not pass its health check within {}", format_millis(1000 * timeout)))
        }
        _ => CheckState::Pending,
    })
}

/// A remark with the HTTP status of a failed health check. The rest of the kubelet's Event may quote the app's data.
pub(super) fn probe_status(planner: &Planner<'_>, pod: &Pod) -> Option<String> {
    let own = planner.observed.warnings.iter().filter(|event| event.involved_object.uid == pod.metadata.uid);
    let mut codes = own.filter_map(|event| event.message.as_ref()?.split_once("HTTP probe failed with statuscode: "));
    let code = codes.find_map(|(_, rest)| rest.get(..3)?.parse::<u16>().ok())?;
    Some(format!(" (the health check returned HTTP {code})"))
}
