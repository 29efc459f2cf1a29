//! An app is destroyed, and another team gets its name. It runs a stock image, so nothing is built.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::receivers::{Https, Mode};
use bko_testkit::{Node, eventually};
use serde_json::{Value, json};

use crate::apps::console::{self, as_admin, log_in, without_kubeconfig};
use crate::apps::edge::{Project, traefik};
use bko_testkit::apps::world::{World, all, items, mentions, text, write};

/// The admin of the first app of each name, and that of the second.
const FIRST: &str = "first";
const SECOND: &str = "second";

pub(crate) async fn a_new_app_gets_the_data_and_its_protection_and_nothing_else(node: Arc<Node>) -> Result<()> {
    let world = &World::new(node).await?;
    world.stage("init on an empty cluster", world.install()).await?;
    world.stage("the console answers, with its database", console::answers(world)).await?;
    world
        .stage("two people sign in", async { tokio::try_join!(log_in(world, FIRST, ""), log_in(world, SECOND, "")) })
        .await?;
    let [shop, blog, wiki] = ["shop", "blog", "wiki"].map(|name| Project { world, name });
    let told = tokio::join!(
        shop.stage("another team gets the name", another_team_gets_the_name(shop)),
        blog.stage("its admin deletes what is kept", its_admin_deletes_what_is_kept(blog)),
        wiki.stage("kubectl deletes the App", kubectl_deletes_the_app(wiki)),
    );
    all(<[_; 3]>::from(told))
}

/// Runs `bko-install WORDS` for the app, as a person without a kubeconfig.
async fn run(app: Project<'_>, who: &str, words: &str) -> Result<String> {
    app.world.sh(app.name, &without_kubeconfig(who, &format!("bko-install {words} -a {}", app.name))).await
}

async fn appoint(app: Project<'_>, who: &str) -> Result<()> {
    as_admin(app.world, &format!("bko-install members set {who}@example.org admin -a {}", app.name)).await.map(drop)
}

/// Deploys a server that keeps printing `WHO sees $KEY`. Its file says nothing about access.
async fn deploy(app: Project<'_>, who: &str) -> Result<()> {
    let script = format!("httpd -p $PORT -h /etc; while echo {who} sees $KEY; do sleep 1; done");
    let resources = json!({"requests": {"cpu": "5m", "memory": "16Mi"}, "limits": {"cpu": 1, "memory": "64Mi"}});
    let web = json!({"command": ["sh", "-c", script], "resources": resources});
    let file = json!({"name": app.name, "processes": {"web": web}, "rollout": {"watch": "0s"}});
    write(&format!("{}/shpyrd.yaml", app.name), file.to_string())?;
    let image = format!("{}/library/busybox:1.37", app.world.node.registry_address());
    run(app, who, &format!("app deploy --image {image}")).await.map(drop)
}

/// A closed app of the first team, with a config var, a drain and the consent to root.
async fn furnish(app: Project<'_>, receiver: &Https) -> Result<()> {
    let (name, url) = (app.name, &receiver.url);
    let script = format!(
        "mkdir {name}; bko-install app create {name}; bko-install app allow-root -a {name}
        bko-install app config set KEY=kept -a {name}; bko-install app access authenticated -a {name}
        bko-install app drains add {url}/in --name old --header X-Key:old -a {name}"
    );
    as_admin(app.world, &script).await?;
    appoint(app, FIRST).await
}

async fn hears(receiver: &Https, line: &str) -> Result<()> {
    let has_line = async || receiver.records()?.iter().find(|it| it["msg"] == line).map(drop).context("not yet");
    eventually(&format!("the line {line:?} arrives"), has_line).await
}

async fn has_no_drain_and_no_root(app: Project<'_>) -> Result<()> {
    let script = format!("kubectl -n app-{0} get logdrains,secrets; kubectl get ns app-{0} --show-labels", app.name);
    let left = app.world.sh("", &script).await?;
    ensure!(!left.contains("old") && !left.contains("baseline"), "{left}");
    Ok(())
}

/// The actions in the project's trail, as the second team's admin reads it.
async fn trail(app: Project<'_>) -> Result<Vec<String>> {
    let entries: Value = serde_json::from_str(&run(app, SECOND, "audit --json").await?)?;
    Ok(items(&entries).iter().rev().map(|entry| text(&entry["action"]).to_owned()).collect())
}

async fn another_team_gets_the_name(app: Project<'_>) -> Result<()> {
    let (world, old, new) = (app.world, Https::start(Mode::Take).await?, Https::start(Mode::Take).await?);
    furnish(app, &old).await?;
    deploy(app, FIRST).await?;
    hears(&old, "first sees kept").await?;
    mentions(&run(app, FIRST, "app destroy --confirm shop").await?, &["log drains, with their headers: old"])?;
    has_no_drain_and_no_root(app).await?;

    let refusal = as_admin(world, "bko-install app create shop || echo code $?").await?;
    mentions(&refusal, &["code 5", "first@example.org", "config vars: KEY", "--inherit"])?;
    let created = as_admin(world, "bko-install app create shop --inherit").await?;
    mentions(&created, &["Inherited from", "config vars: KEY", "access: authenticated"])?;
    appoint(app, SECOND).await?;
    run(app, SECOND, &format!("app drains add {}/in --name new", new.url)).await?;
    deploy(app, SECOND).await?;
    hears(&new, "second sees kept").await?;
    ensure!(old.records()?.iter().all(|it| !text(&it["msg"]).contains(SECOND)), "the old receiver has the new lines");
    traefik::answers(world, &world.internet.pebble.root, &app.host(), 401).await?;

    let own = trail(app).await?;
    ensure!(own == ["createProject", "addMember", "addDrain", "deploy"], "{own:?}");
    mentions(&as_admin(world, "bko-install audit -a shop").await?, &["first@example.org", "destroyProject"])
}

async fn its_admin_deletes_what_is_kept(app: Project<'_>) -> Result<()> {
    furnish(app, &Https::start(Mode::Take).await?).await?;
    let printed = run(app, FIRST, "app destroy --confirm blog").await?;
    mentions(&printed, &["You can delete the kept data: `bko-install app destroy -a blog --delete-data`"])?;
    eventually("it is listed", async || mentions(&run(app, FIRST, "app list").await?, &["KEPT", "app-blog"])).await?;
    mentions(&app.world.sh("", "bko-install app list --kept --json").await?, &["app-blog", "first@example.org"])?;
    run(app, FIRST, "app destroy --confirm blog --delete-data").await?;

    let created = app.world.sh("", "bko-install app create blog").await?;
    ensure!(!created.contains("Inherited"), "{created}");
    appoint(app, SECOND).await?;
    let own = trail(app).await?;
    ensure!(own == ["addMember"], "{own:?}");
    Ok(())
}

async fn kubectl_deletes_the_app(app: Project<'_>) -> Result<()> {
    let world = app.world;
    furnish(app, &Https::start(Mode::Take).await?).await?;
    world.sh("", "kubectl -n app-wiki delete app wiki").await?;
    let is_gone =
        async || items(&world.object("wiki", "logdrains").await?["items"]).is_empty().then_some(()).context("no");
    eventually("the drain goes with its App", is_gone).await?;
    let created = world.sh("", "bko-install app create wiki").await?;
    mentions(
        &created,
        &["access: authenticated, because the earlier setting is unknown", "the permission to run as root"],
    )?;
    has_no_drain_and_no_root(app).await?;
    // The earlier role has ended with its project.
    appoint(app, FIRST).await?;
    deploy(app, FIRST).await?;
    traefik::answers(world, &world.internet.pebble.root, &app.host(), 401).await
}
