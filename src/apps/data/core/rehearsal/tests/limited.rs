//! The rehearsals of a deployer's releases.

use bko_apps_core::api::RehearsalPhase::{Failed, Held};
use bko_apps_core::api::RehearsalStep;
use serde_json::json;

use super::world::{World, read};
use crate::rehearsal_report;

fn limited() -> World {
    let mut world = World::new();
    world.rehearsal.spec.limited = true;
    world.rehearsal.metadata.creation_timestamp = read(&json!(world.now));
    world
}

fn object(world: &mut World) {
    world.rehearsal.spec.objections = read(&json!([{"reason": "NoRestorePoint", "message": "backups are off"}]));
}

#[test]
fn it_copies_only_a_new_dump_and_is_held_without_one() {
    let after = |phase: &str| {
        let mut world = limited();
        world.settle();
        let backup = json!({"name": "b", "phase": phase, "request": world.asked[0], "endedAt": world.now});
        world.observed.databases[0].status.as_mut().unwrap().backups = vec![read(&backup)];
        world.settle();
        world
    };
    assert_eq!(after("Proved").status().step, Some(RehearsalStep::Restore));
    let world = after("Failed");
    assert_eq!((world.verdict().0, world.verdict().1), (Held, "NoCopy".into()));
}

#[test]
fn a_cluster_that_cannot_isolate_it_holds_the_release_and_offers_no_flag() {
    let mut world = limited();
    world.config.network_policy = false;
    world.settle();
    assert_eq!((world.verdict().0, world.verdict().1, world.status().hint), (Held, "NotIsolated".into(), None));
}

#[test]
fn a_release_that_cannot_be_tried_is_held_without_a_turn_or_a_pod() {
    let mut world = limited();
    object(&mut world);
    world.config.backup.url.clear();
    world.observed.has_turn = false;
    world.settle();
    assert_eq!((world.verdict(), world.made.len()), ((Held, "NoRestorePoint".into(), "backups are off"), 0));
    assert!(rehearsal_report::text(&world.rehearsal).contains("it was not tried on a copy"));
}

#[test]
fn a_known_objection_holds_a_release_that_passes_and_does_not_save_one_that_fails() {
    let mut passing = World::checking();
    passing.rehearsal.spec.limited = true;
    object(&mut passing);
    passing.run("r3-new-web", true);
    passing.run("r3-live-web", true);
    passing.wait(7);
    passing.end("r3-live-release", 0);
    assert_eq!(passing.verdict(), (Held, "NoRestorePoint".into(), "backups are off"));

    let mut failing = World::migrating();
    (failing.rehearsal.spec.limited, failing.findings) = (true, Some(json!({"millis": 1234})));
    object(&mut failing);
    failing.end("r3-command", 1);
    assert_eq!((failing.verdict().0, failing.verdict().1), (Failed, "ReleaseCommandFailed".into()));
}
