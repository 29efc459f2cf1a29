//! An update of images: the stop for its last backup, the return of images and data, and the schedule.

use kube_core::ResourceExt as _;
use serde_json::{Value, json};

use super::{World, attempts, image, new_images, restore_points};
use crate::api::{AppPhase, ReleaseSpec, UpdateStage, annotation};
use crate::reconcile::Unavailable;
use crate::update_point::{Pin, UpdatePoint};
use crate::volume_moves;

fn sha256(digit: &str) -> String {
    format!("sha256:{}", digit.repeat(64))
}

/// v1 is live. `db` writes to the volume `data`, and `web` is its client.
fn running() -> World {
    let mut world = new_images::running();
    attempts::manage(&mut world, "bko-install");
    world.keeps_all_volumes = true;
    world
}

fn request_update(world: &mut World) {
    request_update_of(world, "db");
}

fn request_update_of(world: &mut World, process: &str) {
    let before = world.status().live_release.unwrap();
    let mut point = UpdatePoint { before, backs_up: true, skips_rehearsal: true, ..UpdatePoint::default() };
    point.add(Some(process.into()), Pin { image: format!("hub.example/{process}:1"), digest: sha256("7") });
    point.request(&mut world.observed.app);
    world.settle();
}

fn stage(world: &World) -> UpdateStage {
    world.status().update.as_ref().unwrap().stage
}

fn message(world: &World) -> &str {
    &world.status().update.as_ref().unwrap().message
}

/// The numbers of instances of `web` and `db`.
fn instances(world: &World) -> [i64; 2] {
    [world.replicas(), world.object("Deployment", "shop-db")["spec"]["replicas"].as_i64().unwrap()]
}

fn release(world: &World, number: u32) -> &ReleaseSpec {
    world.observed.releases.iter().map(|release| &release.spec).find(|spec| spec.number == number).unwrap()
}

/// The only pod from now on.
fn see_pod(world: &mut World, process: &str, is_ready: bool) {
    let ready = json!({"type": "Ready", "status": if is_ready { "True" } else { "False" }});
    let metadata = json!({"name": process, "labels": {crate::api::label::PROCESS: process}});
    let pod = json!({"metadata": metadata, "status": {"phase": "Running", "conditions": [ready]}});
    world.observed.answers.pods = Some(vec![bko_base::json::from_value(&pod).unwrap()]);
    world.settle();
}

fn finish_backup(world: &mut World, phase: &str) {
    let request = new_images::request(world).unwrap();
    let backup = json!({"name": "b1", "phase": phase, "request": request, "startedAt": "1970-01-01T00:01:50Z"});
    world.edit_volume(json!({"status": {"observedBackupRequest": request, "backups": [backup]}}));
    world.settle();
}

/// The new image of v2 starts, after the last backup.
fn starting() -> World {
    let mut world = running();
    request_update(&mut world);
    world.run();
    finish_backup(&mut world, "Proved");
    assert_eq!((stage(&world), instances(&world)), (UpdateStage::Starting, [0, 1]));
    world
}

fn miss_deadline(world: &mut World) {
    world.second += 601;
    world.run();
}

fn restore_copy(world: &mut World, status: &str, reason: &str) {
    let mut copy = json!(*world.observed.volumes[1]);
    let now = "1970-01-01T00:20:00Z";
    let restored =
        json!({"type": "Restored", "status": status, "reason": reason, "message": "", "lastTransitionTime": now});
    copy["status"]["conditions"] = json!([restored]);
    world.put(copy);
    world.run();
}

#[test]
fn the_last_backup_begins_only_once_no_process_can_write() {
    let mut world = running();
    request_update(&mut world);
    assert_eq!((stage(&world), instances(&world), new_images::request(&world)), (UpdateStage::Stopped, [0, 0], None));
    world.converge();
    see_pod(&mut world, "web", false);
    assert_eq!(new_images::request(&world), None, "a terminating pod can still write");
    world.observed.answers.pods = None;
    world.settle();
    finish_backup(&mut world, "Proved");
    world.run();
    assert_eq!((stage(&world), world.outcome(), instances(&world)), (UpdateStage::Live, ("Running", 2), [1, 1]));
}

#[test]
fn the_old_release_starts_again_if_the_last_backup_fails_or_takes_too_long() {
    for (phase, seconds) in [("Unproved", 0), ("Running", 900)] {
        let mut world = running();
        request_update(&mut world);
        world.run();
        finish_backup(&mut world, phase);
        world.second += seconds;
        world.run();
        let state = (stage(&world), world.outcome(), instances(&world));
        assert_eq!(state, (UpdateStage::Failed, ("RestorePointFailed", 2), [1, 1]), "{phase}");
    }
}

#[test]
fn images_and_data_return_after_a_failure_before_the_release_has_served() {
    let mut world = starting();
    let file = world.observed.app.spec.clone();
    miss_deadline(&mut world);
    assert_eq!((stage(&world), world.outcome(), instances(&world)), (UpdateStage::Returning, ("Returning", 2), [0, 0]));
    let copy = json!(*world.observed.volumes[1]);
    assert_eq!(copy["spec"], json!({"size": "1Gi", "recovery": {"from": "data", "backup": "b1"}}));

    restore_copy(&mut world, "True", "Restored");
    let (status, live) = (world.status(), release(&world, 3));
    assert_eq!((stage(&world), status.live_release, instances(&world)), (UpdateStage::Returned, Some(3), [1, 1]));
    assert!(live.has_images_of(release(&world, 1)) && live.processes["db"].volumes[0].name == "data-before-v2");
    assert!(message(&world).contains("replace data with data-before-v2"), "{}", message(&world));
    assert_eq!(status.phase, Some(AppPhase::Failed), "the request of the update must fail");
    assert!(volume_moves::check(&world.observed.app, "shpyrd.yaml", &file, &[]).is_err());
    world.request_at(annotation::REQUEST, "next");
    assert_eq!(world.outcome(), ("Running", 3));
}

#[test]
fn no_data_returns_once_somebody_may_have_written() {
    for (process, why) in [("web", "web had begun to serve"), ("run", "the pod run ran")] {
        let mut world = starting();
        see_pod(&mut world, process, true);
        world.observed.answers.pods = None;
        miss_deadline(&mut world);
        assert_eq!((stage(&world), world.observed.volumes.len(), instances(&world)), (UpdateStage::Failed, 1, [1, 1]));
        let hint = world.status().failure.as_ref().unwrap().hint.clone().unwrap();
        assert!(hint.contains(why) && hint.contains("app rollback --data-before v2 -a shop"), "{hint}");
    }
}

#[test]
fn a_database_returns_with_an_image_that_has_no_volume() {
    let processes = json!({"web": {}, "api": {"image": "hub.example/api:1"}});
    let bindings = json!([{"kind": "Postgres", "name": "rows"}]);
    let mut world = World::new("none", json!({"processes": processes, "bindings": bindings}));
    attempts::manage(&mut world, "bko-install");
    world.settings.config.backup.url = "s3://backups".into();
    world.change_database("rows", restore_points::streaming());
    world.proceed();
    request_update_of(&mut world, "api");
    assert_eq!((stage(&world), world.replicas()), (UpdateStage::Stopped, 0));

    // The restore point is the moment at which the last instance has ended.
    world.second = 100;
    world.converge();
    world.settle();
    assert_eq!((stage(&world), world.replicas()), (UpdateStage::Starting, 0));
    world.second += 601;
    world.settle();
    assert_eq!(stage(&world), UpdateStage::Returning);
    world.proceed();
    assert_eq!((stage(&world), world.status().live_release, world.replicas()), (UpdateStage::Returned, Some(3), 1));
    let live = release(&world, 3);
    assert!(live.has_images_of(release(&world, 1)) && live.bindings[0].name == "rows-before-v2", "{live:?}");
    let mut databases = world.addons.values().flatten().map(|addon| &addon.object);
    let copy = databases.find(|object| object["metadata"]["name"] == "rows-before-v2").unwrap();
    assert_eq!(copy["spec"]["recovery"], json!({"from": "rows", "targetTime": "1970-01-01T00:01:40Z"}));
}

#[test]
fn the_app_stops_for_an_image_without_a_volume_only_if_that_starts_after_a_process_with_one() {
    for (after, want) in [(json!(["db"]), (UpdateStage::Stopped, [0, 0])), (json!([]), (UpdateStage::Rolling, [1, 1]))]
    {
        let mut world = running();
        world.edit(json!({"processes": {"api": {"image": "hub.example/api:1", "after": after}}}));
        world.run();
        request_update_of(&mut world, "api");
        assert_eq!((stage(&world), instances(&world)), want);
    }
}

#[test]
fn a_run_delays_the_stop_and_one_that_begins_during_it_ends_the_way_back() {
    let mut world = running();
    see_pod(&mut world, "run", true);
    request_update(&mut world);
    assert_eq!((stage(&world), instances(&world), new_images::request(&world)), (UpdateStage::Preparing, [1, 1], None));
    world.observed.answers.pods = None;
    world.run();
    assert_eq!((stage(&world), instances(&world)), (UpdateStage::Stopped, [0, 0]));

    see_pod(&mut world, "run", true);
    assert_eq!((stage(&world), instances(&world)), (UpdateStage::Rolling, [1, 1]));
    world.observed.answers.pods = None;
    finish_backup(&mut world, "Proved");
    miss_deadline(&mut world);
    assert_eq!((stage(&world), world.observed.volumes.len()), (UpdateStage::Failed, 1));
    assert!(message(&world).contains("the pod run ran"), "{}", message(&world));
}

#[test]
fn a_return_that_waits_for_its_registry_is_given_up_for_good_after_an_hour() {
    let mut world = starting();
    miss_deadline(&mut world);
    world.observed.answers.images.insert(image("1"), Err(Unavailable::Away("it is away".into())));
    restore_copy(&mut world, "True", "Restored");
    assert_eq!((stage(&world), instances(&world)), (UpdateStage::Returning, [0, 0]));
    world.second += 3600;
    world.run();
    assert_eq!((stage(&world), instances(&world)), (UpdateStage::Failed, [1, 1]));
    // The app has served since, so its data must stay.
    world.observed.answers.images.clear();
    world.run();
    assert_eq!(world.status().latest_release, Some(2));
}

#[test]
fn a_restore_that_fails_ends_the_stop_and_names_the_command() {
    let mut world = starting();
    miss_deadline(&mut world);
    restore_copy(&mut world, "False", "RestoreFailed");
    assert_eq!(
        (stage(&world), world.status().latest_release, instances(&world)),
        (UpdateStage::Failed, Some(2), [1, 1])
    );
    assert!(message(&world).contains("--data-before v2"), "{}", message(&world));
}

#[test]
fn the_app_keeps_running_if_its_data_could_not_return_or_its_backups_are_slow() {
    let (started, ended) = ("1970-01-01T00:00:00Z", "1970-01-01T00:05:01Z");
    let slow = json!({"name": "b0", "phase": "Proved", "startedAt": started, "endedAt": ended});
    for (spec, backups, why) in [
        (json!({"rollout": {"onFailure": "hold"}}), Value::Null, "onFailure is hold"),
        (json!({"volumes": {"data": {"backups": false}}}), Value::Null, "the backups of volume data are off"),
        (json!({}), json!([slow]), "more than 5 minutes"),
    ] {
        let mut world = running();
        world.edit(spec);
        world.edit_volume(json!({"status": {"backups": backups}}));
        request_update(&mut world);
        assert_eq!((stage(&world), instances(&world)), (UpdateStage::Rolling, [1, 1]), "{why}");
        assert!(message(&world).contains(why), "{}", message(&world));
    }
}

/// v1 is live without data, and its schedule is due at 04:00 in Paris, which is the second 10800.
fn scheduled() -> World {
    let updates = json!({"schedule": "0 4 * * *", "timeZone": "Europe/Paris"});
    let mut world =
        World::running(json!({"processes": {"web": {}, "db": {"image": "hub.example/db:1"}}, "updates": updates}));
    world.second = 10_800;
    world
}

fn move_tag(world: &mut World, digest: String) {
    world.observed.answers.tags = Some(Ok(vec![digest]));
}

#[test]
fn the_schedule_writes_nothing_until_it_is_due_and_a_tag_has_moved() {
    let mut world = scheduled();
    let current = crate::image_copy::digest(&release(&world, 1).image_of("db").reference).unwrap().to_owned();
    move_tag(&mut world, current);
    assert_eq!(world.plan().writes, []);
    move_tag(&mut world, sha256("7"));
    for second in [10_799, 11_400] {
        world.second = second;
        assert_eq!(world.plan().writes, [], "{second}");
    }
    world.second = 10_799;
    assert_eq!(world.plan().again.map(|pause| pause.as_secs()), Some(1));
    world.second = 11_399;
    world.run();
    assert!(release(&world, 2).image_of("db").reference.ends_with(&sha256("7")));
    assert!(stage(&world) == UpdateStage::Live && world.status().update.as_ref().unwrap().scheduled);
}

#[test]
fn the_schedule_does_not_repeat_a_digest_that_has_failed() {
    let mut world = scheduled();
    attempts::manage(&mut world, "bko-install");
    move_tag(&mut world, sha256("7"));
    world.settle();
    miss_deadline(&mut world);
    assert_eq!(stage(&world), UpdateStage::Failed);
    world.second = 10_800 + 86_400;
    world.run();
    assert_eq!(world.status().latest_release, Some(2));
    move_tag(&mut world, sha256("8"));
    world.run();
    assert_eq!(world.outcome(), ("Running", 3));
}

#[test]
fn the_schedule_releases_no_pending_change_and_says_so_once() {
    let mut world = scheduled();
    world.second = 0;
    world.edit(json!({"processes": {"web": {"command": ["broken"]}}}));
    world.settle();
    miss_deadline(&mut world);
    move_tag(&mut world, sha256("7"));
    for day in [0, 1] {
        world.second = 10_800 + day * 86_400;
        world.run();
        let since = world.status().update.as_ref().unwrap().since.0.as_second();
        assert_eq!((stage(&world), since, world.status().latest_release), (UpdateStage::Skipped, 10_800, Some(2)));
    }
    assert!(message(&world).contains("a change that is not live"), "{}", message(&world));
}

#[test]
fn the_schedule_reports_a_registry_that_stays_away_and_updates_no_data_without_a_backup() {
    let mut world = scheduled();
    world.observed.answers.tags = Some(Err(Unavailable::Away("it is away".into())));
    assert_eq!(world.plan().writes, []);
    world.second += 300;
    world.run();
    assert_eq!(message(&world), "the image tags could not be checked: it is away");

    let mut world = running();
    world.settings.config.backup.url.clear();
    world.edit(json!({"updates": {"schedule": "* * * * *"}}));
    move_tag(&mut world, sha256("7"));
    world.run();
    assert!(message(&world).contains("cannot back up"), "{}", message(&world));
    assert!(!world.observed.app.annotations().contains_key(annotation::PINNED_IMAGES));
}
