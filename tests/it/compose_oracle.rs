//! `app init` beside the real `docker compose config`, on generated projects. Every part of the project that Compose
//! resolves has an entry in the account, and what the account calls carried over has Compose's value in the settings.

mod carried;
mod projects;

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::Path;
use std::process::Command;

use bko_testkit::tools::Tools;
use serde_json::Value;

/// The attributes whose entries have an item each.
const ITEMIZED: [&str; 10] = [
    "environment",
    "labels",
    "ports",
    "volumes",
    "secrets",
    "configs",
    "depends_on",
    "networks",
    "cap_add",
    "build.args",
];

/// A part of a service that Compose has resolved.
struct Part {
    attribute: String,
    item: Option<String>,
    value: Value,
}

fn json_of(command: &mut Command, folder: &Path) -> Value {
    let output = command.current_dir(folder).env_clear().env("HOME", folder).output().unwrap();
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice(&output.stdout).unwrap()
}

fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn parts(attribute: &str, value: &Value) -> Vec<Part> {
    let part = |item, value: &Value| Part { attribute: attribute.to_owned(), item, value: value.clone() };
    match value {
        Value::Null => Vec::new(),
        Value::Array(items) if attribute == "volumes" => items.iter().flat_map(mounts).collect(),
        Value::Array(items) if ITEMIZED.contains(&attribute) => {
            let name = |item: &Value| match attribute {
                "ports" => format!("{}/{}", item["target"], text(&item["protocol"])),
                _ => text(item.get("source").unwrap_or(item)),
            };
            items.iter().map(|item| part(Some(name(item)), item)).collect()
        }
        Value::Object(items) if ITEMIZED.contains(&attribute) => {
            // Compose adds this network by itself.
            let written = items.iter().filter(|(name, _)| (attribute, name.as_str()) != ("networks", "default"));
            written.map(|(name, item)| part(Some(name.clone()), item)).collect()
        }
        Value::Object(keys) if ["healthcheck", "deploy", "build"].iter().any(|start| attribute.starts_with(start)) => {
            keys.iter().flat_map(|(key, inner)| parts(&format!("{attribute}.{key}"), inner)).collect()
        }
        _ => vec![part(None, value)],
    }
}

/// A mount, or each file of a mounted folder that has some.
fn mounts(mount: &Value) -> Vec<Part> {
    let part = |value: Value| Part { attribute: "volumes".into(), item: Some(text(&value["target"])), value };
    let folder = mount["source"].as_str().filter(|_| mount["type"] == "bind").and_then(|it| std::fs::read_dir(it).ok());
    let files = Vec::from_iter(folder.into_iter().flatten().map(|file| {
        let (file, mut inner) = (file.unwrap(), mount.clone());
        inner["source"] = file.path().to_str().into();
        inner["target"] = format!("{}/{}", text(&mount["target"]), file.file_name().display()).into();
        part(inner)
    }));
    if files.is_empty() { vec![part(mount.clone())] } else { files }
}

/// The outcomes of a part's entries. Only one that is not carried over may stand for the keys or the files in it.
fn outcomes(entries: &[&Value], part: &Part) -> BTreeSet<String> {
    let is_about = |entry: &&&Value| {
        let (attribute, item) = (text(&entry["attribute"]), entry["item"].as_str());
        let is_own = attribute == part.attribute && (part.item.is_none() || item == part.item.as_deref());
        let has_file = |(folder, file): (&str, &str)| file.starts_with(&format!("{folder}/"));
        let is_above = part.attribute.starts_with(&format!("{attribute}."))
            || (attribute == "volumes" && item.zip(part.item.as_deref()).is_some_and(has_file));
        is_own || (is_above && entry["outcome"] != "carried")
    };
    entries.iter().filter(is_about).map(|entry| text(&entry["outcome"])).collect()
}

/// Compares the import of a folder with Compose's result. Returns the faults, and adds what it has verified to `seen`.
fn compare(folder: &Path, compose: &Path, seen: &mut BTreeSet<String>) -> Vec<String> {
    let resolved = json_of(Command::new(compose).args(["config", "--format", "json"]), folder);
    let imported = json_of(Command::new(crate::executable()).args(["app", "init", "shop", "--json"]), folder);
    let settings: Value = serde_yaml::from_slice(&std::fs::read(folder.join("shpyrd.yaml")).unwrap()).unwrap();
    let (summary, mut faults) = (&imported["summary"], Vec::new());
    let account = list(&summary["account"]);
    let is_whole = account.iter().all(|entry| entry["outcome"] != "lost");
    assert_eq!((summary["whole"].as_bool(), list(&summary["unsupported"]).is_empty()), (Some(is_whole), is_whole));
    assert!(account.iter().all(|entry| entry["outcome"] == "carried" || entry["reason"].is_string()), "{account:#?}");
    seen.insert(format!("whole: {is_whole}"));

    for (name, service) in resolved["services"].as_object().unwrap() {
        let entries = Vec::from_iter(account.iter().filter(|entry| entry["service"] == *name));
        if !entries.iter().any(|entry| entry["attribute"].is_null()) {
            faults.push(format!("{name} has no entry"));
        }
        let all = Vec::from_iter(service.as_object().unwrap().iter().flat_map(|(key, value)| parts(key, value)));
        let process = carried::Process::of(name, &settings, &resolved, folder);
        for part in &all {
            let (outcomes, what) = (outcomes(&entries, part), format!("{name}.{} {}", part.attribute, part.value));
            if outcomes.is_empty() {
                faults.push(format!("{what} has no entry"));
            } else if !outcomes.contains("lost") && projects::cannot_work(&part.attribute, &part.value) {
                faults.push(format!("{what} is not called lost"));
            } else if outcomes.contains("lost") && projects::HARMLESS.contains(&part.attribute.as_str()) {
                faults.push(format!("{what} is called lost"));
            } else if outcomes.contains("carried") && !outcomes.contains("lost") {
                faults.extend((!process.has(part)).then(|| format!("{what} is called carried over")));
                seen.insert(part.attribute.clone());
            }
        }
        faults.extend(process.surplus(&all).into_iter().map(|what| format!("{name} has {what}, unlike in Compose")));
    }
    faults
}

fn agrees_with_compose(seeds: Range<u64>) {
    let compose = Tools::locate(&[]).unwrap().file("../docker/bin/docker-compose");
    assert!(compose.is_file(), "not installed: Docker Compose\n\nhint: run `make tools`");
    let (mut seen, mut failures) = (BTreeSet::new(), Vec::new());
    for seed in seeds {
        let (parent, files) = (tempfile::tempdir().unwrap(), projects::generate(seed));
        let folder = parent.path().canonicalize().unwrap().join("shop");
        for (path, content) in &files {
            std::fs::create_dir_all(folder.join(path).parent().unwrap()).unwrap();
            std::fs::write(folder.join(path), content).unwrap();
        }
        let faults = compare(&folder, &compose, &mut seen);
        if !faults.is_empty() {
            let shown = files.iter().filter(|(path, _)| path.ends_with(".yaml") || *path == ".env");
            let shown = String::from_iter(shown.map(|(path, content)| format!("  {path}: {content}\n")));
            failures.push(format!("seed {seed}:\n  {}\n{shown}", faults.join("\n  ")));
        }
    }
    assert!(failures.is_empty(), "{} seeds fail:\n{}", failures.len(), failures[..failures.len().min(8)].concat());
    for wanted in ["whole: true", "whole: false", "image", "environment", "ports", "volumes", "command", "build.args"] {
        assert!(seen.contains(wanted), "no project has shown {wanted}: {seen:?}");
    }
}

#[test]
#[ignore = "needs Docker Compose; run make test"]
fn the_account_agrees_with_docker_compose() {
    agrees_with_compose(0..12);
}

#[test]
#[ignore = "make test-full PART=variants"]
fn in_variants_the_account_agrees_with_docker_compose() {
    agrees_with_compose(12..300);
}
