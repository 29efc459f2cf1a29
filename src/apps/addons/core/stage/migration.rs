//! The release command on the copies, and what their servers have seen of it.

use bko_apps_core::api::{MigrationReport, RehearsalStep};
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::render::rehearsal::command;

use super::context::{Stage, Step, objection};
use super::runs::{self, Run};
use super::{pods, servers, tail, verdict};
use crate::rehearsal_report::time;
use crate::scratch;

const RUNS: &str = "the release command runs on the copies";
const PART: &str = "command";
const FAILED: &str = "ReleaseCommandFailed";
/// The SQLSTATE of a role that does not exist, among other things.
const UNDEFINED: &str = "42704";
const ROLES: &str = "a copy has only those roles that its policies name, so if the command needs another, let it check \
                     pg_roles first, or deploy with `--rehearse=false`; the real database is unchanged";

/// Returns whether the release has one.
pub(super) fn start(stage: &mut Stage<'_>) -> Step<bool> {
    let Some(pod) = command(stage.new) else { return Ok(false) };
    let (servers, new) = (servers::all(stage)?, (false, stage.new));
    pods::redirect(stage, new, &servers);
    pods::start(stage, (PART, RehearsalStep::Migrate), new, pod, &servers).map(|()| true)
}

/// Returns what it waits for.
pub(super) fn follow(stage: &mut Stage<'_>) -> Step<Option<String>> {
    // First, since the command fails with its server.
    let servers = servers::all(stage)?;
    match &stage.status.report.migration {
        None => {
            if let Some(doing) = await_end(stage)? {
                return Ok(Some(doing));
            }
        }
        // Its last lines are in the status by now.
        Some(MigrationReport { exit_code: None, .. }) => {
            if let Some(job) = stage.job(PART) {
                stage.delete("batch/v1", "Job", &job.metadata);
            }
        }
        Some(_) => {}
    }
    for server in servers.iter().filter(|server| server.kind == AddonKind::Postgres) {
        let found = scratch::findings(stage.log(server.pod)?);
        if let Some(copy) = stage.status.report.databases.iter_mut().find(|copy| copy.name == server.name) {
            copy.findings = found.or(copy.findings.take());
        }
    }
    let report = &mut stage.status.report;
    if report.databases.iter().any(|copy| copy.findings.is_none()) {
        return Ok(Some("the copies are compared with what they were".into()));
    }
    let findings = || report.databases.iter().filter_map(|copy| copy.findings.as_ref());
    let has_hung = report.migration.as_ref().is_some_and(|run| run.exit_code.is_none());
    let cause = findings().find_map(|found| verdict::cause(found, has_hung));
    let may_lack_role = findings().filter_map(|found| found.errors.last()).any(|error| error.code == UNDEFINED);
    if may_lack_role && report.objections.first().is_some_and(|failure| failure.reason == FAILED) {
        stage.status.hint = Some(ROLES.into());
    }
    let watched = findings().map(|found| found.millis).max();
    report.migration.iter_mut().for_each(|run| run.millis = run.millis.max(watched.unwrap_or(0)));
    if let Some((failure, cause)) = report.objections.first_mut().zip(cause) {
        *failure = objection(&failure.reason, &format!("{}; {cause}", failure.message), true);
    }
    report.objections.extend(verdict::beyond(&stage.rehearsal.spec.settings, &report.databases));
    Ok(None)
}

/// Notes how the command has ended, or that it is to be stopped. Until then, returns what it does.
fn await_end(stage: &mut Stage<'_>) -> Step<Option<String>> {
    let (pod, seconds, exit) = match runs::look(stage, PART, "the release command")? {
        Run::Starting(how) => return Ok(Some(how)),
        Run::Running { running_for, .. } if running_for <= stage.timeout() => return Ok(Some(RUNS.into())),
        Run::Running { pod, running_for, .. } => (pod, running_for, None),
        Run::Ended { pod, exit } => {
            (pod, stage.age(exit.started_at.as_ref()) - stage.age(exit.finished_at.as_ref()), Some(exit))
        }
    };
    let failure = match exit {
        Some(exit) if exit.exit_code == 0 => None,
        Some(exit) => Some((FAILED, runs::ending(exit), "mend it, and try again; the real database is unchanged")),
        None => {
            let how = format!("did not end within {}", time(1000 * stage.timeout()));
            Some((
                "ReleaseCommandHangs",
                how,
                "if it needs longer, raise rehearsal.timeout, up to the 30m that a real one has; the real database is unchanged",
            ))
        }
    };
    if let Some((reason, how, hint)) = failure {
        (stage.status.log_tail, stage.status.hint) = (tail::of(stage, stage.new, pod)?, Some(hint.into()));
        stage.status.report.objections.push(objection(reason, &format!("the release command {how}"), true));
    }
    // A pod's times are in whole seconds, so it may have been one less. The servers may know better.
    let millis = 1000 * (seconds - 1).max(0);
    stage.status.report.migration = Some(MigrationReport { millis, exit_code: exit.map(|exit| exit.exit_code) });
    Ok(None)
}
