//! A cookie keeps a visitor on one instance, and costs no request in a rollout or a sleep.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::edge::{NAMESPACE, route_name};
use bko_testkit::{eventually, load_balancer};
use reqwest::Client;
use serde_json::{Value, json};

use super::{at_each_pod, deploy};
use crate::apps::console;
use crate::apps::edge::{Project, ask, is_at_zero, traefik, without_controller_and_console};
use crate::apps::load::Load;
use bko_testkit::apps::world::{ECHO, HOME, World, all, items, text, write};

const IMAGE: &str = "library/socketio:4";

/// Returns the folder with the same packages for clients.
pub(super) async fn push_image(world: &World) -> Result<PathBuf> {
    let archive = world.node.archive("socketio.tar").context("run `tests/tools/install.sh bases`")?;
    world.node.push(&archive, IMAGE).await?;
    Ok(archive.path().with_file_name("../socketio/node_modules"))
}

/// A cookie for each instance that new visitors reach.
async fn cookies(app: Project<'_>, client: &Client) -> Result<BTreeMap<String, String>> {
    let mut found = BTreeMap::new();
    for _ in 0..12 {
        let answer = client.get(app.url("/")).send().await?.error_for_status()?;
        let set = answer.headers().get("set-cookie").context("no cookie is set")?.to_str()?.to_owned();
        let cookie = set.split(';').next().unwrap_or_default().to_owned();
        found.insert(text(&answer.json::<Value>().await?["pod"]).to_owned(), cookie);
    }
    Ok(found)
}

/// Waits until each of so many instances has a cookie that leads to it, through any pod of the edge.
async fn sticks(app: Project<'_>, instances: usize) -> Result<()> {
    let any = app.world.internet.visitor()?.pool_max_idle_per_host(0).build()?;
    at_each_pod(app.world, "a cookie leads to its instance", async |client| {
        let cookies = cookies(app, &client).await?;
        ensure!(BTreeSet::from_iter(cookies.values()).len() == instances, "{cookies:?}");
        for (pod, cookie) in cookies.iter().cycle().take(5 * instances) {
            let seen = ask(any.get(app.url("/")).header("cookie", format!("own=1; {cookie}"))).await?;
            ensure!(seen["pod"] == *pod, "the cookie of {pod} has led to {}", seen["pod"]);
        }
        Ok(())
    })
    .await
}

pub(super) async fn sockets(app: Project<'_>, packages: &Path) -> Result<()> {
    let web = json!({"replicas": 3, "command": ["node", "-e", include_str!("server.js")]});
    write("clients.js", include_str!("clients.js"))?;
    app.world.node.add_host(load_balancer::ADDRESS.parse()?, &[&app.host()])?;
    let clients = async || -> Result<Vec<Value>> {
        let script =
            format!("NODE_PATH={packages:?} NODE_EXTRA_CA_CERTS={HOME}/roots.pem URL={} node clients.js", app.url(""));
        Ok(serde_json::from_str(&app.world.sh("", &script).await?)?)
    };
    app.stage("socket.io fails without affinity", async {
        deploy(app, IMAGE, json!({"processes": {"web": web}})).await?;
        app.serves(&app.host()).await?;
        let failed = clients().await?.into_iter().filter(|client| client["error"].is_string()).count();
        eprintln!("without affinity, {failed} of 20 clients fail");
        ensure!(failed > 0, "all clients work");
        Ok(())
    })
    .await?;
    app.stage("20 of 20 socket.io clients work with it", async {
        let edge = r#"{"spec": {"edge": {"affinity": true, "compress": true, "requestHeaders": true}}}"#;
        app.world.sh("", &format!("kubectl -n app-{0} patch app {0} --type=merge -p '{edge}'", app.name)).await?;
        sticks(app, 3).await?;
        let clients = clients().await?;
        let pods = Vec::from_iter(clients.iter().filter_map(|client| client["pod"].as_str()));
        ensure!(pods.len() == 20 && BTreeSet::from_iter(pods).len() == 3, "{clients:#?}");
        Ok(())
    })
    .await
}

pub(super) async fn rollouts(app: Project<'_>) -> Result<()> {
    let file = |round: &str| {
        // On a busy machine the controller and Traefik may each take seconds to learn that a pod is ending.
        let web = json!({"replicas": 2, "healthCheck": {"shutdownDelay": "15s"}});
        json!({"edge": {"affinity": true}, "env": {"ROUND": round}, "processes": {"web": web}})
    };
    let answers = async |verb: &str, status| {
        app.world.sh(app.name, &format!("bko-install app {verb}")).await?;
        traefik::answers(app.world, &app.world.internet.pebble.root, &app.host(), status).await
    };
    app.stage("deploy", async {
        deploy(app, ECHO, file("1")).await?;
        sticks(app, 2).await
    })
    .await?;
    all([
        app.stage("a deploy under load", under_load(app, deploy(app, ECHO, file("2")))).await,
        app.stage("the sign-in", async {
            console::answers(app.world).await?;
            answers("access authenticated", 401).await?;
            answers("access identified", 200).await?;
            sticks(app, 2).await
        })
        .await,
        app.stage("maintenance", async {
            answers("maintenance on", 503).await?;
            answers("maintenance off", 200).await
        })
        .await,
        app.stage("no instance", answers("scale web=0", 503)).await,
    ])
}

/// Visitors keep sending the cookies of the old instances, until those are gone.
async fn under_load(app: Project<'_>, change: impl Future<Output = Result<()>>) -> Result<()> {
    let (client, url) = (app.world.internet.visitor()?.build()?, app.url("/?delay=100ms"));
    let (old, cookies): (Vec<_>, Vec<_>) = cookies(app, &client).await?.into_iter().unzip();
    let load =
        Load::start(move |number| ask(client.post(&url).header("cookie", &cookies[number % cookies.len()]).body("a")));
    load.answered(10).await?;
    Box::pin(change).await?;
    eventually("the old instances are gone", async || {
        let now = app.instances().await?;
        ensure!(!now.iter().any(|pod| old.contains(pod)), "{old:?}, now {now:?}");
        Ok(())
    })
    .await?;
    load.answered(10).await?;
    let pods: BTreeSet<_> = load.stop().await?.iter().map(|seen| text(&seen["pod"]).to_owned()).collect();
    ensure!(pods.len() == 4, "the load has met {pods:?}");
    Ok(())
}

pub(super) async fn sleep(app: Project<'_>) -> Result<()> {
    app.stage("a visitor with an old cookie wakes it", async {
        let web = json!({"replicas": 2, "sleep": {"after": "10s"}});
        deploy(app, ECHO, json!({"edge": {"affinity": true}, "processes": {"web": web}})).await?;
        sticks(app, 2).await?;
        let client = app.world.internet.visitor()?.build()?;
        let (_, cookie) = cookies(app, &client).await?.pop_first().context("there is no cookie")?;
        is_at_zero(app).await?;
        ask(client.post(app.url("/")).header("cookie", cookie).body("a")).await?;
        sticks(app, 2).await
    })
    .await
}

/// It stops the controller, so it runs alone.
pub(super) async fn outage(app: Project<'_>) -> Result<()> {
    app.stage("deploy", async {
        deploy(app, ECHO, json!({"edge": {"affinity": true}, "processes": {"web": {"replicas": 2}}})).await?;
        sticks(app, 2).await
    })
    .await?;
    app.stage("a killed controller would leave no address of a pod", leads_only_to_services(app)).await?;
    let old = cookies(app, &app.world.internet.visitor()?.build()?).await?;
    let moved = app.stage("new instances serve without the controller", new_instances_serve(app, &old));
    without_controller_and_console(app.world, moved).await?;
    app.stage("affinity returns with the controller", sticks(app, 2)).await
}

async fn leads_only_to_services(app: Project<'_>) -> Result<()> {
    let services = app.world.get(&format!("/api/v1/namespaces/app-{}/services", app.name)).await?;
    let own = Vec::from_iter(items(&services["items"]).iter().map(|service| &service["spec"]["clusterIP"]));
    let path = format!("/apis/discovery.k8s.io/v1/namespaces/{NAMESPACE}/endpointslices/{}", route_name(app.name));
    let slice = app.world.get(&path).await?;
    let routed = Vec::from_iter(items(&slice["endpoints"]).iter().map(|one| &one["addresses"][0]));
    ensure!(routed.len() == 2 && routed.iter().all(|address| own.contains(address)), "{routed:?} of {own:?}");
    Ok(())
}

async fn new_instances_serve(app: Project<'_>, old: &BTreeMap<String, String>) -> Result<()> {
    let (world, name) = (app.world, app.name);
    let service = world.get(&format!("/api/v1/namespaces/app-{name}/services/{name}-web")).await?;
    let path = format!("/apis/discovery.k8s.io/v1/namespaces/{NAMESPACE}/endpointslices/{}", route_name(name));
    let slice = world.get(&path).await?;
    let addresses = Vec::from_iter(items(&slice["endpoints"]).iter().map(|one| text(&one["addresses"][0])));
    ensure!(addresses == [text(&service["spec"]["clusterIP"])], "the route leads to {addresses:?}");
    world.sh("", &format!("kubectl -n app-{name} delete pods --all --grace-period=1")).await?;
    at_each_pod(world, "an old cookie leads to a new instance", async |client| {
        for cookie in old.values() {
            let seen = ask(client.get(app.url("/")).header("cookie", cookie)).await?;
            ensure!(seen["project"] == name && !old.contains_key(text(&seen["pod"])), "{seen}");
        }
        Ok(())
    })
    .await
}
