//! Reads the manifests of a package that anybody may have made. Pure.

use std::borrow::Cow;

use bko_base::fault::Fault;
use bko_base::{document, printable, text, yaml};
use serde_json::Value;

use super::{Connector, DataSet, Files, Migration, ROOT, Report, Transform, kind_at};

/// The largest manifest file, in bytes.
pub const MAX_FILE: usize = 1 << 20;
/// The most memory for all manifests. YAML aliases make small files large, and the parser limits only each file.
const MAX_WEIGHT: usize = 16 << 20;
/// The most data sets, and the most inputs and outputs. Each of one is compared with each of the other.
const MAX_DATASETS: usize = 2000;

/// The manifests of a package.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Contents {
    /// From `dk.yaml`.
    pub transform: Transform,
    /// From `dataset/`.
    pub datasets: Vec<DataSet>,
    /// From `connector/`.
    pub connectors: Vec<Connector>,
    /// From `migrations/`, in the order of execution.
    pub migrations: Vec<Migration>,
}

impl Contents {
    /// Reads the manifests among files. Unknown fields pass.
    ///
    /// # Errors
    /// The first file that is malformed or too large.
    pub fn read(files: &Files) -> Result<Self, Fault> {
        let mut contents = Self { migrations: Migration::read(files, &mut Report::default()), ..Self::default() };
        let (mut total, mut transforms) = (0, 0);
        for (path, bytes) in files {
            let Some(kind) = kind_at(path).filter(|kind| *kind != "Store") else { continue };
            for value in values(path, bytes)? {
                total += weight(&value);
                if total > MAX_WEIGHT {
                    return Err(Fault::of(path, "the manifests take more than 16 MiB when parsed; split the package"));
                }
                transforms += usize::from(path == ROOT);
                contents.add(kind, value).map_err(|message| Fault::of(path, printable::line(&message, 300)))?;
            }
        }
        if transforms != 1 {
            return Err(Fault::of(ROOT, format!("expected one Transform, found {transforms}")));
        }
        let spec = &contents.transform.spec;
        if contents.datasets.len().max(spec.inputs.len() + spec.outputs.len()) > MAX_DATASETS {
            return Err(Fault::of(ROOT, format!("more than {MAX_DATASETS} data sets; split the package")));
        }
        Ok(contents)
    }

    /// Adds a document that must be of a kind.
    pub(super) fn add(&mut self, kind: &str, mut value: Value) -> Result<(), String> {
        if value["kind"] != kind {
            return Err(format!("kind: expected {kind}"));
        }
        normalize(&mut value);
        let added = match kind {
            "DataSet" => bko_base::json::from_value(&value).map(|dataset| self.datasets.push(dataset)),
            "Connector" => bko_base::json::from_value(&value).map(|connector| self.connectors.push(typed(connector))),
            _ => bko_base::json::from_value(&value).map(|transform| self.transform = transform),
        };
        added.map_err(|error| error.to_string())
    }
}

/// A connector that names no technology is called after it.
fn typed(mut connector: Connector) -> Connector {
    if connector.spec.r#type.is_empty() {
        connector.spec.r#type = connector.spec.provider.clone().unwrap_or_else(|| connector.metadata.name.clone());
    }
    connector
}

/// The text of a manifest file.
pub(super) fn decode<'a>(path: &str, bytes: &'a [u8]) -> Result<Cow<'a, str>, Fault> {
    if bytes.len() > MAX_FILE {
        return Err(Fault::of(path, "a manifest file may have 1 MiB at most; split it"));
    }
    text::decode(bytes).map_err(|error| Fault::at(path, error.line, error.to_string()))
}

/// The documents of a file that are not empty.
pub(super) fn values(path: &str, bytes: &[u8]) -> Result<Vec<Value>, Fault> {
    let text = decode(path, bytes)?;
    let documents = yaml::documents::<Value>(&text).into_iter();
    documents.filter(|value| !matches!(value, Ok(Value::Null))).collect::<Result<_, _>>().map_err(|error| {
        let fault = document::syntax_fault(path, 0, &text, &error);
        Fault { message: printable::line(&fault.message, 300), ..fault }
    })
}

/// Drops empty fields, and turns `port: 5432` and `cpu: 0.5` into the strings that the types want.
pub(super) fn normalize(document: &mut Value) {
    drop_nulls(document);
    for pointer in ["/spec/connection", "/spec/resources"] {
        fields(document, pointer).for_each(quote);
    }
    fields(document, "/spec/connectionSchema").filter_map(|field| field.get_mut("default")).for_each(quote);
}

fn fields<'a>(document: &'a mut Value, pointer: &str) -> impl Iterator<Item = &'a mut Value> + use<'a> {
    document.pointer_mut(pointer).and_then(Value::as_object_mut).into_iter().flatten().map(|(_, value)| value)
}

fn quote(value: &mut Value) {
    if value.is_number() || value.is_boolean() {
        *value = value.to_string().into();
    }
}

fn drop_nulls(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, value| !value.is_null());
            fields.values_mut().for_each(drop_nulls);
        }
        Value::Array(items) => items.iter_mut().for_each(drop_nulls),
        _ => {}
    }
}

/// Roughly the bytes that a value takes in memory.
fn weight(value: &Value) -> usize {
    64 + match value {
        Value::String(text) => text.len(),
        Value::Array(items) => items.iter().map(weight).sum(),
        Value::Object(fields) => fields.iter().map(|(key, value)| key.len() + weight(value)).sum(),
        _ => 0,
    }
}
