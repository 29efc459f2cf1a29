//! The story of `make test`: one installation on a real node, and the main job of each family.

mod app;
mod package;

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use bko_apps_core::edge;
use bko_testkit::s3::{BUCKET, CREDENTIALS, S3};
use bko_testkit::{ADDRESS, Node, Part, Test, load_balancer, test};
use serde_json::json;
use tokio::sync::OnceCell;

use bko_testkit::apps::internet::PUBLIC;
use bko_testkit::apps::world::{World, all, mentions, write};

pub(crate) fn tests() -> Vec<Test<Node>> {
    let story = test!(a_build_a_package_and_an_app_on_one_installation);
    vec![story.limit(Duration::from_secs(1200)).guard().serial().also_in(Part::Release)]
}

/// The installation with all families. The first call makes it, in place of the farm that earlier tests have left.
pub(crate) async fn installed(node: Arc<Node>) -> Result<&'static World> {
    // A failure is kept too, so that each test reports the first one at once.
    static INSTALLED: OnceCell<Result<(World, S3), String>> = OnceCell::const_new();
    let start = async {
        crate::farm::installed::nothing(&node).await?;
        let s3 = S3::start(node.tools(), ADDRESS).await?;
        let world = World::new(node).await?;
        world.explained(world.stage("install all families", install(&world, &s3))).await?;
        anyhow::Ok((world, s3))
    };
    let outcome = INSTALLED.get_or_init(|| async { Box::pin(start).await.map_err(|error| format!("{error:#}")) }).await;
    outcome.as_ref().map(|(world, _)| world).map_err(|error| anyhow!("installing: {error}"))
}

async fn a_build_a_package_and_an_app_on_one_installation(node: Arc<Node>) -> Result<()> {
    let world = installed(node).await?;
    world.explained(story(world)).await
}

async fn story(world: &World) -> Result<()> {
    let (package, app) = tokio::join!(Box::pin(package::story(world)), Box::pin(app::story(world)));
    all([package, app])?;
    let (archive, verified) = tokio::join!(
        world.stage("one archive holds them", back_up(world)),
        world.stage("cluster verify", verify(world)),
    );
    archive.and(verified)
}

/// The steps that need no build. The story `apps_alone::verify` has all.
async fn verify(world: &World) -> Result<()> {
    let dns = world.internet.dns.address();
    let script =
        format!("SSL_CERT_FILE=roots.pem bko-install cluster verify --only delivery,console --dns-server {dns}");
    let expected = ["ok    delivery", "ok    console", "ok    sign-in", "ok    removal", " 0 failed"];
    mentions(&patiently(world, "", &script).await?, &expected)
}

/// Runs a script that builds or starts servers, which may take longer than one step is allowed.
async fn patiently(world: &World, folder: &str, script: &str) -> Result<String> {
    let ended = world.shell(folder, &format!("exec 2>&1\n{script}"))?.output().await?;
    let printed = String::from_utf8_lossy(&ended.stdout).into_owned();
    ensure!(ended.status.success(), "`{script}` has failed:\n{printed}");
    Ok(printed)
}

async fn install(world: &World, s3: &S3) -> Result<()> {
    write("s3.env", CREDENTIALS.map(|(name, value)| format!("{name}={value}\n")).concat())?;
    let script = "age-keygen -o key.txt 2>/dev/null; kubectl create namespace bko-backup >/dev/null
        kubectl -n bko-backup create secret generic s3 --from-env-file=s3.env >/dev/null; age-keygen -y key.txt";
    let recipient = world.sh("", script).await?;
    let values = json!({
        "backup": {
            "url": format!("s3://{BUCKET}/one"), "endpoint": format!("http://{}", s3.address), "secret": "s3",
            "recipients": [recipient.trim()],
        },
        // For the Git server.
        "apps": {"credentials": {"allowedNetworks": [format!("{}/32", bko_testkit::ADDRESS)]}},
        "delivery": {"enabled": true, "cells": [{"name": "c0", "namespace": "dk-c0"}]},
    });
    write("families.yaml", values.to_string())?;
    let init = world.init_line(&format!("{PUBLIC} --values families.yaml"));
    let cloud = load_balancer::assign(world.node.client(), edge::NAMESPACE, edge::NAME, load_balancer::ADDRESS);
    tokio::try_join!(patiently(world, "", &init), cloud).map(drop)
}

async fn back_up(world: &World) -> Result<()> {
    // A file needs a dump of every database, and the restored copy gets its first one in the background.
    let script = "kubectl wait postgres --all --all-namespaces --for=jsonpath={.status.lastGoodBackup} --timeout=5m
        bko-install cluster backup --to all.tar.zst.age
        age --decrypt --identity key.txt all.tar.zst.age | zstd --decompress >all.tar; tar --list --file all.tar
        tar --extract --to-stdout --file all.tar | grep --text --only-matching -E 'order-totals|acme/data' | sort -u";
    let held = ["apps/data/sources/", "console/data/database.dump", "\norder-totals\n", "\nacme/data\n"];
    mentions(&patiently(world, "", script).await?, &held)
}
