//! The App's settings after a change that did not go live, and after a rollback.

use kube_core::ResourceExt as _;
use serde_json::{Value, json};

use super::{World, image, rehearsals};
use crate::api::annotation::{CANCEL, DEPLOYED_AT, RELEASE_SETTINGS, REQUEST, ROLLBACK_TO};
use crate::api::{ReleaseSpec, RolloutFailure};
use crate::attempt::{Attempt, Retry};

pub(super) fn manage(world: &mut World, manager: &str) {
    let entries = json!([{"manager": manager, "fieldsV1": {"f:spec": {"f:image": {}}}}]);
    world.observed.app.metadata.managed_fields = bko_base::json::from_value(&entries).unwrap();
}

/// v1 is live, and the command line has written its App.
fn running(spec: Value) -> World {
    let mut world = World::new("edge", spec);
    manage(&mut world, "bko-install");
    world.run();
    world
}

/// Lets the release for this change fail while it rolls out.
fn crash(world: &mut World, change: Value) {
    world.edit(change);
    world.settle();
    let (app, now) = (world.observed.app.clone(), jiff::Timestamp::UNIX_EPOCH);
    let status = world.observed.app.status.as_mut().unwrap();
    let release = status.latest_release.unwrap();
    let failure = RolloutFailure { release, reason: "CrashLoop".into(), ..RolloutFailure::default() };
    crate::reconcile::rollout::record(&app, status, failure, now);
    world.run();
}

fn broken() -> Value {
    json!({"image": image("2"), "env": [{"name": "A", "value": "a"}], "processes": {"web": {"command": ["exit"]}}})
}

fn spec(world: &World) -> Value {
    json!(world.observed.app.spec)
}

fn live(world: &World) -> &ReleaseSpec {
    let mut all = world.observed.releases.iter().map(|release| &release.spec);
    all.find(|spec| Some(spec.number) == world.status().live_release).unwrap()
}

fn retry(world: &mut World) {
    let app = &mut world.observed.app;
    let attempt = Attempt::of(app).unwrap();
    let settings = attempt.settings(app).unwrap();
    attempt.repeat(&settings, app);
    world.run();
}

#[test]
fn a_failed_change_leaves_the_settings_and_is_retried_with_a_later_config_var() {
    let mut world = running(json!({}));
    let before = spec(&world);
    crash(&mut world, broken());
    assert_eq!((spec(&world), world.outcome()), (before, ("CrashLoop", 2)));
    assert_eq!(Attempt::of(&world.observed.app).unwrap().retry, Retry::Deploy);

    world.observed.app.annotations_mut().insert(REQUEST.into(), "config".into());
    world.configure("KEY", Some("rotated"));
    assert_eq!((world.outcome(), &live(&world).app_image().reference), (("Running", 3), &image("1")));

    world.edit(json!({"processes": {"web": {"replicas": 2}}}));
    retry(&mut world);
    assert_eq!((world.outcome(), &live(&world).app_image().reference), (("Running", 4), &image("2")));
    assert_eq!(spec(&world)["processes"], json!({"web": {"command": ["exit"], "replicas": 2}}));
    assert!(Attempt::of(&world.observed.app).is_none());
}

#[test]
fn a_refused_change_leaves_the_settings_and_its_cause_stays_in_the_status() {
    for (change, reason) in [
        (json!({"processes": {"web": {"volumes": [{"name": "missing", "path": "/data"}]}}}), "VolumeMissing"),
        (json!({"rollout": {"watch": "1h"}}), "InvalidSpec"),
        (json!({"bindings": [{"kind": "Postgres", "name": "missing"}]}), "AddonMissing"),
    ] {
        let mut world = running(json!({}));
        let before = spec(&world);
        world.edit(json!({"image": image("2")}));
        world.edit(change);
        world.run();
        assert_eq!((spec(&world), world.outcome()), (before, (reason, 1)));
        world.observed.app.annotations_mut().insert(REQUEST.into(), "config".into());
        world.configure("KEY", Some("rotated"));
        assert_eq!((world.outcome(), &live(&world).app_image().reference), (("Running", 2), &image("1")));
    }
}

#[test]
fn a_cancelled_build_is_not_started_again() {
    let mut world = running(json!({}));
    world.edit(json!({"image": null, "source": {"blob": {"sha256": "a".repeat(64)}}}));
    world.request_at(DEPLOYED_AT, "1");
    world.request_at(CANCEL, "b1");
    assert_eq!((spec(&world), world.outcome()), (json!({"image": image("1")}), ("Cancelled", 1)));
    assert_eq!(world.observed.builds.len(), 1);
}

#[test]
fn a_config_var_that_fails_is_not_released_over_and_over() {
    let mut world = running(json!({}));
    let data = json!({"MODE": "Y3Jhc2g="});
    world.put(json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "shop-env"}, "data": data}));
    crash(&mut world, broken());
    // The variable is tried once on the live release, since the rest of the change may have caused the failure.
    assert_eq!((world.status().latest_release, &live(&world).app_image().reference), (Some(3), &image("1")));

    let data = json!({"MODE": "YWdhaW4="});
    world.put(json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "shop-env"}, "data": data}));
    crash(&mut world, json!({}));
    assert_eq!(world.outcome(), ("CrashLoop", 4));
}

#[test]
fn a_change_that_waits_for_a_config_var_stays_and_goes_on() {
    let mut world = running(json!({}));
    world.edit(json!({"image": image("2"), "config": {"KEY": {"required": true}}}));
    world.run();
    assert_eq!((&spec(&world)["image"], world.outcome()), (&json!(image("2")), ("MissingConfig", 1)));
    world.configure("KEY", Some("set"));
    assert_eq!(live(&world).app_image().reference, image("2"));
}

#[test]
fn the_settings_follow_a_rollback_and_make_no_release() {
    let mut world = running(json!({}));
    world.edit(json!({"image": image("2"), "processes": {"tick": {"command": ["tick"], "schedule": "@daily"}}}));
    world.run();
    world.edit(json!({"processes": {"web": {"replicas": 2}}}));
    world.request_at(ROLLBACK_TO, "1");
    let want = json!({"image": image("1"), "processes": {"web": {"replicas": 2}}});
    assert_eq!((spec(&world), world.outcome()), (want, ("Running", 3)));
}

#[test]
fn the_settings_of_a_release_without_a_record_are_derived() {
    let mut world = running(json!({"env": [{"name": "A", "value": "old"}], "processes": {"web": {"size": "small"}}}));
    world.configure("KEY", Some("secret"));
    let before = spec(&world);
    world.observed.releases.iter_mut().for_each(|release| drop(release.annotations_mut().remove(RELEASE_SETTINGS)));
    world.edit(json!({"processes": {"web": {"size": "tiny"}}}));
    crash(&mut world, broken());
    assert_eq!((spec(&world), world.outcome()), (before, ("CrashLoop", 3)));
}

#[test]
fn the_app_of_another_tool_keeps_its_change_and_a_config_var_goes_live_first() {
    let mut world = running(json!({}));
    manage(&mut world, "kustomize-controller");
    crash(&mut world, broken());
    assert_eq!((&spec(&world)["image"], world.outcome()), (&json!(image("2")), ("CrashLoop", 2)));
    world.configure("KEY", Some("rotated"));
    world.run();
    let [ahead, again] = [2, 3].map(|at| &world.observed.releases[at]);
    assert!(ahead.status.as_ref().unwrap().live_at.is_some());
    assert_eq!([ahead, again].map(|release| release.spec.app_image().reference.clone()), [image("1"), image("2")]);
}

#[test]
fn a_held_rehearsal_does_not_hold_a_config_var() {
    let mut world = rehearsals::shop();
    world.edit(json!({"image": image("2")}));
    world.observed.app.annotations_mut().insert(crate::api::annotation::REHEARSE.into(), "true@1".into());
    world.request_at(DEPLOYED_AT, "1");
    rehearsals::end(&mut world, 1, "Held");
    world.configure("KEY", Some("rotated"));
    assert_eq!((live(&world).number, &live(&world).app_image().reference), (3, &image("1")));
    assert_eq!(world.outcome(), ("Rehearsing", 4));
}
