//! The last check of a rehearsal: whether the live release's own release command still works on the migrated copies.
//!
//! A rollback begins with that command. Many tools refuse a schema that they do not know, however harmless the
//! migration, so a failure is reported but never holds the release. This check runs last, since it may change the
//! copies.
//!
//! In: the results of the other checks, and this check's Job. Out: that Job, and one more check in the report. IO:
//! none.

use bko_apps_core::api::{CheckReport, RehearsalStep, Release};
use bko_apps_core::render::rehearsal::command;
use bko_apps_core::validate::RELEASE;

use super::isolation::NOT_ISOLATED;
use super::job_state::{self, Run};
use super::planner::{Planner, RehearsedRelease, StepResult, StepState, Stop};
use super::{app_pods, copies, servers};
use crate::rehearsal_report::is_rollback;

const PROGRESS: &str = "testing a rollback: running the live release's release command on the database copies";
/// The start of the message for a command that has neither succeeded nor failed.
const NO_RESULT: &str = "no result";
const JOB: &str = "live-release";
/// How long the check waits after creating its Job. A command that has nothing to migrate is quick.
const TIMEOUT_SECONDS: i64 = 60;

/// Starts the live release's command, if all other checks have passed and the new release has a different migration.
pub(super) fn start(planner: &mut Planner<'_>) -> StepResult<StepState> {
    let report = &planner.status.report;
    let all_passed = report.checks.iter().any(|check| check.live) && report.checks.iter().all(|check| check.passed);
    let differs = |live: &&Release| report.migration.is_some() && !copies::have_same_migration(live, planner.new);
    let Some(live) = planner.live.filter(|_| all_passed).filter(differs) else { return Ok(StepState::Done) };
    let Some(pod) = command(live) else { return Ok(StepState::Done) };
    let which = RehearsedRelease { is_live: true, release: live };
    app_pods::start(planner, JOB, RehearsalStep::Check, which, pod, None)?;
    let (process, message) = (Some(RELEASE.into()), Some(format!("{NO_RESULT} yet")));
    planner.status.report.checks.push(CheckReport { live: true, process, passed: false, message });
    Ok(StepState::Waiting(PROGRESS.into()))
}

/// Records the command's result once there is one. Only a lack of isolation fails the rehearsal here.
pub(super) fn follow(planner: &mut Planner<'_>) -> StepResult<StepState> {
    let age = planner.age(planner.job(JOB).and_then(|job| job.metadata.creation_timestamp.as_ref()));
    let message = match servers::all(planner).and_then(|_| job_state::read(planner, JOB, "the release command")) {
        Ok(Run::Exited { exit, .. }) => (exit.exit_code != 0).then(|| job_state::describe_exit(exit)),
        Ok(_) if age <= TIMEOUT_SECONDS => return Ok(StepState::Waiting(PROGRESS.into())),
        Ok(_) => Some(format!("{NO_RESULT} after {TIMEOUT_SECONDS}s")),
        Err(Stop::Fail(why, _)) if why.reason != NOT_ISOLATED => Some(format!("{NO_RESULT}: {}", why.message)),
        Err(stop) => return Err(stop),
    };
    if let Some(check) = planner.status.report.checks.iter_mut().find(|check| is_rollback(check)) {
        (check.passed, check.message) = (message.is_none(), message);
    }
    Ok(StepState::Done)
}
