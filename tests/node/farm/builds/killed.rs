//! A daemon that dies.

use std::time::Duration;

use anyhow::{Context, ensure};
use bko_farm_core::api::Phase;
use bko_testkit::installation::{BUILDS, Installation, Route, Running};
use bko_testkit::{Late, in_time, repetitions};
use futures::StreamExt;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::runtime::watcher::watch_object;

use super::{daemon, phase, pod, pod_name, pods, projects, restarts};
use crate::farm::installed::until;

const KILL: [&str; 3] = ["sh", "-c", "kill -9 $(pidof buildkitd)"];

/// This one does cut the build. What matters is that everybody learns of it.
pub(crate) async fn a_killed_daemon_comes_back_warm(farm: &Installation<'_>) -> anyhow::Result<()> {
    let (route, uid) = daemon(farm, "killed").await?;
    farm.begin(&route.endpoint, "first", 0).await?.succeeds("nothing").await?;
    let build = farm.hold(&route.endpoint, "second").await?;
    farm.until(&route.key, "warm", |project| phase(project) == Some(Phase::Warm)).await?;
    let mut phases = watch_object(projects(farm), &route.key)
        .filter_map(|seen| std::future::ready(seen.ok().flatten().as_ref().and_then(phase)))
        .boxed();
    let warm = phases.next().await;
    ensure!(warm == Some(Phase::Warm), "{warm:?}");
    let story = tokio::spawn(async move {
        let mut told = Vec::new();
        while let Some(phase) = phases.next().await {
            if told.last().unwrap_or(&Phase::Warm) != &phase {
                told.push(phase);
            }
            if told.last() == Some(&Phase::Warm) {
                break;
            }
        }
        told
    });
    kill(farm, &route, build).await?;
    // The status follows the pod's latest state, so a controller that is slower than the restart has nothing to tell.
    let mut story = std::pin::pin!(story);
    for round in 0.. {
        let again = farm.route(&serde_json::json!({"repo": "github.com/acme/killed", "arch": "amd64"})).await?;
        farm.complete(&again).await?;
        if tokio::time::timeout(Duration::from_secs(5), &mut story).await.is_ok() {
            break;
        }
        ensure!(round < 5, Late("the status tells of a kill".to_owned()));
        kill(farm, &route, farm.hold(&route.endpoint, &format!("untold-{round}")).await?).await?;
    }
    let now = pod(farm, &route).await?;
    ensure!(now.uid().as_deref() == Some(uid.as_str()), "another pod");
    let (code, printed) = farm.build(&route.endpoint, "first", 0)?.ends().await?;
    ensure!(code == Some(0) && printed.contains("CACHED"), "the cache was lost, exit code {code:?}:\n{printed}");
    for round in 0..repetitions(50) {
        a_build_cut_by_a_kill(farm, &route, round).await.with_context(|| format!("kill {round}"))?;
    }
    farm.complete(&route).await
}

/// Its databases are not synced at every write: it must come back whatever was half-written.
async fn a_build_cut_by_a_kill(farm: &Installation<'_>, route: &Route, round: usize) -> anyhow::Result<()> {
    kill(farm, route, farm.hold(&route.endpoint, &format!("solve-{round}")).await?).await?;
    // A route waits until it serves again.
    let again = farm.route(&serde_json::json!({"repo": "github.com/acme/killed", "arch": "amd64"})).await?;
    let (code, printed) = farm.build(&again.endpoint, &format!("after-{round}"), 0)?.ends().await?;
    ensure!(code == Some(0), "it does not build any more, exit code {code:?}:\n{printed}");
    farm.complete(&again).await
}

/// Kills the daemon. Returns when the client of the held build has failed, and the kubelet has noticed.
async fn kill(farm: &Installation<'_>, route: &Route, build: Running) -> anyhow::Result<()> {
    let before = restarts(&pod(farm, route).await?, "buildkitd");
    farm.node.exec(BUILDS, &pod_name(route), KILL).await?;
    let (code, printed) = in_time("the client ends", build.ends()).await??;
    ensure!(code != Some(0), "the client ended well:\n{printed}");
    let restarted = |pod: Option<&Pod>| pod.is_some_and(|pod| restarts(pod, "buildkitd") > before);
    until(&pods(farm), &pod_name(route), "is restarted", restarted).await.map(drop)
}
