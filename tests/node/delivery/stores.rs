//! A store whose login changes under running pods.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_testkit::{Node, eventually, process};
use serde_json::json;

use crate::delivery::app::{App, WAIT};
use crate::delivery::world::{CANARY, World, items, text};

pub(crate) async fn a_rotation_rolls_services_spares_runs_and_shows_no_secret(node: Arc<Node>) -> Result<()> {
    let world = World::installed(node).await?;
    world.put("dk-test", &world.warehouse("dk-test", "before").await?).await?;
    // Two deployments of one package, which leaves the mode to them.
    let job = App::new(world, "test", "reader");
    let service = App { name: "listener", ..job.clone() };
    world.sh("mkdir reader; cp -r \"$CHECKOUT\"/examples/package/{dataset,store} reader").await?;
    let script = format!("psql \"$DK_STORE_DSN_WAREHOUSE\" -Atc \"select 'as ' || current_user\"; {WAIT}");
    let digest = job.push_with(0, json!({"command": ["sh", "-ec", script], "inputs": [{"dataset": "orders"}]})).await?;
    job.deploy(0, json!({})).await?;
    service.deploy(0, json!({"mode": "streaming"})).await?;
    let (run, _) = (job.pod(&digest).await?, service.pod(&digest).await?);
    job.prints("as before").await?;
    service.prints("as before").await?;

    world.warehouse("dk-test", "after").await?;
    service.prints("as after").await?;
    let waits = world.exits(4, &job.verb("run --wait --timeout 1s")).await?;
    ensure!(job.pod(&digest).await? == run, "{waits:?}");
    job.release(&run).await?;
    job.until("in its second run", &|object| items(&object["status"]["history"]).len() == 2).await?;
    job.release(&job.pod(&digest).await?).await?;
    let status = job.reaches("JobCompleted").await?;
    job.prints("as after").await?;
    ensure!(items(&status["history"]).iter().map(|run| &run["status"]).eq(["Succeeded"; 2]), "{status}");
    ensure!(service.owned("ReplicaSet").await?.len() == 2, "the Deployment did not roll exactly once");

    eventually("no secret shows", async || no_secret_shows(world).await).await??;
    job.delete().await?;
    service.delete().await
}

/// The outer error says that a source cannot be read yet, the inner one that it holds a secret.
async fn no_secret_shows(world: &World) -> Result<Result<()>> {
    let kinds = "pods,jobs,deployments,replicasets,configmaps,events,packagedeployments,stores,cells";
    let metrics = format!("http://{}:8081/metrics", text(&world.server().await?["status"]["podIP"]));
    for (shown, sign) in [
        (json!(world.lineage.events()).to_string(), "reader"),
        (process::get(&metrics).await?, "reader"),
        (world.sh(&format!("kubectl get {kinds} -n dk-test -o yaml")).await?, "DK_STORE_DSN_WAREHOUSE"),
        (world.sh("kubectl logs -n bko-delivery deployment/bko-delivery").await?, "INFO"),
        (world.sh("bko-install pkg status -o json; bko-install cell stores test -o json").await?, "warehouse"),
    ] {
        if shown.contains(CANARY) {
            return Ok(Err(anyhow::anyhow!("a secret shows in {shown}")));
        }
        ensure!(shown.contains(sign), "no {sign:?} in {shown}");
    }
    Ok(Ok(()))
}
