//! Limits how many backups and restores run at once, in the cluster and for each project.
//!
//! In: all Jobs in the namespace of backups, and their pods. Out: whether another Job may be created. IO: none.
//!
//! A Job has a *slot* while it starts or runs. One that is stuck or has failed has none, even if nobody deletes it.

use std::time::Duration;

use bko_base::readiness::Why;
use bko_workload::fields::MetadataExt as _;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::Pod;

use super::state::{ObservedJob, State, Timeouts};
use crate::names::DUMP_OF;

/// The message of a backup or a restore that has no slot yet.
pub(crate) const WAITING: &str = "queued behind other backups and restores";
/// How often a waiting backup or restore looks for a free slot.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_secs(10);
const MAX_CONCURRENT_JOBS: usize = 4;
const MAX_CONCURRENT_JOBS_PER_PROJECT: usize = 2;
/// After this time, a Job that no node takes counts only for its own project. A restore is retried without end.
const SCHEDULING_TIMEOUT: SignedDuration = SignedDuration::from_mins(1);

/// Whether the project in `namespace` may create another Job.
pub fn is_free(namespace: &str, jobs: &[Job], pods: &[Pod], now: Timestamp) -> bool {
    let active = Vec::from_iter(jobs.iter().filter(|job| has_slot(&ObservedJob::new(job, pods, now))));
    let of_project = active.iter().filter(|job| job.metadata.label(DUMP_OF) == Some(namespace));
    let shared = active.iter().filter(|job| !is_unschedulable(&ObservedJob::new(job, pods, now)));
    shared.count() < MAX_CONCURRENT_JOBS && of_project.count() < MAX_CONCURRENT_JOBS_PER_PROJECT
}

fn is_unschedulable(observed: &ObservedJob<'_>) -> bool {
    let State::Starting(Some(obstacle)) = observed.state(Timeouts::DEFAULT) else { return false };
    obstacle.why == Why::Unschedulable && observed.age() > SCHEDULING_TIMEOUT
}

fn has_slot(observed: &ObservedJob<'_>) -> bool {
    // A pod that the Job counts, and that was not observed, may well be running.
    let has_unseen_pod = observed.pod.is_none() && observed.job.status.as_ref().is_some_and(|it| it.active > Some(0));
    has_unseen_pod || matches!(observed.state(Timeouts::DEFAULT), State::Starting(_) | State::Running(_))
}

#[cfg(test)]
mod tests {
    use bko_base::json::from_value;
    use serde_json::json;

    use super::*;

    #[test]
    fn jobs_that_no_node_takes_soon_block_only_their_own_projects() {
        let (mut jobs, mut pods) = (Vec::<Job>::new(), Vec::<Pod>::new());
        for (uid, project) in [("1", "a"), ("2", "a"), ("3", "b"), ("4", "b")] {
            let created = Timestamp::UNIX_EPOCH;
            let metadata = json!({"name": uid, "uid": uid, "labels": {DUMP_OF: project}, "creationTimestamp": created});
            jobs.push(from_value(&json!({"metadata": metadata})).unwrap());
            let owner = json!({"apiVersion": "batch/v1", "kind": "Job", "name": uid, "uid": uid, "controller": true});
            let waiting = json!({"type": "PodScheduled", "status": "False", "reason": "Unschedulable"});
            let status = json!({"phase": "Pending", "conditions": [waiting]});
            pods.push(from_value(&json!({"metadata": {"ownerReferences": [owner]}, "status": status})).unwrap());
        }
        let free = |project, second| is_free(project, &jobs, &pods, Timestamp::from_second(second).unwrap());
        assert_eq!([free("c", 60), free("c", 61), free("a", 61)], [false, true, false]);
    }
}
