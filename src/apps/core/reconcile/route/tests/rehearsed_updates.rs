//! Which updates of images wait for a rehearsal.

use serde_json::{Value, json};

use super::World;
use super::rehearsals::{end, rehearsal};
use crate::update_point::{Pin, UpdatePoint};

/// v1 is live, and its process `db` has these volumes.
fn running(volumes: &Value) -> World {
    let db = json!({"image": "hub.example/db:1", "volumes": volumes});
    let mut world = World::running(json!({"processes": {"web": {}, "db": db}, "volumes": {"data": {"size": "1Gi"}}}));
    (world.settings.config.backup.url, world.settings.config.network_policy) = ("s3://backups".into(), true);
    world.run();
    world
}

fn with_volume() -> World {
    running(&json!([{"name": "data", "path": "/data"}]))
}

fn update(world: &mut World, backs_up: bool, skips_rehearsal: bool) {
    let pin = Pin { image: "hub.example/db:1".into(), digest: format!("sha256:{}", "7".repeat(64)) };
    let processes = [("db".to_owned(), pin)].into();
    let point = UpdatePoint { before: 1, processes, backs_up, skips_rehearsal, ..UpdatePoint::default() };
    point.request(&mut world.observed.app);
    world.run();
    assert_eq!(world.status().latest_release, Some(2));
}

fn reason(world: &World) -> &str {
    &world.status().conditions[0].reason
}

#[test]
fn a_held_update_changes_no_process_and_a_config_var_does_not_release_it() {
    let mut world = with_volume();
    let before = world.object("Deployment", "shop-db")["spec"].take();
    update(&mut world, true, false);
    assert!(reason(&world) == "Rehearsing" && rehearsal(&world, 1).spec.update);
    end(&mut world, 1, "Held");
    assert_eq!(reason(&world), "WaitingForAcceptance");
    world.configure("A", Some("1"));
    assert!(reason(&world) == "Rehearsing" && rehearsal(&world, 2).spec.update, "{:?}", world.status());
    assert_eq!(world.object("Deployment", "shop-db")["spec"], before);
}

#[test]
fn an_update_is_not_rehearsed_without_data_backups_or_isolation_or_on_request() {
    let mut unisolated = with_volume();
    unisolated.settings.config.network_policy = false;
    let mut without_location = with_volume();
    without_location.settings.config.backup.url.clear();
    for (mut world, backs_up, skips_rehearsal) in [
        (running(&json!([])), true, false),
        (unisolated, true, false),
        (without_location, true, false),
        (with_volume(), false, false),
        (with_volume(), true, true),
    ] {
        update(&mut world, backs_up, skips_rehearsal);
        assert!(world.rehearsals.is_empty(), "{:?}", world.status());
    }
}
