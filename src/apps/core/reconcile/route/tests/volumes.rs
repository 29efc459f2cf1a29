//! A volume that is to be filled from a backup.

use serde_json::{Value, json};

use super::{World, merge};
use crate::api::{Restored, VolumePhase, annotation, label};
use crate::backup_source::BackupSource;
use crate::data_loss::{self, ANSWER, FOLDER_LOST};
use crate::deletion::{Circumstances, ERASE, ERASED, Subject, erase_request, predict};

impl World {
    pub(super) fn edit_volume(&mut self, patch: Value) {
        let new = json!({
            "apiVersion": "shpyrd.io/v1alpha1", "kind": "Volume", "spec": {"size": "1Gi"},
            "metadata": {"name": "data", "namespace": "app-shop", "uid": "data"},
        });
        let mut volume = self.observed.volumes.first().map_or(new, |old| json!(**old));
        merge(&mut volume, &patch);
        self.put(volume);
    }

    fn restore_is(&mut self, status: &str, reason: &str) {
        let at = "1970-01-01T00:00:00Z";
        let told =
            json!({"type": "Restored", "status": status, "reason": reason, "message": "why", "lastTransitionTime": at});
        self.edit_volume(json!({"status": {"conditions": [told]}}));
        self.run();
    }

    fn is_unfilled(&self) -> bool {
        self.observed.claims[0].metadata.annotations.iter().any(|all| all.contains_key(annotation::UNFILLED))
    }
}

fn mounting() -> World {
    World::new("edge", json!({"processes": {"web": {"volumes": [{"name": "data", "path": "/data"}]}}}))
}

#[test]
fn a_rollout_says_that_it_waits_for_the_old_instance_to_stop() {
    let mut world = mounting();
    world.edit_volume(json!({}));
    world.run();
    let template = world.object("Deployment", "shop-web")["spec"]["template"].take();
    let end = "1970-01-01T00:00:30Z";
    let old = json!({
        "metadata": {"name": "a", "labels": template["metadata"]["labels"], "deletionTimestamp": end},
        "spec": template["spec"], "status": {"phase": "Running"},
    });
    world.edit(json!({"image": super::image("2")}));
    world.settle();
    assert_eq!(world.status().conditions[0].message, "v2 is rolling out, and web is starting");
    world.observed.answers.pods = Some(vec![bko_base::json::from_value(&old).unwrap()]);
    world.settle();
    let waits = &world.status().conditions[0].message;
    assert!(waits.starts_with("v2 is rolling out: web: waiting for the old instance to stop"), "{waits}");
}

#[test]
fn a_resize_changes_the_claim_of_a_disk_and_not_that_of_a_folder() {
    for (provisioner, want) in [("ebs.csi.aws.com", "5Gi"), ("rancher.io/local-path", "1Gi")] {
        let mut world = mounting();
        world.edit_volume(json!({}));
        world.run();
        let mut claim = json!(*world.observed.claims[0]);
        let annotations = json!({"volume.kubernetes.io/storage-provisioner": provisioner});
        merge(&mut claim, &json!({"metadata": {"annotations": annotations}, "status": {"phase": "Bound"}}));
        world.put(claim);
        world.edit_volume(json!({"spec": {"size": "5Gi"}}));
        world.run();
        assert_eq!(json!(*world.observed.claims[0])["spec"]["resources"]["requests"]["storage"], want);
    }
}

#[test]
fn no_instance_starts_on_a_volume_before_it_is_filled() {
    let mut world = mounting();
    world.edit_volume(json!({"spec": {"recovery": {"from": "old"}}}));
    world.run();
    assert_eq!(world.conditions()[0], "Ready False WaitingForData");
    world.restore_is("False", "NoBackup");
    assert_eq!(world.conditions()[0], "Ready False DataMissing");
    assert_eq!(world.status().conditions[0].message, "v1 is waiting for volume data: why");
    let status = world.observed.volumes[0].status.clone().unwrap();
    assert_eq!((status.phase, status.conditions[0].reason.as_str()), (Some(VolumePhase::Failed), "NoBackup"));
    assert!(world.is_unfilled() && world.object("Deployment", "shop-web").is_null());
    world.restore_is("True", "Restored");
    assert_eq!((world.status().live_release, world.is_unfilled()), (Some(1), false));
}

#[test]
fn a_restored_app_waits_until_its_empty_volume_is_accepted() {
    let mut world = mounting();
    world.edit_volume(json!({}));
    world.run();
    world.edit_volume(json!({"spec": {"recovery": {"from": "data"}}}));
    world.settle();
    assert!(!world.is_unfilled(), "a disk that has been in use is never given to a restore");
    (world.observed.objects, world.observed.claims) = (Vec::new(), Vec::new());
    world.observed.app.status.as_mut().unwrap().restored = Some(Restored::default());
    world.restore_is("False", "NoBackup");
    assert_eq!(world.status().conditions[0].message, "the restored app is waiting for volume data: why");
    assert!(world.is_unfilled() && world.object("Deployment", "shop-web").is_null());
    world.edit_volume(json!({"spec": {"recovery": null}}));
    world.run();
    assert_eq!((world.replicas(), world.status().latest_release, world.is_unfilled()), (1, Some(1), false));
}

/// A running app whose volume has a disk.
fn bound() -> World {
    let mut world = mounting();
    world.edit_volume(json!({}));
    world.run();
    edit_claim(&mut world, json!({"status": {"phase": "Bound"}}));
    world
}

fn edit_claim(world: &mut World, patch: Value) {
    let mut claim = json!(*world.observed.claims[0]);
    merge(&mut claim, &patch);
    world.put(claim);
    world.run();
}

fn wipe(world: &mut World, reason: Option<&str>) {
    edit_claim(world, json!({"metadata": {"annotations": {FOLDER_LOST: reason, "of-the-old-disk": "true"}}}));
}

fn answer(world: &mut World, recovery: Value) {
    let loss = data_loss::find(&world.observed.volumes[0].status.as_ref().unwrap().conditions).map(data_loss::id);
    world.edit_volume(json!({"metadata": {"annotations": {ANSWER: loss}}, "spec": {"recovery": recovery}}));
    world.run();
}

fn has_old_disk(world: &World) -> bool {
    world.observed.claims[0].metadata.annotations.iter().any(|all| all.contains_key("of-the-old-disk"))
}

#[test]
fn a_wiped_volume_stops_its_processes_until_it_is_restored_on_a_new_disk() {
    let mut world = bound();
    wipe(&mut world, Some("DiskWiped"));
    assert_eq!((world.replicas(), world.conditions()[0].as_str()), (0, "Ready False DataLost"));
    assert!(world.status().conditions[0].message.contains("app volumes restore data --as data --app shop"));
    answer(&mut world, json!({"from": "data"}));
    assert_eq!((world.replicas(), world.is_unfilled(), has_old_disk(&world)), (0, true, false));
    world.restore_is("True", "Restored");
    assert_eq!((world.replicas(), world.conditions()[0].as_str()), (1, "Ready True Running"));
}

#[test]
fn a_wiped_volume_keeps_its_disk_if_that_comes_back_or_is_accepted() {
    for comes_back in [true, false] {
        let mut world = bound();
        wipe(&mut world, Some("DiskWiped"));
        if comes_back {
            wipe(&mut world, None)
        } else {
            answer(&mut world, Value::Null)
        }
        assert_eq!((world.replicas(), has_old_disk(&world)), (1, true));
    }
}

#[test]
fn a_wiped_volume_holds_only_a_release_that_mounts_it() {
    let mut world = bound();
    wipe(&mut world, Some("DiskWiped"));
    world.configure("A", Some("1"));
    assert_eq!(world.status().live_release, Some(1));
    world.edit(json!({"processes": {"web": {"volumes": []}}}));
    world.run();
    assert_eq!((world.replicas(), world.outcome()), (1, ("Running", 3)));
}

#[test]
fn a_volume_without_backups_may_be_wiped() {
    let mut world = bound();
    world.edit_volume(json!({"spec": {"backups": {"enabled": false}}}));
    wipe(&mut world, Some("DiskWiped"));
    assert_eq!(world.replicas(), 1);
}

#[test]
fn a_deleted_claim_is_replaced_only_after_an_answer() {
    let mut world = bound();
    world.observed.claims.clear();
    world.run();
    assert_eq!((world.replicas(), world.observed.claims.len()), (0, 0));
    answer(&mut world, Value::Null);
    assert_eq!((world.replicas(), world.observed.claims.len()), (1, 1));
}

#[test]
fn a_cron_job_and_the_release_command_get_the_volume_beside_its_instance() {
    let mut world = mounting();
    world.edit_volume(json!({}));
    world.run();
    let mounts = json!([{"name": "data", "path": "/data"}]);
    let processes = json!({
        "report": {"command": ["report"], "schedule": "@daily"},
        "export": {"command": ["export"], "schedule": "@daily", "volumes": mounts},
    });
    world.edit(json!({"processes": processes}));
    world.run();
    world.edit(json!({"processes": {"release": {"command": ["migrate"]}}}));
    world.settle();
    let cron = |name: &str| world.object("CronJob", name)["spec"]["jobTemplate"]["spec"].take();
    let release = json!(world.observed.jobs[0].spec);
    for (name, job) in [("report", cron("shop-report")), ("export", cron("shop-export")), ("release", release)] {
        let pod = &job["template"]["spec"];
        assert_eq!(
            pod["containers"][0]["volumeMounts"][0],
            json!({"name": "vol-data", "mountPath": "/data"}),
            "{name}"
        );
        assert_eq!(pod["volumes"][0]["persistentVolumeClaim"]["claimName"], "vol-data");
        assert_eq!(pod["securityContext"]["fsGroup"], 1000);
        let term = &pod["affinity"]["podAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"][0];
        let beside = term["labelSelector"]["matchExpressions"][0]["values"].as_array().unwrap();
        assert!(beside.contains(&json!("web")) && beside.contains(&json!(name)), "{term}");
    }
}

#[test]
fn an_ended_run_does_not_keep_a_claim_that_is_being_deleted() {
    let mut world = mounting();
    world.edit_volume(json!({}));
    world.run();
    let pod = world.object("Deployment", "shop-web")["spec"]["template"].take();
    let run = json!({
        "metadata": {"name": "shop-report-1", "namespace": "app-shop", "labels": {label::PROCESS: "report"}},
        "spec": {"template": pod}, "status": {"conditions": [{"type": "Complete", "status": "True"}]},
    });
    world.observed.jobs.push(bko_base::json::from_value(&run).unwrap());
    world.settle();
    assert_eq!(world.observed.jobs.len(), 1);
    let mut claim = json!(*world.observed.claims[0]);
    claim["metadata"]["deletionTimestamp"] = json!("1970-01-01T00:00:00Z");
    world.put(claim);
    world.settle();
    assert!(world.observed.jobs.is_empty());
}

#[test]
fn a_claim_is_erased_only_for_a_current_request_and_while_nothing_mounts_it() {
    for (is_mounted, is_current) in [(false, true), (false, false), (true, true)] {
        let mut world = if is_mounted { mounting() } else { World::new("edge", json!({"processes": {"web": {}}})) };
        world.edit_volume(json!({}));
        world.run();
        edit_claim(&mut world, json!({"status": {"phase": "Bound"}}));
        let request = if is_current { erase_request(&world.observed.app) } else { "another-app/1".to_owned() };
        world.edit_volume(json!({"metadata": {"annotations": {ERASE: request}}}));
        world.run();
        let reason = &world.observed.volumes[0].status.as_ref().unwrap().conditions[0].reason;
        let is_erased = is_current && !is_mounted;
        assert_eq!((world.observed.claims.is_empty(), reason == ERASED), (is_erased, is_erased), "{reason}");
    }
}

#[test]
fn a_new_volume_replaces_the_claim_of_an_earlier_one_only_if_that_never_bound() {
    for (phase, class) in [("Pending", "fast"), ("Bound", "nope")] {
        let mut world = mounting();
        world.edit_volume(json!({"spec": {"storageClass": "nope"}}));
        world.run();
        let created = |second: u8| json!({"creationTimestamp": format!("1970-01-01T00:00:0{second}Z")});
        edit_claim(&mut world, json!({"metadata": created(1), "status": {"phase": phase}}));
        world.edit_volume(json!({"metadata": created(2), "spec": {"storageClass": "fast"}, "status": null}));
        world.run();
        assert_eq!(json!(*world.observed.claims[0])["spec"]["storageClassName"], class);
    }
}

#[test]
fn a_request_to_erase_is_withdrawn_while_the_live_release_mounts_the_volume() {
    let mut world = bound();
    world.edit(json!({"processes": {"web": {"volumes": []}}}));
    world.settle();
    assert_eq!((world.status().live_release, world.status().target_release), (Some(1), Some(2)));
    let request = erase_request(&world.observed.app);
    world.edit_volume(json!({"metadata": {"annotations": {ERASE: request}}}));
    world.run();
    assert_eq!((world.status().live_release, world.observed.claims.len()), (Some(2), 1));
}

#[test]
fn every_deletion_of_a_volume_does_what_was_predicted() {
    for policy in ["Retain", "Delete"] {
        for (is_data_requested, is_preview) in [(false, false), (false, true), (true, false), (true, true)] {
            let mut world = World::new("edge", json!({"processes": {"web": {}}}));
            world.edit_volume(json!({"spec": {"deletionPolicy": policy}}));
            world.run();
            edit_claim(&mut world, json!({"status": {"phase": "Bound"}}));
            let source = BackupSource::from(&*world.observed.volumes[0]);
            let circumstances = Circumstances { is_data_requested, is_preview, ..Circumstances::default() };
            let predicted = predict(&Subject { source: &source, lacks_disk: false, backups: &[] }, circumstances);
            if is_data_requested {
                let request = erase_request(&world.observed.app);
                world.edit_volume(json!({"metadata": {"annotations": {ERASE: request}}}));
                world.run();
            }
            // The garbage collector deletes a claim with its owner.
            world.observed.volumes.clear();
            world.observed.claims.retain(|claim| claim.metadata.owner_references.is_none());
            world.run();
            assert_eq!(world.observed.claims.is_empty(), predicted.deletes_data, "{policy} {circumstances:?}");
            assert_eq!(predicted.consequences.irreversible.is_empty(), !predicted.deletes_data);
        }
    }
}
