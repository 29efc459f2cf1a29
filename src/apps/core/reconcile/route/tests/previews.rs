//! How the App of a preview differs from others.

use bko_base::condition;
use jiff::Timestamp;
use serde_json::{Value, json};

use super::World;
use super::rehearsals::{annotate, shop};
use super::source_file::{after, by};
use crate::api::{Access, AppPhase, READY};
use crate::edge::Traffic;
use crate::preview::{Terms, sleep};
use crate::settings_file::parse;
use crate::settings_file::source::{Following, SourceFile};

fn make_preview(world: &mut World) {
    let terms = Terms { access: Access::Authenticated, sleep_after: "10s".into(), ..Terms::default() };
    terms.write(&mut world.observed.app);
}

#[test]
fn the_file_of_a_pull_request_gets_no_host_and_opens_nothing() {
    let mut world = after(json!({}), by(true), "env: {A: a}");
    make_preview(&mut world);
    let text = "access: public\ndomains: [shop.example]\nallow: [other]\nenv: {A: b}\n\
                processes: {web: {autoscale: {min: 5, max: 9}}}";
    let file = SourceFile::new("", parse("shpyrd.yaml", text).unwrap()).unwrap();
    world.observed.builds[0].status.as_mut().unwrap().source_file = Some(json!(file).to_string());
    Following { applied: None, ..by(true) }.write(&mut world.observed.app);
    world.run();
    let spec = &world.observed.app.spec;
    assert_eq!((spec.env[0].value.as_str(), spec.access), ("b", Some(Access::Authenticated)));
    assert_eq!((world.hosts(), world.replicas(), spec.allow.len()), (vec![super::OWN.to_owned()], 1, 0));
}

#[test]
fn a_running_preview_takes_its_priority_when_it_sleeps() {
    let mut world = World::running(json!({}));
    make_preview(&mut world);
    world.settings.config.priority_classes = true;
    let mut classes = Vec::new();
    for traffic in [Traffic::Busy, Traffic::Idle, Traffic::Checked, Traffic::Busy] {
        world.traffic = traffic;
        world.run();
        classes.push(world.object("Deployment", "shop-web")["spec"]["template"]["spec"]["priorityClassName"].clone());
    }
    assert_eq!([&classes[0], &classes[3]], [&Value::Null, &json!("bko-previews")]);
}

#[test]
fn the_preview_of_an_internal_app_has_no_route_whatever_its_spec_says() {
    let mut world = World::running(json!({}));
    Terms { is_internal: true, ..Terms::default() }.write(&mut world.observed.app);
    world.run();
    assert!(world.routed("Ingress").is_null());
}

#[test]
fn a_preview_runs_no_image_of_the_relay() {
    for (name, is_preview) in [("registry", false), ("registry", true), ("Registry", true)] {
        let relayed = format!("{name}.bko-apps.svc:5001/14d162a9/postgres:17");
        let mut world = World::new("edge", json!({"processes": {"db": {"image": relayed}}}));
        if is_preview {
            make_preview(&mut world);
        }
        world.run();
        let status = world.status();
        let is_refused = status.conditions.iter().any(|one| one.message.contains("a private image of the platform"));
        assert_eq!((is_refused, status.latest_release.is_none()), (is_preview, is_preview), "{status:?}");
    }
}

fn set_database(world: &mut World, phase: &str, reason: &str) {
    let status = &mut world.addons.values_mut().flatten().next().unwrap().status;
    status.phase = Some(phase.into());
    status.conditions = vec![condition::new(READY, phase == "Ready", reason, "", None, Timestamp::UNIX_EPOCH)];
    world.run();
}

fn asleep_with_database() -> World {
    let mut world = shop();
    make_preview(&mut world);
    for traffic in [Traffic::Busy, Traffic::Idle, Traffic::Checked, Traffic::Busy] {
        world.traffic = traffic;
        world.run();
        assert_eq!(sleep::is_idle(&world.observed.app), world.replicas() == 0);
    }
    set_database(&mut world, "Ready", sleep::SLEEPING);
    assert!(sleep::is_idle(&world.observed.app));
    world
}

#[test]
fn a_request_and_a_release_start_no_process_before_the_database() {
    for (release, waiting) in [(1, AppPhase::Deploying), (2, AppPhase::Pending)] {
        let mut world = asleep_with_database();
        if release == 1 {
            world.knock("waking");
        } else {
            world.edit(json!({"image": super::image("2")}));
        }
        for (phase, reason) in [("Ready", sleep::SLEEPING), ("Pending", "Starting"), ("Failed", "Unschedulable")] {
            set_database(&mut world, phase, reason);
            assert!(!sleep::is_idle(&world.observed.app));
            assert_eq!((world.replicas(), world.status().phase), (0, Some(waiting)), "v{release} {reason}");
        }
        set_database(&mut world, "Ready", "Ready");
        assert_eq!((world.replicas(), world.status().live_release), (1, Some(release)));
    }
}

#[test]
fn a_command_wakes_only_the_database_and_for_an_hour() {
    let mut world = asleep_with_database();
    annotate(&mut world, sleep::USED_AT, "1970-01-01T00:00:00Z");
    for (second, is_idle) in [(3599, false), (3600, true)] {
        world.second = second;
        world.run();
        assert_eq!((sleep::is_idle(&world.observed.app), world.replicas()), (is_idle, 0));
    }
}

#[test]
fn an_idle_preview_runs_no_process_and_a_request_wakes_them_all() {
    let others = |command: &str, schedule: Value| json!({"command": [command], "schedule": schedule});
    let processes = json!({"web": {}, "worker": others("work", Value::Null), "tidy": others("tidy", json!("@hourly"))});
    let mut world = World::running(json!({"processes": processes}));
    make_preview(&mut world);
    for traffic in [Traffic::Busy, Traffic::Idle, Traffic::Checked, Traffic::Busy] {
        world.traffic = traffic;
        world.run();
    }
    let counts =
        |world: &World| json!([world.replicas(), world.object("Deployment", "shop-worker")["spec"]["replicas"]]);
    assert_eq!((counts(&world), world.status().phase), (json!([0, 0]), Some(AppPhase::Sleeping)));
    assert_eq!(world.object("CronJob", "shop-tidy")["spec"]["suspend"], true);
    world.knock("waking");
    world.run();
    assert_eq!((counts(&world), world.status().phase), (json!([1, 1]), Some(AppPhase::Running)));
}
