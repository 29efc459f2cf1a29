//! Builds and releases that a person ends, by `app cancel` or by the next deploy.

use bko_apps_core::api::{Build, BuildPhase, Release, ReleasePhase};

use super::{is_migrating, reach, running, settle};
use crate::registry::Flavour::*;
use crate::user::Request::*;
use crate::world::World;

fn hang(world: &mut World) {
    world.ask(0, &Source(Hangs));
    reach(world, "a build", |world| world.projects[0].pods.iter().any(|pod| pod.is_build() && pod.env.is_some()));
}

/// Whether the first build has ended for this reason, and so not by its timeout.
fn has_ended(world: &World, reason: &str) -> bool {
    let status = world.projects[0].store.all::<Build>("Build").next().and_then(|build| build.status.as_ref());
    status.is_some_and(|status| status.phase == Some(BuildPhase::Superseded) && status.conditions[0].reason == reason)
}

pub(super) fn hanging_build(world: &mut World) {
    world.create("shop", 1);
    hang(world);
    world.ask(0, &Source(Plain));
    reach(world, "v1", |world| world.projects[0].status().live_release == Some(1) && has_ended(world, "Superseded"));
}

pub(super) fn build(world: &mut World) {
    running(world, Plain);
    hang(world);
    world.ask(0, &Cancel);
    reach(world, "the end of its Job", |world| world.projects[0].store.list("Job").next().is_none());
    world.rest();
    world.ensure(0, has_ended(world, "Cancelled"), || "the build is not cancelled".into());
    world.expect(0, "Cancelled", 1);
    settle(world, &Source(Plain));
    world.expect(0, "Running", 2);
}

fn is_cancelled(world: &mut World) {
    world.rest();
    world.expect(0, "Cancelled", 1);
    let release = world.projects[0].store.all::<Release>("Release").last().cloned().unwrap_or_default();
    let is_told = release.status.iter().flat_map(|status| &status.conditions).any(|ready| ready.reason == "Cancelled");
    world.ensure(0, is_told && release.phase() == ReleasePhase::Superseded, || "v2 is not cancelled".into());
}

/// All returns, although the App would hold a failed rollout. Meanwhile the old instance counts as ready.
pub(super) fn rollout(world: &mut World) {
    running(world, Plain);
    world.ask(0, &Hold);
    world.ask(0, &Image(NeverReady));
    let mut counts = Vec::new();
    reach(world, "a new instance", |world| {
        let status = world.projects[0].status();
        counts.extend(status.processes.get("web").map(|web| (status.target_release, web.ready, web.updated)));
        let is_worker = |pod: &crate::kubelet::Pod| pod.env.is_some() && pod.owner.name() == "shop-worker";
        world.projects[0].pods.iter().any(is_worker)
    });
    counts.dedup();
    world.ensure(0, counts == [(Some(1), 1, 1), (Some(2), 1, 0)], || format!("the counts jump: {counts:?}"));
    world.ask(0, &Cancel);
    is_cancelled(world);
}

/// The release command is stopped, and nothing rolls.
pub(super) fn command(world: &mut World) {
    running(world, Good);
    world.ask(0, &Restart);
    reach(world, "a release command", is_migrating);
    // It would run until its deadline.
    world.projects[0].pods.iter_mut().for_each(|pod| pod.due = None);
    world.ask(0, &Cancel);
    reach(world, "the end of the command", |world| !is_migrating(world));
    is_cancelled(world);
}
