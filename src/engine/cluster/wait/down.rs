//! A DaemonSet counts nodes that are down, and never becomes ready while there is one. It must hold up no installation.

use std::collections::BTreeSet;
use std::time::Duration;

use bko_base::object::{Live, ObjectId};
use bko_base::readiness::is_owned_by;
use serde_json::Value;

use crate::cluster::{ApiAnswer, Cluster};

/// The pause before each look. Most DaemonSets are ready before the first.
const PAUSE: Duration = Duration::from_secs(5);

/// Returns once a DaemonSet lacks only the pods of nodes that are not ready, with their names. It never returns for
/// another kind, or for somebody who may not list pods and nodes.
pub(super) async fn only_lacks(cluster: &Cluster, id: &ObjectId) -> Vec<String> {
    if (id.group.as_str(), id.kind.as_str()) != ("apps", "DaemonSet") {
        return std::future::pending().await;
    }
    loop {
        tokio::time::sleep(PAUSE).await;
        if let Some(nodes) = look(cluster, id).await {
            return nodes;
        }
    }
}

async fn look(cluster: &Cluster, id: &ObjectId) -> Option<Vec<String>> {
    let list = async |path: String| match cluster.ask(&path).await {
        Ok(ApiAnswer::Yes(list)) => list["items"].as_array().cloned(),
        _ => None,
    };
    let set = cluster.get(id).await.ok()??;
    let pods = list(format!("/api/v1/namespaces/{}/pods", id.namespace.as_ref()?)).await?;
    let nodes = unserved(&set, &pods)?;
    for node in &nodes {
        if list(format!("/api/v1/nodes?fieldSelector=metadata.name%3D{node}")).await?.iter().any(is_ready) {
            return None;
        }
    }
    Some(nodes)
}

/// The nodes whose pod is not ready or not current, if there are some, and all others have one that is.
fn unserved(set: &Value, pods: &[Value]) -> Option<Vec<String>> {
    let (uid, status) = (Live(set).uid()?, &set["status"]);
    let generation = &set["metadata"]["annotations"]["deprecated.daemonset.template.generation"];
    let serves = |pod: &&Value| {
        is_ready(pod)
            && !Live(pod).is_terminating()
            && pod["metadata"]["labels"]["pod-template-generation"] == *generation
    };
    let node = |pod: &Value| pod["spec"]["nodeName"].as_str().map(str::to_owned);
    let own = || pods.iter().filter(|pod| is_owned_by(pod, uid));
    let all: BTreeSet<_> = own().filter_map(node).collect();
    let served: BTreeSet<_> = own().filter(serves).filter_map(node).collect();
    let is_whole = status["observedGeneration"] == set["metadata"]["generation"]
        && status["desiredNumberScheduled"].as_u64()? <= u64::try_from(all.len()).ok()?;
    (is_whole && !served.is_empty() && served != all).then(|| all.difference(&served).cloned().collect())
}

/// Of a pod or a node.
pub(super) fn is_ready(object: &Value) -> bool {
    let mut conditions = object["status"]["conditions"].as_array().into_iter().flatten();
    conditions.any(|one| one["type"] == "Ready" && one["status"] == "True")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn of(pods: &[(&str, &str, &str)]) -> Option<String> {
        let set = json!({
            "metadata": {"uid": "u", "generation": 2, "annotations": {"deprecated.daemonset.template.generation": "2"}},
            "status": {"observedGeneration": 2, "desiredNumberScheduled": 3},
        });
        let pod = |(node, generation, ready): &(&str, &str, &str)| {
            let owners = json!([{"controller": true, "uid": "u"}]);
            json!({
                "metadata": {"labels": {"pod-template-generation": generation}, "ownerReferences": owners},
                "spec": {"nodeName": node},
                "status": {"conditions": [{"type": "Ready", "status": ready}]},
            })
        };
        unserved(&set, &pods.iter().map(pod).collect::<Vec<_>>()).map(|nodes| nodes.join(" "))
    }

    #[test]
    fn a_node_is_served_by_a_ready_pod_of_the_current_template() {
        let first = ("a", "2", "True");
        assert_eq!(of(&[first, ("b", "1", "True"), ("c", "2", "False")]).unwrap(), "b c");
        assert_eq!(of(&[first, ("b", "1", "True"), ("b", "2", "True"), ("c", "1", "False")]).unwrap(), "c");
    }

    #[test]
    fn nothing_is_excused_while_a_node_has_no_pod_or_none_is_served() {
        assert_eq!(of(&[("a", "2", "True"), ("b", "2", "False")]), None);
        assert_eq!(of(&[("a", "2", "False"), ("b", "2", "False"), ("c", "2", "False")]), None);
    }
}
