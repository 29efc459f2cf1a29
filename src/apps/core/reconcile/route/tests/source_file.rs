//! Builds that bring the settings of their source.

use serde_json::{Value, json};

use super::{World, image};
use crate::api::annotation;
use crate::limited;
use crate::settings_file::source::{Following, SourceFile};
use crate::settings_file::{opening, parse};

/// An app that runs, after a deploy whose build has read this file.
pub(super) fn after(spec: Value, following: Following, file: &str) -> World {
    after_build(spec, following, file, false)
}

fn after_build(spec: Value, following: Following, file: &str, is_automatic: bool) -> World {
    deploy_source(World::running(spec), following, file, is_automatic)
}

fn deploy_source(mut world: World, following: Following, file: &str, is_automatic: bool) -> World {
    world.observed.answers.random = Some([0; 32]);
    world.edit(json!({"image": null, "source": {"blob": {"sha256": "a".repeat(64)}}}));
    let app = &mut world.observed.app;
    app.metadata.annotations.get_or_insert_default().insert(annotation::DEPLOYED_AT.into(), "1".into());
    following.write(app);
    world.settle();
    let file = SourceFile::new("", parse("shpyrd.yaml", file).unwrap()).unwrap();
    let build = &mut world.observed.builds[0];
    build.spec.automatic = is_automatic;
    let built = json!({"reference": image("2"), "user": "1000", "config": {"uid": 1000}});
    let mut status = match file.is_built_by(&build.spec.source, &build.spec.settings, &build.spec.processes) {
        true => json!({"phase": "Succeeded", "image": built}),
        false => json!({"phase": "Superseded"}),
    };
    status["sourceFile"] = json!(file).to_string().into();
    build.status = bko_base::json::from_value(&status).unwrap();
    world.run();
    world
}

pub(super) fn by(may_set_access: bool) -> Following {
    Following { deploy: "1".into(), may_set_access, ..Following::default() }
}

#[test]
fn the_settings_are_in_the_one_release_of_their_build() {
    let world = after(json!({}), by(true), "access: authenticated\nprocesses: {web: {port: 3000}}");
    assert_eq!((world.status().live_release, world.status().latest_build), (Some(2), Some(1)), "{:?}", world.status());
    assert_eq!(world.observed.releases.last().unwrap().spec.processes["web"].port, Some(3000));
    assert_eq!(json!(world.observed.app.spec.access), "authenticated");
}

#[test]
fn other_build_settings_get_another_build_and_bound_add_ons_are_made() {
    let world = after(json!({}), by(false), "build: {target: web}\nbindings: [{kind: Redis, name: cache}]");
    let next = world.observed.builds.iter().find(|build| build.spec.number == 2).unwrap();
    assert_eq!((next.spec.settings.target.as_deref(), next.settings_folder()), (Some("web"), Some(&String::new())));
    assert_eq!(world.object("Redis", "cache")["spec"], json!({"persistent": true}));
    assert_eq!(world.status().latest_release, Some(1));
}

#[test]
fn a_refused_file_changes_nothing_and_releases_nothing() {
    for (file, reason) in [("access: public", "AccessForbidden"), ("processes: {web: {size: huge}}", "UnknownSize")] {
        let world = after(json!({"access": "authenticated"}), by(false), &format!("{file}\nenv: {{A: b}}"));
        let (ready, spec) = (&world.status().conditions[0], &world.observed.app.spec);
        assert!(ready.reason == reason && ready.message.starts_with("build 1: shpyrd.yaml: "), "{ready:?}");
        assert!(spec.env.is_empty() && spec.access.is_some() && world.status().latest_release == Some(1), "{file}");
    }
}

#[test]
fn a_file_returns_to_the_volume_that_a_rollback_has_replaced_only_with_consent() {
    let deploy = |switch_to: &[&str]| {
        let mounts = json!([{"name": "data-before-v2", "path": "/data"}]);
        let mut world = World::new("edge", json!({"processes": {"web": {"volumes": mounts}}}));
        world.edit_volume(json!({"metadata": {"name": "data-before-v2"}}));
        world.run();
        let following = Following { switch_to: switch_to.iter().map(ToString::to_string).collect(), ..by(true) };
        deploy_source(world, following, "processes: {web: {volumes: [{name: data, path: /data}]}}", false)
    };
    let mounted = |world: &World| world.observed.app.spec.processes["web"].volumes[0].name.clone();
    let refused = deploy(&[]);
    assert_eq!((&*refused.status().conditions[0].reason, &*mounted(&refused)), ("SwitchRefused", "data-before-v2"));
    assert_eq!(mounted(&deploy(&["data"])), "data");
}

/// An app that runs, with the marks that the deploy of a limited caller leaves.
fn of_deployer(spec: Value) -> World {
    let mut world = World::running(spec);
    let marks = [(annotation::LIMITED, "1"), (annotation::LIMITED_DEPLOY, "true")];
    let annotations = world.observed.app.metadata.annotations.get_or_insert_default();
    annotations.extend(marks.map(|(key, value)| (key.to_owned(), value.to_owned())));
    world
}

fn marked_releases(world: &World) -> Vec<u32> {
    let marked = world.observed.releases.iter().filter(|release| limited::is_marked(&release.metadata));
    marked.map(|release| release.spec.number).collect()
}

#[test]
fn the_file_of_a_deployer_stays_limited_whoever_has_it_built() {
    let file = "env: {A: b}\nallow: [blog]\nrollout: {backup: false}";
    for (following, is_automatic) in
        [(by(false), false), (by(false), true), (Following { is_rebuilt: true, ..by(true) }, false)]
    {
        let world = deploy_source(of_deployer(json!({})), following, file, is_automatic);
        let (ready, spec) = (&world.status().conditions[0], &world.observed.app.spec);
        assert_eq!(ready.reason, "SettingsForbidden");
        assert!(ready.message.contains("rollout.backup (") && ready.message.contains("allow (lets blog"), "{ready:?}");
        assert!(spec.env.is_empty() && spec.allow.is_empty() && world.status().latest_release == Some(1));
    }
    let set_by_person = json!({"allow": ["blog"], "rollout": {"backup": false}});
    let world = deploy_source(of_deployer(set_by_person), by(false), file, false);
    assert_eq!((world.status().live_release, marked_releases(&world)), (Some(2), vec![2]));
}

#[test]
fn only_releases_that_bring_the_change_of_a_deployer_are_marked() {
    let mut world = deploy_source(of_deployer(json!({})), by(false), "env: {A: b}", false);
    world.configure("KEY", Some("of a person"));
    world.edit(json!({"processes": {"web": {"port": 3000}}}));
    world.run();
    assert_eq!((world.status().live_release, marked_releases(&world)), (Some(4), vec![2]));

    // A person restarts the app before the controller has seen the deployer's next change.
    let annotations = world.observed.app.metadata.annotations.get_or_insert_default();
    annotations.insert(annotation::LIMITED.into(), "4".into());
    annotations.insert(annotation::RESTARTED_AT.into(), "1".into());
    world.edit(json!({"env": [{"name": "A", "value": "c"}]}));
    world.run();
    assert_eq!(marked_releases(&world), [2, 5]);
}

#[test]
fn a_deployer_cannot_release_an_image_without_web() {
    let world = deploy_source(of_deployer(json!({})), by(false), "processes: {worker: {command: [work]}}", false);
    let status = world.status();
    assert_eq!((&*status.conditions[0].reason, status.latest_release), ("SettingsForbidden", Some(1)));
}

#[test]
fn the_request_of_an_earlier_deploy_does_not_count() {
    let world = after(json!({}), Following { deploy: "0".into(), ..by(true) }, "env: {A: b}");
    assert_eq!((world.observed.builds[0].settings_folder(), world.observed.app.spec.env.len()), (None, 0));
}

#[test]
fn only_the_build_of_an_admins_own_deploy_opens_the_app() {
    let closed = json!({"access": "authenticated", "exposure": "internal"});
    for file in ["access: public", "access: identified", "exposure: external"] {
        for (case, following, is_automatic) in [
            ("a developer", by(false), false),
            ("a later commit", by(true), true),
            ("a rebuild", Following { is_rebuilt: true, ..by(true) }, false),
            ("a second file", Following { applied: Some(0), ..by(true) }, false),
        ] {
            let world = after_build(closed.clone(), following, file, is_automatic);
            let spec = &world.observed.app.spec;
            assert_eq!(world.status().conditions[0].reason, "AccessForbidden", "{case}: {file}");
            assert_eq!(json!({"access": spec.access, "exposure": spec.exposure}), closed, "{case}: {file}");
        }
        let world = after(closed.clone(), by(true), file);
        assert_eq!(world.status().live_release, Some(2), "{file}");
        assert_eq!(opening::recorded(&world.observed.app), Some(file.replace(": ", "=") + " build=1 deploy=1"));
    }
}

#[test]
fn a_later_commit_keeps_the_protections_that_it_leaves_out_and_may_add_one() {
    let protected = json!({"exposure": "internal", "rehearsal": {"enabled": true}});
    let world = after_build(protected, by(true), "access: authenticated", true);
    let spec = &world.observed.app.spec;
    assert_eq!(json!([spec.access, spec.exposure, spec.rehearsal.enabled]), json!(["authenticated", "internal", true]));
    assert_eq!((world.status().live_release, opening::recorded(&world.observed.app)), (Some(2), None));
}
