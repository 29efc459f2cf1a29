//! An installation keeps a default that has changed since it began. The routing mode of apps is one.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use bko_core::bundle::Bundle;
use bko_core::profile::{self, Request, kept_defaults};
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
        values.get(MODE).unwrap().clone()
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
    assert!(installation.defaults.keys().all(|name| name.starts_with("backup.")), "{:?}", installation.defaults);
    assert_eq!(installation.run("apps", &[]), "edge");
}

#[test]
fn newer_kinds_of_backup_stay_off_where_an_earlier_release_has_made_backups() {
    for (components, is_on) in [(&[][..], true), (&["server", "apps"], true), (&["server", "backup-place"], false)] {
        let mut installation = Installation::earlier(components);
        // The second run has the component in each case.
        for _ in 0..2 {
            installation.run("apps", &[]);
            let switches = ["backup.log", "backup.volumes", "backup.images"].map(|name| &installation.defaults[name]);
            assert_eq!(switches, [&Value::Bool(is_on); 3], "{components:?}");
        }
    }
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
