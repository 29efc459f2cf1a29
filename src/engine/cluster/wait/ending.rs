//! A Deployment is ready while its old pods still end. One with a `preStop` hook has not even been told to: a
//! controller leads on with its old settings, and would act on what is asked for right after the run.

use std::time::Duration;

use bko_base::object::{Live, ObjectId};
use serde_json::Value;

use super::down::is_ready;
use crate::cluster::applied::Applied;
use crate::cluster::request::now;
use crate::cluster::{ApiAnswer, Cluster};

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
    let deployment = cluster.get(id).await.ok()?.filter(|deployment| has_hook(&deployment["spec"]["template"]))?;
    let path = format!("/api/v1/namespaces/{}/pods", id.namespace.as_ref()?);
    let ApiAnswer::Yes(pods) = cluster.ask(&path).await.ok()? else { return None };
    let labels = deployment["spec"]["selector"]["matchLabels"].as_object()?;
    let is_own = |pod: &&Value| labels.iter().all(|(name, value)| pod["metadata"]["labels"][name] == *value);
    Some(pods["items"].as_array()?.iter().filter(is_own).any(works_on))
}

fn has_hook(pod: &Value) -> bool {
    let mut containers = pod["spec"]["containers"].as_array().into_iter().flatten();
    containers.any(|container| container["lifecycle"]["preStop"].is_object())
}

fn works_on(pod: &Value) -> bool {
    Live(pod).is_terminating() && has_hook(pod) && is_ready(pod)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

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
            pod
        };
        let (deleted, hook) = (Some("2026-01-01T00:00:00Z"), &json!({"preStop": {"sleep": {"seconds": 3}}}));
        assert!(works_on(&pod(deleted, hook, "True")));
        assert!(!works_on(&pod(None, hook, "True")), "the new one");
        assert!(!works_on(&pod(deleted, hook, "False")), "it has ended, or its node is lost");
        assert!(!works_on(&pod(deleted, &json!({}), "True")), "it was told at once");
    }
}
