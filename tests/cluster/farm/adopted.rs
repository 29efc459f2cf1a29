//! Our controller at work on what the reference's has made.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, ensure};
use bko_farm_core::api::{BuildProject, Phase};
use bko_testkit::Cluster;
use bko_testkit::server::{self, KEY, REPO, Server};
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod, Service};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::api::{Patch, PatchParams, PostParams};
use kube::{Api, ResourceExt};
use serde::Deserialize as _;
use serde_json::{Value, json};

use crate::farm::routes::{Farm, POD, farm};

const DAEMON: &str = "buildkitd-p41bd34a2227aca39";

/// A daemon of the reference that is warm, and one that is kept hot.
pub(crate) async fn a_daemon_of_the_reference_is_kept_as_it_runs(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    for tier in ["warm", "hot"] {
        let farm = farm(&cluster, "theirs").await?;
        make(&cluster, &farm, tier).await?;
        farm.play.until_ready(POD).await?;
        let before = identity(&cluster, &farm).await?;
        let server = Server::start(&cluster, &farm.flags(&[])).await?;
        let answer = server.route(REPO).await.context(tier)?;
        ensure!(answer["key"] == KEY && answer["ready"] == true, "{answer}");
        server.complete(&answer).await?;
        server::until(&cluster, &farm.namespace, KEY, "warm", |p| phase(p) == Some(Phase::Warm)).await?;
        // Longer than several looks.
        tokio::time::sleep(Duration::from_secs(3)).await;
        ensure!(identity(&cluster, &farm).await? == before, "{tier}: it was changed while it ran");
        let set = api::<StatefulSet>(&cluster, &farm).get(DAEMON).await?;
        let image =
            |set: &StatefulSet| Some(set.spec.as_ref()?.template.spec.as_ref()?.containers.first()?.image.clone());
        ensure!(image(&set).flatten().as_deref() == Some("moby/buildkit:v0.31.1-rootless"), "its template was changed");
        if tier == "hot" {
            continue;
        }
        // At zero it becomes ours, with the cache that it had.
        let idle = json!({"spec": {"idleTimeoutSec": 1}});
        api::<BuildProject>(&cluster, &farm).patch(KEY, &PatchParams::default(), &Patch::Merge(idle)).await?;
        let idle = server::until(&cluster, &farm.namespace, KEY, "idle", |p| phase(p) == Some(Phase::Idle)).await;
        idle.with_context(|| server.log())?;
        let answer = server.route(REPO).await?;
        ensure!(answer["ready"] == true, "{answer}");
        let set = api::<StatefulSet>(&cluster, &farm).get(DAEMON).await?;
        ensure!(image(&set).flatten().is_some_and(|image| image.contains("v0.34")), "its template is not ours");
        let after = identity(&cluster, &farm).await?;
        ensure!((&after[1], &after[2]) == (&before[1], &before[2]), "StatefulSet and claim: {before:?} {after:?}");
    }
    Ok(())
}

fn phase(project: &BuildProject) -> Option<Phase> {
    project.status.as_ref().and_then(|status| status.phase)
}

fn api<K>(cluster: &Cluster, farm: &Farm) -> Api<K>
where
    K: kube::Resource<Scope = k8s_openapi::NamespaceResourceScope, DynamicType = ()>,
{
    Api::namespaced(cluster.client(), &farm.namespace)
}

/// UIDs of pod, StatefulSet and claim, in this order.
async fn identity(cluster: &Cluster, farm: &Farm) -> anyhow::Result<Vec<Option<String>>> {
    Ok(vec![
        api::<Pod>(cluster, farm).get(POD).await?.uid(),
        api::<StatefulSet>(cluster, farm).get(DAEMON).await?.uid(),
        api::<PersistentVolumeClaim>(cluster, farm).get(&format!("cache-{POD}")).await?.uid(),
    ])
}

/// As the reference's routing API and controller would.
async fn make(cluster: &Cluster, farm: &Farm, tier: &str) -> anyhow::Result<()> {
    let theirs = PostParams { field_manager: Some("buildd".into()), ..PostParams::default() };
    let fill = |text: &str| {
        text.replace("namespace: BU", &format!("namespace: {}", farm.namespace))
            .replace("TIER", tier)
            .replace("PREFIX", "buildkit-operator")
    };
    let project: BuildProject = serde_yaml::from_str(&fill(include_str!("installer/reference-project.yaml")))?;
    let project = api::<BuildProject>(cluster, farm).create(&theirs, &project).await?;
    // It was used just now. Otherwise nothing wants it, and it is taken down unless the route is quick.
    let used = Patch::Merge(json!({"status": {"lastBuildTime": Timestamp::now(), "replicas": 1, "inflightBuilds": 0}}));
    api::<BuildProject>(cluster, farm).patch_status(KEY, &PatchParams::default(), &used).await?;
    let daemon =
        fill(include_str!("installer/reference-daemon.yaml")).replace("UID", &project.uid().context("no uid")?);
    for document in serde_yaml::Deserializer::from_str(&daemon) {
        let object = Value::deserialize(document)?;
        match object["kind"].as_str() {
            Some("Service") => {
                drop(api::<Service>(cluster, farm).create(&theirs, &serde_json::from_value(object)?).await?);
            }
            Some("PodDisruptionBudget") => {
                drop(
                    api::<PodDisruptionBudget>(cluster, farm).create(&theirs, &serde_json::from_value(object)?).await?,
                );
            }
            _ => drop(api::<StatefulSet>(cluster, farm).create(&theirs, &serde_json::from_value(object)?).await?),
        }
    }
    Ok(())
}
