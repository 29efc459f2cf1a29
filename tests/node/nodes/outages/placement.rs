//! Which node has what.

use anyhow::{Context as _, Result};
use serde_json::Value;

use bko_testkit::apps::world::{World, items, name, text};

/// A namespace, and the labels of pods there.
pub(super) type Pods = (&'static str, &'static str);

pub(super) const WEB: Pods = ("app-shop", "shpyrd.io/process%3Dweb");
pub(super) const GATEWAYS: Pods = ("buildkit-operator", "app.kubernetes.io/component%3Dgateway");

/// Those that are ready and not ending.
pub(super) async fn pods(world: &World, (namespace, labels): Pods) -> Result<Vec<Value>> {
    let all = world.get(&format!("/api/v1/namespaces/{namespace}/pods?labelSelector={labels}")).await?;
    let serves = |pod: &&Value| {
        pod["metadata"]["deletionTimestamp"].is_null() && bko_testkit::apps::world::ready(pod)["status"] == "True"
    };
    Ok(items(&all["items"]).iter().filter(serves).cloned().collect())
}

pub(super) fn node_of(pod: &Value) -> &str {
    text(&pod["spec"]["nodeName"])
}

/// A node for each of those [`pods`].
pub(super) async fn nodes_of(world: &World, which: Pods) -> Result<Vec<String>> {
    Ok(pods(world, which).await?.iter().map(|pod| node_of(pod).to_owned()).collect())
}

/// The node of the pod that holds a Lease.
pub(super) async fn leader(world: &World, namespace: &str, lease: &str) -> Result<String> {
    let lease = world.get(&format!("/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases/{lease}")).await?;
    let (holder, all) =
        (text(&lease["spec"]["holderIdentity"]), world.get(&format!("/api/v1/namespaces/{namespace}/pods")).await?);
    let pod = items(&all["items"]).iter().find(|pod| holder.starts_with(name(pod)));
    Ok(node_of(pod.with_context(|| format!("no pod is {holder:?}"))?).to_owned())
}

/// During the work, no other node takes a new pod.
pub(super) async fn only_on<T>(world: &World, node: &str, work: impl Future<Output = Result<T>>) -> Result<T> {
    let others = format!("--selector 'kubernetes.io/hostname!={node}'");
    world.sh("", &format!("kubectl cordon {others}")).await?;
    let outcome = Box::pin(work).await;
    world.sh("", &format!("kubectl uncordon {others}")).await?;
    outcome
}
