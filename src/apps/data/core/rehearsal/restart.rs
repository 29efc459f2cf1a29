//! Starts a rehearsal again after one of its pods was preempted. Its copies are lost, so it returns to the queue.
//!
//! In: the rehearsal's Jobs and pods. Out: a stop, and later a fresh status. IO: none.
//!
//! A build daemon may idle for hours, and builds may follow each other without end. So an attempt that gets no node
//! starts again too, and a late attempt has the rank of a build.
//!
//! The attempt is cleared up with a fatal objection, so a controller of an earlier release would never let it pass.

use bko_apps_core::api::RehearsalStatus;
use bko_apps_core::priority::Rank;
use bko_workload::fields::{MetadataExt as _, pod_condition};

use super::migration;
use super::planner::{Planner, StepResult, fail};
use crate::jobs::preemption::was_preempted;
use crate::jobs::state::ObservedJob;

const PREEMPTED: &str = "Preempted";
/// The reasons of the pod condition `DisruptionTarget` for a preemption and for a node drain.
const DISPLACEMENTS: [&str; 2] = ["PreemptionByScheduler", "EvictionByEvictionAPI"];
/// How long a rehearsal ranks below builds.
const LOW_RANK_SECONDS: i64 = 180;
/// An attempt that begins this long after the rehearsal's creation is the last one.
const LAST_ATTEMPT_SECONDS: i64 = 3600;

/// The seconds from the rehearsal's creation to the start of its present attempt.
fn delay(planner: &Planner<'_>) -> i64 {
    let created = planner.rehearsal.metadata.creation_timestamp.as_ref();
    planner.age(created) - planner.age(planner.status.started_at.as_ref())
}

/// The rank of the present attempt. All its pods have the same, so that none preempts another.
pub(super) fn rank(planner: &Planner<'_>) -> Rank {
    if planner.config.priority_classes && delay(planner) > LOW_RANK_SECONDS { Rank::Build } else { Rank::Rehearsal }
}

fn has_waited_for_node(observed: ObservedJob<'_>) -> bool {
    let scheduled = observed.pod.and_then(|pod| pod_condition(pod, "PodScheduled"));
    scheduled.is_some_and(|condition| condition.status == "False") && observed.age().as_secs() > LOW_RANK_SECONDS
}

/// Whether the cluster took away a pod that the rehearsal still needs, whatever its exit code.
///
/// Servers and app instances exit with 0 on SIGTERM. Their Job then counts as complete, and only the missing pod shows
/// what happened. An eviction by the kubelet does not count, because the pod may have filled the disk itself.
fn was_displaced(planner: &Planner<'_>, observed: ObservedJob<'_>) -> bool {
    let job = observed.job;
    let is_ranked = job.spec.as_ref().is_some_and(|spec| spec.pod_failure_policy.is_some());
    let is_recorded = planner.status.report.migration.is_some() && job.metadata.name() == planner.name(migration::JOB);
    let was_removed = match observed.pod {
        Some(pod) => pod_condition(pod, "DisruptionTarget").is_some_and(|target| {
            target.status == "True" && target.reason.as_deref().is_some_and(|reason| DISPLACEMENTS.contains(&reason))
        }),
        None => job.status.as_ref().is_some_and(|status| {
            let uncounted = status.uncounted_terminated_pods.as_ref().and_then(|pods| pods.succeeded.as_ref());
            status.succeeded > Some(0) || uncounted.is_some_and(|pods| !pods.is_empty())
        }),
    };
    is_ranked && was_removed && !is_recorded
}

/// Stops the present attempt if any of its pods was preempted, or may need a higher rank to get a node.
pub(super) fn check(planner: &Planner<'_>) -> StepResult {
    let (observed, now) = (planner.observed, planner.now);
    let in_project = observed.jobs.iter().filter(|job| planner.owns(&job.metadata));
    let mut in_project = in_project.map(|job| ObservedJob::new(job, &observed.pods, now));
    let loads = observed.loads.of(&planner.rehearsal.metadata);
    let mut loads = loads.map(|job| ObservedJob::new(job, &observed.loads.pods, now));
    let is_below_builds = planner.config.priority_classes && rank(planner) == Rank::Rehearsal;
    let must_restart = |job: ObservedJob<'_>| was_preempted(job) || (is_below_builds && has_waited_for_node(job));
    if in_project.any(|job| was_displaced(planner, job) || must_restart(job)) || loads.any(must_restart) {
        return Err(fail(
            PREEMPTED,
            "the rehearsal was stopped, because its node was drained or pods with a higher priority needed it",
            Some("deploy again"),
        ));
    }
    Ok(())
}

/// Whether [`check`] has stopped the present attempt.
pub(super) fn is_preempted(planner: &Planner<'_>) -> bool {
    planner.status.report.objections.iter().any(|objection| objection.reason == PREEMPTED)
}

/// Queues a rehearsal whose attempt was preempted, once all Jobs of that attempt are deleted.
pub(super) fn requeue(planner: &mut Planner<'_>) {
    let may_repeat = is_preempted(planner) && delay(planner) < LAST_ATTEMPT_SECONDS;
    if may_repeat && planner.plan.writes.is_empty() && planner.observed.refusal.is_none() {
        let conditions = std::mem::take(&mut planner.status.conditions);
        planner.status = RehearsalStatus { conditions, ..RehearsalStatus::default() };
    }
}
