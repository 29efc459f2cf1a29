//! Requests of `app rehearse`, which change nothing of the app.

use kube_core::ResourceExt as _;
use serde_json::{Value, json};

use super::rehearsals::{annotate, end, rehearsal, shop};
use super::{World, image, merge};
use crate::api::{AppPhase, Build, BuildPhase, DryRunAnswer, annotation};
use crate::reconcile::Write;
use crate::rehearsal_request::RehearsalRequest;
use crate::settings_file::parse;
use crate::settings_file::source::{Following, SourceFile};

fn archive(digit: &str) -> Value {
    json!({"image": null, "source": {"blob": {"sha256": digit.repeat(64)}}})
}

/// Asks for a rehearsal of the App with this patch. The file in a source counts.
fn request(world: &mut World, name: &str, patch: &Value) {
    let (mut deployed, mut spec) = (world.observed.app.clone(), json!(world.observed.app.spec));
    merge(&mut spec, patch);
    deployed.spec = bko_base::json::from_value(&spec).unwrap();
    deployed.annotations_mut().insert(annotation::DEPLOYED_AT.into(), name.into());
    Following { deploy: name.into(), ..Following::default() }.write(&mut deployed);
    RehearsalRequest::new(name.into(), deployed).write(&mut world.observed.app);
}

fn ask(world: &mut World, name: &str, patch: &Value) {
    request(world, name, patch);
    world.run();
}

fn deploy(world: &mut World, digit: &str) {
    world.edit(archive(digit));
    annotate(world, annotation::DEPLOYED_AT, digit);
}

fn build(world: &mut World, number: u32) -> &mut Build {
    world.observed.builds.iter_mut().find(|build| build.spec.number == number).unwrap()
}

/// Ends a build as its Job would, whose source has this `shpyrd.yaml` or none.
fn finish(world: &mut World, number: u32, file: Option<&str>) {
    let file = file.map(|text| SourceFile::new("", parse("shpyrd.yaml", text).unwrap()).unwrap());
    let build = build(world, number);
    let built = json!({"reference": image(&(number + 1).to_string()), "user": "1000", "config": {"uid": 1000}});
    let mut status = match &file {
        Some(file) if !file.is_built_by(&build.spec.source, &build.spec.settings, &build.spec.processes) => {
            json!({"phase": "Superseded"})
        }
        _ => json!({"phase": "Succeeded", "image": built}),
    };
    status["sourceFile"] = json!(file.map(|file| json!(file).to_string()));
    build.status = bko_base::json::from_value(&status).unwrap();
    world.run();
}

fn answer(world: &World) -> DryRunAnswer {
    world.status().dry_run.clone().unwrap()
}

fn secrets(world: &World) -> Vec<String> {
    let mut names = Vec::from_iter(world.observed.secrets.iter().map(|secret| secret.name_any()));
    names.sort();
    names
}

#[test]
fn a_rehearsal_has_the_settings_of_its_request_and_the_app_gets_none_of_them() {
    let mut world = shop();
    let state = |world: &World| {
        let web = world.object("Deployment", "shop-web")["spec"].take();
        (world.observed.app.spec.clone(), world.conditions(), web, secrets(world))
    };
    let before = state(&world);
    let asked = json!({
        "image": image("2"), "id": "other", "env": [{"name": "A", "value": "b"}], "config": {"KEY": {"generate": true}},
        "processes": {"release": {"command": ["migrate"]}, "web": {"volumes": [{"name": "new", "path": "/data"}]}},
        "volumes": {"new": {"size": "1Gi"}}, "rehearsal": {"maxLock": "5s"},
    });
    ask(&mut world, "a", &asked);
    assert_eq!(answer(&world), DryRunAnswer { request: "a".into(), rehearsal: Some(1), ..DryRunAnswer::default() });
    let spec = rehearsal(&world, 1).spec;
    assert_eq!((spec.release, spec.live, spec.settings.max_lock_millis()), (None, Some(1), 5000));
    assert_eq!(
        (&spec.candidate.app_image().reference, spec.candidate.processes.contains_key("release")),
        (&image("2"), true)
    );
    let secret = world.observed.secrets.iter().find(|one| one.name_any() == spec.candidate.env_secret).unwrap();
    assert!(["A", "KEY", "DATABASE_URL"].iter().all(|name| secret.data.as_ref().unwrap().contains_key(*name)));
    assert!(secret.annotations()[annotation::BOUND_VARS].contains("DATABASE_URL"));
    assert!(RehearsalRequest::of(&world.observed.app).is_none() && world.observed.volumes.is_empty());

    end(&mut world, 1, "Held");
    assert_eq!((state(&world), world.status().latest_release, world.rehearsals.len()), (before, Some(1), 1));
}

#[test]
fn what_would_stop_the_deploy_fails_the_request_and_not_the_app() {
    for (patch, reason) in [
        (json!({"bindings": null}), "NoDatabase"),
        (json!({"bindings": [{"kind": "Postgres", "name": "other"}]}), "AddonMissing"),
        (json!({"processes": {"web": {"size": "huge"}}}), "UnknownSize"),
        (json!({"config": {"KEY": {"required": true}}}), "MissingConfig"),
        (json!({"image": format!("{}/apps/other:b1", crate::config::REGISTRY)}), "ImageNotFound"),
    ] {
        let mut world = shop();
        ask(&mut world, "a", &patch);
        let told = answer(&world);
        assert_eq!((told.failed, told.reason.as_str()), (true, reason), "{told:?}");
        assert!(!told.hint.unwrap_or_default().contains("continues automatically"));
        assert_eq!((world.status().phase, world.rehearsals.len()), (Some(AppPhase::Running), 0));
        assert!(world.warnings.is_empty() && RehearsalRequest::of(&world.observed.app).is_none());
    }
}

#[test]
fn no_release_picks_its_build_up_and_the_app_keeps_its_own() {
    let mut world = shop();
    world.settings.config.keep = 1;
    deploy(&mut world, "a");
    finish(&mut world, 1, None);
    for (name, number) in [("x", 2), ("y", 3)] {
        ask(&mut world, name, &archive("a"));
        assert_eq!((answer(&world).build, world.status().phase), (Some(number), Some(AppPhase::Running)));
        finish(&mut world, number, None);
    }
    assert_eq!(rehearsal(&world, 2).spec.candidate.build, Some(3));
    assert_eq!(world.status().latest_build, Some(1), "whoever follows a deploy reads that");
    annotate(&mut world, annotation::RESTARTED_AT, "1");
    let live = &world.observed.releases.last().unwrap().spec;
    assert_eq!((live.number, live.build, &live.app_image().reference), (3, Some(1), &image("2")));
    assert_eq!(Vec::from_iter(world.observed.builds.iter().map(|build| build.spec.number)), [1, 3]);
    deploy(&mut world, "b");
    assert_eq!((world.status().latest_build, build(&mut world, 4).phase()), (Some(4), BuildPhase::Queued));
}

#[test]
fn the_file_in_its_source_counts_for_it_alone() {
    let (mut world, file) = (shop(), "build: {target: web}\nprocesses: {web: {port: 3000}}\nrehearsal: {maxLock: 9s}");
    ask(&mut world, "a", &archive("a"));
    finish(&mut world, 1, Some(file));
    assert_eq!(build(&mut world, 2).spec.settings.target.as_deref(), Some("web"));
    finish(&mut world, 2, Some(file));
    let spec = rehearsal(&world, 1).spec;
    assert_eq!((spec.candidate.processes["web"].port, spec.settings.max_lock_millis()), (Some(3000), 9000));
    assert_eq!(world.observed.app.spec, shop().observed.app.spec);
}

#[test]
fn a_deploy_ends_its_build_and_it_ends_none_of_a_deploy() {
    let mut world = shop();
    world.edit(archive("a"));
    request(&mut world, "x", &archive("b"));
    world.run();
    let phases = |world: &mut World, numbers: [u32; 2]| numbers.map(|number| build(world, number).phase());
    assert_eq!((phases(&mut world, [1, 2]), answer(&world).build), ([BuildPhase::Queued; 2], Some(2)));
    deploy(&mut world, "c");
    assert_eq!(phases(&mut world, [2, 3]), [BuildPhase::Superseded, BuildPhase::Queued]);
    assert_eq!(
        (answer(&world).failed, &*answer(&world).message),
        (true, "build 2: a newer deploy cancelled this build")
    );
    ask(&mut world, "y", &archive("d"));
    ask(&mut world, "z", &json!({"source": null, "image": image("2")}));
    assert_eq!(phases(&mut world, [3, 4]), [BuildPhase::Queued, BuildPhase::Superseded]);
}

#[test]
fn a_project_still_runs_one_build_at_a_time() {
    let mut world = shop();
    deploy(&mut world, "a");
    ask(&mut world, "x", &archive("b"));
    world.observed.answers.turn = Some(true);
    let phase = |write: &Write| match write {
        Write::Status(object) if object["kind"] == "Build" => Some(object["status"]["phase"].clone()),
        _ => None,
    };
    assert_eq!(Vec::from_iter(world.plan().writes.iter().filter_map(phase)), ["Fetching", "Queued"]);
}
