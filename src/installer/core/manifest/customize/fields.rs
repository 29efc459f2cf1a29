//! Strict reading of the fields of a profile's entry. A field that is null counts as absent.

use bko_base::document::kind_of;
use bko_base::value::{Format, Rule, did_you_mean};
use serde_json::{Map, Value};

/// The value as a mapping that has only known keys.
pub(super) fn mapping<'a>(value: &'a Value, known: &[&str]) -> Result<&'a Map<String, Value>, String> {
    let map = value.as_object().ok_or_else(|| format!("expected a mapping, found {}", kind_of(value)))?;
    let Some(unknown) = map.keys().find(|key| !known.contains(&key.as_str())) else { return Ok(map) };
    let mut advice = did_you_mean(unknown, known.iter().copied());
    if advice.is_empty() {
        advice = format!("; expected one of {}", known.join(", "));
    }
    Err(format!("unknown key {unknown:?}{advice}"))
}

pub(super) fn given<'a>(map: &'a Map<String, Value>, key: &str) -> Option<&'a Value> {
    map.get(key).filter(|value| !value.is_null())
}

pub(super) fn list<'a>(map: &'a Map<String, Value>, key: &str) -> Result<&'a [Value], String> {
    match given(map, key) {
        None => Ok(&[]),
        Some(Value::Array(items)) => Ok(items.as_slice()),
        Some(other) => Err(format!("{key}: expected a list, found {}", kind_of(other))),
    }
}

/// A string, which is empty if the field is absent.
pub(super) fn text<'a>(map: &'a Map<String, Value>, key: &str) -> Result<&'a str, String> {
    match given(map, key) {
        None => Ok(""),
        Some(Value::String(text)) => Ok(text.as_str()),
        Some(other) => Err(format!("{key}: expected a string, found {}", kind_of(other))),
    }
}

pub(super) fn flag(map: &Map<String, Value>, key: &str) -> Result<bool, String> {
    match given(map, key) {
        None => Ok(false),
        Some(Value::Bool(flag)) => Ok(*flag),
        Some(other) => Err(format!("{key}: expected true or false, found {}", kind_of(other))),
    }
}

/// The value as valid labels or annotations. `format` is `labels` or `annotations`.
pub(super) fn metadata_map<'a>(value: &'a Value, format: &str) -> Result<&'a Map<String, Value>, String> {
    let map = value.as_object().ok_or_else(|| format!("expected a mapping, found {}", kind_of(value)))?;
    // A number is not converted, because YAML has already read 1.10 as 1.1.
    if let Some((key, other)) = map.iter().find(|(_, value)| !value.is_string()) {
        return Err(format!("{key:?}: expected a string in quotes, found {}", kind_of(other)));
    }
    match Format::BUILT_IN.iter().find(|known| known.name == format).map(|known| known.rule) {
        Some(Rule::Map(check)) => check(map).map(|()| map),
        _ => Err(format!("unknown format {format:?}")),
    }
}
