//! An app whose volume has `stopForBackup`.

use jiff::Timestamp;
use serde_json::json;

use super::{World, image};
use crate::api::READY;
use crate::backup_stop::STOPPED_FOR_BACKUP;

fn stopped() -> World {
    let processes = json!({"web": {}, "db": {"command": ["db"], "volumes": [{"name": "data", "path": "/data"}]}});
    let volumes = json!({"data": {"size": "1Gi", "stopForBackup": true}});
    let mut world = World::running(json!({"processes": processes, "volumes": volumes}));
    ask(&mut world, true);
    world.run();
    world
}

/// What the backup writes.
pub(super) fn ask(world: &mut World, stops: bool) {
    let mut volume = json!(*world.observed.volumes[0]);
    let now = Timestamp::from_second(world.second).unwrap();
    let asked = bko_base::condition::new(STOPPED_FOR_BACKUP, stops, STOPPED_FOR_BACKUP, "", None, now);
    volume["status"]["conditions"] = json!([asked]);
    world.put(volume);
    world.settle();
}

fn instances(world: &World) -> [i64; 2] {
    [world.replicas(), world.object("Deployment", "shop-db")["spec"]["replicas"].as_i64().unwrap()]
}

#[test]
fn only_the_writer_stops_and_the_app_neither_fails_nor_rolls() {
    let mut world = stopped();
    let (template, warnings) = (world.object("Deployment", "shop-db")["spec"]["template"].take(), world.warnings.len());
    assert_eq!(instances(&world), [1, 0]);
    assert_eq!(world.conditions()[0], format!("{READY} True StoppedForBackup"));
    assert!(world.status().conditions[0].message.contains("the backup of volume data has stopped db"));
    ask(&mut world, false);
    assert_eq!(instances(&world), [1, 1]);
    assert_eq!(world.status().conditions[0].message, "v1 is starting again after a backup");
    world.run();
    assert_eq!(world.conditions()[0], "Ready True Running");
    assert_eq!(world.object("Deployment", "shop-db")["spec"]["template"], template);
    assert_eq!((world.status().latest_release, world.warnings.len()), (Some(1), warnings));
}

#[test]
fn a_stop_that_nobody_withdraws_expires() {
    let mut world = stopped();
    assert!(world.plan().again.is_some());
    world.second += 32 * 60;
    world.run();
    assert_eq!(instances(&world), [1, 1]);
}

#[test]
fn a_new_release_waits_for_the_end_of_the_stop() {
    let mut world = stopped();
    world.edit(json!({"image": image("2")}));
    world.run();
    assert_eq!((world.status().target_release, instances(&world)), (Some(1), [1, 0]));
    assert!(world.status().conditions[0].message.starts_with("v2 is waiting"));
    ask(&mut world, false);
    world.run();
    assert_eq!((world.status().live_release, instances(&world)), (Some(2), [1, 1]));
}

#[test]
fn a_cron_job_that_gets_the_volume_waits_for_the_backup_too() {
    let mut world = stopped();
    ask(&mut world, false);
    world.edit(json!({"processes": {"report": {"command": ["report"], "schedule": "@daily"}}}));
    world.run();
    ask(&mut world, true);
    assert_eq!(world.object("CronJob", "shop-report")["spec"]["suspend"], true);
}
