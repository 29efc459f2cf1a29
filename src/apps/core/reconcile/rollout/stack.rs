//! What a rollout judges differently in a stack: runs that end, crashes at the start, and processes that wait.

use bko_base::object::Live;
use bko_workload::fields::{is_pod_ready, pod_condition};
use bko_workload::{job, pod};
use k8s_openapi::api::core::v1::Pod;
use serde_json::Value;

use super::finding::{Finding, Health, starts};
use super::{container, instance};
use crate::api::{ProcessStatus, label};
use crate::reconcile::context::{OBSTACLE_TIMEOUT, Pass, Step, label};
use crate::reconcile::{masking, once, prestart};
use crate::validate::{Problem, order};

const RUN_ONCE_FAILED: &str = "RunOnceFailed";
/// Seconds for which a new instance may crash while other processes start.
const NEIGHBOUR_TIMEOUT: i64 = 180;

/// Judges the wanted Job of a process that runs once.
pub(super) fn single_run<'a>(pass: &Pass<'a>, wanted: &Value, status: &mut ProcessStatus) -> Step<Health<'a>> {
    let name = Live(wanted).label(label::PROCESS).unwrap_or_default();
    let Some(job) = once::live(pass, wanted) else { return Ok(starts(name)) };
    let failure = match job::end(job).map(|end| end.failure) {
        Some(None) => return Ok(Health::Complete),
        ended => ended.flatten(),
    };
    let mut pods = job::pods(job, pass.pods()?);
    pods.sort_by_key(|pod| pod.metadata.creation_timestamp.as_ref().map(|time| time.0));
    let health = match (failure, pods.last().copied()) {
        (Some(failure), pod) => Health::Failing(failed_run(pass, name, &failure, pod)),
        (None, Some(pod)) if pod::phase(pod) == "Pending" && container::last_exit(pod).is_none() => {
            instance::judge(pass, pod, name)?
        }
        (None, Some(_)) => Health::Waiting(Finding::progress(format!("{name} has not finished"))),
        (None, None) => starts(name),
    };
    if let Health::Failing(finding) = &health {
        (status.failing, status.reason) = (1, Some(finding.problem.reason.to_owned()));
    }
    Ok(health)
}

/// `failure` is what the Job says, which is less than its pod does.
fn failed_run<'a>(pass: &Pass<'a>, name: &str, failure: &str, pod: Option<&'a Pod>) -> Finding<'a> {
    let release = prestart::release_of(pass, name);
    let quote = |text: &str| release.and_then(|release| masking::clean(pass, release, text)).unwrap_or_default();
    let cause =
        pod.and_then(|pod| instance::unfilled(pod, name, &quote).or_else(|| instance::cut_short(pod, name, &quote)));
    if let Some(cause) = cause {
        return Finding { problem: Problem::new(RUN_ONCE_FAILED, cause.problem.message), ..cause };
    }
    let how = match pod.and_then(container::last_exit) {
        Some(exit) => format!("exited with code {}", exit.exit_code),
        None => format!("failed: {failure}"),
    };
    Finding { pod, ..Finding::obstacle(Problem::new(RUN_ONCE_FAILED, format!("{name} {how}"))) }
}

/// Judges an instance. In a stack it may be older than the release, and its restarts of long ago are no fault. A new
/// one may crash until a service that it uses has started, as it does in Docker.
pub(super) fn judge_instance<'a>(pass: &Pass<'a>, pod: &'a Pod, name: &str) -> Step<Health<'a>> {
    if !prestart::release_of(pass, name).is_some_and(|release| order::is_stack(&release.spec.processes)) {
        return instance::judge(pass, pod, name);
    }
    let running = container::status(pod).and_then(|status| status.state.as_ref()?.running.as_ref());
    if is_pod_ready(pod) && pass.age(running.and_then(|running| running.started_at.as_ref())) >= OBSTACLE_TIMEOUT {
        return Ok(Health::Complete);
    }
    Ok(match instance::judge(pass, pod, name)? {
        // A crash that has a hint has a known cause, such as the memory limit.
        Health::Failing(crash) if crash.hint.is_none() && crash.pod.is_some() && has_lacked_neighbour(pass, pod)? => {
            Health::Waiting(crash)
        }
        health => health,
    })
}

/// Whether another process was still starting when the last run of a young instance began.
fn has_lacked_neighbour(pass: &Pass<'_>, pod: &Pod) -> Step<bool> {
    let began = container::last_exit(pod).and_then(|exit| exit.started_at.as_ref()).map(|time| time.0);
    let was_starting = |other: &Pod| {
        if is_pod_ready(other) {
            let since = pod_condition(other, "Ready").and_then(|ready| ready.last_transition_time.as_ref());
            return since.map(|time| time.0) >= began;
        }
        let is_running = container::status(other).and_then(|status| status.state.as_ref()?.running.as_ref()).is_some();
        is_running || (container::last_exit(other).is_none() && pod::phase(other) == "Pending")
    };
    let own = label(&pod.metadata, label::PROCESS);
    let is_neighbour = |other: &&Pod| label(&other.metadata, label::PROCESS).is_some_and(|name| Some(name) != own);
    let is_young = pass.age(pod.metadata.creation_timestamp.as_ref()) < NEIGHBOUR_TIMEOUT;
    Ok(is_young && pass.pods()?.iter().filter(is_neighbour).any(was_starting))
}

/// Adds who waits for whom to the health of all other processes, unless that tells of trouble.
pub(super) fn with_waits<'a>(pass: &Pass<'_>, health: Health<'a>) -> Health<'a> {
    let held = pass.status.processes.iter().filter(|(_, status)| !status.waiting_for.is_empty());
    let waits = held.map(|(name, status)| format!("{name} is waiting for {}", status.waiting_for.join(" and ")));
    let waits = Vec::from_iter(waits).join("; ");
    match health {
        Health::Complete if !waits.is_empty() => Health::Waiting(Finding::progress(waits)),
        Health::Waiting(why) if !waits.is_empty() && !why.is_trouble() => {
            Health::Waiting(Finding::progress(format!("{}; {waits}", why.problem.message)))
        }
        health => health,
    }
}
