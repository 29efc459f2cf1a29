//! An app that a restore holds, and one in a restore drill.

use std::time::Duration;

use kube_core::ResourceExt as _;
use serde_json::json;

use super::{World, image};
use crate::api::{Restored, annotation};
use crate::bindings::{Addon, AddonKind};

fn held() -> World {
    let mut world = World::running(json!({}));
    world.observed.objects.clear();
    world.observed.app.status.as_mut().unwrap().restored = Some(Restored::default());
    world.observed.app.annotations_mut().insert(annotation::UNKNOWN_DATA.into(), "database db2".into());
    world.settle();
    world
}

fn start(world: &mut World) {
    let annotations = world.observed.app.annotations_mut();
    annotations.remove(annotation::UNKNOWN_DATA);
    annotations.insert(annotation::HELD_RELEASE.into(), "1".into());
    world.settle();
}

#[test]
fn an_app_with_unknown_data_waits_for_a_person() {
    let mut world = held();
    assert!(world.object("Deployment", "shop-web").is_null());
    assert_eq!(world.conditions()[0], "Ready False UnknownData");
    assert!(world.status().hint.as_ref().unwrap().contains("cluster recover start shop"));
    start(&mut world);
    assert_eq!(world.replicas(), 1);
}

#[test]
fn an_app_looks_at_its_restoring_database_every_second() {
    let mut world = held();
    let database = json!({"metadata": {"name": "db"}, "status": {"phase": "Restoring"}});
    world.addons.insert(AddonKind::Postgres, vec![Addon::try_from(database).unwrap()]);
    start(&mut world);
    assert_eq!(world.conditions()[0], "Ready False WaitingForAddon");
    assert_eq!(world.plan().again, Some(Duration::from_secs(1)));
}

#[test]
fn the_archived_release_never_starts_if_the_app_was_changed_during_its_hold() {
    let mut world = held();
    world.edit(json!({"image": image("2"), "processes": {"web": {}, "release": {"command": ["migrate"]}}}));
    start(&mut world);
    assert!(world.object("Deployment", "shop-web").is_null());
    let ended = json!({"conditions": [{"type": "Complete", "status": "True"}]});
    world.observed.jobs[0].status = bko_base::json::from_value(&ended).unwrap();
    world.run();
    assert_eq!((world.status().live_release, world.replicas()), (Some(2), 1));
}

fn miss_the_deadline(world: &mut World) {
    world.second += 601;
    world.settle();
    assert_eq!(world.status().failure.as_ref().map(|failure| failure.release), world.status().latest_release);
}

fn assert_stays_down(world: &World) {
    assert!(world.object("Deployment", "shop-web").is_null());
    let message = &world.status().conditions[0].message;
    assert!(message.contains("was not started") && message.contains("app rollback 1"), "{message}");
}

#[test]
fn failed_rollouts_leave_a_changed_app_down_until_a_fix_or_a_rollback() {
    for rolls_back in [false, true] {
        let mut world = held();
        world.edit(json!({"image": image("2")}));
        start(&mut world);
        assert_eq!(world.replicas(), 1);
        miss_the_deadline(&mut world);
        assert_stays_down(&world);
        if rolls_back {
            world.observed.app.annotations_mut().insert(annotation::ROLLBACK_TO.into(), "1".into());
        } else {
            world.edit(json!({"image": image("3")}));
        }
        world.run();
        assert_eq!((world.status().live_release, world.replicas()), (Some(3), 1));
    }
}

#[test]
fn a_new_binding_that_cannot_be_released_leaves_the_app_down() {
    let mut world = held();
    world.edit(json!({"bindings": [{"kind": "Postgres", "name": "missing"}]}));
    start(&mut world);
    assert_eq!(world.conditions()[0], "Ready False AddonMissing");
    assert_stays_down(&world);
}

#[test]
fn an_app_that_was_started_unchanged_returns_to_the_archived_release() {
    let mut world = held();
    start(&mut world);
    world.run();
    world.edit(json!({"image": image("2")}));
    world.settle();
    miss_the_deadline(&mut world);
    assert_eq!((world.status().target_release, world.replicas()), (Some(1), 1));
}

#[test]
fn a_drill_runs_only_web() {
    let processes = json!({
        "web": {},
        "worker": {"command": ["work"], "autoscale": {"min": 2, "max": 4}},
        "nightly": {"command": ["bill"], "schedule": "@daily"},
        "release": {"command": ["migrate"]},
    });
    let mut world = World::new("edge", json!({"processes": processes}));
    world.settings.config.drill = true;
    world.run();
    assert_eq!((world.status().live_release, world.replicas()), (Some(1), 1), "{:?}", world.status());
    assert_eq!(world.object("Deployment", "shop-worker")["spec"]["replicas"], 0);
    assert_eq!(world.object("CronJob", "shop-nightly")["spec"]["suspend"], true);
    assert!(world.object("HorizontalPodAutoscaler", "shop-worker").is_null() && world.observed.jobs.is_empty());
    assert!(world.status().conditions[0].message.contains("restore drill"));
    let is_marked = |world: &World| bko_base::condition::is_true(&world.status().conditions, crate::api::DRILL);
    assert!(is_marked(&world));
    world.settings.config.drill = false;
    world.run();
    assert!(!is_marked(&world));
}
