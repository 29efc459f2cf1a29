//! Restore points, and the rollback that returns to one.

use k8s_openapi::ByteString;
use kube_core::ResourceExt as _;
use serde_json::{Value, json};

use super::{World, image, merge, text};
use crate::api::annotation;
use crate::bindings::AddonKind;
use crate::data_kind::{BackupMethod, DataKind};

impl World {
    /// Changes a database, which is made ready if it is new.
    pub(super) fn change_database(&mut self, name: &str, patch: Value) {
        self.change_database_of(AddonKind::Postgres, name, patch);
    }

    pub(super) fn change_database_of(&mut self, kind: AddonKind, name: &str, patch: Value) {
        let keys = ["uri", "host", "port", "username", "password", "dbname"];
        let data = serde_json::Map::from_iter(keys.map(|key| (key.to_owned(), json!(ByteString(name.into())))));
        self.put(json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "data": data}));
        let all = self.addons.entry(kind).or_default();
        let at = all.iter().position(|addon| addon.metadata.name.as_deref() == Some(name));
        let status = json!({"phase": "Ready", "credentialsSecret": name});
        let new = json!({"kind": kind, "metadata": {"name": name}, "spec": {}, "status": status});
        let mut object = at.map_or(new, |at| all.remove(at).object);
        merge(&mut object, &patch);
        all.push(bko_base::json::from_value(&object).unwrap());
    }

    /// As `run`. Returns the requests for a backup.
    pub(super) fn proceed(&mut self) -> Vec<String> {
        let (mut requests, mut has_converged) = (Vec::new(), false);
        for _ in 0..60 {
            let writes = self.plan().writes;
            match (writes.is_empty(), std::mem::replace(&mut has_converged, writes.is_empty())) {
                (true, true) => return requests,
                (true, false) => self.converge(),
                _ => {}
            }
            for write in writes {
                if let Ok(kind) = write.kind().parse::<AddonKind>() {
                    requests.push(text(&write.object()["metadata"]["annotations"][annotation::BACKUP_AT]));
                    self.change_database_of(kind, write.name(), write.object().clone());
                } else {
                    self.apply(write);
                }
            }
        }
        panic!("it never rests: {:?}", self.status());
    }

    fn end_command(&mut self, how: &str) {
        let status = json!({"conditions": [{"type": how, "status": "True"}]});
        self.observed.jobs.last_mut().unwrap().status = bko_base::json::from_value(&status).unwrap();
        self.proceed();
    }

    fn points(&self) -> Vec<String> {
        self.observed.releases.last().unwrap().restore_points().iter().map(ToString::to_string).collect()
    }

    fn hint_of_latest(&self) -> String {
        self.observed.releases.last().unwrap().status.clone().unwrap().hint.unwrap()
    }

    fn roll_back_to(&mut self, request: &str) {
        self.observed.app.annotations_mut().insert(annotation::ROLLBACK_TO.into(), request.into());
        self.proceed();
    }
}

pub(super) fn streaming() -> Value {
    let log = json!({
        "type": "Log", "status": "True", "reason": "Streaming", "message": "", "lastTransitionTime": "1970-01-01T00:00:00Z",
    });
    json!({"status": {"conditions": [log]}})
}

fn dumped(request: &str, phase: &str) -> Value {
    let dump = json!({"name": "b1", "phase": phase, "request": request, "startedAt": "1970-01-01T00:01:50Z"});
    json!({"status": {"observedBackupRequest": request, "backups": [dump]}})
}

/// v1 is live, and the App asks for another image with a release command.
fn deploying(database: Value) -> World {
    deploying_with(AddonKind::Postgres, database)
}

fn deploying_with(kind: AddonKind, database: Value) -> World {
    let mut world = World::new("none", json!({"bindings": [{"kind": kind, "name": "db"}]}));
    world.settings.config.backup.url = "s3://backups".into();
    world.change_database_of(kind, "db", database);
    assert_eq!(world.proceed(), [""; 0]);
    assert_eq!((world.status().live_release, world.points().len()), (Some(1), 0), "{:?}", world.status());
    world.edit(json!({"image": image("2"), "processes": {"web": {}, "release": {"command": ["migrate"]}}}));
    world.second = 100;
    world
}

#[test]
fn every_kind_with_dumps_gets_a_restore_point() {
    for kind in DataKind::ALL.into_iter().filter(|kind| kind.row().backup_method == BackupMethod::Dump) {
        let mut world = match kind {
            DataKind::Postgres => deploying(streaming()),
            DataKind::MariaDb => {
                let mut world = deploying_with(AddonKind::MariaDb, json!({}));
                let requests = world.proceed();
                world.change_database_of(AddonKind::MariaDb, "db", dumped(&requests[0], "Proved"));
                world
            }
            DataKind::Volume | DataKind::Redis | DataKind::ObjectBucket => panic!("no deploy here binds a {kind}"),
        };
        world.proceed();
        let points = world.observed.releases.last().unwrap().restore_points();
        assert!(points.iter().any(|point| point.time.is_some() && point.data_kind() == kind), "{kind}");
    }
}

#[test]
fn a_log_gives_the_moment_and_a_failure_the_way_back_to_the_first_try() {
    let mut world = deploying(streaming());
    assert_eq!(world.proceed(), [""; 0]);
    assert_eq!(world.observed.jobs[0].spec.as_ref().unwrap().suspend, Some(false));
    // Not even a Job that is resumed again moves it.
    (world.second, world.observed.jobs[0].spec.as_mut().unwrap().suspend) = (200, Some(true));
    world.proceed();
    world.end_command("Failed");
    assert_eq!(world.points(), ["db at 1970-01-01T00:01:40Z from its write-ahead log"]);
    let want = "Postgres db may be partly migrated; `bko-install app rollback --data-before v2` rolls back to v1 and ";
    assert!(world.hint_of_latest().starts_with(want), "{}", world.hint_of_latest());
    world.edit(json!({"image": image("3")}));
    world.proceed();
    world.end_command("Failed");
    let hint = world.hint_of_latest();
    assert!(
        hint.contains("--data-before v3` rolls back to v1") && hint.contains("v2` restores the state before that"),
        "{hint}"
    );
}

#[test]
fn without_a_log_the_command_waits_for_its_own_dump_and_overwrites_no_request() {
    for (phase, want) in [
        ("Proved", "db at 1970-01-01T00:01:50Z from the backup b1"),
        ("Unproved", "db at 1970-01-01T00:01:50Z from the backup b1"),
    ] {
        let mut world = deploying(json!({"metadata": {"annotations": {annotation::BACKUP_AT: "theirs"}}}));
        assert_eq!(world.proceed(), [""; 0]);
        world.change_database("db", dumped("theirs", "Proved"));
        let [request] = <[String; 1]>::try_from(world.proceed()).unwrap();
        world.change_database("db", dumped(&request, "Running"));
        assert_eq!((world.proceed().len(), world.observed.jobs.len()), (0, 0));
        assert!(world.status().conditions[0].message.starts_with("v2 is waiting for a backup of Postgres db"));
        world.change_database("db", dumped(&request, phase));
        assert_eq!(world.proceed(), [""; 0]);
        assert_eq!(world.points(), [want]);
        world.end_command("Failed");
        assert!(world.hint_of_latest().contains("--data-before"));
    }
}

#[test]
fn the_command_does_not_run_after_its_dump_has_failed_or_vanished() {
    for (is_listed, why) in [(true, "its backup b1 failed"), (false, "its backup is no longer listed")] {
        let mut world = deploying(json!({}));
        let [request] = <[String; 1]>::try_from(world.proceed()).unwrap();
        let unlisted = json!({"status": {"observedBackupRequest": request}});
        world.change_database("db", if is_listed { dumped(&request, "Failed") } else { unlisted });
        world.proceed();
        let failure = world.status().failure.clone().unwrap();
        assert!(failure.reason == "RestorePointFailed" && failure.message.ends_with(why), "{failure:?}");
        assert_eq!((world.observed.jobs.len(), world.status().live_release), (0, Some(1)));
        assert!(world.hint_of_latest().contains("rollout.backup"));

        world.observed.app.annotations_mut().insert(annotation::DEPLOYED_AT.into(), "again".into());
        let [request] = <[String; 1]>::try_from(world.proceed()).unwrap();
        world.change_database("db", dumped(&request, "Proved"));
        world.proceed();
        world.end_command("Complete");
        assert_eq!(world.status().live_release, Some(3));
    }
}

#[test]
fn the_command_waits_for_a_database_that_is_not_ready() {
    let mut world = deploying(json!({}));
    world.change_database("db", json!({"status": {"phase": "Pending"}}));
    assert_eq!((world.proceed().len(), world.observed.jobs.len()), (0, 0));
    assert!(world.status().conditions[0].message.contains("db (which is not ready)"));
    world.change_database("db", json!({"status": {"phase": "Ready"}}));
    assert_eq!((world.proceed().len(), world.observed.jobs.len()), (1, 0));
}

#[test]
fn a_release_that_can_have_no_point_goes_on_and_says_why() {
    let goes_on = |why: &str, change: fn(&mut World)| {
        let mut world = deploying(json!({}));
        change(&mut world);
        assert_eq!(world.proceed(), [""; 0], "{why}");
        assert_eq!(world.points(), [format!("db has no restore point ({why})")]);
        world.end_command("Complete");
        assert_eq!(world.status().live_release, Some(2), "{why}");
        world
    };
    goes_on("the installation has no backup location", |world| world.settings.config.backup.url.clear());
    goes_on("the database is external and has no spec.backups", |world| {
        world.change_database("db", json!({"status": {"provider": "external"}}));
    });
    let mut world = goes_on("rollout.backup is false", |world| world.edit(json!({"rollout": {"backup": false}})));
    world.edit(json!({"rollout": null}));
    world.roll_back_to("2");
    assert_eq!(world.points(), ["db has no restore point (rollbacks do not wait for a backup)"]);
}

#[test]
fn code_and_data_return_in_one_release_and_only_once_the_copy_is_ready() {
    let mut world = deploying(streaming());
    world.proceed();
    world.end_command("Failed");
    let state = |world: &World| (world.status().latest_release, world.observed.app.spec.bindings[0].name.clone());
    for (phase, is_refused) in [("Failed", true), ("Restoring", false)] {
        world.change_database("copy", json!({"status": {"phase": phase}}));
        world.roll_back_to(&format!("1,db=copy@{phase}"));
        assert_eq!(state(&world), (Some(2), "db".into()), "{phase}");
        assert_eq!(world.status().rollback.as_ref().unwrap().request.ends_with(phase), is_refused);
    }
    world.change_database("copy", json!({"status": {"phase": "Ready"}}));
    world.proceed();
    assert_eq!((state(&world), world.status().live_release), ((Some(3), "copy".into()), Some(3)));
    let new = &world.observed.releases.last().unwrap().spec;
    assert_eq!((&new.app_image().reference, new.bindings[0].name.as_str()), (&image("1"), "copy"));
    let secret = world.observed.secrets.iter().find(|secret| secret.name_any() == new.env_secret).unwrap();
    assert_eq!(secret.data.as_ref().unwrap()["DATABASE_URL"].0, b"copy");
}

#[test]
fn a_rollback_does_not_move_to_a_copy_that_falls_short_of_its_restore_point() {
    let mut world = deploying(streaming());
    world.proceed();
    world.end_command("Failed");
    let earlier = json!({
        "type": "RestoredEarlier", "status": "True", "reason": "Restored", "message": "the backups reach only noon",
        "lastTransitionTime": "1970-01-01T00:00:00Z",
    });
    world.change_database("copy", json!({"status": {"conditions": [earlier]}}));
    world.roll_back_to("1,db=copy@a");
    let refusal = world.status().rollback.clone().unwrap().refusal.unwrap();
    assert!(refusal.contains("reach only noon") && refusal.contains("attach copy --replace db"), "{refusal}");
    assert_eq!(world.observed.app.spec.bindings[0].name, "db");
}

#[test]
fn a_new_image_without_a_release_command_waits_for_a_dump_too() {
    let mut world = deploying_with(AddonKind::MariaDb, json!({}));
    world.edit(json!({"processes": null}));
    let [request] = <[String; 1]>::try_from(world.proceed()).unwrap();
    assert_eq!((world.outcome(), world.status().target_release), (("WaitingForBackup", 2), Some(1)));
    world.change_database_of(AddonKind::MariaDb, "db", dumped(&request, "Proved"));
    world.proceed();
    assert_eq!(world.status().live_release, Some(2));
    assert_eq!(world.points(), ["db at 1970-01-01T00:01:50Z from the backup b1"]);
}
