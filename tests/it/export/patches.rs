//! Patches and common labels of a profile, as an export shows them.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Output;

use bko_testkit::service::{finish, program};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{export, files, objects, text};

const SERVER: &str = "buildkit-operator-buildd";

/// Exports `dir/mine.yaml`, which is the default profile with more keys, into `dir/out`.
fn export_with(dir: &Path, more: &str, flags: &[&str]) -> Output {
    let profile = dir.join("mine.yaml");
    std::fs::write(&profile, format!("extends: default\ndescription: mine\n{more}")).unwrap();
    export(&dir.join("out"), &[&["--profile", profile.to_str().unwrap()], flags].concat())
}

/// The exported objects, without the first step and the records of the profile itself.
fn objects_with(dir: &Path, more: &str, flags: &[&str]) -> Vec<Value> {
    let output = export_with(dir, more, flags);
    assert!(output.status.success(), "{more}\n{}", text(&output.stderr));
    let mut all = objects(&files(&dir.join("out")), |_| true);
    for component in ["bootstrap", "stored-profile"] {
        all.retain(|object| object["metadata"]["labels"]["bko-install/component"] != component);
    }
    std::fs::remove_dir_all(dir.join("out")).unwrap();
    all
}

fn server(objects: &[Value]) -> &Value {
    objects.iter().find(|object| object["kind"] == "Deployment" && object["metadata"]["name"] == SERVER).unwrap()
}

fn documents(text: &str) -> Vec<Value> {
    serde_yaml::Deserializer::from_str(text).map(|document| Value::deserialize(document).unwrap()).collect()
}

#[test]
fn an_export_has_the_patches_and_labels_of_the_manual() {
    let page = std::fs::read_to_string("docs/operate/patches.md").unwrap();
    let examples: Vec<&str> = page.split("```yaml\n").skip(1).map(|rest| rest.split("```").next().unwrap()).collect();
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("history.yaml"), examples[1]).unwrap();
    let example = dir.path().join("example.yaml");
    std::fs::write(&example, examples[0]).unwrap();
    let output = export(&dir.path().join("example"), &["--profile", example.to_str().unwrap()]);
    assert!(output.status.success(), "{}", text(&output.stderr));
    let (_, profile) = examples[0].split_once("extends: [default]\n").unwrap();

    let (plain, patched) = (objects_with(dir.path(), "", &[]), objects_with(dir.path(), profile, &[]));
    assert_eq!(plain.len(), patched.len());
    assert!(patched.iter().all(|object| object["metadata"]["labels"]["team"] == "platform"));
    let mut expected = server(&plain)["spec"].clone();
    expected["revisionHistoryLimit"] = json!(3);
    expected["template"]["metadata"]["labels"]["team"] = json!("platform");
    let env = expected["template"]["spec"]["containers"][0]["env"].as_array_mut().unwrap();
    env.insert(0, json!({"name": "TZ", "value": "Europe/Paris"}));
    assert_eq!(server(&patched)["spec"], expected);
}

#[test]
fn a_patch_that_matches_nothing_stops_the_export_and_names_the_nearest_object() {
    let dir = tempfile::tempdir().unwrap();
    let patches = "patches: [{target: {kind: Deployment, name: buildd}, patch: 'spec: {replicas: 3}'}]";
    let output = export_with(dir.path(), patches, &[]);
    let said = text(&output.stderr);
    assert_eq!(output.status.code(), Some(2), "{said}");
    assert!(said.contains("mine.yaml") && said.contains("patches[0]: the patch matches no object"), "{said}");
    assert!(said.contains(&format!("Deployment buildkit-operator/{SERVER} (apps/v1, differs in name)")), "{said}");
    assert!(!dir.path().join("out").exists());
}

#[test]
fn a_patch_that_does_not_fit_its_kind_stops_the_export() {
    let dir = tempfile::tempdir().unwrap();
    let with_pod = |pod: &str| {
        let patch = format!("spec: {{template: {{spec: {{{pod}}}}}}}");
        format!("patches: [{{target: {{kind: Deployment, name: {SERVER}}}, patch: '{patch}'}}]")
    };
    let misspelt = with_pod("toleration: [{operator: Exists}]");
    for (patches, fault) in crate::sample([
        (&misspelt, "toleration: field not declared in schema; did you mean \"tolerations\"?"),
        (
            &with_pod("containers: [{name: buildd, env: [{name: JOBS, value: 4}]}]"),
            "containers[0].env[0].value: expected string, found a number",
        ),
    ]) {
        let output = export_with(dir.path(), patches, &[]);
        let said = text(&output.stderr);
        assert_eq!(output.status.code(), Some(2), "{said}");
        assert!(
            said.contains(&format!("Deployment buildkit-operator/{SERVER}: .spec.template.spec.{fault}")),
            "{said}"
        );
        assert!(!dir.path().join("out").exists());
    }
    let skipped = objects_with(dir.path(), &misspelt, &["--skip-validation"]);
    assert_eq!(server(&skipped)["spec"]["template"]["spec"]["toleration"][0]["operator"], "Exists");

    // The objects of every family pass, and so does a fraction as a quantity.
    let fraction = with_pod("containers: [{name: buildd, resources: {limits: {cpu: 0.5}}}]");
    let families = ["apps.enabled=true", "apps.routing.domain=apps.example.com", "delivery.enabled=true"];
    let all = objects_with(dir.path(), &fraction, &families.map(|value| ["--set", value]).concat());
    assert_eq!(server(&all)["spec"]["template"]["spec"]["containers"][0]["resources"]["limits"]["cpu"], 0.5);
}

fn by_identity(objects: Vec<Value>) -> BTreeMap<String, Value> {
    let identity = |it: &Value| format!("{} {}/{}", it["kind"], it["metadata"]["namespace"], it["metadata"]["name"]);
    objects.into_iter().map(|object| (identity(&object), object)).collect()
}

#[test]
#[ignore = "make test-full PART=variants"]
fn in_variants_patches_and_labels_give_the_objects_that_kustomize_gives() {
    let (dir, overlay) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let exported = |more: &str| {
        let mut all = objects_with(dir.path(), more, &["--set=certs.mode=cert-manager"]);
        // Definitions are large, and no case patches one.
        all.retain(|object| object["kind"] != "CustomResourceDefinition");
        by_identity(all)
    };
    let plain = exported("");
    let resources: Vec<String> = plain.values().map(|object| format!("{object}\n")).collect();
    std::fs::write(overlay.path().join("objects.yaml"), resources.join("---\n")).unwrap();

    for case in include_str!("patches.yaml").split("\n---\n") {
        std::fs::write(overlay.path().join("kustomization.yaml"), format!("resources: [objects.yaml]\n{case}\n"))
            .unwrap();
        let theirs = by_identity(documents(&finish(program("kubectl").arg("kustomize").arg(overlay.path())).unwrap()));
        let ours = exported(case);
        assert!(ours != plain, "this case changes nothing:\n{case}");
        assert!(ours.keys().eq(theirs.keys()), "{case}");
        for (identity, object) in &ours {
            assert_eq!(object, &theirs[identity], "{identity} differs after:\n{case}");
        }
    }
}
