//! The exits of instances in the App's status.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube_core::ResourceExt as _;
use serde_json::json;

use super::{World, image};
use crate::api::{annotation, label};

/// A ready pod of the first release, whose container has exited at this second and was restarted.
pub(super) fn restarted(name: &str, reason: &str, code: i32, second: i64) -> Pod {
    let exit = json!({"reason": reason, "exitCode": code, "finishedAt": Timestamp::from_second(second).unwrap()});
    let status = json!({
        "name": "web", "image": "", "imageID": "", "ready": true, "restartCount": 1,
        "state": {"running": {}}, "lastState": {"terminated": exit},
    });
    let pod = json!({
        "metadata": {"name": name, "labels": {label::PROCESS: "web", label::RELEASE: "1"}},
        "spec": {"containers": [{"name": "web", "resources": {"limits": {"memory": "64Mi"}}}]},
        "status": {"phase": "Running", "containerStatuses": [status]},
    });
    bko_base::json::from_value(&pod).unwrap()
}

/// Lets passes see these pods, and returns the kinds that they write.
fn observe(world: &mut World, pods: Vec<Pod>) -> Vec<String> {
    world.observed.answers.pods = Some(pods);
    world.settle()
}

fn exits(world: &World) -> Vec<(i64, &str)> {
    world.status().exits.iter().map(|exit| (exit.at.0.as_second(), exit.message.as_str())).collect()
}

#[test]
fn exits_survive_a_restart_and_a_deploy() {
    let mut world = World::running(json!({}));
    assert_eq!(observe(&mut world, vec![restarted("a", "Error", 3, 10)]), ["App"]);
    assert_eq!(observe(&mut world, vec![restarted("a", "OOMKilled", 137, 40)]), ["App"]);
    observe(&mut world, Vec::new());
    world.observed.app.annotations_mut().insert(annotation::RESTARTED_AT.into(), "1".into());
    world.run();
    world.edit(json!({"image": image("2")}));
    world.run();
    assert_eq!(world.status().live_release, Some(3));
    assert_eq!(exits(&world), [(40, "ran out of memory (limit 64Mi)"), (10, "exited with code 3")]);
    assert!(world.status().exits.iter().all(|exit| exit.release == Some(1)));
}

#[test]
fn the_exit_of_a_process_with_its_own_image_is_kept_once_with_the_release_of_its_time() {
    let mut world = World::new("edge", json!({"processes": {"web": {}, "db": {"image": "db:1"}}}));
    world.run();
    let labels = world.object("Deployment", "shop-db")["spec"]["template"]["metadata"]["labels"].clone();
    let crashed = |second: i64| {
        let mut pod = restarted("a", "Error", 3, second);
        pod.metadata.labels = bko_base::json::from_value(&labels).unwrap();
        vec![pod]
    };
    let releases = |world: &World| Vec::from_iter(world.status().exits.iter().map(|exit| exit.release));
    observe(&mut world, crashed(4_000_000_000));
    observe(&mut world, Vec::new());
    world.edit(json!({"image": image("2")}));
    world.run();
    observe(&mut world, crashed(4_000_000_000));
    assert_eq!(releases(&world), [Some(1)]);
    observe(&mut world, crashed(4_000_000_100));
    assert_eq!(releases(&world), [Some(2), Some(1)]);
}

#[test]
fn a_crash_loop_writes_once_a_minute_and_pushes_out_no_other_cause() {
    let mut world = World::running(json!({}));
    observe(&mut world, vec![restarted("a", "OOMKilled", 137, 1)]);
    let mut writes = 0;
    for second in (10..600).step_by(10) {
        let pods = ["a", "b", "c"].map(|name| restarted(name, "Error", 3, second));
        writes += observe(&mut world, pods.into()).len();
    }
    let seconds = Vec::from_iter(exits(&world).into_iter().map(|(second, _)| second));
    assert_eq!((writes, seconds), (10, vec![550, 490, 430, 370, 310, 1]));
}

#[test]
fn more_exits_than_are_kept_cause_one_write() {
    let mut world = World::running(json!({}));
    let pods = (1..=30).map(|code| restarted(&format!("pod-{code}"), "Error", code, code.into()));
    assert_eq!(observe(&mut world, pods.collect()), ["App"]);
    assert_eq!((exits(&world).len(), exits(&world)[0].0, exits(&world)[19].0), (20, 30, 11));
}

#[test]
fn of_a_command_that_runs_once_only_a_kill_for_memory_is_kept() {
    let mut world = World::running(json!({}));
    let mut pods = vec![restarted("a", "Error", 3, 10), restarted("b", "OOMKilled", 137, 20)];
    pods.iter_mut().for_each(|pod| pod.spec.as_mut().unwrap().restart_policy = Some("Never".into()));
    observe(&mut world, pods);
    assert_eq!(exits(&world), [(20, "ran out of memory (limit 64Mi)")]);
}
