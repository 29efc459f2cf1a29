//! Builds and releases that a person ends, by `app cancel` or by the next deploy.

use bko_apps_core::api::{BuildPhase, Release, ReleasePhase};
use bko_simulation::{Kind, require};

use super::{begin, is_migrating, running, until};
use crate::apps::registry::Flavour::*;
use crate::apps::user::Request::*;
use crate::apps::world::{Project, World};

async fn hang(world: &World) {
    world.ask(0, &Source(Hangs));
    until(world, "a build", |shop| shop.pods.iter().any(|pod| pod.is_build() && pod.env.is_some())).await;
}

/// Whether the first build has ended for this reason, and so not by its timeout.
fn has_ended(shop: &Project, reason: &str) -> bool {
    let status = shop.builds().next().and_then(|build| build.status.as_ref());
    status.is_some_and(|status| status.phase == Some(BuildPhase::Superseded) && status.conditions[0].reason == reason)
}

pub(super) async fn hanging_build(world: &World) {
    begin(world);
    hang(world).await;
    world.ask(0, &Source(Plain));
    until(world, "v1", |shop| shop.status().live_release == Some(1) && has_ended(shop, "Superseded")).await;
}

pub(super) async fn cancelled_build(world: &World) {
    running(world, Plain).await;
    hang(world).await;
    world.ask(0, &Cancel);
    until(world, "the end of its Job", |shop| shop.objects.list(Kind::Job).next().is_none()).await;
    world.rest().await;
    require(has_ended(&world.state().projects[0], "Cancelled"), "the build is not cancelled");
    world.expect(0, "Cancelled", 1);
    world.settle(&Source(Plain)).await;
    world.expect(0, "Running", 2);
}

async fn is_cancelled(world: &World) {
    world.rest().await;
    world.expect(0, "Cancelled", 1);
    let release = world.state().projects[0].objects.all::<Release>(Kind::Release).last().cloned().unwrap_or_default();
    let is_told = release.status.iter().flat_map(|status| &status.conditions).any(|ready| ready.reason == "Cancelled");
    require(is_told && release.phase() == ReleasePhase::Superseded, "v2 is not cancelled");
}

/// All returns, although the App would hold a failed rollout. Meanwhile the old instance counts as ready.
pub(super) async fn cancelled_rollout(world: &World) {
    running(world, Plain).await;
    world.ask(0, &Hold);
    world.ask(0, &Image(NeverReady));
    let mut counts = Vec::new();
    until(world, "a new instance", |shop| {
        let status = shop.status();
        counts.extend(status.processes.get("web").map(|web| (status.target_release, web.ready, web.updated)));
        let is_worker = |pod: &crate::apps::kubelet::Pod| pod.env.is_some() && pod.owner.name() == "shop-worker";
        shop.pods.iter().any(is_worker)
    })
    .await;
    counts.dedup();
    require(counts == [(Some(1), 1, 1), (Some(2), 1, 0)], format_args!("the counts jump: {counts:?}"));
    world.ask(0, &Cancel);
    is_cancelled(world).await;
}

/// The release command is stopped, and nothing rolls.
pub(super) async fn cancelled_command(world: &World) {
    running(world, Good).await;
    world.ask(0, &Restart);
    until(world, "a release command", is_migrating).await;
    // It would run until its deadline.
    world.state().projects[0].pods.iter_mut().for_each(|pod| pod.due = None);
    world.ask(0, &Cancel);
    until(world, "the end of the command", |shop| !is_migrating(shop)).await;
    is_cancelled(world).await;
}
