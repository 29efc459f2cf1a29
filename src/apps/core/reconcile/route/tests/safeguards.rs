//! The restore points, rehearsals and holds of a deployer's releases.

use kube_core::ResourceExt as _;
use serde_json::{Value, json};

use super::rehearsals::{annotate, end, rehearsal};
use super::restore_points::streaming;
use super::{World, image, new_images};
use crate::api::annotation;
use crate::bindings::AddonKind;

/// v1 is live with a database whose log is backed up, and a deployer makes the next changes.
fn guarded() -> World {
    let mut world = World::new("none", json!({"bindings": [{"kind": "Postgres", "name": "db"}]}));
    world.settings.config.backup.url = "s3://backups".into();
    world.settings.config.console_url = "https://console.example".into();
    world.change_database("db", streaming());
    world.run();
    mark(&mut world);
    world
}

fn mark(world: &mut World) {
    world.observed.app.annotations_mut().insert(annotation::LIMITED_DEPLOY.into(), "true".into());
}

fn deploy(world: &mut World, digit: &str, more: Value) {
    world.edit(json!({"image": image(digit)}));
    world.edit(more);
    annotate(world, annotation::DEPLOYED_AT, digit);
}

fn migration() -> Value {
    json!({"processes": {"web": {}, "release": {"command": ["migrate"]}}})
}

fn objections(world: &World, number: u32) -> Vec<String> {
    rehearsal(world, number).spec.objections.iter().map(|one| format!("{}: {}", one.reason, one.message)).collect()
}

fn undo(world: &World) -> Option<String> {
    world.observed.releases.last().unwrap().undo_command()
}

#[test]
fn a_deploy_and_a_rollback_get_a_restore_point_without_a_release_command() {
    let mut world = guarded();
    deploy(&mut world, "2", json!({}));
    assert_eq!((world.status().live_release, world.rehearsals.len()), (Some(2), 0));
    assert_eq!(undo(&world).unwrap(), "bko-install app rollback --data-before v2");
    world.observed.app.annotations_mut().insert(annotation::LIMITED_ROLLBACK.into(), "1@agent".into());
    annotate(&mut world, annotation::ROLLBACK_TO, "1@agent");
    assert_eq!((world.status().live_release, undo(&world).is_some()), (Some(3), true));
    annotate(&mut world, annotation::ROLLBACK_TO, "2@person");
    assert_eq!((world.status().live_release, undo(&world)), (Some(4), None));
}

#[test]
fn a_cron_job_and_a_process_that_runs_once_wait_for_the_restore_point() {
    for task in [json!({"command": ["migrate"], "once": true}), json!({"command": ["migrate"], "schedule": "@daily"})] {
        let mut world = new_images::running();
        mark(&mut world);
        deploy(&mut world, "2", json!({"processes": {"task": task}}));
        assert_eq!((world.outcome(), world.status().target_release), (("WaitingForBackup", 2), Some(1)), "{task}");
        assert!(world.observed.jobs.is_empty(), "{task}");
    }
}

#[test]
fn a_release_command_is_rehearsed_even_if_that_is_declined_and_its_hold_has_a_link() {
    let mut world = guarded();
    world.observed.app.annotations_mut().insert(annotation::REHEARSE.into(), "false@2".into());
    deploy(&mut world, "2", migration());
    let spec = rehearsal(&world, 1).spec;
    assert!(spec.limited && !spec.update && spec.objections.is_empty(), "{spec:?}");
    assert_eq!(world.status().review_url(), None);
    end(&mut world, 1, "Held");
    let (url, hint) = ("https://console.example/ui/apps/shop/rehearsals/1", world.status().hint.clone().unwrap());
    assert_eq!((world.status().review_url(), world.observed.jobs.len()), (Some(url), 0));
    assert!(hint.starts_with("ask a developer") && hint.ends_with(url), "{hint}");
    annotate(&mut world, annotation::CANCEL, "v2");
    assert_eq!(world.status().review_url(), None);
    deploy(&mut world, "3", migration());
    assert_eq!((rehearsal(&world, 2).spec.release, world.observed.jobs.len()), (Some(3), 0));
}

#[test]
fn without_a_backup_location_a_release_waits_for_a_person() {
    let mut world = guarded();
    world.settings.config.backup.url.clear();
    deploy(&mut world, "2", json!({}));
    let why = "NoRestorePoint: the release gets no restore point, because the installation has no backup location";
    assert_eq!(objections(&world, 1), [why]);
    end(&mut world, 1, "Held");
    assert_eq!((world.outcome(), world.status().target_release), (("WaitingForAcceptance", 2), Some(1)));
    let accepted = rehearsal(&world, 1).acceptance_by("dana");
    annotate(&mut world, annotation::ACCEPT, &accepted);
    assert_eq!(world.status().live_release, Some(2));
}

#[test]
fn an_app_without_data_is_not_held_up() {
    let mut world = World::running(json!({}));
    mark(&mut world);
    deploy(&mut world, "2", migration());
    assert_eq!((world.rehearsals.len(), world.observed.jobs.len()), (0, 1));
}

#[test]
fn every_volume_is_backed_up_whatever_the_app_says_or_else_the_release_is_held() {
    let mut world = new_images::running();
    mark(&mut world);
    deploy(&mut world, "2", json!({"rollout": {"backup": false}}));
    assert_eq!((world.outcome(), new_images::request(&world).is_some()), (("WaitingForBackup", 2), true));
    world.settings.config.backup.volumes = false;
    world.run();
    assert!(objections(&world, 1)[0].ends_with("the backups of volume data are off"));
    assert_eq!(world.status().target_release, Some(1));
}

#[test]
fn a_new_migration_of_data_that_is_not_compared_is_held_unless_drops_are_allowed() {
    let with_mariadb = || {
        let mut world = World::new("none", json!({"bindings": [{"kind": AddonKind::MariaDb, "name": "db"}]}));
        world.settings.config.backup.url = "s3://backups".into();
        world.change_database_of(AddonKind::MariaDb, "db", json!({}));
        world.run();
        world
    };
    for data in ["MariaDB db", "volume data"] {
        for allows_drops in [false, true] {
            let mut world = if data == "MariaDB db" { with_mariadb() } else { new_images::running() };
            world.edit(json!({"rehearsal": {"allowDrops": allows_drops}}));
            mark(&mut world);
            deploy(&mut world, "2", migration());
            let why = format!("NotCompared: a rehearsal cannot tell whether the release command drops data in {data}");
            assert_eq!(objections(&world, 1), Vec::from_iter((!allows_drops).then_some(why)));
            assert!(rehearsal(&world, 1).spec.update, "{data}");
        }
    }
}

#[test]
fn many_deploys_do_not_push_out_the_way_back_for_two_weeks() {
    let mut world = guarded();
    world.settings.config.keep = 2;
    for digit in ["2", "3", "4", "5"] {
        deploy(&mut world, digit, json!({}));
    }
    assert_eq!(world.observed.releases.len(), 5);
    world.second += 14 * 24 * 3600;
    world.run();
    assert_eq!(world.observed.releases.len(), 2);
}
