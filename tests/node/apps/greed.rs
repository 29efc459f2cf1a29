//! Builds that would take all of a small server's memory or disk.

use std::sync::Arc;

use anyhow::Result;
use bko_testkit::Node;
use bko_testkit::node::BUILDKIT;

use crate::apps::server::{build, deploy, unharmed};
use bko_testkit::apps::world::{World, all, mentions};

/// Gets requests all the time.
const BUSY: &str = "busy";
const GREEDY: &str = "greedy";
/// Holds 6 GiB.
const EATS_MEMORY: &str =
    r#"RUN busybox awk 'BEGIN { s = "x"; while (length(s) < 1048576) s = s s; while (i < 6144) a[i++] = s i }'"#;
const FILLS_THE_DISK: &str = "RUN dd if=/dev/zero of=/filling bs=1M";

pub(crate) async fn a_build_that_takes_everything_ends_alone(node: Arc<Node>) -> Result<()> {
    World::tell(node, story).await
}

async fn story(world: &World) -> Result<()> {
    world.stage("prepare", world.prepare_server()).await?;
    // On a disk that is nearly full, the kubelet removes an image that no pod uses.
    let buildkit = world.node.archive("buildkit-rootless.tar")?;
    world.node.push(&buildkit, BUILDKIT.trim_start_matches("docker.io/")).await?;
    world.stage("init", world.install_server("")).await?;
    world.stage(BUSY, deploy(world, BUSY)).await?;
    world.sh("", &format!("bko-install app create {GREEDY}")).await?;
    let memory = fails(world, EATS_MEMORY, &["out of memory", "daemon.limits.memory"]);
    let disk = fails(world, FILLS_THE_DISK, &["the disk is nearly full", "cache.keepFreePct"]);
    all([
        world.stage("a build eats memory", unharmed(world, BUSY, memory)).await,
        world.stage("a build fills the disk", unharmed(world, BUSY, disk)).await,
        world.stage("the next build", build(world, GREEDY, "", 0)).await.map(drop),
    ])
}

/// The deploy fails, and names the cause.
async fn fails(world: &World, step: &str, cause: &[&str]) -> Result<()> {
    let printed = build(world, GREEDY, step, 1).await?;
    eprintln!("{printed}");
    mentions(&printed, cause)
}
