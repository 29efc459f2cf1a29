//! What keeps a daemon that no entry stands for.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use axum::routing::get;
use axum::{Json, Router};
use bko_base::names::CONTROLLER_MANAGER;
use bko_farm::gateway::streams::PATH;
use bko_farm_core::activity::{QUIET, Summary};
use bko_farm_core::api::Phase;
use bko_runtime::internal::guarded;
use bko_testkit::Cluster;
use bko_testkit::server::{self, KEY, REPO, Server};
use jiff::Timestamp;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::Api;
use kube::api::{ListParams, PostParams};
use serde_json::json;
use tokio::net::TcpListener;

use crate::farm::routes::{Farm, POD, farm, phase, until_metric};
use crate::farm::waiting::until_true;

/// Longer than the idle time, a look, and the quiet that is waited for.
const HELD: Duration = Duration::from_secs(5);
const TOKEN: (&str, &str) = ("BUILDKIT_OPERATOR_INTERNAL_TOKEN", "between us");
const API_TOKEN: (&str, &str) = ("BUILDKIT_OPERATOR_AUTH_TOKEN", "for callers");

async fn used_and_released(server: &Server) -> anyhow::Result<()> {
    server.complete(&server.route(REPO).await?).await
}

async fn held(cluster: &Cluster, farm: &Farm, by: &str) -> anyhow::Result<()> {
    let pod = farm.play.until_ready(POD).await?;
    tokio::time::sleep(HELD).await;
    ensure!(server::replicas(cluster, &farm.namespace, KEY).await? == 1, "taken down in spite of {by}");
    ensure!(farm.play.ready(POD).as_ref() == Some(&pod), "restarted in spite of {by}");
    Ok(())
}

/// Waits until a scale-down was put off for this reason.
async fn deferred(server: &Server, by: &str) -> anyhow::Result<()> {
    let series = format!("buildkit_operator_scale_down_deferrals_total{{by=\"{by}\"}}");
    until_metric(server, &series, |count| count >= 1.0).await
}

async fn goes_idle(cluster: &Cluster, farm: &Farm) -> anyhow::Result<()> {
    server::until(cluster, &farm.namespace, KEY, "idle", |p| phase(p) == Some(Phase::Idle)).await?;
    ensure!(server::replicas(cluster, &farm.namespace, KEY).await? == 0, "the daemon still runs");
    Ok(())
}

/// It dialled the daemon itself, or its entry was lost.
pub(crate) async fn a_build_that_nobody_registered_keeps_its_daemon(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = farm(&cluster, "unregistered").await?;
    let server = Server::start(&cluster, &farm.flags(&["--idle-seconds=1"])).await?;
    farm.play.builds().set(&["a-build"]);
    used_and_released(&server).await?;
    server::until(&cluster, &farm.namespace, KEY, "warm", |p| phase(p) == Some(Phase::Warm)).await?;
    let since = Timestamp::now();
    held(&cluster, &farm, "a build").await?;
    deferred(&server, "builds").await?;
    let writes = cluster.audit().writes_by(CONTROLLER_MANAGER, since).await?;
    // The Event and the disruption budget of the build before may still be under way.
    let of_gate = |resource: &str| ["buildprojects/status", "statefulsets", "services"].contains(&resource);
    let writes: Vec<_> = writes.iter().filter(|w| w.namespace == farm.namespace && of_gate(&w.resource)).collect();
    ensure!(writes.is_empty(), "to look again costs writes: {writes:?}");
    farm.play.builds().set(&[]);
    goes_idle(&cluster, &farm).await
}

/// A gateway as the controller sees it.
struct FakeGateway {
    summary: Arc<Mutex<Summary>>,
}

impl FakeGateway {
    /// Lists a gateway pod that nobody has started.
    async fn list(cluster: &Cluster, namespace: &str, address: &str) -> anyhow::Result<()> {
        let slice: EndpointSlice = serde_json::from_value(json!({
            "metadata": {"name": "gateway", "labels": {"kubernetes.io/service-name": "buildkit-operator-gateway"}},
            "addressType": "IPv4", "ports": [{"name": "sni", "port": 1234}],
            "endpoints": [{"addresses": [address], "conditions": {"ready": true},
                           "targetRef": {"kind": "Pod", "name": "gateway-1"}}],
        }))?;
        Api::namespaced(cluster.client(), namespace).create(&PostParams::default(), &slice).await?;
        Ok(())
    }

    /// It has one stream from its first answer on.
    async fn start(address: &str) -> anyhow::Result<Self> {
        let summary = Arc::new(Mutex::new(Summary { open: 1, idle_ms: 0 }));
        let listener = TcpListener::bind((address, 8081)).await?;
        let told = summary.clone();
        let tell = get(move || async move { Json(json!({format!("buildkitd-{KEY}"): *told.lock().unwrap()})) });
        let app = guarded(Some(TOKEN.1.parse()?), Router::new().route(PATH, tell));
        tokio::spawn(async move { axum::serve(listener, app).await });
        Ok(Self { summary })
    }

    fn says(&self, open: usize) {
        *self.summary.lock().unwrap() = Summary { open, idle_ms: 0 };
    }
}

pub(crate) async fn who_does_not_answer_keeps_the_daemon(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    const GATEWAY: &str = "10.244.250.1";
    let farm = farm(&cluster, "silent").await?;
    FakeGateway::list(&cluster, &farm.operator, GATEWAY).await?;
    let server = Server::with(&cluster, &farm.flags(&["--idle-seconds=1"]), &[TOKEN, API_TOKEN]).await?;
    used_and_released(&server).await?;
    held(&cluster, &farm, "a gateway that does not answer").await?;
    deferred(&server, "silence").await?;

    let gateway = FakeGateway::start(GATEWAY).await?;
    deferred(&server, "stream").await?;
    held(&cluster, &farm, "a stream").await?;
    gateway.says(0);
    goes_idle(&cluster, &farm).await?;

    let build = server.route(REPO).await?;
    farm.play.until_ready(POD).await?;
    farm.play.silence(POD);
    server.complete(&build).await?;
    held(&cluster, &farm, "a companion that does not answer").await
}

/// No route waits while it is asked whether a daemon is quiet.
pub(crate) async fn a_route_ends_the_asking_and_keeps_the_pod(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = farm(&cluster, "asking").await?;
    let flags = farm.flags(&["--idle-seconds=0", "--gateway-host=builds.example.test"]);
    let server = Server::start(&cluster, &flags).await?;
    let mut answer = server.route(REPO).await?;
    for round in 1..=5 {
        // After a stall the route comes when the asking is over. Then the round is repeated.
        until_true("a route comes while it is asked", async || {
            let pod = farm.play.until_ready(POD).await?;
            let released = Instant::now();
            server.complete(&answer).await?;
            server::until(&cluster, &farm.namespace, KEY, "asked", |p| p.status_or_default().gate.closed).await?;
            // In the middle of the two seconds that it must be quiet for.
            tokio::time::sleep(Duration::from_millis(200 * round)).await;
            answer = server.route(REPO).await?;
            let same_pod = farm.play.ready(POD).as_ref() == Some(&pod);
            ensure!(same_pod || released.elapsed() >= QUIET, "round {round}: another pod");
            Ok(same_pod)
        })
        .await?;
        let gate = server::status(&cluster, &farm.namespace, KEY).await.context("no project")?.gate;
        ensure!(!gate.closed, "round {round}: {gate:?}");
    }
    Ok(())
}

/// How many addresses its Service leads to.
async fn endpoints(cluster: &Cluster, farm: &Farm) -> anyhow::Result<usize> {
    let service = ListParams::default().labels(&format!("kubernetes.io/service-name=buildkitd-{KEY}"));
    let slices = Api::<EndpointSlice>::namespaced(cluster.client(), &farm.namespace).list(&service).await?;
    Ok(slices.iter().flat_map(|slice| slice.endpoints.iter().flatten()).map(|endpoint| endpoint.addresses.len()).sum())
}

async fn until_endpoints(cluster: &Cluster, farm: &Farm, wanted: usize) -> anyhow::Result<()> {
    until_true(&format!("there are {wanted} endpoints"), async || Ok(endpoints(cluster, farm).await? == wanted)).await
}

/// Before it is asked for the last time whether anything runs there, nobody can
/// reach the daemon by its name any more; when it is kept, or comes back, one can.
pub(crate) async fn nobody_is_let_in_while_the_gate_is_closed(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = farm(&cluster, "shut").await?;
    let server = Server::start(&cluster, &farm.flags(&["--idle-seconds=0"])).await?;
    let mut answer = server.route(REPO).await?;
    // After a stall the asking is over before the test has looked. Then it is tried again.
    until_true("the test looks while it is asked", async || {
        let pod = farm.play.until_ready(POD).await?;
        until_endpoints(&cluster, &farm, 1).await?;
        let released = Instant::now();
        server.complete(&answer).await?;
        server::until(&cluster, &farm.namespace, KEY, "asked", |p| p.status_or_default().gate.closed).await?;
        until_endpoints(&cluster, &farm, 0).await?;
        let replicas = server::replicas(&cluster, &farm.namespace, KEY).await?;
        answer = server.route(REPO).await?;
        let same_pod = farm.play.ready(POD).as_ref() == Some(&pod);
        let kept = replicas == 1 && same_pod;
        ensure!(
            kept || released.elapsed() >= QUIET,
            "{replicas} replicas without an endpoint; the same pod: {same_pod}"
        );
        Ok(kept)
    })
    .await?;
    until_endpoints(&cluster, &farm, 1).await?;
    server.complete(&answer).await?;
    goes_idle(&cluster, &farm).await?;
    until_endpoints(&cluster, &farm, 0).await?;
    server.route(REPO).await?;
    until_endpoints(&cluster, &farm, 1).await
}

pub(crate) async fn an_entry_that_nobody_uses_expires_early(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = farm(&cluster, "unused").await?;
    let flags = ["--idle-seconds=1", "--unused-entry-seconds=3"];
    let server = Server::start(&cluster, &farm.flags(&flags)).await?;
    farm.play.builds().set(&["a-build"]);
    server.route(REPO).await?;
    tokio::time::sleep(HELD).await;
    let entries = server::status(&cluster, &farm.namespace, KEY).await.context("no project")?.inflight;
    ensure!(entries.len() == 1, "released under a build");

    farm.play.builds().set(&[]);
    let other = server.route("acme/other").await?;
    let key = other["key"].as_str().context("no key")?;
    server::until(&cluster, &farm.namespace, key, "released", |p| p.status_or_default().inflight.is_empty()).await?;
    server::until(&cluster, &farm.namespace, key, "idle", |p| phase(p) == Some(Phase::Idle)).await.map(|_| ())
}
