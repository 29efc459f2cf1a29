//! Random deploys and rollbacks of a stack. Each is predicted from the App and its Releases alone, and then carried out.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use kube_core::ResourceExt as _;
use serde_json::{Value, json};

use super::attempts::manage;
use super::process_images::found;
use super::{World, text};
use crate::api::{Release, ReleaseSpec, RolloutFailure, annotation};
use crate::attempt::Attempt;
use crate::prediction::{Change, DataReturn, Prediction, predict};
use crate::project;
use crate::reconcile::{ImageQuery, rollout};

const SEEDS: u64 = 24;
const CHANGES: usize = 7;
const PROCESSES: [&str; 3] = ["db", "queue", "web"];

/// The same seed gives the same numbers.
struct Dice(u64, u64);

impl Dice {
    fn below(&mut self, limit: usize) -> usize {
        self.1 += 1;
        usize::from_str_radix(&project::keyed(&self.0.to_be_bytes(), &self.1.to_string())[..6], 16).unwrap() % limit
    }
}

fn db(tag: usize, is_read_only: bool) -> Value {
    json!({"image": format!("db:{tag}"), "volumes": [{"name": "data", "path": "/data", "readOnly": is_read_only}]})
}

/// With the manager `bko-install`, its settings return after a failure.
fn stack(db: Value, manager: &str) -> World {
    let mut world = World::new("edge", json!({"image": null, "processes": {"db": db, "web": {"image": "web:1"}}}));
    manage(&mut world, manager);
    world.put(json!({
        "apiVersion": "shpyrd.io/v1alpha1", "kind": "Volume", "spec": {"size": "1Gi"},
        "metadata": {"name": "data", "namespace": "app-shop", "uid": "data"},
    }));
    world.run();
    world
}

fn release(world: &World, number: Option<u32>) -> &Release {
    world.observed.releases.iter().find(|release| Some(release.spec.number) == number).unwrap()
}

/// The images of the Deployments, by process.
fn running(world: &World) -> BTreeMap<String, String> {
    let image = |name: &str| {
        let deployment = world.object("Deployment", &format!("shop-{name}"));
        (name.to_owned(), text(&deployment["spec"]["template"]["spec"]["containers"][0]["image"]))
    };
    PROCESSES.into_iter().map(image).filter(|(_, image)| !image.is_empty()).collect()
}

/// The variable `MODE` of a release, and how many add-ons it has.
fn environment(world: &World, spec: &ReleaseSpec) -> (Option<Vec<u8>>, usize) {
    let secret = world.observed.secrets.iter().find(|secret| secret.name_any() == spec.env_secret).unwrap();
    (secret.data.as_ref().and_then(|data| data.get("MODE")).map(|value| value.0.clone()), spec.bindings.len())
}

fn pinned(written: &str) -> String {
    found(&ImageQuery { reference: written.into(), user: None, credentials: Vec::new() }).reference
}

/// Predicts a deploy, and then asks for it.
fn deploy(world: &mut World, processes: &Value) -> Prediction {
    let mut after = world.observed.app.clone();
    after.spec.processes = bko_base::json::from_value(processes).unwrap();
    after.annotations_mut().remove(annotation::ROLLBACK_TO);
    after.annotations_mut().insert(annotation::DEPLOYED_AT.into(), world.version.to_string());
    let change = Change::Deploy { after: &after, has_settings: true };
    let prediction = predict(&world.observed.app, &world.observed.releases, change);
    world.observed.app = after;
    prediction
}

/// Predicts a rollback, and then asks for it.
fn roll_back(world: &mut World, number: u32, images: bool) -> Prediction {
    let change = Change::Rollback { to: release(world, Some(number)), images, data: None };
    let prediction = predict(&world.observed.app, &world.observed.releases, change);
    let request = format!("{number}{}@{}", if images { "+images" } else { "" }, world.version);
    world.observed.app.annotations_mut().insert(annotation::ROLLBACK_TO.into(), request);
    prediction
}

/// Lets the rollout fail once its Deployments are written. A release that changes none of them cannot fail.
fn fail(world: &mut World) -> bool {
    world.settle();
    let mut status = world.status().clone();
    let Some(release) = status.target_release.filter(|_| status.rolling_since.is_some()) else { return false };
    let failure = RolloutFailure { release, reason: "CrashLoop".into(), ..RolloutFailure::default() };
    rollout::record(&world.observed.app, &mut status, failure, Timestamp::UNIX_EPOCH);
    world.observed.app.status = Some(status);
    true
}

/// Also returns the [`environment`] that the change asks for.
fn random_change(world: &mut World, dice: &mut Dice, is_read_only: bool) -> (Prediction, (Option<Vec<u8>>, usize)) {
    if dice.below(2) == 0 {
        let number = world.observed.releases[dice.below(world.observed.releases.len())].spec.number;
        let asked = environment(world, &release(world, Some(number)).spec);
        return (roll_back(world, number, dice.below(3) == 0), asked);
    }
    let mut processes = json!({"web": {"image": format!("web:{}", dice.below(3))}});
    if dice.below(8) > 0 {
        processes["db"] = db(dice.below(3), is_read_only);
    }
    if dice.below(2) == 0 {
        processes["queue"] = json!({"image": format!("queue:{}", dice.below(2))});
    }
    let (mode, addons) = (dice.below(2).to_string(), dice.below(2));
    let bindings = vec![json!({"kind": "ObjectBucket", "name": "files"}); addons];
    world.edit(json!({"env": [{"name": "MODE", "value": mode}], "bindings": bindings}));
    (deploy(world, &processes), (Some(mode.into_bytes()), addons))
}

#[test]
fn every_prediction_is_what_the_planner_then_does() {
    let mut seen = BTreeSet::new();
    for seed in 0..SEEDS {
        let (mut dice, is_read_only) = (Dice(seed, 0), seed % 6 == 5);
        let mut world = stack(db(1, is_read_only), if seed % 4 < 2 { "bko-install" } else { "kubectl" });
        world.bucket("");
        for step in 0..CHANGES {
            let live = release(&world, world.status().live_release).spec.clone();
            let before = environment(&world, &live);
            let (prediction, asked) = random_change(&mut world, &mut dice, is_read_only);
            let has_failed = dice.below(3) == 0 && fail(&mut world);
            world.run();
            let (place, now) = (format!("seed {seed}, change {step}: {prediction:#?}"), running(&world));
            let images = BTreeMap::from_iter(prediction.images.iter().map(|(name, it)| (name.clone(), pinned(it))));
            let after = environment(&world, &release(&world, world.status().live_release).spec);
            assert_eq!(&after, if has_failed { &before } else { &asked }, "{place}");
            let is_detached = prediction.lost.iter().any(|text| text.starts_with("ObjectBucket files is no longer"));
            assert_eq!(is_detached, asked.1 < before.1, "{place}");
            seen.extend(is_detached.then_some("detached"));
            if has_failed {
                let has_stayed =
                    |name: &&String| now.get(*name) == images.get(*name) && now[*name] != live.image_of(name).reference;
                let stayed = Vec::from_iter(live.processes.keys().filter(has_stayed).cloned());
                assert_eq!(stayed, prediction.lasting_images, "{place}");
                seen.extend((!stayed.is_empty()).then_some("lasting"));
                continue;
            }
            assert_eq!(now, images, "{place}");
            let removed = Vec::from_iter(live.processes.keys().filter(|name| !now.contains_key(*name)).cloned());
            assert_eq!(removed, prediction.removed, "{place}");
            let kept = release(&world, world.status().live_release).kept_images();
            assert_eq!(kept, prediction.kept_images, "{place}");
            seen.extend((!kept.is_empty()).then_some("kept"));
            seen.extend((!removed.is_empty()).then_some("removed"));
        }
    }
    assert_eq!(Vec::from_iter(seen), ["detached", "kept", "lasting", "removed"]);
}

/// The rollout of v2 has failed, and `db` has kept its image.
fn broken() -> World {
    let mut world = stack(db(1, false), "bko-install");
    let review = deploy(&mut world, &json!({"db": db(2, false), "web": {"image": "web:2"}}));
    assert!(review.warnings[0].starts_with("`db` does not return by itself: it keeps `db:2`"), "{review:?}");
    assert!(fail(&mut world));
    world.run();
    world
}

#[test]
fn the_status_names_the_failed_release_that_a_process_runs_until_its_image_returns() {
    let mut world = broken();
    let kept = |world: &World| ["db", "web"].map(|name| world.status().processes[name].kept_release);
    assert_eq!(kept(&world), [Some(2), None]);
    let review = roll_back(&mut world, 1, true);
    assert!(review.warnings[0].starts_with("`db` returns to `db:1` of v1, which may not"), "{review:?}");
    world.run();
    assert_eq!((kept(&world), running(&world)["db"].clone()), ([None, None], pinned("db:1")));
}

#[test]
fn the_settings_return_but_for_a_kept_image_and_a_config_var_does_not_take_that_back() {
    let mut world = broken();
    let written =
        |world: &World| ["db", "web"].map(|name| world.observed.app.spec.processes[name].image.clone().unwrap());
    assert_eq!(written(&world), ["db:2", "web:1"]);
    world.configure("KEY", Some("rotated"));
    let images = |world: &World| Vec::from_iter(running(world).into_values());
    assert_eq!((world.status().live_release, images(&world)), (Some(3), vec![pinned("db:2"), pinned("web:1")]));

    let app = &mut world.observed.app;
    let attempt = Attempt::of(app).unwrap();
    let settings = attempt.settings(app).unwrap();
    attempt.repeat(&settings, app);
    world.run();
    assert_eq!((world.status().live_release, images(&world)), (Some(4), vec![pinned("db:2"), pinned("web:2")]));
}

#[test]
fn a_review_does_not_take_the_digest_of_a_failed_update_that_has_never_started() {
    let mut world = stack(db(1, false), "bko-install");
    let mut failed = release(&world, Some(1)).clone();
    (failed.spec.number, failed.status) = (2, bko_base::json::from_value(&json!({"phase": "Failed"})).unwrap());
    failed.spec.resolved.get_mut("db").unwrap().pinned.as_mut().unwrap().image.reference = pinned("db:moved");
    world.observed.releases.push(failed);
    world.observed.app.status.as_mut().unwrap().returned_to = Some(1);
    let review = deploy(&mut world, &json!({"db": db(1, false), "web": {"image": "web:2"}}));
    assert_eq!(review.lasting_images, [""; 0], "{review:?}");
}

#[test]
fn a_failed_release_does_not_move_the_digest_of_a_tag_that_is_live() {
    let mut world = broken();
    let moved = ImageQuery { reference: "web:moved".into(), user: None, credentials: Vec::new() };
    world.observed.answers.images.insert("web:1".into(), Ok(found(&moved)));
    deploy(&mut world, &json!({"db": db(3, false), "web": {"image": "web:1"}}));
    world.run();
    assert_eq!((world.status().live_release, running(&world)["web"].clone()), (Some(3), pinned("web:1")));
}

#[test]
fn the_crash_of_a_kept_image_is_that_of_the_failed_release() {
    let mut world = broken();
    let labels = world.object("Deployment", "shop-db")["spec"]["template"]["metadata"]["labels"].clone();
    let mut pod = super::exits::restarted("a", "Error", 3, 4_000_000_000);
    pod.metadata.labels = bko_base::json::from_value(&labels).unwrap();
    world.observed.answers.pods = Some(vec![pod]);
    world.settle();
    assert_eq!(world.status().exits[0].release, Some(2));
}

#[test]
fn an_older_image_on_a_restored_volume_needs_only_the_warning_about_newer_data() {
    let world = broken();
    let data = DataReturn { before: 2, volumes: vec!["data".into()], databases: Vec::new() };
    let change = Change::Rollback { to: release(&world, Some(1)), images: true, data: Some(&data) };
    let review = predict(&world.observed.app, &world.observed.releases, change);
    assert!(matches!(&review.warnings[..], [only] if only.contains("written to `data` since v2")), "{review:?}");
    assert_eq!((review.images["db"].as_str(), review.kept_images.len()), ("db:1", 0));
}
