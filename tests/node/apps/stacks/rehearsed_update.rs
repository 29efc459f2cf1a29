//! A harmless update passes its rehearsal, and one that destroys the files of its volume never reaches production.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_testkit::apps::location;
use bko_testkit::apps::world::{World, items, mentions, write};
use bko_testkit::s3::S3;
use bko_testkit::{ADDRESS, Node, eventually};

use super::stack::{FOLDER, Stack};
use crate::apps::policies;

/// The tags move between two archives, of which only `clients.tar` has `curl`. With it, `store` deletes its files and
/// stays healthy. `web` starts only if it can read from `store` by that name.
const COMPOSE: &str = r#"
services:
  store:
    image: REGISTRY/store:1
    user: root
    command:
      - sh
      - -ec
      - "if command -v curl; then rm -f /srv/*; echo starting afresh; fi; trap 'exit 0' TERM; httpd -f -p 7000 -h /srv & wait"
    volumes: ["files:/srv"]
    healthcheck: {test: [CMD, nc, 127.0.0.1, "7000", -e, "true"], interval: 1s}
  web:
    image: REGISTRY/web:1
    user: root
    command: [sh, -ec, "nc store 7000 -e true; trap 'exit 0' TERM; httpd -f -p 8000 -h /etc & wait"]
    expose: ["8000"]
    depends_on: {store: {condition: service_healthy}}
volumes: {files: {}}
"#;

pub(crate) async fn a_destructive_image_never_reaches_production(node: Arc<Node>) -> Result<()> {
    let s3 = S3::start(node.tools(), ADDRESS).await?;
    let world = &World::new(node).await?;
    let _enforcer = policies::enforce(world).await?;
    world
        .stage("init with a backup location", location::install(world, &s3, "--set apps.buckets.enabled=false"))
        .await?;
    let app = Stack { world, name: "keeper" };
    app.stage("a stack with files", Box::pin(deploy(app))).await?;
    app.stage("a harmless update passes", Box::pin(a_harmless_update_passes(app))).await?;
    app.stage("an image that deletes the files is held", Box::pin(a_destructive_update_is_held(app))).await?;
    app.destroy().await
}

async fn move_tag(app: Stack<'_>, image: &str, archive: &str) -> Result<()> {
    let node = &app.world.node;
    node.push(&node.archive(archive)?, &format!("{FOLDER}/{image}")).await.map(drop)
}

async fn deploy(app: Stack<'_>) -> Result<()> {
    move_tag(app, "store:1", "busybox.tar").await?;
    move_tag(app, "web:1", "clients.tar").await?;
    let registry = format!("{}/{FOLDER}", app.world.node.registry_address());
    write(&format!("{}/compose.yaml", app.name), COMPOSE.replace("REGISTRY", &registry))?;
    app.init().await?;
    app.app(0, "deploy").await?;
    app.exec("store", "for name in a b c d e; do echo $name >/srv/$name; done").await.map(drop)
}

async fn a_harmless_update_passes(app: Stack<'_>) -> Result<()> {
    move_tag(app, "web:1", "busybox.tar").await?;
    eprintln!("{}", app.app(0, "update").await?);
    let report = app.app(0, "rehearsals r1").await?;
    mentions(&report, &["has passed", "files: 5 files", "afterwards 5 files", "store is healthy", "web is healthy"])?;
    eventually("the app is ready", async || app.expect_running().await).await
}

async fn a_destructive_update_is_held(app: Stack<'_>) -> Result<()> {
    let before = app.instances().await?;
    move_tag(app, "store:1", "clients.tar").await?;
    let printed = app.app(1, "update").await?;
    eprintln!("{printed}");
    mentions(&printed, &["most files in the copy of the volume files", "starting afresh", "rehearsals accept r2"])?;
    app.app(0, "cancel").await?;

    let has_no_copy = async || {
        let claims = app.world.get(&format!("/api/v1/namespaces/{}/persistentvolumeclaims", app.namespace())).await?;
        ensure!(items(&claims["items"]).len() == 1, "{claims}");
        Ok(())
    };
    eventually("the copy is deleted", has_no_copy).await?;
    app.has_restarted(&before, &[]).await?;
    let files = app.exec("store", "cat /srv/*").await?;
    ensure!(files == "a\nb\nc\nd\ne", "production has {files:?}");
    Ok(())
}
