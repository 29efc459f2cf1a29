//! What a profile needs of a cluster, as a person would read it.
#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of #[test] functions")]

use std::collections::BTreeSet;

use bko_base::object::{Object, ObjectId, Runlevel};
use bko_core::manifest::{self, Rendered};
use bko_core::preflight::access::{self, ExtraOperations, Known, Needs};
use bko_core::preflight::role::{self, ServiceAccount};
use bko_core::preflight::schema::custom_resources;
use bko_core::preflight::{CheckStatus, Finding, pods};
use bko_core::profile::{self, Request};
use bko_farm_core::install::{FAMILY, daemon};
use bko_install::PLATFORM;
use serde_json::{Value, json};

fn rendered(profile: &str, set: &[&str]) -> Rendered {
    let request = Request { set: set.iter().map(|s| (*s).to_owned()).collect(), ..Request::named(profile, "i:1") };
    let bundle = PLATFORM.bundle().unwrap();
    let (profile, values) = profile::resolve(bundle, &request).unwrap();
    manifest::render(bundle, &profile, &values).unwrap()
}

fn known(rendered: &Rendered) -> Known {
    Known { requirements: (FAMILY.requirements)(rendered), ..Known::default() }
}

#[test]
fn the_least_roles_are_as_reviewed() {
    let subject = ServiceAccount { namespace: "ci".into(), name: "installer".into() };
    let rendered = rendered("dev", &[]);
    let needs = access::install(&rendered, &known(&rendered), &ExtraOperations::default());
    insta::assert_snapshot!("rbac", role::yaml(&needs, &subject));
    let objects = access::identities(&rendered);
    let plurals = access::plurals(&rendered);
    let needs = Needs::of(access::uninstall(&objects, &rendered.operator_namespace, false, &plurals));
    insta::assert_snapshot!("rbac_uninstall", role::yaml(&needs, &subject));
}

#[test]
fn objects_of_a_namespace_that_is_not_there_are_tried_in_another() {
    let rendered = rendered("dev", &[]);
    let missing = BTreeSet::from(["buildkit-operator".to_owned()]);
    let needs =
        |missing| access::install(&rendered, &Known { missing, ..known(&rendered) }, &ExtraOperations::default());
    let (with, without) = (needs(missing), needs(BTreeSet::new()));
    let more: BTreeSet<String> = with.install.difference(&without.install).map(ToString::to_string).collect();
    assert!(more.contains("create deployments.apps in namespace \"default\""), "{more:?}");
    assert!(more.contains("create pods in namespace \"default\""), "{more:?}");
    assert!(more.iter().all(|permission| permission.ends_with("in namespace \"default\"")), "{more:?}");
}

#[test]
fn every_workload_and_each_kind_of_daemon_is_tried() {
    let tried = |set: &[&str]| {
        let rendered = rendered("dev", set);
        let settings = daemon::settings(&rendered).unwrap();
        let all = pods::trials(&rendered).into_iter().chain(daemon::trials(&settings));
        all.map(|trial| (trial.what, trial.namespace, trial.pod)).collect::<Vec<_>>()
    };
    let plain = tried(&["projects.defaults=[{tier: hot}]"]);
    let names: Vec<_> = plain.iter().map(|(what, namespace, _)| (what.as_str(), namespace.as_str())).collect();
    assert_eq!(
        names,
        [
            ("Deployment buildkit-operator/buildkit-operator-buildd", "buildkit-operator"),
            ("Deployment buildkit-operator/buildkit-operator-gateway", "buildkit-operator"),
            ("daemon", "buildkit-builds"),
        ]
    );
    let claim = plain[2].2["spec"]["volumes"].as_array().unwrap().iter().find(|v| v["name"] == "cache").unwrap();
    assert_eq!(claim["persistentVolumeClaim"]["claimName"], "cache-buildkitd-preflight-0");
    let sandboxed = tried(&["forks.sandbox.runtimeClass=kata", "cache.kind=emptyDir"]);
    assert_eq!(sandboxed[3].2["spec"]["runtimeClassName"], "kata");
    let cache = sandboxed[2].2["spec"]["volumes"].as_array().unwrap().iter().find(|v| v["name"] == "cache").unwrap();
    assert_eq!(cache["emptyDir"]["sizeLimit"], "5Gi");
}

/// The bundle's own definition, and a project of it.
fn with_project(spec: Value) -> Finding {
    let mut rendered = rendered("dev", &[]);
    let id = ObjectId::new(bko_farm_core::names::GROUP, "v1alpha1", "BuildProject", Some("b"), "p");
    let body = json!({"apiVersion": id.api_version(), "kind": "BuildProject", "metadata": {"name": "p"}, "spec": spec});
    rendered.objects.push(Object {
        id,
        component: "c".into(),
        runlevel: Runlevel::Rc3,
        body: body.into(),
        source: "manifests/c/x.yaml:1".into(),
    });
    custom_resources(&rendered).pop().unwrap()
}

#[test]
fn a_project_is_held_against_the_definition_in_the_bundle() {
    let good = with_project(json!({"key": "p", "arch": "arm64", "resources": {"limits": {"cpu": 1, "memory": "1Gi"}}}));
    assert_eq!(good.verdict, CheckStatus::Ok, "{good}");
    for (spec, said) in [
        (json!({"arch": "arm64"}), ".spec.key: is missing"),
        (json!({"key": "p", "arch": "x86"}), ".spec.arch: expected one of"),
        (json!({"key": "p", "arch": "arm64", "cacheGi": 1}), ".spec.cacheGi: field not declared"),
        (json!({"key": "p", "arch": "arm64", "cacheVolumeGi": 0}), ".spec.cacheVolumeGi: expected minimum 1"),
        (json!({"key": 5, "arch": "arm64"}), ".spec.key: expected string, found a number"),
        (
            json!({"key": "p", "arch": "arm64", "resources": {"limits": {"cpu": true}}}),
            "limits.cpu: expected a number or a string",
        ),
    ] {
        let found = with_project(spec.clone());
        assert!(found.verdict == CheckStatus::Fail && found.message.contains(said), "{spec}: {found}");
    }
}
