//! Converts between typed values and JSON, so that each type's decoder is compiled once.
//!
//! In: bytes, a JSON value or a typed value. Out: one of the others. IO: none.
//!
//! `serde_json` compiles a type's whole decoder again for each source: text, bytes and values. The functions here turn
//! every source into text first, which is also what the typed Kubernetes client decodes.

use std::hint::black_box;

use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Serialize};
use serde_json::{Error, Value};

/// Decodes JSON from bytes.
///
/// # Errors
/// The bytes are not UTF-8, not JSON, or not a `T`. The message may quote them.
pub fn from_slice<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T, Error> {
    serde_json::from_str(as_text(bytes)?)
}

/// Decodes a JSON value. A missing field of an object, which indexing returns as null, decodes as an `Option`.
///
/// # Errors
/// The value is not a `T`. The message may quote it.
pub fn from_value<T: DeserializeOwned>(value: &Value) -> Result<T, Error> {
    serde_json::from_str(&value.to_string()).map_err(without_position)
}

/// Encodes a typed value.
///
/// # Panics
/// The value has a map whose keys cannot be JSON keys.
pub fn to_value<T: Serialize + ?Sized>(value: &T) -> Value {
    serde_json::json!(value)
}

/// Gives `target` the fields that `changes` names, and keeps all others. A null removes a field, and a list is replaced
/// as a whole. Unlike decoding and encoding a live object, this keeps the fields that our types do not know.
pub fn merge(target: &mut Value, changes: Value) {
    match (target, changes) {
        (Value::Object(target), Value::Object(fields)) => {
            for (name, field) in fields {
                if field.is_null() {
                    target.shift_remove(&name);
                } else {
                    merge(target.entry(name).or_insert(Value::Null), field);
                }
            }
        }
        (target, changes) => *target = changes,
    }
}

/// Makes the calling crate compile the decoder and the encoders of `T`.
///
/// Generic code is compiled in each crate that uses it, unless one of that crate's dependencies already has a copy. So
/// a crate names its large types here, in a public function that nothing calls, and all crates above it share the code.
pub fn instantiate<T: DeserializeOwned + Serialize>() {
    if let Ok(list) = serde_json::from_str::<Vec<T>>("[]") {
        black_box((to_value(&list), serde_json::to_vec(&list).ok()));
    }
}

/// Compiles the JSON code of the Kubernetes kinds that several crates use. See [`instantiate`].
pub fn instantiate_common_kinds() {
    use k8s_openapi::api::{apps, batch, coordination, core, discovery, networking};

    instantiate::<apps::v1::Deployment>();
    instantiate::<apps::v1::StatefulSet>();
    instantiate::<batch::v1::CronJob>();
    instantiate::<batch::v1::Job>();
    instantiate::<coordination::v1::Lease>();
    instantiate::<core::v1::ConfigMap>();
    instantiate::<core::v1::Event>();
    instantiate::<core::v1::Namespace>();
    instantiate::<core::v1::Node>();
    instantiate::<core::v1::Pod>();
    instantiate::<core::v1::Secret>();
    instantiate::<core::v1::Service>();
    instantiate::<discovery::v1::EndpointSlice>();
    instantiate::<networking::v1::Ingress>();
    instantiate::<networking::v1::NetworkPolicy>();
    instantiate::<kube_core::DynamicObject>();
}

fn as_text(bytes: &[u8]) -> Result<&str, Error> {
    // The parser's own error has a line and a column.
    let explain = |error| serde_json::from_slice::<Value>(bytes).err().unwrap_or_else(|| Error::custom(error));
    std::str::from_utf8(bytes).map_err(explain)
}

/// Removes the line and column from an error, because they refer to text that nobody has seen.
fn without_position(error: Error) -> Error {
    let message = error.to_string();
    let position = format!(" at line {} column {}", error.line(), error.column());
    message.strip_suffix(&position).map_or(error, Error::custom)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_error_has_a_position_only_if_the_source_has_one() {
        let of_value = from_value::<Vec<u8>>(&json!([1, "a"])).unwrap_err();
        assert_eq!(of_value.to_string(), "invalid type: string \"a\", expected u8");
        let of_bytes = from_slice::<Vec<String>>(b"[\n\"\xff\"]").unwrap_err();
        assert_eq!(of_bytes.line(), 2);
    }

    #[test]
    fn merging_keeps_unknown_fields_replaces_lists_and_removes_nulls() {
        let mut live = json!({"spec": {"unknown": 1, "list": [1, 2], "old": true}});
        merge(&mut live, json!({"spec": {"list": [3], "old": null}}));
        assert_eq!(live, json!({"spec": {"unknown": 1, "list": [3]}}));
    }
}
