//! The project `hello`: `examples/hello-web` as the guide deploys it, and what can go wrong with a release.

use anyhow::{Context as _, Result, ensure};
use bko_testkit::{eventually, load_balancer, repetitions};
use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use kube::api::{DeleteParams, EvictParams};
use serde_json::Value;
use tokio_util::sync::DropGuard;

use crate::apps::edge::traefik;
use crate::apps::load::{Load, page};
use crate::apps::registry;
use bko_testkit::apps::internet::DOMAIN;
use bko_testkit::apps::world::{World, items, mentions, name, ready, text, write};

const APP: &str = "hello";
const NAMESPACE: &str = "app-hello";
/// The value of a config var whose release never rolls.
const UNRELEASED: &str = "unreleased";

pub(crate) async fn create(world: &World) -> Result<()> {
    world.guide("git init").await?;
    world.guide("app create").await.map(drop)
}

pub(crate) async fn first_deploy(world: &World) -> Result<()> {
    let printed = world.guide("app deploy\nbko-install app info").await?;
    mentions(&printed, &["v1", "web", "worker", "https://"])?;
    let build = one_image_everywhere(world, 1).await?;
    ensure!(build["status"]["cachedSteps"].is_null(), "{build}");
    let address = format!("{}:80", world.address(NAMESPACE, "hello-web").await?);
    // kube-proxy learns of the first endpoint a moment after everybody else.
    mentions(&eventually("a page", async || page(&address).await).await?, &["Hello from a release.", "greeting: hello"])
}

pub(crate) async fn answers_over_https(world: &World) -> Result<()> {
    let host = format!("{APP}.{DOMAIN}");
    let url = format!("https://{host}");
    mentions(&world.sh(APP, "bko-install app info").await?, &[&url])?;
    mentions(&world.sh(APP, "bko-install app open").await?, &[&url])?;
    world.node.add_host(load_balancer::ADDRESS.parse()?, &[&host])?;
    // On a busy machine the certificate may take longer than a deploy waits for it.
    traefik::answers(world, &world.internet.pebble.root, &host, 200).await?;
    mentions(&world.guide("curl").await?, &["Hello from a release."])
}

/// Drops `pulling` when the node has its last image.
pub(crate) async fn changes_under_load(world: &World, pulling: DropGuard) -> Result<()> {
    world.stage("scale, logs and run", everyday_verbs(world)).await?;
    let address = format!("{}:80", world.address(NAMESPACE, "hello-web").await?);
    let load = Load::start(move |_| {
        let address = address.clone();
        async move { page(&address).await }
    });
    for round in 0..repetitions(10).max(2) {
        world.stage("warm deploy, one line changed", warm_deploy(world, round)).await?;
    }
    drop(pulling);
    let deployed = live(world).await?;
    world.stage("config set", a_config_change_is_one_release(world)).await?;
    world.stage("a release phase fails", a_failed_phase_changes_nothing(world)).await?;
    world.stage("the worker crashes", a_crashing_worker_returns_web_too(world)).await?;
    world.stage("rollback", rollback(world, &deployed)).await?;
    world.stage("drain", the_budget_holds_the_second_eviction(world)).await?;
    let pages = load.stop().await?;
    ensure!(!pages.iter().any(|page| page.contains(UNRELEASED)), "a pod has seen a value that was never released");
    Ok(())
}

/// The one Release that is live.
async fn live(world: &World) -> Result<Value> {
    // The phases of Releases follow the App's status.
    eventually("one Release is live", async || {
        let (app, releases) = (world.app(APP).await?, world.object(APP, "releases").await?);
        let live: Vec<_> = items(&releases["items"]).iter().filter(|it| it["status"]["phase"] == "Live").collect();
        ensure!(live.len() == 1 && live[0]["spec"]["number"] == app["status"]["liveRelease"], "{live:?}");
        Ok(live[0].clone())
    })
    .await
}

async fn latest(world: &World) -> Result<u64> {
    world.app(APP).await?["status"]["latestRelease"].as_u64().context("there is no release")
}

/// Every instance is of this release, and ready. Returns those of `web`.
async fn runs(world: &World, release: &Value) -> Result<Vec<Value>> {
    let (web, workers) = (world.pods(APP, "web").await?, world.pods(APP, "worker").await?);
    ensure!(!web.is_empty() && workers.len() == 1, "{} of web, {} of worker", web.len(), workers.len());
    for pod in web.iter().chain(&workers) {
        let label = text(&pod["metadata"]["labels"]["shpyrd.io/release"]);
        ensure!(label.parse().ok() == release["spec"]["number"].as_u64(), "{} is of release {label}", name(pod));
        ensure!(pod["spec"]["containers"][0]["image"] == release["spec"]["image"]["reference"], "{pod}");
        ensure!(ready(pod)["status"] == "True", "{} is not ready", name(pod));
    }
    Ok(web)
}

/// Each instance of `web` is of this release, and its page has these words.
async fn serves(world: &World, release: &Value, words: &str) -> Result<()> {
    for pod in runs(world, release).await? {
        mentions(&page(&format!("{}:8080", text(&pod["status"]["podIP"]))).await?, &[words])?;
    }
    Ok(())
}

/// The digest of a Build is that of the live Release, of the pods, and in the registry. Returns the Build.
async fn one_image_everywhere(world: &World, number: usize) -> Result<Value> {
    let (build, release) = (world.object(APP, &format!("builds/hello-b{number}")).await?, live(world).await?);
    let (digest, repository) = (text(&build["status"]["digest"]), registry::repository(world, APP).await?);
    let image = format!("{}/{repository}@{digest}", registry::NAME);
    ensure!(release["spec"]["image"]["reference"] == image, "want {image}: {release}");
    runs(world, &release).await?;
    let status = registry::ask(world, APP, &repository, "GET", &format!("manifests/{digest}")).await?;
    ensure!(status == "200", "the registry answers {status} for {image}");
    Ok(build)
}

async fn everyday_verbs(world: &World) -> Result<()> {
    world.guide("app scale").await?;
    ensure!(latest(world).await? == 1, "scale has made a release");
    ensure!(runs(world, &live(world).await?).await?.len() == 2, "scale has ended before its instances were there");
    mentions(&world.guide("app logs").await?, &["hello-web-", "started as hello-worker-", "COPY message.txt"])?;
    mentions(&world.guide("app run").await?, &["Hello from a release."])?;
    let script = "bko-install app run -- 'echo by hand >/data/note'; bko-install app shell worker -- cat /data/note";
    mentions(&world.sh(APP, script).await?, &["by hand\n"])?;
    world.exits(7, APP, "bko-install app run -- sh -c 'exit 7'").await.map(drop)
}

async fn warm_deploy(world: &World, round: usize) -> Result<()> {
    let (before, mut line) = (latest(world).await?, "Hello again.".to_owned());
    if round == 0 {
        world.guide("Hello again.").await?;
    } else {
        line = format!("Round {round}.");
        write("hello/message.txt", format!("{line}\n"))?;
        world.sh(APP, "git commit --quiet --all --message next; bko-install app deploy").await?;
    }
    let build = one_image_everywhere(world, round + 2).await?;
    ensure!(build["status"]["cachedSteps"].as_u64() > Some(0), "nothing was cached: {}", build["status"]);
    ensure!(latest(world).await? == before + 1, "one deploy, several releases");
    let release = live(world).await?;
    ensure!(runs(world, &release).await?.len() == 2, "a deploy has undone `scale`");
    serves(world, &release, &line).await
}

async fn a_config_change_is_one_release(world: &World) -> Result<()> {
    let before = latest(world).await?;
    let printed = world.guide("app config set").await?;
    ensure!(printed.contains("GREETING") && !printed.contains("bonjour"), "{printed}");
    let release = live(world).await?;
    ensure!(latest(world).await? == before + 1 && release["spec"]["reason"] == "config", "{release}");
    serves(world, &release, "greeting: bonjour").await
}

/// Waits until the latest Release has this phase, and returns it.
async fn latest_becomes(world: &World, phase: &str) -> Result<Value> {
    let path = format!("releases/hello-v{}", latest(world).await?);
    eventually(&format!("{path} is {phase}"), async || {
        let release = world.object(APP, &path).await?;
        ensure!(release["status"]["phase"] == phase, "{}", release["status"]);
        Ok(release)
    })
    .await
}

async fn a_failed_phase_changes_nothing(world: &World) -> Result<()> {
    let old = live(world).await?;
    let before = runs(world, &old).await?;
    let set = format!("bko-install app config set FAIL_RELEASE=1 GREETING={UNRELEASED}");
    mentions(&world.exits(1, APP, &set).await?, &["failing, since FAIL_RELEASE is set"])?;
    world.has_failed(APP, "ReleaseCommandFailed").await?;
    latest_becomes(world, "Failed").await?;
    ensure!(name(&live(world).await?) == name(&old));
    ensure!(runs(world, &old).await?.iter().map(name).eq(before.iter().map(name)), "a pod was replaced");

    pods(world).delete(name(&before[0]), &DeleteParams::default()).await?;
    two_are_ready(world, &old).await?;
    serves(world, &old, "greeting: bonjour").await
}

async fn a_crashing_worker_returns_web_too(world: &World) -> Result<()> {
    let old = live(world).await?;
    let printed = world.exits(1, APP, "bko-install app config set FAIL_RELEASE= CRASH_WORKER=1 GREETING=hej").await?;
    mentions(&printed, &["worker"])?;
    world.has_failed(APP, "CrashLoop").await?;
    let failed = latest_becomes(world, "RolledBack").await?;
    let selector = format!("labelSelector=shpyrd.io/process%3Dweb,shpyrd.io/release%3D{}", failed["spec"]["number"]);
    let sets = world.get(&format!("/apis/apps/v1/namespaces/{NAMESPACE}/replicasets?{selector}")).await?;
    ensure!(items(&sets["items"]).len() == 1, "web never began to roll");
    ensure!(name(&live(world).await?) == name(&old));
    serves(world, &old, "greeting: bonjour").await
}

/// It skips the two releases that failed, and the live one.
async fn rollback(world: &World, deployed: &Value) -> Result<()> {
    let before = latest(world).await?;
    mentions(&world.guide("app rollback").await?, &["Live", "Failed", "RolledBack"])?;
    let release = live(world).await?;
    ensure!(release["spec"]["number"] == before + 1 && release["spec"]["rollbackTo"] == deployed["spec"]["number"]);
    for part in ["image", "processes", "envHash"] {
        ensure!(release["spec"][part] == deployed["spec"][part], "{part} differs: {release}\n{deployed}");
    }
    let names = world.sh(APP, "bko-install app config list").await?;
    ensure!(!names.contains("CRASH_WORKER"), "the config vars were not restored:\n{names}");
    serves(world, &release, "greeting: hello").await
}

fn pods(world: &World) -> Api<Pod> {
    Api::namespaced(world.node.client(), NAMESPACE)
}

async fn two_are_ready(world: &World, release: &Value) -> Result<()> {
    let two = async || (runs(world, release).await?.len() == 2).then_some(()).context("there are not two");
    eventually("two instances of web are ready", two).await
}

/// As `kubectl drain` goes about it. There is one node, so it is cordoned only until the budget has refused.
async fn the_budget_holds_the_second_eviction(world: &World) -> Result<()> {
    let release = live(world).await?;
    let web = runs(world, &release).await?;
    let evict = async |pod: &Value| pods(world).evict(name(pod), &EvictParams::default()).await;
    world.sh("", "kubectl cordon node1").await?;
    eventually("the first is evicted", async || Ok(evict(&web[0]).await?)).await?;
    // kubectl, since the client of this test would wait a 429 out.
    let second = format!(
        r#"echo '{{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {{"name": "{0}"}}}}' |
        kubectl create --raw /api/v1/namespaces/{NAMESPACE}/pods/{0}/eviction -f -"#,
        name(&web[1])
    );
    let refused = world.exits(1, "", &second).await;
    world.sh("", "kubectl uncordon node1").await?;
    mentions(&refused?, &["disruption budget"])?;
    eventually("the second is evicted", async || Ok(evict(&web[1]).await?)).await?;
    two_are_ready(world, &release).await
}

/// The file on the volume, as the worker sees it.
async fn starts(world: &World) -> Result<String> {
    let worker = world.pods(APP, "worker").await?.pop().context("there is no worker")?;
    let starts = world.node.exec(NAMESPACE, name(&worker), ["cat", "/data/starts"]).await?;
    ensure!(starts.contains(name(&worker)), "{starts}");
    Ok(starts)
}

pub(crate) async fn data_outlives_the_app(world: &World) -> Result<()> {
    let before = starts(world).await?;
    // The first deploy, the warm ones, the config change, the return, and the rollback.
    ensure!(before.lines().count() >= repetitions(10).max(2) + 4, "the volume has lost lines:\n{before}");
    world.guide("app destroy").await?;
    let is_gone = async || world.pods(APP, "web").await?.is_empty().then_some(()).context("it runs");
    eventually("web is gone", is_gone).await?;
    world.sh(APP, "bko-install app create hello; bko-install app deploy").await?;
    let after = starts(world).await?;
    ensure!(after.starts_with(&before) && after != before, "before:\n{before}after:\n{after}");
    Ok(())
}
