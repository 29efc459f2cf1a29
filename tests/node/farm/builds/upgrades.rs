//! The installer at work under a build: another image and back. The build
//! succeeds, its daemon is the same.

use std::process::Command;

use anyhow::{Context, ensure};
use bko_testkit::installation::{Installation, OPERATOR, bko};
use bko_testkit::{executable, process};
use k8s_openapi::api::apps::v1::Deployment;
use kube::Api;
use serde_json::Value;

use super::{daemon, same_pod};
use crate::farm::installed::init;

const SECOND: &str = "docker.io/library/bko-install:second";

pub(crate) async fn another_image_and_back(farm: &Installation<'_>) -> anyhow::Result<()> {
    let archive = "/run/bko/second.tar";
    let mut image = Command::new(executable::executable()?);
    image.args(["image", "--output", archive, "--reference", SECOND]);
    process::output(image).await?;
    farm.node.import(archive.as_ref()).await?;

    let (route, uid) = daemon(farm, "upgraded").await?;
    let build = farm.hold(&route.endpoint, "upgraded").await?;
    let first = image_of(farm).await?;
    init(farm.node, &["--image", SECOND]).await?;
    ensure!(image_of(farm).await? == SECOND, "the server still runs {first}");
    let rollback = ["cluster", "rollback", "--timeout=5m", "--cut-builds"];
    let refused = tokio::process::Command::from(bko(farm.node, &rollback[..3])?).output().await?;
    ensure!(refused.status.code() == Some(5), "went back under a build: {}", String::from_utf8_lossy(&refused.stderr));
    process::combined_output(bko(farm.node, &rollback)?).await?;
    ensure!(image_of(farm).await? == first, "the server was not rolled back");
    build.succeeds("an upgrade and a rollback").await?;
    same_pod(farm, &route, &uid).await?;
    farm.complete(&route).await
}

async fn image_of(farm: &Installation<'_>) -> anyhow::Result<String> {
    let server = Api::<Deployment>::namespaced(farm.node.client(), OPERATOR).get("buildkit-operator-buildd").await?;
    let server = serde_json::to_value(server)?;
    let image = server.pointer("/spec/template/spec/containers/0/image").and_then(Value::as_str);
    Ok(image.context("no image")?.to_owned())
}
