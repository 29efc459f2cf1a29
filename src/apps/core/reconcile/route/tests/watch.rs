//! A worker without a health check, which crashes only some time after its start.

use jiff::Timestamp;
use serde_json::json;

use super::{World, image};

/// v2 began to roll at second 100, and its Deployments are complete.
fn rolling(rollout: serde_json::Value) -> World {
    let mut world = World::running(json!({"processes": {"web": {}, "worker": {"command": ["work"]}}}));
    world.second = 100;
    world.edit(json!({"image": image("2"), "rollout": rollout}));
    world.settle();
    world.converge();
    world
}

/// At `now`, the worker has been running since `started`. Each of its earlier runs has crashed after `length` seconds.
fn see(world: &mut World, now: i64, started: i64, (restarts, length): (i32, i64)) {
    let at = |second| Timestamp::from_second(second).unwrap();
    let mut pod = world.object("Deployment", "shop-worker")["spec"]["template"].take();
    (pod["metadata"]["name"], pod["metadata"]["creationTimestamp"]) = (json!("worker"), json!(at(100)));
    let exit = json!({"exitCode": 1, "reason": "Error", "startedAt": at(started - length), "finishedAt": at(started)});
    let container = json!({
        "name": "worker", "image": "", "imageID": "", "ready": true, "restartCount": restarts,
        "state": {"running": {"startedAt": at(started)}}, "lastState": {"terminated": (restarts > 0).then_some(exit)},
    });
    let ready = json!({"type": "Ready", "status": "True"});
    pod["status"] = json!({"phase": "Running", "conditions": [ready], "containerStatuses": [container]});
    let answers = &mut world.observed.answers;
    (answers.pods, answers.events) = (Some(vec![bko_base::json::from_value(&pod).unwrap()]), Some(Vec::new()));
    answers.previous_logs.insert("worker".into(), "cannot import redis".into());
    world.second = now;
    world.settle();
}

#[test]
fn a_worker_that_crashes_after_the_usual_watch_fails_its_release() {
    for length in [10, 25] {
        let mut world = rolling(json!({}));
        see(&mut world, 99 + length, 100, (0, 0));
        see(&mut world, 99 + 2 * length, 100 + length, (1, length));
        assert_eq!(world.status().live_release, Some(1));
        see(&mut world, 101 + 2 * length, 100 + 2 * length, (2, length));
        let failure = world.status().failure.clone().unwrap();
        assert_eq!((failure.reason.as_str(), world.status().target_release), ("CrashLoop", Some(1)));
    }
}

#[test]
fn a_worker_that_stays_up_goes_live_after_the_longer_watch_or_the_apps_own() {
    let mut world = rolling(json!({}));
    see(&mut world, 127, 100, (0, 0));
    assert_eq!(world.status().live_release, Some(1));
    see(&mut world, 128, 100, (0, 0));
    assert_eq!(world.outcome(), ("Running", 2));

    let mut world = rolling(json!({"watch": "2s"}));
    see(&mut world, 102, 100, (0, 0));
    assert_eq!(world.outcome(), ("Running", 2));
}

#[test]
fn a_live_worker_that_keeps_crashing_is_not_healthy_between_its_crashes() {
    let mut world = rolling(json!({}));
    see(&mut world, 128, 100, (0, 0));
    see(&mut world, 450, 400, (3, 60));
    assert_eq!((world.outcome(), world.status().processes["worker"].failing), (("CrashLoop", 2), 1));
    see(&mut world, 465, 400, (3, 60));
    assert_eq!(world.outcome(), ("Running", 2));
}
