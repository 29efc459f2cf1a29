//! Histories behind the edge: sleep, rollouts, the sign-in, and whose a host is.

use bko_apps_core::edge::SleepState::{self, Asleep, Drowsy};
use bko_apps_core::edge::proof_name;
use bko_simulation::{Kind, percent, pick, require};

use crate::apps::registry::Flavour::Plain;
use crate::apps::user::Request::{Config, Domains, Image, Restart, Scale, SignIn, Sleep};
use crate::apps::world::World;

/// Several times as long as an idle app needs to fall asleep.
const LONG: i64 = 800;

/// One project whose v1 is live, and one controller. No fault uses up the time of a rollout.
async fn served(world: &World) {
    world.install_edge();
    world.leader();
    world.create("shop", "1h");
    world.settle(&Image(Plain)).await;
    world.expect(0, "Running", 1);
}

async fn until(world: &World, wanted: SleepState) {
    let is_reached = world.within(LONG, |state| state.sleep(0) == Some(wanted)).await;
    require(is_reached, format_args!("the plot never gets to {wanted:?}"));
}

/// Requests come through both pods, and for a while no instance can start. Then releases wake the app.
pub(super) async fn waking(world: &World) {
    served(world).await;
    world.settle(&Sleep).await;
    world.expect(0, "Sleeping", 1);
    world.fill_quota(0, true);
    for pod in [0, 1, 0] {
        world.visit(0, pod);
        world.wait(20).await;
    }
    world.rest().await;
    world.expect(0, "Sleeping", 1);
    world.settle(&Restart).await;
    world.expect(0, "Sleeping", 2);
    world.settle(&Config("MODE", "crash".into())).await;
    world.expect(0, "CrashLoop", 2);
}

/// All requests come through one pod. Then there are none, but that pod cannot be read.
pub(super) async fn busy_app(world: &World) {
    served(world).await;
    world.ask(0, &Sleep);
    for _ in 0..LONG / 8 {
        world.visit(0, 1);
        require(!world.within(8, |state| state.sleep(0).is_some()).await, "an app with requests gets the check");
    }
    world.state().edge.pods[1].is_mute = true;
    require(!world.within(LONG, |state| state.sleep(0).is_some()).await, "a mute pod counts as idle");
    world.state().edge.pods[1].is_mute = false;
    world.rest().await;
}

/// One pod loads nothing while the app is drowsy, and then a request comes through the other.
pub(super) async fn slow_edge(world: &World) {
    served(world).await;
    world.state().edge.pods[1].lag = 3 * LONG;
    world.ask(0, &Sleep);
    until(world, Drowsy).await;
    world.wait(LONG).await;
    world.state().edge.pods[1].lag = 1;
    world.visit(0, 0);
    // That request may still run.
    require(!world.within(60, |state| state.sleep(0) == Some(Asleep)).await, "an app sleeps right after a request");
    world.rest().await;
}

/// A deposed controller scales `web` to zero when its successor has taken the check off again.
pub(super) async fn late_sleep(world: &World) {
    served(world).await;
    world.ask(0, &Sleep);
    until(world, Drowsy).await;
    world.freeze("PUT", Kind::Deployment, || {}).await;
    world.visit(0, 0);
    let is_awake = world.within(LONG, |state| state.sleep(0).is_none()).await;
    require(is_awake, "the plot never gets to the end of the sleep");
    world.wait(4).await;
    world.rest().await;
}

/// Requests, releases and new controllers come at any stage of a sleep, under all faults.
pub(super) async fn restless_sleep(world: &World) {
    served(world).await;
    world.ask(0, &Sleep);
    world.begin_faults();
    for stage in [Drowsy, Asleep, Asleep].into_iter().cycle().take(12) {
        world.within(LONG, |state| state.sleep(0) == Some(stage)).await;
        world.wait(pick(&[0, 0, 1, 4, 60])).await;
        if percent(25) {
            world.ask(0, &Restart);
        }
        world.visit(0, pick(&[0, 1]));
        if percent(25) {
            world.crash_leaders();
            world.wait(pick(&[0, 8])).await;
            world.leader();
        }
    }
    world.rest().await;
}

/// Instances end in a rollout, and in a scaling of which no release tells.
pub(super) async fn kept_connections(world: &World) {
    served(world).await;
    for request in [Scale(3), Restart, Scale(1)] {
        world.settle(&request).await;
    }
}

/// The app asks for a sign-in while two controllers roll it out, under all faults. No late one takes that back.
pub(super) async fn closing(world: &World) {
    served(world).await;
    world.leader();
    world.begin_faults();
    for access in ["identified", "authenticated"] {
        world.ask(0, &Restart);
        world.wait(pick(&[0, 0, 1, 4])).await;
        world.ask(0, &SignIn(access));
        if world.within(LONG, |state| state.has_its_access(0)).await {
            require(!world.within(60, |state| !state.has_its_access(0)).await, "a closed app is opened again");
        }
    }
    world.rest().await;
}

/// DNS proves a host for two projects, which ask at once, and of two controllers.
pub(super) async fn contested_host(world: &World) {
    const HOST: &str = "www.shop.example";
    served(world).await;
    world.create("blog", "1h");
    world.ask(1, &Image(Plain));
    world.rest().await;
    world.state().edge.texts = ["shop", "blog"].map(|name| (proof_name(HOST), name.to_owned())).into();
    world.leader();
    world.begin_faults();
    (0..2).for_each(|at| world.ask(at, &Domains(&[HOST])));
    world.wait(100).await;
    world.rest().await;
    let before = world.state().servers_of(HOST);
    world.ask(usize::from(before == ["blog"]), &Domains(&[]));
    world.rest().await;
    let after = world.state().servers_of(HOST);
    let has_moved = before.len() == 1 && after.len() == 1 && before != after;
    require(has_moved, format_args!("a host does not move: {before:?}, and then {after:?}"));
}
