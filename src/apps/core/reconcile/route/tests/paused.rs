//! A schedule that is paused and resumed.

use kube_core::ResourceExt as _;
use serde_json::json;

use super::{World, image};
use crate::schedule::PAUSED;

/// Whether the CronJob is suspended, whether the status says paused, the next run's second, and the skipped runs.
fn state(world: &World) -> (bool, bool, Option<i64>, u32) {
    let status = world.status().processes["report"].schedule.as_ref().unwrap();
    let is_suspended = world.object("CronJob", "shop-report")["spec"]["suspend"] == true;
    (is_suspended, status.paused, status.next_at.as_ref().map(|at| at.0.as_second()), status.skipped)
}

/// Gives the CronJob the status that it has after one run at the time 0.
fn has_run(world: &mut World) {
    let mut live = world.object("CronJob", "shop-report");
    live["status"] = json!({"lastScheduleTime": "1970-01-01T00:00:00Z"});
    world.put(live);
    world.run();
}

#[test]
fn a_pause_survives_a_deploy_makes_no_release_and_skips_no_run() {
    let report = json!({"command": ["report"], "schedule": "@hourly"});
    let mut world = World::running(json!({"processes": {"web": {}, "report": report}}));
    has_run(&mut world);
    assert_eq!(state(&world), (false, false, Some(3600), 0));

    let key = format!("{PAUSED}report");
    world.observed.app.annotations_mut().insert(key.clone(), "true".into());
    world.run();
    assert_eq!((state(&world), world.status().latest_release), ((true, true, None, 0), Some(1)));

    world.second = 5 * 3600 + 1800;
    world.edit(json!({"image": image("2")}));
    world.run();
    has_run(&mut world);
    assert_eq!((state(&world), world.status().live_release), ((true, true, None, 0), Some(2)));

    world.observed.app.annotations_mut().remove(&key);
    world.run();
    assert_eq!(state(&world), (false, false, Some(6 * 3600), 0));
    assert_eq!(world.warnings, [""; 0]);
}
