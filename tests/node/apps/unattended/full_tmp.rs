//! An app fills `/tmp` at 40 MB a second, and starts processes without end. Only that app is affected.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::Node;
use serde_json::{Value, json};

use super::witness::Traffic;
use super::{Server, within};
use bko_testkit::apps::world::{World, all, items, mentions, name, ready, write};

const APP: &str = "notes";
const CAUSE: &str = "too many temporary files (limit 2Gi)";
/// Writes once the file `/tmp/go` exists, which the next instance does not have.
const START: &str = "httpd -p $PORT -h /etc
while true; do
    busybox sleep 1 &
    if [ -f /tmp/go ]; then busybox dd if=/dev/zero bs=1000000 count=40 >>/tmp/app.log 2>/dev/null; fi
    wait
done
";

pub(crate) async fn story(node: Arc<Node>) -> Result<()> {
    super::run(node, async |world| {
        let server = Server::install(world, json!({})).await?;
        world.stage("the app is deployed", deploy(world)).await?;
        let traffic = Traffic::start(world)?;
        world.stage("it fills /tmp and is stopped", fill(world)).await?;
        all([
            world.stage("the notification names it", is_notified(&server)).await,
            world.stage("the commands explain the stop", is_explained(world)).await,
            world.stage("a new instance runs", returns(world)).await,
            world.stage("its processes are limited", cannot_fork_without_end(world)).await,
            world.stage("nothing else was evicted", only_it_was_evicted(world)).await,
            world.stage("the witness lost no request", traffic.stop_without_failures(world)).await,
        ])
    })
    .await
}

async fn deploy(world: &World) -> Result<()> {
    write("notes/Dockerfile", "FROM busybox:1.37\nRUN mkdir -p -m 1777 /tmp\nCOPY start.sh /\nUSER 1000\n")?;
    write("notes/Procfile", "web: sh /start.sh\n")?;
    write("notes/start.sh", START)?;
    world.ends(0, APP, "bko-install app create notes; bko-install app deploy --working-tree -a notes").await.map(drop)
}

async fn fill(world: &World) -> Result<()> {
    world.ends(0, "", "bko-install app shell web -a notes -- sh -c ': >/tmp/go'").await?;
    // The platform deletes an evicted pod within five minutes, and `app ps` lists it until then.
    within(10, "the instance is stopped", async || {
        mentions(&world.sh("", "bko-install app ps -a notes").await?, &[CAUSE])
    })
    .await
}

async fn is_notified(server: &Server) -> Result<()> {
    within(5, "a notification names the app and the cause", async || {
        let records = server.hook.records()?;
        let names_it = |record: &&Value| record["app"] == APP && record.to_string().contains(CAUSE);
        eprintln!("{}", records.iter().find(names_it).with_context(|| format!("{records:?}"))?);
        Ok(())
    })
    .await
}

async fn is_explained(world: &World) -> Result<()> {
    for command in ["info", "logs --grep '[platform]'"] {
        let script = format!("bko-install app {command} -a notes");
        within(2, command, async || mentions(&world.sh("", &script).await?, &[CAUSE])).await?;
    }
    Ok(())
}

async fn returns(world: &World) -> Result<()> {
    within(5, "the same release runs", async || {
        let app = world.app(APP).await?;
        ensure!(ready(&app)["reason"] == "Running" && app["status"]["latestRelease"] == 1, "{}", app["status"]);
        Ok(())
    })
    .await
}

/// The shell exits when it cannot fork.
async fn cannot_fork_without_end(world: &World) -> Result<()> {
    let forks = "i=0; while [ $i -lt 5000 ]; do busybox sleep 600 & i=$((i+1)); done; echo unlimited";
    // The command has the size of web, and the node has room for only one of them.
    let script = format!(
        "bko-install app resize web=shared-xl -a notes; bko-install app scale web=0 -a notes
        bko-install app run -a notes --no-input -- '{forks}' || true"
    );
    let printed = world.ends(0, "", &script).await?;
    ensure!(printed.contains("can't fork") && !printed.contains("unlimited\n"), "{printed}");
    Ok(())
}

async fn only_it_was_evicted(world: &World) -> Result<()> {
    let events = world.get("/api/v1/events").await?;
    let is_eviction = |event: &&Value| event["reason"] == "Evicted" || event["reason"] == "NodeHasDiskPressure";
    let found = Vec::from_iter(items(&events["items"]).iter().filter(is_eviction));
    ensure!(!found.is_empty() && found.iter().all(|event| name(event).starts_with("notes-web-")), "{found:?}");
    Ok(())
}
