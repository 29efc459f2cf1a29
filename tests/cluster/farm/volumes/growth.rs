//! A volume grows. The API server admits or refuses the request, and the test delivers the size.

use std::sync::Arc;

use anyhow::ensure;
use bko_testkit::Cluster;
use bko_testkit::server::{KEY, REPO};
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::storage::v1::StorageClass;
use kube::Api;
use kube::api::{Patch, PatchParams, PostParams};
use serde_json::{Value, json};

use super::{A_WHILE, Rig, claim_name, condition, until};

const RESIZING: &str = "VolumeResizing";

pub(crate) async fn a_volume_grows_by_usage_by_field_and_by_hand(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let class = json!({"metadata": {"name": "growing"}, "provisioner": "kubernetes.io/host-path", "allowVolumeExpansion": true});
    Api::<StorageClass>::all(cluster.client()).create(&PostParams::default(), &serde_json::from_value(class)?).await?;
    let rig = Rig::start(&cluster, "growth", &["--default-storage-class=growing"]).await?;
    let build = rig.server.route(REPO).await?;

    rig.farm.play.builds().fill(50);
    rig.farm.play.builds().end(json!({"ref": "b", "started": Timestamp::now(), "completed": Timestamp::now(),
        "error": null, "stepsTotal": 1, "stepsCached": 0, "stepsCompleted": 1}));
    requested(&rig, 90).await?;
    rig.says(KEY, RESIZING, "Resizing", "90.0 GiB").await?;
    a_pending_resize_restarts_only_an_idle_daemon(&rig, &build).await?;
    delivered(&rig, 90).await?;
    rig.event("VolumeResized", "size").await?;

    rig.set(KEY, json!({"cacheVolumeGi": 300, "idleTimeoutSec": 0})).await?;
    let project = rig.says(KEY, RESIZING, "Resizing", "300.0 GiB").await?;
    ensure!(condition(&project, "Degraded")["status"] == "False", "{project}");
    let error = json!([{"type": "ControllerResizeError", "status": "True", "message": "the pool is full"}]);
    driver_says(&rig, json!({"conditions": error})).await?;
    rig.says(KEY, RESIZING, "ResizeFailed", "the pool is full").await?;
    collects_garbage_at(&cluster, &rig, 90).await?;
    delivered(&rig, 300).await?;

    let by_hand = Patch::Merge(json!({"spec": {"resources": {"requests": {"storage": "400Gi"}}}}));
    rig.claims.patch(&claim_name(KEY), &PatchParams::default(), &by_hand).await?;
    delivered(&rig, 400).await?;
    collects_garbage_at(&cluster, &rig, 400).await?;
    rig.set(KEY, json!({"cacheVolumeGi": 10})).await?;
    rig.project(KEY, "the size of the volume", |p| p["spec"]["cacheVolumeGi"] == 400).await?;
    requested(&rig, 400).await?;
    a_class_that_cannot_grow_is_told_and_asked_once(&cluster, &rig).await?;
    // Another test reads which classes there are.
    Api::<StorageClass>::all(cluster.client()).delete("growing", &Default::default()).await?;
    Ok(())
}

pub(crate) async fn what_is_switched_off_is_told(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let rig = Rig::start(&cluster, "unmeasured", &["--companion=false"]).await?;
    rig.create("pa", json!({"snapshotEverySec": 60})).await?;
    rig.says("pa", "SnapshotReady", "SnapshotsUnavailable", "snapshots.class").await?;
    let log = rig.server.log();
    ensure!(log.contains("volumes do not grow by their usage"), "{log}");
    Ok(())
}

async fn a_pending_resize_restarts_only_an_idle_daemon(rig: &Rig, build: &Value) -> anyhow::Result<()> {
    let pod = rig.pod(KEY).await?;
    let pending =
        json!({"type": "FileSystemResizePending", "status": "True", "lastTransitionTime": "2020-01-01T00:00:00Z"});
    driver_says(rig, json!({"conditions": [pending]})).await?;
    rig.says(KEY, RESIZING, "FileSystemResizePending", "").await?;
    tokio::time::sleep(A_WHILE).await;
    // A build that nobody registered holds it as well.
    rig.farm.play.builds().set(&["unregistered"]);
    rig.server.complete(build).await?;
    let deferred =
        async || Ok(rig.server.metric("buildkit_operator_scale_down_deferrals_total{by=\"builds\"}").await?.into());
    until("a deferral", deferred, |count| *count != 0.0).await?;
    let gate = rig.projects.get(KEY).await?.status_or_default().gate;
    ensure!(gate.epoch == 0 && rig.pod(KEY).await? == pod, "restarted under a build: {gate:?}");
    rig.farm.play.builds().set(&[]);
    rig.set(KEY, json!({"idleTimeoutSec": 901})).await?;
    rig.event("Paused", "file system").await?;
    until("another pod", async || Ok(json!(rig.pod(KEY).await?)), |new| new.is_string() && *new != json!(pod)).await?;
    rig.project(KEY, "warm", |p| p["status"]["phase"] == "Warm").await.map(drop)
}

async fn a_class_that_cannot_grow_is_told_and_asked_once(cluster: &Cluster, rig: &Rig) -> anyhow::Result<()> {
    rig.farm.play.builds().fill(1);
    rig.create("pfixed", json!({"storageClass": "standard", "tier": "hot"})).await?;
    rig.claim("pfixed", "a volume", |claim| claim["status"]["phase"] == "Bound").await?;
    let since = Timestamp::now();
    rig.set("pfixed", json!({"cacheVolumeGi": 70})).await?;
    rig.says("pfixed", RESIZING, "ResizeRefused", "must support resize").await?;
    rig.says("pfixed", "Degraded", "VolumeNotGrown", "70.0 GiB").await?;
    rig.event("ResizeRefused", "allowVolumeExpansion").await?;
    let mut writes = cluster.audit().writes_by(bko_base::names::CONTROLLER_MANAGER, since).await?;
    writes.retain(|write| write.name == claim_name("pfixed") && write.status == 403);
    ensure!(writes.len() == 1, "{writes:?}");
    Ok(())
}

async fn requested(rig: &Rig, gi: u64) -> anyhow::Result<()> {
    let size = format!("{gi}Gi");
    rig.claim(KEY, &size, |claim| claim["spec"]["resources"]["requests"]["storage"] == size).await.map(drop)
}

async fn driver_says(rig: &Rig, status: Value) -> anyhow::Result<()> {
    let patch = Patch::Merge(json!({"status": status}));
    rig.claims.patch_status(&claim_name(KEY), &PatchParams::default(), &patch).await?;
    Ok(())
}

async fn delivered(rig: &Rig, gi: u64) -> anyhow::Result<()> {
    requested(rig, gi).await?;
    driver_says(rig, json!({"capacity": {"storage": format!("{gi}Gi")}, "conditions": null})).await?;
    let settled = |p: &Value| p["spec"]["cacheVolumeGi"] == gi && condition(p, RESIZING).is_null();
    rig.project(KEY, "the new size", settled).await.map(drop)
}

async fn collects_garbage_at(cluster: &Cluster, rig: &Rig, gi: u64) -> anyhow::Result<()> {
    let sets = Api::<StatefulSet>::namespaced(cluster.client(), &rig.farm.namespace);
    let ceiling = ((gi << 30) * 85 / 100).to_string();
    let spec = async || Ok(json!(sets.get(&format!("buildkitd-{KEY}")).await?.spec));
    until(&ceiling, spec, |spec| spec["template"].to_string().contains(&ceiling)).await.map(drop)
}
