//! The priorities of a database's pods, and what follows a preemption.

use serde_json::{Value, json};

use super::world::World;

fn class(owner: &Value) -> &Value {
    &owner["spec"]["template"]["spec"]["priorityClassName"]
}

#[test]
fn a_running_server_changes_its_class_only_once_it_has_stopped() {
    let mut world = World::running(json!({}), false);
    for (dedicated, want) in [(true, json!("bko-data")), (false, Value::Null)] {
        world.one("StatefulSet")["status"] = json!({"readyReplicas": 1, "updatedReplicas": 1});
        let before = world.server();
        (world.config.priority_classes, world.config.dedicated_cluster) = (true, dedicated);
        assert_eq!(world.server(), before);
        world.one("StatefulSet")["status"] = json!({"readyReplicas": 0});
        world.settle();
        assert_eq!(*class(world.one("StatefulSet")), want);
    }
}

#[test]
fn an_unready_server_that_works_on_its_data_keeps_its_class() {
    let recovering = json!([{"name": "extensions", "state": {"running": {}}}]);
    for (status, want) in [
        (json!({"phase": "Running"}), Value::Null),
        (json!({"phase": "Pending", "initContainerStatuses": recovering}), Value::Null),
        (json!({"phase": "Pending"}), json!("bko-data")),
        (json!({"phase": "Failed", "reason": "Evicted"}), json!("bko-data")),
    ] {
        let mut world = World::running(json!({}), false);
        world.one("StatefulSet")["status"] = json!({"readyReplicas": 0});
        let metadata = json!({"name": "db-postgres-0", "namespace": "app-shop"});
        world.put(json!({"kind": "Pod", "metadata": metadata, "status": status}));
        (world.config.priority_classes, world.config.dedicated_cluster) = (true, true);
        assert_eq!(world.server()["spec"]["priorityClassName"], want, "{status}");
    }
}

#[test]
fn the_server_of_a_preview_has_the_lowest_class() {
    let mut world = World::new(json!({}), false);
    (world.is_preview, world.config.priority_classes) = (true, true);
    assert_eq!(world.server()["spec"]["priorityClassName"], "bko-previews");
}

#[test]
fn a_preempted_backup_gets_a_new_job_and_a_failed_one_does_not() {
    let mut world = World::running(json!({}), true);
    (world.config.priority_classes, world.config.dedicated_cluster) = (true, true);
    world.settle();
    world.stream(true);
    assert_eq!(*class(world.one("Deployment")), "bko-data");
    for (reason, phase) in [("PodFailurePolicy", "Running"), ("BackoffLimitExceeded", "Failed")] {
        let mut job = world.job("base-").unwrap();
        assert_eq!((class(&job), &job["status"]), (&json!("bko-backup-jobs"), &Value::Null));
        job["status"] = json!({"conditions": [{"type": "Failed", "status": "True", "reason": reason}]});
        world.put(job);
        world.wait(10);
        assert_eq!(world.database["status"]["log"]["bases"][0]["phase"], phase);
    }
}
