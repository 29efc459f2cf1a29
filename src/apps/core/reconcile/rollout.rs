//! The latest release on its way: release command, rollout, and then live or back.

mod closed_port;
mod container;
mod failure;
mod finding;
mod health;
pub(crate) mod hints;
mod instance;
mod probe;
mod rehearsal;
mod room;
mod stack;
mod watch;

use bko_base::condition;
use bko_workload::job;
use failure::fail;
pub(super) use failure::record;
use finding::{Finding, Health, LATE};
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde_json::Value;

use super::cancel::{self, CANCELLED};
use super::context::{OBSTACLE_TIMEOUT, POLL_INTERVAL, Pass, State, Step, Stop, label};
use super::environment::Environment;
use super::{Write, addon_sleep, held_release, order, prestart, releases, restore_points, status, updates, volumes};
use crate::api::{AppPhase, Prestart, READY, ReadySubject, Release, RolloutFailure, label};
use crate::render;
use crate::validate::order::is_stack;
use crate::validate::{Problem, RELEASE};

/// Takes the next decision, if the Releases show the last one. Returns the state of what runs.
pub(super) fn advance(pass: &mut Pass<'_>, workloads: &[Value], are_releases_current: bool) -> Step<State> {
    let health = health::judge(pass, workloads)?;
    let (live, latest) = (pass.status.live_release, pass.status.latest_release);
    let failure = pass.status.failure.clone().filter(|failure| Some(failure.release) == latest);
    let coming =
        pass.release(latest).filter(|release| release.phase().is_under_way() && latest != live && failure.is_none());
    match coming {
        _ if !are_releases_current => Ok(between(pass, failure.as_ref())),
        Some(release) if cancel::names_release(pass, release.spec.number) => {
            let problem = Problem::new(CANCELLED, "the release was cancelled");
            fail(pass, release, Finding { problem, hint: None, pod: None })
        }
        Some(release) if held_release::is_blocked(pass, latest) => Ok(preparing(release.spec.number)),
        Some(release) if pass.status.target_release == latest => roll(pass, release, health, workloads),
        Some(release) => prepare(pass, release, health, workloads),
        // The latest release was deleted on its way.
        None if failure.is_none() && pass.status.target_release != live && pass.release(latest).is_none() => {
            pass.status.rolling_since = None;
            status::set_target(&mut pass.status, live);
            Err(Stop::Commit)
        }
        None => Ok(at_rest(pass, health, failure)),
    }
}

/// The state of a release that exists, and has not changed anything yet.
pub(super) fn preparing(number: u32) -> State {
    State::new(AppPhase::Deploying, "Deploying", format!("v{number} is about to start"))
}

fn releasing(message: String) -> State {
    State::new(AppPhase::Releasing, "Releasing", message)
}

fn command_runs(number: u32) -> State {
    let subject = ReadySubject { release: Some(number), ..ReadySubject::default() };
    releasing(format!("the release command of v{number} runs")).about(subject)
}

fn ending(failure: &RolloutFailure) -> &'static str {
    if failure.reason == CANCELLED { "was cancelled" } else { "has failed" }
}

/// The state for the moment in which the Releases catch up with a decision.
fn between(pass: &Pass<'_>, failure: Option<&RolloutFailure>) -> State {
    let (status, number) = (&pass.status, pass.status.latest_release.unwrap_or(0));
    let what = match (failure, Some(number)) {
        (Some(failure), _) => ending(failure),
        (_, latest) if latest == status.live_release => "is live",
        (_, latest) if latest == status.target_release => "is rolling out",
        (_, latest) if latest == status.started_release => {
            return command_runs(number);
        }
        _ => return preparing(number),
    };
    State::new(AppPhase::Deploying, "Deploying", format!("v{number} {what}"))
}

fn prepare(pass: &mut Pass<'_>, release: &Release, health: Health<'_>, workloads: &[Value]) -> Step<State> {
    let number = release.spec.number;
    if !releases::has_secret(pass, release) {
        if Environment::find(pass, &release.spec.env_hash).is_none() {
            return fail(pass, release, releases::lost_secret(release).into());
        }
        return Ok(preparing(number));
    }
    if let Some(state) = volumes::awaited(pass, &release.spec.processes, &format!("v{number}")) {
        return Ok(state);
    }
    if let Some(state) = rehearsal::awaited(pass, release)? {
        return Ok(state);
    }
    let unstarted = Some(release).filter(|_| pass.status.started_release != Some(number));
    if let Some(state) = addon_sleep::awaited(pass, unstarted)? {
        return Ok(state);
    }
    if let Some(state) = updates::before_backup(pass, release)? {
        return Ok(state);
    }
    if let Some(obstacle) = unstarted.and_then(|release| restore_points::before_new_images(pass, release))
        && let Some(message) = hold_back(pass, release, obstacle)?
    {
        pass.again(POLL_INTERVAL);
        // In the phase `Releasing`, a backup that stops the writers of its volume would wait for this release.
        return Ok(State::new(AppPhase::Pending, "WaitingForBackup", message));
    }
    if let Some(state) = start_services(pass, release, health, workloads)? {
        return Ok(state);
    }
    // In a restore drill, the command could migrate an external database that production uses.
    if release.spec.processes.contains_key(RELEASE)
        && !pass.config.drill
        && let Some(state) = release_command(pass, release)?
    {
        pass.again(POLL_INTERVAL);
        return Ok(state);
    }
    status::set_target(&mut pass.status, Some(number));
    (pass.status.rolling_since, pass.status.prestart) = (Some(Time(pass.now)), None);
    Err(Stop::Commit)
}

/// Gives a stack its names, and starts the services of its release command. Returns a state until they are ready.
fn start_services(
    pass: &mut Pass<'_>,
    release: &Release,
    health: Health<'_>,
    workloads: &[Value],
) -> Step<Option<State>> {
    let (number, processes) = (release.spec.number, &release.spec.processes);
    let is_due = processes.contains_key(RELEASE) && !pass.config.drill && pass.status.started_release != Some(number);
    if !is_due || !is_stack(processes) {
        return Ok(None);
    }
    if prestart::release(pass).is_none() {
        pass.status.prestart = Some(Prestart { release: number, since: Time(pass.now) });
        pass.status.epoch += 1;
        return Err(Stop::Commit);
    }
    let waited = pass.age(pass.status.prestart.as_ref().map(|prestart| &prestart.since));
    let limit = order::deadline(pass, workloads, release);
    match health {
        Health::Complete => Ok(None),
        Health::Failing(failing) => fail(pass, release, failing),
        Health::Waiting(why) if waited >= limit => {
            let late = format!("the services of the release command did not start within {limit} s");
            let problem = Problem::new(LATE, format!("{late}: {}", why.problem.message));
            fail(pass, release, Finding { problem, ..why })
        }
        Health::Waiting(why) => {
            pass.again(POLL_INTERVAL);
            Ok(Some(why.state("Deploying", &format!("the release command of v{number} is waiting for its services"))))
        }
    }
}

fn is_suspended(job: &Job) -> bool {
    job.spec.as_ref().is_some_and(|spec| spec.suspend == Some(true))
}

fn hold_back(pass: &mut Pass<'_>, release: &Release, obstacle: restore_points::Obstacle) -> Step<Option<String>> {
    match obstacle {
        restore_points::Obstacle::Waiting(message) => Ok(Some(message)),
        restore_points::Obstacle::Failed(problem) => fail(pass, release, problem.into()),
    }
}

/// Runs it once: its Job is made suspended, and only the one that the status records is resumed.
/// Returns what it does, unless it has succeeded.
fn release_command(pass: &mut Pass<'_>, release: &Release) -> Step<Option<State>> {
    let number = release.spec.number;
    let failed = |how: String| Problem::new("ReleaseCommandFailed", format!("the release command {how}"));
    let is_started = pass.status.started_release == Some(number);
    let is_recorded = |job: &&Job| !is_started || job.metadata.uid == pass.status.started_job;
    let Some(job) = pass.job_of(&release.metadata).filter(is_recorded) else {
        if is_started {
            return fail(pass, release, failed("lost its Job, and is not retried automatically".into()).into());
        }
        // Migrations are neither cut short nor run side by side.
        let mut others = pass.observed.jobs.iter().filter(|job| label(&job.metadata, label::PROCESS) == Some(RELEASE));
        if let Some(other) = others.find(|job| job::end(job).is_none()) {
            let earlier = label(&other.metadata, label::RELEASE).unwrap_or_default();
            return Ok(Some(releasing(format!(
                "v{number} is waiting for the release command of v{earlier} to finish"
            ))));
        }
        if let Some(obstacle) = restore_points::awaited(pass, release) {
            return Ok(hold_back(pass, release, obstacle)?.map(releasing));
        }
        let mut new = super::priorities::job(pass, render::release_job(release, pass.config));
        volumes::colocate(pass, new.spec.as_mut().and_then(|spec| spec.template.spec.as_mut()), release, RELEASE);
        pass.write(Write::create(&new));
        return Ok(Some(command_runs(number)));
    };
    if !is_started {
        (pass.status.started_release, pass.status.started_job) = (Some(number), job.metadata.uid.clone());
        return Err(Stop::Commit);
    }
    let end = job::end(job);
    if end.is_none() && is_suspended(job) {
        if let Some(obstacle) = restore_points::record(pass, release) {
            return Ok(hold_back(pass, release, obstacle)?.map(releasing));
        }
        let mut resumed = job.clone();
        resumed.spec.get_or_insert_default().suspend = Some(false);
        pass.write(Write::update(&resumed));
        return Ok(Some(command_runs(number)));
    }
    if end.as_ref().is_some_and(|end| end.failure.is_none()) {
        return Ok(None);
    }
    if pass.has_succeeded(job, RELEASE)? {
        return Ok(None);
    }
    let pods = job::pods(job, pass.pods()?);
    pass.look_briskly(&pods, job.metadata.creation_timestamp.as_ref());
    if let Some(job::End { failure: Some(failure), has_timed_out, .. }) = end {
        let exit = job::last_exit(&pods, RELEASE).filter(|_| !has_timed_out);
        let how = exit.map_or(format!("failed: {failure}"), |exit| format!("exited with code {}", exit.exit_code));
        let pod = pods.first().copied();
        let quote = |text: &str| super::masking::clean(pass, release, text).unwrap_or_default();
        let finding = match pod.and_then(|pod| instance::cut_short(pod, RELEASE, &quote)) {
            Some(cut) => Finding { problem: failed(format!("failed: {}", cut.problem.message)), ..cut },
            None => Finding { problem: failed(how), hint: None, pod },
        };
        return fail(pass, release, finding);
    }
    let waited = pass.age(job.status.as_ref().and_then(|status| status.start_time.as_ref()));
    if pods.is_empty() && waited > 3 * OBSTACLE_TIMEOUT {
        let problem = failed("could not create a pod: check the Events of its Job and the project's quota".into());
        return fail(pass, release, problem.into());
    }
    unstarted(pass, release, &pods)
}

/// What a release command does that has not ended. It fails if its pod cannot start.
fn unstarted<'a>(pass: &mut Pass<'a>, release: &Release, pods: &[&'a Pod]) -> Step<Option<State>> {
    let number = release.spec.number;
    // The phase of a pod may follow the end of its container.
    let is_pending =
        pods.iter().all(|pod| bko_workload::pod::phase(pod) == "Pending" && container::last_exit(pod).is_none());
    match pods.first().filter(|_| is_pending).map(|pod| instance::judge(pass, pod, RELEASE)).transpose()? {
        Some(Health::Failing(finding)) => fail(pass, release, finding),
        Some(Health::Waiting(why)) if why.is_trouble() => {
            let state = releasing(format!("v{number} waits: {}", why.problem.message));
            Ok(Some(state.about(ReadySubject { release: Some(number), ..why.subject() })))
        }
        _ => Ok(Some(command_runs(number))),
    }
}

fn roll(pass: &mut Pass<'_>, release: &Release, health: Health<'_>, workloads: &[Value]) -> Step<State> {
    let (number, limit) = (release.spec.number, order::deadline(pass, workloads, release));
    match health {
        Health::Complete => {
            updates::admit_clients(pass, release)?;
            (pass.status.live_release, pass.status.rolling_since) = (Some(number), None);
            pass.status.live_at = Some(Time(pass.now));
            Err(Stop::Commit)
        }
        Health::Failing(failing) => fail(pass, release, failing),
        Health::Waiting(why) if pass.age(pass.status.rolling_since.as_ref()) >= limit => {
            let problem =
                Problem::new(LATE, format!("the rollout did not finish within {limit} s: {}", why.problem.message));
            fail(pass, release, Finding { problem, ..why })
        }
        Health::Waiting(why) => {
            pass.again(POLL_INTERVAL);
            let state = why.state("Deploying", &format!("v{number} is rolling out"));
            Ok(State { hint: closed_port::hint(pass, release, &why)?, ..state })
        }
    }
}

/// The route's waking ends with the first ready instance. The App's lasts until its Deployment is complete.
fn is_waking(pass: &Pass<'_>) -> bool {
    let before = condition::find(&pass.status.conditions, READY).map(|ready| ready.reason.as_str());
    pass.is_waking || (!pass.is_asleep && matches!(before, Some("Waking" | "Sleeping")))
}

fn at_rest(pass: &mut Pass<'_>, health: Health<'_>, failure: Option<RolloutFailure>) -> State {
    let live = pass.status.live_release.unwrap_or(0);
    if !matches!(health, Health::Complete) {
        pass.again(if matches!(health, Health::Waiting(_)) { 5 * POLL_INTERVAL } else { 30 * POLL_INTERVAL });
    }
    match (failure, health) {
        (Some(failure), Health::Waiting(why))
            if failure.returned && pass.age(failure.at.as_ref()) < pass.rollout_deadline() =>
        {
            let why = if why.is_trouble() { format!(": {}", why.problem.message) } else { String::new() };
            let message = format!("v{} {}, v{live} returns{why}", failure.release, ending(&failure));
            State::new(AppPhase::Deploying, "Returning", message)
        }
        (Some(RolloutFailure { release, reason, message, .. }), _) => {
            let subject = ReadySubject { release: Some(release), ..ReadySubject::default() };
            State::new(AppPhase::Failed, &reason, format!("v{release}: {message}")).about(subject)
        }
        (None, Health::Failing(Finding { problem, hint, .. })) => State { hint, subject: None, ..problem.into() },
        (None, Health::Waiting(why)) if is_waking(pass) => why.state("Waking", &format!("v{live} wakes")),
        (None, Health::Waiting(why)) => why.state("Deploying", &format!("v{live} is live")),
        (None, Health::Complete) => State::new(AppPhase::Running, "Running", format!("v{live} runs")),
    }
}
