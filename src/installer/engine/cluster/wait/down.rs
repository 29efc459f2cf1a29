//! A DaemonSet counts nodes that are down, and never becomes ready while there is one. It must hold up no installation.

use std::collections::BTreeSet;
use std::time::Duration;

use bko_base::json::from_value;
use bko_base::object::ObjectId;
use k8s_openapi::api::apps::v1::DaemonSet;
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::ResourceExt as _;

use crate::cluster::Cluster;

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
    let set: DaemonSet = from_value(&cluster.get(id).await.ok()??).ok()?;
    let path = format!("/api/v1/namespaces/{}/pods", id.namespace.as_ref()?);
    let pods: Vec<Pod> = cluster.ask(&path).await.ok()?.items()?;
    let nodes = unserved(&set, &pods)?;
    for node in &nodes {
        let answer = cluster.ask(&format!("/api/v1/nodes?fieldSelector=metadata.name%3D{node}")).await.ok()?;
        if answer.items::<Node>()?.iter().any(is_node_ready) {
            return None;
        }
    }
    Some(nodes)
}

/// The nodes whose pod is not ready or not current, if there are some, and all others have one that is.
fn unserved(set: &DaemonSet, pods: &[Pod]) -> Option<Vec<String>> {
    let (uid, status) = (set.uid()?, set.status.as_ref()?);
    let generation = set.annotations().get("deprecated.daemonset.template.generation");
    let serves = |pod: &&Pod| {
        is_pod_ready(pod)
            && pod.metadata.deletion_timestamp.is_none()
            && pod.labels().get("pod-template-generation") == generation
    };
    let node = |pod: &Pod| pod.spec.as_ref()?.node_name.clone();
    let is_own =
        |pod: &&Pod| pod.owner_references().iter().any(|owner| owner.controller == Some(true) && owner.uid == uid);
    let own = || pods.iter().filter(is_own);
    let all: BTreeSet<_> = own().filter_map(node).collect();
    let served: BTreeSet<_> = own().filter(serves).filter_map(node).collect();
    let is_whole = status.observed_generation == set.metadata.generation
        && usize::try_from(status.desired_number_scheduled).ok()? <= all.len();
    (is_whole && !served.is_empty() && served != all).then(|| all.difference(&served).cloned().collect())
}

pub(super) fn is_pod_ready(pod: &Pod) -> bool {
    let mut conditions = pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
    conditions.any(|condition| condition.type_ == "Ready" && condition.status == "True")
}

fn is_node_ready(node: &Node) -> bool {
    let mut conditions = node.status.iter().flat_map(|status| status.conditions.iter().flatten());
    conditions.any(|condition| condition.type_ == "Ready" && condition.status == "True")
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
        let pods: Vec<Pod> = pods.iter().map(|row| from_value(&pod(row)).unwrap()).collect();
        unserved(&from_value(&set).unwrap(), &pods).map(|nodes| nodes.join(" "))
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
