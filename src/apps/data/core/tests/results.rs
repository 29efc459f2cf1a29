//! How the plans read the results of Jobs: typed failures, and the Jobs that release d646bee has left running.

use std::time::Duration;

use bko_apps_core::data_kind::{BackupMethod, DataKind};
use serde_json::{Value, json};

use super::fixtures::{BACKUPS, PROJECT, Scenario, s3_config};
use crate::job_failure::{Failure, Reason};
use crate::restic;

fn exit(scenario: &mut Scenario, code: i32, message: &str) {
    let state = json!({"terminated": {"exitCode": code, "message": message}});
    scenario.pod(BACKUPS, "")["status"]["containerStatuses"] = json!([{"name": "last", "state": state}]);
    scenario.settle();
}

/// Replaces the plan's own Job by one with the name and the labels that d646bee gave it.
fn replace_job(scenario: &mut Scenario, name: &str, labels: Value) {
    let own = scenario.job(BACKUPS, "")["metadata"].clone();
    assert_eq!(own["labels"], labels, "the controller selects Jobs by these labels");
    scenario.store.delete(&own["uid"]);
    let metadata = json!({"name": name, "namespace": BACKUPS, "labels": labels});
    scenario.store.create(json!({"kind": "Job", "metadata": metadata}), scenario.now);
    scenario.settle();
    assert_eq!(scenario.store.names("Job", BACKUPS), [name]);
}

#[test]
fn the_backups_that_d646bee_has_started_are_followed_to_their_end() {
    let report = r#"{"name": "20260101-120000", "bytes": 1, "expired": [], "contents": {"count": 1, "bytes": 1},
        "proof": {"format": 1, "version": 17, "tables": 1, "rows": 1, "counts": ""}}"#;
    let failure = "the bucket is full";
    for (code, message, phase, words) in [(0, report, "Proved", "read back"), (1, failure, "Failed", failure)] {
        let mut database = Scenario::database(json!({}), s3_config());
        database.start_server();
        database.request_backup();
        let labels = json!({"shpyrd.io/dump-of": PROJECT, "shpyrd.io/database": "uid-db"});
        replace_job(&mut database, "dump-f1c5cea26b1d01e8-20260101-120000", labels);

        let mut volume = Scenario::volume(json!({}), s3_config());
        volume.request_backup();
        let labels = json!({
            "shpyrd.io/dump-of": PROJECT, "shpyrd.io/data": "951f3977f3d50b97", "shpyrd.io/purpose": "backup",
            "app.kubernetes.io/managed-by": "bko-addons",
        });
        replace_job(&mut volume, "data-d406103624-20260101-120000", labels);

        for mut scenario in [database, volume] {
            exit(&mut scenario, code, message);
            let backup = &scenario.subject["status"]["backups"][0];
            assert!(backup["phase"] == phase && backup["message"].as_str().unwrap().contains(words), "{backup}");
        }
    }
}

#[test]
fn a_restore_goes_by_the_reason_and_reads_the_words_only_of_an_older_job() {
    let old_words = "this project has no proved backup of a database of that name";
    for (message, reason) in [
        (Failure::new(Reason::NoBackup, "any words").encode(), "NoBackup"),
        (Failure::other(old_words).encode(), "RestoreFailed"),
        (Failure::other("there is no backup").encode(), "RestoreFailed"),
        (old_words.to_owned(), "NoBackup"),
        ("there is no backup of a volume of that name in this project".to_owned(), "NoBackup"),
    ] {
        let mut database = Scenario::database(json!({"recovery": {"from": "db"}}), s3_config());
        database.start_server();
        let mut volume = Scenario::volume(json!({"recovery": {"from": "data"}}), s3_config());
        volume.settle();
        for (mut scenario, condition) in [(database, "Ready"), (volume, "Restored")] {
            exit(&mut scenario, 1, &message);
            assert_eq!(scenario.condition(condition)["reason"], reason, "{message}");
        }
    }
}

#[test]
fn the_job_of_a_database_is_polled_every_second_during_its_first_minute() {
    let mut scenario = Scenario::database(json!({"recovery": {"from": "db"}}), s3_config());
    scenario.start_server();
    for (waited, pause) in [(59, 1), (1, 2)] {
        scenario.wait(waited);
        assert_eq!(scenario.plan().again, Some(Duration::from_secs(pause)));
    }
}

#[test]
fn an_injected_sidecar_is_not_taken_for_the_last_step() {
    let report = r#"{"name": "20260101-120000", "bytes": 1, "expired": [],
        "proof": {"format": 1, "version": 17, "tables": 1, "rows": 1, "counts": ""}}"#;
    for sidecar in [json!({"running": {}}), json!({"terminated": {"exitCode": 137}})] {
        let mut scenario = Scenario::database(json!({}), s3_config());
        scenario.start_server();
        scenario.request_backup();
        let pod = scenario.pod(BACKUPS, "");
        pod["spec"]["containers"].as_array_mut().unwrap().push(json!({"name": "istio-proxy"}));
        pod["status"]["containerStatuses"] = json!([
            {"name": "istio-proxy", "state": sidecar},
            {"name": "upload", "state": {"terminated": {"exitCode": 0, "message": report}}},
        ]);
        scenario.settle();
        assert_eq!(scenario.subject["status"]["backups"][0]["phase"], "Proved", "{sidecar}");
    }
}

#[test]
fn every_kind_that_restic_backs_up_has_a_snapshot_format() {
    for kind in DataKind::ALL {
        let has_format = restic::Kind::ALL.map(DataKind::from).contains(&kind);
        assert_eq!(has_format, kind.row().backup_method == BackupMethod::Restic, "add {kind} to restic::Kind");
    }
}
