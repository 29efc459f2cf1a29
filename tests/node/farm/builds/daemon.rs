//! What happens to the daemon, its pod and its project.

use std::time::Duration;

use anyhow::{Context, ensure};
use bko_farm_core::build::ROLL_HELD_SINCE;
use bko_testkit::eventually;
use bko_testkit::installation::{BUILDS, Installation, OPERATOR, Route};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{Event, PersistentVolumeClaim, Pod};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::api::{DeleteParams, EvictParams, ListParams, Patch, PatchParams};
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::runtime::wait::conditions;
use kube::{Api, Client, Config, ResourceExt};
use serde_json::json;

use super::servers::own_pods;
use super::{daemon, lasting, pod, pod_name, pods, projects, same_pod};
use crate::farm::installed::until;

/// Waits until the controller wanted the daemon at zero, asked it, and left it for its build.
async fn is_spared(farm: &Installation<'_>, route: &Route) -> anyhow::Result<()> {
    eventually("the scale-down is put off", async || {
        farm.without_wake(&route.key).await?;
        let server = own_pods(farm, "buildd").await?.pop().context("no server")?;
        let log = farm.node.logs(OPERATOR, &server).await?;
        let lines: Vec<_> = log.lines().filter(|line| line.contains(&route.key)).collect();
        ensure!(lines.iter().any(|line| line.contains("unregistered builds are running")), "{lines:#?}");
        Ok(())
    })
    .await
}

/// Waits until the kubelet has begun to end a pod, and then for `seconds`.
async fn has_been_ending(farm: &Installation<'_>, uid: &str, seconds: u32) -> anyhow::Result<()> {
    let events = Api::<Event>::namespaced(farm.node.client(), BUILDS);
    let killing = ListParams::default().fields(&format!("involvedObject.uid={uid},reason=Killing"));
    eventually("the kubelet ends the pod", async || events.list(&killing).await?.items.pop().context("no Event"))
        .await?;
    tokio::time::sleep(Duration::from_secs(seconds.into())).await;
    Ok(())
}

/// Also: the idle timeout is reached meanwhile.
pub(crate) async fn an_entry_that_is_deleted_by_hand(farm: &Installation<'_>) -> anyhow::Result<()> {
    let (route, uid) = daemon(farm, "forgotten").await?;
    let build = farm.hold(&route.endpoint, "forgotten").await?;
    let nothing = Patch::Merge(json!({"status": {"inflight": [], "inflightBuilds": 0}}));
    projects(farm).patch_status(&route.key, &PatchParams::default(), &nothing).await?;
    is_spared(farm, &route).await?;
    build.succeeds("an entry deleted by hand, and the idle timeout").await?;
    same_pod(farm, &route, &uid).await?;
    farm.goes_idle(&route.key).await
}

pub(crate) async fn an_unregistered_build_through_the_gateway(farm: &Installation<'_>) -> anyhow::Result<()> {
    let (route, uid) = daemon(farm, "through").await?;
    let build = farm.hold(&route.endpoint, "through").await?;
    // Released only now: the daemon might go before a slow client has dialled it.
    farm.complete(&route).await?;
    is_spared(farm, &route).await?;
    build.succeeds("the idle timeout, unregistered").await?;
    same_pod(farm, &route, &uid).await?;
    farm.goes_idle(&route.key).await
}

/// No gateway sees this one.
pub(crate) async fn an_unregistered_build_past_the_gateway(farm: &Installation<'_>) -> anyhow::Result<()> {
    let (route, uid) = daemon(farm, "past").await?;
    let address = farm.direct(BUILDS, &format!("buildkitd-{}", route.key)).await?;
    let build = farm.hold_direct(&address, "past").await?;
    // Released only now: the daemon might go before a slow client has dialled it.
    farm.complete(&route).await?;
    is_spared(farm, &route).await?;
    build.succeeds("the idle timeout, unregistered, past the gateway").await?;
    same_pod(farm, &route, &uid).await?;
    farm.goes_idle(&route.key).await
}

/// A node that is drained, a pod deleted by hand: SIGTERM, and the grace runs.
/// The build outlasts Kubernetes' default grace of 30 s, and in a soak the 120 s that the reference gives.
pub(crate) async fn the_end_of_its_pod(farm: &Installation<'_>) -> anyhow::Result<()> {
    let (route, uid) = daemon(farm, "ending").await?;
    let build = farm.hold(&route.endpoint, "ending").await?;
    pods(farm).delete(&pod_name(&route), &DeleteParams::default()).await?;
    has_been_ending(farm, &uid, lasting(150, 35)).await?;
    build.succeeds("the deletion of its pod").await?;
    let successor = |pod: Option<&Pod>| pod.is_some_and(|pod| pod.uid().as_deref() != Some(uid.as_str()));
    until(&pods(farm), &pod_name(&route), "has a successor", successor).await?;
    farm.complete(&route).await
}

pub(crate) async fn the_deletion_of_its_project(farm: &Installation<'_>) -> anyhow::Result<()> {
    let (route, uid) = daemon(farm, "deleted").await?;
    let build = farm.hold(&route.endpoint, "deleted").await?;
    projects(farm).delete(&route.key, &DeleteParams::default()).await?;
    has_been_ending(farm, &uid, 10).await?;
    build.succeeds("the deletion of its project").await?;
    until(&pods(farm), &pod_name(&route), "has gone", conditions::is_deleted(&uid)).await?;
    ensure!(projects(farm).get_opt(&route.key).await?.is_none(), "the project is still there");
    let claim = format!("cache-{}", pod_name(&route));
    Api::<PersistentVolumeClaim>::namespaced(farm.node.client(), BUILDS).get(&claim).await.context("its cache")?;
    Ok(())
}

/// Refused while it builds, so that a drain waits; granted after.
pub(crate) async fn an_eviction_of_its_pod(farm: &Installation<'_>) -> anyhow::Result<()> {
    let (route, uid) = daemon(farm, "evicted").await?;
    let build = farm.hold(&route.endpoint, "evicted").await?;
    // A refusal by a budget looks like throttling: the client would try again.
    let kubeconfig = Kubeconfig::read_from(farm.node.kubeconfig())?;
    let mut config = Config::from_custom_kubeconfig(kubeconfig, &KubeConfigOptions::default()).await?;
    config.default_retry = false;
    let pods = Api::<Pod>::namespaced(Client::try_from(config)?, BUILDS);
    let name = pod_name(&route);
    for _ in 0..5 {
        let refused = pods.evict(&name, &EvictParams::default()).await.err().context("evicted under a build")?;
        ensure!(matches!(&refused, kube::Error::Api(status) if status.code == 429), "{refused}");
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    build.succeeds("an eviction").await?;
    same_pod(farm, &route, &uid).await?;
    // The pod must not go by itself before it is evicted.
    let idle = |seconds: i32| Patch::Merge(json!({"spec": {"idleTimeoutSec": seconds}}));
    let usual = projects(farm).get(&route.key).await?.spec.idle_timeout_sec;
    projects(farm).patch(&route.key, &PatchParams::default(), &idle(3600)).await?;
    farm.complete(&route).await?;
    let budget = Api::<PodDisruptionBudget>::namespaced(farm.node.client(), BUILDS);
    let gone = |budget: Option<&PodDisruptionBudget>| budget.is_none();
    until(&budget, &format!("buildkitd-{}", route.key), "has no budget", gone).await?;
    pods.evict(&name, &EvictParams::default()).await.context("an idle daemon was not evicted")?;
    projects(farm).patch(&route.key, &PatchParams::default(), &idle(usual)).await?;
    Ok(())
}

/// What is asked for now is not what runs: that waits for the build.
pub(crate) async fn a_changed_template(farm: &Installation<'_>) -> anyhow::Result<()> {
    let (route, uid) = daemon(farm, "changed").await?;
    let build = farm.hold(&route.endpoint, "changed").await?;
    let change = Patch::Merge(json!({"spec": {"resources": {"requests": {"cpu": "40m"}}}}));
    projects(farm).patch(&route.key, &PatchParams::default(), &change).await?;
    let sets = Api::<StatefulSet>::namespaced(farm.node.client(), BUILDS);
    let held = |set: Option<&StatefulSet>| set.is_some_and(|set| set.annotations().contains_key(ROLL_HELD_SINCE));
    until(&sets, &format!("buildkitd-{}", route.key), "has its roll held", held).await?;
    build.succeeds("a changed template").await?;
    same_pod(farm, &route, &uid).await?;
    farm.complete(&route).await?;
    // It is the next pod that has the new template.
    let other = |pod: Option<&Pod>| pod.is_none_or(|pod| pod.uid().as_deref() != Some(uid.as_str()));
    until(&pods(farm), &pod_name(&route), "has gone", other).await?;
    let (route, _) = daemon(farm, "changed").await?;
    let now = pod(farm, &route).await?;
    ensure!(requested_cpu(&now) == Some("40m"), "{:?}", requested_cpu(&now));
    farm.complete(&route).await
}

fn requested_cpu(pod: &Pod) -> Option<&str> {
    let container = pod.spec.as_ref()?.containers.iter().find(|container| container.name == "buildkitd")?;
    Some(container.resources.as_ref()?.requests.as_ref()?.get("cpu")?.0.as_str())
}
