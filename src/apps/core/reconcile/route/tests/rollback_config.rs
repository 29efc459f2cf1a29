//! A rollback and the config vars that have changed since its release.

use kube_core::ResourceExt as _;
use serde_json::json;

use super::{World, image};
use crate::api::annotation::ROLLBACK_TO;

/// v2 has the first image and a leaked key. v4 has the second image and a new key.
fn rotated() -> World {
    let mut world = World::running(json!({}));
    world.configure("KEY", Some("leaked"));
    world.edit(json!({"image": image("2")}));
    world.run();
    world.configure("KEY", Some("rotated"));
    assert_eq!(world.outcome(), ("Running", 4));
    world
}

/// The image and the key of the live release.
fn running(world: &World) -> (String, String) {
    let mut releases = world.observed.releases.iter().map(|release| &release.spec);
    let live = releases.find(|spec| Some(spec.number) == world.status().live_release).unwrap();
    let secret = world.observed.secrets.iter().find(|secret| secret.name_any() == live.env_secret).unwrap();
    let key = String::from_utf8(secret.data.as_ref().unwrap()["KEY"].0.clone()).unwrap();
    (live.app_image().reference.clone(), key)
}

fn refusal(world: &World) -> &str {
    world.status().rollback.as_ref().unwrap().refusal.as_deref().unwrap()
}

#[test]
fn a_rollback_that_would_undo_a_rotation_names_it_and_changes_nothing() {
    let mut world = rotated();
    world.request_at(ROLLBACK_TO, "2");
    assert!(refusal(&world).contains("these config vars: KEY; repeat it with --keep-config"), "{}", refusal(&world));
    assert_eq!((running(&world), world.outcome()), ((image("2"), "rotated".into()), ("Running", 4)));
}

#[test]
fn the_choice_decides_what_runs_and_what_is_stored() {
    for (request, key) in [("2+keep-config", "rotated"), ("2+restore-config", "leaked")] {
        let mut world = rotated();
        world.request_at(ROLLBACK_TO, request);
        assert_eq!((running(&world), world.outcome()), ((image("1"), key.into()), ("Running", 5)));
        assert_eq!(world.config_vars()["KEY"], key);
    }
}

#[test]
fn the_choice_to_restore_does_not_cover_a_later_rotation() {
    let mut world = rotated();
    let version = |world: &World| {
        let secret = world.observed.secrets.iter().find(|secret| secret.name_any() == "shop-env");
        secret.unwrap().resource_version().unwrap()
    };
    let seen = version(&world);
    world.configure("KEY", Some("later"));
    world.request_at(ROLLBACK_TO, &format!("2+restore-config={seen}"));
    assert!(refusal(&world).starts_with("a config var was changed after"), "{}", refusal(&world));
    assert_eq!(running(&world).1, "later");
    world.request_at(ROLLBACK_TO, &format!("2+restore-config={}", version(&world)));
    assert_eq!(running(&world).1, "leaked");
}

#[test]
fn a_rotation_after_a_refused_deploy_is_released_and_outlasts_a_rollback_to_the_live_release() {
    let lacking = json!({"processes": {"web": {"volumes": [{"name": "missing", "path": "/data"}]}}});
    for (spec, reason) in [
        (lacking, "VolumeMissing"),
        (json!({"rollout": {"watch": "1h"}}), "InvalidSpec"),
        (json!({"bindings": [{"kind": "Postgres", "name": "missing"}]}), "AddonMissing"),
    ] {
        let mut world = World::running(json!({}));
        world.configure("KEY", Some("leaked"));
        world.edit(json!({"image": image("2")}));
        world.edit(spec);
        world.configure("KEY", Some("rotated"));
        assert_eq!((running(&world), world.outcome()), ((image("1"), "rotated".into()), (reason, 3)));
        world.request_at(ROLLBACK_TO, "2");
        assert!(refusal(&world).contains("KEY"));
        world.request_at(ROLLBACK_TO, "3");
        assert_eq!((running(&world), world.status().live_release), ((image("1"), "rotated".into()), Some(4)));
    }
}
