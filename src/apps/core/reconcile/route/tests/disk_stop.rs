//! An app that is stopped because its data fills the disk.

use kube_core::ResourceExt as _;
use serde_json::json;

use super::{World, image};
use crate::disk::STOPPED;
use crate::edge::Traffic;
use crate::reconcile::wake;
use crate::render::MIDDLEWARES;

fn stop(world: &mut World) {
    let stop = json!({"claim": {"name": "vol-data", "usedBytes": 2048, "sizeBytes": 1024}});
    world.observed.app.annotations_mut().insert(STOPPED.into(), stop.to_string());
}

fn resume(world: &mut World) {
    world.observed.app.annotations_mut().remove(STOPPED);
    world.run();
    assert_eq!(world.conditions()[0], "Ready True Running");
}

#[test]
fn all_processes_stop_in_the_first_plan_and_return_unchanged() {
    let mut world = World::running(json!({"processes": {
        "web": {"autoscale": {"min": 2, "max": 5}},
        "worker": {"command": ["work"]},
        "tick": {"command": ["tick"], "schedule": "@hourly"},
    }}));
    let workloads = [("Deployment", "shop-web"), ("Deployment", "shop-worker"), ("CronJob", "shop-tick")];
    let specs = |world: &World| workloads.map(|(kind, name)| world.object(kind, name)["spec"].clone());
    let before = specs(&world);
    stop(&mut world);
    for write in world.plan().writes {
        world.apply(write);
    }
    let [web, worker, tick] = specs(&world);
    assert_eq!(json!([web["replicas"], worker["replicas"], tick["suspend"]]), json!([0, 0, true]));
    world.run();
    assert_eq!(world.conditions()[0], "Ready False StoppedForDisk");
    assert!(world.status().hint.as_ref().unwrap().contains("app volumes shell data -a shop"));
    assert_eq!(world.status().processes["web"].ready, 0);
    resume(&mut world);
    assert_eq!((specs(&world), world.status().latest_release), (before, Some(1)));
    assert_eq!(world.warnings, ["StoppedForDisk"]);
}

#[test]
fn web_and_sites_show_the_maintenance_page_during_a_stop() {
    let panel = json!({"command": ["panel"], "port": 5555, "sites": {"admin": {"access": "public"}}});
    let mut world = World::running(json!({"processes": {"web": {}, "panel": panel}}));
    let middlewares = |world: &World| {
        let ingresses = world.observed.edge.route.iter().filter(|live| live["kind"] == "Ingress");
        Vec::from_iter(ingresses.map(|live| live["metadata"]["annotations"][MIDDLEWARES].clone()))
    };
    stop(&mut world);
    world.run();
    assert_eq!(middlewares(&world), ["maintenance@file,retry@file"; 2]);
    resume(&mut world);
    assert_eq!(middlewares(&world), ["retry@file"; 2]);
}

#[test]
fn a_deploy_waits_for_the_end_of_the_stop() {
    let mut world = World::running(json!({}));
    stop(&mut world);
    world.edit(json!({"image": image("2")}));
    world.run();
    assert_eq!((world.status().latest_release, world.replicas()), (Some(1), 0));
    resume(&mut world);
    assert_eq!(world.status().live_release, Some(2));
}

#[test]
fn a_rollout_neither_succeeds_nor_fails_during_a_long_stop() {
    let mut world = World::running(json!({}));
    world.edit(json!({"image": image("2")}));
    world.settle();
    stop(&mut world);
    world.second += 86_400;
    world.run();
    assert_eq!((world.status().live_release, world.status().target_release), (Some(1), Some(2)));
    resume(&mut world);
    assert_eq!((world.status().live_release, world.status().failure.is_none()), (Some(2), true));
}

#[test]
fn no_request_wakes_a_stopped_app() {
    let mut world = World::running(json!({"processes": {"web": {"sleep": {"after": "10s"}}}}));
    world.traffic = Traffic::Checked;
    world.run();
    world.traffic = Traffic::Busy;
    stop(&mut world);
    world.knock("waking");
    assert!(world.plan_by(wake).writes.is_empty());
    world.run();
    assert_eq!((world.replicas(), world.annotation("Ingress", "/sleep")), (0, String::new()));
    resume(&mut world);
    assert_eq!(world.replicas(), 1);
}
