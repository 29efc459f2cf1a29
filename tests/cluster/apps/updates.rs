//! `app update`, and the rollback that undoes it.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::{Cluster, Test, test};
use serde_json::{Value, json};

use crate::apps::developer::Developer;
use bko_testkit::apps::platform::push;
use bko_testkit::apps::project::text;

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![test!(a_moved_tag_is_released_and_rolled_back)]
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
