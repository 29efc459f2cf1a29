//! The short forms in which the values of Helm charts are written. IO: none.

use serde_json::{Map, Value};

use crate::reconcile::validate::SpecFault;

/// Charts write "not set" in these ways.
pub(super) fn is_empty(value: &Value) -> bool {
    value.is_null()
        || value == ""
        || value.as_array().is_some_and(Vec::is_empty)
        || value.as_object().is_some_and(Map::is_empty)
}

/// Whether a key means something else than the field of its name, as in `env: prod`.
pub(super) fn is_foreign(key: &str, value: &Value) -> bool {
    key == "env" && value.is_string()
}

/// Whether the values below a key are text, also where they look like numbers.
pub(super) fn holds_text(key: &str) -> bool {
    ["env", "podAnnotations", "podLabels", "nodeSelector"].contains(&key)
}

/// A key's value as the spec has it. A message begins with its field.
pub(super) fn in_full(key: &str, value: Value) -> Result<Value, SpecFault> {
    match (key, value) {
        ("schedule", cron @ Value::String(_)) => Ok(Value::from_iter([("cron", cron)])),
        ("resources", Value::Number(number)) => Ok(number.to_string().into()),
        ("resources", Value::Object(inner)) => {
            inner.into_iter().map(|(name, value)| Ok((name, in_full(key, value)?))).collect()
        }
        ("podAnnotations" | "podLabels" | "nodeSelector", Value::Object(inner)) => {
            inner.into_iter().map(|(name, value)| Ok((name.clone(), text(&format!("{key}.{name}"), value)?))).collect()
        }
        ("env", Value::Object(inner)) => inner.into_iter().map(|(name, value)| named(&name, value)).collect(),
        ("env", Value::Array(items)) => {
            items.into_iter().enumerate().map(|(index, item)| variable(&format!("env[{index}]"), item)).collect()
        }
        (_, value) => Ok(value),
    }
}

/// A variable from `NAME: value` or `NAME: {valueFrom: …}`.
fn named(name: &str, value: Value) -> Result<Value, SpecFault> {
    let (field, mut fields) = (format!("env.{name}"), Map::from_iter([("name".to_owned(), name.into())]));
    match value {
        Value::Object(rest) if !rest.contains_key("name") => fields.extend(rest),
        value => drop(fields.insert("value".to_owned(), text(&field, value)?)),
    }
    variable(&field, fields.into())
}

fn variable(field: &str, mut variable: Value) -> Result<Value, SpecFault> {
    // A later message would quote these.
    if variable["name"].as_str().is_none_or(|name| name.contains('=')) {
        return Err(SpecFault::at(field, "expected {name: NAME, value: VALUE}, or NAME: VALUE instead of a list"));
    }
    if variable["valueFrom"].is_string() {
        return Err(SpecFault::at(
            &format!("{field}.valueFrom"),
            "expected a mapping such as {secretKeyRef: {name: NAME, key: KEY}}",
        ));
    }
    if let Some(value) = variable.get_mut("value").filter(|value| !value.is_null()) {
        *value = text(&format!("{field}.value"), value.take())?;
    }
    Ok(variable)
}

/// The message never quotes the value, which may be a secret.
fn text(field: &str, value: Value) -> Result<Value, SpecFault> {
    match value {
        Value::String(_) => Ok(value),
        Value::Number(_) | Value::Bool(_) => Ok(value.to_string().into()),
        Value::Null => Err(SpecFault::at(field, "expected a value; write \"\" for an empty one")),
        Value::Array(_) | Value::Object(_) => Err(SpecFault::at(field, "expected a single value")),
    }
}

#[cfg(test)]
mod tests {
    use bko_base::document::parse_value;

    use super::*;

    #[test]
    fn short_forms_are_spelt_out() {
        let full = |key, text| in_full(key, parse_value(text).unwrap()).map_err(|fault| fault.message);
        for (key, short, long) in [
            ("env", "{A: 1, B: true, C: c}", "[{name: A, value: '1'}, {name: B, value: 'true'}, {name: C, value: c}]"),
            ("env", "{A: {valueFrom: {fieldRef: {}}}}", "[{name: A, valueFrom: {fieldRef: {}}}]"),
            ("env", "[{name: A, value: -1}, {name: B}]", "[{name: A, value: '-1'}, {name: B}]"),
            ("podAnnotations", "{a/port: 9090, cpu: false}", "{a/port: '9090', cpu: 'false'}"),
        ] {
            assert_eq!(full(key, short), parse_value(long));
        }
        for short in ["[A=secret]", "[{name: A=secret}]", "[{name: A, valueFrom: secret}]"] {
            assert!(!full("env", short).unwrap_err().replace("secretKeyRef", "").contains("secret"), "{short}");
        }
        assert!(full("nodeSelector", "{a: null}").unwrap_err().starts_with("nodeSelector.a: expected a value"));
    }
}
