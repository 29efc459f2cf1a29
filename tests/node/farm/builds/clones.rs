//! A project with more builds than its daemon should have.

use anyhow::ensure;
use bko_farm_core::api::{BuildProject, Phase};
use bko_farm_core::clones::{SATURATION, is_retiring};
use bko_testkit::installation::{Installation, Route, Running};
use kube::api::{Patch, PatchParams};
use serde_json::json;

use super::{daemon, lasting, phase, projects, same_pod};
use crate::farm::installed::until;

const REPO: &str = "saturated";

/// 70 builds, and three clones that are then taken away: one idle, one with registered builds, and one
/// with builds that were released too early. Unless tests run in full, most of the first 64 are routes alone.
pub(crate) async fn builds_beyond_64_run_on_clones_and_shrinking_cuts_none(
    farm: &Installation<'_>,
) -> anyhow::Result<()> {
    let mut routes = vec![daemon(farm, REPO).await?];
    let key = routes[0].0.key.clone();
    let clones = [1, 2, 3].map(|number| format!("c{number}{key}"));
    fanout(farm, &key, 2).await?;
    for clone in &clones[..2] {
        farm.until(clone, "warm", |p| phase(p) == Some(Phase::Warm)).await?;
    }
    while routes.len() < 70 {
        routes.push(daemon(farm, REPO).await?);
    }
    let keys: Vec<_> = routes.iter().map(|(route, _)| &route.key).collect();
    let expected = std::iter::repeat_n(&key, SATURATION).chain(clones[..2].iter().cycle().take(6));
    ensure!(keys == expected.collect::<Vec<_>>(), "{keys:?}");

    fanout(farm, &key, 3).await?;
    let mut builds = Vec::new();
    for (number, (route, _)) in routes.iter().enumerate().skip(usize::try_from(lasting(0, 62))?) {
        builds.push(held(farm, route, &format!("many-{number}")).await?);
    }
    farm.until(&clones[2], "warm", |p| phase(p) == Some(Phase::Warm)).await?;
    for (route, _) in &routes {
        if route.key == clones[1] {
            farm.complete(route).await?;
        }
    }
    fanout(farm, &key, 0).await?;
    gone(farm, &clones[2]).await?;
    for clone in &clones[..2] {
        farm.until(clone, "retiring and warm", |p| is_retiring(p) && phase(p) == Some(Phase::Warm)).await?;
    }
    // One route to each of the three daemons.
    for (route, uid) in &routes[SATURATION - 1..SATURATION + 2] {
        same_pod(farm, route, uid).await?;
        farm.step(&route.endpoint, None, "go", "touch /shared/go")?.succeeds("a lower fanout").await?;
    }
    eprintln!("{} real builds ran at once", builds.len());
    for build in builds {
        build.succeeds("a lower fanout").await?;
    }
    for (route, _) in routes {
        farm.complete(&Route { key: key.clone(), ..route }).await?;
    }
    gone(farm, &clones[0]).await?;
    gone(farm, &clones[1]).await
}

/// A build that runs until another on its daemon lets it go.
async fn held(farm: &Installation<'_>, route: &Route, name: &str) -> anyhow::Result<Running> {
    let build = farm.step(&route.endpoint, None, name, "until [ -e /shared/go ]; do sleep 1; done")?;
    build.has_printed(&format!("begun {name}")).await
}

async fn fanout(farm: &Installation<'_>, key: &str, clones: u32) -> anyhow::Result<()> {
    projects(farm).patch(key, &PatchParams::default(), &Patch::Merge(json!({"spec": {"fanout": clones}}))).await?;
    Ok(())
}

async fn gone(farm: &Installation<'_>, key: &str) -> anyhow::Result<()> {
    until(&projects(farm), key, "has gone", |clone: Option<&BuildProject>| clone.is_none()).await.map(drop)
}
