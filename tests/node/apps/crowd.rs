//! Ten apps of the default size on a server with 4 GiB of memory and a small disk.

use std::sync::Arc;

use anyhow::Result;
use bko_testkit::Node;

use crate::apps::server::{deploy, page, unharmed};
use bko_testkit::apps::world::{World, mentions};

/// Gets requests all the time.
const BUSY: &str = "busy";

pub(crate) async fn ten_apps_deploy_on_a_small_server(node: Arc<Node>) -> Result<()> {
    World::tell(node, story).await
}

async fn story(world: &World) -> Result<()> {
    world.stage("prepare", world.prepare_server()).await?;
    world.stage("init", world.install_server("")).await?;
    world.stage(BUSY, deploy(world, BUSY)).await?;
    let apps: Vec<_> = (1..=10).map(|number| format!("guest{number}")).collect();
    let in_turn = async {
        for app in &apps {
            world.stage(app, deploy(world, app)).await?;
        }
        for app in &apps {
            mentions(&page(world, app).await?, &[app])?;
        }
        Ok(())
    };
    unharmed(world, BUSY, in_turn).await
}
