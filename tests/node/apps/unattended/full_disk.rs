//! Something outside of Kubernetes fills the disk at once, and frees it ten minutes later.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use bko_testkit::{Node, k3s};
use serde_json::{Value, json};

use super::witness::{self, APP, Traffic};
use super::{Server, within};
use bko_testkit::apps::world::{World, all, condition, items, mentions, name, ready, text};

const IMAGES: &str = "k3s ctr --namespace=k8s.io images";
const OUTAGE_MINUTES: u32 = 10;

pub(crate) async fn story(node: Arc<Node>) -> Result<()> {
    super::run(node, async |world| {
        let server = Server::install(world, json!({})).await?;
        within(10, "the database's log is stored", async || stores_its_log(world).await).await?;
        let platform = critical_pods(world).await?;
        let traffic = Traffic::start(world)?;
        within(2, "rows are written", async || has_more_rows(world, 10).await).await?;

        world.stage("the disk is full", outage(world)).await?;
        let titles =
            Vec::from_iter(server.hook.records()?.iter().map(|message| message["title"].to_string())).join("\n");
        eprintln!("the notifications during the outage:\n{titles}");
        let notified = mentions(&titles, &["disk"]);
        let returned = world.stage("everything returns", returns(world)).await;
        let rows = world.stage("no acknowledged row is lost", traffic.stop(world)).await.map(drop);
        let survived = world.stage("no pod of the platform was evicted", survived(world, &platform)).await;
        let deleted = world.stage("evicted pods are deleted", no_pod_is_left(world)).await;
        let works = world.stage("a build and a backup work", works(world)).await;
        all([
            notified,
            returned,
            rows,
            survived,
            deleted,
            works,
            world.stage("init loads a lost image", reloads(world)).await,
        ])
    })
    .await
}

async fn pods(world: &World) -> Result<Vec<Value>> {
    Ok(items(&world.get("/api/v1/pods").await?["items"]).to_vec())
}

fn has_ended(pod: &Value) -> bool {
    matches!(text(&pod["status"]["phase"]), "Failed" | "Succeeded")
}

fn is_of_job(pod: &Value) -> bool {
    pod["metadata"]["ownerReferences"][0]["kind"] == "Job"
}

/// The name and the uid of each pod that the kubelet must not evict.
async fn critical_pods(world: &World) -> Result<BTreeSet<String>> {
    let mut pods = pods(world).await?;
    pods.retain(|pod| text(&pod["spec"]["priorityClassName"]).starts_with("system-") && !has_ended(pod));
    // The provisioner's short-lived helpers are critical too.
    pods.retain(|pod| pod["metadata"]["namespace"] != "kube-system" && pod["metadata"]["deletionTimestamp"].is_null());
    Ok(pods.iter().map(|pod| format!("{} {}", name(pod), text(&pod["metadata"]["uid"]))).collect())
}

async fn has_more_rows(world: &World, than: usize) -> Result<()> {
    let count = witness::rows(world).await?.len();
    ensure!(count > than, "the witness has {count} rows");
    Ok(())
}

async fn stores_its_log(world: &World) -> Result<()> {
    let database = world.object(APP, "postgres/db").await?;
    let is_well = ready(&database)["status"] == "True" && condition(&database, "Log")["reason"] == "Streaming";
    ensure!(is_well, "{}", database["status"]["conditions"]);
    Ok(())
}

async fn outage(world: &World) -> Result<()> {
    let (file, most) = (format!("{}/filler", k3s::DATA), k3s::usage()?.free_disk.saturating_sub(64 << 20));
    let script = format!("fallocate --length {most} {file}; cat /dev/zero >>{file}");
    mentions(&world.ends(1, "", &script).await?, &["No space left on device"])?;
    for minute in 1..=OUTAGE_MINUTES {
        // Like a runaway log, the file also takes the space that evictions free.
        for _ in 0..12 {
            tokio::time::sleep(Duration::from_secs(5)).await;
            world.ends(1, "", &format!("cat /dev/zero >>{file}")).await?;
        }
        // The API server may be unable to answer.
        let listed = tokio::time::timeout(Duration::from_secs(3), pods(world)).await.ok().and_then(Result::ok);
        let counts = listed.map(|pods| (pods.len(), pods.iter().filter(|pod| has_ended(pod)).count()));
        let free = k3s::usage()?.free_disk >> 20;
        eprintln!("minute {minute}: {free} MiB are free; all pods and ended pods: {counts:?}");
    }
    std::fs::remove_file(file)?;
    // kine exits when it cannot compact its database.
    k3s::restart_ended(&world.node).await
}

/// The kubelet reports disk pressure for five more minutes, and a container may wait as long for its restart.
async fn returns(world: &World) -> Result<()> {
    within(20, "the node takes pods, and all servers are ready", async || {
        let nodes = world.get("/api/v1/nodes").await?;
        let taints = &nodes["items"][0]["spec"]["taints"];
        ensure!(items(taints).is_empty(), "the node has the taints {taints}");
        let mut unready = pods(world).await?;
        unready.retain(|pod| !is_of_job(pod) && !has_ended(pod) && ready(pod)["status"] != "True");
        ensure!(unready.is_empty(), "not ready: {:?}", Vec::from_iter(unready.iter().map(name)));
        has_more_rows(world, 0).await
    })
    .await?;
    let before = within(5, "the witness answers", async || witness::rows(world).await).await?.len();
    within(15, "rows and the log are stored again, by the same release", async || {
        has_more_rows(world, before).await?;
        let app = world.app(APP).await?;
        let status = &app["status"];
        ensure!(status["phase"] == "Running" && status["latestRelease"] == 1, "{status}");
        stores_its_log(world).await
    })
    .await
}

async fn survived(world: &World, before: &BTreeSet<String>) -> Result<()> {
    mentions(&format!("{before:?}"), &["bko-apps-nodes-", "registry-", "control-plane-db-0", "logs-0"])?;
    let after = critical_pods(world).await?;
    ensure!(after == *before, "these pods differ: {:?}", Vec::from_iter(before.symmetric_difference(&after)));
    Ok(())
}

async fn no_pod_is_left(world: &World) -> Result<()> {
    within(7, "only pods of Jobs have ended", async || {
        let mut ended = pods(world).await?;
        ended.retain(has_ended);
        let names = Vec::from_iter(ended.iter().map(name));
        ensure!(ended.iter().all(is_of_job) && ended.len() <= 10, "these pods have ended: {names:?}");
        Ok(())
    })
    .await
}

async fn works(world: &World) -> Result<()> {
    let script = format!(
        "echo '# changed' >>index.cgi
        bko-install app --app {APP} deploy --working-tree
        bko-install app --app {APP} pg backup db"
    );
    world.ends(0, APP, &script).await.map(drop)
}

async fn reloads(world: &World) -> Result<()> {
    let ours = format!("{IMAGES} list | grep library/bko-install:");
    let listed = world.sh("", &ours).await?;
    // containerd also knows the image by its id, under the same digest.
    let digest = listed.split_whitespace().nth(2).unwrap_or_default();
    ensure!(digest.starts_with("sha256:"), "{listed}");
    world.sh("", &format!("{IMAGES} list | grep {digest} | cut -d ' ' -f 1 | xargs {IMAGES} remove --sync")).await?;
    let checked = world.ends(0, "", "bko-install cluster check || true").await?;
    world.install_server("--values backup.yaml --values images.yaml --values story.yaml").await?;
    let pinned = mentions(&world.sh("", &ours).await?, &["io.cri-containerd.pinned=pinned"]);
    let restart = "kubectl -n bko-apps-nodes rollout restart daemonset/bko-apps-nodes
        kubectl -n bko-apps-nodes rollout status daemonset/bko-apps-nodes --timeout=5m";
    all([mentions(&checked, &["the node has lost"]), pinned, world.ends(0, "", restart).await.map(drop)])
}
