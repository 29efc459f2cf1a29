//! Pods that do not start, pods that are taken back, and pods that an environment shapes.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_testkit::{Node, eventually};
use serde_json::{Value, json};

use crate::delivery::app::{App, WAIT};
use crate::delivery::world::{World, items, text};

/// Waits until a verb prints all of these words, to either stream.
async fn says(app: &App, verb: &str, words: &[&str]) -> Result<()> {
    let look = async || {
        let printed = app.world.sh(&format!("{} 2>&1 || true", app.verb(verb))).await?;
        ensure!(words.iter().all(|word| printed.contains(word)), "{printed}");
        Ok(())
    };
    Box::pin(eventually(&format!("{verb} prints {words:?}"), look)).await
}

pub(crate) async fn one_that_cannot_start_is_named_with_its_cause(node: Arc<Node>) -> Result<()> {
    let app = App::new(World::installed(node).await?, "test", "unstarted");
    app.push(0, "batch", "true").await?;
    app.deploy(0, json!({"resources": {"requests": {"memory": "500Gi"}}})).await?;
    app.reaches("PodNotStarting").await?;
    says(&app, "status", &["PodNotStarting", "Insufficient memory"]).await?;
    says(&app, "logs", &["Insufficient memory"]).await?;

    app.deploy(0, json!({"resources": {"limits": {"memory": "512"}}})).await?;
    says(&app, "status", &["FailedCreatePodSandBox"]).await?;

    app.push_with(1, json!({"command": ["python3"]})).await?;
    app.deploy(1, json!({"backoffLimit": 100, "concurrencyPolicy": "Replace"})).await?;
    says(&app, "status", &["failed, the last with", "StartError", "executable file not found"]).await?;
    says(&app, "logs", &["could not start", "executable file not found"]).await?;
    app.delete().await
}

pub(crate) async fn a_rollback_ends_the_attempts_of_the_withdrawn_version(node: Arc<Node>) -> Result<()> {
    let app = App::new(World::installed(node).await?, "test", "withdrawn");
    app.push(0, "batch", "true").await?;
    let bad = app.push(1, "batch", &format!("{WAIT}; exit 3")).await?;
    let spec = json!({"backoffLimit": 100});
    app.deploy(0, spec.clone()).await?;
    app.reaches("JobCompleted").await?;
    app.deploy(1, spec.clone()).await?;
    let pod = app.pod(&bad).await?;

    app.deploy(0, spec).await?;
    app.reaches("JobCompleted").await?;
    says(&app, "status", &["of version 1.0.1 is still running"]).await?;
    app.release(&pod).await?;
    let object = app.until("done", &|object| object["status"]["lastRun"]["status"] == "Failed").await?;
    ensure!(object["status"]["lastRun"]["failedAttempts"] == 1 && app.owned("Pod").await?.len() == 2, "{object}");
    says(&app, "status", &["Completed", "1.0.1 failed"]).await?;
    says(&app, "logs", &["is a run of version 1.0.1, not of 1.0.0"]).await?;
    app.delete().await
}

pub(crate) async fn an_environment_shapes_them(node: Arc<Node>) -> Result<()> {
    let app = App::new(World::installed(node).await?, "test", "shaped");
    let packaged = json!([{"name": "LEVEL", "value": "info"}, {"name": "KEPT", "value": "kept"}]);
    app.push_with(0, json!({"command": ["sh", "-c", "echo $LEVEL $KEPT $TEAM"], "env": packaged})).await?;
    let toleration = json!({"key": "dedicated", "operator": "Equal", "value": "data", "effect": "NoSchedule"});
    let team = json!({"name": "TEAM", "valueFrom": {"fieldRef": {"fieldPath": "metadata.labels['team']"}}});
    let spec = |system: &str| {
        json!({
            "podAnnotations": {"sidecar.istio.io/inject": "false"}, "podLabels": {"team": "revenue"},
            "nodeSelector": {"kubernetes.io/os": system}, "tolerations": [toleration],
            "env": [{"name": "LEVEL", "value": "debug"}, team],
        })
    };
    app.deploy(0, spec("plan9")).await?;
    app.reaches("PodNotStarting").await?;
    says(&app, "status", &["didn't match Pod's node affinity/selector"]).await?;

    app.deploy(0, spec("linux")).await?;
    app.reaches("JobCompleted").await?;
    app.prints("debug kept revenue").await?;
    let pods = app.owned("Pod").await?;
    let pod: &Value = pods.iter().find(|pod| pod["status"]["phase"] == "Succeeded").unwrap();
    ensure!(text(&pod["metadata"]["annotations"]["sidecar.istio.io/inject"]) == "false", "{pod}");
    ensure!(items(&pod["spec"]["tolerations"]).contains(&toleration), "{pod}");
    app.delete().await
}
