//! Batch packages without a schedule.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_testkit::{Cluster, eventually};
use kube::api::PostParams;
use serde_json::{Value, json};

use super::tenant::{KIND, ORDERS, Tenant, distant, text};
use bko_testkit::delivery::{condition, resource};

pub(super) async fn a_revision_runs_once_however_its_job_goes(cluster: Arc<Cluster>) -> Result<()> {
    let tenant = Tenant::shared(&cluster, "w-once").await?;
    let digest = tenant.push("1.0.0+b1", json!({"timeout": "45m"}), &[]).await?;
    tenant.deploy("a", "1.0.0+b1", json!({})).await?;
    let object = tenant.reaches("a", "JobRunning").await?;
    assert_eq!(condition(&object, "Ready")["status"], "True");
    assert!(condition(&object, "Reconciling").is_null() && condition(&object, "Stalled").is_null());
    assert_eq!(tenant.has(1, "Job", "a").await?[0]["spec"]["activeDeadlineSeconds"], 2700);
    // The namespace is restricted, so the pod's existence shows that it is too.
    let pod = &tenant.has(1, "Pod", "a").await?[0]["spec"];
    assert_eq!(pod["containers"][0]["image"], tenant.image("65532").await?);
    assert!(pod["volumes"].is_null(), "a token is mounted");

    tenant.exit(&object["status"]["lastRun"], 0).await?;
    let run = tenant.has_run("a", &["Succeeded"]).await?;
    assert_eq!((&run["recordsProcessed"], text(&run["digest"])), (&json!(7), &*digest));
    tenant.patch("Job", text(&run["id"]), json!({"spec": {"ttlSecondsAfterFinished": 0}})).await?;
    tenant.has(0, "Job", "a").await?;
    tenant.linger().await?;
    assert_eq!(tenant.reaches("a", "JobCompleted").await?["status"]["phase"], "Completed");

    tenant.request_run("a", Some("again")).await?;
    let run = tenant.has_run("a", &["Running", "Succeeded"]).await?;
    tenant.remove("Job", tenant.name, text(&run["id"])).await?;
    tenant.reaches("a", "JobAborted").await?;
    tenant.request_run("a", None).await?;
    tenant.linger().await?;
    assert_eq!(tenant.has_run("a", &["Aborted", "Succeeded"]).await?["request"], "again");
    tenant.has(0, "Job", "a").await.map(drop)
}

pub(super) async fn a_new_spec_acts_in_every_phase(cluster: Arc<Cluster>) -> Result<()> {
    let tenant = Tenant::shared(&cluster, "w-phases").await?;
    tenant.push("1.0.0", json!({}), &[]).await?;
    tenant.deploy("a", "1.0.0", json!({"cell": "nowhere"})).await?;
    assert_eq!(tenant.reaches("a", "CellNotFound").await?["status"]["phase"], "Pending");
    tenant.deploy("a", "1.0.0", json!({"package": {"registry": "127.0.0.1:1"}})).await?;
    tenant.reaches("a", "PullFailed").await?;
    tenant.deploy("a", "1.0.0", json!({"schedule": {"cron": distant()}})).await?;
    assert_eq!(tenant.reaches("a", "Scheduled").await?["status"]["phase"], "Ready");

    tenant.deploy("a", "1.0.0", json!({"nonRetryableExitCodes": [42, 3]})).await?;
    tenant.exit(&tenant.has_run("a", &["Running"]).await?, 42).await?;
    let failed = tenant.reaches("a", "JobFailed").await?;
    assert!(text(&condition(&failed, "Stalled")["message"]).contains("exit code 42"), "{failed}");
    assert_eq!(tenant.made("CronJob", "a").await?.len(), 1, "it went for a Job that never worked");

    tenant.deploy("a", "1.0.0", json!({"timeout": "1h"})).await?;
    let first = tenant.reaches("a", "JobRunning").await?;
    tenant.deploy("a", "1.0.0", json!({"timeout": "2h"})).await?;
    tenant.reaches("a", "WaitingForRun").await?;
    tenant.exit(&first["status"]["lastRun"], 0).await?;
    tenant.reaches("a", "JobRunning").await?;
    let limit = json!({"success": 1, "failed": 0});
    tenant.deploy("a", "1.0.0", json!({"concurrencyPolicy": "Replace", "historyLimit": limit})).await?;
    let last = tenant.has_run("a", &["Running", "Aborted", "Succeeded", "Failed"]).await?;
    tenant.exit(&last, 0).await?;
    tenant.reaches("a", "JobCompleted").await?;
    assert_eq!(tenant.has(1, "Job", "a").await?[0]["metadata"]["name"], last["id"]);
    tenant.has(0, "CronJob", "a").await?;

    for timeout in ["3h", "4h"] {
        tenant.deploy("a", "1.0.0", json!({"concurrencyPolicy": "Allow", "timeout": timeout})).await?;
        tenant.reaches("a", "JobRunning").await?;
    }
    tenant.has_run("a", &["Running", "Running", "Succeeded", "Aborted", "Succeeded", "Failed"]).await.map(drop)
}

pub(super) async fn a_rotated_store_serves_the_next_run(cluster: Arc<Cluster>) -> Result<()> {
    let tenant = Tenant::shared(&cluster, "w-rotation").await?;
    tenant.push("1.0.0", json!({"inputs": [{"dataset": "orders"}]}), &ORDERS).await?;
    tenant.deploy("a", "1.0.0", json!({})).await?;
    tenant.deploy("b", "1.0.0", json!({"mode": "streaming"})).await?;
    tenant.reaches("a", "StoreNotFound").await?;
    let (connection, secrets) =
        (json!({"host": "db", "database": "d"}), json!({"username": "${U}", "password": "${P}"}));
    let store = json!({"connector": "postgres", "connection": connection, "secrets": secrets});
    tenant.put(tenant.name, &resource("Store", "warehouse", store)).await?;
    tenant
        .apply(tenant.name, "{apiVersion: v1, kind: Secret, metadata: {name: warehouse}, stringData: {U: u}}")
        .await?;
    tenant.reaches("a", "SecretKeyMissing").await?;
    tenant.patch("Secret", "warehouse", json!({"stringData": {"P": "canary-1"}})).await?;
    let run = tenant.has_run("a", &["Running"]).await?;
    tenant.serve("1.0.0").await?;
    tenant.reaches("b", "DeploymentRunning").await?;
    let old = tenant.has(1, "Secret", "a").await?.remove(0);

    tenant.patch("Secret", "warehouse", json!({"stringData": {"P": "canary-2"}})).await?;
    tenant.has(2, "ReplicaSet", "b").await?;
    tenant.linger().await?;
    tenant.has(2, "Secret", "a").await?;
    tenant.has(2, "Secret", "b").await?;
    tenant.serve("1.0.0").await?;
    tenant.has(1, "Secret", "b").await?;
    tenant.exit(&run, 0).await?;
    let new = tenant.has(1, "Secret", "a").await?.remove(0);
    assert_ne!(old["data"], new["data"]);
    tenant.request_run("a", Some("next")).await?;
    let next = tenant.has_run("a", &["Running", "Succeeded"]).await?;
    let job = tenant.get("Job", tenant.name, text(&next["id"])).await?.to_string();
    assert!(job.contains(text(&new["metadata"]["name"])) && !job.contains("canary"), "{job}");
    tenant.has(2, "ReplicaSet", "b").await?;

    // Nothing else wakes the package now.
    tenant.linger().await?;
    tenant.patch("Store", "warehouse", json!({"spec": {"connection": {"host": "moved"}}})).await?;
    tenant.has(3, "ReplicaSet", "b").await.map(drop)
}

pub(super) async fn a_package_moves_between_cells_and_leaves_nothing(cluster: Arc<Cluster>) -> Result<()> {
    let (home, away) = (Tenant::shared(&cluster, "w-home").await?, Tenant::shared(&cluster, "w-away").await?);
    home.push("1.0.0", json!({"mode": "streaming"}), &[]).await?;
    home.deploy("a", "1.0.0", json!({})).await?;
    home.has(1, "Deployment", "a").await?;
    home.deploy("a", "1.0.0", json!({"cell": away.name})).await?;
    home.reaches("a", "CellNotOpen").await?;
    assert!(away.made("Deployment", "a").await?.is_empty());

    away.patch("Cell", away.name, json!({"spec": {"deployFrom": [home.name]}})).await?;
    away.has(1, "Pod", "a").await?;
    home.has(1, "Deployment", "a").await?;
    away.serve("1.0.0").await?;
    home.has(0, "Deployment", "a").await?;
    home.until(KIND, home.name, "a", "moved", |object: &Value| object["status"]["formerNamespaces"].is_null()).await?;

    home.remove(KIND, home.name, "a").await?;
    assert!(away.made("Deployment", "a").await?.is_empty());
    Ok(())
}

pub(super) async fn the_finalizer_outlives_neither_the_rights_nor_the_cell(cluster: Arc<Cluster>) -> Result<()> {
    let (home, away) = (Tenant::shared(&cluster, "w-stays").await?, Tenant::shared(&cluster, "w-goes").await?);
    away.patch("Cell", away.name, json!({"spec": {"deployFrom": [home.name]}})).await?;
    home.push("1.0.0", json!({}), &[]).await?;
    for name in ["a", "b"] {
        home.deploy(name, "1.0.0", json!({"cell": away.name, "schedule": {"cron": distant()}})).await?;
        assert!(home.reaches(name, "Scheduled").await?["metadata"]["finalizers"].is_array());
    }
    away.remove("RoleBinding", away.name, "bko-delivery-cell").await?;
    home.remove(KIND, home.name, "a").await?;
    away.cell(away.name).await?;
    away.has(0, "CronJob", "a").await?;

    away.objects("Namespace", "").delete(away.name, &Default::default()).await?;
    away.until("RoleBinding", away.name, "bko-delivery-cell", "gone", Value::is_null).await?;
    home.remove(KIND, home.name, "b").await
}

pub(super) async fn a_refused_job_replaces_no_run(cluster: Arc<Cluster>) -> Result<()> {
    let tenant = Tenant::shared(&cluster, "w-replace").await?;
    tenant.push("1.0.0", json!({}), &[]).await?;
    tenant.deploy("a", "1.0.0", json!({})).await?;
    let first = tenant.reaches("a", "JobRunning").await?["status"]["lastRun"]["uid"].take();
    let resources = json!({"requests": {"cpu": "2"}, "limits": {"cpu": "1"}});
    tenant.deploy("a", "1.0.0", json!({"concurrencyPolicy": "Replace", "resources": resources})).await?;
    tenant.reaches("a", "ValidationFailed").await?;
    assert_eq!(json!(tenant.made("Job", "a").await?)[0]["metadata"]["uid"], first);

    forbid_jobs(&tenant).await?;
    tenant.deploy("a", "1.0.0", json!({"concurrencyPolicy": "Replace"})).await?;
    let refused = tenant.reaches("a", "ApplyFailed").await?;
    assert!(text(&condition(&refused, "Reconciling")["message"]).contains("quota: full"), "{refused}");
    assert_eq!(tenant.warnings("a", "ApplyFailed").await?, 1);
    assert_eq!(json!(tenant.made("Job", "a").await?)[0]["metadata"]["uid"], first);
    tenant.remove("ResourceQuota", tenant.name, "full").await?;
    tenant.has_run("a", &["Running", "Aborted"]).await.map(drop)
}

/// Makes the quota `full`, and waits until the API server enforces it.
async fn forbid_jobs(tenant: &Tenant) -> Result<()> {
    let none = json!({"count/jobs.batch": "0", "count/secrets": "0"});
    let quota =
        json!({"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "full"}, "spec": {"hard": none}});
    tenant.put(tenant.name, &quota).await?;
    tenant.patch("ResourceQuota", "full", json!({"status": {"hard": none, "used": none}})).await?;
    let trial = serde_json::from_value(json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "trial"}}))?;
    let dry = PostParams { dry_run: true, field_manager: None };
    eventually("the quota holds", async || {
        let answer = tenant.objects("Secret", tenant.name).create(&dry, &trial).await;
        ensure!(answer.is_err_and(|error| error.to_string().contains("quota: full")));
        Ok(())
    })
    .await
}
