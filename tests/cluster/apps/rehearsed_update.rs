//! The rehearsal of an update, with the controller's real rights. The test plays the containers.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::apps::project::{Project, text};
use bko_testkit::{Cluster, Test, eventually, test};
use serde_json::json;

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![test!(a_process_that_exits_on_the_copy_holds_the_update_and_the_copy_is_deleted)]
}

async fn a_process_that_exits_on_the_copy_holds_the_update_and_the_copy_is_deleted(
    cluster: Arc<Cluster>,
) -> Result<()> {
    let project = Project::create(&cluster, "tried").await?;
    // An installation has this class, but these tests start only the controller.
    let class = json!({"metadata": {"name": "bko-rehearsal"}, "value": -3});
    project.platform.send("POST", "/apis/scheduling.k8s.io/v1/priorityclasses", &class).await?;
    let db = json!({"image": project.image("db").await?, "volumes": [{"name": "rows", "path": "/rows"}]});
    // This installation has no backup location, so the copy starts empty.
    let volumes = json!({"rows": {"size": "1Gi", "backups": false}});
    let processes = json!({"web": {"replicas": 0}, "db": db});
    project.deploy(json!({"image": project.image("web").await?, "processes": processes, "volumes": volumes})).await?;
    let live = project.live(1).await?;
    let spec = json!({"app": "tried", "number": 1, "live": 1, "update": true, "candidate": live["spec"]});
    project.put("Rehearsal", "tried-r1", json!({"spec": spec})).await?;

    let pod = project.pod_of("r1-new-db").await?;
    let volumes = pod["spec"]["volumes"].as_array().context("the pod has no volumes")?;
    let claims = Vec::from_iter(volumes.iter().filter_map(|it| it["persistentVolumeClaim"]["claimName"].as_str()));
    ensure!(matches!(claims[..], [claim] if claim.starts_with("vol-rehearsal-")), "it mounts {claims:?}");
    eventually("the copy has its claim", async || project.get("PersistentVolumeClaim", claims[0]).await).await?;
    let name_server = project.pod_of("r1-names").await?;
    ensure!(pod["spec"]["dnsConfig"]["nameservers"] == json!([name_server["status"]["podIP"]]), "{pod}");

    project.exit(&pod, 3, "").await?;
    let held = project.until("Rehearsal", "tried-r1", "/status/phase", json!("Held")).await?;
    let message = text(&held["status"]["conditions"][0]["message"]);
    ensure!(message == "on the copy of the data, db exited with code 3", "{message}");
    let left = project.list("Volume", "").await?;
    ensure!(matches!(&left[..], [only] if only["metadata"]["name"] == "rows"), "{left:?}");
    project.has_no("Job").await
}
