//! The host name, the limit for temporary files and the image's `VOLUME` in the pods of a release.

use kube_core::ResourceExt as _;
use serde_json::{Value, json};

use super::{World, image};
use crate::api::{annotation, label};
use crate::image::describe;

fn pod(world: &World, process: &str) -> Value {
    world.object("Deployment", &format!("shop-{process}"))["spec"]["template"]["spec"].take()
}

fn limit(world: &World, process: &str) -> Value {
    pod(world, process)["containers"][0]["resources"]["limits"]["ephemeral-storage"].take()
}

/// An app with the process `queue`, whose image declares these folders.
fn with_queue(declared: Value, mut queue: Value) -> World {
    queue["image"] = json!("queue:1");
    let processes = json!({"web": {}, "queue": queue});
    let mut world = World::new("none", json!({"processes": processes, "volumes": {"data": {"size": "1Gi"}}}));
    world.settings.config.addons.wait_architectures.clear();
    let config = json!({"config": {"User": "1000", "Cmd": ["serve"], "Volumes": declared}});
    world.observed.answers.images.insert("queue:1".into(), Ok(describe(image("7"), &config, vec!["amd64".into()])));
    world.run();
    world
}

fn mounting(path: &str) -> Value {
    json!({"volumes": [{"name": "data", "path": path}]})
}

fn restart(world: &mut World, time: &str) {
    world.observed.app.annotations_mut().insert(annotation::RESTARTED_AT.into(), time.into());
    world.run();
}

#[test]
fn a_server_with_a_volume_keeps_its_host_name_and_each_process_has_a_limit() {
    let mut world = with_queue(json!({}), mounting("/data"));
    restart(&mut world, "1");
    assert_eq!(json!([pod(&world, "queue")["hostname"], pod(&world, "web")["hostname"]]), json!(["queue", null]));
    assert_eq!([limit(&world, "queue"), limit(&world, "web")], ["2Gi", "2Gi"]);
    world.edit(json!({"processes": {"queue": {"hostname": "rabbit", "temporarySize": "8Gi"}}}));
    world.run();
    assert_eq!([pod(&world, "queue")["hostname"].take(), limit(&world, "queue")], ["rabbit", "8Gi"]);
}

#[test]
fn each_volume_of_the_image_is_kept_or_limited_or_refused() {
    let world = with_queue(json!({"/var/lib/queue/data": {}, "/tmp": {}, "/var/log": {}}), mounting("/var/lib/queue"));
    let queue = pod(&world, "queue");
    let mounts = queue["containers"][0]["volumeMounts"].as_array().unwrap();
    let within = json!({"name": "vol-data", "mountPath": "/var/lib/queue/data", "subPath": "data"});
    assert!(mounts.contains(&within), "{queue}");
    for folder in ["/tmp", "/var/log"] {
        let name = &mounts.iter().find(|mount| mount["mountPath"] == folder).unwrap()["name"];
        assert!(queue["volumes"].as_array().unwrap().contains(&json!({"name": name, "emptyDir": {}})), "{queue}");
    }
    let filled = queue["initContainers"][1]["args"].to_string();
    assert!(filled.contains("/var/log") && !filled.contains("/tmp"), "{filled}");

    let mut world = with_queue(json!({"/data": {}}), json!({}));
    assert_eq!((&*world.conditions()[0], world.status().latest_release), ("Ready False VolumeUnmounted", None));
    world.edit(json!({"processes": {"queue": {"temporaryFolders": ["/data"]}}}));
    world.run();
    assert_eq!(world.status().live_release, Some(1));
}

#[test]
fn a_server_of_an_earlier_version_runs_on_and_then_keeps_the_name_of_its_pod() {
    let mut world = with_queue(json!({}), mounting("/data"));
    world.observed.releases[0].spec.pod_defaults.clear();
    world.run();
    let before = pod(&world, "queue");
    assert!(before["hostname"].is_null() && limit(&world, "web").is_null(), "{before}");
    world.edit(json!({"image": image("2")}));
    world.run();
    assert_eq!((pod(&world, "queue"), limit(&world, "web")), (before, json!("2Gi")));

    let metadata = json!({"name": "shop-queue-abc-x", "labels": {label::PROCESS: "queue"}});
    let instance = json!({"metadata": metadata, "status": {"phase": "Running"}});
    world.observed.answers.pods = Some(vec![bko_base::json::from_value(&instance).unwrap()]);
    restart(&mut world, "1");
    world.observed.answers.pods = None;
    restart(&mut world, "2");
    assert_eq!(world.status().live_release, Some(4));
    assert_eq!([pod(&world, "queue")["hostname"].take(), limit(&world, "queue")], ["shop-queue-abc-x", "2Gi"]);
}

#[test]
fn a_server_of_an_earlier_version_keeps_the_name_of_its_pod_through_a_backup() {
    let mut world = with_queue(json!({}), mounting("/data"));
    world.edit(json!({"volumes": {"data": {"stopForBackup": true}}}));
    world.observed.releases[0].spec.pod_defaults.clear();
    world.run();
    let metadata = json!({"name": "shop-queue-abc-x", "labels": {label::PROCESS: "queue"}});
    let instance = json!({"metadata": metadata, "status": {"phase": "Running"}});
    world.observed.answers.pods = Some(vec![bko_base::json::from_value(&instance).unwrap()]);
    super::stopped_writers::ask(&mut world, true);
    world.observed.answers.pods = None;
    super::stopped_writers::ask(&mut world, false);
    world.run();
    assert_eq!(json!([pod(&world, "queue")["hostname"], world.status().live_release]), json!(["shop-queue-abc-x", 1]));
    restart(&mut world, "1");
    assert_eq!([pod(&world, "queue")["hostname"].take(), limit(&world, "queue")], ["shop-queue-abc-x", "2Gi"]);
}
