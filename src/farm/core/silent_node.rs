//! A node that does not answer: how a pod shows that, and what to say. Pure.

use std::time::Duration;

use crate::cached::CachedPod;

/// The reason of the fault.
pub(crate) const NODE_LOST: &str = "NodeLost";

/// The taint by which a node is declared to be down.
pub(crate) const OUT_OF_SERVICE: &str = "node.kubernetes.io/out-of-service";

/// A node that restarts may be back within this time after Kubernetes has missed it.
pub(crate) const RESTART: Duration = Duration::from_secs(30);

/// The node of a pod, if it does not answer. The pod's StatefulSet makes no other until the node is back or is
/// declared to be down.
pub(crate) fn of(pod: &CachedPod) -> Option<&str> {
    let status = &pod.status;
    let disruption = status.conditions.get("DisruptionTarget").and_then(|condition| condition.reason.as_deref());
    let evicted = pod.metadata.deletion_timestamp.is_some()
        && (status.reason.as_deref() == Some("NodeLost") || disruption == Some("DeletionByTaintManager"));
    // A kubelet would give a reason. The node controller changes this condition alone.
    let missed = status.conditions.get("Ready").is_some_and(|ready| ready.status == "False" && ready.reason.is_none())
        && status.conditions.holding("ContainersReady").is_some();
    pod.spec.node_name.as_deref().filter(|_| missed || evicted)
}

pub(crate) fn message(node: &str) -> String {
    format!(
        "node {node} is not responding; the daemon returns with its cache when the node recovers; if the node \
             is permanently down, run: kubectl taint node {node} {OUT_OF_SERVICE}=nodeshutdown:NoExecute"
    )
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_pod_tells_that_its_node_was_missed_before_it_is_evicted() {
        for (containers, reason, node) in
            [("True", None, Some("n1")), ("False", None, None), ("True", Some("ReadinessGatesNotReady"), None)]
        {
            let ready = json!({"type": "Ready", "status": "False", "reason": reason});
            let status = json!({"conditions": [ready, {"type": "ContainersReady", "status": containers}]});
            let pod = bko_base::json::from_value(&json!({"spec": {"nodeName": "n1"}, "status": status})).unwrap();
            assert_eq!(of(&pod), node);
        }
    }
}
