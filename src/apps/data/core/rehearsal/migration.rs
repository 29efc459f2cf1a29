//! The step `Migrate` of a rehearsal: runs the new release's release command on the copies of the databases.
//!
//! In: the command's Job, and the findings that each copy's server prints to its log afterwards. Out: that Job, and in
//! the report the command's result, the findings and any objections. IO: none.

use bko_apps_core::api::{MigrationReport, RehearsalStep};
use bko_apps_core::render::rehearsal::command;

use super::job_state::{self, Run};
use super::planner::{Planner, RehearsedRelease, StepResult, StepState, is_database, objection};
use super::{app_pods, limits, log_tail, servers};
use crate::rehearsal_agent::Stage;
use crate::rehearsal_report::format_millis;
use crate::{jobs, rehearsal_agent};

const PROGRESS: &str = "running the release command on the database copies";
pub(super) const JOB: &str = "command";
pub(super) const FAILED: &str = "ReleaseCommandFailed";
/// The SQLSTATE of a role that does not exist, among other things.
const UNDEFINED_OBJECT: &str = "42704";
const FAILED_HINT: &str = "fix the release command and try again; the real database is unchanged";
const TIMEOUT_HINT: &str =
    "if the command needs more time, raise rehearsal.timeout (at most 30m); the real database is unchanged";
const ROLES_HINT: &str = "the database copy only has the roles that row security policies name; if the command needs another role, make \
     it check pg_roles first, or deploy with `--rehearse=false`; the real database is unchanged";

/// Creates the release command's Job, unless it exists. Returns false if the release has no such command.
pub(super) fn start(planner: &mut Planner<'_>, gate: Option<Stage>) -> StepResult<bool> {
    let Some(pod) = command(planner.new) else { return Ok(false) };
    let which = RehearsedRelease { is_live: false, release: planner.new };
    app_pods::ensure_variables(planner, which)?;
    app_pods::start(planner, JOB, RehearsalStep::Migrate, which, pod, gate).map(|()| true)
}

/// Waits for the release command and then for the findings of every copy, and records both in the report.
pub(super) fn follow(planner: &mut Planner<'_>) -> StepResult<StepState> {
    // The servers are checked first, so that a command that lost its server is not blamed.
    let servers = servers::all(planner)?;
    if let Some(run) = &planner.status.report.migration {
        // A command that timed out is stopped only now, after an earlier pass has stored its log.
        if let Some(job) = planner.job(JOB).filter(|_| run.exit_code.is_none()) {
            planner.plan.writes.push(jobs::pod::delete(job));
        }
    } else if let waiting @ StepState::Waiting(_) = record_exit(planner)? {
        return Ok(waiting);
    }
    for server in servers.iter().filter(|server| is_database(server.kind)) {
        let found = rehearsal_agent::findings(planner.log(server.pod)?);
        if let Some(copy) = planner.status.report.databases.iter_mut().find(|copy| copy.name == server.name) {
            copy.findings = found.or(copy.findings.take());
        }
    }
    let watched = planner.databases();
    if planner
        .status
        .report
        .databases
        .iter()
        .any(|copy| copy.findings.is_none() && watched.contains(&copy.name.as_str()))
    {
        return Ok(StepState::Waiting("comparing the data before and after the release command".into()));
    }
    judge_findings(planner);
    Ok(StepState::Done)
}

/// Completes the report from the servers' findings: the cause of a failure, the exact duration, and exceeded limits.
fn judge_findings(planner: &mut Planner<'_>) {
    let report = &mut planner.status.report;
    let findings = || report.databases.iter().filter_map(|copy| copy.findings.as_ref());
    let has_hung = report.migration.as_ref().is_some_and(|run| run.exit_code.is_none());
    let cause = findings().find_map(|found| limits::failure_cause(found, has_hung));
    let may_lack_role = findings().filter_map(|found| found.errors.last()).any(|error| error.code == UNDEFINED_OBJECT);
    if may_lack_role && report.objections.first().is_some_and(|failure| failure.reason == FAILED) {
        planner.status.hint = Some(ROLES_HINT.into());
    }
    let watched = findings().map(|found| found.millis).max();
    report.migration.iter_mut().for_each(|run| run.millis = run.millis.max(watched.unwrap_or(0)));
    if let Some((failure, cause)) = report.objections.first_mut().zip(cause) {
        *failure = objection(&failure.reason, &format!("{}; {cause}", failure.message), true);
    }
    // The limits are for a team's own migrations, so an update has them only if the app asks for rehearsals, or if
    // it is a deployer's.
    let spec = &planner.rehearsal.spec;
    if !spec.update || spec.settings.enabled || spec.limited {
        report.objections.extend(limits::objections(&spec.settings, &report.databases, planner.live.is_some()));
    }
}

/// Records the release command's result once it has exited or timed out, with an objection unless it succeeded.
fn record_exit(planner: &mut Planner<'_>) -> StepResult<StepState> {
    let (pod, seconds, exit) = match job_state::read(planner, JOB, "the release command")? {
        Run::Starting(how) => return Ok(StepState::Waiting(how)),
        Run::Running { running_for, .. } if running_for <= planner.command_timeout() => {
            return Ok(StepState::Waiting(PROGRESS.into()));
        }
        Run::Running { pod, running_for, .. } => (pod, running_for, None),
        Run::Exited { pod, exit } => {
            (pod, planner.age(exit.started_at.as_ref()) - planner.age(exit.finished_at.as_ref()), Some(exit))
        }
    };
    let failure = match exit {
        Some(exit) if exit.exit_code == 0 => None,
        Some(exit) => Some((FAILED, job_state::describe_exit(exit), FAILED_HINT)),
        None => {
            let how = format!("did not finish within {}", format_millis(1000 * planner.command_timeout()));
            Some(("ReleaseCommandHangs", how, TIMEOUT_HINT))
        }
    };
    if let Some((reason, how, hint)) = failure {
        planner.status.log_tail = log_tail::read(planner, planner.new, pod)?;
        planner.status.hint = Some(hint.into());
        planner.status.report.objections.push(objection(reason, &format!("the release command {how}"), true));
    }
    // A pod's times are in whole seconds, so this is a lower bound. The servers' findings refine it later.
    let millis = 1000 * (seconds - 1).max(0);
    planner.status.report.migration = Some(MigrationReport { millis, exit_code: exit.map(|exit| exit.exit_code) });
    Ok(StepState::Done)
}
