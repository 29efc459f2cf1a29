//! skopeo pulls by the node's files, with the library of CRI-O. It is given a pod's pull secret as CRI-O is.

use anyhow::{Context as _, Result, ensure};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bko_apps_core::config::REGISTRY;
use bko_apps_core::project::PULL_SECRET;
use bko_testkit::eventually;
use serde_json::Value;

use super::APP;
use bko_testkit::apps::world::{World, mentions, text, write};

/// What a node with CRI-O gets. The node's `/etc` is the sandbox's own.
pub(super) const FLAGS: &str = "--set apps.nodes.crioPath=/etc/containers --set apps.nodes.hostsEntry=true";
/// The image that `cluster check` lets a node pull.
const PROBE: &str = "probe/none:latest";

async fn pull(world: &World, code: i32, image: &str, flags: &str) -> Result<String> {
    world.exits(code, "", &format!("skopeo copy {flags} docker://{image} dir:pulled 2>&1")).await
}

/// The image of the app's first release.
async fn image(world: &World) -> Result<String> {
    let release = world.object(APP, &format!("releases/{APP}-v1")).await?;
    Ok(text(&release["spec"]["image"]["reference"]).to_owned())
}

async fn as_the_pod(world: &World, code: i32) -> Result<String> {
    pull(world, code, &image(world).await?, "--src-creds \"$(cat pull-secret)\"").await
}

pub(super) async fn pulls(world: &World) -> Result<()> {
    let secret = world.get(&format!("/api/v1/namespaces/app-{APP}/secrets/{PULL_SECRET}")).await?;
    let config: Value = serde_json::from_slice(&BASE64_STANDARD.decode(text(&secret["data"][".dockerconfigjson"]))?)?;
    write("pull-secret", BASE64_STANDARD.decode(text(&config["auths"][REGISTRY]["auth"]))?)?;
    mentions(&as_the_pod(world, 0).await?, &["Writing manifest"])?;
    for image in [image(world).await?, format!("{REGISTRY}/{PROBE}")] {
        mentions(&pull(world, 1, &image, "--src-no-creds").await?, &["unauthorized"])?;
    }
    Ok(())
}

pub(super) async fn the_line_comes_back_and_goes(world: &World) -> Result<()> {
    // This puts another file in its place, which the agent's container does not see.
    world.sh("", "sed -i /bko-apps/d /etc/hosts; cp /etc/hosts hosts-of-others").await?;
    let is_back = async || std::fs::read_to_string("/etc/hosts")?.find("bko-apps").map(drop).context("it is missing");
    eventually("the line is written again", is_back).await?;
    as_the_pod(world, 0).await?;
    let delete = "kubectl -n bko-apps-nodes delete daemonsets --all --cascade=foreground";
    let left = world.sh("", &format!("{delete} >/dev/null; diff hosts-of-others /etc/hosts || true")).await?;
    ensure!(left.is_empty(), "{left}");
    mentions(&as_the_pod(world, 1).await?, &["lookup registry.bko-apps.svc"])
}
