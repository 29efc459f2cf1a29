//! A database of CloudNativePG. The test plays the operator.

use bko_base::write::Write;
use serde_json::{Value, json};

use super::world::{BEGIN, World, read};
use crate::postgres::{Certificate, plan};

const CLAIM: &str = "PersistentVolumeClaim";

fn new(mut spec: Value) -> World {
    spec["provider"] = json!("cnpg");
    let mut world = World::new(spec, true);
    world.has_cnpg = true;
    world
}

/// Gives the Cluster, as it is now, a primary that is ready.
fn start(world: &mut World) {
    let spec = world.one("Cluster")["spec"].clone();
    let asked = json!({"containers": [{"image": spec["imageName"], "resources": spec["resources"]}]});
    let metadata = json!({
        "name": "db-1", "namespace": "app-shop",
        "labels": {"cnpg.io/instanceRole": "primary"}, "annotations": {"cnpg.io/podSpec": asked.to_string()},
    });
    let status = json!({"conditions": [{"type": "Ready", "status": "True"}]});
    world.put(json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "status": status}));
}

fn running(spec: Value) -> World {
    let mut world = new(spec);
    world.settle();
    start(&mut world);
    let labels = json!({"cnpg.io/cluster": "db", "cnpg.io/pvcRole": "PG_DATA"});
    let metadata = json!({"name": "db-1", "namespace": "app-shop", "labels": labels});
    let size = json!({"storage": world.one("Cluster")["spec"]["storage"]["size"]});
    let (spec, status) = (json!({"resources": {"requests": size}}), json!({"phase": "Bound", "capacity": size}));
    world.put(json!({"apiVersion": "v1", "kind": CLAIM, "metadata": metadata, "spec": spec, "status": status}));
    world.says("Ready", "Ready", "");
    world
}

fn writes(world: &World) -> Vec<Write> {
    let (database, new) = (read(&world.database), Certificate::default());
    plan(&database, &world.project(), &new, &world.jobs(), &world.config, world.now).writes
}

/// The Cluster's size, whether the operator may grow claims, and the two sizes of the log.
fn sizes(cluster: &Value) -> Value {
    let (storage, settings) = (&cluster["spec"]["storage"], &cluster["spec"]["postgresql"]["parameters"]);
    json!([storage["size"], storage["resizeInUseVolumes"], settings["wal_keep_size"], settings["max_wal_size"]])
}

#[test]
fn only_several_instances_choose_the_operator_and_a_database_keeps_its_provider() {
    for (spec, provider) in [(json!({}), "builtin"), (json!({"instances": 2}), "cnpg")] {
        let mut world = World::new(spec, true);
        world.has_cnpg = true;
        world.settle();
        assert_eq!(world.database["status"]["provider"], provider);
    }
    let mut world = running(json!({}));
    world.database["spec"] = json!({});
    world.says("Ready", "Ready", "CloudNativePG");
}

#[test]
fn a_deleted_cluster_that_stays_unhealthy_is_fenced_until_it_is_found_again() {
    let mut world = running(json!({"deletionPolicy": "Retain"}));
    let fenced = |world: &mut World| world.one("Cluster")["metadata"]["annotations"]["cnpg.io/fencedInstances"].clone();
    let mut later = world.database.clone();
    world.one("Cluster")["status"] = json!({"phase": "Creating a new replica"});
    world.database["metadata"]["deletionTimestamp"] = json!(BEGIN);
    world.settle();
    assert_eq!(world.database["metadata"]["finalizers"], later["metadata"]["finalizers"]);
    assert_eq!(fenced(&mut world), Value::Null);
    world.wait(121);
    assert_eq!(fenced(&mut world), r#"["*"]"#);
    later["metadata"]["uid"] = json!("2");
    world.database = later;
    world.settle();
    assert_eq!(fenced(&mut world), "[]");
}

#[test]
fn a_cluster_grows_only_after_its_claims() {
    let mut world = running(json!({"storage": "512Mi"}));
    assert_eq!(sizes(world.one("Cluster")), json!(["512Mi", true, "64MB", "128MB"]));
    world.database["spec"]["storage"] = json!("20Gi");
    let all = writes(&world);
    let [Write::Attempt(claim), Write::Status(own)] = &all[..] else { panic!("{all:?}") };
    let status = &own["status"];
    assert_eq!(claim["spec"]["resources"]["requests"]["storage"], "20Gi");
    assert!(status["phase"] == "Ready" && status.to_string().contains("is still 512Mi instead of 20Gi"), "{status}");
    world.settle();
    assert_eq!(sizes(world.one("Cluster")), json!(["20Gi", true, "512MB", "1GB"]));
}

#[test]
fn the_operator_leaves_alone_a_claim_that_is_smaller_than_its_cluster() {
    let mut world = running(json!({"storage": "1Gi"}));
    world.one("Cluster")["spec"]["storage"]["size"] = json!("20Gi");
    world.settle();
    assert_eq!(sizes(world.one("Cluster")), json!(["20Gi", false, "128MB", "128MB"]));
}

#[test]
fn a_full_disk_is_named_and_grown() {
    let mut world = running(json!({"storage": "1Gi"}));
    world.one("Pod")["status"] = json!({});
    world.one("Cluster")["status"] = json!({"phase": "Not enough disk space"});
    world.says("Ready", "DiskFull", "increase the database's storage");
    world.database["spec"]["storage"] = json!("2Gi");
    world.settle();
    assert_eq!(world.one(CLAIM)["spec"]["resources"]["requests"]["storage"], "2Gi");
}

#[test]
fn no_cluster_is_made_whose_disks_exceed_the_quota() {
    let mut world = new(json!({"instances": 2}));
    let (hard, used) = (json!({"hard": {"requests.storage": "10Gi"}}), json!({"used": {"requests.storage": "1Gi"}}));
    let metadata = json!({"name": "bko", "namespace": "app-shop"});
    world.put(json!({"apiVersion": "v1", "kind": "ResourceQuota", "metadata": metadata, "spec": hard, "status": used}));
    world.says("Ready", "QuotaExceeded", "need 10Gi in addition to the 1Gi");
    assert!(world.all::<Value>("Cluster", "app-shop").is_empty());
    world.database["spec"]["storage"] = json!("4Gi");
    world.says("Ready", "Starting", "is its operator running?");
    world.one("ResourceQuota")["status"]["used"]["requests.storage"] = json!("9Gi");
    world.says("Ready", "Starting", "is its operator running?");
}

#[test]
fn it_is_ready_while_a_primary_of_its_size_serves() {
    let mut world = running(json!({"instances": 2}));
    world.one("Cluster")["status"] = json!({"readyInstances": 1, "phase": "Creating a new replica"});
    world.says("Ready", "Ready", "1 of 2 PostgreSQL 17 servers (CloudNativePG reports Creating a new replica)");
    world.one("Cluster")["status"] = json!({"readyInstances": 2, "conditions": [{"type": "Ready", "status": "True"}]});
    world.database["spec"]["size"] = json!("small");
    world.says("Ready", "Starting", "");
    start(&mut world);
    world.says("Ready", "Ready", "2 of 2 PostgreSQL 17 servers;");
    world.one("Pod")["metadata"]["labels"]["cnpg.io/instanceRole"] = json!("replica");
    world.says("Ready", "Starting", "");
    world.one("Cluster")["status"]["phase"] = json!("Cluster is unrecoverable and needs manual intervention");
    world.says("Ready", "Unrecoverable", "manual intervention");
}

#[test]
fn the_operator_is_told_to_watch_the_password() {
    for (mut world, want) in [(new(json!({})), json!("true")), (World::new(json!({}), false), Value::Null)] {
        world.settle();
        assert_eq!(json!(world.project().secret("db-app"))["metadata"]["labels"]["cnpg.io/reload"], want);
    }
}

#[test]
fn a_server_stops_soon_unless_somebody_has_chosen_otherwise() {
    let mut world = running(json!({}));
    for (generation, has, want) in [(2, 60, 60), (3, 180, 5)] {
        world.one("Cluster")["metadata"]["generation"] = json!(generation);
        world.one("Cluster")["spec"]["smartShutdownTimeout"] = json!(has);
        world.settle();
        assert_eq!(world.one("Cluster")["spec"]["smartShutdownTimeout"], want);
    }
}

#[test]
fn a_kept_cluster_keeps_the_policy_that_lets_its_operator_in() {
    let mut world = running(json!({"deletionPolicy": "Retain"}));
    let mut later = world.database.clone();
    world.database["metadata"]["deletionTimestamp"] = json!(BEGIN);
    world.settle();
    assert_eq!(world.one("Cluster")["metadata"]["annotations"]["cnpg.io/hibernation"], "on");
    let policies = world.all::<Value>("NetworkPolicy", "app-shop");
    let owners = policies.iter().map(|policy| &policy["metadata"]["ownerReferences"][0]["kind"]);
    assert_eq!(Vec::from_iter(owners), ["Cluster"; 2]);
    later["metadata"]["uid"] = json!("2");
    world.database = later;
    world.settle();
    assert_eq!(world.one("NetworkPolicy")["metadata"]["ownerReferences"][0]["uid"], "2");
}

#[test]
fn a_policy_with_both_directions_is_narrowed_after_the_other_one_exists() {
    for mut world in [running(json!({})), World::running(json!({}), false)] {
        let [egress, mut both]: [Value; 2] = world.all::<Value>("NetworkPolicy", "app-shop").try_into().unwrap();
        both["spec"]["policyTypes"] = json!(["Ingress", "Egress"]);
        both["spec"]["egress"] = egress["spec"]["egress"].clone();
        both["metadata"]["annotations"] = json!({});
        world.remove(&egress);
        world.put(both);
        world.settle();
        // They are listed in the order of their last writes.
        let [first, second]: [Value; 2] = world.all::<Value>("NetworkPolicy", "app-shop").try_into().unwrap();
        assert_eq!(first["spec"], egress["spec"]);
        assert_eq!(first["spec"]["policyTypes"], json!(["Egress"]));
        assert_eq!(second["metadata"]["name"], "db-postgres");
        assert_eq!(second["spec"]["policyTypes"], json!(["Ingress"]));
        assert!(second["spec"]["egress"].is_null());
    }
}

#[test]
fn no_cluster_gets_the_name_of_a_role_of_the_project() {
    let roles = bko_apps_core::project::objects("shop", &World::new(json!({}), false).config);
    let roles = roles.iter().filter(|it| it["kind"] == "Role").map(|it| it["metadata"]["name"].clone());
    for name in roles.chain([json!("bko-console"), json!("default")]) {
        let mut world = new(json!({}));
        world.database["metadata"]["name"] = name;
        world.says("Ready", "NameTaken", "another name");
    }
}

#[test]
fn extensions_are_made_only_in_a_new_database_and_there_is_no_log() {
    let mut world = running(json!({"extensions": ["vector"]}));
    world.says("Log", "NotSupported", "cnpg");
    let before = world.one("Cluster")["spec"].clone();
    let made = &before["bootstrap"]["initdb"]["postInitApplicationSQL"];
    assert_eq!(*made, json!(["CREATE EXTENSION IF NOT EXISTS \"vector\" CASCADE"]));
    world.database["spec"]["extensions"] = json!(["vector", "postgis", "pg_stat_statements"]);
    world.says("Ready", "NoExtension", "--as NEW --extension postgis");
    assert_eq!(world.one("Cluster")["spec"], before);
    let mut counted = running(json!({"extensions": ["pg_stat_statements"]}));
    assert_eq!(counted.one("Cluster")["spec"]["postgresql"]["parameters"]["pg_stat_statements.track"], "top");
}
