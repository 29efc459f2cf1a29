//! The release command of the live release on the migrated copies, since a rollback begins with it.
//!
//! Many tools refuse a schema that they do not know, however harmless its migration. So this is never an objection. It
//! comes after the checks, since it may change the copies.

use bko_apps_core::api::{CheckReport, RehearsalStep, Release};
use bko_apps_core::render::rehearsal::command;
use bko_apps_core::validate::RELEASE;

use super::context::{Stage, Step, Stop};
use super::runs::{self, Run};
use super::{copies, pods, servers};
use crate::rehearsal_report::{NO_RESULT, is_rollback};

const RUNS: &str = "the release command of the live release runs on the copies, as in a rollback";
const PART: &str = "live-release";
/// From the making of its Job. A command that has nothing to migrate is quick.
const SECONDS: i64 = 60;

/// Returns what it waits for, if there is something to learn.
pub(super) fn start(stage: &mut Stage<'_>) -> Step<Option<String>> {
    let report = &stage.status.report;
    let is_well = report.checks.iter().any(|check| check.live) && report.checks.iter().all(|check| check.passed);
    let is_other = |live: &&Release| report.migration.is_some() && !copies::migrate_alike(live, stage.new);
    let Some(live) = stage.live.filter(|_| is_well).filter(is_other) else { return Ok(None) };
    let Some(pod) = command(live) else { return Ok(None) };
    let servers = servers::all(stage)?;
    pods::start(stage, (PART, RehearsalStep::Check), (true, live), pod, &servers)?;
    let (process, message) = (Some(RELEASE.into()), Some(format!("{NO_RESULT} yet")));
    stage.status.report.checks.push(CheckReport { live: true, process, passed: false, message });
    Ok(Some(RUNS.into()))
}

/// Returns what it waits for. Of all that can befall its pod, only a way out of it fails the rehearsal.
pub(super) fn follow(stage: &mut Stage<'_>) -> Step<Option<String>> {
    let age = stage.age(stage.job(PART).and_then(|job| job.metadata.creation_timestamp.as_ref()));
    let message = match servers::all(stage).and_then(|_| runs::look(stage, PART, "the command")) {
        Ok(Run::Ended { exit, .. }) => (exit.exit_code != 0).then(|| format!("it {}", runs::ending(exit))),
        Ok(_) if age <= SECONDS => return Ok(Some(RUNS.into())),
        Ok(_) => Some(format!("{NO_RESULT} after {SECONDS}s")),
        Err(Stop::Fail(why, _)) if why.reason != runs::NOT_ISOLATED => Some(format!("{NO_RESULT}: {}", why.message)),
        Err(stop) => return Err(stop),
    };
    if let Some(check) = stage.status.report.checks.iter_mut().find(|check| is_rollback(check)) {
        (check.passed, check.message) = (message.is_none(), message);
    }
    Ok(None)
}
