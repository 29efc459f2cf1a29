//! The bundled Prometheus, with what the real edge and the real kubelet tell it.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::project::PUSH_SECRET;
use bko_testkit::{Node, eventually};
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use reqwest::Client;
use serde_json::{Value, json};

use crate::apps::edge::{Length, Project};
use crate::apps::{addons, policies};
use bko_testkit::apps::world::{ECHO, World, items, mentions, text, write};

const APP: &str = "metered";
const NEIGHBOUR: &str = "metered-2";

/// The story at full length, on an installation of its own.
pub(crate) async fn what_happens_is_measured(node: Arc<Node>) -> Result<()> {
    let world = &World::new(node).await?;
    let _enforcer = policies::enforce(world).await?;
    world.stage("init on an empty cluster", addons::install(world, "")).await?;
    story(world, Length::Long).await
}

pub(crate) async fn story(world: &World, length: Length) -> Result<()> {
    let app = Project { world, name: APP };
    app.stage("deploy", deploy(world)).await?;
    app.stage("every server is scraped", servers_are_scraped(world)).await?;
    let errors = app.stage("1,000 requests", a_thousand_requests(app)).await?;
    app.stage("they are shown as such", are_shown(world, 1000, errors)).await?;
    app.stage("CPU and memory", usage_is_shown(world)).await?;
    app.stage("the neighbour sees nothing", the_neighbour_sees_nothing(world)).await?;
    if length == Length::Long {
        app.stage("counts outlive the edge and Prometheus", counts_outlive_their_pods(app, errors)).await?;
    }
    world.sh(APP, &format!("bko-install app destroy --confirm {APP} --delete-data")).await.map(drop)
}

/// It sends the app no request, since each would count.
async fn deploy(world: &World) -> Result<()> {
    let resources = json!({"requests": {"cpu": "5m", "memory": "16Mi"}, "limits": {"cpu": 1, "memory": "256Mi"}});
    let file = json!({"name": APP, "processes": {"web": {"resources": resources}}, "rollout": {"watch": "0s"}});
    write(&format!("{APP}/shpyrd.yaml"), file.to_string())?;
    let image = format!("{}/{ECHO}", world.node.registry_address());
    let script = format!(
        "for app in {APP} {NEIGHBOUR}; do bko-install app create $app; done; bko-install app deploy --image {image}"
    );
    world.sh(APP, &script).await.map(drop)
}

/// The status and the text with which the server answers the token of this Secret.
async fn call(world: &World, path: &str, (namespace, secret): (&str, &str)) -> Result<(u16, String)> {
    let secret = Api::<Secret>::namespaced(world.node.client(), namespace).get(secret).await?;
    let token = String::from_utf8(secret.data.and_then(|mut data| data.remove("token")).context("no token")?.0)?;
    let url = format!("http://{}:9091{path}", world.address("bko-apps", "prometheus").await?);
    let answer = world.internet.visitor()?.build()?.get(url).header("x-bko-token", token).send().await?;
    Ok((answer.status().as_u16(), answer.text().await?))
}

/// The series of an instant query.
pub(crate) async fn ask(world: &World, query: &str) -> Result<Vec<Value>> {
    let url = reqwest::Url::parse_with_params("http://any", [("query", query)])?;
    let path = format!("/api/v1/query?{}", url.query().unwrap_or_default());
    let (status, body) = call(world, &path, ("bko-apps", "prometheus")).await?;
    ensure!(status == 200, "{query}: {status}: {body}");
    Ok(items(&serde_json::from_str::<Value>(&body)?["data"]["result"]).to_vec())
}

async fn servers_are_scraped(world: &World) -> Result<()> {
    let jobs = [
        "kubelet",
        "bko-edge",
        "bko-apps",
        "bko-apps-registry",
        "bko-apps-nodes",
        "bko-console",
        "buildkit-operator-buildd",
        "buildkit-operator-gateway",
    ];
    eventually("Prometheus scrapes every job", async || {
        let up = ask(world, "up").await?;
        let is_up = |job: &&str| up.iter().any(|it| it["metric"]["job"] == *job && it["value"][1] == "1");
        ensure!(jobs.iter().all(is_up), "{}", json!(up));
        Ok(())
    })
    .await
}

/// Sends one request that reaches the app's route. Returns whether it has failed.
async fn request(app: Project<'_>, visitor: &Client) -> Result<bool> {
    // Until a pod of the edge has the route and its certificate, a request is nobody's.
    eventually("the route answers", async || {
        let answer = visitor.get(app.url("/ok")).send().await?;
        let status = answer.status();
        ensure!(status != 404, "{status}");
        drop(answer.bytes().await);
        Ok(status.is_server_error())
    })
    .await
}

/// Returns how many have failed: the hundred that get the maintenance page, and any that a busy machine adds.
async fn a_thousand_requests(app: Project<'_>) -> Result<u64> {
    let visitor = app.world.internet.visitor()?.build()?;
    let (mut sent, mut errors) = (0, 0);
    while sent < 1000 {
        if sent == 1 {
            app.world.sh(APP, "bko-install app maintenance on").await?;
        }
        let has_failed = request(app, &visitor).await?;
        (sent, errors) = (sent + 1, errors + u64::from(has_failed));
        if has_failed && errors == 100 {
            app.world.sh(APP, "bko-install app maintenance off").await?;
        }
    }
    ensure!((100..1000).contains(&errors), "{errors} requests have failed");
    Ok(errors)
}

async fn last_scrape(world: &World) -> Result<Option<Value>> {
    let found = ask(world, "max(timestamp(up{job=\"bko-edge\"}))").await?;
    Ok(found.first().map(|series| series["value"][1].clone()))
}

async fn next_scrape(world: &World) -> Result<()> {
    let before = last_scrape(world).await?;
    eventually("Prometheus scrapes again", async || {
        (last_scrape(world).await? != before).then_some(()).context("not yet")
    })
    .await
}

/// Looks at `app metrics` until it is as wanted. Each look starts a program, so the next waits for new samples.
async fn shown(world: &World, flags: &str, is_wanted: impl Fn(&Value) -> bool) -> Result<Value> {
    eventually(&format!("app metrics {flags}"), async || {
        let found: Value =
            serde_json::from_str(&world.sh("", &format!("bko-install app metrics --json -q {flags}")).await?)?;
        if !is_wanted(&found) {
            next_scrape(world).await?;
        }
        ensure!(is_wanted(&found), "{found}");
        Ok(found)
    })
    .await
}

async fn are_shown(world: &World, requests: u64, errors: u64) -> Result<()> {
    for range in ["1h", "7d"] {
        let is_exact = |it: &Value| it["traffic"]["requests"] == requests && it["traffic"]["errors"] == errors;
        let found =
            shown(world, &format!("-a {APP} --range {range}"), |it| is_exact(it) && it["traffic"]["p99Ms"].is_number())
                .await?;
        let points = items(&found["points"]);
        ensure!(points.iter().filter_map(|point| point["requests"].as_u64()).sum::<u64>() == requests, "{found}");
        ensure!(points[0]["requests"].is_null(), "the app was not there yet: {found}");
        ensure!(found["traffic"]["p50Ms"].as_f64() <= found["traffic"]["p99Ms"].as_f64(), "{found}");
        ensure!(items(&found["releases"]).len() == 1 && found["releases"][0]["number"] == 1, "{found}");
    }
    Ok(())
}

async fn usage_is_shown(world: &World) -> Result<()> {
    let is_measured = |used: &Value| used["cpuMillis"].is_number() && used["memoryBytes"].as_f64() > Some(0.0);
    let found = shown(world, &format!("-a {APP} --by instance"), |it| is_measured(&it["usage"][0]["used"])).await?;
    let [usage] = items(&found["usage"]) else { anyhow::bail!("want one instance: {found}") };
    ensure!(usage["process"] == "web" && text(&usage["instance"]).starts_with("metered-web-"), "{usage}");
    ensure!(usage["limit"] == json!({"cpuMillis": 1000.0, "memoryBytes": 268_435_456.0}), "{usage}");
    mentions(&world.sh(APP, "bko-install app metrics").await?, &["Requests", "1000", "256Mi", "v1", "█"])?;
    let total = &shown(world, "--cluster", |it| is_measured(&it["total"]["used"])).await?["total"];
    let cpu = |part: &str| total[part]["cpuMillis"].as_f64();
    ensure!(cpu("requested") > Some(0.0) && cpu("requested") <= cpu("allocatable"), "{total}");
    Ok(())
}

async fn the_neighbour_sees_nothing(world: &World) -> Result<()> {
    let found = shown(world, &format!("-a {NEIGHBOUR}"), |it| it["traffic"]["requests"].is_number()).await?;
    ensure!(found["traffic"]["requests"] == 0 && found["traffic"]["p50Ms"].is_null(), "{found}");
    ensure!(found["usage"] == json!([]) && found["releases"] == json!([]), "{found}");
    let namespace = format!("app-{NEIGHBOUR}");
    for path in [&format!("/apps/{APP}"), "/cluster", "/api/v1/query?query=up", "/targets/servers"] {
        let (status, body) = call(world, path, (&namespace, PUSH_SECRET)).await?;
        ensure!(status == 401, "{path}: {status}: {body}");
    }
    let pod = world.get("/api/v1/namespaces/bko-apps/pods/prometheus-0").await?;
    let direct = tokio::net::TcpStream::connect((text(&pod["status"]["podIP"]), 9090)).await;
    ensure!(direct.is_err(), "Prometheus itself listens beyond its pod");
    Ok(())
}

async fn counts_outlive_their_pods(app: Project<'_>, mut errors: u64) -> Result<()> {
    let script = "kubectl -n bko-apps delete pod prometheus-0
        kubectl -n bko-apps-edge rollout restart deployment/bko-edge
        kubectl -n bko-apps-edge rollout status deployment/bko-edge";
    app.world.sh("", script).await?;
    eventually("only the new pods of the edge are left, and scraped", async || {
        let pods = app.world.get("/api/v1/namespaces/bko-apps-edge/pods").await?;
        let up = ask(app.world, "up{job=\"bko-edge\"} == 1").await?;
        let is_scraped = |pod: &Value| up.iter().any(|it| it["metric"]["pod"] == pod["metadata"]["name"]);
        ensure!(
            items(&pods["items"]).iter().all(|pod| pod["metadata"]["deletionTimestamp"].is_null() && is_scraped(pod))
        );
        Ok(())
    })
    .await?;
    let visitor = app.world.internet.visitor()?.build()?;
    for _ in 0..50 {
        errors += u64::from(request(app, &visitor).await?);
    }
    are_shown(app.world, 1050, errors).await
}
