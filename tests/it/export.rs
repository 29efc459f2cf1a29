//! `bko-install export` and `profile`, as people run them.

#![allow(
    clippy::unwrap_used,
    clippy::panic,
    clippy::disallowed_methods,
    reason = "a test fails by panicking, and looks at files"
)]

mod again;
mod guards;
mod kata;
mod patches;
mod runlevels;

use std::collections::BTreeMap;
use std::path::Path;
use std::process::{Command, Output};

use bko_core::manifest;
use bko_core::profile::{self, Request};
use bko_install::PLATFORM;
use serde::Deserialize;
use serde_json::Value;

const IMAGE: &str = "registry.example.com/bko-install:1.2.3";

const SECRETS: &str = "will be created in the cluster, because they contain secrets: \
                       buildkit-operator/buildkit-operator-token, \
                       buildkit-operator/buildkit-operator-internal, \
                       buildkit-operator/buildkit-operator-api-certs, \
                       buildkit-operator/buildkit-operator-ca, buildkit-builds/buildkit-client-certs, \
                       buildkit-builds/buildkit-daemon-certs\n";

/// Every form, with what it needs to be told.
const FORMS: [&[&str]; 4] = [
    &["--format", "plain"],
    &["--format", "kustomize"],
    &["--format", "flux", "--path", "clusters/prod/farm"],
    &["--format", "argocd", "--repo", "https://git.example.org/farm.git"],
];

const MARKS: [(&str, &str); 2] = [
    ("kustomize.toolkit.fluxcd.io/prune", "disabled"),
    ("argocd.argoproj.io/sync-options", "Prune=false,Delete=false"),
];

fn bko(args: &[&str]) -> Output {
    Command::new(crate::executable()).args(args).output().unwrap()
}

fn export(dir: &Path, more: &[&str]) -> Output {
    let args = [&["export", "--image", IMAGE, "--dir", dir.to_str().unwrap()], more].concat();
    bko(&args)
}

#[test]
fn the_root_of_flux_needs_cert_manager_only_where_it_may_have_applied_the_authority() {
    let dir = tempfile::tempdir().unwrap();
    let kept = || {
        assert!(export(dir.path(), &[FORMS[2], &["--set", "certs.mode=cert-manager"]].concat()).status.success());
        let kept = std::fs::read_to_string(dir.path().join("kept.yaml")).unwrap();
        let objects = serde_yaml::Deserializer::from_str(&kept).map(|document| Value::deserialize(document).unwrap());
        objects.filter(|object| object["kind"] == "Certificate").collect::<Vec<_>>()
    };
    assert!(kept().is_empty() && kept().is_empty());
    // The layout of the releases.
    for name in ["kustomization.yaml", "kept.yaml"] {
        std::fs::remove_file(dir.path().join(name)).unwrap();
    }
    let certificates = kept();
    assert_eq!(Vec::from_iter(certificates.iter().map(|it| &it["metadata"]["name"])), ["buildkit-operator-ca"]);
    assert_eq!(kept(), certificates);
    for (name, value) in MARKS {
        assert_eq!(certificates[0]["metadata"]["annotations"][name], value);
    }
}

#[test]
fn no_object_comes_before_its_namespace() {
    let dir = tempfile::tempdir().unwrap();
    let values = dir.path().join("values.yaml");
    std::fs::write(&values, "delivery: {enabled: true, cells: [{name: c0, namespace: dk-c0}]}").unwrap();
    let target = dir.path().join("export");
    assert!(export(&target, &["-f", values.to_str().unwrap()]).status.success());
    let mut made = vec![Value::Null];
    for object in objects(&files(&target), |_| true) {
        assert!(made.contains(&object["metadata"]["namespace"]), "{}", object["metadata"]);
        made.extend((object["kind"] == "Namespace").then(|| object["metadata"]["name"].clone()));
    }
}

#[test]
fn an_export_warns_of_an_image_that_no_registry_has() {
    let dir = tempfile::tempdir().unwrap();
    let output = bko(&["export", "--dir", dir.path().to_str().unwrap()]);
    let said = text(&output.stderr);
    assert!(output.status.success() && said.contains("which no registry has: push it with"), "{said}");
    assert!(!text(&export(dir.path(), &[]).stderr).contains("warning"));
}

#[test]
fn an_export_is_told_as_json_and_holds_no_password() {
    let dir = tempfile::tempdir().unwrap();
    let output = export(dir.path(), &["--output", "json"]);
    let told: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", text(&output.stderr)));
    let all: Vec<_> = files(dir.path()).into_keys().map(Value::from).collect();
    let mut told_files = told["files"].as_array().unwrap().clone();
    told_files.sort_by_key(|name| name.as_str().unwrap().to_owned());
    assert_eq!(told_files, all);
    assert!(told["madeInCluster"].as_array().unwrap().contains(&"buildkit-operator/buildkit-operator-token".into()));
    assert!(output.stderr.is_empty(), "{}", text(&output.stderr));
    let dir = tempfile::tempdir().unwrap();
    for url in ["https://alice:hunter2@git.example.org/x", "alice:hunter2@git.example.org/x"] {
        let output = export(dir.path(), &["--format", "argocd", "--repo", url]);
        assert_eq!(output.status.code(), Some(2));
        let said = text(&output.stderr);
        assert!(said.contains("--repo contains a password") && !said.contains("hunter2"), "{said}");
        assert!(files(dir.path()).is_empty());
    }
}

/// Every file below a folder, by its path.
fn files(dir: &Path) -> BTreeMap<String, String> {
    let mut all = BTreeMap::new();
    for path in std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()) {
        let name = path.file_name().unwrap().to_str().unwrap().to_owned();
        if path.is_dir() {
            let inner = files(&path);
            assert!(!inner.is_empty(), "{} is empty", path.display());
            all.extend(inner.into_iter().map(|(inner, text)| (format!("{name}/{inner}"), text)));
        } else {
            all.insert(name, std::fs::read_to_string(&path).unwrap());
        }
    }
    all
}

/// Documents of the files whose names are chosen, in the order of the names.
fn objects(files: &BTreeMap<String, String>, chosen: impl Fn(&str) -> bool) -> Vec<Value> {
    let chosen = files.iter().filter(|(name, _)| name.ends_with(".yaml") && chosen(name));
    let documents = chosen.flat_map(|(_, text)| {
        serde_yaml::Deserializer::from_str(text).map(|document| Value::deserialize(document).unwrap())
    });
    documents.collect()
}

fn exported(more: &[&str]) -> BTreeMap<String, String> {
    let dir = tempfile::tempdir().unwrap();
    let output = export(dir.path(), more);
    assert!(output.status.success(), "{}", text(&output.stderr));
    files(dir.path())
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8(bytes.to_vec()).unwrap()
}

#[test]
fn an_export_holds_the_objects_of_an_installation_in_their_order() {
    let dir = tempfile::tempdir().unwrap();
    let target = dir.path().join("new/folder");
    let output = export(&target, &["--profile", "dev"]);
    assert!(output.status.success(), "{output:?}");
    assert!(output.stdout.is_empty());
    let files = files(&target);
    let names: Vec<_> = files.keys().map(String::as_str).collect();
    assert_eq!(
        names,
        [
            "00-rc0-namespaces.yaml",
            "01-rc0-crd.yaml",
            "02-rc1-rbac.yaml",
            "03-rc1-certificates.yaml",
            "04-rc1-network-policies.yaml",
            "05-rc1-bootstrap.yaml",
            "06-rc3-server.yaml",
            "07-rc4-gateway.yaml",
            "README.md",
        ]
    );
    let mut exported = objects(&files, |name| !name.contains("bootstrap"));
    exported.retain(|object| object["metadata"]["name"] != "bko-install-export");
    for metadata in exported.iter_mut().filter_map(|object| object["metadata"].as_object_mut()) {
        let Some(Value::Object(annotations)) = metadata.get_mut("annotations") else { continue };
        let all = annotations.len();
        annotations.retain(|name, _| MARKS.iter().all(|(mark, _)| name != mark));
        if annotations.is_empty() && all > 0 {
            metadata.shift_remove("annotations");
        }
    }
    let bundle = PLATFORM.bundle().unwrap();
    let request = Request { image: Some(IMAGE.into()), ..Request::named("dev", "unused:1") };
    let (profile, values) = profile::resolve(bundle, &request).unwrap();
    let rendered = manifest::render(bundle, &profile, &values).unwrap();
    let by_name = |bodies: Vec<Value>| -> Vec<String> {
        let mut texts: Vec<String> = bodies.iter().map(ToString::to_string).collect();
        texts.sort();
        texts
    };
    let bodies: Vec<Value> = rendered.objects.into_iter().map(|object| Value::clone(&object.body)).collect();
    assert_eq!(by_name(exported), by_name(bodies));
}

#[test]
fn secrets_are_left_out_and_named() {
    let dir = tempfile::tempdir().unwrap();
    let output = export(dir.path(), &[]);
    let stderr = text(&output.stderr);
    assert!(stderr.contains(SECRETS), "{stderr}");
    let note = &files(dir.path())["README.md"];
    assert!(note.contains("- `buildkit-builds/buildkit-daemon-certs`"), "{note}");
    assert!(note.contains("wait --for=condition=Complete --timeout=10m job/buildkit-operator-bootstrap-"), "{note}");
    assert!(export(dir.path(), &["--quiet"]).stderr.is_empty());
}

#[test]
fn no_form_holds_a_secret() {
    for form in FORMS {
        let files = exported(form);
        assert!(objects(&files, |_| true).iter().all(|object| object["kind"] != "Secret"));
        for (name, text) in &files {
            assert!(!text.contains("PRIVATE KEY") && !text.contains("BEGIN CERTIFICATE"), "{name}");
        }
    }
}

#[test]
fn a_second_export_gives_the_same_bytes_and_drops_what_is_gone() {
    let dir = tempfile::tempdir().unwrap();
    // Two at the least, so that one replaces another.
    for form in [FORMS[0]].into_iter().chain(crate::sample(&FORMS[1..]).copied()) {
        // Into the folder of the form before.
        assert!(export(dir.path(), form).status.success());
        let first = files(dir.path());
        assert_eq!(first, exported(form));
        assert!(export(dir.path(), form).status.success());
        assert_eq!(files(dir.path()), first);
    }
    let less = [FORMS[1], &["--set", "networkPolicy.enabled=false"]].concat();
    assert!(export(dir.path(), &less).status.success());
    let files = files(dir.path());
    assert!(files.keys().all(|name| !name.contains("network-policies")), "{files:?}");
    assert!(!files["rc1/kustomization.yaml"].contains("network-policies"));
}

#[test]
fn every_form_holds_the_same_objects() {
    let of_level = |files: &BTreeMap<String, String>, is_plain: bool| {
        let mut all = objects(files, |name| {
            name.contains("rc") && !name.contains("kustomization") && !name.contains("flux/") && !name.contains("apps/")
        });
        for object in &mut all {
            let metadata = object["metadata"].as_object_mut().unwrap();
            metadata.remove("annotations");
            // The first step ends by itself where nobody prunes it.
            let is_mortal = is_plain && object["kind"] == "Job";
            if let Some(spec) = object.get_mut("spec").and_then(Value::as_object_mut) {
                assert_eq!(spec.remove("ttlSecondsAfterFinished").is_some(), is_mortal);
            }
        }
        let mut texts: Vec<String> = all.iter().map(ToString::to_string).collect();
        texts.sort();
        texts
    };
    let plain = of_level(&exported(FORMS[0]), true);
    for form in &FORMS[1..] {
        assert_eq!(of_level(&exported(form), false), plain, "{form:?}");
    }
}

#[test]
fn levels_wait_for_one_another_in_flux() {
    let set = ["--flux-source", "OCIRepository/infra/farm", "--flux-namespace", "infra", "--profile", "dev"];
    let files = exported(&[FORMS[2], &set].concat());
    let levels = objects(&files, |name| name.starts_with("flux/rc"));
    let names: Vec<_> = levels.iter().map(|level| level["metadata"]["name"].as_str().unwrap()).collect();
    assert_eq!(names, ["rc0", "rc1", "rc3", "rc4"].map(|level| format!("buildkit-operator-{level}")));
    for (before, level) in levels.iter().zip(&levels[1..]) {
        assert_eq!(level["spec"]["dependsOn"], serde_json::json!([{"name": before["metadata"]["name"]}]));
    }
    for level in &levels {
        assert_eq!((&level["spec"]["wait"], &level["metadata"]["namespace"]), (&true.into(), &"infra".into()));
        let source = serde_json::json!({"kind": "OCIRepository", "name": "farm", "namespace": "infra"});
        assert_eq!(level["spec"]["sourceRef"], source);
        let folder = level["spec"]["path"].as_str().unwrap().strip_prefix("./clusters/prod/farm/").unwrap();
        assert!(files.contains_key(&format!("{folder}/kustomization.yaml")), "{folder}");
    }
    assert_eq!(levels[0]["spec"]["prune"], false);
    assert_eq!(levels[1]["spec"]["healthChecks"][0]["kind"], "Job");
}

#[test]
fn objects_and_applications_of_argo_cd_are_in_waves() {
    let files = exported(&[FORMS[3], &["--path", "farm", "--revision", "v1", "--profile", "dev"]].concat());
    let wave = |object: &Value| object["metadata"]["annotations"]["argocd.argoproj.io/sync-wave"].clone();
    for (level, number) in [("rc0", "0"), ("rc1", "1"), ("rc3", "3"), ("rc4", "4")] {
        let inside = objects(&files, |name| name.starts_with(&format!("{level}/")));
        assert!(!inside.is_empty() && inside.iter().all(|object| wave(object) == number), "{level}");
        let application = &objects(&files, |name| name == format!("apps/{level}.yaml"))[0];
        assert_eq!(wave(application), number);
        let source = serde_json::json!({
            "repoURL": "https://git.example.org/farm.git", "targetRevision": "v1", "path": format!("farm/{level}"),
        });
        assert_eq!(application["spec"]["source"], source);
        assert_eq!(application["spec"]["syncPolicy"]["syncOptions"], serde_json::json!(["ServerSideApply=true"]));
        // While Argo CD retries, it ignores the commit that fixes the failure.
        assert!(application["spec"]["syncPolicy"]["retry"]["limit"].as_i64().is_some_and(|limit| limit > 0));
    }
    assert_eq!(objects(&files, |name| name == "root.yaml")[0]["spec"]["source"]["path"], "farm/apps");
    // Where Argo CD tracks by this label, an application owns all that carries its name.
    let instance = &objects(&files, |name| name == "rc0/namespaces.yaml")[0]["metadata"]["labels"];
    for application in objects(&files, |name| name == "root.yaml" || name.starts_with("apps/")) {
        assert_ne!(
            application["metadata"]["name"].as_str().unwrap(),
            instance["app.kubernetes.io/instance"].as_str().unwrap()
        );
    }
}

#[test]
fn what_holds_data_is_marked_against_a_prune_in_every_form_and_family() {
    let all = ["--profile=apps", "--set=delivery.enabled=true", "--set=mirror.enabled=true"];
    for form in crate::sample([FORMS[2], FORMS[0], FORMS[1], FORMS[3]]) {
        let files = exported(&[form, &all].concat());
        let holds_data = |object: &&Value| {
            ["Namespace", "CustomResourceDefinition", "PersistentVolumeClaim", "Secret"]
                .iter()
                .any(|kind| object["kind"] == *kind)
        };
        let levels = objects(&files, |name| name != "kept.yaml");
        let names: Vec<_> = levels.iter().filter(holds_data).map(|object| object["metadata"]["name"].clone()).collect();
        for name in ["buildkit-builds", "buildkit-operator-mirror", "bko-apps", "registry", "bko-edge-ca"] {
            assert!(names.contains(&name.into()), "{name}: {names:?}");
        }
        for object in &levels {
            let is_class_of_data = object["kind"] == "PriorityClass" && object["metadata"]["name"] == "bko-previews";
            let is_kept = holds_data(&object) || is_class_of_data;
            for (mark, value) in MARKS {
                assert_eq!(object["metadata"]["annotations"][mark] == value, is_kept, "{object}");
            }
        }
        if form.contains(&"flux") {
            let top = &objects(&files, |name| name == "kustomization.yaml")[0];
            assert_eq!(top["resources"], serde_json::json!(["flux", "kept.yaml"]));
            assert_eq!(objects(&files, |name| name == "kept.yaml").len(), names.len());
        }
    }
}

#[test]
fn flux_does_not_wait_for_a_warm_pool() {
    let files = exported(&[FORMS[2], &["--profile=dev", "--set=warmPool.replicas=1"]].concat());
    let level = &objects(&files, |name| name == "flux/rc4.yaml")[0]["spec"];
    let checked: Vec<_> = level["healthChecks"].as_array().unwrap().iter().map(|check| &check["name"]).collect();
    assert_eq!(serde_json::json!([level["wait"], checked]), serde_json::json!([false, ["buildkit-operator-gateway"]]));
}

#[test]
fn flux_waits_for_the_console_but_not_for_insight_and_names_no_daemon_set() {
    let files = exported(&[FORMS[2], &["--profile=apps", "--set=console.enabled=true"]].concat());
    let level = |name: &str| objects(&files, |file| file == format!("flux/{name}.yaml"))[0]["spec"].clone();
    let checks = |name: &str, field: &str, value: &str| {
        level(name)["healthChecks"].as_array().unwrap().iter().any(|check| check[field] == value)
    };
    assert_eq!(level("rc4")["wait"], false);
    assert!(checks("rc4", "name", "console") && !checks("rc4", "name", "buildkit-operator-insight"));
    assert!(level("rc3")["wait"] == true && !checks("rc3", "kind", "DaemonSet"));
}

#[test]
fn who_replaces_an_export_of_another_layout_is_told_what_to_do() {
    for (form, file, advice) in [
        (FORMS[2], "flux/kustomization.yaml", "suspend it before you commit"),
        (FORMS[3], "root.yaml", "delete applications.argoproj.io buildkit-operator`"),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join(file);
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        std::fs::write(file, "# Written by `bko-install export`\nmetadata: {name: buildkit-operator}\n").unwrap();
        let told = [(); 2].map(|()| text(&export(dir.path(), form).stderr).contains(advice));
        assert_eq!(told, [true, false], "{form:?}");
    }
}

/// Least privilege: by name, and what the step makes, nothing else.
#[test]
fn the_step_may_touch_the_secrets_that_it_makes_and_no_others() {
    for set in
        crate::sample([&[][..], &["auth.open=true"], &["certs.mode=cert-manager"], &["certs.daemonSecretName=other"]])
    {
        let set: Vec<&str> = set.iter().flat_map(|value| ["--set", value]).collect();
        let files = exported(&[FORMS[0], &set].concat());
        let all = objects(&files, |_| true);
        let find = |kind: &'static str| all.iter().filter(move |object| object["kind"] == kind);
        let map = find("ConfigMap").find(|map| map["metadata"]["name"] == "buildkit-operator-secrets").unwrap();
        let declared: Value = serde_json::from_str(map["data"]["secrets.json"].as_str().unwrap()).unwrap();
        let names = |list: &str, name: &str| -> Vec<(String, String)> {
            let list = declared[list].as_array().unwrap().iter();
            list.map(|one| (one["namespace"].as_str().unwrap().into(), one[name].as_str().unwrap().into())).collect()
        };
        let mut made = [names("certificates", "secret"), names("generated", "name")].concat();
        made.sort();
        let roles = find("Role").filter(|role| role["metadata"]["name"] == "buildkit-operator-bootstrap");
        let mut allowed: Vec<(String, String)> = roles
            .flat_map(|role| {
                assert_eq!(role["rules"].as_array().unwrap().len(), 1);
                let names = role["rules"][0]["resourceNames"].as_array().unwrap().iter();
                names
                    .map(|name| (role["metadata"]["namespace"].as_str().unwrap().into(), name.as_str().unwrap().into()))
            })
            .collect();
        allowed.sort();
        assert_eq!(allowed, made, "{set:?}");
    }
}

#[test]
fn the_step_runs_again_when_something_is_to_be_made_anew_and_only_then() {
    let job = |set: &[&str]| {
        let files = exported(&[FORMS[0], &["--set", "gateway.domains=a.example.org"], set].concat());
        let jobs = objects(&files, |name| name.contains("bootstrap"));
        jobs.iter().find(|object| object["kind"] == "Job").unwrap()["metadata"]["name"].as_str().unwrap().to_owned()
    };
    let first = job(&[]);
    assert_eq!(job(&["--set", "server.replicas=3"]), first);
    assert_ne!(job(&["--set", "gateway.domains=a.example.org,b.example.org"]), first);
    assert_ne!(job(&["--set", "imagePullSecrets=other"]), first);
}

#[test]
fn where_others_make_everything_there_is_no_step() {
    let dir = tempfile::tempdir().unwrap();
    let set = ["--set", "certs.mode=provided", "--set", "auth.generate=false"];
    let stderr = text(&export(dir.path(), &set).stderr);
    let yours = "you must create: buildkit-operator/buildkit-operator-token, buildkit-operator/buildkit-operator-internal, \
                 buildkit-operator/buildkit-operator-seed, buildkit-builds/buildkit-client-certs, \
                 buildkit-builds/buildkit-daemon-certs\n";
    assert!(stderr.contains(yours) && !stderr.contains("created in the cluster"), "{stderr}");
    let files = files(dir.path());
    assert!(files.keys().all(|name| !name.contains("bootstrap") && !name.contains("certificates")), "{files:?}");
    assert!(files["README.md"].contains("- `buildkit-operator/buildkit-operator-token`: `token`"));
}

#[test]
fn what_an_option_lacks_is_a_usage_error() {
    let dir = tempfile::tempdir().unwrap();
    for (args, why) in [
        (&["--format", "argocd"][..], "--repo"),
        (&["--format", "flux", "--flux-source", "HelmRepository/x"], "GitRepository, OCIRepository or Bucket"),
        (&["--format", "flux", "--path", "../else"], "points outside the repository"),
    ] {
        let output = export(&dir.path().join("out"), args);
        assert_eq!(output.status.code(), Some(2), "{args:?}");
        assert!(text(&output.stderr).contains(why), "{}", text(&output.stderr));
    }
    assert!(!dir.path().join("out").exists());
}

#[test]
fn a_folder_with_other_files_is_refused_and_left_alone() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("precious.yaml"), "a: 1\n").unwrap();
    let output = export(dir.path(), &[]);
    assert_eq!(output.status.code(), Some(5));
    let shown = dir.path().display();
    assert_eq!(
        text(&output.stderr),
        format!(
            "error: \"{shown}\" contains \"{shown}/precious.yaml\", which is not part of an export\n\n\
             hint: choose an empty folder, a new folder, or the folder of an earlier export\n"
        )
    );
    assert_eq!(files(dir.path()).len(), 1);
}

#[test]
fn a_wrong_value_is_a_usage_error_and_writes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let target = dir.path().join("out");
    let output = export(&target, &["--set", "server.replica=1", "--set", "server.replicas=0"]);
    assert_eq!(output.status.code(), Some(2));
    assert_eq!(
        text(&output.stderr),
        "error: 2 faults\n  --set server.replica: unknown value \"server.replica\"; did you mean \"server.replicas\"?\n  \
         --set server.replicas: value \"server.replicas\": expected an integer from 1 to 16, found 0\n"
    );
    assert!(!target.exists());
}

#[test]
fn a_values_file_that_is_missing_is_named() {
    let output = bko(&["profile", "show", "--image", IMAGE, "-f", "/nowhere/values.yaml"]);
    assert_eq!(output.status.code(), Some(2));
    assert_eq!(
        text(&output.stderr),
        "error: /nowhere/values.yaml: cannot read the file: No such file or directory (os error 2)\n"
    );
}

#[test]
fn show_prints_every_value_with_its_source() {
    let dir = tempfile::tempdir().unwrap();
    let profile = dir.path().join("mine.yaml");
    std::fs::write(&profile, "description: Mine\nextends: dev\nvalues:\n  server:\n    replicas: 3\n").unwrap();
    let path = profile.to_str().unwrap();
    let output = bko(&["profile", "show", path, "--image", IMAGE, "--set", "cache.sizeGi=7"]);
    assert!(output.status.success(), "{output:?}");
    let shown = text(&output.stdout);
    for line in [
        format!("server.replicas: 3  # {path}:5"),
        "cache.sizeGi: 7  # --set".to_owned(),
        "gateway.replicas: 1  # profiles/dev.yaml:16".to_owned(),
        "auth.open: false  # default".to_owned(),
    ] {
        assert!(shown.lines().any(|shown| shown == line), "{line} in {shown}");
    }
    // What is shown is itself a values file.
    let values = dir.path().join("values.yaml");
    std::fs::write(&values, shown.lines().filter(|line| line.contains("  # ")).collect::<Vec<_>>().join("\n")).unwrap();
    let again = bko(&["profile", "show", "--image", IMAGE, "--output", "json", "-f", values.to_str().unwrap()]);
    assert!(again.status.success(), "{}", text(&again.stderr));
    let json: Value = serde_json::from_slice(&again.stdout).unwrap();
    let value =
        |name: &str| json["values"].as_array().unwrap().iter().find(|value| value["name"] == name).unwrap().clone();
    assert_eq!(json["values"].as_array().unwrap().len(), PLATFORM.bundle().unwrap().values.len());
    assert_eq!(value("server.replicas")["value"], 3);
    assert_eq!(value("server.replicas")["default"], 2);
    assert_eq!(value("server.replicas")["component"], "server");
}

#[test]
fn list_prints_names_and_descriptions() {
    let output = bko(&["profile", "list", "--output", "json"]);
    let list: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(list[3]["name"], "dev");
    assert!(text(&bko(&["profile", "list"]).stdout).contains("\ndefault       Any cluster"));
}
