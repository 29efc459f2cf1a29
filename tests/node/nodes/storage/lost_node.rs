//! The node that has a project's volume is cordoned, cut off, killed and deleted.

use anyhow::{Context, Result, ensure};
use bko_testkit::installation::{BUILDS, bko};
use bko_testkit::{eventually, process};
use k8s_openapi::api::core::v1::Pod;
use kube::{Api, ResourceExt};
use serde_json::json;

use super::{Story, kubectl, request};

/// The status, an Event and `ps` say the same. Returns that.
async fn is_told(story: &Story<'_>, reason: &str, text: &str) -> Result<String> {
    let message = eventually(&format!("the status says \"{text}\""), async || {
        let message = story.says("Ready", reason).await?;
        ensure!(message.contains(text), "{message}");
        Ok(message)
    })
    .await?;
    story.event(reason, text).await?;
    let listed = process::output(bko(story.nodes, &["ps"])?).await?;
    ensure!(listed.contains(text), "{listed}");
    Ok(message)
}

/// Waits until the daemon's pod is evicted from a node that does not answer, and a route is refused for that.
async fn is_stuck_on(story: &Story<'_>, node: &str) -> Result<String> {
    let pods = Api::<Pod>::namespaced(story.nodes.client(), BUILDS);
    eventually("the pod is evicted", async || {
        pods.get(&format!("buildkitd-{}-0", story.key)).await?.metadata.deletion_timestamp.context("it is not")
    })
    .await?;
    let mend = format!("kubectl taint node {node} ");
    let message = is_told(story, "NodeLost", &mend).await?;
    let (status, answer) = story.farm.post("/route", &request(false)).await?;
    ensure!(status == 503 && answer.to_string().contains(&mend), "{status} {answer}");
    Ok(message)
}

/// Runs the command that a message ends with.
async fn obey(story: &Story<'_>, message: &str) -> Result<()> {
    kubectl(story.nodes, message.rsplit_once("kubectl ").context("no command")?.1).await.map(drop)
}

/// Waits until the project has another volume, made from this snapshot and on another node.
async fn has_left(story: &Story<'_>, node: &str, snapshot: &str) -> Result<()> {
    story.event("VolumeReplaced", &format!("from VolumeSnapshot {snapshot}")).await?;
    let route = story.route(false).await?;
    let claim = json!(story.claim().await?);
    ensure!(claim["spec"]["dataSource"]["name"] == snapshot && story.home().await? != node, "{claim}");
    story.build(&route.endpoint, "first", true).await?;
    story.farm.complete(&route).await
}

pub(super) async fn without_rights_a_cordoned_node_is_named(story: &Story<'_>) -> Result<()> {
    let (node, snapshot) = (story.home().await?, story.project().await?.status_or_default().last_snapshot);
    kubectl(story.nodes, &format!("cordon {node}")).await?;
    let given_up = async {
        let message = is_told(story, "Unschedulable", &format!("created on node {node}")).await?;
        obey(story, &message).await?;
        has_left(story, &node, &snapshot).await
    };
    // The build that waits meanwhile gets its daemon.
    let (route, ()) = tokio::try_join!(story.route(false), given_up)?;
    kubectl(story.nodes, &format!("uncordon {node}")).await?;
    story.rest(&route).await.map(drop)
}

pub(super) async fn a_node_that_was_cut_off_comes_back_with_the_cache(story: &Story<'_>) -> Result<()> {
    let (node, claim) = (story.home().await?, story.claim().await?.uid());
    let route = story.route(false).await?;
    story.build(&route.endpoint, "in-no-snapshot", false).await?;
    let machine = story.nodes.machine(&node)?;
    machine.cut_off().await?;
    is_stuck_on(story, &node).await?;
    kubectl(story.nodes, &format!("cordon {node}")).await?;
    machine.heal().await?;
    is_told(story, "NodeCordoned", &format!("kubectl uncordon {node}")).await?;
    kubectl(story.nodes, &format!("uncordon {node}")).await?;

    let again = story.route(false).await?;
    story.build(&again.endpoint, "in-no-snapshot", true).await?;
    ensure!(story.claim().await?.uid() == claim, "the claim was replaced");
    story.farm.complete(&route).await?;
    story.rest(&again).await.map(drop)
}

pub(super) async fn a_node_out_of_service_is_left_for_the_snapshot(story: &Story<'_>) -> Result<()> {
    let (node, snapshot) = (story.home().await?, story.project().await?.status_or_default().last_snapshot);
    let route = story.route(false).await?;
    story.build(&route.endpoint, "lost", false).await?;
    story.nodes.machine(&node)?.kill().await?;
    obey(story, &is_stuck_on(story, &node).await?).await?;
    story.event("NodeGone", &format!("node {node} is out of service")).await?;
    has_left(story, &node, &snapshot).await?;
    story.build(&route.endpoint, "lost", false).await?;
    story.rest(&route).await.map(drop)
}

pub(super) async fn a_project_at_zero_leaves_a_deleted_node(story: &Story<'_>) -> Result<()> {
    let (node, snapshot) = (story.home().await?, story.project().await?.status_or_default().last_snapshot);
    story.nodes.machine(&node)?.kill().await?;
    kubectl(story.nodes, &format!("delete node {node}")).await?;
    kubectl(story.nodes, "label node node1 pool=builds").await?;
    // The very first route is answered.
    let route = story.farm.route(&request(false)).await?;
    story.build(&route.endpoint, "lost", true).await?;
    story.event("NodeGone", &format!("node {node} was deleted")).await?;
    has_left(story, &node, &snapshot).await
}
