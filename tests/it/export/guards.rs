//! What an export refuses, keeps and reports.

use std::fs;
use std::path::Path;

use serde_json::Value;

use super::{FORMS, IMAGE, bko, export, exported, files, objects, text};

/// Returns the messages. A run that fails must leave the folder as it was.
#[track_caller]
fn run(code: i32, dir: &Path, flags: &[&str]) -> String {
    let before = (code != 0).then(|| files(dir));
    let output = export(dir, flags);
    let said = text(&output.stderr);
    assert_eq!(output.status.code(), Some(code), "{flags:?}: {said}");
    assert!(before.is_none_or(|before| before == files(dir)), "{flags:?}");
    said
}

fn write(dir: &Path, name: &str, text: &str) {
    fs::create_dir_all(dir.join(name).parent().unwrap()).unwrap();
    fs::write(dir.join(name), text).unwrap();
}

#[test]
fn an_edited_file_is_neither_overwritten_nor_deleted_without_consent() {
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path();
    run(0, dir, FORMS[1]);
    let fresh = files(dir);
    for name in ["rc1/network-policies.yaml", "rc3/kustomization.yaml"] {
        write(dir, name, &format!("{}# mine\n", fresh[name]));
    }
    let without_policies = "--set=networkPolicy.enabled=false";
    let names = "were edited since they were exported: rc1/network-policies.yaml, rc3/kustomization.yaml";
    assert!(run(5, dir, &[without_policies]).contains(names));
    assert!(run(0, dir, &[without_policies, "--overwrite-edits"]).contains(names));
    assert_eq!(files(dir)["rc3/kustomization.yaml"], fresh["rc3/kustomization.yaml"]);
    assert!(!dir.join("rc1/network-policies.yaml").exists());
}

#[test]
fn an_export_of_a_release_without_checksums_is_replaced_with_a_warning() {
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path();
    run(0, dir, &[]);
    let fresh = files(dir);
    for (name, text) in &fresh {
        let lines = text.split_inclusive('\n').filter(|line| !line.contains("bko-install checksum: "));
        write(dir, name, &lines.collect::<String>());
    }
    assert!(run(0, dir, &[]).contains("warning: the earlier export has no checksums"));
    assert_eq!(files(dir), fresh);
}

#[test]
fn other_files_are_kept_unless_they_are_in_the_way() {
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path();
    let mut own = vec![".DS_Store", ".git/HEAD", ".sops.yaml", "LICENSE", "rc3/.DS_Store"];
    own.iter().for_each(|name| write(dir, name, "mine\n"));
    run(0, dir, &[]);
    for name in ["overlay/kustomization.yaml", "kustomization.yaml"] {
        write(dir, name, "mine\n");
        own.push(name);
    }
    run(0, &dir.join("staging"), &["--profile=dev"]);
    let before = files(dir);
    run(0, dir, &[]);
    assert_eq!(files(dir), before);
    assert!(own.iter().all(|name| before[*name] == "mine\n"));
    let said = run(5, dir, &["--format=kustomize", "--overwrite-edits"]);
    assert!(said.contains("kustomization.yaml\", which is not part of an export"), "{said}");
}

#[test]
#[ignore = "make test-full PART=variants"]
fn in_variants_the_default_path_is_the_root_with_a_warning_in_a_subfolder() {
    let repository = tempfile::tempdir().unwrap();
    write(repository.path(), ".git/HEAD", "ref: refs/heads/main\n");
    for (folder, source, warns) in [
        ("", "GitRepository/a", false),
        ("clusters/prod", "GitRepository/a", true),
        ("artifact", "OCIRepository/a", false),
    ] {
        let dir = repository.path().join(folder);
        let said = run(0, &dir, &["--format=flux", "--flux-source", source]);
        assert_eq!(said.contains(&format!("pass --path {folder}")), warns, "{said}");
        assert_eq!(objects(&files(&dir), |name| name == "flux/rc0.yaml")[0]["spec"]["path"], "./rc0");
    }
}

#[test]
#[ignore = "make test-full PART=variants"]
fn in_variants_a_change_of_an_immutable_field_needs_consent() {
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path();
    run(0, dir, &["--profile=apps", "--set=console.enabled=true"]);
    let changes = "--set=console.database.size=77Gi,insight.size=77Gi,apps.registry.clusterIP=10.96.0.77";
    let said = run(5, dir, &[changes]);
    assert_eq!(said.matches("spec.volumeClaimTemplates cannot be changed").count(), 2, "{said}");
    assert!(said.contains("Service bko-apps/registry: spec.clusterIP cannot be changed"), "{said}");
    assert!(run(0, dir, &[changes, "--confirm-recreate"]).contains("warning: the export changes immutable fields"));
}

#[test]
fn reset_values_does_not_forget_the_image() {
    let folder = tempfile::tempdir().unwrap();
    run(0, folder.path(), &[]);
    let reset = ["export", "--reset-values", "--dir", folder.path().to_str().unwrap()];
    let output = bko(&reset);
    let said = text(&output.stderr);
    assert_eq!(output.status.code(), Some(5), "{said}");
    assert!(said.contains(&format!("--reset-values would forget the image \"{IMAGE}\"")), "{said}");
    assert!(bko(&[&reset[..], &["--unset=image"]].concat()).status.success());
    assert!(files(folder.path()).values().all(|text| !text.contains(IMAGE)));
}

#[test]
fn values_and_secrets_that_only_the_installer_provides_are_named() {
    let folder = tempfile::tempdir().unwrap();
    let values = "--set=images.makePullSecret=true,apps.registry.clusterIP=10.43.0.50";
    let output = export(folder.path(), &["--profile=gitops,apps", values, "--output=json"]);
    let result: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", text(&output.stderr)));
    let note = &files(folder.path())["README.md"];
    for (list, name, is_named) in [
        ("notDerived", "apps.nodes.containerdPath", true),
        ("notDerived", "apps.registry.clusterIP", false),
        ("yoursToMake", "buildkit-operator/bko-install-pull", true),
        ("yoursToMake", "buildkit-operator/buildkit-operator-seed", true),
    ] {
        assert_eq!(result[list].as_array().unwrap().contains(&name.into()), is_named, "{name}: {result}");
        assert_eq!(note.contains(&format!("- `{name}`")), is_named, "{name}: {note}");
    }
}

const OWN_OBJECTS: &str = "\
apiVersion: v1
kind: ConfigMap
metadata: {name: script, namespace: default, annotations: {argocd.argoproj.io/sync-wave: '-5'}}
data: {run: 'echo ${HOME}'}
---
apiVersion: v1
kind: Secret
metadata: {name: login, namespace: default}
stringData: {password: canary-password}
";

#[test]
fn an_own_component_is_exported_intact_and_without_its_secrets() {
    let folder = tempfile::tempdir().unwrap();
    write(folder.path(), "objects/all.yaml", OWN_OBJECTS);
    let component = "{name: kustomization, path: ./objects, runlevel: rc2}";
    write(folder.path(), "mine.yaml", &format!("description: Mine\nextends: default\ncomponents: [{component}]\n"));
    let profile = format!("--profile={}", folder.path().join("mine.yaml").display());
    for form in crate::sample([FORMS[2], FORMS[3]]) {
        let files = exported(&[form, &[profile.as_str()]].concat());
        let own = objects(&files, |name| name == "rc2/kustomization.component.yaml");
        assert_eq!((own.len(), &own[0]["data"]["run"]), (1, &Value::from("echo ${HOME}")));
        let annotations = &own[0]["metadata"]["annotations"];
        assert_eq!(annotations["argocd.argoproj.io/sync-wave"], "-5");
        assert_eq!(annotations["kustomize.toolkit.fluxcd.io/substitute"] == "disabled", form.contains(&"flux"));
        assert!(files["README.md"].contains("- `default/login`: `password`"));
        for (name, text) in &files {
            // The second is the password in base64.
            assert!(!text.contains("canary-password") && !text.contains("Y2FuYXJ5LXBhc3N3b3Jk"), "{name}");
        }
    }
}

#[test]
#[ignore = "make test-full PART=variants"]
fn in_variants_a_patch_of_its_pod_gives_the_first_step_a_new_job() {
    let folder = tempfile::tempdir().unwrap();
    let patch = "[{op: add, path: /spec/template/spec/hostname, value: first}]";
    let patches = format!("patches: [{{target: {{kind: Job}}, patch: '{patch}'}}]");
    write(folder.path(), "mine.yaml", &format!("description: Mine\nextends: default\n{patches}\n"));
    let profile = format!("--profile={}", folder.path().join("mine.yaml").display());
    let job = |flags: &[&str]| {
        let all = objects(&exported(flags), |name| name.contains("bootstrap"));
        all.iter().find(|object| object["kind"] == "Job").unwrap()["metadata"]["name"].clone()
    };
    assert_ne!(job(&[]), job(&[profile.as_str()]));
}

#[test]
fn flux_awaits_the_conditions_of_an_own_component_and_prunes_old_copies_of_the_profile() {
    let folder = tempfile::tempdir().unwrap();
    let widget = |name: &str| format!("apiVersion: example.org/v1\nkind: Widget\nmetadata: {{name: {name}}}\n");
    write(folder.path(), "widgets.yaml", &[widget("a"), widget("b")].join("---\n"));
    let rule = "{group: example.org, kind: Widget, ready: [Synced], failed: [Broken]}";
    let component = format!("name: shop, path: ./widgets.yaml, runlevel: rc2, namespace: default, readiness: [{rule}]");
    write(folder.path(), "mine.yaml", &format!("description: Mine\nextends: default\ncomponents: [{{{component}}}]\n"));
    let profile = format!("--profile={}", folder.path().join("mine.yaml").display());
    let files = exported(&[FORMS[2], &[profile.as_str()]].concat());
    let level = |name: &str| objects(&files, |file| file == format!("flux/{name}.yaml"))[0]["spec"].clone();

    let rules = level("rc2")["healthCheckExprs"].as_array().unwrap().clone();
    assert_eq!(rules.len(), 1, "{rules:?}");
    assert_eq!([&rules[0]["apiVersion"], &rules[0]["kind"]], ["example.org/v1", "Widget"]);
    for (field, test) in [("current", "c.type == \"Synced\""), ("failed", "c.type == \"Broken\"")] {
        assert!(rules[0][field].as_str().unwrap().contains(test), "{rules:?}");
    }
    assert!(level("rc3")["healthCheckExprs"].is_null());
    assert!(files["rc1/stored-profile.yaml"].contains("bko-install-profile-"));
    assert_eq!(level("rc1")["prune"], true);
}
