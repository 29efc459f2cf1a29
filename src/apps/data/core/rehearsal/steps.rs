//! The state machine of a rehearsal, which tries a release on copies of the app's databases.
//!
//! Only a few rehearsals may run at once. Each waits for its turn, and then goes through `Backup`, `Restore`,
//! `Migrate`, `Check` and `Clear`. A failure skips to `Clear`, after which the next rehearsal may start.
//!
//! In: a Rehearsal, the observed objects and the time. Out: the writes of one pass, with the status last. IO: none.

use std::time::Duration;

use bko_apps_core::api::{READY, Rehearsal, RehearsalPhase, RehearsalStep, Release};
use bko_apps_core::config::Config;
use bko_apps_core::validate::RELEASE;
use bko_base::write::Write;
use bko_base::{condition, elapsed, printable};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;

use super::planner::{Log, Observed, Plan, Planner, StepResult, StepState, Stop, fail};
use super::{checks, copies, head_start, isolation, job_state, migration, restart, server_pods, update};
use crate::jobs;
use crate::own;

/// The reasons to stop that never become a hold: nobody wants the release any more, or it cannot run in production.
const ALWAYS_FATAL: [&str; 3] = ["Cancelled", "InvalidSpec", "CannotStart"];

/// Plans the next writes of a rehearsal.
///
/// # Errors
/// A container's log is needed. The caller adds it to [`Observed::logs`], and calls again.
pub fn plan(rehearsal: &Rehearsal, observed: &Observed, config: &Config, now: Timestamp) -> Result<Plan, Log> {
    if rehearsal.phase().has_ended() {
        return Ok(Plan::default());
    }
    let mut new = Release { spec: rehearsal.spec.candidate.clone(), ..Release::default() };
    // The node may not have the image yet, so the pods must wait for their pull secrets.
    new.await_pull_secrets();
    let live = observed.releases.iter().find(|release| Some(release.spec.number) == rehearsal.spec.live);
    let status = rehearsal.status.clone().unwrap_or_default();
    let mut planner = Planner { rehearsal, observed, config, now, new: &new, live, status, plan: Plan::default() };
    let progress = match advance(&mut planner) {
        Ok(progress) => progress,
        Err(Stop::NeedLog(log)) => return Err(log),
        Err(Stop::Fail(mut objection, hint)) => {
            // A deployer may not skip a rehearsal that cannot be carried out, so a person decides.
            objection.fatal &= !rehearsal.spec.limited || ALWAYS_FATAL.contains(&objection.reason.as_str());
            planner.plan = Plan::default();
            planner.status.report.objections.push(objection);
            planner.status.hint = planner.status.hint.take().or(hint);
            planner.enter(RehearsalStep::Clear);
            None
        }
    };
    Ok(finish(planner, progress))
}

/// Runs the current step, and enters the next when it is done. Returns the step's own progress message, if it has one.
fn advance(planner: &mut Planner<'_>) -> StepResult<Option<String>> {
    if planner.status.step == Some(RehearsalStep::Clear) {
        clear(planner);
        return Ok(None);
    } else if planner.rehearsal.is_cancelled() {
        return Err(fail("Cancelled", "the rehearsal was cancelled", None));
    } else if let Some(refusal) = &planner.observed.refusal {
        let hint =
            "run `bko-install cluster init` and `bko-install app create` again to restore the controller's permissions";
        return Err(fail("WriteRefused", refusal, Some(hint)));
    }
    let step = match planner.status.step {
        Some(step) => step,
        None if is_only_hold(planner) => {
            end(planner);
            return Ok(None);
        }
        None if !planner.observed.has_turn => return Ok(None),
        None => {
            planner.enter(RehearsalStep::Backup);
            planner.status.started_at = planner.status_time();
            RehearsalStep::Backup
        }
    };
    isolation::check(planner)?;
    restart::check(planner)?;
    job_state::check_quota(planner)?;
    if planner.age(planner.status.step_since.as_ref()) > planner.step_timeout(step) {
        let limit = elapsed::two_units(Duration::from_secs(planner.step_timeout(step).unsigned_abs()));
        let message = format!("the rehearsal timed out after {limit} in this step: {}", planner.rehearsal.message());
        return Err(fail("DeadlineExceeded", &message, None));
    }
    let state = match step {
        _ if planner.is_update() => update::follow(planner, step)?,
        RehearsalStep::Backup => copies::back_up(planner)?,
        RehearsalStep::Restore => copies::restore(planner)?,
        RehearsalStep::Migrate => migration::follow(planner)?,
        _ => checks::follow(planner)?,
    };
    if let StepState::Waiting(progress) = state {
        head_start::plan(planner, step);
        return Ok(Some(progress));
    }
    let next = begin_next(planner, step)?;
    planner.enter(next);
    Ok(None)
}

/// Whether the rehearsal only lets a person decide about a release that cannot be tried, or has nothing to try.
fn is_only_hold(planner: &Planner<'_>) -> bool {
    let has_trial = planner.is_update() || planner.new.spec.processes.contains_key(RELEASE);
    !planner.rehearsal.spec.objections.is_empty() && (!has_trial || planner.config.backup.url.is_empty())
}

/// Creates the Jobs of the step that follows `finished`, and returns that step.
fn begin_next(planner: &mut Planner<'_>, finished: RehearsalStep) -> StepResult<RehearsalStep> {
    let has_failed = planner.status.report.objections.iter().any(|one| one.fatal);
    Ok(if has_failed || finished == RehearsalStep::Check {
        RehearsalStep::Clear
    } else if finished == RehearsalStep::Backup {
        server_pods::start(planner)?;
        RehearsalStep::Restore
    } else if planner.is_update() {
        update::step_after(planner, finished)
    } else if finished == RehearsalStep::Restore && migration::start(planner, None)? {
        RehearsalStep::Migrate
    } else {
        checks::start(planner)?;
        RehearsalStep::Check
    })
}

/// Whether something that follows the rehearsal needs the capacity of its pods: the real release, the next attempt, or
/// anything in a project with a quota.
fn must_await_pods(planner: &Planner<'_>) -> bool {
    let release_continues = planner.rehearsal.spec.release.is_some() && planner.status.report.objections.is_empty();
    release_continues || restart::is_preempted(planner) || !planner.config.quota.is_empty()
}

/// Deletes the rehearsal's Jobs, Secrets and Volumes, and finishes the rehearsal unless it must wait for its pods to
/// stop. The status is written last, so it is never final after a deletion has failed.
fn clear(planner: &mut Planner<'_>) {
    let (observed, own) = (planner.observed, &planner.rehearsal.metadata);
    if observed.refusal.is_none() {
        let jobs = Vec::from_iter(observed.jobs.iter().filter(|job| planner.owns(&job.metadata)));
        for job in observed.loads.of(own).chain(jobs).filter(|job| job.metadata.deletion_timestamp.is_none()) {
            planner.plan.writes.push(jobs::pod::delete(job));
        }
        for copy in &observed.volumes {
            if planner.owns(&copy.metadata) && copy.metadata.deletion_timestamp.is_none() {
                planner.plan.writes.push(Write::delete(copy));
            }
        }
        for secret in &observed.project.secrets {
            if planner.owns(&secret.metadata) {
                let secret = Secret { metadata: secret.metadata.clone(), ..Secret::default() };
                planner.plan.writes.push(Write::delete(&secret));
            }
        }
    }
    let is_late = planner.age(planner.status.step_since.as_ref()) > planner.step_timeout(RehearsalStep::Clear);
    let is_gone = planner.plan.writes.is_empty() && observed.pods.is_empty();
    let may_end_early = observed.refusal.is_none() && !must_await_pods(planner);
    if is_late || is_gone || may_end_early {
        end(planner);
        restart::requeue(planner);
    }
}

/// Records the end, with the objections that were known from the start.
fn end(planner: &mut Planner<'_>) {
    (planner.status.step, planner.status.step_since, planner.status.ended_at) = (None, None, planner.status_time());
    update::allow_acceptance(planner);
    let spec = &planner.rehearsal.spec;
    planner.status.report.objections.extend_from_slice(&spec.objections);
    // An update has no such flag, and a deployer may not use it.
    planner.status.hint.take_if(|hint| (spec.update || spec.limited) && hint.contains("--rehearse=false"));
}

/// Completes the plan with the phase and the condition `Ready`, and writes the status if it has changed.
fn finish(mut planner: Planner<'_>, progress: Option<String>) -> Plan {
    let (status, generation) = (&mut planner.status, planner.rehearsal.metadata.generation);
    let is_update = planner.rehearsal.spec.update;
    status.report.objections.sort_by_key(|one| !one.fatal);
    let (phase, reason, message) = match (status.step, status.report.objections.as_slice()) {
        (Some(step), _) => {
            (RehearsalPhase::Running, format!("{step:?}"), progress.unwrap_or_else(|| describe(step, is_update)))
        }
        _ if status.ended_at.is_none() => {
            (RehearsalPhase::Pending, "Queued".into(), "waiting for other rehearsals to finish".into())
        }
        (_, []) => (
            RehearsalPhase::Passed,
            "Passed".into(),
            "no problem was found, and the report lists what was not checked".into(),
        ),
        (_, [first, others @ ..]) => {
            let more = if others.is_empty() { String::new() } else { format!(" (and {} more)", others.len()) };
            let phase = if first.fatal { RehearsalPhase::Failed } else { RehearsalPhase::Held };
            (phase, first.reason.clone(), format!("{}{more}", first.message))
        }
    };
    let (has_passed, message) = (phase == RehearsalPhase::Passed, printable::line(&message, 1000));
    condition::set(&mut status.conditions, condition::new(READY, has_passed, &reason, &message, None, planner.now));
    (status.phase, status.observed_generation) = (Some(phase), generation);
    if planner.rehearsal.status.as_ref() != Some(&planner.status) {
        planner.plan.writes.push(own::status(&planner.status));
    }
    // Pods cannot be watched in the whole cluster, so the controller polls.
    let is_young = phase == RehearsalPhase::Running && planner.age(planner.status.step_since.as_ref()) < 60;
    let again = (!phase.has_ended()).then_some(Duration::from_millis(if is_young { 500 } else { 2000 }));
    Plan { again, ..planner.plan }
}

/// The status message of a step that has reported no progress of its own.
fn describe(step: RehearsalStep, is_update: bool) -> String {
    String::from(match step {
        RehearsalStep::Check if is_update => "starting the new images on the copies",
        RehearsalStep::Clear if is_update => "deleting the copies",
        RehearsalStep::Backup => "backing up the databases",
        RehearsalStep::Restore => "starting the temporary servers",
        RehearsalStep::Migrate => "starting the release command",
        RehearsalStep::Check => checks::PROGRESS,
        RehearsalStep::Clear => "deleting the database copies",
    })
}
