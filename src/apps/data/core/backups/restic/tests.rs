//! Plans, carried out on a project in memory. The test plays the pods.

mod world;
mod writers;

use bko_apps_core::api::{Release, RunAs};
use jiff::SignedDuration;
use serde_json::json;

use self::world::{PROJECT, World, order, read, report};
use super::{LastUser, Site, is_idle};
use crate::backups::trouble;
use crate::names::BACKUP_NAMESPACE as TRUSTED;
use crate::restic::job::{NO_BACKUP, Order, Report};

#[test]
fn a_volume_is_saved_by_a_pod_that_never_has_the_keys_and_only_the_other_job_is_believed() {
    let mut world = World::new("Volume", json!({}));
    world.says("Backups", "Scheduled", "0 2 * * *");
    assert!(world.is_at_rest());
    world.wait(15 * 60);
    assert!(world.job(TRUSTED).to_string().contains("AWS_SECRET_ACCESS_KEY") && world.all("Job", PROJECT).is_empty());
    let volumes = json!([{"name": "v", "persistentVolumeClaim": {"claimName": "vol-data"}}]);
    world.site.pods = vec![read(&json!({"spec": {"containers": [], "nodeName": "north", "volumes": volumes}}))];
    world.run(TRUSTED);
    let (job, key) = (world.job(PROJECT), world.all("Secret", TRUSTED)[0]["stringData"]["key"].to_string());
    assert_eq!(order(&job), Order { address: "[fd00::7]:8000".into(), is_live: true, ..Order::default() });
    let own = json!([job, world.all("Secret", PROJECT)[2]]).to_string();
    assert!(!own.contains("AWS_") && !own.contains(&key) && !own.contains("fsGroup") && own.contains("north"), "{own}");
    world.end(PROJECT, 0, &report("forged"));
    assert_eq!(world.source().data.backups[0].phase, "Running");
    world.end(TRUSTED, 0, &report("20260102-030000"));
    let data = world.source().data;
    assert_eq!((data.backups[0].phase.as_str(), &data.last_good_backup), ("Proved", &data.backups[0].started_at));
    assert!(world.is_at_rest() && trouble(&world.source(), world.now).is_none());
    let late = trouble(&world.source(), world.now + SignedDuration::from_hours(48));
    assert!(late.unwrap().ends_with("hours overdue"));
}

#[test]
fn a_new_location_has_none_of_the_proofs_and_gets_a_backup_at_once() {
    for is_under_way in [false, true] {
        let mut world = World::new("ObjectBucket", json!({}));
        world.annotate("backup-at", "1");
        world.end(TRUSTED, 0, &report("first"));
        world.wait(1);
        if is_under_way {
            world.annotate("backup-at", "2");
        }
        assert!(world.source().data.last_good_backup.is_some());
        world.settings.config.backup.url = "s3://backups/two".into();
        world.wait(1);
        let data = world.source().data;
        assert_eq!((data.last_good_backup, data.backups.len()), (None, 1));
        assert_eq!(data.backups[0].request.as_deref(), is_under_way.then_some("2"));
        assert_eq!(order(&world.job(TRUSTED)).place.url, "s3://backups/two");
        world.end(TRUSTED, 0, &report("second"));
        assert!(world.is_at_rest() && world.source().data.last_good_backup.is_some());
    }
}

#[test]
fn a_volume_may_send_twice_its_size_and_a_small_one_more() {
    for (size, gibibytes) in [("1Gi", 100), ("1Ti", 2048)] {
        let mut world = World::new("Volume", json!({}));
        world.observed.claim.as_mut().unwrap().status = read(&json!({"phase": "Bound", "capacity": {"storage": size}}));
        world.annotate("backup-at", "1");
        assert_eq!(order(&world.job(TRUSTED)).most_bytes, Some(gibibytes << 30));
    }
}

#[test]
fn a_failure_of_either_job_ends_both_and_is_tried_again() {
    let mut world = World::new("Volume", json!({}));
    world.annotate("backup-at", "1");
    for (namespace, minutes) in [(PROJECT, 10), (TRUSTED, 20)] {
        world.run(TRUSTED);
        world.end(namespace, 1, "it broke");
        world.says("Backups", "BackupFailed", "it broke");
        world.wait(minutes - 1);
        assert!(world.is_at_rest() && world.source().data.last_good_backup.is_none());
        world.wait(1);
    }
    world.run(TRUSTED);
    let about = json!({"uid": world.job(PROJECT)["metadata"]["uid"]});
    world.site.warnings = vec![read(&json!({"metadata": {}, "involvedObject": about, "message": "exceeded quota"}))];
    world.wait(11);
    world.says("Backups", "BackupFailed", "does not allow the Job's pod: exceeded quota");
}

#[test]
fn nothing_is_backed_up_unasked_where_that_is_not_wanted() {
    let mut world = World::new("Volume", json!({}));
    let spec = json!({"volumes": {"data": {"size": "1Gi", "backups": false}}});
    world.observed.app = Some(read(&json!({"metadata": {}, "spec": spec})));
    world.wait(3000);
    world.says("Backups", "OptedOut", "on request");
    assert!(world.is_at_rest() && trouble(&world.source(), world.now).is_none());
    world.object["spec"]["backups"] = json!({"enabled": true});
    world.settle();
    world.job(TRUSTED);
    let [mut off, mut preview] = [(); 2].map(|()| World::new("Volume", json!({})));
    (off.settings.config.backup.volumes, preview.observed.is_preview) = (false, true);
    assert!(is_idle(&off.source(), &off.settings.config));
    for (mut world, why) in [(off, "backup.volumes"), (preview, "preview"), (World::new("Redis", json!({})), "cache")] {
        world.now += SignedDuration::from_hours(50);
        assert_eq!(world.writes(), []);
        world.annotate("backup-at", "1");
        let last = world.source().data.backups.remove(0);
        assert!(world.is_at_rest() && last.phase == "Failed" && last.message.unwrap().contains(why), "{why}");
    }
}

#[test]
fn a_bucket_and_a_store_need_no_pod_in_the_project() {
    for (kind, address, access) in [("ObjectBucket", "http://garage:3900/b", "GKaaaa"), ("Redis", "data:6379", "word")]
    {
        let mut world = World::new(kind, json!({"persistent": true}));
        world.annotate("backup-at", "1");
        world.run(TRUSTED);
        assert_eq!((order(&world.job(TRUSTED)).address.as_str(), world.all("Job", PROJECT).len()), (address, 0));
        assert!(world.all("Secret", TRUSTED)[0]["stringData"]["access"].as_str().unwrap().starts_with(access));
    }
}

#[test]
fn a_snapshot_is_read_where_there_is_one_and_the_claim_if_that_fails() {
    let mut world = World::new("Volume", json!({}));
    let class = |name, driver, policy| json!({"metadata": {"name": name}, "driver": driver, "deletionPolicy": policy});
    world.site.snapshot_classes =
        vec![class("a", "csi", "Retain"), class("b", "nfs", "Delete"), class("c", "csi", "Delete")];
    world.annotate("backup-at", "1");
    world.run(TRUSTED);
    let disk = |world: &World| world.job(PROJECT)["spec"]["template"]["spec"]["volumes"][3].take();
    world.wait(30);
    let snapshot = world.made.iter_mut().find(|it| it["kind"] == "VolumeSnapshot").unwrap();
    snapshot["status"] = json!({"error": {"message": "no"}});
    let snapshot = snapshot.clone();
    assert_eq!(snapshot["spec"]["volumeSnapshotClassName"], "c");
    assert_eq!(
        disk(&world)["ephemeral"]["volumeClaimTemplate"]["spec"]["dataSource"]["name"],
        snapshot["metadata"]["name"]
    );
    world.settle();
    assert_eq!(disk(&world)["persistentVolumeClaim"]["claimName"], "vol-data");
    assert!(world.all("VolumeSnapshot", PROJECT).is_empty());
}

#[test]
fn the_pod_of_a_project_takes_half_of_what_its_quota_has_left() {
    let limits = |used: &str| {
        let (hard, used) = (json!({"limits.memory": "2Gi", "limits.cpu": "1"}), json!({"limits.memory": used}));
        let quotas = vec![read(&json!({"spec": {"hard": hard}, "status": {"used": used}}))];
        json!(Site { quotas, ..Site::default() }.resources().limits)
    };
    assert_eq!(limits("1Gi"), json!({"memory": "512Mi", "cpu": "500m"}));
    assert_eq!(limits("1700Mi")["memory"], "256Mi");
    assert_eq!(json!(Site::default().resources().limits), json!({"memory": "2Gi"}));
}

#[test]
fn only_a_location_that_was_read_says_that_there_is_no_backup() {
    let mut world = World::unfilled("data");
    world.annotate("backup-at", "1");
    assert_eq!(
        world.source().data.backups[0].message.as_deref(),
        Some("the data has not been restored from its backup yet")
    );
    world.end(TRUSTED, 1, "cannot reach the location");
    world.says("Restored", "RestoreFailed", "app volumes accept-empty data");
    assert!(world.is_at_rest());
    world.wait(1);
    world.end(TRUSTED, 1, &format!("{NO_BACKUP} of it"));
    world.wait(1);
    world.run(TRUSTED);
    world.run(PROJECT);
    world.says("Restored", "NoBackup", "to start empty");
    world.wait(1);
    world.says("Restored", "Restoring", "a backup of \"data\"");
    let fill = order(&world.job(PROJECT));
    assert!(fill.keeps_data && fill.restore == "c");
    world.end(TRUSTED, 0, &report("20251231-020000"));
    world.says("Restored", "Restored", "20251231-020000 of \"data\": 2 files with 9 bytes");
    assert!(world.is_at_rest());
}

#[test]
fn an_image_that_cannot_be_pulled_holds_back_only_data_that_is_backed_up() {
    for (is_on, has_failed, cause, reason) in [
        (false, false, "ImagePullBackOff", "NoBackup"),
        (true, false, "ImagePullBackOff", "RestoreFailed"),
        (false, true, "ImagePullBackOff", "RestoreFailed"),
        (false, false, "CreateContainerConfigError", "RestoreFailed"),
    ] {
        let mut world = World::unfilled("data");
        world.settings.config.backup.volumes = is_on;
        world.settle();
        if has_failed {
            world.end(TRUSTED, 1, "a pack is damaged");
            world.wait(5);
        }
        world.pod(TRUSTED, json!({"waiting": {"reason": cause, "message": "it is not there"}}));
        world.says("Restored", reason, "it is not there");
    }
}

#[test]
fn what_a_failed_restore_has_left_is_deleted_before_the_data_counts_as_empty() {
    let mut world = World::unfilled("data");
    let accept = |world: &mut World| {
        let conditions = world.source().conditions;
        let failed = conditions.iter().find(|it| it.type_ == "Restored").unwrap();
        world.annotate("empty-after", &crate::unfilled::failure(failed));
    };
    world.settle();
    world.end(TRUSTED, 1, "a pack is damaged");
    accept(&mut world);
    world.says("Restored", "Restoring", "is being emptied");
    world.wait(1);
    world.end(TRUSTED, 1, "it broke");
    world.says("Restored", "RestoreFailed", "cannot empty the data: it broke");
    world.wait(5);
    assert!(!order(&world.job(TRUSTED)).empties, "it was accepted for another failure");
    accept(&mut world);
    world.run(TRUSTED);
    let fill = order(&world.job(PROJECT));
    assert!(order(&world.job(TRUSTED)).empties && fill.empties && fill.restore == "c");
    world.end(TRUSTED, 0, &json!(Report::default()).to_string());
    world.says("Restored", "Restored", "started empty");
    assert!(world.is_at_rest());
}

#[test]
fn a_copy_is_backed_up_as_soon_as_it_is_filled() {
    let mut world = World::unfilled("other");
    world.settle();
    assert_eq!(world.source().data.backups, []);
    world.end(TRUSTED, 0, &report("20251231-020000"));
    assert!(order(&world.job(TRUSTED)).folder.ends_with("/volume/data/"));
    world.end(TRUSTED, 0, &report("20260101-120000"));
    world.wait(60);
    assert!(world.is_at_rest() && world.source().data.last_good_backup.is_some());
}

#[test]
fn the_volume_of_a_destroyed_app_is_restored_and_backed_up_as_the_user_of_that_app() {
    let identity = |world: &mut World| {
        world.settle();
        world.run(TRUSTED);
        let job = world.job(PROJECT);
        let security = &job["spec"]["template"]["spec"]["securityContext"];
        ["runAsUser", "runAsGroup", "fsGroup"].map(|field| security[field].as_i64())
    };
    let namespace = json!({"annotations": {"shpyrd.io/last-user": r#"{"format":1,"uid":33,"gid":82}"#}});
    let last_user = LastUser::of_namespace(&read(&namespace));

    let mut world = World::unfilled("other");
    world.site.last_user = last_user;
    assert_eq!(identity(&mut world), [Some(33), Some(82), Some(82)]);

    let mut world = World::new("Volume", json!({}));
    world.site.last_user = last_user;
    world.annotate("backup-at", "1");
    assert_eq!(identity(&mut world), [Some(33), Some(82), None]);

    let mut release = Release::default();
    release.spec.run_as = Some(RunAs { uid: 1000, ..RunAs::default() });
    let mut world = World::unfilled("other");
    world.site = Site { last_user, releases: vec![release], ..Site::default() };
    assert_eq!(identity(&mut world), [Some(1000); 3], "the next app's release comes first");
}

#[test]
fn data_that_is_there_is_never_restored_over() {
    for (from, reason) in [("data", "Restored"), ("other", "OtherData"), ("../other", "InvalidSpec")] {
        let mut world = World::new("Volume", json!({"recovery": {"from": from}}));
        world.says("Restored", reason, "");
        assert!(world.is_at_rest());
    }
    for (objects, reason) in [(3, "Restored"), (0, "NoBackup")] {
        let mut world = World::new("ObjectBucket", json!({"recovery": {"from": "data"}}));
        (world.object["status"]["objects"], world.settings.config.backup.url) = (json!(objects), String::new());
        world.says("Restored", reason, "");
    }
}

#[test]
fn a_fetch_has_a_pod_without_the_claim_while_it_is_asked_for() {
    let mut world = World::new("Volume", json!({}));
    world.annotate("fetch", "a/b");
    world.says("Fetch", "Failed", "a/b: expected a token");
    world.annotate("fetch", "one@20251231-020000");
    assert_eq!(order(&world.job(TRUSTED)).name.as_deref(), Some("20251231-020000"));
    world.run(TRUSTED);
    world.says("Fetch", "Starting", "one: ");
    world.run(PROJECT);
    world.says("Fetch", "Open", "one: ");
    assert!(!world.job(PROJECT).to_string().contains("vol-data"));
    world.annotate("fetch", "two");
    world.end(TRUSTED, 1, NO_BACKUP);
    world.says("Fetch", "Failed", "two: there is no backup");
    world.annotate("other", "");
    assert!(world.is_at_rest() && world.source().conditions.len() == 1);
}

#[test]
fn new_data_is_backed_up_three_minutes_after_it_is_ready() {
    for kind in ["Volume", "Redis", "ObjectBucket"] {
        let mut world = World::new(kind, json!({"persistent": true}));
        world.wait(10);
        let ready = bko_base::condition::new("Ready", true, "Ready", "", None, world.now);
        world.object["status"]["conditions"] = json!([ready]);
        world.wait(2);
        assert!(world.is_at_rest(), "{kind}");
        world.wait(1);
        assert_eq!((world.source().data.backups.len(), world.all("Job", TRUSTED).len()), (1, 1), "{kind}");
    }
}

#[test]
fn lost_data_is_not_backed_up_by_its_schedule_or_on_request() {
    for kind in ["Volume", "Redis", "ObjectBucket"] {
        let mut world = World::new(kind, json!({"persistent": true}));
        let loss = bko_apps_core::data_loss::Cause::Wiped.condition(world.source().kind, "shop", "data", world.now);
        world.object["status"]["conditions"] = json!([loss]);
        world.wait(24 * 60);
        assert!(world.source().data.backups.is_empty(), "{kind}");
        world.annotate("backup-at", "1");
        assert!(world.is_at_rest() && world.source().data.backups[0].phase == "Failed", "{kind}");
    }
}
