//! Gives a Job its priority, and recognises one that lost its pod to more important work.
//!
//! In: a Job, and its pod if that still exists. Out: the Job to create, or whether to repeat its work. IO: none.

use bko_apps_core::config::Config;
use bko_apps_core::priority::Rank;
use bko_workload::fields::pod_condition;
use k8s_openapi::api::batch::v1::{
    Job, PodFailurePolicy, PodFailurePolicyOnPodConditionsPattern, PodFailurePolicyRule,
};

use super::state::{ObservedJob, Timeouts};

const DISRUPTED: &str = "DisruptionTarget";

/// Gives a Job its rank. A preempted pod is gone within seconds, so a failure policy records the cause in the Job.
pub(crate) fn ranked(mut job: Job, rank: Rank, config: &Config) -> Job {
    if config.priority_classes {
        let pattern = PodFailurePolicyOnPodConditionsPattern { type_: DISRUPTED.into(), status: Some("True".into()) };
        let rule = PodFailurePolicyRule {
            action: "FailJob".into(),
            on_exit_codes: None,
            on_pod_conditions: Some(vec![pattern]),
        };
        job.spec.get_or_insert_default().pod_failure_policy = Some(PodFailurePolicy { rules: vec![rule] });
    }
    rank.assign(job, config)
}

/// Whether the cluster took a ranked Job's pod away before it had finished.
///
/// A pod that the kubelet evicts stays visible, and does not count: it may have filled the disk itself.
pub(crate) fn was_preempted(observed: ObservedJob<'_>) -> bool {
    let is_ranked = observed.job.spec.as_ref().is_some_and(|spec| spec.pod_failure_policy.is_some());
    let mut conditions = observed.job.status.iter().flat_map(|status| status.conditions.iter().flatten());
    let was_removed = match observed.pod {
        Some(pod) => pod_condition(pod, DISRUPTED)
            .is_some_and(|target| target.status == "True" && target.reason.as_deref() == Some("PreemptionByScheduler")),
        None => conditions.any(|condition| condition.reason.as_deref() == Some("PodFailurePolicy")),
    };
    // A pod that finished its work before it was stopped has a result.
    is_ranked && was_removed && (observed.pod.is_none() || observed.outcome(Timeouts::DEFAULT).is_err())
}
