//! Sizes that cannot fit stop nothing, and a database moves to PostgreSQL 18 while its app writes.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_testkit::Node;
use serde_json::json;

use super::witness::{self, APP, Traffic};
use super::{Server, within};
use bko_testkit::apps::world::{World, all, mentions};

const KUBECTL: &str = "kubectl -n app-witness";

pub(crate) async fn story(node: Arc<Node>) -> Result<()> {
    super::run(node, async |world| {
        let [old, new] = ["postgres.tar", "postgres18.tar"].map(|name| world.node.archive(name));
        let images = json!({"15": old?.reference(), "18": new?.reference()});
        let _server = Server::install(world, json!({"apps": {"addons": {"images": {"postgres": images}}}})).await?;
        world.import("postgres18.tar").await?;
        all([
            world.stage("sizes that cannot fit stop nothing", sizes(world)).await,
            world.stage("a failed upgrade reopens the database", failure(world)).await,
            world.stage("an upgrade loses no write", upgrade(world)).await,
            world.stage("backups continue", backups(world)).await,
            world.stage("the old data is kept", revert(world)).await,
        ])
    })
    .await
}

async fn app(world: &World, words: &str) -> Result<String> {
    world.ends(0, APP, &format!("bko-install app --app {APP} {words}")).await
}

async fn fails(world: &World, words: &str, parts: &[&str]) -> Result<()> {
    let printed = world.ends(0, APP, &format!("! bko-install app --app {APP} {words}")).await?;
    eprintln!("{printed}");
    mentions(&printed, parts)
}

async fn sql(world: &World, statement: &str) -> Result<String> {
    let psql = format!("pg psql db -- -At -c \"{statement}\" </dev/null");
    within(1, "the database answers", async || app(world, &psql).await).await
}

async fn runs(world: &World, major: u8) -> Result<()> {
    mentions(&sql(world, "SELECT version()").await?, &[&format!("PostgreSQL {major}.")])
}

async fn sizes(world: &World) -> Result<()> {
    let traffic = Traffic::start(world)?;
    for verb in
        ["resize web=", "pg update db --size ", "pg create other --version 15 --size ", "redis create cache --size "]
    {
        fails(world, &format!("{verb}dedicated-2xl"), &["does not fit on any node", "32Gi of memory"]).await?;
    }
    let size = json!({"size": "dedicated-2xl"});
    for (object, spec) in [("apps.shpyrd.io witness", json!({"processes": {"web": size}})), ("postgres db", size)] {
        world.sh("", &format!("{KUBECTL} patch {object} --type merge -p '{}'", json!({"spec": spec}))).await?;
        let read = format!("{KUBECTL} get {object} -o json");
        within(2, "the controller refuses", async || {
            mentions(&world.sh("", &read).await?, &["does not fit on any node"])
        })
        .await?;
    }
    app(world, "pg update db --size default").await?;
    app(world, "rollback 1").await?;
    let web = world.app(APP).await?["spec"]["processes"]["web"].take();
    ensure!(web["size"] == "dedicated-2xl", "the rollback has changed what kubectl wrote: {web}");
    traffic.stop_without_failures(world).await
}

async fn failure(world: &World) -> Result<()> {
    let traffic = Traffic::start(world)?;
    // PostgreSQL 17 has removed this column.
    sql(world, "CREATE VIEW outdated AS SELECT buffers_backend FROM pg_stat_bgwriter").await?;
    let failed = fails(world, "pg upgrade --version 18", &["stays on version 15", "buffers_backend"]).await;
    sql(world, "DROP VIEW outdated").await?;
    all([failed, runs(world, 15).await, traffic.stop(world).await.map(drop)])
}

async fn upgrade(world: &World) -> Result<()> {
    let traffic = Traffic::start(world)?;
    app(world, "pg upgrade --version 18 --no-wait").await?;
    let restart = format!(
        "timeout 600 sh -c 'until {KUBECTL} get pod db-postgres-0 -o json | grep -q upgrade-load; do sleep 1; done'
        {KUBECTL} delete pod db-postgres-0 --wait=false"
    );
    world.ends(0, "", &restart).await?;
    let printed = app(world, "pg upgrade --version 18").await?;
    eprintln!("{printed}");
    mentions(&printed, &["--revert --version 15"])?;
    let analyzed = sql(world, "SELECT 'analyzed ' || attname FROM pg_stats WHERE tablename = 'requests'").await?;
    mentions(&analyzed, &["analyzed id"])?;
    app(world, "deploy --working-tree").await?;
    app(world, "rollback 1").await?;
    mentions(&app(world, "pg upgrade --version 18").await?, &["db already runs 18", "--revert --version 15"])?;
    all([runs(world, 18).await, traffic.stop(world).await.map(drop)])
}

async fn backups(world: &World) -> Result<()> {
    app(world, "pg backup db").await?;
    let is_streaming = async || mentions(&app(world, "pg info db").await?, &["point-in-time recovery is available"]);
    within(10, "the new server's log has a base backup", is_streaming).await
}

async fn revert(world: &World) -> Result<()> {
    let rows = async || within(2, "the witness answers", async || witness::rows(world).await).await;
    let newest = rows().await?;
    app(world, "pg upgrade --revert --version 15 --confirm db").await?;
    runs(world, 15).await?;
    let old = rows().await?;
    ensure!(!old.is_empty() && old.is_subset(&newest), "the old data has {} of {} rows", old.len(), newest.len());
    app(world, "pg upgrade --revert --version 18 --confirm db").await?;
    mentions(&app(world, "pg upgrade --delete-kept --confirm db").await?, &["version 15 is deleted"])?;
    ensure!(rows().await? == newest, "the newer data has changed");
    Ok(())
}
