//! The text of `shpyrd.yaml` → settings, or a fault with its line. Pure.

use std::sync::LazyLock;

use crate::api::{App, AppSpec, DURATION};
use bko_base::document;
use bko_base::fault::Fault;
use bko_base::value::{did_you_mean, strict};
use kube_core::CustomResourceExt as _;
use serde_json::{Value, json};

use super::reader::Reader;
use super::{COVERED, File, OWN, is_extension, protections, shpyrd, stack};

/// Reads the whole file at `place`.
///
/// # Errors
/// Its first fault.
pub fn parse(place: &str, text: &str) -> Result<File, Fault> {
    static SCHEMA: LazyLock<Value> = LazyLock::new(schema);
    let (mut map, document) = document::parse_mapping(place, text)?;
    map.retain(|key, _| !is_extension(key));
    let (mut raw, mut reader) = (Value::Object(map), Reader { place, text, document, warnings: Vec::new() });
    if let Some((name, _)) = raw["processes"].as_object().into_iter().flatten().find(|(_, process)| process.is_string())
    {
        return Err(reader.fault(&["processes", name], "expected a mapping; put the line under its key `command`"));
    }
    let mut needs = raw["config"].as_object().into_iter().flatten();
    if let Some((name, _)) = needs.find(|(_, need)| !need.is_object()) {
        let want = "expected `{generate: true}` or `{required: true}`; a value belongs in env, or in `app config set`";
        return Err(reader.fault(&["config", name], want));
    }
    if raw.get("maintenance").is_some() {
        return Err(reader.fault(
            &["maintenance"],
            "a deploy does not change maintenance mode; use `bko-install app maintenance on`",
        ));
    }
    for parents in [&["env"][..], &["build", "env"]] {
        if let Some(env) = raw.pointer_mut(&format!("/{}", parents.join("/"))) {
            reader.list_variables(parents, env)?;
        }
    }
    let unread = stack::translate(&reader, &mut raw)?;
    let mut path = Vec::new();
    if let Err(why) = known(&mut raw, &SCHEMA, &mut path) {
        return Err(reader.fault(&Vec::from_iter(path.iter().map(String::as_str)), &why));
    }
    let (name, sub_path) = (reader.name(&mut raw)?, reader.take(Some(&mut raw), &["subPath"])?);
    let create = match raw.as_object_mut().and_then(|map| map.shift_remove("create")) {
        None => false,
        Some(Value::Bool(create)) => create,
        Some(_) => return Err(reader.fault(&["create"], "expected true or false")),
    };
    let context = reader.take(raw.get_mut("build"), &["build", "context"])?;
    if context.is_some() && sub_path.is_some() {
        return Err(reader.fault(&["build", "context"], "subPath also sets the folder to build; keep one of the two"));
    }
    shpyrd::translate(&mut reader, &mut raw)?;
    let mut settings: AppSpec = bko_base::json::from_value(&raw).map_err(|error| {
        let said = strict::read::<AppSpec>(&raw).err().unwrap_or_else(|| error.to_string());
        let path = said.split(": ").next().unwrap_or_default().split(['.', '[', ']']);
        Fault::at(place, reader.document.line(&Vec::from_iter(path.filter(|part| !part.is_empty()))), &said)
    })?;
    settings.switched_off = protections::switched_off(&raw);
    shpyrd::rename_types(&mut reader, &mut settings)?;
    Ok(File { place: place.into(), name, create, sub_path, context, warnings: reader.warnings, settings, unread })
}

/// The keys of the CRD, so that the two cannot drift apart, and those that only the file has.
fn schema() -> Value {
    let crd = json!(App::crd());
    let fields = &crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"];
    let mut keys = COVERED.into_iter().chain(OWN).map(|key| (key, fields[key].clone())).collect::<Value>();
    for key in shpyrd::OF_BUILD.into_iter().chain(["context"]) {
        keys["build"]["properties"][key] = Value::Null;
    }
    for key in shpyrd::LIMITS {
        keys["processes"]["additionalProperties"]["properties"][key] = Value::Null;
    }
    keys["processes"]["additionalProperties"]["properties"]["files"]["items"]["properties"]["source"] = Value::Null;
    json!({"properties": keys})
}

/// Stops at the first unknown key or time without its unit, which `path` then names. Keys without a value are dropped.
fn known(raw: &mut Value, schema: &Value, path: &mut Vec<String>) -> Result<(), String> {
    if schema["pattern"] == DURATION || (raw.is_number() && path.ends_with(&["sleep".into(), "after".into()])) {
        time(raw)?;
    }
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

/// Names the form of a time to whoever has left out its unit, or has counted in days.
fn time(raw: &Value) -> Result<(), String> {
    let cure = match raw {
        Value::Null => return Ok(()),
        Value::String(text) if text.contains('d') => "; d is not a supported unit, so write a day as 24h",
        Value::String(text) if text.ends_with(['s', 'm', 'h']) => return Ok(()),
        _ => "",
    };
    Err(format!(
        "expected a duration in the units s, m and h, such as 5m or 1h30m, found {}{cure}",
        document::describe(raw)
    ))
}

#[cfg(test)]
mod tests;
