//! A Store or DataSet as the API server judges it. Lint and the GitOps tree share this reader. Pure.

use std::sync::LazyLock;

use bko_base::dns;
use schemars::json_schema;
use serde_json::Value;

use super::document::Document;
use super::{contents, schema, workload};
use crate::api::{bounds, label};
use crate::label_syntax::{KEY, VALUE, is_annotation_key, is_key, is_value};

pub(super) const RESPELT: &str = "YAML reads this value as a number, which changes its spelling; put it in quotes";

static STORE: LazyLock<Value> = LazyLock::new(|| in_cluster("Store"));
static DATA_SET: LazyLock<Value> = LazyLock::new(|| in_cluster("DataSet"));

/// The schema of a package's file, with the metadata of Kubernetes and without what only packages have.
fn in_cluster(kind: &str) -> Value {
    let mut schema = schema::of_kind(kind);
    if let Some(fields) = schema["properties"]["spec"]["properties"].as_object_mut() {
        fields.shift_remove("dev");
    }
    let text = json_schema!({"type": "string"}).to_value();
    let metadata = json_schema!({
        "type": "object",
        "required": ["name"],
        "additionalProperties": false,
        "properties": {
            "name": text,
            "generateName": text,
            "namespace": text,
            "labels": {"type": "object", "additionalProperties": text},
            "annotations": {"type": "object", "additionalProperties": text},
            "finalizers": {"type": "array", "items": text},
            "ownerReferences": {"type": "array", "items": {"type": "object"}},
        },
    });
    schema["properties"]["metadata"] = metadata.to_value();
    schema
}

/// Checks an object of a cell, and leaves it as the API server takes it.
///
/// `spelt` is the same with its numbers as they are written. `within` is empty, or the way to the object with a dot at its end.
pub(crate) fn check(kind: &str, object: &mut Value, spelt: &Value, within: &str, document: &Document) {
    let fault = |field: &str, message: &str| document.fault(&format!("{within}{field}"), message);
    if !object["metadata"]["version"].is_null() {
        fault("metadata.version", &format!("only a package has this field; use the label {}", label::VERSION));
    }
    respelt(object, spelt).for_each(|field| fault(&field, RESPELT));
    conform(object, if kind == "Store" { &STORE } else { &DATA_SET }, within, document);
    check_metadata(&object["metadata"], &|field, message| fault(&format!("metadata.{field}"), message));
    for (field, message) in spec_faults(kind, object) {
        fault(&field, &message);
    }
}

fn check_metadata(metadata: &Value, fault: &dyn Fn(&str, &str)) {
    if !metadata["name"].as_str().is_some_and(dns::is_name) {
        fault("name", workload::NAME);
    }
    let prefix = metadata["generateName"].as_str().unwrap_or_default();
    if !prefix.is_empty() && !dns::is_name(prefix.trim_end_matches('-')) {
        fault("generateName", "has no effect when name is set; remove it");
    }
    let entries = |list: &str| metadata[list].as_object().into_iter().flatten();
    for (key, value) in entries("labels") {
        if !is_key(key) {
            fault(&format!("labels.{key}"), KEY);
        } else if !is_value(value.as_str().unwrap_or_default()) {
            fault(&format!("labels.{key}"), VALUE);
        }
    }
    for (key, _) in entries("annotations").filter(|(key, _)| !is_annotation_key(key)) {
        fault(&format!("annotations.{key}"), KEY);
    }
    let size = |(key, value): (&String, &Value)| key.len() + value.as_str().map_or(0, str::len);
    if entries("annotations").map(size).sum::<usize>() > 256 << 10 {
        fault("annotations", "may have 256 KiB at most");
    }
    let finalizers: Vec<_> =
        metadata["finalizers"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
    if let Some(index) = finalizers.iter().position(|name| !is_key(name)) {
        fault(&format!("finalizers[{index}]"), KEY);
    } else if finalizers.contains(&"orphan") && finalizers.contains(&"foregroundDeletion") {
        fault("finalizers", "expected orphan or foregroundDeletion, not both");
    }
}

/// Gives a manifest the types of its schema, and reports what does not fit.
pub(super) fn conform(value: &mut Value, schema: &Value, within: &str, document: &Document) {
    contents::normalize(value);
    schema::conform(value, schema, within.trim_end_matches('.'), document);
}

/// The fields of a connection whose numbers are printed otherwise than they are written, as `1.10` and `0x1F` are.
pub(super) fn respelt(object: &Value, spelt: &Value) -> impl Iterator<Item = String> {
    let differs = move |(key, setting): &(&String, &Value)| {
        let printed = setting.to_string();
        // Behind a tag, the spelling is not known.
        setting.is_number() && spelt["spec"]["connection"][key].as_str().map_or(setting.is_f64(), |it| it != printed)
    };
    let settings = object["spec"]["connection"].as_object().into_iter().flatten();
    settings.filter(differs).map(|(key, _)| format!("spec.connection.{key}"))
}

/// What the definition of the kind refuses beyond types, by field.
pub(super) fn spec_faults(kind: &str, object: &Value) -> Vec<(String, String)> {
    let (spec, mut faults) = (&object["spec"], bounds::faults(kind, &object["spec"]));
    let count = |value: &Value, fields: &[&str]| fields.iter().filter(|field| value.get(field).is_some()).count();
    let mut require = |holds: bool, field: &str, message: &str| {
        faults.extend((!holds).then(|| (field.to_owned(), message.to_owned())));
    };
    if kind == "DataSet" {
        let places = count(spec, &["table", "prefix", "topic"]);
        require(places == 1, "spec.table", "expected exactly one of table, prefix and topic");
        require(count(spec, &["schema", "schemaRef"]) < 2, "spec.schemaRef", "expected schema or schemaRef, not both");
    }
    for (index, source) in spec["migrations"]["envFrom"].as_array().into_iter().flatten().enumerate() {
        let (field, given) =
            (format!("spec.migrations.envFrom[{index}]"), count(source, &["secretRef", "configMapRef"]));
        require(given == 1, &field, "expected exactly one of secretRef and configMapRef");
    }
    faults
}
