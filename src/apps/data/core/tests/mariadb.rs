//! The plan for a MariaDB.

use bko_apps_core::api::annotation;
use bko_base::json;
use bko_base::write::Write;
use serde_json::{Value, json};

use super::{BEGIN, World};
use crate::dump::job::Order;
use crate::project::text;

fn uri(world: &World) -> String {
    text(world.project.secret("db-mariadb").unwrap(), "uri").unwrap().into()
}

/// A ready database, in an installation that backs up the write-ahead log of each Postgres.
fn backed_up(spec: Value) -> World {
    let mut world = World::new("MariaDB", spec);
    (world.config.backup.url, world.config.backup.log) = ("s3://backups".into(), true);
    world.start();
    world
}

/// The names of the steps of the next Job, and its order. Its image must be MariaDB's.
fn next_job(world: &mut World) -> (Vec<String>, Order) {
    for _ in 0..5 {
        for write in world.plan().writes {
            if let Write::Create(job) = &write
                && job["kind"] == "Job"
            {
                let pod = &job["spec"]["template"]["spec"];
                let steps = [&pod["initContainers"], &pod["containers"]].map(|all| all.as_array().unwrap().clone());
                let steps = steps.concat();
                assert!(steps.iter().any(|step| step["image"] == world.config.addons.mariadb["11.8"].as_str()));
                let names = steps.iter().map(|step| step["name"].as_str().unwrap().to_owned()).collect();
                return (names, json::from_slice(steps[1]["env"][0]["value"].as_str().unwrap().as_bytes()).unwrap());
            }
            world.carry_out(write);
        }
        // The API server moves `stringData` into `data`.
        for secret in &mut world.project.secrets {
            for (key, value) in secret.string_data.take().unwrap_or_default() {
                secret.data.get_or_insert_default().insert(key, k8s_openapi::ByteString(value.into()));
            }
        }
    }
    panic!("no Job was created: {}", world.addon);
}

#[test]
fn kept_data_is_found_again_with_its_password_and_only_in_its_version() {
    let mut world = World::new("MariaDB", json!({}));
    world.config.addons.mariadb.insert("12.3".into(), "mariadb:12.3".into());
    world.start();
    world.says("Ready", "a single MariaDB 11.8 server");
    let first = uri(&world);
    assert!(first.starts_with("mysql://app:") && first.ends_with("@db-mariadb.app-shop.svc:3306/app"), "{first}");
    assert_eq!(world.delete(), ["mariadb-db", "db-mariadb"]);

    world.create(json!({"version": "12.3", "deletionPolicy": "Delete"}));
    world.says("Failed OtherData", "uses version 11.8");
    assert_eq!(world.delete(), ["mariadb-db", "db-mariadb"]);

    world.create(json!({"deletionPolicy": "Delete"}));
    world.start();
    assert_eq!(uri(&world), first);
    assert_eq!(world.delete(), [""; 0]);
}

#[test]
fn a_wrong_spec_names_its_field() {
    for (spec, part) in [
        (json!({"version": "8"}), "version: expected"),
        (json!({"storage": "1Mi"}), "storage: expected"),
        (json!({"recovery": {"from": "other/db"}}), "recovery.from: expected"),
    ] {
        World::new("MariaDB", spec).says("Failed InvalidSpec", part);
    }
}

#[test]
fn a_dump_is_verified_and_lies_apart_from_those_of_a_postgres() {
    let mut world = backed_up(json!({}));
    world.addon["metadata"]["annotations"] = json!({annotation::BACKUP_AT: "now"});
    let (steps, order) = next_job(&mut world);
    assert_eq!(steps, ["install", "take", "prove", "upload"]);
    assert!(order.is_mariadb && order.folder.ends_with("/db.mariadb/") && order.reader.is_none(), "{order:?}");
    assert!(world.addon["status"]["conditions"].as_array().unwrap().iter().all(|one| one["type"] != "Log"));
}

#[test]
fn a_restore_of_the_cluster_takes_a_dump_and_no_log() {
    let (steps, order) = next_job(&mut backed_up(json!({"recovery": {"from": "db"}})));
    assert_eq!(steps, ["install", "fetch", "restore"]);
    assert!(order.is_mariadb && order.keeps_data && order.log.is_none(), "{order:?}");
}

#[test]
fn a_deletion_waits_for_the_final_backup() {
    let mut world = backed_up(json!({"deletionPolicy": "FinalBackup"}));
    world.addon["metadata"]["deletionTimestamp"] = json!(BEGIN);
    assert_eq!(next_job(&mut world).0[1], "take");
    assert_eq!(world.addon["status"]["phase"], "Deleting");
    assert!(world.addon["status"]["conditions"][0]["message"].as_str().unwrap().contains("patch mariadbs db"));
}
