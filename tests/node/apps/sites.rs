//! What `edge` in `shpyrd.yaml` asks of real Traefik pods, under the network policies.

mod affinity;
mod hosts;
mod paths;

use std::sync::Arc;

use anyhow::Result;
use bko_testkit::{Node, eventually, https};
use reqwest::Client;
use serde_json::{Value, json};

use crate::apps::edge::{Project, traefik};
use crate::apps::policies;
use bko_testkit::apps::world::{World, all, write};

pub(crate) async fn the_edge_does_what_sites_need(node: Arc<Node>) -> Result<()> {
    World::tell(node, story).await
}

async fn story(world: &World) -> Result<()> {
    let _enforcer = policies::enforce(world).await?;
    let (installed, pushed) = tokio::join!(world.install_small(""), affinity::push_image(world));
    installed?;
    let told = tokio::join!(
        Box::pin(async { affinity::sockets(Project { world, name: "chat" }, &pushed?).await }),
        Box::pin(affinity::rollouts(Project { world, name: "sticky" })),
        Box::pin(affinity::sleep(Project { world, name: "napping" })),
        Box::pin(hosts::story(Project { world, name: "site" })),
        Box::pin(paths::story(Project { world, name: "split" })),
    );
    let outage = Box::pin(affinity::outage(Project { world, name: "orphan" })).await;
    all(<[_; 5]>::from(told).into_iter().chain([outage]))
}

/// Deploys an image of the node's registry with this file. The first deploy creates the project.
async fn deploy(app: Project<'_>, image: &str, mut file: Value) -> Result<()> {
    (file["name"], file["rollout"]) = (json!(app.name), json!({"watch": "0s"}));
    file["processes"]["web"]["resources"] =
        json!({"requests": {"cpu": "5m", "memory": "16Mi"}, "limits": {"cpu": 1, "memory": "256Mi"}});
    write(&format!("{}/shpyrd.yaml", app.name), file.to_string())?;
    let (name, registry) = (app.name, app.world.node.registry_address());
    let script = format!(
        "[ -e created ] || bko-install app create {name}; touch created; bko-install app deploy --image {registry}/{image}"
    );
    app.world.sh(name, &script).await.map(drop)
}

/// Waits until this holds at each pod of the edge, since each learns of a change by itself.
async fn at_each_pod(world: &World, what: &str, holds: impl AsyncFn(Client) -> Result<()>) -> Result<()> {
    eventually(what, async || {
        for address in traefik::addresses(world).await? {
            holds(https::client(&world.internet.pebble.root, address)?.build()?).await?;
        }
        Ok(())
    })
    .await
}
