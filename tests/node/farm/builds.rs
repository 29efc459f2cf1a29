//! Nothing takes a daemon away from a running build: real builds, with a step
//! that is held, while everything that can happen to a daemon happens.

mod adoption;
pub(crate) mod clones;
pub(crate) mod daemon;
pub(crate) mod killed;
pub(crate) mod leader;
pub(crate) mod limits;
mod recycling;
pub(crate) mod releases;
pub(crate) mod servers;
pub(crate) mod upgrades;

use std::sync::Arc;

use anyhow::{Context, ensure};
use bko_farm_core::api::{BuildProject, Phase};
use bko_testkit::installation::{BUILDS, Installation, Route};
use bko_testkit::{Node, repetitions};
use k8s_openapi::api::core::v1::Pod;
use kube::{Api, ResourceExt};
use serde_json::json;

use crate::farm::installed;

pub(crate) async fn daemons_are_recycled_between_builds(node: Arc<Node>) -> anyhow::Result<()> {
    let farm =
        installed::changed(&node, &["--set=daemon.maxIdleMemory=1Mi", "--set=daemon.memorySettleSeconds=3"]).await?;
    recycling::for_certificates_and_memory(&farm).await
}

pub(crate) async fn a_release_of_helm_is_taken_over_under_a_build(node: Arc<Node>) -> anyhow::Result<()> {
    adoption::of_a_release(&node, "helm4").await
}

/// Each major of Helm manages its fields in a way of its own.
pub(crate) async fn a_release_of_helm_3_is_taken_over_under_a_build(node: Arc<Node>) -> anyhow::Result<()> {
    adoption::of_a_release(&node, "helm3").await
}

/// Seconds that something lasts when tests run in full, and when they do not.
pub(crate) fn lasting(full: u32, short: u32) -> u32 {
    if repetitions(10) == 10 { full } else { short }
}

/// A project, and the uid of the pod that serves it. That pod is ready, which a route does not always wait for.
pub(crate) async fn daemon(farm: &Installation<'_>, repo: &str) -> anyhow::Result<(Route, String)> {
    let route = farm.route(&json!({"repo": format!("github.com/acme/{repo}"), "arch": "amd64"})).await?;
    let ready = installed::until(&pods(farm), &pod_name(&route), "is ready", is_ready).await?;
    let uid = ready.and_then(|pod| pod.uid()).context("no uid")?;
    Ok((route, uid))
}

async fn pod(farm: &Installation<'_>, route: &Route) -> anyhow::Result<Pod> {
    Ok(pods(farm).get(&pod_name(route)).await?)
}

pub(crate) fn pods(farm: &Installation<'_>) -> Api<Pod> {
    Api::namespaced(farm.node.client(), BUILDS)
}

pub(crate) fn pod_name(route: &Route) -> String {
    format!("buildkitd-{}-0", route.key)
}

pub(crate) fn projects(farm: &Installation<'_>) -> Api<BuildProject> {
    Api::namespaced(farm.node.client(), BUILDS)
}

async fn same_pod(farm: &Installation<'_>, route: &Route, uid: &str) -> anyhow::Result<()> {
    let now = pod(farm, route).await?;
    ensure!(now.uid().as_deref() == Some(uid), "it has another pod");
    let restarts = now.status.and_then(|status| status.container_statuses).unwrap_or_default();
    ensure!(restarts.iter().all(|container| container.restart_count == 0), "its container was restarted");
    Ok(())
}

pub(crate) fn phase(project: &BuildProject) -> Option<Phase> {
    project.status.as_ref().and_then(|status| status.phase)
}

/// Whether a pod is there, and ready.
pub(crate) fn is_ready(pod: Option<&Pod>) -> bool {
    let status = pod.and_then(|pod| pod.status.as_ref());
    status.iter().flat_map(|s| s.conditions.iter().flatten()).any(|c| c.type_ == "Ready" && c.status == "True")
}

/// How often a container of a pod was started again.
fn restarts(pod: &Pod, container: &str) -> i32 {
    let statuses = pod.status.iter().flat_map(|status| status.container_statuses.iter().flatten());
    statuses.filter(|status| status.name == container).map(|status| status.restart_count).sum()
}
