//! Starts the processes in the rehearsal of an update, and judges whether they become and stay healthy.
//!
//! In: the new release, and the Jobs of its processes. Out: the Jobs whose turn has come, or an objection. IO: none.
//!
//! Each process gets one instance, once those that it starts `after` are healthy or have finished. Many stacks declare
//! no order, and rely on restarts instead. So a process that exits gets another attempt if some other process has become
//! healthy since it started.

use bko_apps_core::api::{CheckReport, RehearsalStep};
use bko_apps_core::render::one_off;
use bko_apps_core::render::rehearsal::{StackProcess, beside_labelled, stack, volume_sharers};
use k8s_openapi::api::core::v1::{Pod, PodSpec};

use crate::rehearsal::checks::probe_status;
use crate::rehearsal::job_state::{self, Run};
use crate::rehearsal::planner::{Planner, RehearsedRelease, StepResult, health_timeout, objection};
use crate::rehearsal::{app_pods, log_tail};
use crate::rehearsal_report::format_millis;

/// How long all processes must be healthy together.
const STEADY_SECONDS: i64 = 20;
const MAX_ATTEMPTS: u32 = 5;
/// The Job of `rehearsal.command`.
const COMMAND: &str = "check-new";
const JOB_NAME_LABEL: &str = "batch.kubernetes.io/job-name";
const HINT: &str = "a rehearsal has no network access, so accept it if the app cannot be healthy without the outside";

/// Which processes are started.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Scope {
    /// The processes that start before the release command.
    BeforeCommand,
    /// All of them. They must stay healthy, and `rehearsal.command` must then succeed.
    All,
}

/// The state of all started processes.
pub(super) enum Health {
    /// The text describes what they wait for.
    Waiting(String),
    /// The report has the objection.
    Failed,
    /// These checks have passed.
    Healthy(Vec<CheckReport>),
}

/// The state of a process's latest attempt.
enum State<'a> {
    NotStarted,
    Starting,
    /// It has been healthy, or finished, for so many seconds.
    Healthy(i64),
    /// It has failed in this pod. If it exited, `started_ago` is the number of seconds since its start.
    Failed {
        pod: &'a Pod,
        how: String,
        started_ago: Option<i64>,
    },
}

fn job_part(process: &str, attempt: u32) -> String {
    if attempt == 1 { format!("new-{process}") } else { format!("new{attempt}-{process}") }
}

/// The number of a process's latest attempt, or 0 before its first.
fn attempts(planner: &Planner<'_>, process: &str) -> u32 {
    (1..=MAX_ATTEMPTS).rev().find(|attempt| planner.job(&job_part(process, *attempt)).is_some()).unwrap_or(0)
}

/// Reads the Job called `part`. Without a `watch`, its container is to exit with 0.
fn read<'a>(planner: &Planner<'a>, part: &str, what: &str, watch: Option<i64>, timeout: i64) -> StepResult<State<'a>> {
    if planner.job(part).is_none() {
        return Ok(State::NotStarted);
    }
    Ok(match (job_state::read(planner, part, what)?, watch) {
        (Run::Exited { exit, .. }, None) if exit.exit_code == 0 => {
            State::Healthy(planner.age(exit.finished_at.as_ref()))
        }
        (Run::Exited { pod, exit }, _) => {
            let started_ago = Some(planner.age(exit.started_at.as_ref()));
            State::Failed { pod, how: job_state::describe_exit(exit), started_ago }
        }
        (Run::Running { ready_for: Some(ready_for), .. }, Some(watch)) => {
            if ready_for >= watch {
                State::Healthy(ready_for - watch)
            } else {
                State::Starting
            }
        }
        (Run::Running { pod, running_for, .. }, _) if running_for > timeout => {
            let goal = if watch.is_some() { "pass its health check" } else { "finish" };
            State::Failed {
                pod,
                how: format!("did not {goal} within {}", format_millis(1000 * timeout)),
                started_ago: None,
            }
        }
        _ => State::Starting,
    })
}

/// Starts each process whose turn has come. A failure counts once no other process is starting any more.
pub(super) fn advance(planner: &mut Planner<'_>, scope: Scope) -> StepResult<Health> {
    let app = planner.observed.project.app.clone().unwrap_or_default();
    let mut all = Vec::new();
    for process in stack(&app, planner.new).into_iter().filter(|one| one.is_early || scope == Scope::All) {
        let attempt = attempts(planner, process.name);
        let (part, what) = (job_part(process.name, attempt.max(1)), format!("the process {}", process.name));
        let state = read(planner, &part, &what, process.watch, health_timeout(planner.new))?;
        all.push((process, attempt, state));
    }
    let healthy_for = |state: &State<'_>| if let State::Healthy(seconds) = state { Some(*seconds) } else { None };
    let last_success = all.iter().filter_map(|(.., state)| healthy_for(state)).min();
    let (mut starting, mut due) = (Vec::<&str>::new(), Vec::<(&StackProcess<'_>, u32)>::new());
    for (process, attempt, state) in &all {
        let is_due = match state {
            State::NotStarted => {
                all.iter().all(|(other, _, state)| !process.after.contains(other.name) || healthy_for(state).is_some())
            }
            State::Failed { started_ago, .. } => {
                *attempt < MAX_ATTEMPTS && last_success.is_some() && last_success <= *started_ago
            }
            State::Starting | State::Healthy(_) => false,
        };
        due.extend(is_due.then_some((process, attempt + 1)));
        starting.extend((is_due || matches!(state, State::Starting)).then_some(process.name));
    }
    if !due.is_empty() {
        app_pods::ensure_variables(planner, new_release(planner))?;
    }
    for (process, attempt) in due {
        start(planner, process, attempt)?;
    }
    if !starting.is_empty() {
        return Ok(Health::Waiting(format!("waiting for {} to become healthy on the copies", starting.join(", "))));
    }
    let is_steady = all.iter().all(|(one, _, state)| one.watch.is_none() || healthy_for(state) >= Some(STEADY_SECONDS));
    let has_failed = all.iter().any(|(.., state)| matches!(state, State::Failed { .. }));
    let mut results = Vec::from_iter(all.into_iter().map(|(process, _, state)| (Some(process.name), state)));
    if scope == Scope::All && !has_failed {
        if !is_steady {
            return Ok(Health::Waiting("watching whether the processes stay healthy".into()));
        }
        match run_command(planner)? {
            Some(State::NotStarted | State::Starting) => {
                return Ok(Health::Waiting("running rehearsal.command".into()));
            }
            state => results.extend(state.map(|state| (None, state))),
        }
    }
    conclude(planner, results)
}

fn new_release<'a>(planner: &Planner<'a>) -> RehearsedRelease<'a> {
    RehearsedRelease { is_live: false, release: planner.new }
}

fn start(planner: &mut Planner<'_>, process: &StackProcess<'_>, attempt: u32) -> StepResult {
    let (mut pod, sharers) = (process.pod.clone(), volume_sharers(&planner.new.spec, process.name));
    if sharers.len() > 1 {
        place_beside(planner, &mut pod, sharers.into_iter().chain([process.name]));
    }
    app_pods::start(planner, &job_part(process.name, attempt), RehearsalStep::Check, new_release(planner), pod, None)
}

/// Advances `rehearsal.command`, if the app has one.
fn run_command<'a>(planner: &mut Planner<'a>) -> StepResult<Option<State<'a>>> {
    let command = planner.rehearsal.spec.settings.command.clone();
    if command.is_empty() {
        return Ok(None);
    }
    let state = read(planner, COMMAND, "rehearsal.command", None, planner.command_timeout())?;
    if matches!(state, State::NotStarted) {
        let pod = one_off(planner.new, command).spec.unwrap_or_default();
        app_pods::ensure_variables(planner, new_release(planner))?;
        app_pods::start(planner, COMMAND, RehearsalStep::Check, new_release(planner), pod, None)?;
    }
    Ok(Some(state))
}

/// Turns the final states into checks, and records them with their objections if any has failed.
fn conclude(planner: &mut Planner<'_>, mut results: Vec<(Option<&str>, State<'_>)>) -> StepResult<Health> {
    // A process that has exited is the likely cause of the others' failures, so it comes first, with its log.
    results.sort_by_key(|(_, state)| !matches!(state, State::Failed { started_ago: Some(_), .. }));
    let mut checks = Vec::new();
    for (process, state) in results {
        let message = match state {
            State::NotStarted | State::Starting => continue,
            State::Healthy(_) => None,
            State::Failed { pod, how, .. } => {
                if planner.status.log_tail.is_none() {
                    planner.status.log_tail = log_tail::read(planner, planner.new, pod)?;
                }
                let how = how + &probe_status(planner, pod).unwrap_or_default();
                let message = format!("on the copy of the data, {} {how}", process.unwrap_or("rehearsal.command"));
                planner.status.report.objections.push(objection("NewReleaseFails", &message, true));
                Some(how)
            }
        };
        checks.push(CheckReport { live: false, process: process.map(Into::into), passed: message.is_none(), message });
    }
    if checks.iter().all(|check| check.passed) {
        return Ok(Health::Healthy(checks));
    }
    (planner.status.report.checks, planner.status.hint) = (checks, Some(HINT.into()));
    Ok(Health::Failed)
}

/// Keeps a pod on the node of these processes, since only one node can mount a copy.
fn place_beside<'a>(planner: &Planner<'_>, pod: &mut PodSpec, processes: impl Iterator<Item = &'a str>) {
    let parts = processes.flat_map(|name| (1..=MAX_ATTEMPTS).map(move |attempt| job_part(name, attempt)));
    beside_labelled(pod, JOB_NAME_LABEL, parts.map(|part| planner.name(&part)).collect());
}

/// The processes that mount a volume and have a pod, with that pod's state. Those that write to it come first.
fn users<'a>(planner: &Planner<'a>, volume: &str) -> Vec<(&'a str, Run<'a>)> {
    let mut all = Vec::new();
    for (name, process) in &planner.new.spec.processes {
        let part = job_part(name, attempts(planner, name).max(1));
        if let Some(mount) = process.volumes.iter().find(|mount| mount.name == volume)
            && let Ok(run) = job_state::read(planner, &part, name)
        {
            all.push((mount.read_only, name.as_str(), run));
        }
    }
    all.sort_by_key(|(is_read_only, ..)| *is_read_only);
    all.into_iter().map(|(_, name, run)| (name, run)).collect()
}

/// Keeps a pod on the node where running processes have mounted the copy of a volume, if there are any.
pub(super) fn place_beside_users(planner: &Planner<'_>, pod: &mut PodSpec, volume: &str) {
    let running = users(planner, volume).into_iter().filter(|(_, run)| matches!(run, Run::Running { .. }));
    let names = Vec::from_iter(running.map(|(name, _)| name));
    if !names.is_empty() {
        place_beside(planner, pod, names.into_iter());
    }
}

/// The pod whose log is most likely to explain what happened to the copy of a volume.
pub(super) fn writer<'a>(planner: &Planner<'a>, volume: &str) -> Option<&'a Pod> {
    users(planner, volume).into_iter().find_map(|(_, run)| match run {
        Run::Running { pod, .. } | Run::Exited { pod, .. } => Some(pod),
        Run::Starting(_) => None,
    })
}
