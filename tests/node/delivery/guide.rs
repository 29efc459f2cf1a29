//! The `sh` blocks of `docs/delivery/start.md` and `docs/delivery/running.md`, in order, on a cluster without an installation.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_testkit::{ADDRESS, Node};

use crate::delivery::world::World;

/// What the reader has before: an author for Git, and images in a registry.
const READER: &str = "
git config --global user.name Reader; git config --global user.email reader@example.com
bko-install pkg copy $DK_REGISTRY/starter:1 registry.example.com/data/images/sales/order-totals:0.1.0
bko-install pkg copy $DK_REGISTRY/tools:1 registry.example.com/images/shell:1";

pub(crate) async fn its_commands_run(node: Arc<Node>) -> Result<()> {
    let world = World::shared(node).await?;
    world.postgres.create("sales", "change-me").await?;
    run(world, READER).await?;

    let printed = run(world, &blocks("docs/delivery/start.md")?).await?;
    ensure!(printed.contains("\nwriting to a store of type postgres\n"), "{printed}");
    let status = &world.get("PackageDeployment", "dk-c0", "order-totals").await?["status"];
    ensure!(status["lastRun"]["version"] == "0.1.0" && status["lastRun"]["status"] == "Succeeded", "{status}");
    ensure!(world.postgres.sql("sales", "SELECT count(currency) FROM results").await? == "0");

    let printed = run(world, &blocks("docs/delivery/running.md")?).await?;
    // The garbage collector learns of a new kind within 30 s. If the kind goes before that, its Jobs stay.
    world.sh("kubectl delete packagedeployments --all -A --cascade=foreground; kubectl delete stores --all -A").await?;
    world.sh("bko-install cluster uninstall").await?;
    ensure!(printed.contains("has succeeded (records: 1)\nhello"), "{printed}");
    Ok(())
}

fn blocks(path: &str) -> Result<String> {
    let page = std::fs::read_to_string(path)?;
    Ok(page.split("```sh\n").skip(1).filter_map(|rest| rest.split("```").next()).collect())
}

/// Runs a script with this world's servers in place of the reader's, whose registry has a public certificate.
async fn run(world: &World, script: &str) -> Result<String> {
    let registry = world.node.registry_address();
    let script = script
        .replace("db.example.com, port: 5432", &format!("{ADDRESS}, port: {}", world.postgres.port))
        .replace("registry.example.com", registry)
        .replace("cluster init", &format!("cluster init --set 'registries.http=[\"{registry}\"]'"));
    world.sh(&script).await
}
