//! Sizes that no node can take.

use serde_json::{Value, json};

use super::world::{World, read};

fn leave_one_gibibyte(world: &mut World) {
    world.capacity = Some(read(&json!({"free": {"one": {"millicores": 2000, "bytes": 1 << 30}}})));
}

#[test]
fn a_size_that_fits_no_node_neither_starts_nor_stops_a_server() {
    let mut new = World::new(json!({"size": "shared-2xl"}), false);
    leave_one_gibibyte(&mut new);
    new.says("Ready", "DoesNotFit", "2Gi of memory");
    assert!(new.all::<Value>("StatefulSet", "app-shop").is_empty());

    let mut world = World::running(json!({}), false);
    let before = world.server();
    leave_one_gibibyte(&mut world);
    world.database["spec"]["size"] = json!("shared-2xl");
    world.says("SizeRefused", "DoesNotFit", "1Gi of memory free");
    assert_eq!(world.server(), before);
    world.database["spec"]["size"] = json!("default");
    assert_eq!(world.server(), before);
    assert!(world.condition("SizeRefused").is_null());
}

#[test]
fn an_unschedulable_server_returns_to_its_last_size_and_stays_there() {
    let mut world = World::running(json!({}), false);
    let before = world.server();
    world.database["spec"]["size"] = json!("dedicated-m");
    let (metadata, spec) = (json!({"name": "db-postgres-0", "namespace": "app-shop"}), world.server()["spec"].take());
    let status = json!({"conditions": [{"type": "PodScheduled", "status": "False"}]});
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec, "status": status});
    world.put(pod.clone());
    world.wait(300);
    assert_ne!(world.server(), before);
    world.wait(1);
    world.remove(&pod);
    world.says(
        "SizeRefused",
        "DoesNotFit",
        "keeps its previous size; `bko-install app pg update db --size SIZE` tries",
    );
    assert_eq!(world.server(), before);
    let is_unseen = |world: &World| {
        crate::resize::is_retry_unseen(&read(&world.database["metadata"]), &read(&world.database["status"]))
    };
    assert!(!is_unseen(&world));
    world.database["metadata"]["annotations"][crate::resize::REQUEST] = json!("again");
    assert!(is_unseen(&world));
    assert_ne!(world.server(), before);
    assert!(!is_unseen(&world));
    assert!(world.condition("SizeRefused").is_null());
}

#[test]
fn a_failed_size_that_an_earlier_release_stored_in_a_condition_is_not_tried_again() {
    let mut world = World::running(json!({}), false);
    let (before, last) = (world.server(), world.database["status"]["servers"][0].clone());
    let new = crate::resize::resources(Some(&"dedicated-m".into()), &world.config);
    let stored = json!({"format": 1, "last": last, "new": new, "hasFailed": true}).to_string();
    let condition = bko_base::condition::new("SizeTrial", true, "SizeTrial", &stored, None, world.now);
    world.database["status"]["conditions"].as_array_mut().unwrap().push(json!(condition));
    world.database["spec"]["size"] = json!("dedicated-m");
    assert_eq!(world.server(), before);
    assert_eq!(world.database["status"]["sizeTrial"], json!({"last": last, "new": new, "hasFailed": true}));
    assert!(world.condition("SizeTrial").is_null());
}
