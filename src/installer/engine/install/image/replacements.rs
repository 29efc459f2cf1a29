//! Pulls the new images of each pod that has no second replica, on its node, before a run stops it.

use std::collections::BTreeSet;

use bko_base::object::ObjectId;
use bko_core::plan::{self, Action, Change, Plan};
use serde_json::Value;

use super::trial::Trial;
use super::{nodes, tell, text};
use crate::cluster::Cluster;
use crate::install::InstallError;

/// A DaemonSet stops one pod at a time, so its first nodes tell enough. Each trial takes a few seconds.
const MAX_NODES: usize = 10;

/// Fails if a node cannot pull such an image. `own_image` has had its trial, which is enough on a single node.
pub(in crate::install) async fn pull(cluster: &Cluster, plan: &Plan, own_image: &str) -> Result<(), InstallError> {
    let replaced: Vec<&Change> = plan.changes().filter(|change| causes_downtime(change)).collect();
    if replaced.is_empty() {
        return Ok(());
    }
    let node_count = nodes(cluster).await?.len();
    if node_count == 0 {
        return Ok(());
    }
    let mut pulled = BTreeSet::new();
    for change in replaced {
        let Some(live) = cluster.get(&change.id).await.map_err(InstallError::Apply)? else { continue };
        let (wanted, namespace) = (change.body.expose(), change.id.namespace.as_deref().unwrap_or_default());
        let pod = &wanted["spec"]["template"]["spec"];
        let secret = written_pull_secret(plan, &change.id, pod);
        let nodes = next_nodes(&live, pod, &pods(cluster, namespace).await?);
        for container in plan::containers_to_pull(&live, wanted) {
            let image = text(container, "/image");
            for node in nodes.iter().filter(|_| node_count > 1 || image != own_image) {
                if pulled.insert((image, node.clone())) {
                    tell(cluster, image, &format!("pulling it before {} stops", change.id));
                    Trial::of_container(namespace, pod, container, secret, node.as_deref()).run(cluster).await?;
                }
            }
        }
    }
    Ok(())
}

fn causes_downtime(change: &Change) -> bool {
    change.id.group == "apps"
        && match &change.action {
            Action::Recreate { .. } => true,
            Action::Configure { changes } => {
                changes.iter().any(|field| field.path.starts_with(".spec.template"))
                    && plan::stops_first(change.body.expose())
            }
            _ => false,
        }
}

/// A pull Secret of the pod that the plan has yet to write.
fn written_pull_secret<'a>(plan: &'a Plan, workload: &ObjectId, pod: &Value) -> Option<&'a Value> {
    let is_used = |id: &ObjectId| {
        let mut secrets = pod["imagePullSecrets"].as_array().into_iter().flatten();
        id.kind == "Secret" && id.namespace == workload.namespace && secrets.any(|it| it["name"] == id.name.as_str())
    };
    plan.changes().find(|change| change.action.is_change() && is_used(&change.id)).map(|change| change.body.expose())
}

/// The pods of a namespace; none if they may not be listed.
async fn pods(cluster: &Cluster, namespace: &str) -> Result<Vec<Value>, InstallError> {
    let answer = cluster.ask(&format!("/api/v1/namespaces/{namespace}/pods")).await.map_err(InstallError::Apply)?;
    Ok(answer.items().unwrap_or_default())
}

/// The nodes that will run the replacements of a workload's ready pods. `None` stands for the scheduler's choice,
/// because the new pods are placed by other rules. A pod that is not ready has nothing to lose.
fn next_nodes(live: &Value, wanted_pod: &Value, pods: &[Value]) -> BTreeSet<Option<String>> {
    let template = &live["spec"]["template"];
    let stays = ["nodeSelector", "affinity"].iter().all(|rule| template["spec"][*rule] == wanted_pod[*rule]);
    let serves = |pod: &&Value| {
        let mut labels = template["metadata"]["labels"].as_object().into_iter().flatten();
        let mut conditions = pod["status"]["conditions"].as_array().into_iter().flatten();
        labels.all(|(name, value)| pod["metadata"]["labels"][name] == *value)
            && conditions.any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
    };
    let node = |pod: &Value| stays.then(|| text(pod, "/spec/nodeName").to_owned());
    pods.iter().filter(serves).take(MAX_NODES).map(node).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_image_is_pulled_where_the_ready_pods_run_unless_they_move() {
        let pod = |app: &str, node: &str, ready: &str| {
            json!({
                "metadata": {"labels": {"app": app}}, "spec": {"nodeName": node},
                "status": {"conditions": [{"type": "Ready", "status": ready}]},
            })
        };
        let pods = [pod("edge", "a", "True"), pod("edge", "down", "False"), pod("other", "b", "True")];
        let live = json!({"spec": {"template": {"metadata": {"labels": {"app": "edge"}}, "spec": {}}}});
        assert_eq!(next_nodes(&live, &json!({}), &pods), BTreeSet::from([Some("a".to_owned())]));
        assert_eq!(next_nodes(&live, &json!({"nodeSelector": {"disk": "ssd"}}), &pods), BTreeSet::from([None]));
        assert!(next_nodes(&live, &json!({}), &pods[1..]).is_empty());
    }
}
