//! The `sh` blocks of `docs/delivery.md`, in order, on a cluster without an installation.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_testkit::Node;

use crate::world::World;

pub(crate) async fn its_commands_run(node: Arc<Node>) -> Result<()> {
    let (world, _alone) = World::empty(node).await?;
    let page = std::fs::read_to_string("docs/delivery.md")?;
    let script: String = page.split("```sh\n").skip(1).filter_map(|rest| rest.split("```").next()).collect();
    // The reader's registry has a public certificate and an image.
    let registry = world.node.registry_address();
    world.sh(&format!("bko-install pkg copy $DK_REGISTRY/tools:1 {registry}/images/shell:1")).await?;
    let init = format!("cluster init --set 'registries.http=[\"{registry}\"]'");
    let script = script.replace("registry.example.com", registry).replace("cluster init", &init);
    let printed = world.sh(&script).await?;
    // The garbage collector learns of a new kind within 30 s. If the kind goes before that, its Jobs stay.
    world.sh("kubectl delete packagedeployments --all -A --cascade=foreground; bko-install cluster uninstall").await?;
    ensure!(printed.contains("has succeeded (records: 1)\nhello"), "{printed}");
    Ok(())
}
