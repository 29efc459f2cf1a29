//! Kubernetes' rules for labels, annotations and selectors. Pure.
//!
//! An export meets no API server, so what one would refuse is refused here.

use serde_json::{Map, Value};

use crate::dns;

const KEY: &str = "a key such as example.com/name, whose name has at most 63 of A-Z, a-z, 0-9 and inner -, _ and .";
const VALUE: &str = "a label's value: at most 63 of A-Z, a-z, 0-9 and inner -, _ and .";

/// Most bytes of all annotations of one object.
const ANNOTATION_BYTES: usize = 256 << 10;

/// A name, with a domain and a slash before it where it has one.
pub(super) fn is_key(text: &str) -> bool {
    let (has_domain, name) = text.split_once('/').map_or((true, text), |(domain, name)| (dns::is_name(domain), name));
    has_domain && !name.is_empty() && is_value(name)
}

fn is_value(text: &str) -> bool {
    const INNER: [char; 3] = ['-', '_', '.'];
    text.len() <= 63
        && text.chars().all(|c| c.is_ascii_alphanumeric() || INNER.contains(&c))
        && text.trim_matches(INNER) == text
}

pub(super) fn key(text: &str) -> Result<(), String> {
    if is_key(text) { Ok(()) } else { Err(format!("expected {KEY}, found {text:?}")) }
}

pub(super) fn value(text: &str) -> Result<(), String> {
    if is_value(text) { Ok(()) } else { Err(format!("expected {VALUE}, found {text:?}")) }
}

/// Labels, or a selector of nodes. What is no string is left to the check of types.
pub(super) fn labels(map: &Map<String, Value>) -> Result<(), String> {
    map.iter().try_for_each(|(name, item)| {
        key(name)?;
        value(item.as_str().unwrap_or_default()).map_err(|what| format!("{what} as \"{name}\""))
    })
}

/// Unlike a label's key, an annotation's may have capitals in its domain.
pub(super) fn annotations(map: &Map<String, Value>) -> Result<(), String> {
    if let Some(name) = map.keys().find(|name| !is_key(&name.to_ascii_lowercase())) {
        return key(name);
    }
    let bytes: usize = map.iter().map(|(name, item)| name.len() + item.as_str().map_or(0, str::len)).sum();
    if bytes > ANNOTATION_BYTES {
        return Err(format!("expected at most {ANNOTATION_BYTES} bytes of annotations, found {bytes}"));
    }
    Ok(())
}

/// The selector in a field of a mapping, if there is one.
pub(super) fn selector(parent: &Value, field: &str) -> Result<(), String> {
    let selector = &parent[field];
    selector["matchLabels"]
        .as_object()
        .map_or(Ok(()), labels)
        .map_err(|what| format!("{field}.matchLabels: {what}"))?;
    items(selector, "matchExpressions", |item| requirement(item, &["In", "NotIn", "Exists", "DoesNotExist"]))
        .map_err(|what| format!("{field}.{what}"))
}

/// One of `matchExpressions`.
pub(super) fn requirement(item: &Value, operators: &[&str]) -> Result<(), String> {
    key(text(item, "key")).map_err(|what| format!("key: {what}"))?;
    let operator = one_of(item, "operator", operators)?;
    let values: Vec<&str> = item["values"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
    let wanted = match (operator, values.as_slice()) {
        ("In" | "NotIn", []) => "at least one",
        ("Exists" | "DoesNotExist", [_, ..]) => "none",
        ("Gt" | "Lt", values) if !matches!(values, [one] if one.parse::<i64>().is_ok()) => "one whole number",
        _ => return values.into_iter().try_for_each(value).map_err(|what| format!("values: {what}")),
    };
    Err(format!("values: expected {wanted} with the operator {operator}"))
}

/// The text of a field; empty if there is none.
pub(super) fn text<'a>(parent: &'a Value, field: &str) -> &'a str {
    parent[field].as_str().unwrap_or_default()
}

/// The text of a field that is an enumeration. With `""` among the choices, it may be left out.
pub(super) fn one_of<'a>(parent: &'a Value, field: &str, choices: &[&str]) -> Result<&'a str, String> {
    let found = text(parent, field);
    if choices.contains(&found) {
        return Ok(found);
    }
    let named: Vec<&str> = choices.iter().copied().filter(|choice| !choice.is_empty()).collect();
    Err(format!("{field}: expected one of {}, found {found:?}", named.join(", ")))
}

/// Checks each item of the list in a field. `check` begins its fault with a field of the item.
pub(super) fn items(parent: &Value, field: &str, check: impl Fn(&Value) -> Result<(), String>) -> Result<(), String> {
    let mut list = parent[field].as_array().into_iter().flatten().enumerate();
    list.try_for_each(|(at, item)| check(item).map_err(|what| format!("{field}[{at}].{what}")))
}
