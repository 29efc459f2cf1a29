//! An App that comes from a backup. The test is the restore: it puts objects back while the controller is kept out.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_apps_core::project::{self as names, ROLE};
use bko_base::names::RESTORING;
use bko_testkit::{Cluster, Test, eventually, test};
use serde_json::{Value, json};

use crate::apps::builds::{TURN, archive, build_is, succeed};
use bko_testkit::apps::platform::path;
use bko_testkit::apps::project::{Project, text};

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test!(a_restored_app_waits_for_its_database_and_builds_what_was_live).guard(),
        test!(a_restore_holds_its_own_project_and_no_other),
    ]
}

/// Saves the App with all that it owns, and deletes it. No saved image is in the registry.
async fn lose(project: &Project) -> Result<Vec<Value>> {
    let mut saved = Vec::new();
    for kind in ["App", "Build", "Release", "Secret"] {
        for mut object in project.list(kind, "").await? {
            if kind == "Secret" && object["metadata"]["ownerReferences"][0]["kind"] != "Release" {
                continue;
            }
            if kind == "Secret" {
                (object["apiVersion"], object["kind"]) = (json!("v1"), json!(kind));
            }
            if let Some(reference) = object.pointer_mut("/spec/image/reference") {
                *reference = json!(format!("{}@sha256:{}", text(reference).split('@').next().unwrap(), "0".repeat(64)));
            }
            saved.push(object);
        }
    }
    project.delete("RoleBinding", ROLE).await?;
    project.delete("App", &project.name).await?;
    for kind in ["Build", "Release", "Deployment", "Job"] {
        project.has_no(kind).await?;
    }
    let is_gone = async || {
        ensure!(project.list("Secret", "labelSelector=shpyrd.io/release").await?.is_empty(), "some are left");
        Ok(())
    };
    eventually("the releases' Secrets are gone", is_gone).await?;
    Ok(saved)
}

async fn put_back(project: &Project, saved: Vec<Value>) -> Result<()> {
    let mut uids = BTreeMap::<String, Value>::new();
    for mut object in saved {
        (bko_apps::BACKUP.adapt)(&mut object);
        let (old, status) = (object["metadata"].take(), object["status"].clone());
        object["metadata"] = json!({"name": old["name"], "labels": old["labels"], "annotations": old["annotations"]});
        if let Some(mut owner) = old["ownerReferences"].get(0).cloned() {
            owner["uid"] = uids[text(&owner["uid"])].clone();
            object["metadata"]["ownerReferences"] = json!([owner]);
        }
        let kind = text(&object["kind"]);
        let made = project.platform.send("POST", &path(kind, &project.namespace), &object).await?;
        uids.insert(text(&old["uid"]).into(), made["metadata"]["uid"].clone());
        if !status.is_null() {
            project.patch(kind, &format!("{}/status", text(&old["name"])), json!({"status": status})).await?;
        }
    }
    project.grant(|_| true).await
}

/// An external database is ready as long as it names a Secret that exists.
async fn database_is_at(project: &Project, secret: &str) -> Result<()> {
    project.put("Postgres", "db", json!({"spec": {"provider": "external", "urlFrom": {"name": secret}}})).await?;
    let has_followed = async || {
        let status = project.get("Postgres", "db").await?["status"].take();
        ensure!((status["phase"] == "Ready") == (secret == "url"), "{status}");
        Ok(())
    };
    eventually("the database follows its spec", has_followed).await
}

async fn a_restored_app_waits_for_its_database_and_builds_what_was_live(cluster: Arc<Cluster>) -> Result<()> {
    let project = &Project::create(&cluster, "restored").await?;
    project.put("Secret", "url", json!({"stringData": {"url": "postgresql://u:p@db.example:5432/d"}})).await?;
    database_is_at(project, "url").await?;
    project.configure("THEME", "dark").await?;
    project.request(json!({}), json!({"bindings": [{"kind": "Postgres", "name": "db"}]})).await?;
    let _turn = TURN.lock().await;
    for (number, digit) in [(1, "a"), (2, "b")] {
        project.deploy(archive(digit)).await?;
        succeed(project, number, "1000").await?;
        project.live(number).await?;
    }
    project.roll_back("1").await?;
    let (live, id) = (project.live(3).await?, project.reaches("Running").await?["projectId"].take());
    let environment = project.get("Secret", &names::env_secret("restored", 3)).await?["data"].take();

    database_is_at(project, "missing").await?;
    put_back(project, lose(project).await?).await?;
    let source = build_is(project, 3, "Fetching").await?["spec"]["source"].take();
    ensure!(source == archive("a")["source"], "it builds what was rolled back: {source}");
    let image = succeed(project, 3, "1000").await?;
    let waits = async || {
        let status = project.get("App", "restored").await?["status"].take();
        ensure!(text(&status["conditions"][0]["message"]).contains("is waiting for Postgres db"), "{status}");
        Ok(status)
    };
    let status = project.explained(eventually("the app waits", waits).await)?;
    ensure!(status["projectId"] == id && status["latestRelease"] == 3, "{status}");
    ensure!(project.list("Deployment", "").await?.is_empty(), "it runs before its database");

    database_is_at(project, "url").await?;
    let spec = project.live(4).await?["spec"].take();
    ensure!(spec["image"]["reference"] == image && spec["processes"] == live["spec"]["processes"], "{spec}");
    ensure!(project.get("Secret", &names::env_secret("restored", 4)).await?["data"] == environment);
    project.release_is(3, "Superseded").await?;
    ensure!(project.list("Release", "").await?.len() == 4 && project.list("Build", "").await?.len() == 3);

    project.roll_back("2").await?;
    let refusal = project.reaches("Running").await?["rollback"]["refusal"].take();
    ensure!(text(&refusal).contains("the image of v2") && text(&refusal).contains("no longer exists"), "{refusal}");
    Ok(())
}

async fn a_restore_holds_its_own_project_and_no_other(cluster: Arc<Cluster>) -> Result<()> {
    let (held, other) = tokio::try_join!(
        Project::running(&cluster, "held", json!({})),
        Project::running(&cluster, "unheld", json!({}))
    )?;
    let annotation = |value: Value| json!({"metadata": {"annotations": {RESTORING: value}}});
    let app = held.patch("App", "held", annotation(json!("now"))).await?;
    let database = json!({
        "apiVersion": app["apiVersion"], "kind": "Postgres",
        "metadata": {"name": "db", "namespace": held.namespace, "annotations": {RESTORING: "now"}},
        "spec": {"provider": "external", "urlFrom": {"name": "missing"}},
    });
    let database = held.platform.put(&database).await?;
    let paths = [&app, &database].map(|object| (bko_apps::BACKUP.held_path)(object).unwrap_or_default());
    ensure!(paths[0].ends_with("/app-held/apps/held") && paths[1].ends_with("/db"), "{paths:?}");
    held.configure("THEME", "dark").await?;

    // The other project's changes come later, so the controller has seen those above when it has made these.
    other.configure("THEME", "dark").await?;
    other.live(2).await?;
    database_is_at(&other, "missing").await?;
    ensure!(held.list("Release", "").await?.len() == 1, "a held app has got a release");
    let status = held.get("Postgres", "db").await?["status"].take();
    ensure!(
        status == json!({"observedGeneration": -1}),
        "a held database has more than the schema's default: {status}"
    );

    for path in paths {
        held.platform.send("PATCH", &path, &annotation(Value::Null)).await?;
    }
    held.live(2).await?;
    let has_status = async || {
        ensure!(held.get("Postgres", "db").await?["status"]["phase"].is_string(), "it has no phase");
        Ok(())
    };
    eventually("the database gets its pass", has_status).await
}
