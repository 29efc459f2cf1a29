//! The backups that a new image of a process with data waits for.

use kube_core::ResourceExt as _;
use serde_json::{Value, json};

use super::{World, image};
use crate::api::annotation;
use crate::update_point::{Pin, UpdatePoint};

/// v1 is live, and its process `db` writes to a volume that has a disk.
pub(super) fn running() -> World {
    let db = json!({"image": "hub.example/db:1", "volumes": [{"name": "data", "path": "/data"}]});
    let mut world = World::running(json!({"processes": {"web": {}, "db": db}, "volumes": {"data": {"size": "1Gi"}}}));
    (world.settings.config.backup.url, world.settings.config.backup.volumes) = ("s3://backups".into(), true);
    let mut claim = json!(*world.observed.claims[0]);
    claim["status"] = json!({"phase": "Bound"});
    world.put(claim);
    world.run();
    world
}

fn change_tag(world: &mut World, more: Value) {
    world.edit(json!({"processes": {"db": {"image": "hub.example/db:2"}}}));
    world.edit(more);
    world.run();
}

pub(super) fn request(world: &World) -> Option<String> {
    world.observed.volumes[0].annotations().get(annotation::BACKUP_AT).cloned()
}

fn back_up(world: &mut World, phase: &str) {
    let request = request(world).unwrap();
    let backup = json!({"name": "b1", "phase": phase, "request": request, "startedAt": "1970-01-01T00:01:50Z"});
    world.edit_volume(json!({"status": {"observedBackupRequest": request, "backups": [backup]}}));
    world.run();
}

fn points(world: &World) -> Vec<String> {
    let points = world.observed.releases.last().unwrap().restore_points();
    points.iter().map(|point| format!("{} {point}", point.data_kind())).collect()
}

#[test]
fn a_new_tag_starts_only_after_a_verified_backup_of_the_volume() {
    let mut world = running();
    let before = world.object("Deployment", "shop-db")["spec"].take();
    change_tag(&mut world, json!({}));
    back_up(&mut world, "Running");
    assert_eq!((world.outcome(), &world.object("Deployment", "shop-db")["spec"]), (("WaitingForBackup", 2), &before));
    back_up(&mut world, "Proved");
    assert_eq!(world.status().live_release, Some(2));
    assert_eq!(points(&world), ["Volume data at 1970-01-01T00:01:50Z from the backup b1"]);
}

#[test]
fn a_backup_that_is_not_verified_stops_the_release() {
    for phase in ["Failed", "Unproved"] {
        let mut world = running();
        change_tag(&mut world, json!({}));
        back_up(&mut world, phase);
        assert_eq!((world.outcome(), world.status().target_release), (("RestorePointFailed", 2), Some(1)));
    }
}

#[test]
fn a_volume_that_is_left_out_says_why() {
    let off = json!({"volumes": {"data": {"backups": false}}});
    for (more, why) in
        [(off, "its backups are off"), (json!({"rollout": {"backup": false}}), "rollout.backup is false")]
    {
        let mut world = running();
        change_tag(&mut world, more);
        assert_eq!((world.status().live_release, request(&world)), (Some(2), None));
        assert_eq!(points(&world), [format!("Volume data has no restore point ({why})")]);
    }
}

#[test]
fn no_backup_holds_up_a_process_without_data_a_config_var_a_rollback_or_an_update_without_backup() {
    let mut world = running();
    world.edit(json!({"image": image("2")}));
    world.run();
    world.configure("A", Some("1"));
    assert_eq!((world.status().live_release, request(&world)), (Some(3), None));

    let pin = Pin { image: "hub.example/db:1".into(), digest: format!("sha256:{}", "7".repeat(64)) };
    let point = UpdatePoint { before: 3, processes: [("db".to_owned(), pin)].into(), ..UpdatePoint::default() };
    crate::update_point::pin_processes(&mut world.observed.app, &point.processes);
    point.write(&mut world.observed.app);
    world.run();
    world.observed.app.annotations_mut().remove(annotation::PINNED_IMAGES);
    world.request_at(annotation::ROLLBACK_TO, "3+images");
    assert_eq!((world.status().live_release, request(&world)), (Some(5), None));
}
