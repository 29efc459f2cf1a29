//! Snapshots of the objects of key-value stores, volumes and buckets, and of their backups, restores and fetches.

use bko_apps_core::api::annotation;
use serde_json::json;

use super::{assert_writes, assert_yaml};
use crate::bucket::route;
use crate::tests::fixtures::{BACKUPS, PROJECT, Scenario, customised_folder_config, decode, restic_report, s3_config};

fn complete_job(scenario: &mut Scenario) {
    scenario.run_job(BACKUPS, "data-");
    scenario.finish_job(BACKUPS, "data-", &restic_report());
}

fn assert_backup(name: &str, scenario: &mut Scenario) {
    scenario.request_backup();
    complete_job(scenario);
    assert_eq!(scenario.subject["status"]["backups"][0]["phase"], "Proved");
    assert_writes(name, scenario);
}

fn assert_restore(name: &str, scenario: &mut Scenario) {
    scenario.settle();
    complete_job(scenario);
    assert_eq!(scenario.condition("Restored")["status"], "True");
    assert_writes(name, scenario);
}

fn assert_fetch(name: &str, scenario: &mut Scenario) {
    scenario.annotate(annotation::FETCH, "token@20260101-020000");
    scenario.run_job(BACKUPS, "data-");
    scenario.run_job(PROJECT, "data-");
    assert_eq!(scenario.condition("Fetch")["reason"], "Open");
    assert_writes(name, scenario);
}

#[test]
fn a_cache_has_no_disk() {
    let mut scenario = Scenario::redis(json!({}), s3_config());
    scenario.start_server();
    assert_writes("redis_cache", &mut scenario);
}

#[test]
fn a_persistent_store_is_created_backed_up_and_fetched() {
    let spec = json!({"persistent": true, "engine": "redis", "version": "8"});
    let mut scenario = Scenario::redis(spec, customised_folder_config());
    scenario.start_server();
    scenario.store.find("PersistentVolumeClaim", PROJECT, "")["status"] = json!({"phase": "Bound"});
    assert_writes("redis_persistent", &mut scenario);
    assert_backup("redis_backup", &mut scenario);
    assert_fetch("redis_fetch", &mut scenario);
}

#[test]
fn a_store_is_restored_before_its_server_starts() {
    let mut scenario = Scenario::redis(json!({"persistent": true, "recovery": {"from": "cache"}}), s3_config());
    scenario.add_backup_seed();
    assert_restore("redis_restore", &mut scenario);
}

#[test]
fn a_mounted_volume_is_backed_up_on_its_node_and_fetched() {
    let mut scenario = Scenario::volume(json!({}), s3_config());
    scenario.add_live_release();
    let volumes = json!([{"name": "data", "persistentVolumeClaim": {"claimName": "vol-data"}}]);
    scenario.add("Pod", "web", json!({"spec": {"nodeName": "north", "volumes": volumes}}));
    assert_backup("volume_backup", &mut scenario);
    assert_fetch("volume_fetch", &mut scenario);
}

#[test]
fn a_volume_is_backed_up_from_a_snapshot_within_the_quota() {
    let mut scenario = Scenario::volume(json!({}), customised_folder_config());
    let class = json!({
        "kind": "VolumeSnapshotClass", "metadata": {"name": "snapshots"}, "driver": "csi", "deletionPolicy": "Delete",
    });
    scenario.store.create(class, scenario.now);
    scenario.add("ResourceQuota", "quota", json!({"spec": {"hard": {"limits.memory": "2Gi", "limits.cpu": "1"}}}));
    assert_backup("volume_backup_from_snapshot", &mut scenario);
}

#[test]
fn a_volume_is_restored_as_the_user_of_its_app() {
    let spec = json!({"recovery": {"from": "data", "backup": "20260101-020000"}});
    let mut scenario = Scenario::volume(spec, customised_folder_config());
    scenario.add_live_release();
    assert_restore("volume_restore", &mut scenario);
}

#[test]
fn a_bucket_is_backed_up_and_fetched() {
    let mut scenario = Scenario::bucket(json!({}), s3_config());
    assert_backup("bucket_backup", &mut scenario);
    scenario.config.network_policy = false;
    assert_fetch("bucket_fetch_without_policies", &mut scenario);
}

#[test]
fn a_bucket_is_restored() {
    let spec = json!({"recovery": {"from": "files", "targetTime": "2026-01-01T08:00:00Z"}});
    assert_restore("bucket_restore", &mut Scenario::bucket(spec, customised_folder_config()));
}

#[test]
fn a_bucket_for_browsers_has_a_route() {
    let bucket = decode(&json!({"metadata": {"name": "files", "namespace": PROJECT}, "spec": {"browsers": true}}));
    assert_yaml("bucket_route", json!(route::ingress("s3.example", "uid-host", &[bucket])));
}
