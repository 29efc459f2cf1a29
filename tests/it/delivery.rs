//! What an installation of delivery consists of, alone and beside the farm.

use std::collections::BTreeSet;
use std::process::Command;

use bko_core::manifest::{self, Rendered};
use bko_core::profile::{self, Request};
use bko_delivery_core::config::{Config, SignatureMode};
use bko_delivery_core::install::configuration;
use bko_delivery_core::rights;
use bko_install::PLATFORM;
use serde_json::{Value, json};

use crate::families::rendered;

const CELLS: &str = "delivery.cells=[{name: c0, namespace: dk-c0}]";

fn body<'a>(rendered: &'a Rendered, id: &str) -> &'a Value {
    &rendered.objects.iter().find(|object| object.id.to_string() == id).unwrap_or_else(|| panic!("no {id}")).body
}

/// All that a command prints.
fn run(code: i32, arguments: &[&str]) -> String {
    let output = Command::new(crate::executable()).args(arguments).env_clear().output().unwrap();
    let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(code), "{arguments:?}: {said}");
    said
}

#[test]
fn its_profile_has_nothing_of_the_farm() {
    let alone = rendered("delivery", vec![CELLS.into()]);
    let others = alone.objects.iter().filter(|object| !object.component.starts_with("delivery"));
    assert_eq!(others.map(|object| object.id.to_string()).collect::<Vec<_>>(), ["Namespace buildkit-operator"]);
    let secrets: Vec<_> = alone.declarations().places().map(|(_, name)| name).collect();
    assert_eq!(secrets, ["bko-delivery-key"]);
    for namespace in ["Namespace bko-delivery", "Namespace dk-c0"] {
        assert_eq!(body(&alone, namespace)["metadata"]["labels"]["pod-security.kubernetes.io/enforce"], "restricted");
    }
    let images = run(0, &["images", "list", "--profile=delivery", "--image=r.example/i:1"]);
    assert!(images.contains("r.example/i:1") && !images.contains("moby"), "{images}");
}

#[test]
fn beside_the_farm_it_changes_only_the_list_of_secrets() {
    for profile in crate::sample(PLATFORM.bundle().unwrap().profiles.keys().filter(|name| *name != "delivery")) {
        let both = rendered(profile, vec!["delivery.enabled=true".into(), CELLS.into()]);
        assert!(both.families.is_superset(&BTreeSet::from(["delivery".to_owned(), "farm".to_owned()])));
        // The console gets a further part, and Prometheus further alerts and targets.
        let others = rendered(profile, Vec::new()).objects.into_iter();
        for object in others.filter(|it| !["console", "monitors", "prometheus"].contains(&it.component.as_str())) {
            let is_same = *body(&both, &object.id.to_string()) == *object.body;
            assert_eq!(is_same, object.id.name != bko_base::names::DECLARATIONS, "{profile}: {}", object.id);
        }
    }
}

#[test]
fn the_roles_are_those_that_the_server_asks_for_and_cell_rbac_prints() {
    let alone = rendered("delivery", vec![CELLS.into()]);
    for (id, rules) in [("ClusterRole bko-delivery", rights::CLUSTER), ("Role bko-delivery/bko-delivery", rights::OWN)]
    {
        let rules = rules.iter().map(|rule| json!({"apiGroups": [rule.0], "resources": [rule.1], "verbs": rule.2}));
        assert_eq!(body(&alone, id)["rules"], rules.collect::<Value>());
    }
    assert!(rights::CLUSTER.iter().all(|(group, ..)| *group == bko_delivery_core::api::GROUP));
    let printed = run(0, &["cell", "rbac", "c0", "-q", "-n", "dk-c0", "--server-namespace=bko-delivery", "-ojson"]);
    let printed: Value = serde_json::from_str(&printed).unwrap();
    for (at, kind) in ["Role", "RoleBinding"].iter().enumerate() {
        let mut installed = body(&alone, &format!("{kind} dk-c0/bko-delivery-cell")).clone();
        installed["metadata"].as_object_mut().unwrap().remove("labels");
        assert_eq!(installed, printed["items"][at]);
    }
}

#[test]
fn the_server_reads_the_defaults_and_the_documented_values() {
    assert_eq!(configuration(&rendered("delivery", Vec::new())), Ok(Config::default()));
    let page = std::fs::read_to_string("docs/delivery/install.md").unwrap();
    let example = page.split("```yaml\n").nth(1).unwrap().split("```").next().unwrap();
    let request = Request { files: vec![("values.yaml".into(), example.into())], ..Request::named("delivery", "i:1") };
    let bundle = PLATFORM.bundle().unwrap();
    let (profile, values) = profile::resolve(bundle, &request).unwrap();
    let documented = manifest::render(bundle, &profile, &values).unwrap();
    assert_eq!((bko_delivery::DELIVERY.family.validate)(&documented), Ok(()));
    assert_eq!(configuration(&documented).unwrap().signatures_at("dk-prod").mode, SignatureMode::Require);
    assert_eq!(body(&documented, "Cell prod")["spec"]["deployFrom"], json!(["billing"]));
}

#[test]
fn bad_values_are_refused_before_a_cluster_is_asked() {
    let key = "signatures: {mode: require, keys: ['-----BEGIN PUBLIC KEY-----']}";
    for (value, why) in [
        ("delivery.cells=[{name: a, namespace: a, deployfrom: []}]", "deployfrom: unknown field"),
        ("delivery.cells=[{name: a, namespace: bko-delivery}]", "could read the Secrets of the installation"),
        (&format!("delivery.cells=[{{name: a, namespace: a, {key}}}]"), "signatures.keys[0]"),
        ("delivery.signatures.mode=require", "delivery.signatures.mode: no signer is trusted"),
        ("delivery.lineage.url=https://u:canary@l.example", "without user and password"),
        ("delivery.lineage.secret=s", "needs delivery.lineage.url"),
    ] {
        let said = run(2, &["images", "list", "--profile=delivery", "--image=i:1", "--set", value]);
        assert!(said.contains(why) && !said.contains("canary"), "{value}: {said}");
    }
    assert!(run(2, &["server", "--roles=packages", "--key-file=/dev/null"]).contains("expected at least 16 bytes"));
}

#[test]
fn an_export_declares_the_key_for_its_first_step() {
    for farm in ["--set=farm.enabled=false", "--set=farm.enabled=true"] {
        let folder = tempfile::tempdir().unwrap();
        let dir = folder.path().to_str().unwrap();
        run(0, &["export", "--profile=delivery", "--image=r.example/i:1", farm, "--set", CELLS, "--dir", dir]);
        let files = folder.path().read_dir().unwrap().map(|entry| entry.unwrap().path());
        let files = files.filter(|path| path.extension().is_some_and(|end| end == "yaml"));
        let documents = files.flat_map(|path| bko_base::yaml::documents(&std::fs::read_to_string(path).unwrap()));
        let objects: Vec<Value> = documents.map(Result::unwrap).collect();
        let declared: Vec<_> = objects.iter().filter_map(|object| object["data"]["secrets.json"].as_str()).collect();
        assert!(declared.len() == 1 && declared[0].contains("bko-delivery-key"), "{declared:?}");
        let has = |kind: &str| objects.iter().any(|object| object["kind"] == kind);
        assert!(has("Job") && has("Cell") && !has("Secret"));
    }
}

#[test]
fn an_old_revision_that_may_still_run_counts_as_work() {
    let is_running = bko_delivery::DELIVERY.family.work.unwrap().is_running;
    for (status, counts) in [
        (json!({"phase": "Running"}), true),
        (json!({"phase": "Failed", "revision": "b", "history": [{"status": "Running"}]}), true),
        (json!({"phase": "Failed", "resolved": {"image": "i"}}), true),
        (json!({"phase": "Failed", "resolved": {"image": "i"}, "revision": "a"}), false),
        (json!({"phase": "Ready", "resolved": {"image": "i"}, "history": [{"status": "Succeeded"}]}), false),
        (json!({"ready": true}), false),
    ] {
        assert_eq!(is_running(&json!({"status": status})), counts, "{status}");
    }
}
