//! The wait of a rollback or a return, which begins among broken pods.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use bko_base::object::{Live, ObjectId};
use bko_base::readiness::is_owned_by;
use serde_json::Value;

use super::WaitError;
use crate::cluster::Cluster;
use crate::cluster::applied::Applied;
use crate::cluster::observe::Policies;
use crate::cluster::request::now;

/// A pod that crashed because of the revision that is left recovers only at the kubelet's next attempt.
const CRASH_GRACE_PERIOD: Duration = Duration::from_secs(90);
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// Waits for a level as [`super::level`] does, but gives failing pods time.
pub(crate) async fn recovery(cluster: &Cluster, applied: &[Applied], policies: &Policies) -> Result<(), WaitError> {
    let patient_until = cluster.limits.deadline.min(now() + CRASH_GRACE_PERIOD);
    loop {
        match super::level(cluster, applied, policies).await {
            Err(WaitError::NotReady(why)) if !why.timed_out && now() + RETRY_INTERVAL < patient_until => {}
            result => return result,
        }
        // The next wait notices an interruption.
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}

/// Deletes the broken pods of a later revision, which an ordered StatefulSet never replaces. If that fails, the wait's
/// error names the command to run.
pub(crate) async fn replace_stuck_pods(cluster: &Cluster, applied: &[Applied]) -> Infallible {
    let mut replaced = BTreeSet::new();
    loop {
        for set in applied.iter().filter(|object| object.id.group == "apps" && object.id.kind == "StatefulSet") {
            for (pod, uid) in stuck_pods(cluster, &set.id).await.unwrap_or_default() {
                if !replaced.contains(&pod) && cluster.delete(&pod, &uid).await.is_ok() {
                    replaced.insert(pod);
                }
            }
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}

/// The stuck pods of a StatefulSet, each with its UID.
async fn stuck_pods(cluster: &Cluster, id: &ObjectId) -> Option<Vec<(ObjectId, String)>> {
    let (set, namespace) = (cluster.get(id).await.ok()??, id.namespace.as_deref()?);
    let pods: Vec<Value> = cluster.ask(&format!("/api/v1/namespaces/{namespace}/pods")).await.ok()?.items()?;
    let named =
        |pod: &Value| Some((ObjectId::core("Pod", Some(namespace), Live(pod).name()?), Live(pod).uid()?.to_owned()));
    Some(pods.iter().filter(|pod| is_stuck(&set, pod)).filter_map(named).collect())
}

/// Whether a pod is not ready, and has another template than its StatefulSet is rolling out to all pods.
fn is_stuck(set: &Value, pod: &Value) -> bool {
    let (strategy, status) = (&set["spec"]["updateStrategy"], &set["status"]);
    let updates_all =
        strategy["type"] != "OnDelete" && strategy["rollingUpdate"]["partition"].as_u64().unwrap_or_default() == 0;
    let mut conditions = pod["status"]["conditions"].as_array().into_iter().flatten();
    updates_all
        && status["observedGeneration"] == set["metadata"]["generation"]
        && Live(set).uid().is_some_and(|uid| is_owned_by(pod, uid))
        && Live(pod).label("controller-revision-hash") != status["updateRevision"].as_str()
        && !Live(pod).is_terminating()
        && !conditions.any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_an_unready_pod_of_another_template_is_stuck() {
        let set = |observed: u32, strategy: Value| {
            json!({
                "metadata": {"uid": "u", "generation": 3}, "spec": {"updateStrategy": strategy},
                "status": {"observedGeneration": observed, "updateRevision": "good"},
            })
        };
        let pod = |owner: &str, revision: &str, ready: &str| {
            let owners = json!([{"controller": true, "uid": owner}]);
            json!({
                "metadata": {"labels": {"controller-revision-hash": revision}, "ownerReferences": owners},
                "status": {"conditions": [{"type": "Ready", "status": ready}]},
            })
        };
        let (rolling, broken) = (set(3, json!({})), pod("u", "bad", "False"));
        assert!(is_stuck(&rolling, &broken));
        for other in [pod("u", "bad", "True"), pod("u", "good", "False"), pod("another", "bad", "False")] {
            assert!(!is_stuck(&rolling, &other), "{other}");
        }
        let partitioned = json!({"rollingUpdate": {"partition": 1}});
        for other in [set(2, json!({})), set(3, json!({"type": "OnDelete"})), set(3, partitioned)] {
            assert!(!is_stuck(&other, &broken), "{other}");
        }
    }
}
