//! Processes that scale by themselves, and those that run at times.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_testkit::{Cluster, Test, test};
use serde_json::json;

use crate::project::Project;

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![test!(the_autoscaler_keeps_its_count_over_a_release), test!(a_schedule_runs_the_live_release)]
}

async fn the_autoscaler_keeps_its_count_over_a_release(cluster: Arc<Cluster>) -> Result<()> {
    let scaled = json!({"web": {"autoscale": {"min": 2, "max": 4, "cpuPercent": 60}}});
    let project = Project::running(&cluster, "auto", scaled).await?;
    project.runs_only(1, 2).await?;
    let spec = &project.get("HorizontalPodAutoscaler", "auto-web").await?["spec"];
    ensure!(spec["metrics"][0]["resource"]["target"]["averageUtilization"] == 60, "{spec}");

    // As the autoscaler would under load. There are no metrics here.
    project.patch("Deployment", "auto-web/scale", json!({"spec": {"replicas": 4}})).await?;
    project.until("App", "auto", "/status/processes/web/ready", json!(4)).await?;
    project.configure("A", "1").await?;
    project.live(2).await?;
    project.runs_only(2, 4).await?;

    // Only the real autoscaler does this.
    project.request(json!({}), json!({"processes": {"web": {"autoscale": {"max": 3}}}})).await?;
    project.runs_only(2, 3).await?;
    project.request(json!({}), json!({"processes": {"web": {"autoscale": null}}})).await?;
    project.has_no("HorizontalPodAutoscaler").await?;
    project.runs_only(2, 1).await?;
    project.live(2).await.map(drop)
}

async fn a_schedule_runs_the_live_release(cluster: Arc<Cluster>) -> Result<()> {
    let processes = json!({"web": {}, "report": {"command": ["/report"], "schedule": "@every 2s"}});
    let project = Project::running(&cluster, "cron", processes).await?;
    let first = project.pod("report", 1).await?;
    project.configure("A", "1").await?;
    // A run neither holds a release back, nor fails the app.
    project.live(2).await?;
    project.exit(&first, 1, "").await?;
    let container = &project.pod("report", 2).await?["spec"]["containers"][0];
    ensure!(container["command"] == json!(["/report"]), "{container}");
    ensure!(container["envFrom"][0]["secretRef"]["name"] == "cron-v2-env", "{container}");
    project.live(2).await?;

    // Only the API server knows that there is no such minute.
    let schedule = async |cron| project.request(json!({}), json!({"processes": {"report": {"schedule": cron}}})).await;
    schedule(json!("61 * * * *")).await?;
    project.release_is(3, "RolledBack").await?;
    ensure!(project.fails("WriteRefused", &["61"]).await?["liveRelease"] == 2);

    schedule(json!(null)).await?;
    project.live(4).await?;
    project.has_no("CronJob").await?;
    project.runs_only(4, 2).await
}
