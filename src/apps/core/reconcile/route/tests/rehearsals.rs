//! Releases that wait for a rehearsal. The tests give the verdicts.

use kube_core::ResourceExt as _;
use serde_json::{Value, json};

use super::{World, image};
use crate::api::{AppPhase, Rehearsal, ReleasePhase, annotation};
use crate::bindings::AddonKind;
use crate::edge::Traffic;
use crate::preview::Terms;
use crate::reconcile::{Question, plan};

fn database(world: &mut World, annotations: &Value) {
    let status = json!({"phase": "Ready", "credentialsSecret": "db"});
    let addon = json!({"metadata": {"name": "db", "annotations": annotations}, "status": status});
    world.addons.insert(AddonKind::Postgres, vec![bko_base::json::from_value(&addon).unwrap()]);
}

/// v1 is live, and has a database.
pub(super) fn shop() -> World {
    let mut world = World::new("edge", json!({"bindings": [{"kind": "Postgres", "name": "db"}]}));
    database(&mut world, &json!({}));
    let data = Value::from_iter(["uri", "host", "port", "username", "password", "dbname"].map(|key| (key, "eA==")));
    world.put(json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "db"}, "data": data}));
    world.run();
    assert_eq!(world.status().live_release, Some(1), "{:?}", world.status());
    world
}

pub(super) fn annotate(world: &mut World, name: &str, value: &str) {
    world.observed.app.annotations_mut().insert(name.into(), value.into());
    world.run();
}

/// Deploys the image of that digit, with a value of `--rehearse` or none.
fn deploy(world: &mut World, digit: &str, flag: Option<bool>) {
    let at = world.version.to_string();
    world.edit(json!({"image": image(digit)}));
    world.observed.app.annotations_mut().extend(flag.map(|flag| (annotation::REHEARSE.into(), format!("{flag}@{at}"))));
    annotate(world, annotation::DEPLOYED_AT, &at);
}

fn with_setting() -> World {
    let mut world = shop();
    world.edit(json!({"rehearsal": {"enabled": true, "maxLock": "5s"}}));
    world.run();
    assert_eq!(world.status().latest_release, Some(1), "the setting makes no release");
    world
}

fn migrate(world: &mut World, digit: &str, flag: Option<bool>) {
    world.edit(json!({"processes": {"release": {"command": ["migrate"]}}}));
    deploy(world, digit, flag);
}

pub(super) fn rehearsal(world: &World, number: u32) -> Rehearsal {
    let found = world.rehearsals.iter().find(|one| one["spec"]["number"] == number).unwrap();
    bko_base::json::from_value(&Value::clone(found)).unwrap()
}

pub(super) fn end(world: &mut World, number: u32, phase: &str) {
    let ready = json!({
        "type": "Ready", "status": "False", "reason": phase, "message": "orders is locked",
        "lastTransitionTime": "2026-01-01T00:00:00Z",
    });
    let mut ended = json!(rehearsal(world, number));
    ended["status"] = json!({"phase": phase, "conditions": [ready], "logTail": "last words"});
    world.put(ended);
    world.run();
}

/// The App's reason, and the release that its workloads are made of.
fn state(world: &World) -> (&str, u32) {
    (world.status().conditions[0].reason.as_str(), world.status().target_release.unwrap())
}

#[test]
fn nothing_real_runs_before_the_rehearsal_has_passed() {
    let mut world = with_setting();
    migrate(&mut world, "2", None);
    let spec = rehearsal(&world, 1).spec;
    assert_eq!((spec.release, spec.live, spec.settings.max_lock_millis()), (Some(2), Some(1), 5000));
    assert_eq!(spec.candidate, world.observed.releases[1].spec);
    assert_eq!((state(&world), world.observed.jobs.len(), world.rehearsals.len()), (("Rehearsing", 1), 0, 1));
    end(&mut world, 1, "Passed");
    assert_eq!(state(&world), ("Releasing", 1));
}

#[test]
fn a_failed_rehearsal_fails_the_release() {
    let mut world = with_setting();
    migrate(&mut world, "2", None);
    end(&mut world, 1, "Failed");
    assert_eq!((state(&world), world.observed.jobs.len()), (("RehearsalFailed", 1), 0));
    let status = world.observed.releases[1].status.clone().unwrap();
    assert_eq!((status.phase, status.log_tail.as_deref()), (Some(ReleasePhase::Failed), Some("last words")));
    assert_eq!(status.cause.unwrap(), "rehearsal r1 failed, and production is unchanged: orders is locked");
    let accepted = rehearsal(&world, 1).acceptance_by("dana");
    annotate(&mut world, annotation::ACCEPT, &accepted);
    assert_eq!(state(&world), ("RehearsalFailed", 1));
}

#[test]
fn only_the_acceptance_of_this_rehearsal_ends_its_hold() {
    let mut world = shop();
    deploy(&mut world, "2", Some(true));
    end(&mut world, 1, "Held");
    assert_eq!((state(&world), world.status().phase), (("WaitingForAcceptance", 1), Some(AppPhase::Pending)));
    assert!(world.status().hint.as_ref().unwrap().contains("app rehearsals accept r1"));
    assert_eq!(world.warnings, ["WaitingForAcceptance"]);
    annotate(&mut world, annotation::RESTARTED_AT, "1");
    end(&mut world, 2, "Held");
    let [earlier, present] = [1, 2].map(|number| rehearsal(&world, number).acceptance_by("dana@example.org"));
    annotate(&mut world, annotation::ACCEPT, &earlier);
    assert_eq!(state(&world), ("WaitingForAcceptance", 1));
    annotate(&mut world, annotation::ACCEPT, &present);
    assert_eq!(state(&world), ("Running", 3));
    let by = |number| rehearsal(&world, number).status.unwrap().accepted.map(|accepted| accepted.by);
    assert_eq!([1, 2].map(by), [None, Some("dana@example.org".into())]);
    annotate(&mut world, annotation::RESTARTED_AT, "2");
    assert_eq!((state(&world), world.rehearsals.len()), (("Running", 4), 2), "the image has been live");
}

#[test]
fn no_later_release_of_the_image_slips_past() {
    let mut world = shop();
    deploy(&mut world, "2", Some(true));
    end(&mut world, 1, "Failed");
    world.edit(json!({"env": [{"name": "A", "value": "a"}]}));
    world.run();
    assert_eq!((state(&world), rehearsal(&world, 2).spec.release), (("Rehearsing", 1), Some(3)));
    annotate(&mut world, annotation::ROLLBACK_TO, "2");
    assert_eq!((state(&world), rehearsal(&world, 3).spec.release), (("Rehearsing", 1), Some(4)));
    annotate(&mut world, annotation::ROLLBACK_TO, "1");
    assert_eq!(state(&world), ("Running", 5));
    deploy(&mut world, "2", None);
    assert_eq!(state(&world), ("Rehearsing", 5));
    deploy(&mut world, "2", Some(false));
    assert_eq!(state(&world), ("Running", 7));
    assert_eq!([1, 2, 3, 4].map(|number| rehearsal(&world, number).is_cancelled()), [false, true, true, true]);
}

#[test]
fn no_other_image_slips_past_until_a_person_has_decided() {
    for verdict in ["Running", "Held", "Failed"] {
        let mut world = shop();
        // As a rebuild does, it gives another image without a deploy.
        let rebuild = |world: &mut World, digit: &str| {
            world.edit(json!({"image": image(digit)}));
            annotate(world, annotation::REBUILD_AT, digit);
        };
        deploy(&mut world, "2", Some(true));
        end(&mut world, 1, verdict);
        rebuild(&mut world, "3");
        rebuild(&mut world, "4");
        assert_eq!((state(&world), rehearsal(&world, 3).spec.release), (("Rehearsing", 1), Some(4)), "{verdict}");
        match verdict {
            "Running" => end(&mut world, 3, "Passed"),
            "Held" => annotate(&mut world, annotation::ROLLBACK_TO, "1"),
            _ => deploy(&mut world, "5", None),
        }
        rebuild(&mut world, "6");
        let status = world.status();
        assert_eq!((status.live_release, world.rehearsals.len()), (status.latest_release, 3), "{verdict}");
    }
}

#[test]
fn a_stopped_image_stays_stopped_without_the_setting() {
    let mut world = with_setting();
    migrate(&mut world, "2", None);
    end(&mut world, 1, "Failed");
    world.edit(json!({"rehearsal": null}));
    annotate(&mut world, annotation::RESTARTED_AT, "1");
    assert_eq!((state(&world), rehearsal(&world, 2).spec.release), (("Rehearsing", 1), Some(3)));
}

#[test]
fn a_hold_hides_no_trouble_of_the_live_release() {
    let mut world = shop();
    deploy(&mut world, "2", Some(true));
    world.observed.releases.remove(0);
    world.run();
    assert_eq!(state(&world), ("Rehearsing", 1));
    end(&mut world, 1, "Held");
    assert_eq!(state(&world), ("ReleaseMissing", 1));
    assert!(world.status().conditions[0].message.contains("v2 is held by its rehearsal r1"));
    assert!(world.status().hint.as_ref().unwrap().contains("app rehearsals accept r1"));
    let accepted = rehearsal(&world, 1).acceptance_by("dana");
    annotate(&mut world, annotation::ACCEPT, &accepted);
    assert_eq!(state(&world), ("Running", 2));
}

#[test]
fn the_flag_counts_for_one_deploy() {
    let mut world = with_setting();
    migrate(&mut world, "2", Some(false));
    assert_eq!((state(&world), world.rehearsals.len()), (("Releasing", 1), 0));
    // As kubectl changes it: the annotations of the deploy stay.
    world.edit(json!({"image": image("3")}));
    world.run();
    assert_eq!(rehearsal(&world, 1).spec.release, Some(3));
}

#[test]
fn the_flag_of_a_deploy_that_has_no_image_lets_no_other_through() {
    let mut world = shop();
    deploy(&mut world, "2", Some(true));
    end(&mut world, 1, "Held");
    world.edit(json!({"image": format!("{}/apps/other/shop:1", crate::config::REGISTRY)}));
    world.observed.app.annotations_mut().insert(annotation::REHEARSE.into(), "false@late".into());
    annotate(&mut world, annotation::DEPLOYED_AT, "late");
    annotate(&mut world, annotation::RESTARTED_AT, "1");
    assert_eq!((state(&world), rehearsal(&world, 2).spec.release), (("Rehearsing", 1), Some(3)));
    assert_eq!(rehearsal(&world, 2).spec.candidate.app_image().reference, image("2"));
}

#[test]
fn the_setting_needs_a_release_command_and_data() {
    let mut world = with_setting();
    deploy(&mut world, "2", None);
    assert_eq!(state(&world), ("Running", 2));
    Terms { sleep_after: "1h".into(), ..Terms::default() }.write(&mut world.observed.app);
    migrate(&mut world, "3", None);
    assert!(world.rehearsals.is_empty(), "the database of this preview is no copy");
    database(&mut world, &json!({"shpyrd.io/copy-of": "staging/db"}));
    migrate(&mut world, "4", None);
    let spec = rehearsal(&world, 1).spec;
    assert_eq!((spec.release, spec.live), (Some(4), None));
}

#[test]
fn without_a_database_a_rehearsal_that_was_asked_for_fails() {
    let mut world = World::running(json!({}));
    deploy(&mut world, "2", Some(true));
    assert_eq!((state(&world), world.rehearsals.len()), (("RehearsalFailed", 1), 0));
    assert!(world.status().conditions[0].message.contains("no database is attached"));
}

#[test]
fn cancelling_a_release_ends_its_rehearsal_and_then_none_is_read() {
    let mut world = shop();
    deploy(&mut world, "2", Some(true));
    annotate(&mut world, annotation::CANCEL, "v2");
    assert_eq!((state(&world), rehearsal(&world, 1).is_cancelled()), (("Cancelled", 1), true));
    end(&mut world, 1, "Failed");
    world.plan_by(|observed, settings, now| {
        let planned = plan(observed, settings, now);
        assert_ne!(planned, Err(Box::new(Question::Rehearsals)));
        planned
    });
}

#[test]
fn a_lost_rehearsal_is_made_again_under_a_new_number() {
    let mut world = shop();
    deploy(&mut world, "2", Some(true));
    end(&mut world, 1, "Held");
    world.rehearsals.clear();
    world.run();
    assert_eq!((state(&world), rehearsal(&world, 2).spec.release), (("Rehearsing", 1), Some(2)));
}

#[test]
fn an_app_sleeps_while_a_release_is_held() {
    let mut world = shop();
    world.edit(json!({"processes": {"web": {"sleep": {"after": "10m"}}}}));
    deploy(&mut world, "2", Some(true));
    world.traffic = Traffic::Idle;
    world.settle();
    assert_eq!(world.annotation("Ingress", "/sleep"), "");
    end(&mut world, 1, "Held");
    assert_eq!(world.annotation("Ingress", "/sleep"), "drowsy");
}

#[test]
fn the_newest_stay_and_those_of_kept_releases() {
    let mut world = shop();
    deploy(&mut world, "2", Some(true));
    end(&mut world, 1, "Passed");
    for number in 2..=25 {
        let mut other = rehearsal(&world, 1);
        (other.metadata.name, other.spec.number, other.spec.release) = (Some(format!("shop-r{number}")), number, None);
        world.put(json!(other));
    }
    deploy(&mut world, "3", Some(true));
    let mut kept = Vec::from_iter(world.rehearsals.iter().filter_map(|one| one["spec"]["number"].as_u64()));
    kept.sort_unstable();
    assert_eq!(kept, Vec::from_iter([1].into_iter().chain(7..=26)));
}
