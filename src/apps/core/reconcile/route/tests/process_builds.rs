//! Processes with their own build.

use kube_core::ResourceExt as _;
use serde_json::{Value, json};

use super::{World, text};
use crate::api::{Build, BuildPhase, Declared, Exposure, ReleaseSpec, Restored, Strategy, annotation};
use crate::job::{CONTAINER, ImageReport, REPORT, Report};
use crate::preview::Preview;
use crate::promotion::Promotion;
use crate::reconcile::Unavailable;
use crate::{image, project, render};

/// A front end, and an API whose image a worker shares.
fn monorepo() -> Value {
    let api = json!({"context": "api"});
    json!({
        "web": {"build": {"context": "web"}},
        "api": {"build": api, "port": 8000},
        "worker": {"build": api, "command": ["work"]},
        "db": {"image": "db:1"},
    })
}

fn app(processes: Value) -> World {
    let mut world = World::new("edge", json!({"image": null, "processes": processes}));
    world.settings.config.standby_seconds = 0;
    world
}

fn annotate(world: &mut World, key: &str, value: &str) {
    world.observed.app.annotations_mut().insert(key.into(), value.into());
    world.run();
}

fn request(world: &mut World, digit: &str) {
    world.edit(json!({"source": {"blob": {"sha256": digit.repeat(64), "ref": digit}}}));
    annotate(world, annotation::DEPLOYED_AT, digit);
}

fn digest(digit: &str) -> String {
    format!("sha256:{}", digit.repeat(64))
}

/// The report of images with these digits as their digests and inputs.
fn report(digits: &[&str]) -> Report {
    let image = |digit: &&str| ImageReport { digest: digest(digit), inputs: (*digit).into(), ..ImageReport::default() };
    Report { images: digits.iter().map(image).collect(), ..Report::default() }
}

fn last_build(world: &World) -> &Build {
    world.observed.builds.iter().max_by_key(|build| build.spec.number).unwrap()
}

/// Lets the Job of the last build run, and print this report.
fn finish(world: &mut World, report: &Report) {
    let (name, number) = (last_build(world).name_any(), last_build(world).spec.number);
    let build = world.observed.builds.iter_mut().find(|build| build.spec.number == number).unwrap();
    build.status.get_or_insert_default().phase = Some(BuildPhase::Building);
    world.settle();
    let owner = json!({"apiVersion": "batch/v1", "kind": "Job", "name": name, "uid": name, "controller": true});
    let labels =
        json!({"job-name": name, "batch.kubernetes.io/job-name": name, "batch.kubernetes.io/controller-uid": name});
    let pod = json!({
        "metadata": {"name": "builder", "labels": labels, "ownerReferences": [owner]},
        "spec": {"containers": [{"name": CONTAINER}]},
        "status": {"phase": "Running"},
    });
    world.observed.answers.pods = Some(vec![bko_base::json::from_value(&pod).unwrap()]);
    world.observed.answers.logs.insert("builder".into(), format!("{REPORT}{}", json!(report)));
    world.settle();
    world.observed.answers.pods = None;
    world.run();
}

fn deploy(world: &mut World, source: &str, digits: &[&str]) {
    request(world, source);
    finish(world, &report(digits));
}

/// The API runs the image 1, and the front end the image 2.
fn deployed() -> World {
    let mut world = app(monorepo());
    deploy(&mut world, "a", &["1", "2"]);
    assert_eq!(world.status().live_release, Some(1), "{:?}", world.status());
    world
}

fn live(world: &World) -> &ReleaseSpec {
    let is_live = |number| Some(number) == world.status().live_release;
    &world.observed.releases.iter().find(|release| is_live(release.spec.number)).unwrap().spec
}

fn template(world: &World, process: &str) -> Value {
    world.object("Deployment", &format!("shop-{process}"))["spec"]["template"].clone()
}

/// The last digits of the images of `api`, `web` and `worker`.
fn running(world: &World) -> String {
    let image = |name| text(&template(world, name)["spec"]["containers"][0]["image"]).pop().unwrap();
    String::from_iter(["api", "web", "worker"].map(image))
}

fn reference(world: &World, digit: &str) -> String {
    let id = project::id(&world.observed.app);
    format!("{}@{}", project::repository(&world.settings.config, &id), digest(digit))
}

#[test]
fn one_build_makes_all_images_and_a_change_restarts_only_the_processes_of_its_image() {
    let mut world = deployed();
    let asked = &last_build(&world).spec.processes;
    assert!(asked.skips_app_image && asked.images[0].processes == ["api", "worker"] && asked.images.len() == 2);
    assert_eq!(
        (running(&world), live(&world).build, live(&world).revision.as_deref()),
        ("121".into(), Some(1), Some("a"))
    );
    assert!(live(&world).is_imageless() && template(&world, "api")["spec"]["containers"][0]["envFrom"].is_null());

    let before = ["api", "db", "web", "worker"].map(|name| (name, template(&world, name)));
    deploy(&mut world, "b", &["1", "3"]);
    let changed = before.iter().filter(|(name, old)| template(&world, name) != *old).map(|(name, _)| *name);
    assert_eq!((Vec::from_iter(changed), live(&world).number), (vec!["web"], 2));
}

#[test]
fn a_build_is_offered_the_earlier_images_unless_it_is_a_rebuild() {
    let mut world = deployed();
    request(&mut world, "b");
    assert_eq!(json!(last_build(&world).spec.reusable), json!({"1": digest("1"), "2": digest("2")}));
    annotate(&mut world, annotation::REBUILD_AT, "now");
    assert_eq!((last_build(&world).spec.number, last_build(&world).spec.reusable.len()), (3, 0));
}

#[test]
fn only_the_build_of_a_process_asks_for_another_build() {
    let mut world = deployed();
    world.edit(json!({"processes": {"api": {"env": {"A": "a"}}}}));
    world.run();
    assert_eq!((live(&world).number, last_build(&world).spec.number, running(&world)), (2, 1, "121".into()));
    world.edit(json!({"processes": {"web": {"build": {"target": "prod", "secrets": ["TOKEN"]}}}}));
    world.run();
    assert_eq!((live(&world).number, last_build(&world).spec.number), (2, 2));
    let job = json!(render::build_job(last_build(&world), "shop", &world.settings.config));
    assert!(job["spec"]["template"]["spec"]["volumes"].to_string().contains("TOKEN"));
}

#[test]
fn the_apps_own_image_is_built_beside_them_for_the_other_processes() {
    let mut world = app(json!({"web": {}, "api": {"build": {"context": "api"}}, "worker": {"command": ["work"]}}));
    request(&mut world, "a");
    finish(&mut world, &Report { digest: Some(digest("7")), ..report(&["1"]) });
    assert_eq!((running(&world), live(&world).is_imageless()), ("177".into(), false));
    request(&mut world, "b");
    finish(&mut world, &report(&["2"]));
    assert_eq!((last_build(&world).phase(), running(&world)), (BuildPhase::Failed, "177".into()));
}

#[test]
fn an_image_that_cannot_run_fails_the_build_by_its_name() {
    let mut world = deployed();
    let missing = reference(&world, "3");
    world.observed.answers.images.insert(missing, Err(Unavailable::Missing("not found".into())));
    deploy(&mut world, "b", &["4", "3"]);
    assert!(world.status().conditions[0].message.starts_with("build 2: web: cannot find"), "{:?}", world.status());
    assert_eq!(running(&world), "121");
}

#[test]
fn a_source_closes_an_app_that_has_no_image_of_its_own() {
    let mut world = app(monorepo());
    request(&mut world, "a");
    let declared = Declared { file: "shpyrd.yaml".into(), access: None, exposure: Some(Exposure::Internal) };
    finish(&mut world, &Report { declared: Some(declared), ..report(&["1", "2"]) });
    assert_eq!((world.observed.app.spec.exposure, live(&world).number), (Some(Exposure::Internal), 1));
}

#[test]
fn a_rollback_returns_a_built_image_although_it_has_a_volume() {
    let mut world = app(monorepo());
    world.edit(json!({"processes": {"api": {"volumes": [{"name": "data", "path": "/data"}]}}}));
    world.edit_volume(json!({"metadata": {"name": "data"}}));
    deploy(&mut world, "a", &["1", "2"]);
    deploy(&mut world, "b", &["3", "4"]);
    assert_eq!(running(&world), "343");
    annotate(&mut world, annotation::ROLLBACK_TO, "1@a");
    world.edit(json!({"processes": {"web": {"env": {"A": "a"}}}}));
    world.run();
    assert_eq!((running(&world), live(&world).number), ("121".into(), 4));
}

#[test]
fn built_processes_start_after_the_release_command_unless_it_needs_them() {
    let built = |after: &[&str]| json!({"build": {}, "after": after});
    let processes = json!({"web": built(&["api"]), "api": built(&[]), "db": built(&[]), "release": built(&["db"])});
    let processes = bko_base::json::from_value(&processes).unwrap();
    assert_eq!(Vec::from_iter(crate::validate::order::early(&processes)), ["db"]);
}

#[test]
fn a_rehearsal_starts_the_built_processes_that_can_reach_a_database() {
    let mut world = deployed();
    world.edit(json!({"processes": {"api": {"env": {"DB": "${DATABASE_URL:-none}"}}}}));
    world.run();
    assert_eq!(render::rehearsal::left_out(live(&world)), ["db", "web", "worker"]);
}

#[test]
fn a_built_proxy_gets_stable_addresses_and_a_static_site_its_port() {
    let with_web = |cmd: Value| {
        let mut world = app(monorepo());
        let (name, config) = (reference(&world, "2"), json!({"config": {"User": "101", "Cmd": cmd}}));
        world.observed.answers.images.insert(name.clone(), Ok(image::describe(name, &config, vec!["amd64".into()])));
        deploy(&mut world, "a", &["1", "2"]);
        template(&world, "web")["spec"].clone()
    };
    let (proxy, site) = (with_web(json!(["nginx"])), with_web(json!(["sh", crate::job::STATIC_START])));
    assert_eq!(proxy["hostAliases"][0]["hostnames"], json!(["api"]));
    assert!(proxy["containers"][0]["env"].is_null() && site["hostAliases"].is_null());
    assert_eq!(site["containers"][0]["env"], json!([{"name": "PORT", "value": "8080"}]));
}

#[test]
fn a_promotion_brings_every_built_image_and_builds_nothing() {
    let (mut staging, mut production) = (deployed(), app(json!({})));
    production.observed.app.metadata.uid = Some("production".into());
    let promote = |staging: &World, production: &mut World, stamp: &str| {
        let (release, app) = (live(staging), &mut production.observed.app);
        Promotion::new(release, app).write(release, &staging.observed.app.spec.processes, app).unwrap();
        annotate(production, annotation::DEPLOYED_AT, stamp);
    };
    promote(&staging, &mut production, "1");
    assert_eq!((running(&production), live(&production).revision.as_deref()), ("121".into(), Some("a")));
    assert_eq!(live(&production).image_of("api").reference, reference(&production, "1"));
    deploy(&mut staging, "b", &["3", "2"]);
    promote(&staging, &mut production, "2");
    assert_eq!((running(&production), live(&production).number), ("323".into(), 2));
    annotate(&mut production, annotation::ROLLBACK_TO, "1@a");
    production.edit(json!({"processes": {"web": {"env": {"A": "a"}}}}));
    production.run();
    assert_eq!((running(&production), production.observed.builds.len()), ("121".into(), 0));
}

#[test]
fn a_restore_builds_the_image_that_is_missing() {
    let mut world = deployed();
    let missing = reference(&world, "1");
    world.observed.answers.images.insert(missing, Err(Unavailable::Missing("not found".into())));
    world.observed.objects.clear();
    world.observed.app.status.as_mut().unwrap().restored = Some(Restored::default());
    world.settle();
    let spec = &last_build(&world).spec;
    assert_eq!((spec.number, spec.processes.images.len(), spec.reusable.len()), (2, 2, 2));
    finish(&mut world, &report(&["5", "2"]));
    assert_eq!((running(&world), live(&world).build), ("525".into(), Some(2)));
    assert!(live(&world).is_imageless() && world.status().restored.is_none());
}

/// Whether the Job of the last build is told to detect no static site.
fn prefers_buildpacks(world: &World) -> bool {
    let order = render::standby_order(last_build(world), "shop", &world.settings.config);
    bko_base::json::from_slice::<crate::job::Order>(order.as_bytes()).unwrap().prefers_buildpacks
}

/// An app whose own image, the image 7, was built in this way.
fn built_by(strategy: Strategy) -> World {
    let mut world = app(json!({}));
    let image = reference(&world, "7");
    world.observed.answers.stores.insert(image, Ok(None));
    request(&mut world, "a");
    finish(&mut world, &Report { digest: Some(digest("7")), strategy: Some(strategy), ..Report::default() });
    world
}

#[test]
fn the_next_build_a_preview_and_a_restore_keep_buildpacks() {
    for (strategy, want) in [(Strategy::Buildpacks, true), (Strategy::Static, false)] {
        let (mut parent, mut preview) = (built_by(strategy), app(json!({})));
        Preview::follow_builds(&mut preview.observed.app, &parent.observed.builds);
        for world in [&mut parent, &mut preview] {
            request(world, "b");
            assert_eq!(prefers_buildpacks(world), want, "{strategy:?}");
        }

        let mut restored = built_by(strategy);
        let missing = reference(&restored, "7");
        restored.observed.answers.images.insert(missing, Err(Unavailable::Missing("not found".into())));
        restored.observed.objects.clear();
        restored.observed.app.status.as_mut().unwrap().restored = Some(Restored::default());
        restored.settle();
        assert_eq!((last_build(&restored).spec.number, prefers_buildpacks(&restored)), (2, want), "{strategy:?}");
    }
}

#[test]
fn a_command_in_the_apps_image_keeps_a_new_app_with_buildpacks() {
    for (processes, want) in [
        (json!({"web": {"command": ["node", "api.js"]}}), true),
        (json!({"web": {"args": ["api.js"]}}), true),
        (json!({"web": {}, "db": {"image": "db:1", "command": ["db"]}}), false),
        (json!({"web": {}, "api": {"build": {"context": "api"}, "command": ["api"]}}), false),
    ] {
        let mut world = app(processes.clone());
        request(&mut world, "a");
        assert_eq!(prefers_buildpacks(&world), want, "{processes}");
    }
}

#[test]
fn the_daemons_memory_decides_how_many_images_are_built_at_once() {
    let world = deployed();
    let parallel = |limit: &str| {
        let config = crate::config::Config { daemon_memory: limit.into(), ..world.settings.config.clone() };
        let order = render::standby_order(last_build(&world), "shop", &config);
        bko_base::json::from_slice::<crate::job::Order>(order.as_bytes()).unwrap().parallel
    };
    assert_eq!(["1Gi", "1536Mi", "3Gi", "64Gi", ""].map(parallel), [1, 1, 2, 3, 3]);
}
