//! The order of a rehearsal's steps, and its end.

use std::time::Duration;

use bko_apps_core::api::{READY, Rehearsal, RehearsalPhase, RehearsalStep, Release};
use bko_apps_core::config::Config;
use bko_base::{condition, elapsed, printable};
use jiff::Timestamp;
use serde_json::json;

use super::context::{Log, Observed, Plan, Stage, Step, Stop, fail};
use super::{checks, copies, isolation, migration, runs, servers};
use crate::pass::Write;

/// The next writes.
///
/// # Errors
/// The log that must be among [`Observed::logs`] first.
pub fn plan(rehearsal: &Rehearsal, observed: &Observed, config: &Config, now: Timestamp) -> Result<Plan, Log> {
    if rehearsal.phase().has_ended() {
        return Ok(Plan::default());
    }
    let mut new = Release { spec: rehearsal.spec.candidate.clone(), ..Release::default() };
    // Its pods may be the app's first on their node.
    new.await_pull_secrets();
    let live = observed.releases.iter().find(|release| Some(release.spec.number) == rehearsal.spec.live);
    let status = rehearsal.status.clone().unwrap_or_default();
    let mut stage = Stage { rehearsal, observed, config, now, new: &new, live, status, plan: Plan::default() };
    let doing = match advance(&mut stage) {
        Ok(doing) => doing,
        Err(Stop::Ask(log)) => return Err(log),
        Err(Stop::Fail(objection, hint)) => {
            stage.plan = Plan::default();
            stage.status.report.objections.push(objection);
            stage.status.hint = stage.status.hint.take().or(hint);
            stage.enter(RehearsalStep::Clear);
            None
        }
    };
    Ok(finish(stage, doing))
}

/// Returns what it waits for, if that says more than the name of its step.
fn advance(stage: &mut Stage<'_>) -> Step<Option<String>> {
    if stage.status.step == Some(RehearsalStep::Clear) {
        clear(stage);
        return Ok(None);
    } else if stage.rehearsal.is_cancelled() {
        return Err(fail("Cancelled", "it was cancelled", None));
    } else if let Some(refusal) = &stage.observed.refusal {
        let hint = "`bko-install cluster init` and `bko-install app create` restore the controller's rights";
        return Err(fail("WriteRefused", refusal, Some(hint)));
    }
    let step = match stage.status.step {
        Some(step) => step,
        None if !stage.observed.has_turn => return Ok(None),
        None => {
            stage.enter(RehearsalStep::Backup);
            stage.status.started_at = stage.time();
            RehearsalStep::Backup
        }
    };
    isolation::check(stage)?;
    runs::give_way(stage)?;
    if stage.age(stage.status.step_since.as_ref()) > stage.limit(step) {
        let limit = elapsed::two_units(Duration::from_secs(stage.limit(step).unsigned_abs()));
        let message = format!("one step has taken more than {limit}: {}", stage.rehearsal.message());
        return Err(fail("DeadlineExceeded", &message, None));
    }
    let doing = match step {
        RehearsalStep::Backup => copies::back_up(stage)?,
        RehearsalStep::Restore => copies::restore(stage)?,
        RehearsalStep::Migrate => migration::follow(stage)?,
        _ => checks::follow(stage)?,
    };
    if doing.is_none() {
        let next = begin_next(stage, step)?;
        stage.enter(next);
    }
    Ok(doing)
}

/// Makes the Jobs of the step after one that is over, and returns that step.
fn begin_next(stage: &mut Stage<'_>, over: RehearsalStep) -> Step<RehearsalStep> {
    let has_failed = stage.status.report.objections.iter().any(|one| one.fatal);
    Ok(if has_failed || over == RehearsalStep::Check {
        RehearsalStep::Clear
    } else if over == RehearsalStep::Backup {
        servers::start(stage)?;
        RehearsalStep::Restore
    } else if over == RehearsalStep::Restore && migration::start(stage)? {
        RehearsalStep::Migrate
    } else {
        checks::start(stage)?;
        RehearsalStep::Check
    })
}

/// The verdict waits for the pods, since the release may need their room.
fn clear(stage: &mut Stage<'_>) {
    let (observed, own) = (stage.observed, &stage.rehearsal.metadata);
    if observed.refusal.is_none() {
        let jobs = Vec::from_iter(observed.jobs.iter().filter(|job| stage.owns(&job.metadata)));
        for job in observed.loads.of(own).chain(jobs).filter(|job| job.metadata.deletion_timestamp.is_none()) {
            stage.delete("batch/v1", "Job", &job.metadata);
        }
        for secret in &observed.project.secrets {
            if stage.owns(&secret.metadata) {
                stage.delete("v1", "Secret", &secret.metadata);
            }
        }
    }
    let is_late = stage.age(stage.status.step_since.as_ref()) > stage.limit(RehearsalStep::Clear);
    if is_late || (stage.plan.writes.is_empty() && observed.pods.is_empty()) {
        (stage.status.step, stage.status.step_since, stage.status.ended_at) = (None, None, stage.time());
    }
}

/// Writes the status, if it has changed.
fn finish(mut stage: Stage<'_>, doing: Option<String>) -> Plan {
    let (status, generation) = (&mut stage.status, stage.rehearsal.metadata.generation);
    status.report.objections.sort_by_key(|one| !one.fatal);
    let (phase, reason, message) = match (status.step, status.report.objections.as_slice()) {
        (Some(step), _) => (RehearsalPhase::Running, format!("{step:?}"), doing.unwrap_or_else(|| words(step).into())),
        _ if status.ended_at.is_none() => {
            (RehearsalPhase::Pending, "Queued".into(), "it waits for other rehearsals".into())
        }
        (_, []) => (RehearsalPhase::Passed, "Passed".into(), "it has found nothing beyond the limits".into()),
        (_, [first, others @ ..]) => {
            let more = if others.is_empty() { String::new() } else { format!(" (and {} more)", others.len()) };
            let phase = if first.fatal { RehearsalPhase::Failed } else { RehearsalPhase::Held };
            (phase, first.reason.clone(), format!("{}{more}", first.message))
        }
    };
    let (has_passed, message) = (phase == RehearsalPhase::Passed, printable::line(&message, 1000));
    condition::set(&mut status.conditions, condition::new(READY, has_passed, &reason, &message, None, stage.now));
    (status.phase, status.observed_generation) = (Some(phase), generation);
    if stage.rehearsal.status.as_ref() != Some(&stage.status) {
        stage.plan.writes.push(Write::Status(json!(stage.status)));
    }
    // Pods cannot be watched in the whole cluster.
    let is_young = phase == RehearsalPhase::Running && stage.age(stage.status.step_since.as_ref()) < 60;
    let again = (!phase.has_ended()).then_some(Duration::from_millis(if is_young { 500 } else { 2000 }));
    Plan { again, ..stage.plan }
}

fn words(step: RehearsalStep) -> &'static str {
    match step {
        RehearsalStep::Backup => "the databases are backed up",
        RehearsalStep::Restore => "the scratch servers start",
        RehearsalStep::Migrate => "the release command starts",
        RehearsalStep::Check => checks::RUN,
        RehearsalStep::Clear => "the copies are deleted",
    }
}
