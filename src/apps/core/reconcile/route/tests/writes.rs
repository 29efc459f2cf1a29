//! What a deploy writes, and in which order.

use jiff::Timestamp;
use serde_json::json;

use super::{World, image};
use crate::api::{AppPhase, ReleasePhase};
use crate::reconcile::plan;

fn running() -> World {
    let mut world = World::new("none", json!({}));
    world.run();
    world
}

/// Makes the writes of one plan, and returns their kinds.
fn step(world: &mut World) -> Vec<String> {
    world.plan().writes.into_iter().map(|write| world.apply(write)).collect()
}

#[test]
fn a_deploy_writes_four_times_before_its_deployment_and_lists_no_pods() {
    let mut world = running();
    world.edit(json!({"image": image("2")}));
    for kind in ["App", "Release", "Secret", "App"] {
        assert_eq!(step(&mut world), [kind]);
    }
    let status = world.status();
    assert_eq!((status.latest_release, status.target_release), (Some(2), Some(2)));
    assert_eq!(status.phase, Some(AppPhase::Deploying));

    assert_eq!(plan(&world.observed, &world.settings, Timestamp::UNIX_EPOCH).err(), None);
    assert_eq!(step(&mut world), ["Deployment"]);
    assert_eq!(world.settle(), ["Release", "App"]);
    assert_eq!(world.observed.releases[1].phase(), ReleasePhase::RollingOut);
}

/// An app whose second Release has just been created, with two processes that have a Secret each.
fn with_new_stack() -> World {
    let mut world = running();
    let process = json!({"image": "db:1", "env": {"PASSWORD": "${KEY:-none}"}});
    world.edit(json!({"processes": {"db": process, "replica": process}}));
    for _ in 0..8 {
        if world.observed.releases.len() < 2 {
            step(&mut world);
        }
    }
    assert_eq!((world.observed.releases.len(), world.status().latest_release), (2, Some(1)));
    world
}

#[test]
fn a_stack_gets_all_its_secrets_and_then_its_count_and_its_target_in_one_write() {
    let mut world = with_new_stack();
    assert_eq!(step(&mut world), ["Secret"; 3]);
    assert_eq!(step(&mut world), ["App"]);
    assert_eq!((world.status().latest_release, world.status().target_release), (Some(2), Some(2)));
}

#[test]
fn no_secret_is_replaced_before_the_count() {
    let mut world = with_new_stack();
    let name = world.observed.releases[1].spec.resolved["db"].secret.clone().unwrap();
    world.put(json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}}));
    assert_eq!(step(&mut world), ["App"]);
    assert_eq!((world.status().latest_release, world.status().target_release), (Some(2), Some(1)));
}

#[test]
fn a_deployment_that_is_changed_again_and_again_holds_back_no_status() {
    let mut world = running();
    world.edit(json!({"image": image("2")}));
    for kind in ["App", "Release", "Secret", "App", "Deployment"] {
        assert_eq!(step(&mut world), [kind]);
    }
    let mut changed = world.object("Deployment", "shop-web");
    changed["metadata"]["generation"] = json!(9);
    world.put(changed);
    assert_eq!(step(&mut world), ["Deployment", "Release", "App"]);
}

#[test]
fn a_complete_rollout_writes_the_status_twice() {
    let mut world = running();
    world.edit(json!({"image": image("2")}));
    world.settle();
    world.converge();
    assert_eq!(world.settle(), ["App", "Release", "Release", "App", "Event"]);
    assert_eq!((world.status().live_release, world.status().phase), (Some(2), Some(AppPhase::Running)));
}

#[test]
fn an_outdated_app_leads_to_no_release_and_no_workload() {
    let mut world = running();
    let outdated = world.observed.app.clone();
    world.edit(json!({"image": image("2")}));
    world.settle();
    world.observed.app = outdated;
    world.observed.secrets.retain(|secret| secret.metadata.name.as_deref() != Some("shop-v2-env"));
    // The API server would refuse the second.
    for kind in ["Secret", "App"] {
        assert_eq!(step(&mut world), [kind]);
    }
}

#[test]
fn a_release_whose_secret_is_refused_is_counted() {
    let mut world = running();
    world.edit(json!({"image": image("2")}));
    for kind in ["App", "Release"] {
        assert_eq!(step(&mut world), [kind]);
    }
    let refusal = crate::reconcile::refused(&world.observed.app, "WriteRefused", None, "no", Timestamp::UNIX_EPOCH);
    for write in refusal.writes {
        world.apply(write);
    }
    assert_eq!(step(&mut world), ["App"]);
    assert_eq!((world.status().latest_release, world.status().phase), (Some(2), Some(AppPhase::Failed)));
}
