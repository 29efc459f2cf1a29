//! Processes with their own image, variables, user and files.

use std::collections::BTreeMap;

use k8s_openapi::ByteString;
use kube_core::ResourceExt as _;
use serde_json::{Value, json};

use super::{World, image, text};
use crate::api::{Image, ReleaseSpec, RolloutFailure, annotation, label};
use crate::image::describe;
use crate::project;
use crate::reconcile::{ImageQuery, Question, Unavailable, plan};
use crate::root::Offer;

/// What a registry answers. Each tag has a digest of its own, and the user is 1000 unless the query names one.
pub(super) fn found(query: &ImageQuery) -> Image {
    let reference = match query.reference.rsplit_once(':').filter(|_| !query.reference.contains('@')) {
        Some((name, tag)) => format!("{name}@sha256:{}", project::keyed(b"tag", tag)),
        None => query.reference.clone(),
    };
    let user = if query.user.is_some() { "33:34" } else { "1000" };
    describe(reference, &json!({"config": {"User": user, "Cmd": ["serve"]}}), vec!["amd64".into()])
}

fn stack(processes: Value) -> World {
    let mut world = World::new("edge", json!({"image": null, "processes": processes}));
    world.run();
    world
}

/// Lets a tag name the image with this digit as its digest.
fn publish(world: &mut World, tag: &str, digit: &str, config: Value) {
    let described = describe(image(digit), &json!({"config": config}), vec!["amd64".into()]);
    world.observed.answers.images.insert(tag.into(), Ok(described));
}

fn annotate(world: &mut World, key: &str, value: &str) {
    world.observed.app.annotations_mut().insert(key.into(), value.into());
    world.run();
}

fn set_config(world: &mut World, pairs: &[(&str, &str)]) {
    let data = BTreeMap::from_iter(pairs.iter().map(|(name, value)| (*name, ByteString(value.as_bytes().to_vec()))));
    world.put(json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "shop-env"}, "data": data}));
    world.run();
}

fn latest(world: &World) -> &ReleaseSpec {
    &world.observed.releases.iter().max_by_key(|release| release.spec.number).unwrap().spec
}

fn template(world: &World, process: &str) -> Value {
    world.object("Deployment", &format!("shop-{process}"))["spec"]["template"].clone()
}

fn container(world: &World, process: &str) -> Value {
    template(world, process)["spec"]["containers"][0].clone()
}

/// The texts in the Secret of a process.
fn secret(world: &World, process: &str) -> Vec<String> {
    let name = &latest(world).resolved[process].secret;
    let secret = world.observed.secrets.iter().find(|secret| secret.metadata.name == *name).unwrap();
    secret.data.iter().flatten().map(|(_, value)| String::from_utf8(value.0.clone()).unwrap()).collect()
}

fn message(world: &World) -> &str {
    &world.status().conditions[0].message
}

#[test]
fn an_app_without_web_or_an_image_resolves_its_images_in_one_question() {
    let processes = json!({"db": {"image": "db:1"}, "queue": {"image": "queue:1"}, "replica": {"image": "db:1"}});
    let mut world = World::new("edge", json!({"image": null, "processes": processes}));
    let question = plan(&world.observed, &world.settings, jiff::Timestamp::UNIX_EPOCH).unwrap_err();
    assert!(matches!(&*question, Question::Images(queries) if queries.len() == 2), "{question:?}");
    world.run();
    assert_eq!((world.status().live_release, world.status().pending_images.len()), (Some(1), 0));
    assert_eq!(latest(&world).app_image(), latest(&world).image_of("db"));
    let queue = container(&world, "queue");
    assert!(text(&queue["image"]).starts_with("queue@sha256:"));
    assert!(queue["env"].is_null() && queue["envFrom"].is_null() && queue["ports"].is_null(), "{queue}");
    let resources = json!({
        "requests": {"cpu": "25m", "memory": "64Mi", "ephemeral-storage": "0"},
        "limits": {"cpu": "2", "memory": "2Gi", "ephemeral-storage": "2Gi"},
    });
    assert_eq!(queue["resources"], resources);
    assert!(template(&world, "queue")["metadata"]["labels"][label::RELEASE].is_null());
}

#[test]
fn a_release_replaces_only_the_processes_that_it_changes() {
    let db = json!({"image": "db:1", "port": 5432, "env": {"PASSWORD": "${KEY}", "USER": "app"}});
    let proxy = json!({"image": "proxy:1", "files": [{"path": "/a", "content": "${SHPYRD_APP_HOST}", "expand": true}]});
    let mut world = World::new("edge", json!({"processes": {"db": db, "proxy": proxy}}));
    world.run();
    assert_eq!(message(&world), "the app needs config vars that are not set: KEY (used by db)");
    set_config(&mut world, &[("KEY", "first")]);
    assert_eq!([secret(&world, "db"), secret(&world, "proxy")], [["first"], ["shop.apps.example"]]);
    let changed = |world: &mut World, change: &dyn Fn(&mut World)| {
        let before = ["db", "proxy", "web"].map(|name| (name, template(world, name)));
        change(world);
        Vec::from_iter(before.into_iter().filter(|(name, old)| template(world, name) != *old).map(|(name, _)| name))
    };
    assert_eq!(changed(&mut world, &|world| set_config(world, &[("KEY", "canary")])), ["db", "web"]);
    let deploy = |world: &mut World| {
        world.edit(json!({"image": image("2"), "rollout": {"deadline": "20m"}}));
        world.run();
    };
    assert_eq!(changed(&mut world, &deploy), ["web"]);
    assert_eq!(changed(&mut world, &|world| annotate(world, annotation::RESTARTED_AT, "1")), ["db", "proxy", "web"]);
    assert!(!json!([world.observed.releases, template(&world, "db")]).to_string().contains("canary"));
}

#[test]
fn a_lost_secret_is_made_again_and_an_unused_one_is_deleted() {
    let mut world = stack(json!({"db": {"image": "db:1", "env": {"A": "${A:-none}"}}}));
    world.observed.secrets.retain(|secret| !secret.name_any().starts_with("shop-db-"));
    world.run();
    assert_eq!((secret(&world, "db"), latest(&world).number), (vec!["none".to_owned()], 1));
    world.settings.config.keep = 1;
    set_config(&mut world, &[("A", "some")]);
    assert_eq!(secret(&world, "db"), ["some"]);
    assert_eq!(world.observed.secrets.iter().filter(|secret| secret.name_any().starts_with("shop-db-")).count(), 1);
}

#[test]
fn only_an_update_moves_a_digest() {
    let mut world = stack(json!({"web": {"image": "registry.example/shop:1"}, "db": {"image": "db:1"}}));
    let first = latest(&world).clone();
    publish(&mut world, "registry.example/shop:1", "2", json!({"User": "1000"}));
    annotate(&mut world, annotation::DEPLOYED_AT, "2");
    assert!(latest(&world).number == 2 && latest(&world).has_images_of(&first));
    let digest = format!("sha256:{}", "2".repeat(64));
    let entry = |written: &str| json!({"image": written, "digest": digest});
    let update = json!({"web": entry("registry.example/shop:1"), "db": entry("db:0")});
    annotate(&mut world, annotation::PINNED_IMAGES, &update.to_string());
    annotate(&mut world, annotation::DEPLOYED_AT, "3");
    assert_eq!((latest(&world).number, text(&container(&world, "web")["image"])), (4, image("2")));
    assert_eq!(latest(&world).image_of("db"), first.image_of("db"));
    annotate(&mut world, annotation::PINNED_IMAGES, r#"{"web": {"image": "a", "digest": "latest"}}"#);
    assert_eq!(world.conditions()[0], "Ready False InvalidSpec");
}

#[test]
fn a_missing_image_holds_back_its_deploy_and_no_config_var() {
    let mut world = stack(json!({"db": {"image": "db:1"}}));
    world.observed.answers.images.insert("db:2".into(), Err(Unavailable::Missing("not found".into())));
    world.edit(json!({"processes": {"db": {"image": "db:2"}}}));
    set_config(&mut world, &[("A", "a")]);
    assert_eq!((message(&world), latest(&world).number), ("processes.db: image db:2: not found", 2));
    publish(&mut world, "db:2", "2", json!({"User": "1000"}));
    world.run();
    assert_eq!(container(&world, "db")["image"], image("2"));
}

#[test]
fn root_needs_consent_and_the_registry_is_not_asked_meanwhile() {
    let (db, php) = (json!({"image": "db:1"}), json!({"image": "php:1", "user": "www-data"}));
    let processes = json!({"db": db, "php": php, "proxy": {"image": "proxy:1", "user": "root"}});
    let mut world = World::new("edge", json!({"image": null, "processes": processes}));
    publish(&mut world, "db:1", "3", json!({"Healthcheck": {"Test": ["CMD", "ok"], "Interval": 2_000_000_000_u64}}));
    world.observed.answers.root = Some(Offer { allowed: false, relaxed: true, user_namespaces: true });
    world.run();
    world.is_registry_slow = true;
    world.run();
    assert!(message(&world).starts_with("the processes db, proxy need root"), "{}", message(&world));
    (world.is_registry_slow, world.observed.answers.root) = (false, Some(Offer { allowed: true, ..Offer::default() }));
    world.run();
    let user = |name: &str| template(&world, name)["spec"]["securityContext"]["runAsUser"].clone();
    assert_eq!([user("db"), user("php"), user("proxy")], [0, 33, 0]);
    let db = container(&world, "db");
    assert!(db["securityContext"]["capabilities"]["add"].as_array().unwrap().contains(&json!("SETUID")));
    assert_eq!(container(&world, "php")["securityContext"]["capabilities"]["add"], json!(["NET_BIND_SERVICE"]));
    assert_eq!(db["readinessProbe"]["exec"]["command"], json!(["ok"]));
    assert_eq!([&db["livenessProbe"]["failureThreshold"], &db["startupProbe"]["failureThreshold"]], [31, 600]);
}

/// A database with a volume and a `web` without, on the first images of both.
fn with_data() -> (World, [Value; 2]) {
    let db = json!({"image": "db:1", "volumes": [{"name": "data", "path": "/data"}]});
    let mut world = World::new("edge", json!({"image": null, "processes": {"db": db, "web": {"image": "web:1"}}}));
    world.put(json!({
        "apiVersion": "shpyrd.io/v1alpha1", "kind": "Volume", "spec": {"size": "1Gi"},
        "metadata": {"name": "data", "namespace": "app-shop", "uid": "data"},
    }));
    world.run();
    let first = running(&world);
    world.edit(json!({"processes": {"db": {"image": "db:2"}, "web": {"image": "web:2"}}}));
    (world, first)
}

fn running(world: &World) -> [Value; 2] {
    ["db", "web"].map(|name| container(world, name)["image"].clone())
}

#[test]
fn a_rollback_returns_the_image_of_a_volume_only_when_asked() {
    let (mut world, [first_db, first_web]) = with_data();
    world.run();
    let [second_db, _] = running(&world);
    assert_ne!(second_db, first_db);
    annotate(&mut world, annotation::ROLLBACK_TO, "1@a");
    assert_eq!(running(&world), [second_db, first_web.clone()]);
    let third = world.observed.releases.iter().find(|release| release.spec.number == 3).unwrap();
    assert_eq!(third.annotations()[annotation::KEPT_IMAGES], "db");
    annotate(&mut world, annotation::ROLLBACK_TO, "1+images@b");
    assert_eq!((running(&world), world.status().live_release), ([first_db, first_web], Some(4)));
}

#[test]
fn a_failed_rollout_leaves_the_newer_image_on_a_volume() {
    let (mut world, [first_db, first_web]) = with_data();
    world.settle();
    let [second_db, second_web] = running(&world);
    assert!(second_db != first_db && second_web != first_web);
    let mut status = world.status().clone();
    let failure = RolloutFailure { release: 2, reason: "CrashLoop".into(), ..RolloutFailure::default() };
    crate::reconcile::rollout::record(&world.observed.app, &mut status, failure, jiff::Timestamp::UNIX_EPOCH);
    world.observed.app.status = Some(status);
    world.run();
    assert_eq!(running(&world), [second_db, first_web]);
    let hint = world.status().failure.as_ref().unwrap().hint.clone().unwrap();
    assert!(hint.starts_with("the newer image stays in db,") && hint.contains("rollback 1 --images"), "{hint}");
}

#[test]
fn a_one_off_command_is_like_its_process_and_gets_no_requests() {
    let web = json!({"image": "web:1", "env": {"A": "a"}, "args": ["serve"], "workingDir": "/srv"});
    let world = stack(json!({"web": web, "db": {"image": "db:1"}}));
    let release = &world.observed.releases[0];
    let pod = json!(crate::render::one_off(release, vec!["ls".into()]));
    let run = &pod["spec"]["containers"][0];
    assert_eq!([&pod["metadata"]["labels"][label::PROCESS], &run["name"], &run["workingDir"]], ["run", "run", "/srv"]);
    assert!(run["args"].is_null() && run["env"] == json!([{"name": "A", "value": "a"}]), "{run}");
    assert_eq!(run["image"], container(&world, "web")["image"]);
}
