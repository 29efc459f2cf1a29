//! The keys `config` and `compatibility`.

use std::collections::BTreeMap;

use k8s_openapi::ByteString;
use kube_core::ResourceExt as _;
use serde_json::{Value, json};

use super::source_file::{after, by};
use super::{World, image, text};
use crate::api::annotation;
use crate::bindings::{AddonKind, PUBLIC_ENDPOINT, PUBLIC_VARS};

const SECRET: &str = "shop-env";

impl World {
    pub(super) fn config_vars(&self) -> BTreeMap<String, String> {
        let secret = self.observed.secrets.iter().find(|secret| secret.name_any() == SECRET);
        let data = secret.and_then(|secret| secret.data.clone()).unwrap_or_default();
        data.into_iter().map(|(name, value)| (name, String::from_utf8(value.0).unwrap())).collect()
    }

    /// Sets or unsets one, and lets that take its course.
    pub(super) fn configure(&mut self, name: &str, value: Option<&str>) {
        let mut all = self.config_vars();
        all.remove(name);
        all.extend(value.map(|value| (name.to_owned(), value.to_owned())));
        let data = BTreeMap::from_iter(all.into_iter().map(|(name, value)| (name, ByteString(value.into_bytes()))));
        self.put(json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": SECRET}, "data": data}));
        self.run();
    }

    /// Changes the spec while the controller's random bytes are these.
    fn change(&mut self, random: u8, spec: Value) {
        self.observed.answers.random = Some([random; 32]);
        self.edit(spec);
        self.run();
    }

    pub(super) fn request_at(&mut self, key: &str, value: &str) {
        self.observed.app.annotations_mut().insert(key.into(), value.into());
        self.run();
    }

    /// Lets the bucket `files` be ready, with this address for browsers.
    pub(super) fn bucket(&mut self, public: &str) {
        let addon = json!({"metadata": {"name": "files"}, "status": {"phase": "Ready", "credentialsSecret": "files"}});
        let addons = vec![bko_base::json::from_value(&addon).unwrap()];
        self.observed.answers.addons = Some([(AddonKind::ObjectBucket, addons)].into());
        let keys = ["BUCKET", "AWS_ENDPOINT_URL", "AWS_REGION", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"];
        let values = keys.map(|key| (key, "x")).into_iter().chain([(PUBLIC_ENDPOINT, public)]);
        let data = BTreeMap::from_iter(values.map(|(key, value)| (key, ByteString(value.as_bytes().to_vec()))));
        self.put(json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "files"}, "data": data}));
        self.run();
    }

    /// The reason of `Ready`, and the latest release.
    pub(super) fn outcome(&self) -> (&str, u32) {
        (&self.status().conditions[0].reason, self.status().latest_release.unwrap_or(0))
    }

    /// The container's own variables of these names. One that it lacks is empty.
    fn given<const N: usize>(&self, process: &str, names: [&str; N]) -> [String; N] {
        let deployment = self.object("Deployment", &format!("shop-{process}"));
        let all = deployment["spec"]["template"]["spec"]["containers"][0]["env"].as_array().unwrap();
        names.map(|name| all.iter().find(|one| one["name"] == name).map(|one| text(&one["value"])).unwrap_or_default())
    }
}

#[test]
fn a_secret_is_made_once_and_again_only_when_it_is_unset() {
    let mut world = World::new("edge", json!({"env": [{"name": "OWN", "value": "own"}]}));
    let generate = json!({"generate": true});
    world.change(1, json!({"config": {"A": generate, "B": generate, "OWN": generate}}));
    let first = world.config_vars();
    assert_eq!((world.outcome(), first.len(), first["A"].len()), (("Running", 1), 2, 64));
    assert_ne!(first["A"], first["B"]);
    assert!(!json!([world.observed.app, world.observed.releases]).to_string().contains(&first["A"]));

    world.change(2, json!({"image": image("2")}));
    assert_eq!((world.outcome(), &world.config_vars()), (("Running", 2), &first));
    world.configure("A", None);
    let second = world.config_vars();
    assert!(second["A"] != first["A"] && second["B"] == first["B"]);
    assert_eq!(world.outcome(), ("Running", 3));
    assert_eq!(world.observed.releases[2].spec.subject.as_deref(), Some("Generate A"));
}

#[test]
fn a_rollback_keeps_a_secret_that_its_release_lacks() {
    let mut world = World::running(json!({}));
    world.change(1, json!({"image": image("2"), "config": {"KEY": {"generate": true}}}));
    let first = world.config_vars();
    world.change(2, json!({}));
    world.request_at(annotation::ROLLBACK_TO, "1");
    assert_eq!((world.outcome(), world.config_vars()), (("Running", 3), first));
}

#[test]
fn a_rollback_to_a_trimmed_release_is_refused_and_keeps_the_config_vars() {
    let mut world = World::running(json!({}));
    world.change(1, json!({"image": image("2"), "config": {"KEY": {"generate": true}}}));
    let before = world.config_vars();
    let first = world.observed.releases.iter_mut().find(|release| release.spec.number == 1).unwrap();
    first.metadata.annotations.get_or_insert_default().insert(annotation::TRIMMED.into(), "true".into());
    world.request_at(annotation::ROLLBACK_TO, "1");
    let refusal = world.status().rollback.as_ref().and_then(|answer| answer.refusal.clone()).unwrap();
    assert!(refusal.starts_with("the image of v1 was deleted to free disk space"), "{refusal}");
    assert_eq!((world.outcome(), world.config_vars()), (("Running", 2), before));
}

#[test]
fn a_rollback_keeps_a_secret_that_was_empty_in_its_release() {
    let mut world = World::running(json!({}));
    world.configure("KEY", Some(""));
    world.change(1, json!({"image": image("2"), "config": {"KEY": {"generate": true}}}));
    let first = world.config_vars();
    assert_eq!((world.outcome(), first["KEY"].len()), (("Running", 3), 64));
    world.change(2, json!({}));
    world.request_at(annotation::ROLLBACK_TO, "2");
    assert_eq!((world.outcome(), world.config_vars()), (("Running", 4), first));
}

#[test]
fn a_secret_outlasts_a_restore_and_a_deploy_that_does_not_name_it() {
    let (mut world, config) = (World::new("edge", json!({})), json!({"KEY": {"generate": true}}));
    world.change(1, json!({"config": config}));
    let first = world.config_vars();
    world.observed.app.status.as_mut().unwrap().restored = Some(Default::default());
    world.change(2, json!({}));
    assert!(world.status().restored.is_none());
    assert_eq!((world.outcome(), &world.config_vars()), (("Running", 1), &first));
    world.change(3, json!({"image": image("2"), "config": null}));
    world.change(4, json!({"image": image("3"), "config": config}));
    assert_eq!((world.outcome(), &world.config_vars()), (("Running", 3), &first));
}

#[test]
fn the_file_in_the_source_has_its_secret_in_the_one_release_of_its_build() {
    let world = after(json!({}), by(false), "config: {KEY: {generate: true}}");
    let released = &world.observed.releases[1].spec.env_secret;
    let secret = world.observed.secrets.iter().find(|secret| secret.name_any() == *released).unwrap();
    assert_eq!(world.outcome(), ("Running", 2));
    assert_eq!(secret.data.as_ref().unwrap()["KEY"].0, world.config_vars()["KEY"].as_bytes());
}

#[test]
fn nothing_is_built_while_a_required_variable_is_missing() {
    let mut world = World::new("edge", json!({"image": null, "source": {"blob": {"sha256": "a".repeat(64)}}}));
    let config = json!({"A": {"required": true, "description": "of the bank"}, "B": {"from": "${C}"}});
    world.change(1, json!({"config": config}));
    let want = "the app needs config vars that are not set: A (of the bank), C (used by B)";
    assert_eq!(world.status().conditions[0].message, want);
    assert!(world.status().hint.as_ref().unwrap().contains("`bko-install app config set A=VALUE C=VALUE -a shop`"));
    world.configure("C", Some("c"));
    world.configure("A", Some(""));
    assert_eq!((world.outcome(), world.observed.builds.len()), (("MissingConfig", 0), 0));
    world.configure("A", Some("a"));
    assert_eq!(world.observed.builds.len(), 1);
}

#[test]
fn what_runs_can_be_changed_while_a_deploy_waits_and_keeps_what_it_requires() {
    let mut world = World::running(json!({}));
    world.change(1, json!({"image": image("2"), "config": {"A": {"required": true}}}));
    world.request_at(annotation::RESTARTED_AT, "now");
    assert_eq!(world.outcome(), ("MissingConfig", 2));
    assert_eq!(world.observed.releases[1].spec.app_image().reference, image("1"));
    world.configure("A", Some("a"));
    assert_eq!(world.outcome(), ("Running", 3));
    assert_eq!(world.observed.releases[2].spec.app_image().reference, image("2"));
    world.configure("A", None);
    assert_eq!(world.outcome(), ("MissingConfig", 3));
    world.request_at(annotation::ROLLBACK_TO, "1");
    assert_eq!(world.outcome(), ("Running", 4));
}

#[test]
fn the_file_in_the_source_holds_its_release_back_and_no_later_build() {
    let mut world = after(json!({}), by(true), "config: {A: {required: true}}");
    assert_eq!(world.outcome(), ("MissingConfig", 1));
    world.change(1, json!({"source": {"blob": {"sha256": "b".repeat(64)}}}));
    assert_eq!(world.status().latest_build, Some(2));
}

#[test]
fn a_variable_is_made_of_others_unless_it_is_set() {
    let config = json!({"URL": {"from": "db://${HOST}/$$(x)"}});
    let mut world = World::running(json!({"config": config, "env": [{"name": "HOST", "value": "h"}]}));
    assert_eq!(world.given("web", ["URL"]), ["db://$(HOST)/$$(x)"]);
    world.configure("URL", Some("own"));
    assert_eq!(world.given("web", ["URL"]), [""]);
}

#[test]
fn a_release_that_needs_the_address_for_browsers_waits_until_its_bucket_has_one() {
    let bindings = json!([{"kind": "ObjectBucket", "name": "files"}]);
    for config in
        [json!({"CDN": {"from": "${BUCKET_PUBLIC_ENDPOINT}"}}), json!({"BUCKET_PUBLIC_ENDPOINT": {"required": true}})]
    {
        let mut world = World::new("edge", json!({"bindings": bindings, "config": config}));
        world.bucket("");
        assert_eq!(world.outcome(), ("MissingConfig", 0), "{config}");
        assert!(world.status().hint.as_ref().unwrap().contains("app bucket update files --browsers -a shop"));
        world.bucket("https://s3.example");
        assert_eq!(world.outcome(), ("Running", 1), "{config}");
        world.bucket("");
        assert_eq!(world.outcome(), ("MissingConfig", 1), "{config}");
    }
}

#[test]
fn a_rollback_is_refused_while_a_part_of_its_variables_is_gone() {
    let config = json!({"CDN": {"from": "${BUCKET_PUBLIC_ENDPOINT}"}});
    let mut world =
        World::new("edge", json!({"bindings": [{"kind": "ObjectBucket", "name": "files"}], "config": config}));
    world.bucket("https://s3.example");
    world.edit(json!({"config": null}));
    world.bucket("");
    world.request_at(annotation::ROLLBACK_TO, "1");
    let refusal = world.status().rollback.as_ref().unwrap().refusal.as_deref().unwrap();
    assert!(refusal.starts_with("v1 cannot run: the app needs BUCKET_PUBLIC_ENDPOINT (used by CDN)"), "{refusal}");
    assert_eq!(world.outcome(), ("Running", 2));
}

#[test]
fn a_part_stays_required_for_the_release_that_a_rollback_has_brought_back() {
    let mut world = World::new("edge", json!({"config": {"URL": {"from": "db://${HOST}"}}}));
    world.configure("HOST", Some("h"));
    world.change(1, json!({"image": image("2"), "config": null}));
    world.request_at(annotation::ROLLBACK_TO, "1");
    world.configure("HOST", None);
    assert_eq!(world.outcome(), ("MissingConfig", 3));
}

#[test]
fn compatibility_gives_variables_by_size_and_the_apps_own_win() {
    let sized = ["DYNO", "MEMORY_AVAILABLE", "WEB_CONCURRENCY"];
    let mut world = World::running(json!({"processes": {"worker": {"command": ["work"], "size": "dedicated-m"}}}));
    assert_eq!(world.given("web", sized), [""; 3]);
    assert_eq!(world.observed.releases[0].spec.basis.env.split('/').count(), 2);

    world.change(1, json!({"compatibility": "heroku"}));
    assert_eq!(world.given("web", sized), ["web.1", "512", "1"]);
    assert_eq!(world.given("worker", sized), ["worker.1", "4096", "5"]);
    let metadata = ["HEROKU_RELEASE_VERSION", "HEROKU_APP_DEFAULT_DOMAIN_NAME"];
    assert_eq!(world.given("web", metadata), ["v2", "shop.apps.example"]);
    world.configure("WEB_MEMORY", Some("256"));
    assert_eq!(world.given("web", ["WEB_MEMORY", "WEB_CONCURRENCY"]), ["", "2"]);
    assert_eq!(world.given("web", ["WEB_CONCURRENCY_SET_BY"]), ["bko-install"]);
    world.configure("WEB_CONCURRENCY", Some("7"));
    assert_eq!(world.given("web", ["WEB_CONCURRENCY_SET_BY"]), [""]);
    assert_eq!(world.given("web", sized), ["web.1", "512", ""]);

    world.request_at(annotation::ROLLBACK_TO, "2+restore-config");
    assert_eq!(world.given("web", ["HEROKU_RELEASE_VERSION", "WEB_CONCURRENCY"]), ["v5", "1"]);
    world.change(1, json!({"compatibility": null}));
    assert_eq!((world.outcome(), world.given("web", ["DYNO"])), (("Running", 6), [String::new()]));
}

#[test]
fn an_app_trusts_forwarded_headers_unless_it_or_its_image_names_the_proxies() {
    const NAME: &str = "FORWARDED_ALLOW_IPS";
    let mut world = World::running(json!({}));
    assert_eq!(world.given("web", [NAME]), ["*"]);
    world.configure(NAME, Some("10.0.0.1"));
    assert_eq!(world.given("web", [NAME]), [""]);
    world.configure(NAME, None);
    assert_eq!(world.given("web", [NAME]), ["*"]);

    let config = json!({"config": {"User": "1000", "Cmd": ["serve"], "Env": ["FORWARDED_ALLOW_IPS=10.0.0.1"]}});
    let described = crate::image::describe(image("2"), &config, vec!["amd64".into()]);
    world.observed.answers.images.insert(image("2"), Ok(described));
    world.change(1, json!({"image": image("2")}));
    assert_eq!((world.outcome(), world.given("web", [NAME])), (("Running", 4), [String::new()]));
}

#[test]
fn behind_a_proxy_the_next_release_trusts_only_that_and_the_cluster() {
    for spec in [json!({}), json!({"compatibility": "heroku"})] {
        let mut world = World::running(spec);
        world.settings.config.edge.trusted_proxies = vec!["203.0.113.9/24".into(), "2001:db8::1".into()];
        world.run();
        assert_eq!((world.outcome().1, world.given("web", ["FORWARDED_ALLOW_IPS"])), (1, ["*".to_owned()]));
        world.request_at(annotation::RESTARTED_AT, "1");
        let [given] = world.given("web", ["FORWARDED_ALLOW_IPS"]);
        assert!(given.starts_with("10.0.0.0/8,") && given.ends_with(",203.0.113.0/24,2001:db8::1"), "{given}");
    }
}

#[test]
fn a_release_that_was_stored_without_default_variables_is_not_replaced() {
    let mut world = World::running(json!({}));
    let mut stored = json!(world.observed.releases[0]);
    stored["spec"].as_object_mut().unwrap().remove("defaultEnv").unwrap();
    world.put(stored);
    world.run();
    assert_eq!((world.outcome(), world.given("web", ["FORWARDED_ALLOW_IPS"])), (("Running", 1), [String::new()]));
    world.configure("OTHER", Some("1"));
    assert_eq!((world.outcome(), world.given("web", ["FORWARDED_ALLOW_IPS"])), (("Running", 2), [String::new()]));
}

#[test]
fn a_release_names_the_address_for_browsers_that_it_brings_or_takes() {
    let mut world = World::new("edge", json!({"bindings": [{"kind": "ObjectBucket", "name": "files"}]}));
    world.bucket("");
    for (number, public, subject, listed) in [
        (2, "https://s3.example", "Add BUCKET_PUBLIC_ENDPOINT", Some("BUCKET_PUBLIC_ENDPOINT")),
        (3, "", "Remove BUCKET_PUBLIC_ENDPOINT", None),
    ] {
        world.bucket(public);
        let release = world.observed.releases.iter().find(|release| release.spec.number == number).unwrap();
        assert_eq!(release.spec.subject.as_deref(), Some(subject));
        assert_eq!(release.annotations().get(PUBLIC_VARS).map(String::as_str), listed);
    }
}

const ADDRESS: [&str; 2] = ["SHPYRD_APP_URL", "SHPYRD_APP_HOST"];

#[test]
fn every_kind_of_instance_knows_the_address_of_its_app() {
    let (command, schedule) = (json!({"command": ["work"]}), json!({"command": ["report"], "schedule": "@daily"}));
    let mut world = World::new("edge", json!({"processes": {"web": {}, "worker": command, "report": schedule}}));
    world.settings.config.edge.https_port = 8443;
    world.run();
    let url = world.status().url.clone().unwrap();
    assert_eq!(world.given("web", ADDRESS), ["https://shop.apps.example:8443", "shop.apps.example"]);
    assert_eq!(world.given("worker", ADDRESS)[0], url);
    let release = &world.observed.releases[0];
    let others = [
        world.object("CronJob", "shop-report"),
        json!(crate::render::one_off(release, vec!["env".into()])),
        json!(crate::render::release_job(release, &world.settings.config)),
    ];
    let variable = json!({"name": ADDRESS[0], "value": url}).to_string();
    others.iter().for_each(|object| assert!(object.to_string().contains(&variable), "{object}"));

    for (mode, want) in [("ingress", ["http://shop.apps.example", "shop.apps.example"]), ("none", ["", ""])] {
        let mut world = World::new(mode, json!({}));
        world.run();
        assert_eq!(world.given("web", ADDRESS), want);
    }
}

#[test]
fn a_config_var_overrides_the_address_also_where_another_variable_is_made_of_it() {
    const NAMES: [&str; 2] = ["SHPYRD_APP_URL", "CALLBACK"];
    let mut world = World::running(json!({"config": {"CALLBACK": {"from": "${SHPYRD_APP_URL}/back"}}}));
    assert_eq!(world.given("web", NAMES), ["https://shop.apps.example", "https://shop.apps.example/back"]);
    world.configure(NAMES[0], Some("https://www.example.org"));
    assert_eq!(world.given("web", NAMES), ["", "$(SHPYRD_APP_URL)/back"]);
}

#[test]
fn neither_an_upgrade_nor_a_domain_replaces_instances_for_the_address() {
    let mut world = World::running(json!({}));
    let mut stored = json!(world.observed.releases[0]);
    stored["spec"].as_object_mut().unwrap().remove("defaultEnv").unwrap();
    world.put(stored);
    world.change(1, json!({"domains": ["www.example.org"]}));
    assert_eq!((world.outcome().1, world.given("web", ADDRESS)), (1, [String::new(), String::new()]));
    world.request_at(annotation::RESTARTED_AT, "1");
    assert_eq!((world.outcome().1, world.given("web", ADDRESS)[1].as_str()), (2, "shop.apps.example"));

    world.settings.config.routing.domain = "moved.example".into();
    world.run();
    assert_eq!((world.outcome().1, world.given("web", ADDRESS)[1].as_str()), (2, "shop.apps.example"));
    world.request_at(annotation::RESTARTED_AT, "2");
    assert_eq!(world.given("web", ADDRESS)[1], "shop.moved.example");
}
