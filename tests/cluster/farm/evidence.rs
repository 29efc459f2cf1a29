//! What was said of a daemon before it was mended, and what volumes and nodes
//! really have.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, ensure};
use bko_farm_core::api::{BuildProject, Phase};
use bko_farm_core::build::pod::CONFIG_ANNOTATION;
use bko_farm_core::build::room::quantity;
use bko_testkit::Cluster;
use bko_testkit::server::{self, KEY, REPO, Server};
use futures::future::try_join_all;
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{Event, PersistentVolume, PersistentVolumeClaim, Pod};
use k8s_openapi::api::storage::v1::StorageClass;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams};
use kube::{Api, ResourceExt};
use serde_json::{Value, json};

use crate::farm::routes::{POD, farm};
use crate::farm::waiting::{until_object, until_some, until_true};

const CLAIM: &str = "cache-buildkitd-p41bd34a2227aca39-0";
/// The provisioner that makes volumes at once.
const AT_ONCE: &str = "kubernetes.io/host-path";

/// A class under a name that no other test uses.
async fn make_class(cluster: &Cluster, name: &str, provisioner: &str) -> anyhow::Result<Api<StorageClass>> {
    let class = json!({"metadata": {"name": name}, "provisioner": provisioner});
    let classes = Api::<StorageClass>::all(cluster.client());
    classes.create(&PostParams::default(), &serde_json::from_value(class)?).await?;
    Ok(classes)
}

/// Waits, as a scheduler does, until the claim has its volume.
async fn bound(cluster: &Cluster, namespace: &str) -> anyhow::Result<()> {
    let claims = Api::<PersistentVolumeClaim>::namespaced(cluster.client(), namespace);
    let is_bound = |claim: Option<&PersistentVolumeClaim>| {
        claim.and_then(|claim| claim.status.as_ref()?.phase.as_deref()) == Some("Bound")
    };
    until_object(claims, CLAIM, "bound", is_bound).await.map(drop)
}

/// Touches the claim until it has its volume. Left alone, its controller may need two sweeps of 15 s, and a route gives
/// up on an old failure after 30.
async fn bound_without_a_sweep(cluster: &Cluster, namespace: &str) -> anyhow::Result<()> {
    let claims = Api::<PersistentVolumeClaim>::namespaced(cluster.client(), namespace);
    until_true("the claim is bound", async || {
        let touch = json!({"metadata": {"annotations": {"touched": Timestamp::now().as_second().to_string()}}});
        let claim = claims.patch(CLAIM, &PatchParams::default(), &Patch::Merge(touch)).await?;
        Ok(claim.status.and_then(|status| status.phase).as_deref() == Some("Bound"))
    })
    .await
}

/// Whether the claim's controller has told of a failure in this second, or later.
async fn failed_since(cluster: &Cluster, namespace: &str, since: Timestamp) -> anyhow::Result<bool> {
    let failures = ListParams::default().fields("reason=ProvisioningFailed");
    let events = Api::<Event>::namespaced(cluster.client(), namespace).list(&failures).await?;
    Ok(events.iter().filter_map(|event| event.last_timestamp.as_ref()).any(|at| at.0.as_second() >= since.as_second()))
}

pub(crate) async fn a_claim_that_failed_before_its_class_existed_is_waited_for(
    cluster: Arc<Cluster>,
) -> anyhow::Result<()> {
    let farm = farm(&cluster, "late-class").await?;
    farm.play.switch_off();
    let flags = farm.flags(&["--route-wait=1h", "--default-storage-class=late-class"]);
    let server = Server::start(&cluster, &flags).await?;
    let body = json!({"repo": REPO, "arch": "amd64"});
    let (status, text) = server.post("/route", &body).await?;
    ensure!(status == 503 && text.to_string().contains("late-class"), "{status} {text}");
    let failed = |p: &BuildProject| p.status_or_default().phase == Some(Phase::Failed);
    server::until(&cluster, &farm.namespace, KEY, "failed", failed).await?;

    let classes = make_class(&cluster, "late-class", AT_ONCE).await?;
    let volume = async {
        let waits = |p: &BuildProject| !p.status_or_default().inflight.is_empty();
        server::until(&cluster, &farm.namespace, KEY, "waited for", waits).await?;
        bound_without_a_sweep(&cluster, &farm.namespace).await?;
        farm.play.switch_on();
        anyhow::Ok(())
    };
    // A failure is dated to the second. One that is as new as the route is believed.
    let route = until_some("a route that is newer than the last failure", async || {
        let asked = Timestamp::now();
        let (status, text) = server.post("/route", &body).await?;
        let is_believed = status == 503 && failed_since(&cluster, &farm.namespace, asked).await?;
        ensure!(status == 200 || is_believed, "{status} {text}");
        Ok((status == 200).then_some(()))
    });
    tokio::try_join!(volume, route)?;
    let healthy = |p: &BuildProject| p.status_or_default().phase == Some(Phase::Warm);
    server::until(&cluster, &farm.namespace, KEY, "warm", healthy).await?;
    classes.delete("late-class", &DeleteParams::default()).await?;
    Ok(())
}

pub(crate) async fn a_claim_that_was_made_anew_is_not_blamed_for_the_last(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = farm(&cluster, "new-claim").await?;
    farm.play.switch_off();
    let flags = farm.flags(&["--route-wait=1h", "--default-storage-class=new-claim"]);
    let server = Server::start(&cluster, &flags).await?;
    let body = json!({"repo": REPO, "arch": "amd64"});
    let (status, text) = server.post("/route", &body).await?;
    ensure!(status == 503 && text.to_string().contains("new-claim"), "{status} {text}");
    // Everything goes, as somebody does who begins anew; the Event stays for an hour.
    let projects = Api::<BuildProject>::namespaced(cluster.client(), &farm.namespace);
    let sets = Api::<StatefulSet>::namespaced(cluster.client(), &farm.namespace);
    let pods = Api::<Pod>::namespaced(cluster.client(), &farm.namespace);
    let claims = Api::<PersistentVolumeClaim>::namespaced(cluster.client(), &farm.namespace);
    projects.delete(KEY, &DeleteParams::foreground()).await?;
    until_object(sets, &format!("buildkitd-{KEY}"), "gone", |set| set.is_none()).await?;
    until_object(pods, POD, "gone", |pod| pod.is_none()).await?;
    claims.delete(CLAIM, &DeleteParams::default()).await?;
    until_object(claims, CLAIM, "gone", |claim| claim.is_none()).await?;
    // The project goes last, and a route that meets its end is told to ask again.
    let path = format!("/projects/{KEY}");
    until_true("the server knows that the project is gone", async || Ok(server.get(&path).await?.0 == 404)).await?;
    // Nobody serves this class, so the new claim waits, and has no failure of its own.
    let classes = make_class(&cluster, "new-claim", "example.com/nobody").await?;
    let volume = async {
        let waits = "pod has unbound immediate PersistentVolumeClaims";
        unscheduled(&cluster, &farm.namespace, POD, waits).await?;
        let tells = |project: &BuildProject| json!(project.status).to_string().contains(waits);
        server::until(&cluster, &farm.namespace, KEY, "waiting for the new claim", tells).await?;
        let spec = json!({"storageClassName": "new-claim", "accessModes": ["ReadWriteOnce"],
            "capacity": {"storage": "1Ti"}, "hostPath": {"path": "/new-claim"}});
        let volume = serde_json::from_value(json!({"metadata": {"name": "new-claim"}, "spec": spec}))?;
        Api::<PersistentVolume>::all(cluster.client()).create(&PostParams::default(), &volume).await?;
        bound(&cluster, &farm.namespace).await?;
        farm.play.switch_on();
        anyhow::Ok(())
    };
    tokio::try_join!(server.route(REPO), volume)?;
    classes.delete("new-claim", &DeleteParams::default()).await?;
    Ok(())
}

/// What the scheduler says of a pod.
async fn unscheduled(cluster: &Cluster, namespace: &str, name: &str, message: &str) -> anyhow::Result<()> {
    let pods = Api::<Pod>::namespaced(cluster.client(), namespace);
    until_object(pods.clone(), name, "there", |pod| pod.is_some()).await?;
    let status = json!({"status": {"conditions": [{"type": "PodScheduled", "status": "False",
        "reason": "Unschedulable", "message": message}]}});
    pods.patch_status(name, &PatchParams::default(), &Patch::Strategic(status)).await?;
    Ok(())
}

/// A node that is full has room again when another build ends.
pub(crate) async fn builds_wait_for_a_full_node_as_long_as_they_may(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = farm(&cluster, "full-node").await?;
    farm.play.switch_off();
    let server = Server::start(&cluster, &farm.flags(&["--route-wait=1h", "--unschedulable-wait-seconds=1"])).await?;
    let routes =
        try_join_all((0..8).map(|n| {
            let server = &server;
            async move {
                server.post("/route", &json!({"repo": format!("github.com/acme/full-{n}"), "arch": "amd64"})).await
            }
        }));
    let scheduler = async {
        let projects = Api::<BuildProject>::namespaced(cluster.client(), &farm.namespace);
        let keys = until_some("all projects are there", async || {
            let keys: Vec<_> = projects.list(&Default::default()).await?.iter().map(ResourceExt::name_any).collect();
            Ok((keys.len() == 8).then_some(keys))
        })
        .await?;
        let full = "0/1 nodes are available: 1 Insufficient cpu. no new claims to deallocate, preemption: 0/1 nodes \
                    are available: 1 No preemption victims found for incoming pod.";
        try_join_all(
            keys.iter()
                .map(async |key| unscheduled(&cluster, &farm.namespace, &format!("buildkitd-{key}-0"), full).await),
        )
        .await?;
        // Longer than a route is told what is hopeless.
        tokio::time::sleep(Duration::from_secs(4)).await;
        farm.play.switch_on();
        anyhow::Ok(())
    };
    let (answers, scheduler) = tokio::join!(routes, scheduler);
    scheduler?;
    for (status, text) in answers? {
        ensure!(status == 200, "{status} {text}");
    }
    Ok(())
}

/// The sizes of garbage collection in a template.
fn sizes(set: &StatefulSet) -> anyhow::Result<[u64; 3]> {
    let template = set.spec.as_ref().and_then(|spec| spec.template.metadata.as_ref()).context("no template")?;
    let toml = template.annotations.as_ref().and_then(|a| a.get(CONFIG_ANNOTATION)).context("no configuration")?;
    let toml: toml::Table = toml.parse()?;
    let policy = &toml["worker"]["oci"]["gcpolicy"][0];
    let bytes = |name: &str| policy[name].as_str().and_then(quantity).context("no size");
    Ok([bytes("reservedSpace")?, bytes("maxUsedSpace")?, bytes("minFreeSpace")?])
}

pub(crate) async fn a_cache_that_asks_for_more_is_kept_within_its_volume_and_says_so(
    cluster: Arc<Cluster>,
) -> anyhow::Result<()> {
    let farm = farm(&cluster, "larger").await?;
    let server = Server::start(&cluster, &farm.flags(&["--cache-volume-gi=4", "--idle-seconds=1"])).await?;
    let build = server.route(REPO).await?;
    bound(&cluster, &farm.namespace).await?;
    server.complete(&build).await?;
    let projects = Api::<BuildProject>::namespaced(cluster.client(), &farm.namespace);
    let sets = Api::<StatefulSet>::namespaced(cluster.client(), &farm.namespace);
    let before = sizes(&sets.get(&format!("buildkitd-{KEY}")).await?)?;
    let larger: Value = json!({"spec": {"cacheVolumeGi": 500}});
    projects.patch(KEY, &PatchParams::default(), &Patch::Merge(larger)).await?;
    let told = |p: &BuildProject| {
        let status = p.status_or_default();
        status.conditions.iter().any(|c| {
            c.type_ == "Degraded" && c.status == "True" && c.reason == "VolumeNotGrown" && c.message.contains(CLAIM)
        })
    };
    server::until(&cluster, &farm.namespace, KEY, "told that its volume does not grow", told).await?;
    let idle = |p: &BuildProject| p.status_or_default().phase == Some(Phase::Idle);
    server::until(&cluster, &farm.namespace, KEY, "at zero, where it takes a changed template", idle).await?;
    let build = server.route(REPO).await?;
    let [floor, ceiling, margin] = sizes(&sets.get(&format!("buildkitd-{KEY}")).await?)?;
    let capacity = 4 << 30;
    ensure!(floor < ceiling && ceiling <= capacity - margin, "{floor} {ceiling} {margin} of {capacity}");
    ensure!([floor, ceiling, margin] == before, "the daemon was made anew for nothing");
    // Asking for no more than the volume has ends the complaint.
    projects.patch(KEY, &PatchParams::default(), &Patch::Merge(json!({"spec": {"cacheVolumeGi": 2}}))).await?;
    let mended = |p: &BuildProject| {
        p.status_or_default().conditions.iter().any(|c| c.type_ == "Degraded" && c.status == "False")
    };
    server::until(&cluster, &farm.namespace, KEY, "as it should be", mended).await?;
    server.complete(&build).await
}
