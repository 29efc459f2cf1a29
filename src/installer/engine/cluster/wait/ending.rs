//! A Deployment is ready while its old pods still end. One with a `preStop` hook has not even been told to: a
//! controller leads on with its old settings, and would act on what is asked for right after the run.

use std::time::Duration;

use bko_base::json::from_value;
use bko_base::object::ObjectId;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{Pod, PodSpec};
use kube::ResourceExt as _;

use super::down::is_pod_ready;
use crate::cluster::Cluster;
use crate::cluster::applied::Applied;
use crate::cluster::request::now;

const PAUSE: Duration = Duration::from_millis(250);

/// A pod on a node that was lost a moment ago seems to work on, and must hold up no installation.
const LONGEST: Duration = Duration::from_secs(30);

/// Waits for the old pods of the Deployments that were written. Who may not list pods does not wait.
pub(super) async fn level(cluster: &Cluster, applied: &[Applied]) {
    let until = cluster.limits.deadline.min(now() + LONGEST);
    let is_deployment = |id: &ObjectId| (id.group.as_str(), id.kind.as_str()) == ("apps", "Deployment");
    for object in applied.iter().filter(|object| object.written && is_deployment(&object.id)) {
        while now() < until && !cluster.interrupt.is_cancelled() && has_old_pod(cluster, &object.id).await == Some(true)
        {
            tokio::time::sleep(PAUSE).await;
        }
    }
}

async fn has_old_pod(cluster: &Cluster, id: &ObjectId) -> Option<bool> {
    let deployment: Deployment = from_value(&cluster.get(id).await.ok()??).ok()?;
    let spec = deployment.spec.filter(|spec| spec.template.spec.as_ref().is_some_and(has_hook))?;
    let labels = spec.selector.match_labels?;
    let path = format!("/api/v1/namespaces/{}/pods", id.namespace.as_ref()?);
    let pods: Vec<Pod> = cluster.ask(&path).await.ok()?.items()?;
    let is_own = |pod: &&Pod| labels.iter().all(|(name, value)| pod.labels().get(name) == Some(value));
    Some(pods.iter().filter(is_own).any(works_on))
}

fn has_hook(spec: &PodSpec) -> bool {
    spec.containers.iter().filter_map(|container| container.lifecycle.as_ref()).any(|hooks| hooks.pre_stop.is_some())
}

fn works_on(pod: &Pod) -> bool {
    pod.metadata.deletion_timestamp.is_some() && pod.spec.as_ref().is_some_and(has_hook) && is_pod_ready(pod)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn only_a_pod_that_is_in_its_hook_is_waited_for() {
        let pod = |deleted: Option<&str>, lifecycle: &Value, ready: &str| {
            let mut pod = json!({
                "metadata": {}, "spec": {"containers": [{"lifecycle": lifecycle}]},
                "status": {"conditions": [{"type": "Ready", "status": ready}]},
            });
            if let Some(time) = deleted {
                pod["metadata"]["deletionTimestamp"] = time.into();
            }
            from_value::<Pod>(&pod).unwrap()
        };
        let (deleted, hook) = (Some("2026-01-01T00:00:00Z"), &json!({"preStop": {"sleep": {"seconds": 3}}}));
        assert!(works_on(&pod(deleted, hook, "True")));
        assert!(!works_on(&pod(None, hook, "True")), "the new one");
        assert!(!works_on(&pod(deleted, hook, "False")), "it has ended, or its node is lost");
        assert!(!works_on(&pod(deleted, &json!({}), "True")), "it was told at once");
    }
}
