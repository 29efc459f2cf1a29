//! Why a pod does not start, as far as pods and Jobs tell.
//!
//! The kubelet and the Job controller put some causes only into Events, which the controller may not read.
//! Those show as a wait that is too long.

use std::time::Duration;

use bko_workload::{job, pod};
use jiff::Timestamp;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::Pod;

use super::observed::{Observed, name};
use super::plan::Plan;

/// The reason while there is an obstacle.
pub const POD_NOT_STARTING: &str = "PodNotStarting";
/// A Job that has had no pod for so long is refused its pods, for example by a quota.
const PODLESS: Duration = Duration::from_secs(60);
/// A node that has not started a pod for so long lacks its sandbox, a volume or its image.
const UNSTARTED: Duration = Duration::from_secs(45);

/// What keeps a Job from running.
pub fn of_job(observed: &Observed, job: &Job) -> Option<String> {
    let is_refused = podless_since(observed, job).is_some_and(|since| is_over(since, PODLESS, observed.now));
    let refused =
        || is_refused.then(|| "no pod was created within a minute; see the Job's Events for the reason".to_owned());
    of_pods(&observed.live.pods_of(job), observed.now).or_else(refused)
}

/// What keeps one of these pods from starting.
pub(crate) fn of_pods(pods: &[&Pod], now: Timestamp) -> Option<String> {
    if let Some(trouble) = job::obstacle(pods) {
        return Some(trouble.describe());
    }
    let is_late = |pod: &&Pod| placed_since(pod).is_some_and(|since| is_over(since, UNSTARTED, now));
    let late = pods.iter().copied().filter(is_late).min_by_key(|pod| name(&pod.metadata))?;
    let state = pod::trouble([late]).map(|trouble| format!(" ({})", trouble.describe())).unwrap_or_default();
    let (pod, seconds) = (name(&late.metadata), UNSTARTED.as_secs());
    Some(format!("the node has not started pod {pod:?} within {seconds} s{state}; see the pod's Events for the reason"))
}

/// Plans a pass for the moment at which a wait becomes too long. No object changes then.
pub(crate) fn plan_next_look(observed: &Observed, plan: &mut Plan) {
    let jobs = observed.live.unfinished().filter_map(|job| Some((podless_since(observed, job)?, PODLESS)));
    let pods = observed.live.pods.iter().filter_map(|pod| Some((placed_since(pod)?, UNSTARTED)));
    for (since, patience) in jobs.chain(pods) {
        plan.has_lasted(since, patience, observed.now);
    }
}

fn is_over(since: Timestamp, patience: Duration, now: Timestamp) -> bool {
    Duration::try_from(now.duration_since(since)).is_ok_and(|waited| waited >= patience)
}

/// Since when a Job should have a pod, if it has never had one.
pub(super) fn podless_since(observed: &Observed, job: &Job) -> Option<Timestamp> {
    let status = job.status.as_ref()?;
    let counts = [status.active, status.failed, status.succeeded, status.terminating];
    let suspended = job.spec.as_ref().and_then(|spec| spec.suspend) == Some(true);
    let is_podless = counts.iter().flatten().all(|count| *count == 0) && observed.live.pods_of(job).is_empty();
    status.start_time.as_ref().filter(|_| is_podless && !suspended).map(|time| time.0)
}

/// Since when a pending pod has its node. The wait for that node does not count.
fn placed_since(pod: &Pod) -> Option<Timestamp> {
    let has_node = pod.spec.as_ref().is_some_and(|spec| spec.node_name.is_some());
    let waits = has_node && pod::phase(pod) == "Pending" && pod.metadata.deletion_timestamp.is_none();
    let mut conditions = pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
    let placed = conditions.find(|condition| condition.type_ == "PodScheduled");
    let since = placed.and_then(|placed| placed.last_transition_time.as_ref());
    since.or(pod.metadata.creation_timestamp.as_ref()).filter(|_| waits).map(|time| time.0)
}
