//! One source gives one App, whether it comes from the command line, the API, the dashboard or a new commit.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::browser::Browser;
use bko_testkit::{Node, eventually, git};
use serde_json::{Value, json};

use crate::apps::access::{DOCKERFILE, recipe};
use crate::apps::console::{self, URL, as_admin, log_in};
use bko_testkit::apps::world::{HOME, World, all, items, mentions, ready, text, write};

const OWNER: &str = "olga";
const DEVELOPER: &str = "dana";

pub(crate) async fn one_source_gives_one_app_by_every_door(node: Arc<Node>) -> Result<()> {
    World::tell(node, story).await
}

async fn story(world: &World) -> Result<()> {
    let git_server = format!("apps: {{credentials: {{allowedNetworks: [{}/32]}}}}", bko_testkit::ADDRESS);
    write("git-server.yaml", git_server)?;
    world.install_small("--values git-server.yaml --set apps.builds.gitPollSeconds=10").await?;
    console::answers(world).await?;
    let (owner, developer) = (log_in(world, OWNER, "--role owner").await?, log_in(world, DEVELOPER, "").await?);
    write("shop/Dockerfile", DOCKERFILE)?;
    write("shop/index.html", "hello\n")?;
    write("shop/Dockerfile.web", DOCKERFILE.replace("USER", "ARG FLAVOUR\nRUN test \"$FLAVOUR\" = web\nUSER"))?;
    world.sh("shop", "git init --quiet; git add .; git commit --quiet -m Begin").await?;
    let url = &git::serve(Path::new(HOME).join("shop")).await?;
    world.sh("", "for app in verb shop page commit own; do bko-install app create $app; done").await?;

    let connect = |flags: &str| format!("bko-install app deploy --git {url} {flags}");
    world.stage("a repository without a file", world.sh("", &connect("-a commit"))).await?;
    world.stage("one that keeps its settings", world.sh("", &connect("-a own --keep-settings"))).await?;
    commit(world, &file()).await?;
    world.stage("the command line", world.sh("shop", "bko-install app deploy -a verb")).await?;
    let by_curl = format!("export SHPYRD_URL={URL} SHPYRD_TOKEN=$(cat {HOME}/admin-token)\n{}", recipe()?);
    mentions(&world.stage("the API", world.sh("shop", &by_curl)).await?, &["using the settings of shpyrd.yaml"])?;
    world.stage("the dashboard", by_page(world, &owner, "page", url)).await?;
    world.stage("a new commit", is_live(world, "commit", 2)).await?;
    all([
        world.stage("all four are the same", are_the_same(world)).await,
        world.stage("the tail of a build's log", tail_has_no_settings(world)).await,
        world.stage("a source that has not asked keeps its settings", keeps_its_own(world)).await,
        world.stage("a file sets only what its deployer may", grants_nothing(world, &developer, url)).await,
        world.stage("the audit trail's filter", offers_every_change(&owner)).await,
    ])
}

/// It needs another build than the defaults give, makes an add-on, and is longer than a line of a container's log.
fn file() -> Value {
    let resources = json!({"requests": {"cpu": "5m", "memory": "16Mi"}, "limits": {"cpu": 1, "memory": "64Mi"}});
    json!({
        "build": {"dockerfile": "Dockerfile.web", "env": {"FLAVOUR": "web"}},
        "env": {"COLOUR": "blue", "LONG": "a".repeat(20_000)},
        "processes": {"web": {"resources": resources, "healthCheck": {"path": "/"}}},
        "bindings": [{"kind": "Redis", "name": "cache"}],
        "access": "authenticated",
        "allow": ["billing"],
    })
}

async fn commit(world: &World, file: &Value) -> Result<()> {
    write("shop/shpyrd.yaml", file.to_string())?;
    world.sh("shop", "git add shpyrd.yaml; git commit --quiet -m Change").await.map(drop)
}

async fn submit(browser: &Browser, app: &str, url: &str) -> Result<()> {
    let form = browser.open(&format!("{URL}/ui/apps/{app}/deploy?from=git")).await?.is(200)?;
    let confirmation = browser.submit(&form, &[("git", url)]).await?.is(200)?;
    mentions(&confirmation.body, &["replaces the app"])?;
    browser.submit(&confirmation, &[("note", "By the page")]).await?.is(200).map(drop)
}

async fn by_page(world: &World, browser: &Browser, app: &str, url: &str) -> Result<()> {
    submit(browser, app, url).await?;
    is_live(world, app, 1).await
}

/// Up to two builds and a rollout take longer than one wait may.
async fn until(world: &World, app: &str, holds: impl Fn(&Value) -> bool) -> Result<Value> {
    let look = async || {
        let found = world.app(app).await?;
        ensure!(holds(&found), "{}", found["status"]);
        Ok(found)
    };
    for _ in 0..3 {
        if let Ok(found) = eventually(app, &look).await {
            return Ok(found);
        }
    }
    look().await
}

async fn is_live(world: &World, app: &str, release: u32) -> Result<()> {
    until(world, app, |found| found["status"]["liveRelease"] == release).await.map(drop)
}

/// The spec of the App, of its add-on and of its live release, without what names the app or its source.
async fn settings(world: &World, app: &str) -> Result<Value> {
    let mut found = world.app(app).await?;
    let mut live = world.object(app, &format!("releases/{app}-v{}", found["status"]["liveRelease"])).await?;
    let host = live["spec"]["processes"]["web"]["healthCheck"]["host"].take();
    ensure!(host == format!("{app}.apps.example.com"), "the health check of {app} asks for {host}");
    found["spec"].as_object_mut().context("no spec")?.retain(|key, _| !["id", "source"].contains(&key.as_str()));
    let addon = world.object(app, "redis/cache").await?;
    Ok(json!([found["spec"], addon["spec"], live["spec"]["processes"], live["spec"]["bindings"][0]["name"]]))
}

async fn are_the_same(world: &World) -> Result<()> {
    let want = settings(world, "verb").await?;
    ensure!(want[0]["access"] == "authenticated" && want[1]["persistent"] == true && want[3] == "cache", "{want}");
    for app in ["shop", "page", "commit"] {
        let got = settings(world, app).await?;
        ensure!(got == want, "{app} has\n{got}\nand the command line has made\n{want}");
    }
    // The build that repeats a commit's is no person's either.
    let builds = world.object("commit", "builds").await?;
    let one = |build: &Value| json!([build["spec"]["automatic"], build["status"]["phase"]]);
    let builds = Value::from_iter(items(&builds["items"]).iter().map(one));
    ensure!(builds == json!([[null, "Succeeded"], [true, "Superseded"], [true, "Succeeded"]]), "{builds}");
    Ok(())
}

async fn tail_has_no_settings(world: &World) -> Result<()> {
    let logs = |flags: &str| format!("bko-install app logs --build 3 -a commit {flags}");
    let (whole, tail) = (world.sh("", &logs("")).await?, world.sh("", &logs("--tail 2")).await?);
    ensure!(tail.lines().count() == 2 && whole.ends_with(&tail) && !whole.contains("aaaa"), "{tail}");
    Ok(())
}

async fn keeps_its_own(world: &World) -> Result<()> {
    let found = until(world, "own", |found| ready(found)["reason"] == "AccessTooOpen").await?;
    ensure!(found["spec"]["env"].is_null() && found["spec"]["build"].is_null(), "{}", found["spec"]);
    let log = world.sh("", "bko-install app logs --build 2 -a own").await?;
    mentions(&log, &["ignores these settings in shpyrd.yaml"])
}

/// The developer connects `page` anew. `commit` stays connected by an administrator.
async fn grants_nothing(world: &World, developer: &Browser, url: &str) -> Result<()> {
    world
        .sh("", "for app in verb shop own; do bko-install app destroy -a $app --confirm $app --delete-data; done")
        .await?;
    as_admin(world, &format!("bko-install members set {DEVELOPER}@example.org developer -a page")).await?;
    submit(developer, "page", url).await?;
    is_live(world, "page", 2).await?;

    let mut next = file();
    (next["access"], next["env"]) = (json!("public"), json!({"COLOUR": "red"}));
    commit(world, &next).await?;
    let held = until(world, "page", |found| ready(found)["reason"] == "AccessForbidden").await?;
    mentions(text(&ready(&held)["message"]), &["shpyrd.yaml: access: the app is authenticated, and only an admin"])?;
    ensure!(
        held["spec"]["access"] == "authenticated" && held["spec"]["env"][0]["value"] == "blue",
        "{}",
        held["status"]
    );
    // A later commit does not have the rights of the administrator who connected its repository.
    until(world, "commit", |found| ready(found)["reason"] == "AccessForbidden").await?;
    world.sh("", "bko-install app access public -a commit").await?;
    is_live(world, "commit", 3).await?;

    next["bindings"][0]["name"] = json!("other");
    commit(world, &next).await?;
    let held = until(world, "commit", |found| ready(found)["reason"] == "SwitchRefused").await?;
    mentions(text(&ready(&held)["message"]), &["REDIS_URL from Redis cache to Redis other"])?;
    ensure!(
        items(&world.object("commit", "redis").await?["items"]).len() == 1,
        "the refused commit has made an add-on"
    );
    Ok(())
}

async fn offers_every_change(owner: &Browser) -> Result<()> {
    let page = owner.open(&format!("{URL}/ui/audit")).await?.is(200)?;
    mentions(&page.body, &[">Delete an add-on<", ">Add a log drain<", ">Sign in<"])
}
