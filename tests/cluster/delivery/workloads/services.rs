//! Streaming and semantic packages.

use std::sync::Arc;

use anyhow::Result;
use bko_testkit::Cluster;
use serde_json::{Value, json};

use super::tenant::{KIND, Tenant, distant, text};
use bko_testkit::delivery::{Delivery, condition};

pub(super) async fn a_failed_rollout_returns_and_scaling_is_left_alone(cluster: Arc<Cluster>) -> Result<()> {
    let tenant = Tenant::shared(&cluster, "w-rollout").await?;
    let good = tenant.push("1.0.0", json!({"mode": "streaming"}), &[]).await?;
    tenant.push("2.0.0", json!({"mode": "streaming"}), &[]).await?;
    tenant.deploy("a", "1.0.0", json!({})).await?;
    tenant.has(1, "Deployment", "a").await?;
    tenant.patch("Deployment", "a", json!({"spec": {"replicas": 2}})).await?;
    tenant.serve("1.0.0").await?;
    tenant.serve("1.0.0").await?;
    tenant.reaches("a", "DeploymentRunning").await?;

    tenant.deploy("a", "2.0.0", json!({"timeout": "1s"})).await?;
    tenant
        .play("app.kubernetes.io/version=2.0.0", "Pending", json!({"waiting": {"reason": "ImagePullBackOff"}}))
        .await?;
    let explained = |object: &Value| text(&condition(object, "Stalled")["message"]).contains("ImagePullBackOff");
    tenant.until(KIND, tenant.name, "a", "failed with the pod's reason", explained).await?;
    tenant.deploy("a", "2.0.0", json!({"timeout": "1s", "rollbackOnFailure": true})).await?;
    assert!(explained(&tenant.reaches("a", "RolledBack").await?));
    for pod in tenant.has(2, "Pod", "a").await? {
        assert_eq!(pod["metadata"]["annotations"]["datakit.infoblox.dev/digest"], good);
        assert_eq!(pod["status"]["phase"], "Running");
    }
    assert_eq!(tenant.has_run("a", &["Succeeded"]).await?["digest"], good);

    tenant.deploy("a", "1.0.0", json!({"replicas": 0})).await?;
    tenant.has(0, "Pod", "a").await?;
    let other = json!({"containers": [{"name": "pipeline", "image": "other"}]});
    tenant.patch("Deployment", "a", json!({"spec": {"template": {"spec": other}}})).await?;
    let image = tenant.image("65532").await?;
    let mended = |live: &Value| live["spec"]["template"]["spec"]["containers"][0]["image"] == image;
    tenant.until("Deployment", tenant.name, "a", "mended", mended).await.map(drop)
}

pub(super) async fn recreate_ends_the_old_pod_first(cluster: Arc<Cluster>) -> Result<()> {
    let tenant = Tenant::shared(&cluster, "w-recreate").await?;
    for (version, strategy, pods) in
        [("1.0.0", "RollingUpdate", 1), ("2.0.0", "Recreate", 1), ("3.0.0", "RollingUpdate", 2)]
    {
        tenant.push(version, json!({"mode": "streaming"}), &[]).await?;
        tenant.deploy("a", version, json!({"strategy": strategy})).await?;
        let starting = json!({"waiting": {"reason": "ContainerCreating"}});
        tenant.play(&format!("app.kubernetes.io/version={version}"), "Pending", starting).await?;
        tenant.has(pods, "Pod", "a").await?;
        tenant.serve(version).await?;
        tenant.reaches("a", "DeploymentRunning").await?;
    }
    Ok(())
}

const CUBE: &str = "
apiVersion: apps/v1
kind: Deployment
metadata: {name: cube, labels: {datakit.infoblox.dev/cube: a}}
spec:
  replicas: 0
  selector: {matchLabels: {app: cube}}
  template: {metadata: {labels: {app: cube}}, spec: {containers: [{name: cube, image: cube}]}}
";

pub(super) async fn the_old_mode_goes_when_the_new_is_ready(cluster: Arc<Cluster>) -> Result<()> {
    let tenant = Tenant::shared(&cluster, "w-modes").await?;
    tenant.push("1.0.0", json!({"trigger": {"policy": "schedule", "schedule": {"cron": distant()}}}), &[]).await?;
    tenant.push("2.0.0", json!({"mode": "streaming"}), &[]).await?;
    tenant.deploy("a", "1.0.0", json!({})).await?;
    tenant.reaches("a", "Scheduled").await?;
    tenant.deploy("a", "2.0.0", json!({"backoffLimit": 1})).await?;
    tenant.has(1, "Pod", "a").await?;
    tenant.linger().await?;
    assert_eq!(tenant.get("CronJob", tenant.name, "a").await?["spec"]["suspend"], false);
    tenant.serve("2.0.0").await?;
    tenant.has(0, "CronJob", "a").await?;
    let told = tenant.until_condition(KIND, tenant.name, "a", "Ready", "DeploymentRunning").await?;
    assert!(told.ends_with("no effect on this workload: backoffLimit"), "{told}");

    tenant.apply(tenant.name, CUBE).await?;
    for version in ["3.0.0", "4.0.0"] {
        tenant.push(version, json!({"mode": "semantic"}), &[("semantic/cubes/orders.yaml", version)]).await?;
        tenant.deploy("a", version, json!({})).await?;
        tenant.reaches("a", "Published").await?;
        let map = tenant.has(1, "ConfigMap", "a").await?.remove(0);
        assert_eq!((&map["data"], &map["immutable"]), (&json!({"cubes__orders.yaml": version}), &json!(true)));
        let announced = json!({"datakit.infoblox.dev/semantic-revision": map["metadata"]["name"]});
        let told = |cube: &Value| cube["spec"]["template"]["metadata"]["annotations"] == announced;
        tenant.until("Deployment", tenant.name, "cube", "told", told).await?;
    }
    tenant.has(0, "Deployment", "a").await?;

    let path = "annotations: {datakit.infoblox.dev/semantic-path: /model}, labels";
    tenant.apply(tenant.name, &CUBE.replacen("labels", path, 1)).await?;
    let is_mounted = |cube: &Value| {
        let pod = &cube["spec"]["template"]["spec"];
        pod["volumes"][0]["configMap"]["items"][0]["path"] == "model/cubes/orders.yaml"
            && pod["containers"][0]["volumeMounts"][0]["mountPath"] == "/model"
    };
    tenant.until("Deployment", tenant.name, "cube", "given the model", is_mounted).await.map(drop)
}

pub(super) async fn an_account_without_pull_secrets_gets_those_of_the_cell(cluster: Arc<Cluster>) -> Result<()> {
    let config = json!({"cells": [{"name": "w-accounts", "namespace": "w-accounts", "pullSecrets": ["cell"]}]});
    let tenant = Tenant::of(Delivery::alone(&cluster, config).await?, "w-accounts").await?;
    tenant.push("1.0.0", json!({"mode": "streaming"}), &[]).await?;
    let cell = json!([{"name": "cell"}]);
    for (name, secrets, wanted) in [("bare", json!([]), cell), ("own", json!([{"name": "own"}]), json!(null))] {
        let mut account = json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": name}});
        account["imagePullSecrets"] = secrets;
        tenant.put(tenant.name, &account).await?;
        tenant.deploy(name, "1.0.0", json!({"serviceAccountName": name})).await?;
        let made = tenant.has(1, "Deployment", name).await?;
        assert_eq!(made[0]["spec"]["template"]["spec"]["imagePullSecrets"], wanted, "{name}");
    }
    Ok(())
}
