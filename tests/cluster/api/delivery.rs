//! Delivery as the console shows it. No controller of delivery runs here, so the test writes the statuses.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::played_logs::FIRST;
use bko_testkit::{Cluster, Test, eventually, fake_kubelet, test};
use serde_json::{Value, json};

use bko_testkit::api::actors::{column, mentions};
use bko_testkit::api::client::Client;
use bko_testkit::api::console::Console;
use bko_testkit::api::installation::{CELL, apply};
use bko_testkit::apps::platform::{Platform, path};

const VERSION: &str = "datakit.infoblox.dev/v1alpha1";
const PACKAGE: &str = "/api/delivery/packages/dk-c0/orders";

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![test!(a_package_is_shown_with_its_own_log_and_its_stuck_migration)]
}

async fn a_package_is_shown_with_its_own_log_and_its_stuck_migration(cluster: Arc<Cluster>) -> Result<()> {
    let console = &Console::start(&cluster, "delivery").await?;
    deploy(console.installation.platform).await?;
    let viewer = &console.person("pat").await?;
    console.grant("pat", "platform-viewer", "").await?;
    console.all([its_place_and_its_migration(viewer).await, its_log(console, viewer).await, its_pages(viewer).await])
}

async fn its_place_and_its_migration(viewer: &Client) -> Result<()> {
    let matrix = viewer.get("/api/delivery/matrix?environment=prod").await?;
    ensure!(column(&matrix["columns"], "name") == ["c0"], "{matrix}");
    ensure!(column(&matrix["packages"][0]["deployments"], "digest") == [digest()], "{matrix}");
    let package = viewer.get(PACKAGE).await?;
    ensure!(package["version"] == "1.0.0" && package["waitsFor"]["reason"] == "Held", "{package}");
    for path in [&format!("{PACKAGE}/migrations"), "/api/delivery/stores", "/api/delivery/stores/dk-c0/warehouse"] {
        let answer = viewer.get(path).await?;
        let commands = column(&answer["stuck"][0]["remedy"]["commands"], "command");
        ensure!(commands.contains(&"bko-install migrate resolve ids --failed -n dk-c0 --reason WHY"), "{answer}");
        ensure!(!answer.to_string().contains("canary"), "{answer}");
    }
    Ok(())
}

async fn its_log(console: &Console, viewer: &Client) -> Result<()> {
    let logs = format!("{PACKAGE}/runs/orders-1/logs");
    let mut lines = viewer.follow(&logs).await?;
    let (first, end) = (lines.next().await?.context("no line")?, lines.next().await?);
    ensure!(first["pod"] == "own" && first["text"] == FIRST && end.is_none(), "{first} {end:?}");
    for run in ["stranger", "..%2F..%2Fpods%2Fstranger"] {
        viewer.refused(&format!("GET {PACKAGE}/runs/{run}/logs"), Value::Null, (404, "NotFound")).await?;
    }
    let mut lines = viewer.follow(&format!("{logs}?follow=true")).await?;
    ensure!(lines.next().await?.as_ref() == Some(&first));
    console.installation.logs.print(CELL, "later");
    let later = lines.next().await?.context("no later line")?;
    ensure!(later["pod"] == "own" && later["text"] == "later", "{later}");
    let resumed =
        viewer.follow(&format!("{logs}?after={}", first["time"].as_str().context("no time")?)).await?.next().await?;
    ensure!(resumed.is_none(), "a line has come twice: {resumed:?}");
    Ok(())
}

async fn its_pages(viewer: &Client) -> Result<()> {
    for (page, part) in [
        ("packages", "abababa"),
        ("packages/dk-c0/orders", "migrate resolve ids --applied"),
        ("packages/dk-c0/orders/runs/orders-1", FIRST),
        ("stores", "warehouse"),
        ("stores/dk-c0/warehouse", "OutcomeUnknown"),
    ] {
        mentions(&viewer.call(&format!("GET /ui/{page}"), Value::Null).await?.body, &[part])?;
    }
    Ok(())
}

fn digest() -> String {
    format!("sha256:{}", "ab".repeat(32))
}

/// A package whose run goes on, a migration in doubt, and a stranger's pod with the name of the same Job.
pub(crate) async fn deploy(platform: &Platform) -> Result<()> {
    let object = |kind: &str, name: &str, spec: Value| json!({"apiVersion": VERSION, "kind": kind, "metadata": {"name": name, "namespace": CELL}, "spec": spec});
    let package = json!({"name": "orders", "namespace": "demo", "version": "1.0.0", "registry": "r.example/data", "digest": digest()});
    let spec = json!({"namespace": CELL, "labels": {"environment": "prod"}});
    let objects = [
        json!({"apiVersion": VERSION, "kind": "Cell", "metadata": {"name": "c0"}, "spec": spec}),
        object("Store", "warehouse", json!({"connector": "postgres", "secrets": {"password": "canary-store"}})),
        object("PackageDeployment", "orders", json!({"package": package})),
    ];
    eventually("delivery's kinds are served", async || apply(&objects).await).await?;
    let set = async |path: &str, reason: &str, mut status: Value| {
        let time = "2030-01-01T00:00:00Z";
        status["observedGeneration"] = json!(1);
        status["conditions"] =
            json!([{"type": "Ready", "status": "False", "reason": reason, "message": "m", "lastTransitionTime": time}]);
        platform
            .send("PATCH", &format!("/apis/{VERSION}/namespaces/{CELL}/{path}/status"), &json!({"status": status}))
            .await
    };
    let run = json!({"id": "orders-1", "uid": "job", "version": "1.0.0", "digest": digest(), "status": "Running"});
    let package = set("packagedeployments/orders", "Held", json!({"lastRun": run, "history": [run]})).await?;
    let owner = &package["metadata"]["uid"];
    let mut migration = object(
        "PostgresMigration",
        "ids",
        json!({"store": "warehouse", "database": "sales", "order": 1, "sql": "SELECT 'canary-sql'"}),
    );
    migration["metadata"]["labels"] = json!({"datakit.infoblox.dev/owner": owner});
    apply(&[migration]).await?;
    set("postgresmigrations/ids", "OutcomeUnknown", json!({"queryId": "q"})).await?;
    run_pod(platform, "own", owner).await?;
    run_pod(platform, "stranger", &json!("another")).await
}

async fn run_pod(platform: &Platform, name: &str, owner: &Value) -> Result<()> {
    let restricted = json!({
        "allowPrivilegeEscalation": false, "runAsNonRoot": true, "capabilities": {"drop": ["ALL"]},
        "seccompProfile": {"type": "RuntimeDefault"},
    });
    let labels = json!({"datakit.infoblox.dev/owner": owner, "batch.kubernetes.io/job-name": "orders-1"});
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "namespace": CELL, "labels": labels},
        "spec": {"nodeName": fake_kubelet::NODE, "containers": [{"name": "pipeline", "image": "i:1", "securityContext": restricted}]},
    });
    eventually("the cell has its default account", async || platform.put(&pod).await).await?;
    let container = json!({
        "name": "pipeline", "image": "i:1", "imageID": "", "containerID": format!("played://{name}"), "ready": true,
        "restartCount": 0, "state": {"running": {}},
    });
    let status = json!({"status": {"phase": "Running", "containerStatuses": [container]}});
    platform.send("PATCH", &format!("{}/{name}/status", path("Pod", CELL)), &status).await.map(drop)
}
