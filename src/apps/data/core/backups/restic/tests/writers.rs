//! The backups of a volume with `stopForBackup`.

use bko_apps_core::backup_stop::asked_at;
use k8s_openapi::api::core::v1::Pod;
use serde_json::{Value, json};

use super::world::{PROJECT, World, order, read, report};
use crate::job_failure::{Failure, Reason};
use crate::names::BACKUP_NAMESPACE as TRUSTED;

fn pod(name: &str, read_only: bool) -> Pod {
    let containers = json!([{"name": name, "volumeMounts": [{"name": "v", "mountPath": "/d", "readOnly": read_only}]}]);
    let volumes = json!([{"name": "v", "persistentVolumeClaim": {"claimName": "vol-data"}}]);
    let owner = json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": name, "uid": name});
    read(
        &json!({"metadata": {"name": name, "ownerReferences": [owner]}, "spec": {"containers": containers, "volumes": volumes}}),
    )
}

fn set_app(world: &mut World, status: Value) {
    let spec = json!({"volumes": {"data": {"size": "1Gi", "stopForBackup": true}}});
    world.observed.app = Some(read(&json!({"metadata": {}, "spec": spec, "status": status})));
}

fn is_stopped(world: &World) -> bool {
    asked_at(&world.source().conditions).is_some()
}

/// A backup whose trusted Job is yet to listen. `db` writes to the volume, and `web` reads it.
fn requested() -> World {
    let mut world = World::new("Volume", json!({}));
    set_app(&mut world, json!({}));
    world.site.pods = vec![pod("web", true), pod("db", false)];
    world.annotate("backup-at", "1");
    world
}

fn reading() -> World {
    let mut world = requested();
    world.run(TRUSTED);
    world.site.pods.pop();
    world.settle();
    world.run(PROJECT);
    world
}

#[test]
fn a_backup_that_finds_a_database_begins_again_with_its_writers_stopped() {
    let mut world = World::new("Volume", json!({}));
    world.site.pods = vec![pod("db", false)];
    world.annotate("backup-at", "1");
    world.run(TRUSTED);
    assert!(order(&world.job(PROJECT)).is_live && !is_stopped(&world));
    world.end(PROJECT, 1, &Failure::new(Reason::RunningDatabase, "the volume has the files of PostgreSQL").encode());
    world.says("HoldsDatabase", "HoldsDatabase", "PostgreSQL");
    world.run(TRUSTED);
    assert!(is_stopped(&world) && world.all("Job", PROJECT).is_empty(), "db still runs");
    world.site.pods.pop();
    world.settle();
    assert!(!order(&world.job(PROJECT)).is_live);
    world.end(PROJECT, 0, "");
    world.end(TRUSTED, 0, &report("20260101-120000"));
    let source = world.source();
    assert_eq!(Vec::from_iter(source.data.backups.iter().map(|backup| &backup.phase)), ["Proved"]);
    assert!(!is_stopped(&world) && source.conditions.iter().all(|it| it.type_ != "HoldsDatabase"));
}

#[test]
fn the_writers_are_stopped_only_while_the_files_are_read() {
    let mut world = requested();
    assert!(!is_stopped(&world), "the backup cannot begin yet");
    world.run(TRUSTED);
    assert!(is_stopped(&world) && world.all("Job", PROJECT).is_empty(), "db still runs");
    world.site.pods.pop();
    world.wait(1);
    assert_eq!(world.job(PROJECT)["spec"]["activeDeadlineSeconds"], 29 * 60 + 30);
    world.run(PROJECT);
    assert!(is_stopped(&world));
    world.end(PROJECT, 0, "");
    assert!(!is_stopped(&world), "the verification needs no stop");
    world.site.pods.push(pod("db", false));
    world.wait(60);
    world.end(TRUSTED, 0, &report("20260101-120000"));
    assert_eq!(world.source().data.backups[0].phase, "Proved");
}

#[test]
fn a_rollout_is_not_interrupted() {
    let mut world = requested();
    set_app(&mut world, json!({"rollingSince": "2026-01-01T12:00:00Z"}));
    world.run(TRUSTED);
    assert!(!is_stopped(&world) && world.all("Job", PROJECT).is_empty());
    set_app(&mut world, json!({}));
    world.settle();
    assert!(is_stopped(&world));
}

#[test]
fn the_instances_run_on_until_a_one_off_command_has_ended() {
    let (mut world, mut run) = (requested(), pod("run", false));
    run.metadata.owner_references = None;
    world.site.pods.push(run);
    world.run(TRUSTED);
    world.wait(20);
    assert!(!is_stopped(&world) && world.all("Job", PROJECT).is_empty());
    world.site.pods.pop();
    world.settle();
    assert!(is_stopped(&world));
}

#[track_caller]
fn assert_fails(world: &mut World, why: &str) {
    world.says("Backups", "BackupFailed", why);
    assert!(!is_stopped(world) && world.is_at_rest(), "{why}");
}

#[test]
fn every_failure_withdraws_the_stop() {
    for namespace in [PROJECT, TRUSTED] {
        let mut world = reading();
        world.end(namespace, 1, "it broke");
        assert_fails(&mut world, "it broke");
    }
    let mut hanging = reading();
    hanging.wait(31);
    assert_fails(&mut hanging, "not read within 30 minutes");

    let mut disturbed = reading();
    disturbed.site.pods.push(pod("shell", false));
    assert_fails(&mut disturbed, "the pod shell mounted the volume");

    let mut unstoppable = requested();
    unstoppable.run(TRUSTED);
    unstoppable.wait(11);
    assert_fails(&mut unstoppable, "the pod db did not stop");
}
