//! Processes that have their own image, in an app without one.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_apps_core::api::label;
use bko_testkit::{Cluster, Test, test};
use serde_json::{Value, json};

use bko_testkit::apps::project::{Project, text};

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![test!(a_config_var_restarts_only_the_process_that_uses_it)]
}

async fn pod_ids(project: &Project, process: &str) -> Result<Vec<Value>> {
    let pods = project.pods(&format!("{}={process}", label::PROCESS)).await?;
    Ok(pods.iter().map(|pod| pod["metadata"]["uid"].clone()).collect())
}

async fn a_config_var_restarts_only_the_process_that_uses_it(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::create(&cluster, "own-images").await?;
    let web = json!({"image": project.image("web").await?, "env": {"GREETING": "${GREETING:-hello}"}});
    let db = json!({
        "image": project.image("db").await?, "port": 5432, "user": "70:70", "sharedMemory": "128Mi",
        "env": {"PASSWORD": "${DB_PASSWORD:-none}"}, "files": [{"path": "/etc/db.conf", "content": "fsync = on"}],
    });
    project.deploy(json!({"processes": {"web": web, "db": db}})).await?;
    let first = project.live(1).await?;
    let pinned = text(&first["spec"]["resolved"]["db"]["pinned"]["image"]["reference"]);
    ensure!(pinned.contains("@sha256:"), "db runs {pinned}");
    let (old_web, old_db) = (pod_ids(&project, "web").await?, pod_ids(&project, "db").await?);
    ensure!(old_web.len() == 1 && old_db.len() == 1, "the pods are {old_web:?} and {old_db:?}");

    project.configure("GREETING", "canary").await?;
    let second = project.live(2).await?;
    ensure!(pod_ids(&project, "db").await? == old_db, "db was restarted");
    let new_web = pod_ids(&project, "web").await?;
    ensure!(new_web.len() == 1 && new_web != old_web, "web was not restarted");
    let secret = project.get("Secret", text(&second["spec"]["resolved"]["web"]["secret"])).await?;
    ensure!(secret["data"] == json!({"variable-0": "Y2FuYXJ5"}), "the Secret has {}", secret["data"]);
    ensure!(!second.to_string().contains("canary"), "the Release has the value");
    Ok(())
}
