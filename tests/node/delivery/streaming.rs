//! A streaming package behind a Service, and changes of mode.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use bko_delivery_core::api::label;
use bko_testkit::{Node, Part, eventually, process, repetitions};
use serde_json::{Value, json};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;

use crate::delivery::app::{App, WAIT, name};
use crate::delivery::world::{World, text, write};

fn probed() -> Value {
    let probe = json!({"tcpSocket": {"port": 8080}, "periodSeconds": 1, "timeoutSeconds": 30, "failureThreshold": 30});
    json!({"readinessProbe": probe, "rollbackOnFailure": true, "terminationGracePeriodSeconds": 60})
}

/// Answers with its version. In a soak it ends at SIGTERM, so that only the controller's delay protects
/// requests. On a busy machine kube-proxy may lag by more than that, so there the program drains too.
async fn serve(app: &App, patch: usize) -> Result<()> {
    let drain = if Part::is_soak() { 0 } else { 30 };
    let script =
        format!("echo {patch} >/tmp/index.html; trap 'sleep {drain}; exit' TERM; httpd -f -p 8080 -h /tmp & wait");
    app.push(patch, "streaming", &script).await?;
    app.deploy(patch, probed()).await?;
    app.reaches("DeploymentRunning").await.map(drop)
}

/// Fewer than the nine connections that httpd lets wait: a pod that gets no processor for a while drops none.
const IN_FLIGHT: usize = 8;

/// Sends requests, each on a new connection and without waiting for the last. Counts the outcomes.
async fn load(url: String, stop: CancellationToken) -> BTreeMap<Result<String, String>, usize> {
    let mut ticks = tokio::time::interval(Duration::from_secs(1) / repetitions(200) as u32);
    let (mut requests, mut counts) = (JoinSet::new(), BTreeMap::new());
    let places = Arc::new(Semaphore::new(IN_FLIGHT));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    while stop.run_until_cancelled(ticks.tick()).await.is_some() {
        let Ok(place) = Arc::clone(&places).try_acquire_owned() else { continue };
        let url = url.clone();
        requests.spawn(async move {
            let _place = place;
            process::get(&url).await.map_err(|error| format!("{error:#}"))
        });
    }
    for outcome in requests.join_all().await {
        *counts.entry(outcome).or_default() += 1;
    }
    counts
}

/// Adds a Service, and an autoscaler that wants two pods. Returns the URL.
async fn expose(app: &App) -> Result<String> {
    let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": app.name},
        "spec": {"selector": {label::DEPLOYMENT: app.name}, "ports": [{"port": 8080}]}});
    let target = json!({"apiVersion": "apps/v1", "kind": "Deployment", "name": app.name});
    let scaler = json!({"apiVersion": "autoscaling/v2", "kind": "HorizontalPodAutoscaler", "metadata": {"name": app.name},
        "spec": {"scaleTargetRef": target, "minReplicas": 2, "maxReplicas": 3}});
    app.world.put(&app.namespace, &scaler).await?;
    Ok(format!("http://{}:8080/", text(&app.world.put(&app.namespace, &service).await?["spec"]["clusterIP"])))
}

async fn two_pods_answer(app: &App, url: &str, patch: usize) -> Result<()> {
    let look = async || {
        let pods = app.owned("Pod").await?;
        ensure!(
            pods.len() == 2 && pods.iter().all(|pod| pod["status"]["containerStatuses"][0]["ready"] == true),
            "{}",
            json!(pods)
        );
        ensure!(tokio::time::timeout(Duration::from_secs(5), process::get(url)).await?? == format!("{patch}\n"));
        Ok(())
    };
    eventually("two pods answer", look).await
}

pub(crate) async fn no_request_is_lost(node: Arc<Node>) -> Result<()> {
    let app = App::new(World::installed(node).await?, "test", "served");
    serve(&app, 0).await?;
    let url = expose(&app).await?;
    two_pods_answer(&app, &url, 0).await?;
    let (stop, last) = (CancellationToken::new(), repetitions(10));
    let (requests, stop) = (tokio::spawn(load(url.clone(), stop.clone())), stop.drop_guard());
    let scaled = app.get("HorizontalPodAutoscaler").await?["status"]["lastScaleTime"].take();
    for patch in 1..=last {
        serve(&app, patch).await?;
        ensure!(app.get("Deployment").await?["spec"]["replicas"] == 2);
    }
    app.evict(name(&app.owned("Pod").await?[0])).await?;
    two_pods_answer(&app, &url, last).await?;

    let mut hurried = probed();
    hurried["timeout"] = json!("8s");
    app.push(99, "streaming", WAIT).await?;
    app.deploy(99, hurried).await?;
    ensure!(app.reaches("RolledBack").await?["phase"] == "Failed");
    two_pods_answer(&app, &url, last).await?;
    drop(stop);

    let counts = requests.await?;
    let is_version = |answer: &String| answer.trim().parse::<usize>().is_ok();
    ensure!(counts.len() > last && counts.keys().all(|outcome| outcome.as_ref().is_ok_and(is_version)), "{counts:?}");
    let again = app.get("HorizontalPodAutoscaler").await?["status"]["lastScaleTime"].take();
    ensure!(scaled.is_null() || again == scaled, "the autoscaler had to scale again");
    eprintln!("{} requests, none lost", counts.values().sum::<usize>());
    app.delete().await
}

async fn loses(app: &App, kind: &str) -> Result<()> {
    let look = async || {
        ensure!(app.owned(kind).await?.is_empty());
        Ok(())
    };
    eventually(&format!("no {kind} is left"), look).await
}

pub(crate) async fn the_old_mode_goes_when_the_new_is_ready(node: Arc<Node>) -> Result<()> {
    let world = World::installed(node).await?;
    let app = App::new(world, "test", "changing");
    app.push(0, "batch", "true").await?;
    app.deploy(0, json!({"schedule": {"cron": "0 0 29 2 *"}})).await?;
    app.reaches("Scheduled").await?;

    let digest = app.push(1, "streaming", &format!("{WAIT}; httpd -f -p 8080 & wait")).await?;
    app.deploy(1, probed()).await?;
    let pod = app.pod(&digest).await?;
    ensure!(app.get("CronJob").await?["spec"]["suspend"] == false, "the schedule ended before the pod was ready");
    app.release(&pod).await?;
    app.reaches("DeploymentRunning").await?;
    loses(&app, "CronJob").await?;
    ensure!(world.exits(5, &app.verb("run")).await?.err.contains("only a batch package"));

    app.push_with(2, json!({"mode": "streaming", "image": "${REGISTRY}/base:1"})).await?;
    app.deploy(2, json!({"strategy": "Recreate"})).await?;
    app.reaches("ImageRunsAsRoot").await?;
    ensure!(app.pod(&digest).await? == pod);

    write("changing/semantic/orders.yaml", "cubes: []\n")?;
    app.push_with(3, json!({"mode": "semantic", "image": null})).await?;
    app.deploy(3, json!({})).await?;
    app.reaches("Published").await?;
    ensure!(app.owned("ConfigMap").await?[0]["data"] == json!({"orders.yaml": "cubes: []\n"}));
    loses(&app, "Pod").await?;
    app.delete().await
}
