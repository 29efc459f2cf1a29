//! A developer uses the dashboard's terminal in Chromium, through Traefik.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_testkit::story::Story;
use bko_testkit::{Node, load_balancer};
use serde_json::{Value, json};

use crate::apps::console::{self, PASSWORD, URL, add_person, as_admin};
use bko_testkit::apps::world::{CLIENTS, World, write};

const APP: &str = "shop";
const EMAIL: &str = "dana@example.org";

pub(crate) async fn a_developer_works_in_a_browser(node: Arc<Node>) -> Result<()> {
    World::tell(node, story).await
}

async fn story(world: &World) -> Result<()> {
    world.install_small("").await?;
    tokio::try_join!(world.stage("the console", console::answers(world)), world.stage("an app", deploy(world)))?;
    add_person(world, EMAIL, "").await?;
    give_role(world, "developer").await?;

    let hosts = json!({URL.trim_start_matches("https://"): load_balancer::ADDRESS});
    let given = json!({"url": URL, "hosts": hosts, "app": APP, "email": EMAIL, "password": PASSWORD});
    let told = Story::new("terminal", &given)?.tell_with(async |what: String, _: Value| {
        ensure!(what == "demote", "nobody answers {what:?}");
        give_role(world, "viewer").await.map(|()| Value::Null)
    });
    world.stage("the terminal", told).await
}

async fn deploy(world: &World) -> Result<()> {
    let web = json!({"command": "exec httpd -f -p $PORT -h /tmp"});
    write(&format!("{APP}/shpyrd.yaml"), json!({"name": APP, "processes": {"web": web}}).to_string())?;
    world.sh(APP, &format!("bko-install app create {APP}")).await?;
    let image = format!("bko-install app deploy --image {}/{CLIENTS}", world.node.registry_address());
    tokio::try_join!(
        world.sh(APP, &image),
        world.sh(APP, "bko-install app pg create db --size shared-m"),
        world.sh(APP, "bko-install app redis create cache"),
    )
    .map(drop)
}

async fn give_role(world: &World, role: &str) -> Result<()> {
    as_admin(world, &format!("bko-install members set {EMAIL} {role} -a {APP}")).await.map(drop)
}
