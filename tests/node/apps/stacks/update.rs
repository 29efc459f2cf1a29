//! A tag moves to an image that damages the data and fails, and later to one that works.

use anyhow::{Context as _, Result, ensure};
use bko_testkit::eventually;

use super::mosquitto::{Client, process};
use super::stack::{self, Stack};
use bko_testkit::apps::world::{mentions, text};

/// A tag that no other story uses.
const IMAGE: &str = "eclipse-mosquitto:latest";
const MESSAGE: &str = "before the update";

pub(super) async fn story(app: Stack<'_>) -> Result<()> {
    app.stage("a broker with a message", deploy(app)).await?;
    app.stage("a deploy ignores a moved tag", a_deploy_keeps_the_digest(app)).await?;
    app.stage("an update fails, and image and data return by themselves", returns_by_itself(app)).await?;
    app.stage("an update succeeds", succeeds(app)).await?;
    app.stage("another tag fails, and image and data return", another_tag(app)).await?;
    app.destroy().await
}

async fn deploy(app: Stack<'_>) -> Result<()> {
    stack::push(app.world, "mosquitto", IMAGE).await?;
    app.check_out("mosquitto").await?;
    app.world.sh(app.name, &format!("sed -i 's/eclipse-mosquitto:2/{IMAGE}/' compose.yaml")).await?;
    // A public process without a health check counts as serving as soon as it runs.
    let check =
        r#"sed -i 's|^    ports:|    healthcheck: {test: "test -e /tmp/passwords", interval: 2s}\n&|' compose.yaml"#;
    app.world.sh(app.name, check).await?;
    app.init().await?;
    // This installation watches no new instance by default.
    app.world.sh(app.name, "echo 'rollout: {watch: 5s}' >>shpyrd.yaml").await?;
    app.app(0, "deploy").await?;
    client(app).await?.publish(MESSAGE).await
}

/// The port has no grant, but the node itself reaches every pod.
async fn client(app: Stack<'_>) -> Result<Client<'_>> {
    let pod = app.pod(&process(app).await?).await?;
    Client::of(app, text(&pod["status"]["podIP"])).await
}

/// The image of this archive runs, and has the message.
async fn runs(app: Stack<'_>, archive: &str) -> Result<()> {
    eventually("the app is ready", async || app.expect_running().await).await?;
    has_the_message(app, archive).await
}

async fn has_the_message(app: Stack<'_>, archive: &str) -> Result<()> {
    let version = app.exec(&process(app).await?, "printenv VERSION").await?;
    ensure!(version == archive, "{version} runs, want {archive}");
    client(app).await?.receives(MESSAGE).await
}

async fn a_deploy_keeps_the_digest(app: Stack<'_>) -> Result<()> {
    stack::push(app.world, "mosquitto-broken", IMAGE).await?;
    app.app(0, "deploy").await?;
    mentions(&app.app(0, "update --check").await?, &[IMAGE, "moved to"])?;
    runs(app, "mosquitto").await
}

async fn returns_by_itself(app: Stack<'_>) -> Result<()> {
    // The rehearsal would keep this image from production.
    let printed = app.app(1, "update --no-rehearsal").await?;
    eprintln!("{printed}");
    mentions(&printed, &["the conversion has failed", "the images and the data have returned", "in shpyrd.yaml"])?;
    has_the_message(app, "mosquitto").await?;
    mentions(&app.app(5, "deploy").await?, &["which has been replaced with messages-before-v"])
}

async fn another_tag(app: Stack<'_>) -> Result<()> {
    const OTHER: &str = "eclipse-mosquitto:broken";
    stack::push(app.world, "mosquitto-broken", OTHER).await?;
    // The earlier return has asked for the name of its copy in the file.
    let spec = app.world.app(app.name).await?["spec"].take();
    let copy = spec["volumes"].as_object().and_then(|all| all.keys().next()).context("it has no volume")?;
    app.world.sh(app.name, &format!(r"sed -i 's/{IMAGE}/{OTHER}/; s/\bmessages\b/{copy}/' shpyrd.yaml")).await?;
    a_deploy_fails_and_is_undone(app).await
}

/// A deploy returns no data by itself.
async fn a_deploy_fails_and_is_undone(app: Stack<'_>) -> Result<()> {
    let printed = app.app(1, "deploy").await?;
    eprintln!("{printed}");
    let logs = format!("kubectl -n {} logs --selector shpyrd.io/process={}", app.namespace(), process(app).await?);
    let has_damaged = async || mentions(&app.world.sh("", &logs).await?, &["the conversion has failed"]);
    eventually("the new image has damaged the data", has_damaged).await?;

    // The deploy has printed the one command that undoes it.
    let undo = printed.split('`').find_map(|part| part.strip_prefix("bko-install app rollback --data-before"));
    let undo = undo.context("the deploy does not say how to undo it")?;
    eprintln!("{}", app.app(0, &format!("rollback --data-before {undo}")).await?);
    runs(app, "mosquitto-newer").await
}

async fn succeeds(app: Stack<'_>) -> Result<()> {
    stack::push(app.world, "mosquitto-newer", IMAGE).await?;
    eprintln!("{}", app.app(0, "update").await?);
    runs(app, "mosquitto-newer").await
}
