//! Whole rehearsals of an update, in memory.

use bko_apps_core::api::RehearsalPhase::{Failed, Held, Passed, Running};
use bko_apps_core::api::{annotation, label};
use serde_json::{Value, json};

use super::world::{PROJECT, World, read};
use super::{has_failed, has_job, order};
use crate::rehearsal_agent::{Count, Prove};
use crate::rehearsal_report;

const BACKUP: &str = "20260101-120000";

/// The update of a stack in which `web` starts after `store`, which has a volume, and `worker` declares no order.
fn stack() -> World {
    let mut world = World::new();
    let service = |more: Value| {
        let mut process = json!({"image": "stock:1", "port": 80});
        bko_base::json::merge(&mut process, more);
        process
    };
    let candidate = &mut world.rehearsal.spec.candidate;
    candidate.bindings.clear();
    candidate.processes = read(&json!({
        "store": service(json!({"volumes": [{"name": "data", "path": "/data"}], "hostNames": ["files"]})),
        "web": service(json!({"after": ["store"]})),
        "worker": service(json!({})),
        "report": service(json!({"schedule": "@daily"})),
    }));
    let pinned = json!({"pinned": {"image": {"reference": format!("stock@sha256:{:064}", 7)}}});
    candidate.resolved = read(&json!({"store": pinned, "web": pinned, "worker": pinned}));
    candidate.rollout = None;
    world.rehearsal.spec.update = true;
    world.rehearsal.metadata.creation_timestamp = Some(read(&json!(world.now)));
    world.config.backup.volumes = true;
    let status = json!({"phase": "Bound", "lastGoodBackup": "2026-01-01T02:00:00Z"});
    let metadata = json!({"name": "data", "namespace": PROJECT});
    world.observed.volumes = vec![read(&json!({"metadata": metadata, "spec": {"size": "1Gi"}, "status": status}))];
    world
}

fn set_copy(world: &mut World, phase: &str, conditions: &[(&str, &str)]) {
    let condition = |(type_, message): &(&str, &str)| json!({"type": type_, "status": "True", "reason": "", "message": message, "lastTransitionTime": world.now});
    let conditions = Vec::from_iter(conditions.iter().map(condition));
    world.get("Volume", "rehearsal-")["status"] = json!({"phase": phase, "conditions": conditions});
    world.settle();
}

fn census(files: u32) -> Value {
    json!({"files": files, "bytes": 1000 * files, "sample": Vec::from_iter((0..files).map(|path| (path, 1000)))})
}

/// The volume has a new backup, and its copy exists.
fn restoring() -> World {
    let mut world = stack();
    world.settle();
    assert_eq!(world.verdict().2, "backing up the volume data first");
    let volume = &mut world.observed.volumes[0];
    assert_eq!(json!(volume.metadata.annotations)[annotation::BACKUP_AT], "rehearsal shop-r3");
    volume.status.as_mut().unwrap().data.last_good_backup = Some(read(&json!(world.now)));
    world.settle();
    world
}

/// The copy has ten files, and the first processes have their Jobs.
fn starting() -> World {
    let mut world = restoring();
    world.run("r3-names", true);
    set_copy(&mut world, "Bound", &[("Restored", ""), ("VerifiedOrigin", BACKUP)]);
    world.report("r3-before-data", &census(10));
    world
}

/// All processes have been healthy for long enough.
fn steady() -> World {
    let mut world = starting();
    world.run("r3-new-store", true);
    world.run("r3-new-worker", true);
    assert!(has_job(&world, "r3-new-web"));
    world.run("r3-new-web", true);
    world.wait(19);
    assert!(!has_job(&world, "r3-after-data"));
    world.wait(1);
    world
}

#[track_caller]
fn is_held(world: &World, reason: &str, words: &str) {
    let (phase, found, message) = world.verdict();
    assert!(phase == Held && found == reason && message.contains(words), "{phase:?} {found}: {message}");
    assert_eq!(json!(world.made), json!([]));
}

#[test]
fn a_healthy_stack_that_keeps_its_files_passes_and_leaves_nothing() {
    let mut world = steady();
    let count = &world.get("Pod", "r3-after-data")["spec"]["containers"][0]["env"][0]["value"];
    assert_eq!(serde_json::from_str::<Count>(count.as_str().unwrap()).unwrap().sample.len(), 10);
    world.report("r3-after-data", &census(9));
    assert_eq!((world.rehearsal.phase(), world.made.len(), world.observed.volumes.len()), (Passed, 0, 1));
    let report = rehearsal_report::text(&world.rehearsal);
    for part in ["data: 10 files with ", BACKUP, "afterwards 9 files", "store is healthy; web is healthy", "Cron jobs"]
    {
        assert!(report.contains(part), "{report}");
    }
}

#[test]
fn processes_start_in_order_on_the_copy_and_know_only_each_other() {
    let mut world = starting();
    let started = ["store", "worker", "web", "report"].map(|name| has_job(&world, &format!("r3-new-{name}")));
    assert_eq!(started, [true, true, false, false]);
    let copy = world.get("Volume", "rehearsal-").clone();
    let want =
        json!({"size": "1Gi", "deletionPolicy": "Delete", "backups": {"enabled": false}, "recovery": {"from": "data"}});
    assert_eq!(copy["spec"], want);
    let name_server = world.get("Pod", "r3-names").clone();
    assert!(name_server["metadata"]["labels"][label::REHEARSED_PROCESS].is_null());
    let address = name_server["status"]["podIP"].as_str().unwrap();
    let pod = world.get("Pod", "r3-new-store").clone();
    let claims = pod["spec"]["volumes"].as_array().unwrap().iter().filter_map(|it| it.get("persistentVolumeClaim"));
    let claims = Vec::from_iter(claims.map(|claim| claim["claimName"].as_str().unwrap().to_owned()));
    assert_eq!(claims, [format!("vol-{}", copy["metadata"]["name"].as_str().unwrap())]);
    assert_eq!(pod["spec"]["dnsConfig"]["nameservers"], json!([address]));
    assert_eq!(pod["spec"]["initContainers"][0]["name"], "0-prove");
    assert!(pod["spec"]["containers"][0]["envFrom"].is_null());
    let proof: Prove = order(&mut world, "r3-new-store", "0-prove");
    assert!(proof.closed.iter().any(|(_, closed)| closed.to_string() == format!("{address}:5434")));
    assert_eq!(proof.announce.unwrap().1, ["files", "store", "shop-store"]);
}

#[test]
fn a_healthy_image_that_wipes_the_volume_is_held_with_its_log() {
    let mut world = steady();
    world.log = "starting afresh".into();
    world.report("r3-after-data", &census(1));
    is_held(&world, "FilesLost", "most files in the copy of the volume data: it had 10 files");
    assert_eq!(world.status().log_tail.unwrap(), "starting afresh");
}

#[test]
fn a_process_that_exits_gets_another_attempt_only_after_another_has_become_healthy() {
    let mut world = starting();
    world.log = "connection refused".into();
    world.run("r3-new-store", false);
    world.end("r3-new-worker", 1);
    world.wait(5);
    assert!(world.rehearsal.phase() == Running && !has_job(&world, "r3-new2-worker"));
    world.run("r3-new-store", true);
    world.run("r3-new-web", true);
    world.wait(2);
    world.end("r3-new2-worker", 1);
    is_held(&world, "NewReleaseFails", "on the copy of the data, worker exited with code 1");
    assert_eq!(world.status().log_tail.unwrap(), "connection refused");
}

#[test]
fn a_process_that_never_becomes_healthy_is_held_after_its_deadline() {
    let mut world = starting();
    world.run("r3-new-store", false);
    world.run("r3-new-worker", true);
    world.wait(601);
    is_held(&world, "NewReleaseFails", "store did not pass its health check within");
}

#[test]
fn a_copy_without_room_is_held_and_only_a_cancellation_fails() {
    let mut world = restoring();
    set_copy(
        &mut world,
        "Failed",
        &[("Ready", "the disk is too full; the restore will be retried; to start empty, run")],
    );
    is_held(&world, "NoCopy", "");
    assert_eq!(world.verdict().2, "the volume data cannot be copied: the disk is too full");

    let mut world = starting();
    world.rehearsal.metadata.annotations = Some(read(&json!({annotation::CANCEL: "true"})));
    world.settle();
    assert_eq!(world.rehearsal.phase(), Failed);
    has_failed(&world, "Cancelled", "cancelled");
}

#[test]
fn a_backup_that_would_stop_production_is_not_taken_again() {
    let mut world = stack();
    let spec = json!({"volumes": {"data": {"size": "1Gi", "stopForBackup": true}}});
    world.observed.project.app = Some(read(&json!({"metadata": {}, "spec": spec})));
    world.settle();
    assert_eq!(world.observed.volumes[0].metadata.annotations, None);
    assert_eq!(world.get("Volume", "rehearsal-")["spec"]["recovery"], json!({"from": "data"}));
}

#[test]
fn a_mariadb_is_restored_into_a_server_that_has_its_name() {
    let mut world = stack();
    world.rehearsal.spec.candidate.bindings = read(&json!([{"kind": "MariaDB", "name": "sql"}]));
    world.rehearsal.spec.candidate.processes.retain(|name, _| name == "worker");
    let status = json!({"phase": "Ready", "version": "11.8", "lastGoodBackup": world.now});
    world.observed.mariadbs = vec![read(&json!({"metadata": {"name": "sql"}, "spec": {}, "status": status}))];
    world.config.addons.mariadb.insert("11.8".into(), "mariadb:11.8".into());
    world.settle();
    world.run("r3-names", true);
    world.run("r3-mariadb-sql", true);
    let address = world.get("Pod", "r3-mariadb-sql")["status"]["podIP"].clone();
    let url = world.get("Secret", "rehearsal-")["stringData"][crate::dump::job::URL].to_string();
    assert!(url.contains(&format!("@{}:3306/app", address.as_str().unwrap())), "{url}");
    world.report("rehearsal-", &json!(crate::dump::job::Report { name: BACKUP.into(), ..Default::default() }));
    let alias = &world.get("Pod", "r3-new-worker")["spec"]["hostAliases"][0];
    assert_eq!((&alias["ip"], &alias["hostnames"][0]), (&address, &json!("sql")));
}
