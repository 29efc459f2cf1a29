//! On a server with room for one daemon, an idle one makes way for a build and for an app, and a sleeping one prunes.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_testkit::{Node, eventually, k3s};

use crate::apps::server::{deploy, page};
use bko_testkit::apps::world::{World, all, items};

/// Two such daemons never fit into the node, nor does one beside an instance of the size `large`.
const FLAGS: &str = "--set prometheus.enabled=false --set projects.idleSeconds=3600 --set apps.watchSeconds=0 \
    --set 'projects.defaults=[{match: {repo: \"apps/*\"}, resources: {requests: {cpu: 50m, memory: 2000Mi}}}]' \
    --set 'apps.sizes={small: {cpu: 100m, memory: 64Mi}, large: {cpu: 100m, memory: 2000Mi}}' \
    --set apps.defaultSize=small";
const BUILDS: &str = "/api/v1/namespaces/buildkit-builds";

pub(crate) async fn idle_daemons_and_their_caches_give_way(node: Arc<Node>) -> Result<()> {
    World::tell(node, story).await
}

async fn story(world: &World) -> Result<()> {
    world.install_server(FLAGS).await?;
    world.stage("an idle daemon makes way for a build", for_a_build(world)).await?;
    let app = world.stage("an idle daemon makes way for an app", for_an_app(world)).await;
    all([app, world.stage("a sleeping cache is pruned when the disk fills", for_the_disk(world)).await])
}

/// How many projects have an Event with this reason.
async fn told(world: &World, reason: &str) -> Result<usize> {
    Ok(items(&world.get(&format!("{BUILDS}/events?fieldSelector=reason={reason}")).await?["items"]).len())
}

async fn for_a_build(world: &World) -> Result<()> {
    deploy(world, "first").await?;
    deploy(world, "second").await?;
    let gave_way = told(world, "GaveWay").await?;
    ensure!(gave_way == 1, "{gave_way} daemons gave way");
    page(world, "first").await.map(drop)
}

async fn for_an_app(world: &World) -> Result<()> {
    world.sh("first", "bko-install app resize web=large").await?;
    let none_waits = eventually("no daemon runs, or waits for room", async || {
        let pods = world.get(&format!("{BUILDS}/pods?labelSelector=app.kubernetes.io/component=buildkitd")).await?;
        ensure!(items(&pods["items"]).is_empty(), "{}", pods["items"][0]["status"]);
        Ok(())
    });
    let none_waits = none_waits.await;
    world.sh("first", "bko-install app resize web=small").await?;
    none_waits
}

async fn for_the_disk(world: &World) -> Result<()> {
    let storage = k3s::STORAGE;
    let layers = async || {
        let found = world.sh("", &format!("find {storage} -path '*/runc-*/snapshots/snapshots/*' -prune")).await?;
        anyhow::Ok(found.lines().count())
    };
    let before = layers().await?;
    ensure!(before > 0 && told(world, "WokenToPrune").await? == 0, "the caches are empty already");
    let fill = format!(
        "read -r size used < <(df -B1 --output=size,used {storage} | tail -1)
         fallocate -l $((size * 77 / 100 - used)) {storage}/data"
    );
    world.sh("", &fill).await?;
    let pruned = eventually("a cache is pruned", async || {
        tokio::time::sleep(std::time::Duration::from_secs(1)).await;
        ensure!(told(world, "WokenToPrune").await? > 0, "no daemon was woken");
        ensure!(layers().await? < before, "all {before} layers are there");
        Ok(())
    });
    let pruned = pruned.await;
    world.sh("", &format!("rm {storage}/data")).await?;
    pruned
}
