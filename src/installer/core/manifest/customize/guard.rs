//! What no patch may do: change what the installer finds its objects by, touch a Secret's data, or
//! leave a mistake that an export would pass on, since an export meets no API server.

use bko_base::object::{Object, ObjectId};
use bko_base::value::did_you_mean;
use bko_base::yaml::MAX_DEPTH;
use serde_json::{Map, Value};

use super::{fields, schema};
use crate::manifest::{common_labels, is_own};

/// The prefix of the installer's own labels and annotations.
const OWN_PREFIX: &str = "bko-install/";

/// The API server's limit for one request.
const MAX_OBJECT_BYTES: usize = 3 << 20;

/// Whether the installer or its servers find objects by this label.
pub(super) fn is_reserved_label(key: &str) -> bool {
    key.starts_with(OWN_PREFIX) || key == "app.kubernetes.io/component" || common_labels("").contains_key(key)
}

/// Whether the installer has set this label on an object. An own object's other standard labels are its author's.
fn is_installers_label(object: &Object, key: &str) -> bool {
    if is_own(object) {
        key.starts_with(OWN_PREFIX) || key == "app.kubernetes.io/managed-by"
    } else {
        is_reserved_label(key)
    }
}

/// `touched` has the top-level fields that a patch names. Reading counts too: a copy would put
/// the data where plans show it.
pub(super) fn check_secret(id: &ObjectId, touched: &[&str]) -> Result<(), String> {
    let is_secret = id.group.is_empty() && id.kind == "Secret";
    if is_secret && touched.iter().any(|field| matches!(*field, "data" | "stringData")) {
        return Err("a patch cannot read or change the data of a Secret, because patches are not kept secret".into());
    }
    Ok(())
}

pub(super) fn check_size(body: &Value) -> Result<(), String> {
    let mut bytes = 0;
    let mut pending = vec![(body, 1)];
    while let Some((value, depth)) = pending.pop() {
        bytes += 2 + value.as_str().map_or(0, str::len);
        match value {
            Value::Array(items) => pending.extend(items.iter().map(|item| (item, depth + 1))),
            Value::Object(map) => {
                bytes += map.keys().map(String::len).sum::<usize>();
                pending.extend(map.values().map(|item| (item, depth + 1)));
            }
            _ => {}
        }
        if bytes > MAX_OBJECT_BYTES || depth > MAX_DEPTH {
            return Err(format!("the patched object exceeds the limit of 3 MiB or of {MAX_DEPTH} levels"));
        }
    }
    Ok(())
}

/// Checks the body that a patch would give to an object.
pub(super) fn check_result(object: &Object, after: &Value) -> Result<(), String> {
    let before: &Value = &object.body;
    for field in ["/apiVersion", "/kind", "/metadata/name", "/metadata/namespace"] {
        if before.pointer(field) != after.pointer(field) {
            return Err(format!("a patch cannot change {field}, which is part of the object's identity"));
        }
    }
    check_size(after)?;
    check_metadata(before, after, "")?;
    check_ownership(object, &after["metadata"])?;
    let Some(pod) = schema::pod_pointer(&object.id) else { return Ok(()) };
    let old_pod = before.pointer(pod).unwrap_or(&Value::Null);
    let new_pod = after.pointer(pod).unwrap_or(&Value::Null);
    check_metadata(before, after, pod)?;
    check_selector(&after["spec"]["selector"], new_pod)?;
    check_containers(old_pod, new_pod)?;
    if has_octal_text(&new_pod["spec"]["volumes"]) && !has_octal_text(&old_pod["spec"]["volumes"]) {
        return Err("YAML parsers disagree about a mode such as 0644: write 420 or 0o644".to_owned());
    }
    Ok(())
}

/// The syntax of the labels and annotations below `parent`, if they have changed.
fn check_metadata(before: &Value, after: &Value, parent: &str) -> Result<(), String> {
    for format in ["labels", "annotations"] {
        let path = format!("{parent}/metadata/{format}");
        if let Some(map) = after.pointer(&path).filter(|map| !map.is_null())
            && before.pointer(&path) != Some(map)
        {
            fields::metadata_map(map, format).map_err(|what| format!("{path}: {what}"))?;
        }
    }
    Ok(())
}

fn keys(map: &Value) -> impl Iterator<Item = &str> {
    map.as_object().into_iter().flat_map(Map::keys).map(String::as_str)
}

fn check_ownership(object: &Object, after: &Value) -> Result<(), String> {
    let before = &object.body["metadata"];
    let (old, new) = (&before["labels"], &after["labels"]);
    if let Some(key) = keys(old).chain(keys(new)).find(|&key| old[key] != new[key] && is_installers_label(object, key))
    {
        return Err(format!("a patch cannot change the label {key:?}, by which the installer finds its objects"));
    }
    // A patch may add an annotation such as the one that keeps data, but may not take it away.
    let (old, new) = (&before["annotations"], &after["annotations"]);
    match keys(old).find(|&key| old[key] != new[key] && key.starts_with(OWN_PREFIX)) {
        Some(key) => Err(format!("a patch cannot change the installer's annotation {key:?}")),
        None => Ok(()),
    }
}

fn check_selector(selector: &Value, pod: &Value) -> Result<(), String> {
    let (wanted, labels) = (&selector["matchLabels"], &pod["metadata"]["labels"]);
    match keys(wanted).find(|&key| wanted[key] != labels[key]) {
        Some(key) => Err(format!("the selector and the pod template would differ in the label {key:?}")),
        None => Ok(()),
    }
}

fn containers(pod: &Value) -> Vec<&Value> {
    ["containers", "initContainers"].into_iter().filter_map(|list| pod["spec"][list].as_array()).flatten().collect()
}

/// A misspelt name in a strategic merge patch adds a container, which then has no image.
fn check_containers(old_pod: &Value, new_pod: &Value) -> Result<(), String> {
    let known: Vec<&str> = containers(old_pod).into_iter().filter_map(|it| it["name"].as_str()).collect();
    for container in containers(new_pod) {
        let name = container["name"].as_str().unwrap_or_default();
        if container["image"].is_null() && !known.contains(&name) {
            let (names, advice) = (known.join(", "), did_you_mean(name, known.iter().copied()));
            return Err(format!("the patch adds a container {name:?} without an image beside {names}{advice}"));
        }
    }
    Ok(())
}

/// Whether a file mode was written as `0644`, which Kustomize reads as a number and we read as text.
fn has_octal_text(volumes: &Value) -> bool {
    match volumes {
        Value::Array(items) => items.iter().any(has_octal_text),
        Value::Object(map) => map.iter().any(|(key, inner)| match key.as_str() {
            "mode" | "defaultMode" => inner.is_string(),
            // A driver's parameters are all strings, whatever they are called.
            "volumeAttributes" | "options" | "metadata" => false,
            _ => has_octal_text(inner),
        }),
        _ => false,
    }
}
