//! Defaults that have changed: an upgrade applies the safe ones, and keeps others such as the routing mode of apps.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use bko_core::bundle::Bundle;
use bko_core::manifest;
use bko_core::plan::Settings;
use bko_core::profile::{self, Request, Values, kept_defaults};
use bko_install::PLATFORM;
use serde_json::Value;

const MODE: &str = "apps.routing.mode";

/// What a record holds.
#[derive(Default)]
struct Installation {
    components: Vec<String>,
    defaults: BTreeMap<String, Value>,
    overrides: BTreeMap<String, Value>,
}

impl Installation {
    /// As a release before the change has left it.
    fn earlier(components: &[&str]) -> Self {
        Self { components: components.iter().map(|name| (*name).to_owned()).collect(), ..Self::default() }
    }

    /// Returns the mode that the run installs.
    fn run(&mut self, profile: &str, set: &[&str]) -> Value {
        self.resolve(profile, set).get(MODE).unwrap().clone()
    }

    fn resolve(&mut self, profile: &str, set: &[&str]) -> Values {
        let bundle = PLATFORM.bundle().unwrap();
        let request = Request {
            defaults: kept_defaults(bundle, &self.defaults, |name| self.components.iter().any(|one| one == name)),
            recorded: self.overrides.clone(),
            set: set.iter().map(|text| (*text).to_owned()).collect(),
            ..Request::named(profile, "i:1")
        };
        let (profile, values) = profile::resolve(bundle, &request).unwrap();
        assert_eq!(values.remembered().contains_key(MODE), self.overrides.contains_key(MODE) && set.is_empty());
        self.components = profile.runlevels.into_values().flatten().collect();
        (self.defaults, self.overrides) = (values.defaults().clone(), values.overrides().clone());
        values
    }
}

#[test]
fn an_installation_returns_to_the_default_that_it_began_with() {
    for (components, own) in [(&[][..], "edge"), (&["server"], "edge"), (&["server", "apps"], "none")] {
        let mut installation = Installation::earlier(components);
        for (set, want) in [
            (&[][..], own),
            (&[], own),
            (&["apps.routing.mode=ingress"], "ingress"),
            (&[], "ingress"),
            (&["apps.routing.mode=null"], own),
            (&[], own),
        ] {
            assert_eq!(installation.run("apps", set), want, "{components:?} {set:?}");
        }
    }
}

#[test]
fn a_farm_records_no_default_of_apps_until_it_has_them() {
    let mut installation = Installation::earlier(&["server"]);
    installation.run("default", &[]);
    assert!(!installation.defaults.keys().any(|name| name.starts_with("apps.")), "{:?}", installation.defaults);
    assert_eq!(installation.run("apps", &[]), "edge");
}

fn named(values: &Values) -> Vec<&str> {
    values.safe_defaults().iter().map(|default| default.name.as_str()).collect()
}

#[test]
fn an_upgrade_switches_backups_on_and_says_so_once_unless_somebody_has_switched_them_off() {
    let switches = ["backup.images", "backup.log", "backup.volumes"];
    // A record of the first release with backups has no defaults. A later run has recorded the ones that it kept.
    for recorded in [&[][..], &switches[..]] {
        let mut installation = Installation::earlier(&["server", "backup-place"]);
        installation.defaults = recorded.iter().map(|name| ((*name).to_owned(), false.into())).collect();
        installation.overrides.insert("backup.images".to_owned(), false.into());
        let values = installation.resolve("apps", &[]);
        assert_eq!(switches.map(|name| values.get(name).unwrap().as_bool().unwrap()), [false, true, true]);
        let of_backups = Vec::from_iter(values.safe_defaults().iter().filter(|it| it.name.starts_with("backup.")));
        assert_eq!(Vec::from_iter(of_backups.iter().map(|it| &it.name)), ["backup.log", "backup.volumes"]);
        let log = "backup.log=true: built-in databases can return to any second; each restarts once";
        assert_eq!(of_backups[0].to_string(), log);
        assert_eq!(named(&installation.resolve("apps", &[])), [""; 0]);
    }
    assert_eq!(named(&Installation::default().resolve("server", &[])), [""; 0]);
}

#[test]
fn the_credentials_of_the_cold_cache_are_named_wherever_it_has_a_bucket() {
    let bucket = ["s3.bucket=cache", "s3.credsSecret=key", "s3.lifecycle.enabled=false"];
    for (set, is_named) in [(&[][..], false), (&bucket[..], true)] {
        let values = Installation::earlier(&["server"]).resolve("default", set);
        assert_eq!(named(&values).contains(&"cold-cache-credentials"), is_named, "{set:?}");
        assert!(named(&values).contains(&"identity.dataPath"), "{set:?}");
    }
}

#[test]
fn an_upgrade_deletes_no_history_without_consent() {
    let values = Installation::earlier(&["apps", "apps-registry", "console"]).resolve("apps", &[]);
    let kept = values.earlier_defaults();
    assert_eq!([&kept["apps.registry.trimReleases"], &kept["console.auditDays"]], [&Value::Bool(false), &0.into()]);
}

#[test]
fn the_installation_of_the_last_release_gets_the_objects_of_a_new_one() {
    let maps: Vec<Value> = crate::released::recorded(crate::released::LAST, "record.json");
    let text = maps.iter().find_map(|map| map["data"]["record.json"].as_str()).unwrap();
    let Settings { overrides, defaults, .. } = serde_json::from_str(text).unwrap();
    let bundle = PLATFORM.bundle().unwrap();
    let install = |defaults: BTreeMap<String, Value>| {
        let request = Request { defaults, recorded: overrides.clone(), ..Request::named("apps", "i:1") };
        let (profile, values) = profile::resolve(bundle, &request).unwrap();
        (manifest::render(bundle, &profile, &values).unwrap().objects, values)
    };
    let (upgraded, values) = install(kept_defaults(bundle, &defaults, |_| true));
    // A new installation in the same cluster reads the same from it.
    let (new, _) = install(values.derived());
    assert_eq!(Vec::from_iter(upgraded.iter().map(|it| &it.id)), Vec::from_iter(new.iter().map(|it| &it.id)));
    for (upgraded, new) in upgraded.iter().zip(&new) {
        assert_eq!(upgraded.body, new.body, "{}", new.id);
    }
    assert!(named(&values).contains(&"edge.logQueries") && !named(&values).contains(&"backup.log"));
}

#[test]
fn an_earlier_default_is_checked_like_a_value() {
    let values = "description: d\nvalues: {size: {type: int, default: 1, description: d}}\nearlierDefaults: {size: x, other: 2}\n";
    let said = Bundle::parse([("manifests/a/component.yaml".to_owned(), values.to_owned())], &[]).unwrap_err();
    for fault in
        ["earlier default of \"size\": expected an integer", "earlier default of \"other\": not a value of this"]
    {
        assert!(said.to_string().contains(fault), "{said}");
    }
}

fn exports_the_edge(folder: &Path, flags: &[&str]) -> bool {
    let mut export = Command::new(crate::executable());
    let output = export.args(["export", "--image=i:1", "--format=kustomize", "--dir"]).arg(folder).args(flags).output();
    assert!(output.as_ref().unwrap().status.success(), "{output:?}");
    folder.join("rc4/edge.yaml").exists()
}

#[test]
fn an_export_keeps_the_default_of_the_one_that_it_replaces() {
    let (new, old) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    assert!(!exports_the_edge(new.path(), &[]));
    assert!(!exports_the_edge(old.path(), &["--profile=apps", "--set=apps.routing.mode=none"]));
    // The export of 6ca6f3f does not say what it was made from.
    std::fs::remove_dir_all(old.path().join("rc0")).unwrap();
    for _ in 0..2 {
        assert!(exports_the_edge(new.path(), &["--profile=apps"]));
        assert!(!exports_the_edge(old.path(), &["--profile=apps"]));
    }
}
