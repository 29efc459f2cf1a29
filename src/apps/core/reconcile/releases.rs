//! The Releases follow the App's status: their phases, their Secrets, and which are kept.

use bko_workload::job;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::cancel::CANCELLED;
use super::context::{OBSTACLE_TIMEOUT, POLL_INTERVAL, Pass, Step, owns};
use super::environment::Environment;
use super::{Write, new_images, process_secrets, rehearsals, safeguards, status};
use crate::api::{Reason, Release, ReleasePhase, RollbackAnswer};
use crate::validate::{Problem, RELEASE};

/// Ended Jobs are kept for their logs: those of so many releases, and of so many builds.
pub(super) const JOBS: u32 = 3;
/// The most releases that are kept for the restore points of a deployer's releases.
const MOST_KEPT_FOR_UNDO: usize = 200;

/// Notes a release that the status does not know yet, and returns it. That cancels the one that rolls.
pub(super) fn count<'a>(pass: &mut Pass<'a>) -> Option<&'a Release> {
    let release = pass.releases.last().copied().filter(|last| Some(last.spec.number) > pass.status.latest_release)?;
    let new = &release.spec;
    pass.status.latest_release = Some(new.number);
    pass.status.pending_images.clear();
    if new.reason == Reason::Rollback {
        pass.status.rollback = Some(RollbackAnswer { request: new.basis.rollback.clone(), refusal: None });
    }
    if let Some(flag) = rehearsals::answered(release) {
        pass.status.observed_rehearse = Some(flag);
    }
    // A rehearsal, a backup or a release command can take long, and the cancelled release must not stay half rolled.
    let is_slow = new.processes.contains_key(RELEASE)
        || rehearsals::is_needed(release)
        || safeguards::apply(pass, new, &release.metadata)
        || new_images::at_risk(pass, release).is_some();
    if pass.status.rolling_since.take().is_some() && is_slow {
        let live = pass.status.live_release;
        status::set_target(&mut pass.status, live);
    }
    Some(release)
}

fn phase(pass: &Pass<'_>, release: &Release) -> (ReleasePhase, Option<String>) {
    let (status, number, now) = (&pass.status, Some(release.spec.number), release.phase());
    let failure = status.failure.as_ref().filter(|failure| Some(failure.release) == number);
    match failure {
        _ if now == ReleasePhase::Live && number < status.live_release => (ReleasePhase::Superseded, None),
        _ if !now.is_under_way() => (now, None),
        _ if number == status.live_release => (ReleasePhase::Live, None),
        Some(failure) if failure.reason == CANCELLED => (ReleasePhase::Superseded, Some(failure.message.clone())),
        Some(failure) if failure.returned => (ReleasePhase::RolledBack, Some(failure.message.clone())),
        Some(failure) => (ReleasePhase::Failed, Some(failure.message.clone())),
        None if number < status.latest_release => {
            (ReleasePhase::Superseded, Some("cancelled by a newer release".into()))
        }
        None if number == status.target_release => (ReleasePhase::RollingOut, None),
        None if number == status.started_release && now == ReleasePhase::Pending => (ReleasePhase::Phase, None),
        None => (now, None),
    }
}

/// Writes the phases that the App's status implies, the oldest first, so that no two are ever `Live`.
/// Returns whether all were up to date. `RollingOut` is left to [`tell_rolling`].
pub(super) fn tell(pass: &mut Pass<'_>) -> bool {
    let before = pass.plan.writes.len();
    for release in pass.releases.clone() {
        tell_if(pass, release, |phase| phase != ReleasePhase::RollingOut);
    }
    pass.plan.writes.len() == before
}

/// No decision waits for this phase, so the workloads do not either.
pub(super) fn tell_rolling(pass: &mut Pass<'_>) {
    if let Some(release) = pass.release(pass.status.target_release) {
        tell_if(pass, release, |phase| phase == ReleasePhase::RollingOut);
    }
}

fn tell_if(pass: &mut Pass<'_>, release: &Release, is_due: fn(ReleasePhase) -> bool) {
    let (phase, cause) = phase(pass, release);
    if phase == release.phase() || !is_due(phase) {
        return;
    }
    let mut status = release.status.clone().unwrap_or_default();
    let failure = pass.status.failure.as_ref().filter(|failure| failure.release == release.spec.number);
    let (is_live, word) = (phase == ReleasePhase::Live, format!("{phase:?}"));
    let reason = failure.map_or(&word, |failure| &failure.reason);
    status.conditions =
        status::ready(&status.conditions, is_live, reason, cause.as_deref().unwrap_or_default(), pass.now);
    status.live_at = status.live_at.or(is_live.then_some(Time(pass.now)));
    status.log_tail = failure.and_then(|failure| failure.log_tail.clone());
    status.hint = failure.and_then(|failure| failure.hint.clone());
    (status.phase, status.cause, status.observed_generation) = (Some(phase), cause, release.metadata.generation);
    pass.write(Write::status(&Release { status: Some(status), ..release.clone() }));
}

/// Whether the Secrets of a release and of its processes are there, and hold what the release says.
pub(super) fn has_secret(pass: &Pass<'_>, release: &Release) -> bool {
    has_environment(pass, release) && process_secrets::exist(pass, &release.spec)
}

fn has_environment(pass: &Pass<'_>, release: &Release) -> bool {
    let secret = pass.secret(&release.spec.env_secret).filter(|secret| owns(&release.metadata, &secret.metadata));
    secret.is_some_and(|secret| Environment::of(secret).hash(pass) == release.spec.env_hash)
}

pub(super) fn lost_secret(release: &Release) -> Problem {
    let (name, number) = (&release.spec.env_secret, release.spec.number);
    let message =
        format!("Secret \"{name}\" was deleted, so no new instance of v{number} can start: run `app redeploy`");
    Problem::new("SecretMissing", message)
}

/// Makes the Secrets of the releases that run or are about to. Tells if that of the live one cannot be made again.
pub(super) fn keep_secrets(pass: &mut Pass<'_>) -> Option<Problem> {
    let (live, target) = (pass.status.live_release, pass.status.target_release);
    let coming = pass.coming_release().map(|release| release.spec.number);
    let mut lost = None;
    for release in pass.releases.clone() {
        let number = Some(release.spec.number);
        if ![live, target, coming].contains(&number) || has_secret(pass, release) {
            continue;
        }
        let Some(environment) = Environment::find(pass, &release.spec.env_hash) else {
            lost = lost.or((number == live).then(|| lost_secret(release)));
            continue;
        };
        process_secrets::keep(pass, &release.spec, &environment);
        if has_environment(pass, release) {
            continue;
        }
        if let Some(other) = pass.secret(&release.spec.env_secret) {
            pass.delete(other);
        }
        pass.write(Write::create(&environment.secret(release)));
    }
    lost
}

/// Deletes the oldest releases, with what they own, and the Jobs of all but the newest.
pub(super) fn prune(pass: &mut Pass<'_>) -> Step {
    let (running, latest) =
        ([pass.status.live_release, pass.status.target_release], pass.status.latest_release.unwrap_or(0));
    let oldest_needed = safeguards::oldest_needed(pass);
    for (newer, release) in pass.releases.clone().into_iter().rev().enumerate() {
        let job = pass.job_of(&release.metadata);
        let unended = job.filter(|job| job::end(job).is_none());
        if let Some(job) = unended.filter(|_| !release.phase().is_under_way()) {
            let mut conditions = release.status.iter().flat_map(|status| &status.conditions);
            if conditions.any(|ready| ready.reason == CANCELLED) { stop(pass, job) } else { give_up(pass, job)? }
        }
        if release.phase().is_under_way() || unended.is_some() {
            continue;
        }
        let is_needed = newer < MOST_KEPT_FOR_UNDO && oldest_needed.is_some_and(|oldest| release.spec.number >= oldest);
        if newer >= pass.config.keep.max(1)
            && !is_needed
            && !running.contains(&Some(release.spec.number))
            && release.phase() != ReleasePhase::Live
        {
            pass.delete(release);
        } else if let Some(job) = job.filter(|_| release.spec.number + JOBS <= latest) {
            pass.delete(job);
        }
    }
    process_secrets::prune(pass)
}

/// Deletes the release command of a release that is over, unless it has started. It would hold back the next release,
/// or run late, when its obstacle has passed.
fn give_up(pass: &mut Pass<'_>, job: &Job) -> Step {
    let pods = job::pods(job, pass.pods()?);
    let is_stuck = pods.is_empty() || job::obstacle(&pods).is_some();
    if is_stuck && pass.age(job.metadata.creation_timestamp.as_ref()) >= OBSTACLE_TIMEOUT {
        pass.delete(job);
    }
    pass.again(5 * POLL_INTERVAL);
    Ok(())
}

/// Ends the release command of a cancelled release. One that runs is given a deadline and is not deleted: its Job then
/// holds back the next release command until this one's pod has ended.
fn stop(pass: &mut Pass<'_>, job: &Job) {
    let Some(spec) = &job.spec else { return };
    if spec.suspend == Some(true) {
        pass.delete(job);
    } else if spec.active_deadline_seconds != Some(1) {
        let mut stopped = job.clone();
        stopped.spec.get_or_insert_default().active_deadline_seconds = Some(1);
        pass.write(Write::update(&stopped));
    }
}
