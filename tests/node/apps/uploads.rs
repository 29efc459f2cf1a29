//! Chromium uploads to a bucket and downloads from it, through Traefik and under enforced network policies.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::story::Story;
use bko_testkit::{Node, eventually, load_balancer};
use serde_json::{Value, json};

use crate::apps::edge::{Project, traefik};
use crate::apps::policies;
use bko_testkit::apps::world::{CLIENTS, World, all, items, mentions, name, text, write};

const APP: &str = "shop";
/// Of the apps' own site, where an uploaded file could do most.
const HOST: &str = "s3.apps.example.com";
/// Its name would give it that host.
const RIVAL: &str = "s3";
const RIVALS_DOMAIN: &str = "other.example.org";
const VARIABLE: &str = "AWS_PUBLIC_ENDPOINT";

pub(crate) async fn a_browser_uses_a_bucket(node: Arc<Node>) -> Result<()> {
    World::tell(node, story).await
}

async fn story(world: &World) -> Result<()> {
    let _enforcer = policies::enforce(world).await?;
    let flags = format!("--set apps.buckets.enabled=true --set apps.buckets.host={HOST}");
    world.install_small(&format!("{flags} --set edge.domains.verify=false")).await?;
    let [shop, rival] = [APP, RIVAL].map(|name| Project { world, name });
    let bucket = json!({"kind": "ObjectBucket", "name": "files", "prefix": "AWS"});
    let root = &world.internet.pebble.root;
    tokio::try_join!(
        shop.stage("deploy", deploy(shop, json!({"bindings": [bucket]}), shop.host())),
        rival.stage("deploy", deploy(rival, json!({"domains": [RIVALS_DOMAIN]}), RIVALS_DOMAIN.into())),
        world.stage("the host has a certificate, and refuses requests", traefik::answers(world, root, HOST, 403)),
    )?;
    let variables = shop.stage("the app asks, and gets the variable", asks(shop)).await?;
    all([
        rival.stage("it does not get the host", is_refused(rival)).await,
        world.stage("the browser", browser(shop, variables)).await,
        shop.stage("the app takes it back", takes_back(shop)).await,
    ])
}

async fn deploy(app: Project<'_>, mut file: Value, host: String) -> Result<()> {
    let web = json!({"command": "echo '<title>page</title>' >/tmp/index.html; exec httpd -f -p $PORT -h /tmp"});
    (file["name"], file["processes"]) = (json!(app.name), json!({"web": web}));
    write(&format!("{}/shpyrd.yaml", app.name), file.to_string())?;
    let image = format!("{}/{CLIENTS}", app.world.node.registry_address());
    let script = format!("bko-install app create {}; bko-install app deploy --image {image}", app.name);
    app.world.sh(app.name, &script).await?;
    app.serves(&host).await
}

/// Waits until this release runs alone, and returns the variables of the bucket in its instance.
async fn variables(app: Project<'_>, release: u32) -> Result<BTreeMap<String, String>> {
    eventually(&format!("v{release} runs alone"), async || {
        let status = app.world.app(app.name).await?["status"].take();
        ensure!(status["liveRelease"] == release && status["phase"] == "Running", "{status}");
        let pods = app.world.pods(app.name, "web").await?;
        ensure!(pods.len() == 1, "{} instances run", pods.len());
        let printed = app.world.node.exec(&format!("app-{}", app.name), name(&pods[0]), ["env"]).await?;
        let own = printed.lines().filter(|line| line.starts_with("AWS_")).filter_map(|line| line.split_once('='));
        Ok(own.map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
    })
    .await
}

async fn update(app: Project<'_>, flags: &str) -> Result<String> {
    app.world.sh(app.name, &format!("bko-install app bucket update files {flags}")).await
}

async fn asks(app: Project<'_>) -> Result<BTreeMap<String, String>> {
    let before = variables(app, 1).await?;
    ensure!(before.len() == 6 && !before.contains_key(VARIABLE), "{:?}", before.keys());
    let wrong = "bko-install app bucket update files --origin example.org";
    mentions(&app.world.exits(2, app.name, wrong).await?, &["origins: expected self"])?;
    update(app, "--browsers").await?;
    let info = app.world.sh(app.name, "bko-install app bucket info files").await?;
    mentions(&info, &[&format!("https://{HOST}"), &app.url(""), VARIABLE])?;
    variables(app, 2).await
}

async fn is_refused(app: Project<'_>) -> Result<()> {
    let status = app.world.app(app.name).await?["status"].take();
    let domain = items(&status["domains"]).iter().find(|it| it["host"] == HOST).context("the host has no status")?;
    ensure!(domain["reason"] == "HostTaken" && domain["served"] != true, "{domain}");
    Ok(())
}

async fn browser(app: Project<'_>, variables: BTreeMap<String, String>) -> Result<()> {
    app.world.sh(app.name, "bko-install app bucket create private").await?;
    let private = app.world.object(app.name, "objectbuckets/private").await?;
    let (own, other) = (app.host(), format!("https://{RIVALS_DOMAIN}"));
    let hosts = BTreeMap::from([own.as_str(), HOST, RIVALS_DOMAIN].map(|host| (host, load_balancer::ADDRESS)));
    let given = json!({
        "hosts": hosts, "own": app.url(""), "other": other, "variables": variables,
        "privateBucket": text(&private["status"]["bucket"]),
    });
    let told = Story::new("uploads", &given)?.tell_with(async |what: String, _: Value| {
        ensure!(what == "allow", "nobody answers {what:?}");
        update(app, &format!("--origin self --origin {other}")).await.map(|_| Value::Null)
    });
    told.await
}

/// A change of origins has made no release.
async fn takes_back(app: Project<'_>) -> Result<()> {
    let bucket = variables(app, 2).await?.remove("AWS_BUCKET").context("the app has no bucket")?;
    update(app, "--no-browsers").await?;
    ensure!(!variables(app, 3).await?.contains_key(VARIABLE), "the app still has the variable");
    let client = app.world.internet.visitor()?.build()?;
    let preflight = client.request(reqwest::Method::OPTIONS, format!("https://{HOST}/{bucket}/a"));
    let answer = preflight.header("origin", app.url("")).header("access-control-request-method", "PUT").send().await?;
    ensure!(answer.status() == 403, "a preflight gets {}", answer.status());
    let keys = app.world.sh("", "kubectl -n bko-apps exec garage-0 -- /garage key list").await?;
    ensure!(keys.contains(&bucket) && !keys.contains(" cors"), "{keys}");
    Ok(())
}
