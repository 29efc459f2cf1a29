//! What `images list` prints, and what `images.registry` moves.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bko_base::value::syntax::relocated;
use bko_core::manifest::{self, Rendered};
use bko_core::preflight::images::all;
use bko_core::profile::{self, Request, Values, kept_defaults};
use bko_install::PLATFORM;
use regex::Regex;
use serde_json::{Value, json};

use super::{images, list};

const OWN: &str = "docker.io/library/bko-install:1";
const MIRROR: &str = "images.registry=mirror.example/hub";
const POSTGRES: &str = "apps.addons.images.postgres";

/// With these, the profile `apps` uses every default image.
const EVERYTHING: [&str; 8] = [
    "apps.buckets.enabled=true",
    "apps.drains.enabled=true",
    "apps.logs.enabled=true",
    "prometheus.enabled=true",
    "mirror.enabled=true",
    "backup.url=s3://backups/one",
    "backup.secret=s3",
    "backup.recipients=age16k4nyayu6mtu5rffjpg52g3ncyx29hxrhg37a2d64u9f4hrmhcsqk9a7gm",
];

fn request(profile: &str, set: &[&str]) -> Request {
    Request { set: set.iter().map(|text| (*text).to_owned()).collect(), ..Request::named(profile, OWN) }
}

fn resolved(request: &Request) -> Values {
    profile::resolve(PLATFORM.bundle().unwrap(), request).unwrap().1
}

fn rendered(request: &Request) -> (Values, Rendered) {
    let bundle = crate::rendering::lean_bundle();
    let (profile, values) = profile::resolve(bundle, request).unwrap();
    let rendered = manifest::render(bundle, &profile, &values).unwrap();
    (values, rendered)
}

fn listed(values: &Values, rendered: &Rendered) -> BTreeSet<String> {
    all(PLATFORM.bundle().unwrap(), values, rendered, Vec::new()).into_iter().map(|listed| listed.image).collect()
}

fn rootful_buildkit() -> String {
    list()["buildkit"].as_str().unwrap().strip_suffix("-rootless").unwrap().to_owned()
}

#[test]
fn every_default_image_is_listed_and_moves_to_the_mirror() {
    let mut expected = images(&list());
    expected.extend([OWN.to_owned(), rootful_buildkit()]);
    let (values, objects) = rendered(&request("apps", &EVERYTHING));
    assert_eq!(listed(&values, &objects), expected);

    let (values, objects) = rendered(&request("apps", &[&EVERYTHING[..], &[MIRROR]].concat()));
    let mirrored = listed(&values, &objects);
    assert_eq!(mirrored, expected.iter().map(|image| relocated(image, "mirror.example/hub")).collect::<BTreeSet<_>>());

    // The text of an object also shows the images in a controller's configuration.
    let reference = Regex::new(r"(?-u)(mirror\.example|docker\.io|ghcr\.io|quay\.io)/[a-z0-9/._-]+:[\w.-]+").unwrap();
    let texts: Vec<String> = objects.objects.iter().map(|object| object.body.to_string()).collect();
    let found: BTreeSet<String> =
        texts.iter().flat_map(|text| reference.find_iter(text)).map(|found| found.as_str().to_owned()).collect();
    assert!(found.len() >= 20, "{found:?}");
    assert_eq!(found.difference(&mirrored).collect::<Vec<_>>(), Vec::<&String>::new());
}

#[test]
fn a_farm_lists_the_daemons_of_every_security_profile_and_nothing_of_apps() {
    let sandbox = ["forks.sandbox.runtimeClass=kata", "forks.sandbox.image=r.example/sandbox:1"];
    let (values, objects) = rendered(&request("dev", &sandbox));
    let (defaults, rootful) = (list(), rootful_buildkit());
    let expected = [OWN, defaults["buildkit"].as_str().unwrap(), rootful.as_str(), "r.example/sandbox:1"];
    assert_eq!(listed(&values, &objects), BTreeSet::from(expected.map(str::to_owned)));
}

#[test]
fn a_server_lists_the_log_store_that_its_first_run_switches_on() {
    let has_log_store = |profile: &str, set: &[&str]| {
        let (values, objects) = rendered(&request(profile, set));
        listed(&values, &objects).contains(list()["victorialogs"].as_str().unwrap())
    };
    assert!(has_log_store("server", &[]));
    assert!(!has_log_store("server", &["apps.logs.enabled=false"]));
    assert!(!has_log_store("apps", &[]));
}

#[test]
fn a_server_lists_the_images_of_the_backups_that_setup_switches_on() {
    let (values, objects) = rendered(&request("server", &[]));
    let without_location = listed(&values, &objects);
    let (values, objects) = rendered(&request("small-server", &["backup.url=/var/lib/bko-backups"]));
    assert_eq!(without_location, listed(&values, &objects));
}

#[test]
fn containers_are_found_at_any_depth_of_an_object() {
    let (values, mut objects) = rendered(&request("dev", &[]));
    let pod =
        json!({"initContainers": [{"image": "r.example/first:1"}], "containers": [{"image": "r.example/main:1"}]});
    objects.objects[0].body = Arc::new(json!({"spec": {"pools": [{"podTemplate": {"spec": pod}}]}}));
    let found = listed(&values, &objects);
    assert!(found.contains("r.example/first:1") && found.contains("r.example/main:1"), "{found:?}");
}

#[test]
fn an_entry_of_a_map_moves_unless_it_names_another_repository() {
    let pinned = format!("library/postgres:16.1@sha256:{}", "0".repeat(64));
    let named = json!({
        "15": "docker.io/library/postgres:15.1", "16": format!("docker.io/{pinned}"), "17": "r.example:5000/postgis:17",
    });
    let recorded = BTreeMap::from([(POSTGRES.to_owned(), named.clone())]);
    let values = resolved(&Request { recorded, ..request("apps", &[MIRROR]) });
    let expected = json!({
        "15": "mirror.example/hub/library/postgres:15.1",
        "16": format!("mirror.example/hub/{pinned}"),
        "17": "r.example:5000/postgis:17",
    });
    assert_eq!(values.get(POSTGRES), Some(&expected));
    assert_eq!(values.overrides()[POSTGRES], named, "the record must allow another mirror later");
}

#[test]
fn an_upgrade_moves_no_database_until_the_user_agrees() {
    let upgrade = |set: &[&str]| {
        let defaults = kept_defaults(PLATFORM.bundle().unwrap(), &BTreeMap::new(), |_| true);
        let values = resolved(&Request { defaults, ..request("apps", set) });
        let image = values.get(POSTGRES).and_then(|images| images.get("17")).and_then(Value::as_str).unwrap();
        let warns = values.warnings().iter().any(|warning| warning.message.contains("images.mirrorAddons=true"));
        (image.starts_with("mirror.example/"), warns)
    };
    assert_eq!(upgrade(&[]), (false, false));
    assert_eq!(upgrade(&[MIRROR]), (false, true));
    assert_eq!(upgrade(&[MIRROR, "images.mirrorAddons=false"]), (false, false));
    assert_eq!(upgrade(&[MIRROR, "images.mirrorAddons=true"]), (true, false));
}
