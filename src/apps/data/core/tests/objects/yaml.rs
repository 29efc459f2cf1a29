//! Prints objects as YAML for snapshots, without the differences that mean nothing to the API server.
//!
//! A short map or list stays on one line. In block style throughout, one Job would take several screens.

use bko_apps_core::api::annotation;
use serde_json::Value;
use sha2::{Digest as _, Sha256};

/// The longest map or list that stays on one line, in bytes.
const MAX_INLINE_LENGTH: usize = 130;

/// The normalised YAML of a value.
pub(super) fn render(mut value: Value) -> String {
    normalise(&mut value);
    block(&value)
}

fn normalise(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(normalise),
        Value::Object(fields) => {
            fields.values_mut().for_each(normalise);
            fields.retain(|key, field| !is_unset(key, field));
            fields.sort_keys();
            // The hash depends on the order of keys. An empty one has a meaning: it forces the next update.
            if let Some(hash) = fields.get_mut(annotation::HASH).filter(|hash| **hash != "") {
                *hash = "[hash]".into();
            }
            if let Some(Value::Array(command)) = fields.get_mut("command") {
                command.iter_mut().for_each(shorten_script);
            }
        }
        _ => {}
    }
}

fn is_unset(key: &str, field: &Value) -> bool {
    match field {
        Value::Null => true,
        Value::Array(items) => items.is_empty(),
        // Other empty maps have a meaning, such as `emptyDir` and `podSelector`.
        Value::Object(fields) => fields.is_empty() && key == "annotations",
        _ => false,
    }
}

fn shorten_script(argument: &mut Value) {
    if let Some(script) = argument.as_str().filter(|text| text.contains('\n')) {
        *argument = format!("[script {}]", hex::encode(&Sha256::digest(script)[..8])).into();
    }
}

/// A value in block style, with one entry or item after the other.
fn block(value: &Value) -> String {
    let indented = |value: &Value| block(value).replace('\n', "\n  ");
    let item = |item: &Value| format!("- {}", inline(item).unwrap_or_else(|| indented(item)));
    let entry = |(key, field): (&String, &Value)| match inline(field) {
        Some(line) => format!("{key}: {line}"),
        None => format!("{key}:\n  {}", indented(field)),
    };
    match value {
        Value::Array(items) => Vec::from_iter(items.iter().map(item)).join("\n"),
        Value::Object(fields) => Vec::from_iter(fields.iter().map(entry)).join("\n"),
        scalar => flow(scalar),
    }
}

/// A value on one line, unless it is a long map or list.
fn inline(value: &Value) -> Option<String> {
    Some(flow(value)).filter(|line| value.is_string() || line.len() <= MAX_INLINE_LENGTH)
}

/// A value in flow style.
fn flow(value: &Value) -> String {
    match value {
        Value::Array(items) => format!("[{}]", Vec::from_iter(items.iter().map(flow)).join(", ")),
        Value::Object(fields) => {
            let entries = fields.iter().map(|(key, field)| format!("{key}: {}", flow(field)));
            format!("{{{}}}", Vec::from_iter(entries).join(", "))
        }
        // Single quotes keep embedded JSON free of backslashes.
        Value::String(text) if text.contains('"') && !text.contains(['\'', '\n']) => format!("'{text}'"),
        scalar => scalar.to_string(),
    }
}
