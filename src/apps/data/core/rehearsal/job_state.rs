//! Translates the state of a Job into what it means for a rehearsal.
//!
//! In: the rehearsal's Jobs and pods, and the project's warning Events. Out: the [`Run`] of a Job's main container,
//! or a failure of the rehearsal. IO: none.
//!
//! Only a main container that really ran can count against the app. A pod that never starts, or that the cluster
//! removes, fails the rehearsal with a reason of its own, such as `CannotStart`, `NoRoom` or `GaveWay`.

use bko_workload::fields::pod_condition;
use bko_workload::pod;
use jiff::SignedDuration;
use k8s_openapi::api::core::v1::{ContainerStateTerminated, Event, Pod};

use super::isolation;
use super::planner::{Planner, StepResult, Stop, fail};
use crate::job_failure::{Failure, Reason};
use crate::jobs::state::{ObservedJob, State, Timeouts, disruption_message};

/// How long a pod may lack a node or a usable image. A deploy is waiting, so this is short.
const OBSTACLE_TIMEOUT: SignedDuration = SignedDuration::from_secs(60);
/// How long a pod may lack a node where builds have priority. A preempted daemon first finishes its builds.
const BELOW_BUILDS_TIMEOUT: SignedDuration = SignedDuration::from_mins(20);
/// How long the API server may refuse to create a Job's pod.
const REFUSAL_TIMEOUT: SignedDuration = SignedDuration::from_secs(30);
/// The timeouts of a rehearsal's Jobs. A pod that is stuck for any other reason gets as long as a backup's.
const TIMEOUTS: Timeouts =
    Timeouts { unschedulable: OBSTACLE_TIMEOUT, fatal: Some(OBSTACLE_TIMEOUT), ..Timeouts::DEFAULT };
const CAPACITY_HINT: &str = "try again when the cluster and the project's quota have free capacity, or skip the rehearsal with \
     `--rehearse=false`";

/// The state of a Job's main container.
pub(super) enum Run<'a> {
    /// The container has not started yet. The text describes the wait for the status.
    Starting(String),
    /// The container has been running, and perhaps ready, for so many seconds.
    Running { pod: &'a Pod, running_for: i64, ready_for: Option<i64> },
    /// The container has exited by itself.
    Exited { pod: &'a Pod, exit: &'a ContainerStateTerminated },
}

/// Reads the state of the rehearsal's Job called `part`. `what` names it in messages, such as `the release command`.
pub(super) fn read<'a>(planner: &Planner<'a>, part: &str, what: &str) -> StepResult<Run<'a>> {
    let job =
        planner.job(part).ok_or_else(|| fail("JobLost", &format!("the Kubernetes Job of {what} was deleted"), None))?;
    let observed = ObservedJob::new(job, &planner.observed.pods, planner.now);
    let refusal = refusals(planner).find(|(event, _)| event.involved_object.uid == job.metadata.uid);
    let refusal = refusal.filter(|_| observed.age() > REFUSAL_TIMEOUT);
    let unschedulable = if planner.config.priority_classes { BELOW_BUILDS_TIMEOUT } else { OBSTACLE_TIMEOUT };
    match (observed.state(Timeouts { unschedulable, ..TIMEOUTS }), observed.pod, refusal) {
        (State::Starting(_) | State::Failed(Failure { reason: Reason::NoPod, .. }), None, Some((_, why))) => {
            let hint = why.contains("quota").then_some(CAPACITY_HINT);
            let reason = if hint.is_some() { "NoRoom" } else { "CannotStart" };
            Err(fail(reason, &format!("cannot create a pod for {what}: {why}"), hint))
        }
        (State::Failed(failure), pod, _) => Err(platform_failure(&failure, pod, what)),
        (State::Exited(exit), Some(pod), _) => Ok(Run::Exited { pod, exit }),
        (State::Running(step), Some(pod), _) if step.is_last => {
            let ready = pod_condition(pod, "Ready").filter(|condition| condition.status == "True");
            let ready_for = ready.map(|ready| planner.age(ready.last_transition_time.as_ref()));
            Ok(Run::Running { pod, running_for: step.elapsed.as_secs(), ready_for })
        }
        (State::Starting(Some(obstacle)), ..) => {
            Ok(Run::Starting(format!("{what} is waiting to start: {}", obstacle.describe())))
        }
        _ => Ok(Run::Starting(format!("starting {what}"))),
    }
}

/// Fails the rehearsal for a Job whose main container was kept from starting or from finishing.
fn platform_failure(failure: &Failure, pod: Option<&Pod>, what: &str) -> Stop {
    let why = &failure.message;
    match failure.reason {
        Reason::NotIsolated => isolation::failure(&format!("{what} was not started, because {why}")),
        Reason::DeadlineExceeded => fail("DeadlineExceeded", &format!("{what} was stopped: {why}"), None),
        Reason::Unschedulable => fail("NoRoom", &format!("no node can run {what}: {why}"), Some(CAPACITY_HINT)),
        Reason::Evicted | Reason::Disrupted => {
            let detail = pod.and_then(disruption_message).map(|message| format!(": {message}")).unwrap_or_default();
            stopped_for_capacity(&format!("the pod of {what} was removed{detail}"))
        }
        _ => fail("CannotStart", &format!("{what} cannot start: {why}"), failure.hint.as_deref()),
    }
}

/// Fails a rehearsal whose pods use quota that another workload of the project needs. Priorities do not cover quotas.
pub(super) fn check_quota(planner: &Planner<'_>) -> StepResult {
    let created = planner.observed.pods.iter().filter_map(|pod| pod.metadata.creation_timestamp.as_ref());
    let Some(since) = created.map(|time| time.0).min() else { return Ok(()) };
    let starved = refusals(planner).find(|(event, message)| {
        message.contains("exceeded quota")
            && event.last_timestamp.as_ref().is_some_and(|time| time.0 > since)
            && planner.observed.jobs.iter().all(|own| own.metadata.uid != event.involved_object.uid)
    });
    let Some((event, _)) = starved else { return Ok(()) };
    let name = event.involved_object.name.as_deref().unwrap_or_default();
    Err(stopped_for_capacity(&format!("{name} needs the part of the project's quota that the rehearsal was using")))
}

/// Fails the rehearsal because its capacity was needed elsewhere.
fn stopped_for_capacity(why: &str) -> Stop {
    fail("GaveWay", &format!("the rehearsal was stopped: {why}"), Some(CAPACITY_HINT))
}

/// The Events about pods that the API server refused to create, each with the API server's message.
fn refusals<'a>(planner: &Planner<'a>) -> impl Iterator<Item = (&'a Event, &'a str)> {
    let refused = planner.observed.warnings.iter().filter(|event| event.reason.as_deref() == Some("FailedCreate"));
    refused.filter_map(|event| Some((event, event.message.as_deref()?)))
}

/// Whether a container was killed for exceeding its memory limit.
pub(super) fn lacked_memory(exit: &ContainerStateTerminated) -> bool {
    exit.reason.as_deref() == Some("OOMKilled")
}

/// Describes an exit, such as `ran out of memory`. The container's own message is left out, since it may quote rows.
pub(super) fn describe_exit(exit: &ContainerStateTerminated) -> String {
    match pod::start_error(exit) {
        _ if lacked_memory(exit) => "ran out of memory".into(),
        Some(_) => "could not be started; the program may be missing from the image".into(),
        None => format!("exited with code {}", exit.exit_code),
    }
}
