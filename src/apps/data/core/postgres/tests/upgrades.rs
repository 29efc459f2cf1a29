//! The upgrade of a database to a new major version. The test plays its Job and its pod.

use serde_json::{Value, json};

use super::world::{World, ended};
use crate::postgres::upgrade::REQUEST;

fn request(world: &mut World, id: &str, action: Value) {
    let request = json!({"format": 1, "id": id, "uid": "1", "action": action});
    world.database["metadata"]["annotations"] = json!({REQUEST: request.to_string()});
    world.database["spec"]["version"] = Value::Null;
    world.settle();
}

fn end_job(world: &mut World, code: i32, message: &str) {
    let name = world.all::<Value>("Job", "app-shop")[0]["metadata"]["name"].clone();
    let owner = json!({"apiVersion": "batch/v1", "kind": "Job", "name": name, "uid": name});
    let metadata = json!({"name": name, "namespace": "app-shop", "ownerReferences": [owner]});
    let status = json!({"containerStatuses": ended(&[("check", code, message)])});
    world.put(json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "status": status}));
    world.settle();
}

fn end_copy(world: &mut World, code: i32, message: &str) {
    let (metadata, spec) = (json!({"name": "db-postgres-0", "namespace": "app-shop"}), world.server()["spec"].take());
    let status = json!({"initContainerStatuses": ended(&[("upgrade-dump", 0, ""), ("upgrade-load", code, message)])});
    world.put(json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec, "status": status}));
    world.settle();
}

fn begin_copy(world: &mut World, id: &str) {
    request(world, id, json!({"upgrade": 18}));
    end_job(world, 0, "");
    world.says("Ready", "Upgrading", "offline");
    assert!(!world.server().to_string().contains("listen_addresses='*'"));
}

#[track_caller]
fn assert_serves(world: &mut World, version: &str) {
    let pod = world.server()["spec"].take();
    assert_eq!(pod["containers"][0]["image"], world.config.addons.postgres[version]);
    assert!(pod["initContainers"].is_null() && pod.to_string().contains("listen_addresses='*'"));
    assert_eq!(world.database["spec"]["version"], version);
}

#[test]
fn a_failed_check_stops_nothing() {
    let mut world = World::running(json!({}), false);
    let before = world.server();
    request(&mut world, "a", json!({"upgrade": 16}));
    world.says("Upgrade", "UpgradeFailed", "16 is older");
    request(&mut world, "b", json!({"upgrade": 18}));
    end_job(&mut world, 1, "3 MiB are free");
    world.says("Upgrade", "UpgradeFailed", "3 MiB are free");
    assert_eq!(world.server(), before);
}

#[test]
fn a_copy_that_fails_or_never_starts_or_is_cancelled_reopens_the_database() {
    let mut world = World::running(json!({}), false);
    world.config.backup.url.clear();
    begin_copy(&mut world, "a");
    end_copy(&mut world, 1, "the copy differs");
    world.says("Upgrade", "UpgradeFailed", "stays on version 17: the copy differs");
    assert_serves(&mut world, "17");

    begin_copy(&mut world, "b");
    world.wait(601);
    assert_serves(&mut world, "17");

    begin_copy(&mut world, "c");
    request(&mut world, "d", json!("cancel"));
    assert_serves(&mut world, "17");
}

#[test]
fn a_verified_copy_is_served_and_dumped_and_can_be_reverted() {
    let mut world = World::running(json!({"version": "17"}), false);
    begin_copy(&mut world, "a");
    end_copy(&mut world, 0, "tables verified: 2");
    assert_serves(&mut world, "18");
    world.says("Upgrade", "UpgradeDone", "--revert --version 17");
    world.says("KeptVersion", "KeptVersion", "17");
    assert!(world.job("dump-").is_some());

    request(&mut world, "b", json!({"revert": 17}));
    assert_serves(&mut world, "17");
    request(&mut world, "c", json!({"upgrade": 18}));
    world.says("Upgrade", "UpgradeFailed", "must be deleted first");

    let before = world.server();
    request(&mut world, "d", json!("deleteKept"));
    end_job(&mut world, 0, "");
    world.says("Upgrade", "UpgradeDone", "version 18 is deleted");
    assert_eq!(world.server(), before);
}
