//! `app update` and the rollback that undoes it, and a scheduled update that returns by itself.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::api::label;
use bko_apps_core::config::{Config, Place};
use bko_testkit::{Cluster, Test, eventually, test};
use serde_json::{Value, json};

use crate::apps::developer::Developer;
use bko_testkit::apps::platform::{Platform, push};
use bko_testkit::apps::project::{Project, container_status, text};

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test!(a_moved_tag_is_released_and_rolled_back),
        test!(a_scheduled_update_fails_and_returns_with_its_data).serial(),
    ]
}

fn image_of_db(release: &Value) -> &str {
    text(&release["spec"]["resolved"]["db"]["pinned"]["image"]["reference"])
}

async fn a_moved_tag_is_released_and_rolled_back(cluster: Arc<Cluster>) -> Result<()> {
    let developer = Developer::of(&cluster, "updated").await?;
    let project = &developer.project;
    let (web, db) = (project.image("web").await?, project.image("db").await?);
    let processes = json!({"web": {}, "db": {"image": db, "volumes": [{"name": "rows", "path": "/rows"}]}});
    project.deploy(json!({"image": web, "processes": processes, "volumes": {"rows": {"size": "1Gi"}}})).await?;
    let first = project.live(1).await?;
    let refusal = developer.app("scale db=2").await.err().context("a volume got a second instance")?;
    ensure!(format!("{refusal:#}").contains("its volume rows is not shared"), "{refusal:#}");
    ensure!(project.get("App", "updated").await?["spec"]["processes"]["db"]["replicas"].is_null());
    ensure!(developer.app("update").await?.contains("No tag has moved"));

    let repository = db.strip_suffix(":db").context("the image has no tag")?;
    let moved = push(&project.platform.public, repository, "db", "amd64", "1001").await?.digest.to_string();
    let plan: Value = serde_json::from_str(&developer.app("update --check --json").await?)?;
    ensure!(plan["images"][0]["moved"] == false && plan["images"][1]["latest"] == moved, "{plan}");
    ensure!(plan["data"] == json!([{"kind": "Volume", "name": "rows"}]), "{plan}");

    // This installation has no backup location.
    let refusal = developer.app("update").await.err().context("the update went on without a backup")?;
    ensure!(format!("{refusal:#}").contains("--no-backup"), "{refusal:#}");
    project.live(1).await?;
    developer.app("update --no-backup").await?;
    let second = project.live(2).await?;
    ensure!(image_of_db(&second).ends_with(&moved) && second["spec"]["image"] == first["spec"]["image"], "{second}");

    developer.app("rollback --data-before v2").await?;
    ensure!(image_of_db(&project.live(3).await?) == image_of_db(&first), "the older image has not returned");

    // With backups, that rollback also names the volume that it has restored.
    project.put("Volume", "rows-before-v2", json!({"spec": {"size": "1Gi"}})).await?;
    project.roll_back("1+images,volume/rows=rows-before-v2").await?;
    let (release, app) = (project.live(4).await?, project.get("App", "updated").await?);
    for object in [&release, &app] {
        ensure!(object["spec"]["processes"]["db"]["volumes"][0]["name"] == "rows-before-v2", "{object}");
    }
    project.get("Volume", "rows").await.map(drop)
}

async fn a_scheduled_update_fails_and_returns_with_its_data(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::create(&cluster, "nightly").await?;
    let platform = project.platform;
    let backup = Place { url: "s3://backups/one".into(), secret: "s3".into(), volumes: true, ..Place::default() };
    // Without network policies there is no rehearsal, so the new image reaches production.
    Platform::write_config(&Config { backup, network_policy: false, ..platform.config.clone() })?;
    platform.restart(&Platform::account()).await?;
    let outcome = Box::pin(fail_and_return(&project)).await;
    Platform::write_config(&platform.config)?;
    platform.restart(&Platform::account()).await?;
    outcome
}

async fn pod_of(project: &Project, process: &str) -> Result<Value> {
    let selector = format!("{}={process}", label::PROCESS);
    project.explained(eventually(&selector, async || project.pods(&selector).await?.pop().context("no pod")).await)
}

async fn reaches_stage(project: &Project, stage: &str) -> Result<Value> {
    Ok(project.until("App", &project.name, "/status/update/stage", json!(stage)).await?["status"]["update"].take())
}

/// Plays the Jobs that back up the volume for v2, and that restore this backup into its copy.
async fn play_backup_and_restore(project: &Project) -> Result<()> {
    const BACKUP: &str = "20260301-020000";
    let release = project.get("Release", &bko_apps_core::project::release(&project.name, 2)).await?;
    let (request, now) =
        (format!("release v2 {}", text(&release["metadata"]["uid"])), &release["metadata"]["creationTimestamp"]);
    let backup = json!({"name": BACKUP, "phase": "Proved", "request": request, "startedAt": now, "endedAt": now});
    project.patch("Volume", "rows/status", json!({"status": {"backups": [backup]}})).await?;
    let spec = json!({"size": "1Gi", "recovery": {"from": "rows", "backup": BACKUP}});
    project.put("Volume", "rows-before-v2", json!({"spec": spec})).await?;
    let restored =
        json!({"type": "Restored", "status": "True", "reason": "Restored", "message": "", "lastTransitionTime": now});
    project.patch("Volume", "rows-before-v2/status", json!({"status": {"conditions": [restored]}})).await.map(drop)
}

async fn fail_and_return(project: &Project) -> Result<()> {
    let (web, db) = (project.image("web").await?, project.image("db").await?);
    let processes = json!({"web": {}, "db": {"image": db, "volumes": [{"name": "rows", "path": "/rows"}]}});
    project.deploy(json!({"image": web, "processes": processes, "volumes": {"rows": {"size": "1Gi"}}})).await?;
    let first = project.live(1).await?;
    let repository = db.strip_suffix(":db").context("the image has no tag")?;
    let moved = push(&project.platform.public, repository, "db", "amd64", "1001").await?.digest.to_string();

    // An old instance that is slow to end holds back the last backup. Meanwhile the controller is killed.
    let old = pod_of(project, "web").await?;
    let old = text(&old["metadata"]["name"]);
    project.patch("Pod", old, json!({"metadata": {"finalizers": ["example.org/slow"]}})).await?;
    project.kubelet.switch_off();
    project.request(json!({}), json!({"updates": {"schedule": "* * * * *"}})).await?;
    reaches_stage(project, "Stopped").await?;
    project.reaches("WaitingForBackup").await?;
    project.platform.kill();
    let asked = project.get("Volume", "rows").await?["metadata"]["annotations"]["shpyrd.io/backup-at"].take();
    ensure!(asked.is_null(), "the backup was requested while an old instance could write: {asked}");
    play_backup_and_restore(project).await?;
    project.patch("Pod", old, json!({"metadata": {"finalizers": null}})).await?;
    project.platform.restart(&Platform::account()).await?;

    reaches_stage(project, "Starting").await?;
    let new = pod_of(project, "db").await?;
    ensure!(text(&new["spec"]["containers"][0]["image"]).ends_with(&moved), "{new}");
    ensure!(project.pods(&format!("{}=web", label::PROCESS)).await?.is_empty(), "a client runs beside the new image");
    let mut crashed =
        container_status(&new["spec"]["containers"][0], &json!({"waiting": {"reason": "CrashLoopBackOff"}}), 4);
    crashed["lastState"] = json!({"terminated": {"exitCode": 3}});
    project.set_status(&new, json!({"phase": "Running", "containerStatuses": [crashed]})).await?;
    project.release_is(2, "RolledBack").await?;
    project.kubelet.switch_on();

    let update = reaches_stage(project, "Returned").await?;
    ensure!(update["scheduled"] == true && text(&update["message"]).contains("rows with rows-before-v2"), "{update}");
    project.reaches("CrashLoop").await?;
    // The schedule is still due in this pass, and leaves the digest alone.
    project.request(json!({}), json!({})).await?;
    let live = project.live(3).await?;
    ensure!(image_of_db(&live) == image_of_db(&first), "the older image has not returned: {live}");
    ensure!(live["spec"]["processes"]["db"]["volumes"][0]["name"] == "rows-before-v2", "{live}");
    project.request(json!({}), json!({"updates": null})).await?;
    project.get("Volume", "rows").await.map(drop)
}
