//! `autoscale` with Kubernetes' own autoscaler: first without metrics-server, then with it beside the node.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use bko_testkit::browser::Browser;
use bko_testkit::process::Process;
use bko_testkit::service::program;
use bko_testkit::{DEADLINE, Node, ROOT, eventually};
use serde_json::json;

use crate::apps::console::{self, URL};
use crate::apps::edge::{Project, ask};
use crate::apps::load::Load;
use bko_testkit::apps::world::{World, condition, mentions, text, write};

const APP: &str = "busy";
const PORT: u16 = 10443;
const WARNING: &str = "cannot autoscale";

pub(crate) async fn instances_follow_the_load(node: Arc<Node>) -> Result<()> {
    World::tell(node, story).await
}

async fn story(world: &World) -> Result<()> {
    let app = Project { world, name: APP };
    world.install_small("").await?;
    let autoscale = json!({"min": 1, "max": 2, "cpuPercent": 40});
    // On a busy machine kube-proxy and the edge are late to drop an instance.
    let web = json!({"autoscale": autoscale, "healthCheck": {"shutdownDelay": "15s"}});
    let ((), browser) = tokio::try_join!(app.start(web, json!({"COLOUR": "red"})), sign_in(world))?;
    let told = app.stage("without metrics-server it says why", says_why(world, &browser)).await;
    let _server = world.stage("metrics-server", metrics_server(world)).await?;
    app.stage("at rest it has one instance", rests(world, &browser)).await?;

    let (visitor, url) = (world.internet.visitor()?.build()?, app.url("/"));
    // The app hashes each body.
    let load = Load::start(move |_| ask(visitor.post(&url).body(vec![0_u8; 64 << 10])));
    app.stage("load adds an instance", runs(world, 1, 2)).await?;
    // Kubernetes may count an instance that has just become ready as unready once more.
    load.answered(250).await?;
    app.stage("a release keeps both, and more are added", release(world)).await?;
    load.answered(100).await?;
    let answers = load.stop().await?;
    let of = |release: &str| {
        let pods = answers.iter().filter(|answer| answer["release"] == release).map(|answer| text(&answer["pod"]));
        BTreeSet::from_iter(pods).len()
    };
    ensure!(of("1") >= 2 && of("2") == 4, "{} instances of v1 have answered, and {} of v2", of("1"), of("2"));
    told
}

async fn sign_in(world: &World) -> Result<Browser> {
    console::answers(world).await?;
    console::log_in(world, "ann", "--role owner").await
}

/// Waits for this reason of the App's condition.
async fn has_reason(world: &World, reason: &str) -> Result<()> {
    eventually(&format!("autoscaling is {reason}"), async || {
        let app = world.app(APP).await?;
        ensure!(condition(&app, "Autoscaling")["reason"] == reason, "{}", app["status"]);
        Ok(())
    })
    .await
}

/// What `app info` and the dashboard show.
async fn shown(world: &World, browser: &Browser) -> Result<[String; 2]> {
    let page = browser.open(&format!("{URL}/ui/apps/{APP}")).await?.is(200)?;
    Ok([world.sh(APP, "bko-install app info").await?, page.body])
}

async fn says_why(world: &World, browser: &Browser) -> Result<()> {
    has_reason(world, "NoMetricsServer").await?;
    for shown in shown(world, browser).await? {
        mentions(&shown, &["Running", WARNING, "install metrics-server"])?;
    }
    let events =
        world.sh("", &format!("kubectl -n app-{APP} get events --field-selector reason=NoMetricsServer")).await?;
    mentions(&events, &[WARNING])
}

async fn metrics_server(world: &World) -> Result<Process> {
    let mut command = program("metrics-server");
    for flag in ["--kubeconfig", "--authentication-kubeconfig", "--authorization-kubeconfig"] {
        command.arg(flag).arg(world.node.kubeconfig());
    }
    command.args([format!("--cert-dir={ROOT}/metrics-server"), format!("--secure-port={PORT}")]);
    command.args([
        "--bind-address=127.0.0.1",
        "--kubelet-preferred-address-types=InternalIP",
        "--metric-resolution=15s",
    ]);
    let server = Process::spawn("metrics-server", command)?;
    let service = json!({
        "apiVersion": "v1", "kind": "Service", "metadata": {"name": "metrics-server", "namespace": "kube-system"},
        "spec": {"type": "ExternalName", "externalName": "localhost"},
    });
    let api = json!({
        "apiVersion": "apiregistration.k8s.io/v1", "kind": "APIService", "metadata": {"name": "v1beta1.metrics.k8s.io"},
        "spec": {
            "service": {"name": "metrics-server", "namespace": "kube-system", "port": PORT},
            "group": "metrics.k8s.io", "version": "v1beta1", "insecureSkipTLSVerify": true,
            "groupPriorityMinimum": 100, "versionPriority": 100,
        },
    });
    write("metrics-server.yaml", format!("{service}\n---\n{api}"))?;
    world.sh("", "kubectl apply -f metrics-server.yaml").await?;
    server.wait_until(DEADLINE, async || world.get("/apis/metrics.k8s.io/v1beta1/nodes").await.is_ok()).await?;
    Ok(server)
}

async fn rests(world: &World, browser: &Browser) -> Result<()> {
    has_reason(world, "Measured").await?;
    let path = format!("/apis/autoscaling/v2/namespaces/app-{APP}/horizontalpodautoscalers/{APP}-web");
    let measured = &world.get(&path).await?["status"]["currentMetrics"][0]["resource"];
    let is_of_cpu = measured["name"] == "cpu" && measured["current"]["averageUtilization"].is_u64();
    ensure!(is_of_cpu, "the autoscaler does not measure CPU: {measured}");
    for shown in shown(world, browser).await? {
        ensure!(!shown.contains(WARNING), "{shown}");
    }
    runs(world, 1, 1).await
}

async fn runs(world: &World, release: u32, count: u32) -> Result<()> {
    eventually(&format!("{count} instances of v{release} run"), async || {
        let status = &world.app(APP).await?["status"];
        let want = json!({"desired": count, "ready": count, "updated": count});
        let is_running = status["phase"] == "Running" && status["liveRelease"] == release;
        ensure!(is_running && status["processes"]["web"] == want, "{status}");
        Ok(())
    })
    .await
}

/// The autoscaler gets room while the new instances start, so both write the Deployment.
async fn release(world: &World) -> Result<()> {
    let change = json!({"spec": {"processes": {"web": {"autoscale": {"max": 4}}}}});
    let script = format!(
        "bko-install app config set COLOUR=blue START_DELAY=20s & release=$!
        kubectl -n app-{APP} wait app {APP} --for jsonpath={{.status.targetRelease}}=2
        kubectl -n app-{APP} patch app {APP} --type merge -p '{change}'
        wait $release"
    );
    let rolled = async {
        world.sh(APP, &script).await?;
        runs(world, 2, 4).await
    };
    tokio::select! {
        rolled = rolled => rolled?,
        dropped = never_fewer(world) => dropped?,
    }
    has_reason(world, "Measured").await
}

/// Ends only with an error.
async fn never_fewer(world: &World) -> Result<()> {
    loop {
        let live = world.get(&format!("/apis/apps/v1/namespaces/app-{APP}/deployments/{APP}-web")).await?;
        let counts = [&live["spec"]["replicas"], &live["status"]["readyReplicas"]];
        ensure!(counts.iter().all(|count| count.as_u64() >= Some(2)), "it wants and has {counts:?}");
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
}
