//! Pods that tests make themselves.

use bko_testkit::{Node, in_time};
use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use kube::api::PostParams;
use serde_json::{Value, json};

use crate::farm::installed::until;

/// Makes a pod of one container, which asks for a share of the processor. Without one it gets next to no time while
/// other tests build, and can take minutes to start.
async fn create_pod(node: &Node, namespace: &str, name: &str, mut spec: Value) -> anyhow::Result<()> {
    spec["containers"][0]["resources"] = json!({"requests": {"cpu": "50m"}});
    let pod = serde_json::from_value(json!({"metadata": {"name": name}, "spec": spec}))?;
    Api::<Pod>::namespaced(node.client(), namespace).create(&PostParams::default(), &pod).await?;
    Ok(())
}

/// Runs a pod until it is ready.
pub(crate) async fn run_pod(node: &Node, namespace: &str, name: &str, spec: Value) -> anyhow::Result<Pod> {
    create_pod(node, namespace, name, spec).await?;
    in_time("the pod is ready", node.wait_ready(namespace, name)).await?
}

/// Runs a pod that succeeds, and returns what it printed.
pub(crate) async fn run_to_end(node: &Node, namespace: &str, name: &str, container: Value) -> anyhow::Result<String> {
    create_pod(node, namespace, name, json!({"restartPolicy": "Never", "containers": [container]})).await?;
    let succeeded = |pod: Option<&Pod>| {
        pod.and_then(|pod| pod.status.as_ref()).is_some_and(|status| status.phase.as_deref() == Some("Succeeded"))
    };
    let pods = Api::namespaced(node.client(), namespace);
    until(&pods, name, "has succeeded", succeeded).await?;
    node.logs(namespace, name).await
}
