//! Snapshots of the objects of each step of a rehearsal.

use serde_json::json;

use super::assert_writes;
use crate::tests::fixtures::{BACKUPS, PROJECT, Scenario, customised_folder_config, s3_config};

#[test]
fn a_rehearsal_runs_every_step_and_deletes_its_objects() {
    let mut scenario = Scenario::rehearsal(s3_config());
    scenario.subject["spec"]["settings"] = json!({"command": ["./check"]});
    scenario.settle();
    assert_writes("rehearsal_1_servers", &mut scenario);

    scenario.start_rehearsal_servers();
    assert_writes("rehearsal_2_restore", &mut scenario);

    // The release command's pod starts early once the restore has a node.
    scenario.pod(BACKUPS, "rehearsal-")["spec"]["nodeName"] = json!("node");
    scenario.settle();
    scenario.finish_rehearsal_restore();
    assert_writes("rehearsal_3_migration", &mut scenario);

    scenario.finish_job(PROJECT, "r3-command", "");
    assert_writes("rehearsal_4_checks", &mut scenario);

    for release in ["new", "live"] {
        scenario.run_job(PROJECT, &format!("r3-{release}-web"));
        scenario.finish_job(PROJECT, &format!("r3-check-{release}"), "");
    }
    scenario.wait(7);
    assert_writes("rehearsal_5_rollback", &mut scenario);

    scenario.finish_job(PROJECT, "r3-live-release", "");
    assert_writes("rehearsal_6_cleanup", &mut scenario);
    assert_eq!(scenario.subject["status"]["phase"], "Passed");
}

#[test]
fn a_rehearsal_follows_the_settings_of_the_installation_and_the_addons() {
    let mut scenario = Scenario::rehearsal(customised_folder_config());
    scenario.subject["spec"]["candidate"]["pullSecret"] = json!("shop-registry");
    scenario.store.find("Postgres", PROJECT, "db")["spec"] = json!({"extensions": ["pg_stat_statements"]});
    scenario.store.find("Redis", PROJECT, "cache")["spec"] = json!({"engine": "redis", "version": "8"});
    scenario.start_rehearsal_servers();
    scenario.finish_rehearsal_restore();
    assert_writes("rehearsal_customised", &mut scenario);
}
