//! Debian's Firefox: the dashboard's main story, and the sign-in before an app.

use std::sync::Arc;

use anyhow::Result;
use bko_testkit::story::Story;
use bko_testkit::{Node, load_balancer};
use serde_json::json;

use crate::apps::console::{PASSWORD, URL, add_person, as_admin};
use crate::apps::edge::{Project, traefik};
use crate::apps::journey;
use bko_testkit::apps::world::{World, all};

const BROWSER: &str = "firefox";
/// She may open the app.
const VERA: &str = "vera@example.org";
/// He has no role.
const OTTO: &str = "otto@example.org";

pub(crate) async fn a_person_works_in_another_browser(node: Arc<Node>) -> Result<()> {
    World::tell(node, story).await
}

async fn story(world: &World) -> Result<()> {
    let journey = Box::pin(journey::story(world, BROWSER)).await;
    all([journey, Box::pin(a_closed_app_opens(Project { world, name: "closed" })).await])
}

async fn a_closed_app_opens(app: Project<'_>) -> Result<()> {
    let Project { world, name } = app;
    tokio::try_join!(app.start(json!({}), json!({})), add_person(world, VERA, ""), add_person(world, OTTO, ""))?;
    let close =
        format!("bko-install members set {VERA} user -a {name}; bko-install app access authenticated -a {name}");
    as_admin(world, &close).await?;
    traefik::answers(world, &world.internet.pebble.root, &app.host(), 401).await?;

    let hosts = json!({URL.trim_start_matches("https://"): load_balancer::ADDRESS, app.host(): load_balancer::ADDRESS});
    let given = json!({
        "browser": BROWSER, "url": URL, "hosts": hosts, "appUrl": app.url(""),
        "member": VERA, "stranger": OTTO, "password": PASSWORD,
    });
    world.stage("the sign-in before an app", Story::new("closed", &given)?.tell()).await
}
