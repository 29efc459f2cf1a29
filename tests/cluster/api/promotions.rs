//! `app promote`, and who may. The images lie in a registry that both apps can pull from.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_apps_core::preview;
use bko_testkit::{Cluster, Test, test};
use serde_json::{Value, json};

use bko_testkit::api::actors::{Terminal, column, mentions};
use bko_testkit::api::console::Console;
use bko_testkit::apps::project::Project;

const PATH: &str = "/api/projects/promoted/promotion";
const FORBIDDEN: (u16, &str) = (403, "Forbidden");

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![test!(a_developer_of_both_apps_promotes_the_image_and_nothing_else).guard()]
}

async fn a_developer_of_both_apps_promotes_the_image_and_nothing_else(cluster: Arc<Cluster>) -> Result<()> {
    let console = &Console::start(&cluster, "promotions").await?;
    let ((staging, _), (shop, _)) =
        tokio::try_join!(console.project(&cluster, "staged"), console.project(&cluster, "promoted"))?;
    let processes = json!({"web": {"port": 3000}, "worker": {"command": ["/work"]}});
    let deploy =
        json!({"image": staging.image("2").await?, "subject": "Add a cart", "settings": {"processes": processes}});
    console.admin.change(&staging, "POST deploy", deploy).await?;
    console.admin.change(&staging, "PUT secrets", json!({"set": {"DEBUG": "canary-staging"}})).await?;
    console.admin.change(&shop, "PUT secrets", json!({"set": {"KEY": "canary-production"}})).await?;
    console.explained(by_the_api(console, &staging, &shop).await)?;
    console.explained(shop.explained(by_the_command_line(&cluster, console, &staging, &shop).await))
}

fn limited_token() -> Value {
    json!({"name": "ci", "ceiling": {"role": "developer", "project": "promoted"}})
}

async fn by_a_limited_token(console: &Console, shop: &Project) -> Result<()> {
    let (post, owner) = (format!("POST {PATH}"), console.person("carl").await?);
    let (token, _) = console.token(&owner, limited_token()).await?;
    for project in ["promoted", "elsewhere"] {
        console.grant("carl", "developer", project).await?;
    }
    for from in ["staged", "elsewhere"] {
        token.refused(&post, json!({"from": from}), FORBIDDEN).await?;
    }
    console.grant("carl", "developer", "staged").await?;
    token.refused("GET /api/projects/staged", Value::Null, FORBIDDEN).await?;
    ensure!(token.get(PATH).await?["from"] == "staged");
    token.change(shop, "POST promotion", json!({"from": "staged"})).await?;
    ensure!(shop.live(6).await?["spec"]["actor"] == "carl@example.org");
    Ok(())
}

/// A promotion brings the settings of processes, so it has the limits of a deploy.
async fn by_a_deployer(console: &Console, staging: &Project, shop: &Project) -> Result<()> {
    let (agent, from) = (console.person("agent").await?, json!({"from": "staged"}));
    for project in ["staged", "promoted"] {
        console.grant("agent", "deployer", project).await?;
    }
    let image = staging.image("3").await?;
    let with = |web: Value| json!({"image": image, "settings": {"processes": {"web": web}}});
    console.admin.change(staging, "POST deploy", with(json!({"healthCheck": {"disabled": true}}))).await?;
    mentions(&agent.refused(&format!("POST {PATH}"), from.clone(), FORBIDDEN).await?, &["processes.web.healthCheck"])?;
    console.admin.change(staging, "POST deploy", with(json!({"port": 3000}))).await?;
    agent.change(shop, "POST promotion", from).await?;
    let release = shop.live(7).await?;
    ensure!(release["metadata"]["annotations"]["shpyrd.io/limited"] == "true", "{release}");
    Ok(())
}

async fn by_the_api(console: &Console, staging: &Project, shop: &Project) -> Result<()> {
    let (post, get) = (format!("POST {PATH}"), format!("GET {PATH}?from=staged"));
    let (dana, eve, olga) =
        (console.person("dana").await?, console.person("eve").await?, console.person("olga").await?);
    for (name, role) in [("dana", "developer"), ("eve", "viewer")] {
        console.grant(name, role, "staged").await?;
    }
    for name in ["dana", "eve", "olga"] {
        console.grant(name, "developer", "promoted").await?;
    }
    olga.refused(&get, Value::Null, FORBIDDEN).await?;
    olga.refused(&post, json!({"from": "no-such-app"}), FORBIDDEN).await?;
    mentions(&eve.refused(&post, json!({"from": "staged"}), FORBIDDEN).await?, &["deployer in staged"])?;
    let plan = eve.send(&get, Value::Null).await?;
    ensure!(plan["release"] == 3 && plan["liveRelease"] == 2 && plan["isCurrent"] == false, "{plan}");
    ensure!(column(&plan["commits"], "subject").first() == Some(&"Add a cart"), "{plan}");
    ensure!(plan["processes"] == json!(["web gets a different port", "worker is added"]), "{plan}");
    ensure!(plan["warnings"] == json!(["staged has variables that are missing in promoted: DEBUG"]), "{plan}");
    let stale = dana.refused(&post, json!({"from": "staged", "release": 2}), (409, "Refused")).await?;
    mentions(&stale, &["staged now runs v3, not v2"])?;

    let (token, _) = console.token(&dana, limited_token()).await?;
    mentions(
        &token.call(&post, json!({"from": "staged"})).await?.body,
        &["Forbidden", "app promote --from APP` once"],
    )?;

    dana.change(shop, "POST promotion", json!({"from": "staged", "release": 3})).await?;
    let (theirs, own) = (staging.live(3).await?["spec"].take(), shop.live(3).await?["spec"].take());
    ensure!(own["image"]["reference"] == theirs["image"]["reference"], "{own}");
    ensure!(own["processes"] == theirs["processes"] && own["subject"] == "Promote staged v3", "{own}");
    let environment = shop.get("Secret", "promoted-v3-env").await?["data"].take();
    ensure!(environment["KEY"].is_string() && environment["DEBUG"].is_null(), "it has other variables");
    ensure!(shop.list("Build", "").await?.is_empty());

    let pipeline = dana.get("/api/projects/staged/pipeline").await?;
    ensure!(pipeline == json!({"from": null, "to": [{"project": "promoted", "release": 3}], "others": ["promoted"]}));
    let pipeline = olga.get("/api/projects/promoted/pipeline").await?;
    ensure!(pipeline == json!({"from": {"project": "staged", "release": 3}, "to": [], "others": []}), "{pipeline}");
    let audit = console.admin.get("/api/audit?action=promote&outcome=ok").await?;
    mentions(&audit.to_string(), &["dana@example.org", "from=staged"])
}

async fn by_the_command_line(cluster: &Cluster, console: &Console, staging: &Project, shop: &Project) -> Result<()> {
    let run = async |code, words: &str| {
        let words = format!("app {words} -a promoted --kubeconfig {}", cluster.kubeconfig().display());
        Terminal("promotions").exits(code, &words).await
    };
    mentions(&run(0, "promote --dry-run").await?, &["Both have the same image"])?;
    mentions(&run(0, "promote").await?, &["nothing to promote"])?;
    shop.live(3).await?;
    mentions(&run(2, "promote --from promoted").await?, &["to itself"])?;
    mentions(&run(7, "promote --from no-such-app").await?, &["app \"no-such-app\" does not exist"])?;
    run(0, "rollback").await?;
    let (before, back) = (shop.release_is(2, "Superseded").await?["spec"].take(), shop.live(4).await?["spec"].take());
    ensure!(back["image"] == before["image"] && back["processes"] == before["processes"], "{back}");

    mentions(&run(0, "promote").await?, &["staged runs v3, and promoted runs v4", "Add a cart", "v5"])?;
    ensure!(shop.live(5).await?["spec"]["image"]["reference"] == staging.live(3).await?["spec"]["image"]["reference"]);

    by_a_limited_token(console, shop).await?;
    Box::pin(by_a_deployer(console, staging, shop)).await?;

    staging.patch("App", "staged", json!({"metadata": {"labels": {preview::PARENT: "other"}}})).await?;
    mentions(&run(5, "promote").await?, &["staged is a preview"])
}
