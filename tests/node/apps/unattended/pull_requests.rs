//! Twenty pull requests with databases want more memory and builds than the server has. Production does not notice.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use bko_testkit::gitea::USER;
use bko_testkit::{ADDRESS, Node};
use jiff::Timestamp;
use serde_json::{Value, json};

use super::{Server, within, witness};
use bko_testkit::apps::forge::Forge;
use bko_testkit::apps::internet::DOMAIN;
use bko_testkit::apps::world::{World, all, condition, items, mentions, name, ready, text, write};

/// The production app, its repository and its folder. It has the witness's code.
const SHOP: &str = "shop";
const PREVIEW: &str = "shop-pr-1";
/// The folder and the branch of the first pull request.
const BRANCH: &str = "change";
const REQUESTS: usize = 20;
const ROW: &str = "424242";

pub(crate) async fn story(node: Arc<Node>) -> Result<()> {
    super::run(node, async |world| {
        let forge = Forge::start(world).await?;
        let network = format!("{ADDRESS}/32");
        let to_gitea = json!({"to": [{"ipBlock": {"cidr": network}}], "ports": [{"port": forge.port()?}]});
        let values = json!({
            "apps": {"credentials": {"allowedNetworks": [network]}},
            "networkPolicy": {"extraEgress": [to_gitea]},
        });
        let _server = Server::install(world, values).await?;
        world.stage("production is connected", connect(world, &forge)).await?;
        let traffic = witness::Traffic::start(world)?;
        all([
            world.stage("a preview's database sleeps and wakes", sleeps_and_wakes(world, &forge)).await,
            world.stage("twenty previews exhaust the memory", exhaust_memory(world, &forge)).await,
            world.stage("production's database restarts", database_restarts(world)).await,
            world.stage("a push to main builds next", main_builds_next(world, &forge)).await,
            traffic.stop_without_failures(world).await,
        ])
    })
    .await
}

async fn connect(world: &World, forge: &Forge<'_>) -> Result<()> {
    world.sh("", &format!("cp -r {} {SHOP}", witness::APP)).await?;
    forge.publish(SHOP).await?;
    let script = format!(
        "bko-install app create {SHOP}
        bko-install app -a {SHOP} pg create db --version 15 --size shared-m
        {}",
        forge.connect(SHOP, &format!("-a {SHOP}"))
    );
    world.ends(0, "", &script).await?;
    is_live(world, SHOP, 1).await?;
    let previews = format!("bko-install app previews on --max {REQUESTS} --access public --sleep-after 30s -a {SHOP}");
    world.sh("", &previews).await?;
    forge.branch(USER, SHOP, BRANCH, BRANCH).await?;
    commit(forge, BRANCH, "first").await.map(drop)
}

async fn commit(forge: &Forge<'_>, folder: &str, version: &str) -> Result<String> {
    write(&format!("{folder}/version"), version)?;
    forge.push(folder, version).await
}

async fn is_live(world: &World, app: &str, release: u64) -> Result<()> {
    within(10, &format!("v{release} of {app} is live"), async || {
        let app = world.app(app).await?;
        ensure!(app["status"]["liveRelease"].as_u64() >= Some(release), "{}", ready(&app));
        Ok(())
    })
    .await
}

async fn database_sleeps(world: &World) -> Result<()> {
    within(5, "the preview's database has no pod", async || {
        let pods = world.get(&format!("/api/v1/namespaces/app-{PREVIEW}/pods")).await?;
        let status = world.app(PREVIEW).await?["status"].take();
        ensure!(items(&pods["items"]).iter().all(|pod| name(pod) != "db-postgres-0"), "{status}");
        Ok(())
    })
    .await
}

async fn sleeps_and_wakes(world: &World, forge: &Forge<'_>) -> Result<()> {
    forge.propose(USER, SHOP, BRANCH).await?;
    is_live(world, PREVIEW, 1).await?;
    let client = world.internet.visitor()?.timeout(Duration::from_secs(150)).build()?;
    let url = format!("https://{PREVIEW}.{DOMAIN}");
    let page = async || anyhow::Ok(client.get(&url).send().await?.text().await?);
    within(5, "the preview answers", async || mentions(&page().await?, &["committed"])).await?;
    mentions(&client.post(&url).body(ROW).send().await?.text().await?, &["committed"])?;

    database_sleeps(world).await?;
    let start = Instant::now();
    mentions(&page().await?, &[ROW, "committed"]).context("the first request after the sleep")?;
    eprintln!("the first request woke the preview and its database in {:.0?}", start.elapsed());

    // The release command fails unless it finds the database.
    database_sleeps(world).await?;
    commit(forge, BRANCH, "second").await?;
    is_live(world, PREVIEW, 2).await?;

    database_sleeps(world).await?;
    let psql = format!("bko-install app -a {PREVIEW} pg psql db -- -At -c 'SELECT id FROM requests'");
    mentions(&world.ends(0, "", &psql).await?, &[ROW])
}

async fn previews_lack_memory(world: &World) -> Result<()> {
    let pods = world.get("/api/v1/pods?fieldSelector=metadata.name%3Ddb-postgres-0").await?;
    let of_previews = items(&pods["items"]).iter().filter(|pod| is_of_preview(pod));
    let messages = Vec::from_iter(of_previews.map(|pod| text(&condition(pod, "PodScheduled")["message"])));
    let waiting = messages.iter().filter(|message| message.contains("Insufficient memory")).count();
    ensure!(waiting > 0, "no database of a preview lacks memory: {messages:?}");
    eprintln!("{waiting} of {} databases of previews wait for memory", messages.len());
    Ok(())
}

fn is_of_preview(object: &Value) -> bool {
    text(&object["metadata"]["namespace"]).starts_with("app-shop-pr-")
}

async fn exhaust_memory(world: &World, forge: &Forge<'_>) -> Result<()> {
    for number in 2..=REQUESTS {
        let branch = format!("{BRANCH}-{number}");
        world.sh(BRANCH, &format!("git switch --quiet -c {branch}")).await?;
        commit(forge, BRANCH, &branch).await?;
        forge.propose(USER, SHOP, &branch).await?;
    }
    within(10, "each pull request has a preview", async || {
        let apps = world.get("/apis/shpyrd.io/v1alpha1/apps").await?;
        let count = items(&apps["items"]).iter().filter(|app| is_of_preview(app)).count();
        ensure!(count == REQUESTS, "there are {count}");
        Ok(())
    })
    .await?;
    // The worst case: all are in use, so no database frees its memory by sleeping.
    let used = format!("shpyrd.io/addons-used-at={}", Timestamp::now());
    world.sh("", &format!("kubectl annotate apps -A -l shpyrd.io/preview-of={SHOP} --overwrite {used}")).await?;
    within(5, "the memory is exhausted", async || previews_lack_memory(world).await).await
}

/// The new size needs more memory than is free, so a preview must be preempted.
async fn database_restarts(world: &World) -> Result<()> {
    let start = Instant::now();
    world.ends(0, "", &format!("bko-install app -a {SHOP} pg update db --size shared-l")).await?;
    within(3, "the larger server is ready", async || {
        let pod = world.get(&format!("/api/v1/namespaces/app-{SHOP}/pods/db-postgres-0")).await?;
        let memory = &pod["spec"]["containers"][0]["resources"]["requests"]["memory"];
        ensure!(memory == "512Mi" && ready(&pod)["status"] == "True", "{memory}: {}", pod["status"]);
        Ok(())
    })
    .await?;
    eprintln!("production's database restarted in {:.0?}", start.elapsed());
    previews_lack_memory(world).await
}

async fn main_builds_next(world: &World, forge: &Forge<'_>) -> Result<()> {
    let second = |time: &Value| text(time).parse().ok().map(Timestamp::as_second);
    let times =
        |build: &Value| (second(&build["metadata"]["creationTimestamp"]), second(&build["status"]["startedAt"]));
    let live = world.app(SHOP).await?["status"]["liveRelease"].as_u64().context("no live release")?;
    let revision = commit(forge, SHOP, "fix").await?;
    let (builds, (queued, started)) = within(10, "the push's build starts", async || {
        let builds = world.get("/apis/shpyrd.io/v1alpha1/builds").await?;
        let own = items(&builds["items"]).iter().find(|build| build["spec"]["revision"] == revision);
        let own = own.context("the push has no build")?;
        let (queued, started) = times(own);
        let span = queued.zip(started).with_context(|| ready(own).to_string())?;
        Ok((builds, span))
    })
    .await?;
    let mut overtaken = 0;
    for build in items(&builds["items"]).iter().filter(|build| is_of_preview(build)) {
        let (created, begun) = times(build);
        eprintln!("{} is {}: {}", name(build), build["status"]["phase"], ready(build)["message"]);
        // The controller's cache needs a moment to show the new build.
        ensure!(begun.is_none_or(|at| at <= queued + 2 || at >= started), "{} went before the push", name(build));
        overtaken += usize::from(created < Some(queued) && begun.is_none_or(|at| at >= started));
    }
    eprintln!("the push waited {} s, and overtook {overtaken} builds of previews", started - queued);
    ensure!(overtaken > 0, "no build of a preview was queued");
    is_live(world, SHOP, live + 1).await
}
