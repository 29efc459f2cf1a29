//! A service that is replaced without a gap, and the state of its rollout.

use std::collections::BTreeMap;

use k8s_openapi::api::apps::v1::{Deployment, DeploymentSpec, DeploymentStrategy, RollingUpdateDeployment};
use k8s_openapi::api::core::v1::{Lifecycle, LifecycleHandler, PodSpec, PodTemplateSpec, SleepAction};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

/// How long a deleted pod goes on serving. Proxies learn of its end later than the kubelet does.
const LINGER_SECONDS: i64 = 5;

/// How many pods run, and how they are replaced.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Service {
    /// Labels that the pods have and no others.
    pub selector: BTreeMap<String, String>,
    /// How many pods.
    pub replicas: i32,
    /// Whether the old pods end before the new start. Otherwise one more starts, and none is missing.
    pub recreate: bool,
    /// After so long without progress the rollout has failed.
    pub deadline_seconds: Option<i32>,
}

/// A Deployment. `metadata` is the pods'.
pub fn spec(metadata: ObjectMeta, mut pod: PodSpec, service: Service) -> DeploymentSpec {
    let seconds = pod.termination_grace_period_seconds.map_or(LINGER_SECONDS, |grace| LINGER_SECONDS.min(grace / 2));
    if let Some(container) = pod.containers.first_mut().filter(|_| seconds > 0) {
        let linger = LifecycleHandler { sleep: Some(SleepAction { seconds }), ..LifecycleHandler::default() };
        container.lifecycle = Some(Lifecycle { pre_stop: Some(linger), ..Lifecycle::default() });
    }
    let surge =
        RollingUpdateDeployment { max_surge: Some(IntOrString::Int(1)), max_unavailable: Some(IntOrString::Int(0)) };
    let (type_, rolling_update) = if service.recreate { ("Recreate", None) } else { ("RollingUpdate", Some(surge)) };
    DeploymentSpec {
        replicas: Some(service.replicas),
        selector: LabelSelector { match_labels: Some(service.selector), match_expressions: None },
        strategy: Some(DeploymentStrategy { type_: Some(type_.into()), rolling_update }),
        progress_deadline_seconds: service.deadline_seconds,
        template: PodTemplateSpec { metadata: Some(metadata), spec: Some(pod) },
        ..DeploymentSpec::default()
    }
}

/// The state of a rollout.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Rollout {
    /// Every pod is of the current template and available.
    Complete,
    /// It goes on. Holds what is missing.
    Progressing(String),
    /// The deadline has passed. Holds what is missing.
    Failed(String),
}

/// The state of a Deployment's rollout, by the rules of `kubectl rollout status`.
pub fn rollout(deployment: &Deployment) -> Rollout {
    let current =
        deployment.status.as_ref().filter(|status| status.observed_generation >= deployment.metadata.generation);
    let Some(status) = current else { return Rollout::Progressing("the change is not observed yet".into()) };
    let wanted = deployment.spec.as_ref().and_then(|spec| spec.replicas).unwrap_or(1);
    let [all, updated, available] =
        [status.replicas, status.updated_replicas, status.available_replicas].map(Option::unwrap_or_default);
    let mut missing = if updated < wanted {
        format!("{updated} of {wanted} pods are updated")
    } else if all > updated {
        format!("{} of {all} pods are old", all - updated)
    } else if available < updated {
        format!("{available} of {updated} pods are available")
    } else {
        return Rollout::Complete;
    };
    let conditions = || status.conditions.iter().flatten();
    let refusal = conditions().find(|condition| condition.type_ == "ReplicaFailure" && condition.status == "True");
    if let Some(why) = refusal.and_then(|condition| condition.message.as_deref()) {
        missing = format!("{missing}: {why}");
    }
    if conditions().any(|condition| condition.reason.as_deref() == Some("ProgressDeadlineExceeded")) {
        Rollout::Failed(missing)
    } else {
        Rollout::Progressing(missing)
    }
}

/// Whether the current template has been rolled out, even if a pod is missing just now.
pub fn has_rolled_out(deployment: &Deployment) -> bool {
    let current =
        deployment.status.iter().filter(|status| status.observed_generation >= deployment.metadata.generation);
    let mut reasons = current.flat_map(|status| status.conditions.iter().flatten()).map(|c| c.reason.as_deref());
    let none_old = deployment.status.as_ref().is_some_and(|status| status.replicas == status.updated_replicas);
    rollout(deployment) == Rollout::Complete
        || (none_old && reasons.any(|reason| reason == Some("NewReplicaSetAvailable")))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::parsed;

    fn state(observed: i64, [all, updated, available]: [i32; 3], reason: &str) -> Rollout {
        rollout(&parsed(json!({
            "metadata": {"generation": 2},
            "spec": {"replicas": 2},
            "status": {
                "observedGeneration": observed, "replicas": all, "updatedReplicas": updated,
                "availableReplicas": available, "conditions": [{"type": "Progressing", "reason": reason}],
            },
        })))
    }

    #[test]
    fn old_pods_do_not_complete_a_rollout() {
        assert_eq!(state(2, [2, 2, 2], ""), Rollout::Complete);
        for counts in [[3, 1, 2], [3, 2, 2], [2, 2, 1]] {
            assert!(matches!(state(2, counts, ""), Rollout::Progressing(_)), "{counts:?}");
        }
    }

    #[test]
    fn the_status_of_an_earlier_generation_says_nothing() {
        assert!(matches!(state(1, [2, 2, 2], ""), Rollout::Progressing(_)));
        assert!(matches!(state(1, [3, 1, 2], "ProgressDeadlineExceeded"), Rollout::Progressing(_)));
        assert!(matches!(state(2, [3, 1, 2], "ProgressDeadlineExceeded"), Rollout::Failed(_)));
    }
}
