//! `logs`, `prune`, `stop` and `rm` on a real daemon with a real cache.

use anyhow::{Result, ensure};
use bko_farm_core::discard;
use bko_testkit::installation::{BUILDS, Installation, Route, bko};
use bko_testkit::process;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::Api;

use crate::farm::builds::daemon;

const REPO: &str = "reset";

pub(crate) async fn a_project_is_inspected_reset_stopped_and_removed(farm: &Installation<'_>) -> Result<()> {
    let (route, _) = daemon(farm, REPO).await?;
    let key = route.key.as_str();
    let run = async |verb: &str| process::combined_output(bko(farm.node, &[verb, key, "--cluster"])?).await;
    ensure!(
        !is_cached(farm, &route).await? && is_cached(farm, &route).await?,
        "the first builds are not cold and warm"
    );
    let log = run("logs").await?;
    ensure!(log.contains("running server on"), "{log}");

    let held = farm.hold(&route.endpoint, "during-prune").await?;
    let build = async {
        let is_waiting = |waiting_for: &str| waiting_for.contains("build");
        farm.until(key, "waiting for the build", |project| {
            discard::pending(project).is_some_and(|discard| is_waiting(&discard.waiting_for))
        })
        .await?;
        held.succeeds("prune").await?;
        farm.complete(&route).await
    };
    tokio::try_join!(run("prune"), build)?;

    let (again, _) = daemon(farm, REPO).await?;
    ensure!(!is_cached(farm, &again).await?, "a layer has survived prune");
    farm.complete(&again).await?;
    let stopped = run("stop").await?;
    ensure!(stopped.contains("is stopped"), "{stopped}");

    let claims = Api::<PersistentVolumeClaim>::namespaced(farm.node.client(), BUILDS);
    let claim = format!("cache-buildkitd-{key}-0");
    ensure!(claims.get_opt(&claim).await?.is_some(), "stop has deleted the cache");
    run("rm").await?;
    ensure!(claims.get_opt(&claim).await?.is_none(), "rm has left the cache");
    Ok(())
}

/// Builds the same step each time. A cached step prints nothing.
async fn is_cached(farm: &Installation<'_>, route: &Route) -> Result<bool> {
    let (code, printed) = farm.build(&route.endpoint, "layer", 0)?.ends().await?;
    ensure!(code == Some(0), "{printed}");
    Ok(!printed.contains("begun layer"))
}
