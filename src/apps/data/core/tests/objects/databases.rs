//! Snapshots of the objects of PostgreSQL databases, and of their backups and restores.

use serde_json::json;

use super::assert_writes;
use crate::tests::fixtures::{BACKUPS, PROJECT, Scenario, customised_folder_config, dump_report, s3_config};

#[test]
fn a_builtin_database_is_created_dumped_grown_and_deleted() {
    let mut scenario = Scenario::database(json!({"deletionPolicy": "Delete"}), s3_config());
    scenario.start_server();
    assert_writes("postgres_builtin", &mut scenario);

    scenario.request_backup();
    scenario.finish_job(BACKUPS, "dump-", &dump_report());
    assert_writes("postgres_dump", &mut scenario);

    scenario.store.find("PersistentVolumeClaim", PROJECT, "")["status"] = json!({"phase": "Bound"});
    scenario.subject["spec"]["storage"] = json!("50Gi");
    scenario.settle();
    scenario.subject["metadata"]["deletionTimestamp"] = json!(scenario.now);
    scenario.settle();
    assert_writes("postgres_grown_and_deleted", &mut scenario);
}

#[test]
fn extensions_have_an_init_container_until_they_are_removed() {
    let spec = json!({"extensions": ["pg_stat_statements", "pg_trgm"], "size": "shared-xl", "storage": "1Gi"});
    let mut scenario = Scenario::database(spec, customised_folder_config());
    scenario.start_server();
    scenario.subject["spec"]["extensions"] = json!([]);
    scenario.settle();
    assert_writes("postgres_extensions", &mut scenario);
}

#[test]
fn a_dump_whose_verification_is_killed_gets_a_second_job() {
    let mut scenario = Scenario::database(json!({}), customised_folder_config());
    scenario.start_server();
    scenario.writes.clear();
    scenario.request_backup();
    scenario.pod(BACKUPS, "dump-")["status"]["initContainerStatuses"] = json!([
        {"name": "take", "state": {"terminated": {"exitCode": 0}}},
        {"name": "prove", "state": {"terminated": {"exitCode": 137, "message": "killed"}}},
    ]);
    scenario.settle();
    assert_writes("postgres_dump_unverified", &mut scenario);
}

#[test]
fn a_database_with_a_log_gets_a_streamer_and_a_base_backup() {
    for (location, mut config) in [("s3", s3_config()), ("folder", customised_folder_config())] {
        config.backup.log = true;
        let mut scenario = Scenario::database(json!({}), config);
        scenario.start_server();
        assert_writes(&format!("postgres_log_{location}"), &mut scenario);

        scenario.store.find("Deployment", BACKUPS, "log-")["status"] = json!({"readyReplicas": 1});
        scenario.wait(10);
        scenario.finish_job(BACKUPS, "base-", &dump_report());
        assert_writes(&format!("postgres_base_backup_{location}"), &mut scenario);
    }
}

/// Compares what is written between the start of a new database's server and the end of its restore.
fn assert_restore(name: &str, mut scenario: Scenario) {
    scenario.settle();
    scenario.writes.clear();
    scenario.start_server();
    assert_writes(name, &mut scenario);
    scenario.finish_job(BACKUPS, "dump-", &dump_report());
    assert_eq!(scenario.condition("Restored")["status"], "True");
}

#[test]
fn a_database_is_restored_from_a_dump() {
    let spec = json!({"recovery": {"from": "old", "backup": "20260101-020000", "skipErrors": true}});
    assert_restore("postgres_restore_dump", Scenario::database(spec, customised_folder_config()));
}

#[test]
fn a_database_is_restored_to_a_point_in_time() {
    let spec = json!({"recovery": {"from": "db", "targetTime": "2026-01-01T08:00:00Z"}});
    let mut scenario = Scenario::database(spec, s3_config());
    scenario.config.backup.log = true;
    assert_restore("postgres_restore_point_in_time", scenario);
}

#[test]
fn a_preview_gets_a_scrubbed_copy() {
    assert_restore("postgres_copy", Scenario::database_copy(s3_config()));
}

#[test]
fn a_cloudnativepg_cluster_is_created_and_hibernated() {
    let replicated = json!({"provider": "cnpg", "instances": 3, "extensions": ["pg_stat_statements"]});
    for (name, spec, config) in [
        ("postgres_cnpg", json!({"provider": "cnpg"}), s3_config()),
        ("postgres_cnpg_replicated", replicated, customised_folder_config()),
    ] {
        let mut scenario = Scenario::database(spec, config);
        scenario.settle();
        // The operator sets fields that we do not know, and an update must keep them.
        scenario.store.find("Cluster", PROJECT, "db")["spec"]["logLevel"] = json!("info");
        scenario.subject["metadata"]["deletionTimestamp"] = json!(scenario.now);
        scenario.settle();
        assert_writes(name, &mut scenario);
    }
}

#[test]
fn an_external_database_is_dumped_through_its_backup_url() {
    let mut scenario = Scenario::database(json!({"urlFrom": {"name": "db-url"}}), s3_config());
    let keys = json!({
        "url": "postgres://shop:word@pooler.example:6432/shop",
        "backup-url": "postgres://shop:word@db.example/shop",
        "ca.crt": "-----BEGIN CERTIFICATE-----",
    });
    scenario.add("Secret", "db-url", json!({"stringData": keys}));
    scenario.request_backup();
    assert_writes("postgres_external", &mut scenario);
}
