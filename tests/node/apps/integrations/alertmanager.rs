//! An alert's way through Alertmanager to a receiver, and the capacity from a Prometheus like kube-prometheus-stack's.

use std::process::Stdio;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::browser::Browser;
use bko_testkit::lineage::Collector;
use bko_testkit::process::{self, Process};
use bko_testkit::service::program;
use bko_testkit::{ADDRESS, DEADLINE, Node, ROOT, eventually, sign_in};
use reqwest::Url;
use serde_json::{Value, json};

use crate::apps::console::{self, PASSWORD, URL};
use crate::apps::{metrics, policies};
use bko_testkit::apps::internet::PUBLIC;
use bko_testkit::apps::world::{HOME, SMALL, World, all, items, mentions, text, write};

const ALERT: &str = "AppsHaveNoLeader";

pub(crate) async fn an_alert_arrives_with_its_link(node: Arc<Node>) -> Result<()> {
    World::tell(node, story).await
}

async fn story(world: &World) -> Result<()> {
    let (_enforcer, receiver) = (policies::enforce(world).await?, Collector::start().await?);
    let _servers = tokio::try_join!(alertmanager(&receiver), node_exporter(), their_prometheus())?;
    let flags = "--set prometheus.enabled=true --set monitors.maxForSeconds=10";
    world.install_small(&format!("{flags} --set prometheus.alertmanagers=http://{ADDRESS}:9093/below")).await?;
    let alerted = async {
        let alert = world.stage("an alert arrives", fires(world, &receiver)).await?;
        let entry = world.stage("its link shows its entry", shows_its_entry(world, &alert)).await;
        let source = world.stage("its source answers", has_its_source(world, &alert)).await;
        all([entry, source, world.stage("its end arrives", resolves(world, &receiver, &alert)).await])
    };
    let alerted = alerted.await;
    all([alerted, world.stage("the capacity, from their Prometheus", capacity(world)).await])
}

/// Starts a server of Debian at the node's address.
async fn serve(name: &str, port: u16, path: &str, flags: &[&str]) -> Result<Process> {
    let mut command = program(name);
    command.current_dir(HOME).arg(format!("--web.listen-address={ADDRESS}:{port}")).args(flags);
    let (server, url) = (Process::spawn(name, command)?, format!("http://{ADDRESS}:{port}{path}"));
    server.wait_until(DEADLINE, async || process::answers(&url).await).await?;
    Ok(server)
}

async fn alertmanager(receiver: &Collector) -> Result<Process> {
    let config = json!({
        "route": {"receiver": "hook", "group_by": ["..."], "group_wait": "0s", "group_interval": "1s"},
        "receivers": [{"name": "hook", "webhook_configs": [{"url": format!("{}/api/v1/lineage", receiver.url)}]}],
    });
    write("alertmanager.yml", config.to_string())?;
    let flags = [
        "--config.file=alertmanager.yml",
        "--storage.path=alertmanager",
        "--cluster.listen-address=",
        "--web.route-prefix=/below",
    ];
    serve("prometheus-alertmanager", 9093, "/below/-/ready", &flags).await
}

async fn node_exporter() -> Result<Process> {
    let flags = ["--collector.disable-defaults", "--collector.cpu", "--collector.meminfo"];
    serve("prometheus-node-exporter", 9100, "/metrics", &flags).await
}

/// It has the chart's labels, and like the chart it drops the cgroups that are of no pod.
async fn their_prometheus() -> Result<Process> {
    let target = |port: u16, labels: Value| json!([{"targets": [format!("{ADDRESS}:{port}")], "labels": labels}]);
    let [ca, cert, key] = ["ca.crt", "admin.crt", "admin.key"].map(|file| format!("{ROOT}/pki/{file}"));
    let kubelet = json!({
        "job_name": "kubelet", "scheme": "https", "metrics_path": "/metrics/cadvisor", "honor_labels": true,
        "tls_config": {"ca_file": ca, "cert_file": cert, "key_file": key},
        "static_configs": target(10250, json!({"node": bko_testkit::node::NAME, "namespace": "kube-system"})),
        "metric_relabel_configs": [{"source_labels": ["id", "pod"], "regex": ".+;", "action": "drop"}],
    });
    let labels =
        json!({"namespace": "monitoring", "pod": "stack-prometheus-node-exporter-x", "container": "node-exporter"});
    let exporter = json!({"job_name": "node-exporter", "static_configs": target(9100, labels)});
    write(
        "prometheus.yml",
        json!({"global": {"scrape_interval": "15s"}, "scrape_configs": [kubelet, exporter]}).to_string(),
    )?;
    serve("prometheus", 19090, "/-/ready", &["--config.file=prometheus.yml", "--storage.tsdb.path=prometheus"]).await
}

/// Waits until the last that the receiver has heard of the alert is as wanted.
async fn told(receiver: &Collector, is_wanted: impl Fn(&Value) -> bool) -> Result<Value> {
    eventually(&format!("the receiver hears of {ALERT}"), async || {
        let messages = receiver.events();
        let mut alerts = messages.iter().flat_map(|message| items(&message["alerts"])).rev();
        let last = alerts.find(|alert| alert["labels"]["alertname"] == ALERT).context("it has heard nothing")?;
        ensure!(is_wanted(last), "{last}");
        Ok(last.clone())
    })
    .await
}

async fn fires(world: &World, receiver: &Collector) -> Result<Value> {
    console::answers(world).await?;
    console::add_person(world, "ann@example.org", "").await?;
    // It may have fired while the platform was being installed.
    let quiet = format!("bko_apps_leader == 1 unless on () ALERTS{{alertname=\"{ALERT}\"}}");
    eventually("a leader is scraped", async || metrics::ask(world, &quiet).await?.pop().context("not yet")).await?;
    let since = jiff::Timestamp::now();
    world.sh("", "kubectl -n bko-apps scale deployment bko-apps --replicas=0").await?;
    let is_new = |alert: &Value| text(&alert["startsAt"]).parse().is_ok_and(|at: jiff::Timestamp| at > since);
    let alert = told(receiver, |alert| alert["status"] == "firing" && is_new(alert)).await?;
    ensure!(alert["labels"]["severity"] == "critical", "{alert}");
    mentions(text(&alert["annotations"]["summary"]), &["Run: bko-install cluster status"])?;
    Ok(alert)
}

/// For somebody who is not signed in yet, and has no role.
async fn shows_its_entry(world: &World, alert: &Value) -> Result<()> {
    let (link, browser) =
        (text(&alert["annotations"]["runbook_url"]), Browser::new(world.internet.visitor()?.build()?));
    ensure!(link.starts_with(URL), "the link leads nowhere: {link}");
    let page = sign_in::by_password(&browser, link, "ann@example.org", PASSWORD).await?.is(200)?;
    mentions(&page.body, &[ALERT, "No replica of the controller of apps", "<code>bko-install cluster status</code>"])?;
    ensure!(!page.body.contains("RegistryNearlyFull"), "{page}");
    let other = browser.open(&format!("{URL}/ui/alerts/DrainFailing")).await?.is(200)?;
    mentions(&other.body, &["the reason (see ../apps/drains.md"])?;
    mentions(&browser.open(&format!("{URL}/ui/alerts/Drain")).await?.body, &["no alert with that name"])
}

/// Through the port-forward of the manual. Debian's build has no pages in the image, so the link's query is asked.
async fn has_its_source(world: &World, alert: &Value) -> Result<()> {
    let mut forward = world.shell("", "exec kubectl -n bko-apps port-forward prometheus-0 9090")?;
    let _forward = forward.stdout(Stdio::null()).spawn()?;
    let link: Url = text(&alert["generatorURL"]).parse()?;
    ensure!(link.host_str() == Some("localhost"), "the source leads nowhere: {link}");
    let (_, query) = link.query_pairs().find(|(name, _)| name == "g0.expr").context("the source has no query")?;
    let mut url = link.join("/api/v1/query")?;
    url.query_pairs_mut().append_pair("query", &query);
    let answer = eventually("the port is forwarded", async || process::get(url.as_str()).await).await?;
    ensure!(items(&serde_json::from_str::<Value>(&answer)?["data"]["result"]).len() == 1, "{answer}");
    Ok(())
}

async fn resolves(world: &World, receiver: &Collector, fired: &Value) -> Result<()> {
    world.sh("", "kubectl -n bko-apps scale deployment bko-apps --replicas=1").await?;
    told(receiver, |alert| alert["status"] == "resolved" && alert["startsAt"] == fired["startsAt"]).await.map(drop)
}

async fn capacity(world: &World) -> Result<()> {
    let theirs = format!("http://{ADDRESS}:19090");
    let jobs = process::get(&format!("{theirs}/api/v1/query?query=sum(up)")).await?;
    ensure!(serde_json::from_str::<Value>(&jobs)?["data"]["result"][0]["value"][1] == "2", "{jobs}");
    world.init(&format!("{PUBLIC} {SMALL} --set prometheus.url={theirs}")).await?;
    let found =
        eventually("the server answers", async || world.sh("", "bko-install app metrics --cluster --json -q").await);
    let found: Value = serde_json::from_str(&found.await?)?;
    let (used, room) = (&found["nodes"][0]["used"], &found["nodes"][0]["allocatable"]);
    for (figure, least) in [("cpuMillis", 10.0), ("memoryBytes", 2e8)] {
        // A rate is extrapolated, so a full node may seem a little more than full.
        let within = |most: f64| used[figure].as_f64().is_some_and(|used| (least..most * 1.2).contains(&used));
        ensure!(room[figure].as_f64().is_some_and(within), "{found}");
    }
    Ok(())
}
