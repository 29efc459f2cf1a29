//! The database of a preview that begins as a copy of another app's.

use k8s_openapi::ByteString;
use serde_json::{Value, json};

use super::world::{BEGIN, World, names, order, read, steps};
use crate::backups::dump::Source;
use crate::dump::job::Report;
use crate::dump::{self, SEED, SEED_SECRET};
use crate::names::BACKUP_NAMESPACE;

const SQL: &str = "TRUNCATE mail";

fn source(world: &World, sql: &str, proved: Option<&str>) -> Result<Source, String> {
    let status = json!({"version": "15", "lastGoodBackup": proved});
    let found = json!({"metadata": {"name": "main"}, "spec": {"storage": "50Gi"}, "status": status});
    let seed = json!({"metadata": {"name": SEED_SECRET}, "data": {SEED: ByteString(b"theirs".into())}});
    Source::new(&read(&world.database), sql.into(), (Some(read(&found)), &[read(&seed)]), b"key")
}

fn filling() -> World {
    let mut world = World::running(json!({"recovery": {"from": "staging/main", "backup": "20200101-000000"}}), true);
    world.says("Ready", "InvalidSpec", "recovery.from");
    (world.is_preview, world.source) = (true, Some(source(&world, SQL, Some(BEGIN))));
    world.settle();
    world.one("StatefulSet")["status"] = json!({"readyReplicas": 1, "updatedReplicas": 1});
    world.says("Ready", "Restoring", "staging/main");
    world
}

#[test]
fn only_the_step_that_scrubs_can_open_the_dump_of_the_source() {
    let mut world = filling();
    let job = world.job("dump-").unwrap();
    assert_eq!(names(&job), ["fetch", "scrub", "restore"]);
    let told = order(&job);
    assert_eq!((told.folder, told.name), (dump::folder("app-staging", b"theirs", "main"), None));
    assert_eq!(
        (told.disk_bytes, &steps(&job)[1]["image"]),
        (Some(100 << 30), &json!(world.config.addons.postgres["15"]))
    );
    let volumes = job["spec"]["template"]["spec"]["volumes"].as_array().unwrap();
    let keys = |step: &Value| {
        let mounts = step["volumeMounts"].as_array().unwrap();
        let own = volumes.iter().filter(|volume| mounts.iter().any(|mount| mount["name"] == volume["name"]));
        Value::from_iter(own.filter_map(|it| it["secret"]["items"].as_array()).flatten().map(|it| it["key"].clone()))
    };
    let want = json!([[], ["key", "scrub.sql", "source-key"], ["url", "key", "ca.crt"]]);
    assert_eq!(Value::from_iter(steps(&job).iter().map(keys)), want);
    let files = world.all::<Value>("Secret", BACKUP_NAMESPACE).remove(0)["data"].take();
    let theirs = json!(ByteString(dump::secret(b"key", "app-staging", b"theirs").into()));
    assert!(files["source-key"] == theirs && files["key"] != theirs && !job.to_string().contains(SQL));
    world.end("dump-", 0, &json!(Report { name: "20260101-020000".into(), ..Report::default() }).to_string());
    world.says("Restored", "Restored", "the backup 20260101-020000 of \"staging/main\", scrubbed");
}

#[test]
fn a_job_ends_with_its_consent_and_begins_anew_with_other_sql() {
    let mut world = filling();
    let first = order(&world.job("dump-").unwrap()).scrub;
    world.source = Some(source(&world, "TRUNCATE mail, cards", Some(BEGIN)));
    world.settle();
    assert_ne!(order(&world.job("dump-").unwrap()).scrub, first);
    world.source = Some(Err("previews of forks do not get a copy of the data".into()));
    world.says("Ready", "NoCopy", "forks do not get a copy of the data");
    assert!(world.job("dump-").is_none());
    world.source = Some(source(&world, SQL, None));
    world.says("Ready", "NoCopy", "run `bko-install app pg backup main -a staging`");
}
