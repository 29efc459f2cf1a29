//! What the `shpyrd.yaml` of a source says about access and exposure. The test is the build's Job.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_apps_core::api::annotation;
use bko_testkit::{Cluster, Test, test};
use serde_json::json;

use crate::apps::builds::{TURN, archive, succeed, succeed_declaring};
use bko_testkit::apps::project::{Project, text};

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![test!(a_source_that_closes_the_app_is_not_released_while_it_is_open).guard()]
}

async fn a_source_that_closes_the_app_is_not_released_while_it_is_open(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::create(&cluster, "declared").await?;
    let _turn = TURN.lock().await;
    project.request(json!({annotation::SETTINGS_OF: "a".repeat(64)}), archive("a")).await?;
    succeed(&project, 1, "1000").await?;
    project.live(1).await?;

    project.deploy(archive("b")).await?;
    succeed_declaring(&project, 2, "1000", json!({"file": "web/shpyrd.yaml", "access": "authenticated"})).await?;
    project.fails("AccessTooOpen", &["web/shpyrd.yaml", "app access authenticated -a declared"]).await?;
    // A config var is still released, with the image that runs, and the deploy goes on waiting.
    project.configure("A", "1").await?;
    ensure!(project.release_is(2, "Live").await?["spec"]["build"] == 1);
    project.reaches("AccessTooOpen").await?;
    for (job, want) in [("declared-b1", "applied"), ("declared-b2", "unread")] {
        let job = project.get("Job", job).await?;
        let order = text(&job["spec"]["template"]["spec"]["containers"][0]["env"][0]["value"]);
        ensure!(order.contains(&format!("\"fileUse\":\"{want}\"")), "{order}");
    }

    project.deploy(archive("c")).await?;
    succeed_declaring(&project, 3, "1000", json!({"file": "shpyrd.yaml", "exposure": "internal"})).await?;
    project.live(3).await?;
    project.roll_back("2").await?;
    project.live(4).await?;
    let app = project.get("App", "declared").await?;
    ensure!(app["spec"]["exposure"] == "internal" && text(&app["status"]["url"]).ends_with(".svc"), "{app}");
    Ok(())
}
