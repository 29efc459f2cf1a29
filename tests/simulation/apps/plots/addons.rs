//! Histories in which the controller of add-ons runs too.

use bko_apps_data_core::names;
use bko_simulation::{Cluster as _, Hold, Kind, percent, pick, require, trap};
use serde_json::{Value, json};

use super::{begin, config, until, until_live};
use crate::apps::addons::{DATABASE, QUEUE, SLOTS, Slot};
use crate::apps::registry::Flavour::{Good, Plain, WorkerCrashes};
use crate::apps::user::Request::{Attach, Detach, Image, Rollback, Source};
use crate::apps::user::USER;
use crate::apps::world::World;

async fn provide(world: &World, slot: Slot) {
    world.create_addon(0, slot);
    until(world, "a ready add-on", |shop| shop.is_ready(slot)).await;
}

async fn until_gone(world: &World, slot: Slot) {
    until(world, "the end of an add-on", |shop| shop.addon(slot).is_none()).await;
}

fn claim(world: &World, slot: Slot) -> Option<String> {
    world.state().projects[0].claim(slot).map(|claim| claim.uid().to_owned())
}

/// Only a release whose command has yet to run still binds a deleted database.
pub(super) async fn held_addon(world: &World) {
    world.enable_addons();
    begin(world);
    world.ask(0, &Image(Good));
    provide(world, DATABASE).await;
    until_live(world, 1).await;
    world.fill_quota(0, true);
    world.ask(0, &Attach(DATABASE));
    until(world, "a release command", |shop| shop.status().started_release == Some(2)).await;
    // The release of the detachment waits for this build, and so does not cancel v2.
    world.ask(0, &Source(Plain));
    world.ask(0, &Detach(DATABASE));
    world.delete_addon(0, DATABASE, true);
    world.wait(10).await;
    world.fill_quota(0, false);
    until_gone(world, DATABASE).await;
    require(claim(world, DATABASE).is_none(), "data stays that was given up");
}

/// The next one of its name finds the data again.
pub(super) async fn kept_data(world: &World) {
    world.enable_addons();
    begin(world);
    provide(world, QUEUE).await;
    let first = claim(world, QUEUE);
    world.delete_addon(0, QUEUE, false);
    until_gone(world, QUEUE).await;
    provide(world, QUEUE).await;
    require(first.is_some() && claim(world, QUEUE) == first, "kept data is not found again");
}

/// A pass has read a deleted add-on, and reads its project only when the next one of that name is there.
pub(super) async fn late_removal(world: &World) {
    world.enable_addons();
    begin(world);
    provide(world, QUEUE).await;
    world.wait(10).await;
    let held = trap(|call| call.is("GET", Kind::StatefulSet) && !call.name.is_empty(), Hold::Request);
    world.delete_addon(0, QUEUE, true);
    let held = held.await;
    world.leader();
    until_gone(world, QUEUE).await;
    provide(world, QUEUE).await;
    held.arrive().await;
}

/// A ready add-on is not polled, so only watches can tell what it has lost.
pub(super) async fn lost_parts(world: &World) {
    world.enable_addons();
    begin(world);
    provide(world, QUEUE).await;
    world.wait(40).await;
    world.remove(0, Kind::Service, |_| true);
    until(world, "a new Service", |shop| shop.objects.list(Kind::Service).count() == 1).await;
    world.wait(40).await;
    let name = names::redis_secret("queue");
    let whole = world.state().projects[0].objects.get(Kind::Secret, &name).unwrap();
    let mut broken = Value::clone(&whole.value);
    broken["data"] = json!({"password": whole.value["data"]["password"]});
    world.put(USER, Kind::Secret, broken);
    until(world, "a mended Secret", |shop| {
        shop.objects.get(Kind::Secret, &name).is_some_and(|secret| secret.value["data"] == whole.value["data"])
    })
    .await;
}

/// Random requests under faults, and then rest.
pub(super) async fn addon_storm(world: &World) {
    world.enable_addons();
    begin(world);
    world.begin_faults();
    world.ask(0, &Image(Good));
    for _ in 0..30 {
        let slot = pick(&SLOTS);
        let (exists, is_kept, is_attached) = {
            let shop = &world.state().projects[0];
            (shop.addon(slot).is_some(), shop.keeps(slot), shop.app().spec.bindings.contains(&slot.binding()))
        };
        match fastrand::u8(..10) {
            _ if !exists => world.create_addon(0, slot),
            0..3 if is_kept => world.delete_addon(0, slot, percent(50)),
            0..8 if is_attached => world.ask(0, &Detach(slot)),
            0..8 if is_kept => world.ask(0, &Attach(slot)),
            0..8 => {}
            _ => {
                let value = world.state().fresh().to_string();
                world.ask(0, &pick(&[Rollback(None), Image(Plain), Image(WorkerCrashes), config("A", &value)]));
            }
        }
        world.wait(pick(&[0, 2, 8, 20, 40])).await;
    }
    world.rest().await;
    // Whatever has happened, a person can get rid of them.
    for slot in SLOTS {
        world.ask(0, &Detach(slot));
        world.delete_addon(0, slot, false);
    }
    world.ask(0, &Image(Plain));
    for slot in SLOTS {
        until_gone(world, slot).await;
    }
}
