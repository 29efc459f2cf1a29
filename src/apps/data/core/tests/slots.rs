//! How the plans wait while the Jobs of other projects have all slots.

use serde_json::json;

use super::fixtures::{BACKUPS, Scenario, s3_config};
use crate::names::DUMP_OF;

/// How many Jobs there are, and whether the plan awaits a slot.
fn jobs_and_wait(scenario: &Scenario) -> (usize, bool) {
    (scenario.store.names("Job", BACKUPS).len(), scenario.plan().awaits_slot)
}

#[test]
fn only_a_queued_restore_asks_for_a_pass_when_a_slot_is_freed() {
    let point_in_time = json!({"recovery": {"from": "db", "targetTime": "2026-01-01T08:00:00Z"}});
    let mut replay = Scenario::database(point_in_time, s3_config());
    replay.config.backup.log = true;
    for (what, mut scenario, is_restore) in [
        ("a dump's restore", Scenario::database(json!({"recovery": {"from": "db"}}), s3_config()), true),
        ("a replay", replay, true),
        ("a copy", Scenario::database_copy(s3_config()), true),
        ("a volume's restore", Scenario::volume(json!({"recovery": {"from": "data"}}), s3_config()), true),
        ("a dump", Scenario::database(json!({}), s3_config()), false),
        ("a volume's backup", Scenario::volume(json!({}), s3_config()), false),
    ] {
        for name in ["other-1", "other-2", "other-3", "other-4"] {
            let metadata = json!({"name": name, "namespace": BACKUPS, "labels": {DUMP_OF: name}});
            scenario.store.create(json!({"kind": "Job", "metadata": metadata}), scenario.now);
        }
        if scenario.subject["kind"] == "Postgres" {
            scenario.start_server();
        }
        if !is_restore {
            scenario.request_backup();
        }
        scenario.settle();
        assert_eq!(jobs_and_wait(&scenario), (4, is_restore), "{what}");

        let freed = scenario.job(BACKUPS, "other-1")["metadata"]["uid"].clone();
        scenario.store.delete(&freed);
        scenario.settle();
        assert_eq!(jobs_and_wait(&scenario), (4, false), "{what}");
    }
}
