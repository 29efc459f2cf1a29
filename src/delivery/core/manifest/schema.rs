//! The JSON Schema of manifests, and the check against it. Editors and lint thus agree. Pure.

use bko_base::document::kind_of;
use bko_base::value::did_you_mean;
use schemars::generate::SchemaSettings;
use schemars::transform::RecursiveTransform;
use schemars::{Schema, json_schema};
use serde_json::{Map, Value};

use super::document::Document;
use super::{Connector, DataSet, Store, Transform};
use crate::api::API_VERSION;

/// The JSON Schema (draft 7) of every kind of manifest.
pub fn schema() -> Value {
    let kinds = ["Transform", "DataSet", "Connector", "Store"].map(of_kind);
    json_schema!({"$schema": "http://json-schema.org/draft-07/schema#", "title": "Package manifest", "oneOf": kinds})
        .to_value()
}

pub(super) fn of_kind(kind: &str) -> Value {
    let mut settings = SchemaSettings::draft07().with_transform(RecursiveTransform(close));
    (settings.inline_subschemas, settings.meta_schema) = (true, None);
    let generator = settings.into_generator();
    let mut schema = match kind {
        "DataSet" => generator.into_root_schema_for::<DataSet>(),
        "Connector" => generator.into_root_schema_for::<Connector>(),
        "Store" => generator.into_root_schema_for::<Store>(),
        _ => generator.into_root_schema_for::<Transform>(),
    }
    .to_value();
    schema["title"] = kind.into();
    schema["properties"]["kind"]["const"] = kind.into();
    schema["properties"]["apiVersion"]["const"] = API_VERSION.into();
    for pointer in ["connection/additionalProperties", "connectionSchema/additionalProperties/properties/default"] {
        if let Some(setting) = schema.pointer_mut(&format!("/properties/spec/properties/{pointer}")) {
            setting["type"] = vec!["string", "number", "boolean"].into();
        }
    }
    if kind == "DataSet" {
        let dev =
            json_schema!({"description": "Sample data for DataKit's `dk dev`. It has no effect.", "type": "object"});
        schema["properties"]["spec"]["properties"]["dev"] = dev.to_value();
    }
    schema
}

/// Forbids unknown fields, and says in standard words what Kubernetes says by an extension.
fn close(schema: &mut Schema) {
    if schema.get("properties").is_some() {
        schema.insert("additionalProperties".to_owned(), false.into());
    }
    if schema.remove("x-kubernetes-int-or-string").is_some() {
        schema.insert("type".to_owned(), vec!["string", "number"].into());
    }
}

/// Reports all that does not fit a schema, and puts placeholders there, so that the other rules can still run.
pub(super) fn conform(value: &mut Value, schema: &Value, at: &str, document: &Document) {
    let schema = without_null(schema);
    if let Some(message) = mismatch(value, schema) {
        document.fault(at, &message);
        *value = placeholder(schema);
    }
    match value {
        Value::Object(fields) => conform_fields(fields, schema, at, document),
        Value::Array(items) => {
            for (index, item) in items.iter_mut().enumerate() {
                conform(item, &schema["items"], &format!("{at}[{index}]"), document);
            }
        }
        _ => {}
    }
}

fn conform_fields(fields: &mut Map<String, Value>, schema: &Value, at: &str, document: &Document) {
    let below = |name: &str| if at.is_empty() { name.to_owned() } else { format!("{at}.{name}") };
    let known: Vec<&str> =
        schema["properties"].as_object().into_iter().flat_map(Map::keys).map(String::as_str).collect();
    let absent: Vec<&str> = known.iter().copied().filter(|name| !fields.contains_key(*name)).collect();
    for (name, value) in fields.iter_mut() {
        match schema["properties"].get(name).unwrap_or(&schema["additionalProperties"]) {
            Value::Bool(false) => {
                let suggestion = did_you_mean(name, known.iter().copied());
                document.fault(&below(name), &format!("unknown field{suggestion}"));
                // A misspelt field is one fault, and not also a missing field.
                if let Some(meant) = absent.iter().find(|name| suggestion.contains(&format!("\"{name}\""))) {
                    document.excuse(&below(meant));
                }
            }
            field => conform(value, field, &below(name), document),
        }
    }
    for name in strings(&schema["required"]).into_iter().filter(|name| absent.contains(name)) {
        document.fault(&below(name), "the field is required");
        conform(fields.entry(name).or_insert(Value::Null), &schema["properties"][name], &below(name), document);
    }
}

/// The schema of `T` in that of `Option<T>`.
fn without_null(schema: &Value) -> &Value {
    schema["anyOf"].get(0).unwrap_or(schema)
}

fn strings(value: &Value) -> Vec<&str> {
    value.as_array().into_iter().flatten().chain([value]).filter_map(Value::as_str).collect()
}

fn choices(schema: &Value) -> Vec<&str> {
    let variants = schema["oneOf"].as_array().into_iter().flatten().chain([schema]);
    variants.flat_map(|variant| [strings(&variant["const"]), strings(&variant["enum"])].concat()).collect()
}

/// The message never quotes the value, which may be a secret.
fn mismatch(value: &Value, schema: &Value) -> Option<String> {
    let (choices, text) = (choices(schema), value.as_str().unwrap_or_default());
    if !choices.is_empty() && !choices.contains(&text) {
        let suggestion = if choices.len() > 1 { did_you_mean(text, choices.iter().copied()) } else { String::new() };
        return Some(format!("expected {}{suggestion}", choices.join(" or ")));
    }
    let (fits, wanted) = match *strings(&schema["type"]).first()? {
        "string" if value.is_number() || value.is_boolean() => (false, "a string in quotes"),
        "string" => (value.is_string(), "a string"),
        "integer" => (value.as_i64().is_some_and(|number| i32::try_from(number).is_ok()), "a 32-bit integer"),
        "boolean" => (value.is_boolean(), "true or false"),
        "array" => (value.is_array(), "a list"),
        "object" => (value.is_object(), "a mapping"),
        _ => return None,
    };
    (!fits).then(|| format!("expected {wanted}, found {}", kind_of(value)))
}

fn placeholder(schema: &Value) -> Value {
    match strings(&schema["type"]).first().copied() {
        Some("integer") => 1.into(),
        Some("boolean") => false.into(),
        Some("array") => Value::Array(Vec::new()),
        Some("object") => Value::Object(Map::new()),
        _ => choices(schema).first().copied().unwrap_or_default().into(),
    }
}
