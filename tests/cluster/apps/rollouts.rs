//! All processes move together, or all return.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_testkit::{Cluster, Test, eventually, test};
use serde_json::json;

use bko_testkit::apps::project::{Project, container_status, text, two_processes};

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test!(a_quota_in_mid_rollout_returns_every_process).variant(),
        test!(a_worker_that_crashes_returns_web_too).variant(),
        test!(old_restarts_do_not_fail_an_app_that_is_scaled).variant(),
        test!(a_failing_health_check_is_told_while_waiting_and_in_the_failure).variant(),
        test!(a_failed_release_command_leaves_the_old_values).variant(),
        test!(a_release_command_that_is_stopped_has_not_succeeded).variant(),
        test!(a_newer_release_cancels_one_that_rolls).variant(),
    ]
}

async fn a_quota_in_mid_rollout_returns_every_process(cluster: Arc<Cluster>) -> Result<()> {
    let processes = json!({"web": {"replicas": 2}, "worker": {"command": ["/work"]}});
    let project = Project::running(&cluster, "quota", processes).await?;
    // Where not all fit twice, they start one by one.
    let surge = "/spec/strategy/rollingUpdate/maxSurge";
    project.until("Deployment", "quota-web", surge, json!("100%")).await?;
    project.put("ResourceQuota", "late", json!({"spec": {"hard": {"count/pods": "5"}}})).await?;
    project.until("ResourceQuota", "late", "/status/used/count~1pods", json!("3")).await?;
    project.until("Deployment", "quota-web", surge, json!(1)).await?;
    project.kubelet.switch_off();
    project.deploy(json!({"image": project.image("2").await?})).await?;
    for process in ["web", "worker"] {
        project.pod(process, 2).await?;
    }
    // The second new instance of web finds no room.
    project.put("ResourceQuota", "late", json!({"spec": {"hard": {"count/pods": "1"}}})).await?;
    project.until("ResourceQuota", "late", "/status/used/count~1pods", json!("5")).await?;
    project.kubelet.switch_on();
    project.until("App", "quota", "/status/failure/reason", json!("QuotaExceeded")).await?;
    project.delete("ResourceQuota", "late").await?;

    ensure!(project.fails("QuotaExceeded", &["count/pods"]).await?["liveRelease"] == 1);
    project.runs_only(1, 3).await?;
    project.release_is(2, "RolledBack").await?;
    project.release_is(1, "Live").await.map(drop)
}

async fn a_worker_that_crashes_returns_web_too(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::running(&cluster, "crash", two_processes()).await?;
    project.kubelet.switch_off();
    project.configure("BROKEN", "1").await?;
    project.pod("web", 2).await?;
    let pod = project.pod("worker", 2).await?;
    let mut status =
        container_status(&pod["spec"]["containers"][0], &json!({"waiting": {"reason": "CrashLoopBackOff"}}), 4);
    status["lastState"] = json!({"terminated": {"exitCode": 3}});
    project.set_status(&pod, json!({"phase": "Running", "containerStatuses": [status]})).await?;

    ensure!(project.fails("CrashLoop", &["worker"]).await?["liveRelease"] == 1);
    project.runs_only(1, 2).await?;
    project.release_is(2, "RolledBack").await.map(drop)
}

async fn old_restarts_do_not_fail_an_app_that_is_scaled(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::running(&cluster, "scaled", json!({})).await?;
    project.kubelet.switch_off();
    let (pod, long_ago) = (project.pod("web", 1).await?, "2020-01-01T00:00:00Z");
    let mut status = container_status(&pod["spec"]["containers"][0], &json!({"running": {"startedAt": long_ago}}), 2);
    (status["ready"], status["lastState"]) = (json!(true), json!({"terminated": {"exitCode": 3}}));
    project.set_status(&pod, json!({"containerStatuses": [status]})).await?;
    project.patch("App", "scaled", json!({"spec": {"processes": {"web": {"replicas": 2}}}})).await?;
    project.until("Deployment", "scaled-web", "/status/replicas", json!(2)).await?;
    project.patch("App", "scaled", json!({"metadata": {"annotations": {"shpyrd.io/request": "again"}}})).await?;
    let status = project.until("App", "scaled", "/status/observedRequest", json!("again")).await?["status"].take();
    let web = &status["processes"]["web"];
    ensure!(status["phase"] != "Failed" && web["desired"] == 2 && web["failing"].is_null(), "{status}");
    Ok(())
}

async fn a_failing_health_check_is_told_while_waiting_and_in_the_failure(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::create(&cluster, "probe").await?;
    project.kubelet.switch_off();
    project.configure("PASSWORD", "hunter2").await?;
    let processes = json!({"web": {"healthCheck": {"command": ["/check"]}}});
    project.deploy(json!({"image": project.image("1").await?, "processes": processes})).await?;
    let pod = project.pod("web", 1).await?;
    let running = json!({"running": {"startedAt": "2020-01-01T00:00:00Z"}});
    let status = container_status(&pod["spec"]["containers"][0], &running, 0);
    project.set_status(&pod, json!({"phase": "Running", "containerStatuses": [status]})).await?;
    let about = json!({"kind": "Pod", "namespace": project.namespace, "name": pod["metadata"]["name"]});
    let message = "Startup probe failed: \u{1b}[31mno login\u{1b}[0m with hunter2\n";
    project.put("Event", "probe", json!({"involvedObject": about, "reason": "Unhealthy", "message": message})).await?;

    let seen = "web: the health check command failed: no login with ***";
    let is_told = async || {
        let status = project.reaches("Deploying").await?;
        ensure!(status["message"] == format!("v1 is rolling out: {seen}"), "{status}");
        Ok(())
    };
    eventually("the check's output is told", is_told).await?;
    project.request(json!({}), json!({"rollout": {"deadline": "1s"}})).await?;
    let hint = project.fails("DeadlineExceeded", &[seen]).await?["failure"]["hint"].take();
    ensure!(text(&hint).contains("processes.web.healthCheck.command"), "{hint}");
    ensure!(project.release_is(1, "RolledBack").await?["status"]["hint"] == hint);
    Ok(())
}

async fn a_failed_release_command_leaves_the_old_values(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::create(&cluster, "phase").await?;
    let processes = json!({"web": {}, "release": {"command": ["/migrate"]}});
    project.deploy(json!({"image": project.image("1").await?, "processes": processes})).await?;
    project.reaches("Releasing").await?;
    ensure!(project.list("Deployment", "").await?.is_empty());
    project.end_container("phase-v1-release", "").await?;
    project.live(1).await?;
    project.end("phase-v1-release", 0, "").await?;

    project.configure("SCHEMA", "2").await?;
    project.end("phase-v2-release", 1, "").await?;
    ensure!(project.fails("ReleaseCommandFailed", &[]).await?["liveRelease"] == 1);
    project.release_is(2, "Failed").await?;
    project.delete("Pod", text(&project.pod("web", 1).await?["metadata"]["name"])).await?;
    let pod = project.pod("web", 1).await?;
    ensure!(pod["spec"]["containers"][0]["envFrom"] == json!([{"secretRef": {"name": "phase-v1-env"}}]), "{pod}");
    ensure!(project.get("Secret", "phase-v1-env").await?["data"]["SCHEMA"].is_null());
    Ok(())
}

async fn a_release_command_that_is_stopped_has_not_succeeded(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::create(&cluster, "stopped").await?;
    let processes = json!({"web": {}, "release": {"command": ["/migrate"]}});
    project.deploy(json!({"image": project.image("1").await?, "processes": processes})).await?;
    let pod = project.pod("release", 1).await?;
    let name = text(&pod["metadata"]["name"]);
    project.until("Pod", name, "/status/phase", json!("Running")).await?;
    project.kubelet.switch_off();
    let finalizers = ["batch.kubernetes.io/job-tracking", "example.com/grace"];
    project.patch("Pod", name, json!({"metadata": {"finalizers": finalizers}})).await?;
    project.patch("Job", "stopped-v1-release", json!({"spec": {"activeDeadlineSeconds": 1}})).await?;
    project.until("Job", "stopped-v1-release", "/status/terminating", json!(1)).await?;
    // It handles SIGTERM.
    project.exit(&pod, 0, "").await?;
    project.fails("ReleaseCommandFailed", &["DeadlineExceeded"]).await?;
    ensure!(project.list("Deployment", "").await?.is_empty());
    Ok(())
}

async fn a_newer_release_cancels_one_that_rolls(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::running(&cluster, "newer", two_processes()).await?;
    project.kubelet.switch_off();
    project.configure("A", "2").await?;
    project.release_is(2, "RollingOut").await?;
    project.configure("A", "3").await?;
    project.release_is(2, "Superseded").await?;
    project
        .until("Deployment", &project.workload("web"), "/spec/template/metadata/labels/shpyrd.io~1release", json!("3"))
        .await?;
    project.kubelet.switch_on();
    project.live(3).await?;
    ensure!(project.get("Release", "newer-v2").await?["status"]["liveAt"].is_null());
    project.runs_only(3, 2).await
}
