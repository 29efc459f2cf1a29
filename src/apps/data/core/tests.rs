//! Plans, carried out on a project in memory until nothing is left to write.

mod deletions;
mod fixtures;
mod lost;
mod mariadb;
mod objects;
mod pod_states;
mod results;
mod slots;

use bko_apps_core::api::{App, Postgres, Redis, Release, ReleaseSpec};
use bko_apps_core::config::Config;
use bko_base::write::Write;
use jiff::Timestamp;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::backups::dump::Jobs;
use crate::pass::Plan;
use crate::postgres::{self, Certificate};
use crate::project::{Project, released, text};
use crate::redis;

const CLAIM: &str = "PersistentVolumeClaim";
const BEGIN: &str = "2026-01-01T00:00:00Z";

fn read<T: DeserializeOwned>(value: Value) -> T {
    bko_base::json::from_value(&value).unwrap()
}

struct World {
    addon: Value,
    project: Project,
    config: Config,
    now: Timestamp,
}

impl World {
    fn new(kind: &str, spec: Value) -> Self {
        let (project, config) = (Project::default(), Config::default());
        let mut world = Self { addon: json!({"kind": kind}), project, config, now: BEGIN.parse().unwrap() };
        world.create(spec);
        world
    }

    /// Another add-on of the same name. It would get another password.
    fn create(&mut self, spec: Value) {
        self.project.new_password = format!("{}0123456789abcdef", self.project.new_password);
        let metadata =
            json!({"name": "db", "namespace": "app-shop", "uid": self.project.new_password.len().to_string()});
        self.addon = json!({"kind": self.addon["kind"], "metadata": metadata, "spec": spec});
    }

    fn carry_out(&mut self, write: Write) {
        let is_deletion = matches!(write, Write::Delete(_));
        match write {
            Write::Patch(fields) => self.addon["metadata"]["finalizers"] = fields["metadata"]["finalizers"].clone(),
            Write::Status(new) => self.addon["status"] = new["status"].clone(),
            Write::Event(_) => {}
            Write::Create(new) | Write::Update(new) | Write::Attempt(new) | Write::Delete(new) => {
                let (Project { secrets, objects, .. }, name) = (&mut self.project, new["metadata"]["name"].clone());
                if new["kind"] == "Secret" {
                    secrets.retain(|old| json!(old.metadata.name) != name);
                    secrets.extend((!is_deletion).then(|| read(new)));
                } else {
                    objects.retain(|old| old["kind"] != new["kind"] || old["metadata"]["name"] != name);
                    objects.extend((!is_deletion).then_some(new));
                }
            }
            other => panic!("{other:?}"),
        }
    }

    fn plan(&self) -> Plan {
        let (addon, project, config) = (self.addon.clone(), &self.project, &self.config);
        if addon["kind"] == "MariaDB" {
            return crate::mariadb::plan(&read(addon), project, &Jobs::default(), config, self.now);
        }
        if addon["kind"] == "Redis" {
            return redis::plan(&read::<Redis>(addon), project, config, self.now);
        }
        postgres::plan(&read::<Postgres>(addon), project, &Certificate::default(), &Jobs::default(), config, self.now)
    }

    /// Returns `PHASE REASON: MESSAGE`.
    fn settle(&mut self) -> String {
        for _ in 0..5 {
            let plan = self.plan();
            if plan.writes.is_empty() {
                let (status, word) = (&self.addon["status"], |it: &Value| it.as_str().unwrap_or_default().to_owned());
                let ready = &status["conditions"][0];
                return format!("{} {}: {}", word(&status["phase"]), word(&ready["reason"]), word(&ready["message"]));
            }
            plan.writes.into_iter().for_each(|write| self.carry_out(write));
        }
        panic!("it goes on writing: {}", self.addon);
    }

    #[track_caller]
    fn says(&mut self, start: &str, part: &str) {
        let said = self.settle();
        assert!(said.starts_with(start) && said.contains(part), "{said}");
    }

    fn object(&mut self, kind: &str) -> &mut Value {
        self.project.objects.iter_mut().find(|object| object["kind"] == kind).unwrap()
    }

    fn start(&mut self) {
        self.settle();
        self.object("StatefulSet")["status"] = json!({"readyReplicas": 1, "updatedReplicas": 1});
    }

    /// Returns the names of what is left.
    fn delete(&mut self) -> Vec<String> {
        self.addon["metadata"]["deletionTimestamp"] = json!(BEGIN);
        self.settle();
        assert_eq!(self.addon["metadata"]["finalizers"], json!([]));
        let objects = self.project.objects.iter().map(|object| read(object["metadata"]["name"].clone()));
        objects.chain(self.project.secrets.iter().flat_map(|secret| secret.metadata.name.clone())).collect()
    }

    fn password(&self) -> String {
        text(self.project.secret("db-app").unwrap(), "password").unwrap().into()
    }
}

fn app(spec: Value) -> Option<App> {
    Some(App::new("shop", read(spec)))
}

#[test]
fn kept_data_is_found_again_with_its_password_its_version_and_its_provider() {
    let mut world = World::new("Postgres", json!({"version": "16", "deletionPolicy": "Retain"}));
    world.start();
    let password = world.password();
    assert_eq!(world.delete(), ["postgres-db", "db-app", "db-postgres-tls"]);
    assert!(world.object(CLAIM)["metadata"]["ownerReferences"].is_null());

    world.project.has_cnpg = true;
    world.create(json!({"version": "17", "deletionPolicy": "Delete"}));
    world.says("Failed OtherData", "version 16 and the provider builtin");
    assert_eq!(world.delete(), ["postgres-db", "db-app", "db-postgres-tls"]);
    world.create(json!({"deletionPolicy": "Delete"}));
    world.start();
    world.says("Ready", "PostgreSQL 16");
    assert_eq!(world.password(), password);
    assert!(world.delete().is_empty());
}

#[test]
fn a_deletion_that_overtakes_the_first_status_still_takes_the_data() {
    for (provider, data) in [("builtin", "postgres-db"), ("cnpg", "db")] {
        let mut world = World::new("Postgres", json!({"provider": provider, "deletionPolicy": "Retain"}));
        world.project.has_cnpg = true;
        world.settle();
        let kept = world.delete();
        assert!(kept.iter().any(|name| name == data), "{kept:?}");

        world.create(json!({"deletionPolicy": "Delete"}));
        world.addon["metadata"]["finalizers"] = json!([]);
        assert_eq!(world.delete(), kept, "no pass has seen this one");

        world.create(json!({"deletionPolicy": "Delete"}));
        for write in world.plan().writes.into_iter().filter(|write| !matches!(write, Write::Status(_))) {
            world.carry_out(write);
        }
        assert_eq!(world.delete(), [""; 0]);
    }
}

#[test]
fn without_a_policy_a_deletion_waits_only_for_a_backup_that_can_be_taken() {
    for (place, is_ready, waits) in [("s3://b", "True", true), ("s3://b", "False", false), ("", "True", false)] {
        let mut world = World::new("Postgres", json!({}));
        world.start();
        world.project.pods = vec![read(json!({"status": {"conditions": [{"type": "Ready", "status": is_ready}]}}))];
        // The fault does not stop the server, and so not its backups.
        (world.config.backup.url, world.addon["spec"]["size"]) = (place.into(), json!("unknown"));
        world.addon["metadata"]["deletionTimestamp"] = json!(BEGIN);
        assert_eq!(world.settle().starts_with("Deleting FinalBackup"), waits);
        assert_eq!(world.addon["metadata"]["finalizers"] != json!([]), waits);
        assert_eq!(world.project.secret("bko-backups").is_some(), waits);
        assert!(world.project.object(CLAIM, "postgres-db").is_some());
    }
}

#[test]
fn an_external_database_claims_no_version_and_takes_its_url_along() {
    let mut world = World::new("Postgres", json!({"urlFrom": {"name": "db-url"}}));
    let metadata = json!({"name": "db-url", "labels": {"shpyrd.io/postgres": "db"}});
    let url = k8s_openapi::ByteString(b"postgres://u:p@h/d".into());
    world.project.secrets.push(read(json!({"metadata": metadata, "data": {"url": url}})));
    world.says("Ready", "");
    world.addon["spec"]["version"] = json!("18");
    world.says("Ready", "");
    assert!(world.addon["status"]["version"].is_null());
    assert!(world.delete().is_empty());
}

#[test]
fn a_server_with_the_hash_of_another_version_stays_ready_and_is_not_written() {
    let mut world = World::new("Postgres", json!({}));
    world.start();
    world.says("Ready", "");
    for object in &mut world.project.objects {
        object["metadata"]["annotations"]["shpyrd.io/hash"] = json!("0123456789abcdef");
    }
    // The API server adds these defaults.
    world.object("Service")["spec"]["ports"][0]["targetPort"] = json!(5432);
    let pod = &mut world.object("StatefulSet")["spec"]["template"]["spec"];
    pod["dnsPolicy"] = json!("ClusterFirst");
    pod["containers"][0]["terminationMessagePath"] = json!("/dev/termination-log");
    pod["containers"][0]["readinessProbe"]["successThreshold"] = json!(1);
    pod["volumes"][4]["secret"]["defaultMode"] = json!(420);
    assert_eq!(world.plan().writes, Vec::<Write>::new());

    world.object("StatefulSet")["spec"]["replicas"] = json!(0);
    world.settle();
    assert_eq!(world.object("StatefulSet")["spec"]["replicas"], 1);
}

#[test]
fn an_unreadable_claim_is_not_taken_for_absent() {
    let mut world = World::new("Postgres", json!({}));
    world.start();
    world.object(CLAIM)["status"] = json!({"phase": 1});
    world.says("Failed UnreadableObject", "PersistentVolumeClaim \"postgres-db\"");
}

#[test]
fn a_lost_claim_is_not_replaced_by_an_empty_one() {
    let mut world = World::new("Postgres", json!({}));
    world.start();
    world.project.objects.retain(|object| object["kind"] != CLAIM);
    world.says("Failed DataLost", "its volume claim or its disk was deleted");
    assert!(world.project.object(CLAIM, "postgres-db").is_none());
}

#[test]
fn a_database_that_is_to_be_restored_is_not_ready_when_only_its_server_is() {
    let mut world = World::new("Postgres", json!({"recovery": {"from": "old"}}));
    world.start();
    assert!(!world.settle().starts_with("Ready"));
}

#[test]
fn a_store_serves_until_neither_the_app_nor_a_running_release_names_it() {
    let (mut world, bindings) = (World::new("Redis", json!({})), json!([{"kind": "Redis", "name": "db"}]));
    world.start();
    (world.project.app, world.addon["metadata"]["deletionTimestamp"]) =
        (app(json!({"bindings": bindings})), json!(BEGIN));
    world.says("Deleting Bound", "app detach db");
    (world.project.app, world.project.released) = (app(json!({})), read(bindings));
    world.says("Deleting Bound", "");
    assert!(world.project.object("StatefulSet", "db-redis").is_some());
    world.project.released.clear();
    assert!(world.delete().is_empty(), "a cache leaves nothing");
}

#[test]
fn a_store_uses_three_quarters_of_its_memory_and_only_a_cache_evicts() {
    for (persistent, rest) in
        [(false, "no\\nmaxmemory-policy allkeys-lru"), (true, "yes\\nmaxmemory-policy noeviction")]
    {
        let mut world = World::new("Redis", json!({"size": "small", "persistent": persistent}));
        world.start();
        let set = world.object("StatefulSet").to_string();
        assert!(set.contains(&format!("maxmemory {}\\nappendonly {rest}", 192 << 20)), "{set}");
        assert!(!set.contains(&world.project.new_password));
        assert_eq!(world.delete().len(), if persistent { 2 } else { 0 });
    }
}

#[test]
fn a_disk_that_is_small_for_its_store_is_named() {
    let disk = |world: &mut World| world.object(CLAIM)["spec"]["resources"]["requests"]["storage"].clone();
    let mut world = World::new("Redis", json!({"size": "small", "persistent": true}));
    world.start();
    assert_eq!((disk(&mut world), world.settle().contains("may fill")), (json!("1Gi"), false));
    world.config.sizes.get_mut("small").unwrap().memory = "2Gi".into();
    world.object(CLAIM)["status"] = json!({"phase": "Bound", "capacity": {"storage": "1Gi"}});
    world.says("Ready", "app redis update db --storage 4608Mi");
    assert_eq!(disk(&mut world), "1Gi");
    world.config.sizes.get_mut("small").unwrap().memory = "512Mi".into();
    assert!(!world.settle().contains("may fill"));
}

#[test]
fn redis_8_loads_the_modules_of_its_image_and_no_server_is_restarted_for_that() {
    const SCRIPT: &str = "/spec/template/spec/containers/0/command/2";
    let script = |world: &mut World| {
        world.settle();
        world.object("StatefulSet").pointer(SCRIPT).unwrap().as_str().unwrap().to_owned()
    };
    let plain = script(&mut World::new("Redis", json!({"engine": "redis", "version": "7"})));
    let mut world = World::new("Redis", json!({"engine": "redis", "version": "8"}));
    let loading = script(&mut world);
    for (files, want) in [("a.so b.so", "- --loadmodule ./a.so --loadmodule ./b.so\n"), ("README", "-\n")] {
        let run = format!(
            r#"folder=$(mktemp -d) && cd "$folder" || exit; touch {files}; printf '#!/bin/sh\necho "$@"' >redis-server
            chmod +x redis-server; ENGINE=./redis sh -c "$0"; rm -r "$folder""#
        );
        let moved = loading.replace("/usr/local/lib/redis/modules", ".");
        let output = std::process::Command::new("sh").args(["-c", &run, &moved]).output().unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stdout), want);
    }
    *world.object("StatefulSet").pointer_mut(SCRIPT).unwrap() = json!(plain);
    assert_eq!(script(&mut world), plain);
    world.config.addons.redis.insert("8".into(), "redis:next".into());
    assert_eq!(script(&mut world), loading);
}

#[test]
fn a_store_with_a_full_disk_stays_ready() {
    const PROBE: &str = "/spec/template/spec/containers/0/readinessProbe/exec/command/2";
    let mut world = World::new("Redis", json!({"persistent": true}));
    world.settle();
    assert!(world.object("StatefulSet").pointer(PROBE).unwrap().as_str().unwrap().contains("*MISCONF*"));
}

#[test]
fn a_store_has_no_server_until_its_disk_is_filled() {
    let mut world = World::new("Redis", json!({"persistent": true, "recovery": {"from": "old"}}));
    world.says("Restoring", "about to be restored");
    assert_eq!(world.object(CLAIM)["metadata"]["annotations"], json!({"shpyrd.io/unfilled": "true"}));
    let told = |status, reason| json!([{"type": "Restored", "status": status, "reason": reason, "message": "why", "lastTransitionTime": BEGIN}]);
    world.addon["status"]["conditions"] = told("False", "NoBackup");
    world.says("Failed NoBackup", "why");
    assert!(world.project.object("StatefulSet", "db-redis").is_none());
    world.addon["status"]["conditions"] = told("True", "Restored");
    world.start();
    world.says("Ready", "evicts no keys");
    assert_eq!(world.object(CLAIM)["metadata"]["annotations"], json!({}));
}

#[test]
fn the_claim_of_a_folder_is_not_resized() {
    let mut world = World::new("Postgres", json!({}));
    world.settle();
    world.object(CLAIM)["metadata"]["annotations"]["volume.kubernetes.io/storage-provisioner"] =
        json!("rancher.io/local-path");
    world.object(CLAIM)["status"] = json!({"phase": "Bound", "capacity": {"storage": "5Gi"}});
    world.addon["spec"]["storage"] = json!("8Gi");
    world.start();
    world.settle();
    assert_eq!(world.object(CLAIM)["spec"]["resources"]["requests"]["storage"], "5Gi");
    assert!(!world.addon["status"].to_string().contains("instead of 8Gi"));
}

#[test]
fn a_disk_grows_once_it_is_bound_and_never_shrinks() {
    let mut world = World::new("Postgres", json!({}));
    world.settle();
    world.addon["spec"]["storage"] = json!("8Gi");
    world.start();
    assert_eq!(world.object(CLAIM)["spec"]["resources"]["requests"]["storage"], "5Gi");
    world.object(CLAIM)["status"] = json!({"phase": "Bound", "capacity": {"storage": "5Gi"}});
    world.says("Ready", "is still 5Gi instead of 8Gi");
    world.object(CLAIM)["status"]["capacity"]["storage"] = json!("8Gi");
    world.addon["spec"]["storage"] = json!("6Gi");
    world.says("Ready", "stays at 8Gi");
    assert_eq!(world.object(CLAIM)["spec"]["resources"]["requests"]["storage"], "8Gi");
}

#[test]
fn a_size_beyond_the_quota_stops_no_server() {
    let mut world = World::new("Redis", json!({"size": "small"}));
    world.start();
    let before = world.object("StatefulSet").clone();
    world.project.pods = vec![read(before["spec"]["template"].clone())];
    let (hard, used) = (json!({"limits.memory": "600Mi"}), json!({"limits.memory": "356Mi"}));
    let quota =
        json!({"kind": "ResourceQuota", "metadata": {"name": "q"}, "spec": {"hard": hard}, "status": {"used": used}});
    world.project.objects.push(quota);
    world.addon["spec"]["size"] = json!("standard");
    world.says("Failed QuotaExceeded", "needs 512Mi of limits.memory in addition to the 100Mi in use");
    assert_eq!(*world.object("StatefulSet"), before);
}

#[test]
fn what_is_somebody_elses_is_neither_taken_nor_deleted() {
    let mut world = World::new("Redis", json!({"deletionPolicy": "Delete"}));
    world.addon["metadata"]["name"] = json!("shop");
    world.project.app = app(json!({"processes": {"redis": {}}}));
    world.says("Failed NameTaken", "Service named \"shop-redis\"");
    world.project.app = None;
    world.project.secrets.push(read(json!({"metadata": {"name": "shop-redis"}})));
    world.says("Failed NameTaken", "Secret named \"shop-redis\"");
    assert_eq!(world.delete(), ["shop-redis"]);
}

#[test]
fn a_wrong_spec_names_its_field_and_makes_nothing() {
    for (kind, spec, want) in [
        ("Postgres", json!({"version": "17.2"}), "version: expected a major version of 15, 16, 17, 18"),
        ("Postgres", json!({"instances": 2}), "instances: more than 1 needs CloudNativePG"),
        ("Postgres", json!({"provider": "cnpg"}), "CloudNativePG is not installed"),
        ("Postgres", json!({"storage": "5"}), "storage: expected a number with the unit"),
        ("Postgres", json!({"storage": "5Mi"}), "storage: expected at least 512Mi"),
        ("Postgres", json!({"size": "tiny"}), "size: expected a size with at least 128Mi"),
        ("Postgres", json!({"provider": "external"}), "urlFrom: specify the Secret"),
        ("Redis", json!({"version": "8.1"}), "found \"8.1\": write 8, since the installation's image decides"),
        ("Redis", json!({"version": "6.2"}), "found \"6.2\": the installation has no image for other versions"),
        ("Redis", json!({"storage": "1Gi"}), "storage: a cache has no disk"),
    ] {
        let mut world = World::new(kind, spec);
        world.says("Failed", want);
        assert!(world.project.objects.is_empty() && world.project.secrets.is_empty());
    }
}

#[test]
fn a_pod_that_does_not_run_is_explained() {
    let waits = |reason: &str, last: Value| {
        let (state, last) = (json!({"waiting": {"reason": reason}}), json!({"terminated": last}));
        let base = json!({"name": "c", "image": "r/pg:17", "imageID": "", "ready": false, "restartCount": 1, "state": state, "lastState": last});
        json!({"containerStatuses": [base]})
    };
    let log = "STATEMENT: select 'private'\nerror: the data is of PostgreSQL 16\nhint: name an image";
    let crash = waits("CrashLoopBackOff", json!({"exitCode": 1, "message": log}));
    let newer = json!({"exitCode": 1, "message": "1:M # Bad file format reading the append only file"});
    for (status, start, part) in [
        (waits("CrashLoopBackOff", newer), "Failed Crashing", "do not repair it"),
        (waits("ImagePullBackOff", json!(null)), "Failed ImagePullFailed", "cannot pull r/pg:17"),
        (crash, "Failed Crashing", "--previous`: error: the data is of PostgreSQL 16; hint: name an image"),
        (waits("CrashLoopBackOff", json!({"exitCode": 137, "reason": "OOMKilled"})), "Failed OutOfMemory", "larger"),
        (json!({}), "Failed ClaimUnbound", "\"postgres-db\" has no storage class"),
    ] {
        let mut world = World::new("Postgres", json!({}));
        world.project.pods = vec![read(json!({"metadata": {"creationTimestamp": BEGIN}, "status": status}))];
        world.now = "2026-01-01T00:10:00Z".parse().unwrap();
        world.says(start, part);
    }
}

#[test]
fn a_release_holds_its_add_ons_while_it_is_live_or_may_become_so() {
    let app = App { status: Some(read(json!({"liveRelease": 2}))), ..App::default() };
    let release = |(number, phase): (u32, &str)| {
        let bindings = vec![read(json!({"kind": "Redis", "name": format!("v{number}")}))];
        let spec = ReleaseSpec { number, bindings, ..ReleaseSpec::default() };
        Release { status: Some(read(json!({"phase": phase}))), ..Release::new("a", spec) }
    };
    // The first is yet to be told that it is superseded, and the App is yet to be seen with the fourth.
    let releases = [(1, "Live"), (2, "Superseded"), (3, "Failed"), (4, "Live"), (5, "Pending")].map(release);
    let held = Vec::from_iter(released(&app, &releases).into_iter().map(|binding| binding.name));
    assert_eq!(held, ["v2", "v4", "v5"]);
}

#[test]
fn a_ready_database_rests_until_its_backup_is_due_unless_its_disk_has_yet_to_grow() {
    let mut world = World::new("Postgres", json!({"storage": "5Gi", "backups": {"schedule": "20 0 * * *"}}));
    (world.config.backup.url, world.addon["metadata"]["creationTimestamp"]) = ("s3://b".into(), json!(BEGIN));
    let rest = |world: &World| world.plan().again.unwrap().as_secs();
    world.start();
    world.says("Ready", "PostgreSQL");
    assert_eq!(rest(&world), 180, "its first dump");
    world.addon["status"]["backups"] = json!([{"name": "20260101-000000", "phase": "Proved", "startedAt": BEGIN}]);
    world.settle();
    assert_eq!(rest(&world), 900);
    world.now = "2026-01-01T00:15:00Z".parse().unwrap();
    assert_eq!(rest(&world), 300);
    world.object(CLAIM)["status"] = json!({"phase": "Bound"});
    world.addon["spec"]["storage"] = json!("6Gi");
    assert_eq!(rest(&world), 60);
}
