//! Types of Kubernetes, read so that no field of theirs is ignored. Pure.

use std::fmt;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use serde_path_to_error::{Path, Segment};

use crate::document::describe;

/// What is wrong with one field of a value.
#[derive(Clone, Debug)]
pub struct FieldFault {
    /// The field, such as `cells[0].name`; empty for the value as a whole.
    pub path: String,
    /// What is wrong there.
    pub what: String,
    /// For an unknown field, the names that the type accepts in its place.
    pub known: Vec<String>,
}

impl FieldFault {
    /// A fault that suggests no other field.
    pub fn new(path: &str, what: &str) -> Self {
        Self { path: path.to_owned(), what: what.to_owned(), known: Vec::new() }
    }
}

impl fmt::Display for FieldFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.path.is_empty() { f.write_str(&self.what) } else { write!(f, "{}: {}", self.path, self.what) }
    }
}

/// Reads a value. The types of Kubernetes let unknown fields pass; here they
/// are faults.
///
/// # Errors
/// The first fault: `nodeSelector.disk: expected a string in quotes, found true`.
pub fn read<T: DeserializeOwned + Serialize>(raw: &Value) -> Result<T, String> {
    read_fields(raw).map_err(|fault| fault.to_string())
}

/// Reads a value as [`read`] does, for callers that need to know which field is wrong.
///
/// # Errors
/// The first fault.
pub fn read_fields<T: DeserializeOwned + Serialize>(raw: &Value) -> Result<T, FieldFault> {
    let read: T = serde_path_to_error::deserialize(raw).map_err(|error| said(raw, &error))?;
    let understood = serde_json::to_value(&read).map_err(|error| FieldFault::new("", &error.to_string()))?;
    match ignored(raw, &understood, String::new()) {
        Some(path) => Err(FieldFault::new(&path, "unknown field")),
        None => Ok(read),
    }
}

/// The first field that parsing dropped.
fn ignored(raw: &Value, understood: &Value, at: String) -> Option<String> {
    match (raw, understood) {
        (Value::Object(raw), Value::Object(understood)) => raw.iter().find_map(|(key, value)| {
            let at = if at.is_empty() { key.clone() } else { format!("{at}.{key}") };
            match understood.get(key) {
                Some(understood) => ignored(value, understood, at),
                None => (!value.is_null()).then_some(at),
            }
        }),
        (Value::Array(raw), Value::Array(understood)) => {
            let mut items = raw.iter().zip(understood).enumerate();
            items.find_map(|(index, (value, understood))| ignored(value, understood, format!("{at}[{index}]")))
        }
        _ => None,
    }
}

/// The parser's error in plain words.
fn said(raw: &Value, error: &serde_path_to_error::Error<serde_json::Error>) -> FieldFault {
    let (path, message) = (error.path().to_string(), error.inner().to_string());
    let mut names = Vec::new();
    let what = match (message.strip_prefix("unknown field "), message.split_once(", expected ")) {
        (Some(field), _) => {
            let known = field.split_once(", expected ").map_or("none", |(_, known)| known);
            // serde puts each name in backticks.
            names.extend(known.split('`').skip(1).step_by(2).map(str::to_owned));
            format!("unknown field; expected {}", known.replace('`', ""))
        }
        (None, Some((_, expected))) if message.starts_with("invalid ") => {
            let (wanted, found) = (wanted(expected), at(raw, error.path()));
            found.map_or_else(|| format!("expected {wanted}, found nothing"), |found| mismatch(wanted, found))
        }
        _ => message,
    };
    FieldFault { path: if path == "." { String::new() } else { path }, what, known: names }
}

/// What is wanted and what was found. YAML reads `1` and `true` as text only in quotes.
pub(super) fn mismatch(wanted: &str, found: &Value) -> String {
    let lacks_quotes = wanted == "a string" && (found.is_number() || found.is_boolean());
    format!("expected {wanted}{}, found {}", if lacks_quotes { " in quotes" } else { "" }, describe(found))
}

fn wanted(expected: &str) -> &str {
    match expected {
        "i8" | "i16" | "i32" | "i64" | "u8" | "u16" | "u32" | "u64" => "a whole number",
        "a boolean" => "true or false",
        "a sequence" => "a list",
        "IntOrString" => "a number or a name",
        "a map" => "a mapping",
        "Quantity" => "a quantity such as 500m or 2Gi",
        // The name of a type.
        name if name.starts_with("struct ") || name.starts_with(|c: char| c.is_ascii_uppercase()) => "a mapping",
        other => other,
    }
}

fn at<'a>(raw: &'a Value, path: &Path) -> Option<&'a Value> {
    path.iter().try_fold(raw, |value, segment| match segment {
        Segment::Seq { index } => value.get(index),
        Segment::Map { key } => value.get(key),
        Segment::Enum { .. } | Segment::Unknown => Some(value),
    })
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::{ResourceRequirements, Toleration};
    use serde_json::json;

    use super::*;

    #[test]
    fn every_field_counts_and_faults_are_plain() {
        for (raw, want) in [
            (json!({"requests": {"cpu": "1"}}), Ok(())),
            (json!({"requests": null}), Ok(())),
            (json!({"reqests": {"cpu": "1"}}), Err("reqests: unknown field")),
            (json!({"claims": [{"name": "a", "nmae": "b"}]}), Err("claims[0].nmae: unknown field")),
            (
                json!({"requests": {"cpu": [2]}}),
                Err("requests.cpu: expected a quantity such as 500m or 2Gi, found a list"),
            ),
            (json!({"requests": {"cpu": 2}}), Ok(())),
            (json!({"requests": ["cpu"]}), Err("requests: expected a mapping, found a list")),
            (json!("cpu"), Err("expected a mapping, found \"cpu\"")),
        ] {
            assert_eq!(read::<ResourceRequirements>(&raw).map(drop), want.map_err(str::to_owned), "{raw}");
        }
        for (raw, want) in [
            (
                json!([{"key": "a", "tolerationSeconds": "9"}]),
                "[0].tolerationSeconds: expected a whole number, found \"9\"",
            ),
            (json!({"key": "a"}), "expected a list, found a mapping"),
        ] {
            assert_eq!(read::<Vec<Toleration>>(&raw).unwrap_err(), want, "{raw}");
        }
    }
}
