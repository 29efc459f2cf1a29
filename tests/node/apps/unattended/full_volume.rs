//! An app fills its volume at 20 MB a second. Only that app stops, and the guide's commands bring it back.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::{ADDRESS, Node, k3s};
use serde_json::{Value, json};

use super::witness::Traffic;
use super::{Server, within};
use bko_testkit::apps::internet::DOMAIN;
use bko_testkit::apps::world::{World, all, condition, items, mentions, name, ready, write};

const APP: &str = "shop";
const SIZE_BYTES: u64 = 200 << 20;
const OPEN: &str = "bko-install app volumes shell data -a shop";
/// Writes while the folder `exports` exists. As the first process of its container, it ignores SIGTERM.
const START: &str = "httpd -p $PORT -h /data
while true; do
    busybox sleep 1 &
    if [ -d /data/exports ]; then busybox dd if=/dev/zero bs=1000000 count=20 >>/data/exports/all 2>/dev/null; fi
    wait
done
";

pub(crate) async fn story(node: Arc<Node>) -> Result<()> {
    super::run(node, async |world| {
        let server = Server::install(world, json!({})).await?;
        world.stage("the app is deployed", deploy(world)).await?;
        let traffic = Traffic::start(world)?;
        world.stage("it fills its volume and is stopped", fill(world)).await?;
        all([
            world.stage("the notification names it", is_notified(&server)).await,
            world.stage("the commands explain the stop", is_explained(world)).await,
            world.stage("the guide's commands bring it back", recover(world)).await,
            world.stage("nothing was evicted", nothing_was_evicted(world)).await,
            world.stage("the witness lost no request", traffic.stop_without_failures(world)).await,
            world.stage("a shell under disk pressure says why it fails", shell_is_refused(world)).await,
            world.stage("the pressure ends with a tenth of the disk free", pressure_ends(world)).await,
        ])
    })
    .await
}

async fn deploy(world: &World) -> Result<()> {
    let web = json!({"volumes": [{"name": "data", "path": "/data"}]});
    write("shop/shpyrd.yaml", json!({"processes": {"web": web}, "rollout": {"watch": "0s"}}).to_string())?;
    write("shop/Dockerfile", "FROM busybox:1.37\nCOPY --chmod=755 start.sh /\nUSER 1000\n")?;
    write("shop/Procfile", "web: sh /start.sh\n")?;
    write("shop/start.sh", START)?;
    let script = "bko-install app create shop
        bko-install app volumes create data --size 200Mi -a shop
        bko-install app deploy --working-tree -a shop";
    world.ends(0, APP, script).await.map(drop)
}

async fn fill(world: &World) -> Result<()> {
    world.ends(0, "", &format!("{OPEN} -- 'echo precious > index.html; mkdir -m 700 exports'")).await?;
    within(15, "the app is stopped", async || {
        let app = world.app(APP).await?;
        ensure!(ready(&app)["reason"] == "StoppedForDisk", "{}", app["status"]);
        let pods = world.get("/api/v1/namespaces/app-shop/pods").await?;
        ensure!(!items(&pods["items"]).iter().any(|pod| name(pod).starts_with("shop-web-")), "it still writes");
        Ok(())
    })
    .await
}

async fn is_notified(server: &Server) -> Result<()> {
    within(10, "a notification names the app and its volume", async || {
        let records = server.hook.records()?;
        let names_it =
            |record: &&Value| record["app"] == APP && mentions(&record.to_string(), &["was stopped", OPEN]).is_ok();
        eprintln!("{}", records.iter().find(names_it).with_context(|| format!("{records:?}"))?);
        Ok(())
    })
    .await
}

async fn is_explained(world: &World) -> Result<()> {
    let mut outcomes = Vec::new();
    for command in ["app list", "app info -a shop", "app ps -a shop", "cluster usage"] {
        let printed = world.sh("", &format!("bko-install {command}")).await?;
        eprintln!("{printed}");
        outcomes.push(mentions(&printed, &[OPEN]));
    }
    all(outcomes)?;
    let log = "bko-install app logs --grep '[platform]' -a shop";
    within(2, "the log has the stop", async || mentions(&world.sh("", log).await?, &["Stopped: ", OPEN])).await?;
    let usage = read_json(world, "cluster usage").await?;
    let volume = items(&usage["items"]).iter().find(|item| item["kind"] == "volumes").context("no volume")?;
    ensure!(volume["project"] == APP && volume["diskBytes"].as_u64() > Some(SIZE_BYTES), "{usage}");
    let database = items(&usage["items"]).iter().find(|item| item["kind"] == "databases").context("no database")?;
    ensure!(database["memoryBytes"].as_u64() > Some(0), "{usage}");
    let volumes = read_json(world, "app volumes list -a shop").await?;
    ensure!(volumes[0]["usedBytes"].as_u64() > Some(SIZE_BYTES), "{volumes}");
    Ok(())
}

async fn read_json(world: &World, command: &str) -> Result<Value> {
    Ok(serde_json::from_str(&world.sh("", &format!("bko-install {command} --json 2>/dev/null")).await?)?)
}

async fn recover(world: &World) -> Result<()> {
    let guide = include_str!("../../../../docs/apps/server.md");
    let mut blocks = guide.split("```").filter_map(|block| block.strip_prefix("sh\n"));
    let commands = blocks.find(|block| block.contains(OPEN)).context("the guide has no such commands")?;
    eprintln!("{}", world.ends(0, "", commands).await?);
    within(10, "the same release serves the remaining file", async || {
        let app = world.app(APP).await?;
        ensure!(ready(&app)["reason"] == "Running" && app["status"]["latestRelease"] == 1, "{}", app["status"]);
        let request = format!("curl -fsS --insecure --resolve {APP}.{DOMAIN}:443:{ADDRESS} https://{APP}.{DOMAIN}/");
        mentions(&world.sh("", &request).await?, &["precious"])
    })
    .await?;
    mentions(&world.sh("", "bko-install app volumes resize data 1Gi -a shop").await?, &["1Gi", "Bound"])
}

async fn nothing_was_evicted(world: &World) -> Result<()> {
    let events = world.get("/api/v1/events").await?;
    let is_eviction = |event: &&Value| event["reason"] == "Evicted" || event["reason"] == "NodeHasDiskPressure";
    let found = Vec::from_iter(items(&events["items"]).iter().filter(is_eviction));
    ensure!(found.is_empty(), "{found:?}");
    Ok(())
}

/// Resizes a file outside of Kubernetes so that this share of the disk is free.
async fn leave_free(world: &World, percent: u64) -> Result<()> {
    let file = format!("{}/filler", k3s::DATA);
    let present = std::fs::metadata(&file).map_or(0, |file| file.len());
    let size = (present + k3s::usage()?.free_disk).saturating_sub(k3s::DISK / 100 * percent);
    world.sh("", &format!("truncate --size {size} {file}; fallocate --length {size} {file}")).await.map(drop)
}

async fn shell_is_refused(world: &World) -> Result<()> {
    within(3, "the node has disk pressure", async || {
        leave_free(world, 2).await?;
        let node = world.get("/api/v1/nodes/node1").await?;
        ensure!(condition(&node, "DiskPressure")["status"] == "True", "{}", node["status"]["conditions"]);
        Ok(())
    })
    .await?;
    mentions(&world.ends(1, "", &format!("{OPEN} -- ls")).await?, &["DiskPressure", k3s::STORAGE])
}

async fn pressure_ends(world: &World) -> Result<()> {
    within(10, "the node takes pods", async || {
        leave_free(world, 10).await?;
        let node = world.get("/api/v1/nodes/node1").await?;
        ensure!(items(&node["spec"]["taints"]).is_empty(), "{}", node["spec"]);
        Ok(())
    })
    .await?;
    mentions(&world.ends(0, "", &format!("{OPEN} -- cat index.html")).await?, &["precious"])
}
