//! What has become of one of a rehearsal's Jobs. What the cluster does to a pod is never held against the app.

use bko_base::readiness::Why;
use bko_workload::{job, pod};
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{ContainerStateTerminated, ContainerStatus, Event, Pod};

use super::context::{Stage, Step, Stop, fail};
use crate::scratch;

/// Seconds for which a pod may be refused, find no node, or fail to get its image.
const OBSTACLE_SECONDS: i64 = 60;
/// Seconds for which it may be slow to start.
const START_SECONDS: i64 = 600;
/// The reason of a rehearsal whose pods could reach something real.
pub(super) const NOT_ISOLATED: &str = "NotIsolated";
const AGAIN: &str = "try again when there is more room, or skip the rehearsal with `--rehearse=false`";

/// The one container of a Job's one pod. Times are in seconds.
pub(super) enum Run<'a> {
    /// With the words for that.
    Starting(String),
    Running {
        pod: &'a Pod,
        running_for: i64,
        ready_for: Option<i64>,
    },
    Ended {
        pod: &'a Pod,
        exit: &'a ContainerStateTerminated,
    },
}

pub(super) fn not_isolated(why: &str) -> Stop {
    let hint = "a rehearsal needs a cluster that enforces network policies; `--rehearse=false` deploys without one";
    fail(NOT_ISOLATED, &format!("it cannot be isolated: {why}"), Some(hint))
}

fn gave_way(why: &str) -> Stop {
    fail("GaveWay", &format!("it gave way: {why}"), Some(AGAIN))
}

pub(super) fn lacked_memory(exit: &ContainerStateTerminated) -> bool {
    exit.reason.as_deref() == Some("OOMKilled")
}

/// As the end of a sentence, without any word of the program.
pub(super) fn ending(exit: &ContainerStateTerminated) -> String {
    match pod::start_error(exit) {
        _ if lacked_memory(exit) => "ran out of memory".into(),
        Some(_) => "could not be started; its image may lack the program".into(),
        None => format!("ended with exit code {}", exit.exit_code),
    }
}

/// The Events of workloads that the API server has refused a pod, with its words.
fn refusals<'a>(stage: &Stage<'a>) -> impl Iterator<Item = (&'a Event, &'a str)> {
    let refused = stage.observed.warnings.iter().filter(|event| event.reason.as_deref() == Some("FailedCreate"));
    refused.filter_map(|event| Some((event, event.message.as_deref()?)))
}

/// Ends a rehearsal whose pods take the quota that something else of the project needs. No priority sees to that.
pub(super) fn give_way(stage: &Stage<'_>) -> Step {
    let made = stage.observed.pods.iter().filter_map(|pod| pod.metadata.creation_timestamp.as_ref());
    let Some(since) = made.map(|time| time.0).min() else { return Ok(()) };
    let starved = refusals(stage).find(|(event, said)| {
        said.contains("exceeded quota")
            && event.last_timestamp.as_ref().is_some_and(|time| time.0 > since)
            && stage.observed.jobs.iter().all(|own| own.metadata.uid != event.involved_object.uid)
    });
    let Some((event, _)) = starved else { return Ok(()) };
    let name = event.involved_object.name.as_deref().unwrap_or_default();
    Err(gave_way(&format!("the project's quota has no room for a pod of {name} beside it")))
}

/// `what` names the Job in messages.
pub(super) fn look<'a>(stage: &Stage<'a>, part: &str, what: &str) -> Step<Run<'a>> {
    let job = stage.job(part).ok_or_else(|| fail("JobLost", &format!("the Job of {what} is gone"), None))?;
    let mut conditions = job.status.iter().flat_map(|status| status.conditions.iter().flatten());
    if conditions.any(|one| one.reason.as_deref() == Some("DeadlineExceeded")) {
        return Err(fail("DeadlineExceeded", &format!("the Job of {what} has reached its deadline"), None));
    }
    let Some(pod) = job::pods(job, &stage.observed.pods).first().copied() else { return without_pod(stage, job, what) };
    if let Some(why) = displacement(pod) {
        return Err(gave_way(&format!("the pod of {what} was removed{why}")));
    }
    let first = || pod.status.iter().flat_map(|status| status.init_container_statuses.iter().flatten());
    // The sidecar ends after the app's container, however that went.
    let mut before = first().filter(|one| !one.name.ends_with(scratch::HOLD)).filter_map(exit_of);
    if let Some(exit) = before.find(|exit| exit.exit_code != 0) {
        let said = exit.message.clone().unwrap_or_else(|| format!("its first container {}", ending(exit)));
        return Err(match said.starts_with(scratch::NOT_ISOLATED) {
            true => not_isolated(&format!("{what} was not started, since {said}")),
            false => fail("CannotStart", &format!("{what} was not started: {said}"), None),
        });
    }
    let own = pod.status.as_ref().and_then(|status| status.container_statuses.as_ref()?.first());
    if let Some(exit) = own.and_then(exit_of) {
        return Ok(Run::Ended { pod, exit });
    } else if let Some(running) = own.and_then(|own| own.state.as_ref()?.running.as_ref()) {
        let mut conditions = pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
        let ready = conditions.find(|one| one.type_ == "Ready" && one.status == "True");
        let ready_for = ready.map(|ready| stage.age(ready.last_transition_time.as_ref()));
        return Ok(Run::Running { pod, running_for: stage.age(running.started_at.as_ref()), ready_for });
    }
    let age = stage.age(pod.metadata.creation_timestamp.as_ref());
    match job::obstacle(&[pod]) {
        Some(trouble) if trouble.why == Why::Unschedulable && age > OBSTACLE_SECONDS => {
            Err(fail("NoRoom", &format!("no node has room for {what}: {}", trouble.detail), Some(AGAIN)))
        }
        Some(trouble) if age > if trouble.is_fatal() { OBSTACLE_SECONDS } else { START_SECONDS } => {
            Err(fail("CannotStart", &format!("{what} cannot start: {}", trouble.describe()), None))
        }
        Some(trouble) => Ok(Run::Starting(format!("{what} waits: {}", trouble.describe()))),
        None => Ok(Run::Starting(format!("{what} starts"))),
    }
}

fn exit_of(container: &ContainerStatus) -> Option<&ContainerStateTerminated> {
    container.state.as_ref()?.terminated.as_ref()
}

/// Whether the scheduler, a node or a person has ended a pod, with the cluster's reason after a colon.
fn displacement(pod: &Pod) -> Option<String> {
    let status = pod.status.as_ref();
    let mut conditions = status.into_iter().flat_map(|status| status.conditions.iter().flatten());
    let disruption = conditions.find(|one| one.type_ == "DisruptionTarget" && one.status == "True");
    // Only the kubelet gives a failed pod a reason.
    let ended = status.filter(|status| status.reason.is_some() && pod::phase(pod) == "Failed");
    let said = ended.map(|status| &status.message).or(disruption.map(|one| &one.message));
    (said.is_some() || pod.metadata.deletion_timestamp.is_some())
        .then(|| said.and_then(Option::as_ref).map(|said| format!(": {said}")).unwrap_or_default())
}

fn without_pod<'a>(stage: &Stage<'a>, job: &Job, what: &str) -> Step<Run<'a>> {
    if job::end(job).is_some() || job.status.as_ref().is_some_and(|status| status.failed > Some(0)) {
        return Err(gave_way(&format!("the pod of {what} was removed")));
    }
    let refusal = refusals(stage).find(|(event, _)| event.involved_object.uid == job.metadata.uid);
    match (refusal, stage.age(job.metadata.creation_timestamp.as_ref())) {
        (Some((_, said)), age) if age > OBSTACLE_SECONDS / 2 => {
            let (reason, hint) = if said.contains("quota") { ("NoRoom", Some(AGAIN)) } else { ("CannotStart", None) };
            Err(fail(reason, &format!("{what} gets no pod: {said}"), hint))
        }
        (_, age) if age > START_SECONDS => Err(fail("CannotStart", &format!("{what} gets no pod"), None)),
        _ => Ok(Run::Starting(format!("{what} starts"))),
    }
}
