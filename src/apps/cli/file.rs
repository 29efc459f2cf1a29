//! `shpyrd.yaml`: text → settings, and what they replace in an App. Only [`read`] does IO.

use std::path::Path;

use bko_apps_core::api::{App, AppSpec, Process};
use bko_apps_core::validate;
use bko_core::document;
use bko_core::fault::Fault;
use bko_core::value::{did_you_mean, strict};
use kube::CustomResourceExt as _;
use serde_json::{Value, json};

use super::Outcome;
use super::session::usage;

/// The first that is there counts.
pub(super) const NAMES: [&str; 2] = ["shpyrd.yaml", "app.yaml"];
/// The fields of an App's spec that the file replaces.
const COVERED: [&str; 8] = ["build", "processes", "env", "globals", "rollout", "domains", "allow", "exposure"];

#[derive(Debug)]
pub(super) struct File {
    pub(super) place: String,
    pub(super) name: Option<String>,
    pub(super) sub_path: Option<String>,
    settings: AppSpec,
}

/// The file of a folder, if it has one.
#[expect(clippy::disallowed_methods, reason = "the shell reads the file")]
pub(super) fn read(folder: &Path) -> Outcome<Option<File>> {
    let Some(path) = NAMES.iter().map(|name| folder.join(name)).find(|path| path.exists()) else { return Ok(None) };
    let place = path.strip_prefix(".").unwrap_or(&path).display().to_string();
    let text = std::fs::read_to_string(&path).map_err(|error| usage(format!("cannot read {place}: {error}")))?;
    parse(&place, &text).map(Some).map_err(usage)
}

/// What `init` writes.
pub(super) fn template(name: &str) -> String {
    format!(
        "name: {}\n\n\
         # Process types come from the Procfile. Without one, `web` runs the image's own command.\n\
         # processes:\n#   web:\n#     port: 8080\n#     healthCheck:\n#       path: /\n\n\
         # Variables that are not secret. Set secret ones with `bko-install app config set`.\n\
         # env:\n#   LOG_LEVEL: info\n",
        if document::parse_value(name).is_ok_and(|value| value == name) { name.into() } else { format!("\"{name}\"") }
    )
}

pub(super) fn parse(place: &str, text: &str) -> Result<File, Fault> {
    let (mut map, document) = document::parse_mapping(place, text)?;
    let fault = |path: &[&str], message: String| Fault::at(place, document.line(path), message);
    let mut string = |key: &str| match map.shift_remove(key) {
        None | Some(Value::Null) => Ok(None),
        Some(Value::String(text)) => Ok(Some(text)),
        Some(other) => Err(fault(&[key], format!("{key}: want a string, found {}", document::describe(&other)))),
    };
    let (name, sub_path) = (string("name")?, string("subPath")?);
    name.as_deref().map_or(Ok(()), validate::name).map_err(|why| fault(&["name"], format!("name: {why}")))?;

    let mut raw = Value::Object(map);
    for parents in [&["env"][..], &["build", "env"]] {
        let Some(env) = raw.pointer_mut(&format!("/{}", parents.join("/"))) else { continue };
        for (name, value) in env.as_object().into_iter().flatten() {
            let path = [parents, &[name]].concat();
            if !is_as_written(value, text.lines().nth(document.line(&path).saturating_sub(1)).unwrap_or_default()) {
                return Err(fault(&path, format!("{}: YAML reads this as {value}; put it in quotes", path.join("."))));
            }
        }
        list_variables(env);
    }
    let mut path = Vec::new();
    if let Err(why) = known(&mut raw, &schema(), &mut path) {
        return Err(Fault::at(place, document.line(&path), format!("{}: {why}", path.join("."))));
    }
    let settings = serde_json::from_value(raw.clone()).map_err(|error| {
        let said = strict::read::<AppSpec>(&raw).err().unwrap_or_else(|| error.to_string());
        let path = said.split(": ").next().unwrap_or_default().split(['.', '[', ']']);
        fault(&path.filter(|part| !part.is_empty()).collect::<Vec<_>>(), said.clone())
    })?;
    Ok(File { place: place.into(), name, sub_path, settings })
}

/// Whether a value stands in its line as a program would get it. `1.10`, `0x1F` and `True` do not.
fn is_as_written(value: &Value, line: &str) -> bool {
    !(value.is_number() || value.is_boolean())
        || line.split([' ', '\t', ',', '}']).any(|word| word == format!("{value}"))
}

/// `{A: 1}` → `[{name: A, value: "1"}]`.
fn list_variables(env: &mut Value) {
    let Some(map) = env.as_object() else { return };
    let variable = |(name, value): (&String, &Value)| match value {
        Value::Bool(_) | Value::Number(_) => json!({"name": name, "value": value.to_string()}),
        value => json!({"name": name, "value": value}),
    };
    *env = map.iter().map(variable).collect();
}

/// The keys of the file are those of the CRD, so the two cannot drift apart.
fn schema() -> Value {
    let crd = json!(App::crd());
    let fields = &crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"];
    let keys = COVERED.into_iter().chain(["name", "subPath"]);
    json!({"properties": keys.map(|key| (key, fields[key].clone())).collect::<Value>()})
}

/// Stops at the first unknown key, which `path` then names. Keys without a value are dropped.
fn known(raw: &mut Value, schema: &Value, path: &mut Vec<String>) -> Result<(), String> {
    let fields = schema["properties"].as_object();
    let children: Vec<(String, &mut Value)> = match raw {
        Value::Object(map) => map.iter_mut().map(|(key, value)| (key.clone(), value)).collect(),
        Value::Array(items) if fields.is_none() => {
            items.iter_mut().enumerate().map(|(at, value)| (at.to_string(), value)).collect()
        }
        _ => Vec::new(),
    };
    for (key, value) in children {
        path.push(key.clone());
        let inner = match fields {
            Some(fields) => fields
                .get(&key)
                .ok_or_else(|| format!("unknown key{}", did_you_mean(&key, fields.keys().map(String::as_str))))?,
            None => schema.get("items").unwrap_or(&schema["additionalProperties"]),
        };
        // `worker:` alone names a process type.
        if value.is_null() && fields.is_none() && inner["properties"].is_object() {
            *value = json!({});
        }
        known(value, inner, path)?;
        path.pop();
    }
    if let Value::Object(map) = raw {
        map.retain(|_, value| !value.is_null());
    }
    Ok(())
}

impl File {
    /// Replaces what the file covers. What `scale` and `resize` set stays, unless the file names it.
    pub(super) fn apply(&self, app: &mut App) {
        let AppSpec { build, mut processes, env, globals, rollout, domains, allow, exposure, .. } =
            self.settings.clone();
        for (name, old) in &app.spec.processes {
            // A type that only an earlier file defined, or misspelt, goes with that file.
            let runs = app.status.as_ref().is_some_and(|status| status.processes.contains_key(name));
            if runs && old.command.is_empty() && (old.replicas.is_some() || old.size.is_some()) {
                processes.entry(name.clone()).or_default();
            }
            let Some(Process { replicas, autoscale, schedule, size, resources, .. }) = processes.get_mut(name) else {
                continue;
            };
            if replicas.is_none() && autoscale.is_none() && schedule.is_none() {
                *replicas = old.replicas;
            }
            if size.is_none() && resources.is_none() {
                size.clone_from(&old.size);
            }
        }
        app.spec = AppSpec { build, processes, env, globals, rollout, domains, allow, exposure, ..app.spec.clone() };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn faults_have_a_line_and_a_suggestion() {
        for (text, line, want) in [
            ("name: a\nproceses: {}", 2, "proceses: unknown key; did you mean \"processes\"?"),
            ("processes:\n  web:\n    replica: 2", 3, "processes.web.replica: unknown key; did you mean \"replicas\"?"),
            ("env:\n- name: A\n- name: B\n  valeu: b", 4, "env.1.valeu: unknown key; did you mean \"value\"?"),
            ("processes:\n  web:\n    port: x", 3, "processes.web.port: want a whole number, found \"x\""),
            ("env:\n  A: 1.5\n  V: 1.10", 3, "env.V: YAML reads this as 1.1; put it in quotes"),
            ("build: {env: {A: true, H: 0x1F}}", 1, "build.env.H: YAML reads this as 31; put it in quotes"),
            ("name: a\nimage: b", 2, "image: unknown key"),
        ] {
            assert_eq!(parse("f", text).unwrap_err(), Fault::at("f", line, want));
        }
    }

    #[test]
    fn maps_defaults_and_empty_keys_are_read() {
        let text = "env: {A: 1, B: }\nbuild: {env: {C: c}}\nglobals: {disabled: false}\nallow:\nprocesses: {worker: }";
        let env = json!([{"name": "A", "value": "1"}, {"name": "B"}]);
        let want = json!({"build": {"env": [{"name": "C", "value": "c"}]}, "processes": {"worker": {}}, "env": env});
        assert_eq!(json!(parse("f", text).unwrap().settings), want);
        for name in ["hello", "true"] {
            assert_eq!(parse("f", &template(name)).unwrap().name.as_deref(), Some(name));
        }
    }

    #[test]
    fn the_file_replaces_settings_but_keeps_scale_and_size() {
        let mut app: App = serde_json::from_value(json!({
            "metadata": {},
            "spec": {"id": "i", "domains": ["old.example.com"], "processes": {
                "web": {"port": 1, "replicas": 3, "size": "small"},
                "worker": {"replicas": 2},
                "clock": {"command": ["tick"], "replicas": 1},
                "wrker": {"replicas": 2},
            }},
            "status": {"processes": {"web": {}, "worker": {}, "clock": {}}},
        }))
        .unwrap();
        parse("f", "processes: {web: {size: tiny}}").unwrap().apply(&mut app);
        let processes = json!({"web": {"replicas": 3, "size": "tiny"}, "worker": {"replicas": 2}});
        assert_eq!(json!(app.spec), json!({"id": "i", "processes": processes}));
    }
}
