//! Processes that scale by themselves, and those that run at times.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_testkit::{Cluster, Test, eventually, test};
use serde_json::{Value, json};

use bko_testkit::apps::project::{Project, text, token};

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test!(the_autoscaler_keeps_its_count_over_a_release),
        test!(a_schedule_runs_the_live_release),
        test!(a_scheduled_run_is_started_by_name_and_stopped).variant(),
    ]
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

/// Waits until the status of the schedule `report` has this value. Returns that status.
async fn shows(project: &Project, pointer: &str, wanted: Value) -> Result<Value> {
    let app =
        project.until("App", &project.name, &format!("/status/processes/report/schedule{pointer}"), wanted).await?;
    Ok(app["status"]["processes"]["report"]["schedule"].clone())
}

async fn a_schedule_runs_the_live_release(cluster: Arc<Cluster>) -> Result<()> {
    let processes = json!({"web": {}, "report": {"command": ["/report"], "schedule": "@every 2s"}});
    let project = Project::running(&cluster, "cron", processes).await?;
    project.pod("report", 1).await?;
    project.warns_once("RunSkipped").await?;
    ensure!(shows(&project, "/running/release", json!(1)).await?["timeout"] == "1h");
    project.configure("A", "1").await?;
    // A run that hangs does not hold a release back, and gives way to it.
    project.live(2).await?;
    shows(&project, "/last/result", json!("Replaced")).await?;
    // The next Job may be a minute away, since its name has the minute.
    let job = &project.get("CronJob", "cron-report").await?["spec"]["jobTemplate"]["spec"];
    let container = &job["template"]["spec"]["containers"][0];
    ensure!(container["command"] == json!(["/report"]), "{container}");
    ensure!(container["envFrom"][0]["secretRef"]["name"] == "cron-v2-env", "{container}");

    project.request(json!({}), json!({"processes": {"report": {"schedule": "61 * * * *"}}})).await?;
    ensure!(project.fails("InvalidSpec", &["processes.report.schedule", "61"]).await?["latestRelease"] == 2);

    // Only the API server counts CronJobs.
    project.put("ResourceQuota", "few", json!({"spec": {"hard": {"count/cronjobs.batch": "1"}}})).await?;
    project.until("ResourceQuota", "few", "/status/used/count~1cronjobs.batch", json!("1")).await?;
    let two = json!({"report": {"schedule": "@every 2s"}, "second": {"command": ["/second"], "schedule": "@daily"}});
    project.request(json!({}), json!({"processes": two})).await?;
    project.release_is(3, "RolledBack").await?;
    ensure!(project.fails("WriteRefused", &["quota"]).await?["liveRelease"] == 2);

    project.request(json!({}), json!({"processes": {"report": {"schedule": null}, "second": null}})).await?;
    project.live(4).await?;
    project.has_no("CronJob").await?;
    project.runs_only(4, 2).await
}

async fn a_scheduled_run_is_started_by_name_and_stopped(cluster: Arc<Cluster>) -> Result<()> {
    let report = json!({"command": ["/report"], "schedule": "0 9 29 2 7", "timeZone": "Europe/Paris"});
    let project = Project::running(&cluster, "by-name", json!({"web": {}, "report": report})).await?;
    let start = async || {
        project.request(json!({"shpyrd.io/start.report": token()}), json!({})).await?;
        eventually("the request is answered", async || {
            let app = project.get("App", "by-name").await?;
            ensure!(app["metadata"]["annotations"]["shpyrd.io/start.report"].is_null(), "{}", app["status"]);
            Ok(text(&app["status"]["processes"]["report"]["schedule"]["running"]["name"]).to_owned())
        })
        .await
    };
    let is_suspended =
        async |wanted: bool| project.until("CronJob", "by-name-report", "/spec/suspend", json!(wanted)).await;

    let first = start().await?;
    is_suspended(true).await?;
    ensure!(start().await? == first && project.list("Job", "").await?.len() == 1, "two run at once");
    project.end(&first, 3, "").await?;
    let last = &shows(&project, "/last/exitCode", json!(3)).await?["last"];
    ensure!(last["result"] == "Failed" && last["manual"] == true, "{last}");
    project.warns_once("RunFailed").await?;
    is_suspended(false).await?;

    let second = start().await?;
    project.pod_of(&second).await?;
    project.request(json!({"shpyrd.io/stop.report": second}), json!({})).await?;
    ensure!(shows(&project, "/last/result", json!("Stopped")).await?["running"].is_null());
    is_suspended(false).await?;
    // None of this is a rollout.
    project.live(1).await?;
    ensure!(project.list("Event", "fieldSelector=involvedObject.kind=App,reason=Running").await?.len() == 1);
    Ok(())
}
