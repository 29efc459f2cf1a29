//! Deploys write five times the disk's size in new layers, and nobody frees any space.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::{Node, k3s};
use serde_json::json;

use super::Server;
use super::witness::Traffic;
use bko_testkit::apps::world::{World, all, items, mentions, text, write};

const APP: &str = "busy";
/// The node keeps each image for a minute, and the cache has two. Larger layers would not fit beside the platform.
const LAYER_MIB: u64 = 320;
/// The part of a layer that does not compress, and so takes space in the registry.
const RANDOM_MIB: u64 = 48;
const DEPLOYS: u64 = (5 * k3s::DISK).div_ceil(LAYER_MIB << 20);
/// The file of the step that never changes.
const DEPENDENCIES: &str = "/dependencies";

pub(crate) async fn story(node: Arc<Node>) -> Result<()> {
    super::run(node, async |world| {
        let _server = Server::install(world, json!({})).await?;
        let traffic = Traffic::start(world)?;
        world.stage("no deploy fails", deploy_all(world)).await?;
        all([
            world.stage("the last build uses its cache", expect_cached(world, DEPLOYS, true)).await,
            world.stage("--no-cache skips the cache once", skip_the_cache(world)).await,
            world.stage("only trimmed releases refuse a rollback", roll_back(world)).await,
            traffic.stop_without_failures(world).await,
        ])
    })
    .await
}

async fn run(world: &World, code: i32, verb: &str) -> Result<String> {
    world.ends(code, APP, &format!("bko-install app --app {APP} {verb}")).await
}

fn available_mib() -> Result<u64> {
    let disk = rustix::fs::statvfs(k3s::DATA)?;
    Ok((disk.f_bavail * disk.f_frsize) >> 20)
}

async fn deploy_all(world: &World) -> Result<()> {
    let zeros = LAYER_MIB - RANDOM_MIB;
    let dockerfile = format!(
        "FROM busybox:1.37
RUN dd if=/dev/urandom of={DEPENDENCIES} bs=1M count=8
COPY index.html /app/
RUN dd if=/dev/urandom of=/random bs=1M count={RANDOM_MIB} && dd if=/dev/zero of=/zeros bs=1M count={zeros}
USER 1000
"
    );
    write(&format!("{APP}/Dockerfile"), dockerfile)?;
    write(&format!("{APP}/Procfile"), "web: trap 'exit 0' TERM; httpd -f -p $PORT -h /app & wait\n")?;
    write(&format!("{APP}/shpyrd.yaml"), json!({"rollout": {"watch": "0s"}}).to_string())?;
    world.sh("", &format!("bko-install app create {APP}")).await?;
    let available = available_mib()?;
    eprintln!("{available} MiB are available, and the registry alone will be sent {} MiB", DEPLOYS * RANDOM_MIB);
    for number in 1..=DEPLOYS {
        write(&format!("{APP}/index.html"), number.to_string())?;
        let deployed =
            world.stage(&format!("deploy {number} of {DEPLOYS}"), run(world, 0, "deploy --working-tree")).await;
        eprintln!("{}", disk_use(world).await?);
        deployed?;
    }
    Ok(())
}

async fn disk_use(world: &World) -> Result<String> {
    // Files vanish while `du` counts them.
    let script = format!(
        "mib() {{ du -scm \"$@\" 2>/dev/null | tail -n 1 | cut -f 1 || true; }}
        cd {}
        echo disk $(df --output=pcent . | tail -n 1), registry $(mib *_registry) MiB, caches $(mib *_cache-*) MiB",
        k3s::STORAGE
    );
    Ok(world.sh("", &script).await?.trim().to_owned())
}

async fn expect_cached(world: &World, number: u64, want: bool) -> Result<()> {
    let build = world.object(APP, &format!("builds/{APP}-b{number}")).await?;
    let steps = &build["status"]["steps"];
    eprintln!("the steps of build {number}: {steps}");
    let step = items(steps).iter().find(|step| text(&step["name"]).contains(DEPENDENCIES));
    let is_cached = step.context("the unchanged step is missing")?["cached"].as_bool().unwrap_or(false);
    ensure!(is_cached == want, "build {number}: want cached={want} for the unchanged step");
    Ok(())
}

async fn skip_the_cache(world: &World) -> Result<()> {
    run(world, 0, "deploy --working-tree --no-cache").await?;
    expect_cached(world, DEPLOYS + 1, false).await?;
    run(world, 0, "deploy --working-tree").await?;
    expect_cached(world, DEPLOYS + 2, true).await
}

async fn roll_back(world: &World) -> Result<()> {
    let listed = run(world, 0, "releases").await?;
    eprintln!("{listed}");
    let row = listed.lines().find(|row| row.contains("(trimmed)")).context("no release is listed as trimmed")?;
    let trimmed = row.split_whitespace().next().unwrap_or_default().trim_start_matches('v');
    let before = world.app(APP).await?["status"]["latestRelease"].clone();
    mentions(&run(world, 1, &format!("rollback {trimmed}")).await?, &["was deleted to free disk space"])?;
    ensure!(world.app(APP).await?["status"]["latestRelease"] == before, "the refused rollback has made a release");
    run(world, 0, &format!("rollback {DEPLOYS}")).await.map(drop)
}
