//! An idle app goes to zero, and its next requests are held and answered.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use bko_apps_core::edge::{NAMESPACE, SleepState, annotation, route_name};
use bko_testkit::{await_condition, eventually, in_time};
use k8s_openapi::api::networking::v1::Ingress;
use kube::{Api, ResourceExt as _};
use reqwest::Client;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde_json::{Value, json};
use tokio::task::JoinSet;

use super::Length;
use super::project::{Project, ask, post};
use bko_testkit::apps::world::{ECHO, World, all, mentions, text, write};

const NAPPING: &str = "napping";
const FIRST_REQUESTS: usize = 1000;
/// Longer than Traefik waits for one check.
const SLOW_START: Duration = Duration::from_secs(40);

fn sleeps(resuming: &str) -> Value {
    json!({"sleep": {"after": "10s", "resuming": resuming}})
}

pub(super) async fn story(world: &World, length: Length) -> Result<()> {
    let slow = async {
        if length == Length::Long { a_slow_start_is_awaited(Project { world, name: "sluggish" }).await } else { Ok(()) }
    };
    let (quick, slow) = tokio::join!(wakes(Project { world, name: NAPPING }, length), slow);
    let site = match length {
        Length::Long => Box::pin(a_site_wakes_its_app(Project { world, name: "sited" })).await,
        Length::Short => Ok(()),
    };
    all([quick, slow, site])
}

/// Floods the app that [`story`] has left. That fills two cores, so it runs alone.
pub(super) async fn burst(world: &World) -> Result<()> {
    let app = Project { world, name: NAPPING };
    app.stage("1,000 first requests", many_requests_cause_one_wake(app)).await
}

async fn wakes(app: Project<'_>, length: Length) -> Result<()> {
    // Only a browser gets the page, so other clients are held as without it.
    app.start(sleeps("page"), json!({})).await?;
    let mut told = Vec::new();
    let moments: &[_] = match length {
        Length::Short => &[SleepState::Asleep],
        Length::Long => &[SleepState::Drowsy, SleepState::Asleep, SleepState::Drowsy, SleepState::Asleep],
    };
    for &moment in moments {
        let what = format!("a request as it becomes {}", moment.as_str());
        told.push(app.stage(&what, a_request_meets_the_change(app, moment)).await);
    }
    told.push(app.stage("the waking page", a_browser_gets_a_page(app)).await);
    all(told)
}

/// Returns in the moment when the app's Ingress has one of these states.
async fn becomes(app: Project<'_>, states: &[SleepState]) -> Result<()> {
    let ingresses: Api<Ingress> = Api::namespaced(app.world.node.client(), NAMESPACE);
    let has_one = |ingress: Option<&Ingress>| {
        let state = ingress.and_then(|it| SleepState::parse(it.annotations().get(annotation::SLEEP)?));
        state.is_some_and(|state| states.contains(&state))
    };
    in_time(&format!("the app is {states:?}"), await_condition(ingresses, &route_name(app.name), has_one)).await??;
    Ok(())
}

pub(crate) async fn is_at_zero(app: Project<'_>) -> Result<()> {
    becomes(app, &[SleepState::Asleep]).await?;
    eventually("web has no instance", async || {
        let instances = app.instances().await?;
        ensure!(instances.is_empty(), "{instances:?}");
        Ok(())
    })
    .await
}

async fn many_requests_cause_one_wake(app: Project<'_>) -> Result<()> {
    let most = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: most, maximum: most })?;
    is_at_zero(app).await?;
    let (client, mut requests) = (app.world.internet.visitor()?.build()?, JoinSet::new());
    for number in 0..FIRST_REQUESTS {
        requests.spawn(post(client.clone(), app.url("/"), format!("{number:>20}").repeat(1000)));
    }
    let answers = tokio::select! {
        answers = requests.join_all() => answers,
        never = keep_awake(app, &client) => match never {},
    };
    let failed: Vec<_> = answers.iter().filter_map(|it| it.as_ref().err()).map(|it| format!("{it:#}")).collect();
    ensure!(failed.is_empty(), "{} have failed: {:#?}", failed.len(), &failed[..failed.len().min(10)]);
    // Each wake makes a pod with a new name.
    let woken: BTreeSet<_> =
        answers.iter().flatten().map(|seen| (text(&seen["pod"]), text(&seen["release"]))).collect();
    ensure!(woken.len() == 1, "these have answered: {woken:?}");
    let status = app.world.app(app.name).await?["status"].take();
    ensure!(status["latestRelease"] == 1, "sleep has made a release: {status}");
    Ok(())
}

/// Only a request that has ended counts as traffic, and on a busy machine the held ones outlast the idle time.
async fn keep_awake(app: Project<'_>, client: &Client) -> Infallible {
    let mut requests = JoinSet::new();
    loop {
        tokio::time::sleep(Duration::from_secs(1)).await;
        requests.spawn(ask(client.get(app.url("/"))));
    }
}

async fn a_request_meets_the_change(app: Project<'_>, moment: SleepState) -> Result<()> {
    let client = app.world.internet.visitor()?.build()?;
    // The app is awake after this one, and the connection is there for the next.
    ask(client.get(app.url("/"))).await?;
    becomes(app, &[moment, SleepState::Asleep]).await?;
    post(client, app.url("/?delay=100ms"), "just in time".repeat(1000)).await.map(drop)
}

async fn a_browser_gets_a_page(app: Project<'_>) -> Result<()> {
    is_at_zero(app).await?;
    let client = app.world.internet.visitor()?.build()?;
    let load = || client.get(app.url("/")).header("Accept", "text/html");
    let page = load().send().await?;
    ensure!(page.status() == 503, "{page:?}");
    mentions(&page.text().await?, &["Waking up", r#"http-equiv="refresh""#])?;
    eventually("a reload reaches the app", async || ask(load()).await).await.map(drop)
}

async fn a_slow_start_is_awaited(app: Project<'_>) -> Result<()> {
    app.start(sleeps("wait"), json!({"START_DELAY": format!("{}s", SLOW_START.as_secs())})).await?;
    app.stage("a start of 40 s", async {
        is_at_zero(app).await?;
        // The edge reads no body while it holds a request, and by default this client gives up sending after 30 seconds.
        let (client, begun) = (app.world.internet.visitor()?.tcp_user_timeout(None).build()?, Instant::now());
        let browser = ask(client.get(app.url("/")).header("Accept", "text/html"));
        tokio::try_join!(post(client.clone(), app.url("/"), "patient".repeat(300_000)), browser)?;
        ensure!(begun.elapsed() >= SLOW_START, "the app has not waited, so neither has the edge");
        Ok(())
    })
    .await
}

async fn a_site_wakes_its_app(app: Project<'_>) -> Result<()> {
    app.stage("a request to a site", async {
        app.world.sh("", &format!("mkdir {0}; bko-install app create {0}", app.name)).await?;
        let panel = json!({"command": ["/echo"], "port": 8081, "sites": {"panel": {}}});
        let mut processes = json!({"web": sleeps("wait"), "panel": panel});
        for process in ["web", "panel"] {
            processes[process]["resources"] = json!({"requests": {"cpu": "5m", "memory": "16Mi"}});
        }
        let file = json!({"name": app.name, "processes": processes, "rollout": {"watch": "0s"}});
        write(&format!("{}/shpyrd.yaml", app.name), file.to_string())?;
        app.app(&format!("deploy --image {}/{ECHO}", app.world.node.registry_address())).await?;
        let host = format!("panel--{}", app.host());
        app.serves(&host).await?;

        is_at_zero(app).await?;
        let seen = ask(app.world.internet.visitor()?.build()?.get(format!("https://{host}/"))).await?;
        ensure!(text(&seen["pod"]).starts_with("sited-panel-"), "{seen}");
        ensure!(!app.instances().await?.is_empty(), "the site has answered, but web still sleeps");
        Ok(())
    })
    .await
}
