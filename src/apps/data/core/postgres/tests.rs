//! The log and the extensions of a database, planned in memory. The test plays the pods.

mod classes;
mod cnpg;
mod copies;
mod sizes;
mod sleep;
mod upgrades;
mod world;

use bko_apps_core::config::Place;
use jiff::SignedDuration;
use serde_json::{Value, json};

use self::world::{BEGIN, World, ended, names, order, steps};
use crate::dump::job::Report;
use crate::dump::listing::{self, Log};
use crate::dump::log::Span;
use crate::names::BACKUP_NAMESPACE;

#[test]
fn without_the_switch_and_in_a_preview_a_server_is_what_it_is_without_a_location() {
    let mut plain = World::new(json!({}), false);
    plain.config.backup = Place::default();
    let plain = plain.server();
    let script = plain["spec"]["containers"][0]["command"][2].as_str().unwrap();
    let (_check_of_the_disk, start) = script.split_once("\nfi\n").unwrap();
    assert_eq!(start, include_str!("start.sh"));
    let mut preview = World::new(json!({}), true);
    preview.is_preview = true;
    for mut world in [World::running(json!({}), false), preview] {
        assert_eq!(world.server(), plain);
        assert!(world.condition("Log").is_null() && world.jobs().streamers.all.is_empty());
    }
}

#[test]
fn the_log_has_its_own_password_and_a_fifth_of_the_disk_that_there_is() {
    let mut world = World::running(json!({}), true);
    let (before, password) = (world.server(), world.secret("db-postgres-log", "password"));
    assert!(password != world.secret("db-app", "password") && !before.to_string().contains(&password));
    let script = before["spec"]["containers"][0]["command"][2].as_str().unwrap();
    assert!(script.find("alone() {") < script.find("bko_log") && script.rfind("bko_log") < script.find("$SETTINGS"));
    assert_eq!(world.secret("db-postgres-log", "bound"), "1024MB");

    world.database["spec"]["storage"] = json!("50Gi");
    for (disk, bound) in [("5Gi", "1024MB"), ("50Gi", "10240MB")] {
        world.one("PersistentVolumeClaim")["status"] = json!({"capacity": {"storage": disk}});
        assert_eq!(world.server(), before, "a disk that grows restarts the server");
        assert_eq!(world.secret("db-postgres-log", "bound"), bound);
    }
}

#[test]
fn no_step_has_both_the_database_and_the_location() {
    let mut world = World::running(json!({}), true);
    world.stream(true);
    let (streamer, base) = (world.one("Deployment").clone(), world.job("base-").unwrap());
    let reach = |step: &Value| {
        let files = step["volumeMounts"][2]["name"].as_str().unwrap_or("nothing");
        let place = if step["env"].to_string().contains("AWS_") { " and place" } else { "" };
        format!("{}: {files}{place}", step["name"].as_str().unwrap())
    };
    assert_eq!(Vec::from_iter(steps(&streamer).iter().map(reach)), ["receive: log", "ship: key and place"]);
    let want =
        ["take-base: database", "fetch-log: writer and place", "prove-base: key", "upload-base: writer and place"];
    assert_eq!(Vec::from_iter(steps(&base).iter().map(reach)), want);
    let secret = world.all::<Value>("Secret", BACKUP_NAMESPACE).remove(0);
    assert_eq!(secret["metadata"]["ownerReferences"][0]["uid"], streamer["metadata"]["uid"]);
    assert!(secret["data"]["url"].is_null() && secret["data"]["log-url"].is_string(), "{secret}");
    let folder = order(&streamer).log.unwrap().folder;
    assert!(folder.starts_with("logs/app-shop/") && order(&base).log.unwrap().folder == folder, "{folder}");
}

#[test]
fn a_pod_that_never_stores_the_log_is_told_after_five_minutes() {
    let mut world = World::running(json!({}), true);
    world.says("Log", "Starting", "not being archived yet");
    assert!(world.job("base-").is_none() && world.trouble().is_none());
    world.wait(301);
    assert!(world.trouble().unwrap().starts_with("the write-ahead log is not being archived: "));
}

#[test]
fn a_gap_is_shown_and_gets_a_base_and_a_short_outage_gets_none() {
    let mut world = World::streaming();
    for has_gap in [false, true] {
        world.stream(false);
        world.says("Log", "Interrupted", "");
        assert_eq!(world.trouble(), None);
        world.stream(true);
        world.says("Log", "Starting", "has not been checked for gaps yet");
        world.list(has_gap);
        assert_eq!(world.job("base-").is_some(), has_gap);
    }
    world.says("Log", "Gap", "until there is a new base backup");
    world.end("base-", 1, "the bucket is full");
    world.says("Log", "BaseFailed", "the bucket is full");
    assert!(world.job("base-").is_none() && world.trouble().is_some());
    world.wait(60);
    world.end("base-", 0, &json!(Report::default()).to_string());
    world.says("Log", "Streaming", "");
    assert!(world.job("base-").is_none(), "the listing is older than that base");
}

#[test]
fn gaps_that_keep_opening_get_six_bases_in_an_hour() {
    let mut world = World::streaming();
    for _ in 0..5 {
        world.list(true);
        world.end("base-", 0, &json!(Report::default()).to_string());
    }
    world.list(true);
    assert!(world.job("base-").is_none());
    world.wait(3600);
    assert!(world.job("base-").is_some());
}

#[test]
fn a_base_follows_the_dump_of_the_schedule_and_of_a_request() {
    let (mut world, proved) = (World::streaming(), json!(Report::default()).to_string());
    for (seconds, request) in [(15 * 3600, None), (60, Some("now"))] {
        if let Some(request) = request {
            world.database["metadata"]["annotations"] = json!({"shpyrd.io/backup-at": request});
        }
        world.wait(seconds);
        assert!(world.job("base-").is_none());
        world.end("dump-", 0, &proved);
        assert_eq!(order(&world.job("base-").unwrap()).retention_hours, Some(14 * 24));
        world.end("base-", 0, &proved);
        assert!(world.jobs().all.is_empty());
    }
    assert_eq!(world.trouble(), None);
    world.now += SignedDuration::from_hours(37);
    assert_eq!(world.trouble().unwrap(), "a base backup for point-in-time recovery is 13 hours overdue");
}

#[test]
fn a_new_location_has_none_of_the_proofs_and_gets_a_dump_and_a_base_at_once() {
    let (mut world, proved) = (World::streaming(), json!(Report::default()).to_string());
    world.database["metadata"]["annotations"] = json!({"shpyrd.io/backup-at": "now"});
    world.wait(60);
    world.end("dump-", 0, &proved);
    world.end("base-", 0, &proved);
    let proofs = |world: &World| {
        let status = &world.database["status"];
        [&status["lastGoodBackup"], &status["log"]["lastGoodBase"]].map(Value::is_string)
    };
    assert_eq!(proofs(&world), [true, true]);
    world.config.backup.url = "s3://other".into();
    world.wait(60);
    world.stream(true);
    assert_eq!(proofs(&world), [false, false]);
    world.says("Log", "Starting", "waiting for the first base backup");
    for job in ["dump-", "base-"] {
        assert_eq!(order(&world.job(job).unwrap()).place.url, "s3://other");
        world.end(job, 0, &proved);
    }
    assert_eq!(proofs(&world), [true, true]);
}

#[test]
fn a_proof_that_ends_its_pod_costs_no_base() {
    let mut world = World::running(json!({}), true);
    world.stream(true);
    world.exit(
        "base-",
        "initContainerStatuses",
        &[("take-base", 0, ""), ("fetch-log", 0, ""), ("prove-base", 137, "")],
    );
    let second = world.job("base-").unwrap();
    assert!(names(&second) == ["take-base", "upload-base"] && order(&second).lost_proof.is_some());
    world.end("base-", 0, &json!(Report { unproved: Some("killed".into()), ..Report::default() }).to_string());
    world.says("Log", "BaseFailed", "stored, but not verified: killed");
    world.wait(3600);
    assert!(world.job("base-").is_none() && world.database["status"]["log"]["lastGoodBase"].is_null());
}

#[test]
fn the_pod_of_the_log_follows_its_settings_and_goes_with_the_switch_or_the_database() {
    let mut world = World::streaming();
    let first = world.one("Deployment").clone();
    world.config.backup.recipients = vec!["age1new".into()];
    world.settle();
    assert!(world.jobs().streamers.all.len() == 1 && world.one("Deployment")["metadata"] != first["metadata"]);
    world.config.backup.log = false;
    world.settle();
    assert!(world.jobs().streamers.all.is_empty());
    assert!(world.condition("Log").is_null() && world.database["status"]["log"].is_null());
    let server = world.server().to_string();
    assert!(server.contains("/pg_replslot/bko_log_*") && !server.contains("LOG_PASSWORD"), "{server}");

    let mut world = World::streaming();
    world.database["spec"]["deletionPolicy"] = json!("Retain");
    world.database["metadata"]["deletionTimestamp"] = json!(BEGIN);
    world.settle();
    assert!(world.jobs().streamers.all.is_empty() && world.project().secret("db-postgres-log").is_none());
}

#[test]
fn only_a_time_or_the_own_name_replays_the_log() {
    for (recovery, log, replays) in [
        (json!({"from": "db"}), true, true),
        (json!({"from": "old", "targetTime": BEGIN}), true, true),
        (json!({"from": "old", "targetTime": BEGIN}), false, false),
        (json!({"from": "old"}), true, false),
        (json!({"from": "db", "backup": "20260101-020000"}), true, false),
    ] {
        let world = World::running(json!({"recovery": recovery}), log);
        let job = world.job("dump-").unwrap();
        assert_eq!([names(&job).contains(&"replay".into()), order(&job).log.is_some()], [replays; 2], "{recovery}");
        assert!(world.jobs().streamers.all.is_empty(), "the log of an empty database would be the newest");
    }
}

#[test]
fn a_log_is_replayed_by_its_own_version_and_its_instant_is_told() {
    let mut world = World::new(json!({"version": "18", "recovery": {"from": "db", "targetTime": BEGIN}}), false);
    let span = |hours: i64, version| {
        let from = world.now + SignedDuration::from_hours(hours);
        Span { from, to: from + SignedDuration::from_hours(2), version }
    };
    world.put_listing(Log { spans: vec![span(-1, 15), span(5, 17)], version: Some(17), wants_base: false });
    world.settle();
    world.one("StatefulSet")["status"] = json!({"readyReplicas": 1, "updatedReplicas": 1});
    world.settle();
    let (all, images) = (steps(&world.job("dump-").unwrap()), &world.config.addons.postgres);
    assert!(all[1]["image"] == images["15"].as_str() && all[2]["image"] == images["18"].as_str());
    world.end(
        "dump-",
        0,
        &json!(Report { name: "base".into(), instant: Some(world.now), ..Report::default() }).to_string(),
    );
    world.says("Restored", "Restored", &format!("restored from the write-ahead log of \"db\" at {BEGIN}: "));
    assert!(world.condition("RestoredEarlier").is_null());
}

#[test]
fn a_restore_that_falls_short_names_the_time_that_it_has_reached() {
    let reached = "2020-03-01T02:00:00Z";
    for (name, instant) in [("base", reached.parse().ok()), ("20200301-020000", None)] {
        let mut world = World::running(json!({"recovery": {"from": "old", "targetTime": BEGIN}}), true);
        world.end("dump-", 0, &json!(Report { name: name.into(), instant, ..Report::default() }).to_string());
        world.says("RestoredEarlier", "Restored", &format!("the backups reach only {reached}, not {BEGIN}"));
    }
    let mut world = World::running(json!({"recovery": {"from": "old"}}), true);
    let report = Report { name: "20200301-020000".into(), lacks_later_data: true, ..Report::default() };
    world.end("dump-", 0, &json!(report).to_string());
    world.says(
        "RestoredEarlier",
        "Restored",
        &format!("the restore reaches only {reached}, and the backups go further"),
    );
}

#[test]
fn a_database_that_is_restored_under_a_new_name_is_dumped_at_once() {
    for (from, is_dumped) in [("old", true), ("db", false)] {
        let mut world = World::running(json!({"recovery": {"from": from}}), true);
        world.end("dump-", 0, &json!(Report { name: "a".into(), ..Report::default() }).to_string());
        world.says("Restored", "Restored", &format!("restored from the backup a of {from:?}: "));
        assert_eq!(world.job("dump-").is_some_and(|job| names(&job)[0] == "take"), is_dumped, "{from}");
    }
}

#[test]
fn a_failed_restore_names_its_way_out() {
    for (said, reason, way) in [
        ("this project has no proved backup of a database of that name", "NoBackup", "pg accept-empty db"),
        ("the backup location does not answer", "RestoreFailed", "the restore will be retried"),
        ("permission denied to create extension \"vector\"", "RestoreFailed", "pg update db --extension"),
    ] {
        let mut world = World::running(json!({"recovery": {"from": "db"}}), true);
        world.end("dump-", 1, said);
        world.says("Ready", reason, way);
    }
}

#[test]
fn a_log_that_fails_offers_the_newest_proved_dump_and_takes_it_only_when_asked() {
    let mut world = World::running(json!({"recovery": {"from": "db"}}), true);
    let dumps = [("20260101-110000", "Unproved"), ("20260101-020000", "Proved"), ("20251231-020000", "Proved")];
    let listed = json!({"databases": {"db": dumps.map(|(name, phase)| json!({"name": name, "phase": phase}))}});
    let metadata = json!({"name": listing::SECRET, "namespace": "app-shop"});
    world.put(json!({"kind": "Secret", "metadata": metadata, "stringData": {listing::KEY: listed.to_string()}}));
    world.end("dump-", 1, &"the base is damaged ".repeat(50));
    let offer = "dump from 2026-01-01T02:00:00Z, 10h old: \
                 `bko-install app pg restore db --as db --backup 20260101-020000 --app shop` restores it, and loses";
    world.says("Ready", "RestoreFailed", offer);
    assert!(order(&world.job("dump-").unwrap()).log.is_some());

    world.database["spec"]["recovery"]["backup"] = json!("20260101-020000");
    world.remove(&world.all::<Value>("Pod", BACKUP_NAMESPACE)[0]);
    world.one("Job")["status"] = json!({"conditions": [{"type": "Failed", "status": "True", "reason": "Why"}]});
    world.says("Ready", "Restoring", "");
    let taken = order(&world.job("dump-").unwrap());
    assert_eq!((taken.name.as_deref(), taken.log), (Some("20260101-020000"), None));
    world.end("dump-", 1, "it is damaged too");
    world.says("Ready", "RestoreFailed", "--backup 20251231-020000");
}

#[test]
fn a_restore_says_what_it_waits_for_and_a_late_failure_stays_to_be_seen() {
    for (type_, reason) in [("Ready", "Restoring"), ("WaitingForServer", "WaitingForServer")] {
        World::new(json!({"recovery": {"from": "db"}}), true).says(type_, reason, "the server is not ready");
    }
    let mut world = World::running(json!({"recovery": {"from": "db"}}), true);
    world.wait(601);
    world.wait(170);
    world.says("Ready", "RestoreFailed", "the Job could not create a pod");
    world.wait(10);
    world.says("Ready", "Restoring", "the Job's pod is starting");

    world.exit("dump-", "containerStatuses", &[]);
    let unplaced = json!({"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "no room"});
    world.one("Pod")["status"] = json!({"phase": "Pending", "conditions": [unplaced]});
    world.says("Ready", "Restoring", "no room");
    world.now += SignedDuration::from_hours(1);
    let mut steps = ended(&[("last", 1, "it broke")]);
    steps[0]["state"]["terminated"]["finishedAt"] = json!(world.now);
    world.one("Pod")["status"] = json!({"containerStatuses": steps});
    world.says("Ready", "RestoreFailed", "it broke");
}

#[test]
fn a_missing_extension_is_told_and_stops_no_backup() {
    let mut world = World::running(json!({"extensions": ["vector", "pg_stat_statements"]}), true);
    let pod = world.server()["spec"].take();
    assert!(pod["initContainers"][0]["readinessProbe"].is_null());
    for words in ["vector pg_stat_statements", "shared_preload_libraries=pg_stat_statements"] {
        assert!(pod["initContainers"][0]["env"].to_string().contains(words), "{pod}");
    }
    let statuses = ended(&[("extensions", 0, "vector: extension \"vector\" is not available\n")]);
    let status = json!({"initContainerStatuses": statuses, "conditions": [{"type": "Ready", "status": "True"}]});
    let metadata = json!({"name": "db-postgres-0", "namespace": "app-shop"});
    world.put(json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "status": status}));
    world.says("Ready", "NoExtension", "is not available; ask an administrator to set the value");
    world.stream(true);
    assert!(world.job("base-").is_some());

    world.database["spec"]["extensions"] = json!([]);
    assert!(world.server()["spec"]["initContainers"].is_null());
    world.database["spec"]["extensions"] = json!(["vector\"; DROP"]);
    world.says("Ready", "InvalidSpec", "extensions: expected up to 63 lowercase letters");
}

#[test]
fn the_log_gets_no_room_that_the_claim_lacks_and_a_server_that_has_it_runs_on() {
    let mut world = World::running(json!({"storage": "1Gi"}), false);
    let small = world.server();
    world.database["spec"]["storage"] = json!("20Gi");
    assert_eq!(world.server(), small);
    let ask = |world: &mut World, size: &str| {
        world.one("PersistentVolumeClaim")["spec"]["resources"]["requests"]["storage"] = json!(size);
        world.server()
    };
    let large = ask(&mut world, "20Gi");
    assert!(large.to_string().contains("max_wal_size=1GB"), "{large}");
    assert_eq!(ask(&mut world, "1Gi"), large);
}

#[test]
fn a_drill_stores_neither_a_log_nor_a_dump() {
    let mut world = World::streaming();
    world.config.drill = true;
    world.wait(50 * 3600);
    world.says("Backups", "NoPlace", "restore drill");
    assert!(world.database["status"]["backups"][0].is_null());
    world.database["metadata"]["annotations"] = json!({"shpyrd.io/backup-at": "now"});
    world.wait(60);
    assert_eq!(world.database["status"]["backups"][0]["phase"], "Failed");
    assert!(world.jobs().all.is_empty() && world.jobs().streamers.all.is_empty());
}
