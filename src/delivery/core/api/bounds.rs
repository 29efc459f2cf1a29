//! Holds a spec against the sizes, ranges and patterns of its kind's definition, as the API server does. Pure.

use std::sync::LazyLock;

use bko_base::value::syntax::is_digest;
use serde_json::Value;

use super::{DURATION, definitions};

static DEFINITIONS: LazyLock<Vec<Value>> = LazyLock::new(definitions::installed);

/// The schema of the spec of a kind.
pub(crate) fn schema(kind: &str) -> &'static Value {
    let definition = DEFINITIONS.iter().find(|definition| definition["spec"]["names"]["kind"] == kind);
    &definition.unwrap_or(&Value::Null)["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]
}

/// Whether the cluster has a kind in our group.
pub(crate) fn is_kind(kind: &str) -> bool {
    !schema(kind).is_null()
}

/// Each field that is out of bounds, with what is wanted of it.
pub(crate) fn faults(kind: &str, spec: &Value) -> Vec<(String, String)> {
    let mut faults = Vec::new();
    within("spec", spec, schema(kind), &mut faults);
    faults
}

fn within(path: &str, value: &Value, schema: &Value, faults: &mut Vec<(String, String)>) {
    let (size, least, most) = match value {
        Value::Object(fields) => {
            for (name, field) in fields {
                let schema = schema["properties"].get(name).unwrap_or(&schema["additionalProperties"]);
                within(&format!("{path}.{name}"), field, schema, faults);
            }
            (fields.len() as f64, "minProperties", "maxProperties")
        }
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                within(&format!("{path}[{index}]"), item, &schema["items"], faults);
            }
            (items.len() as f64, "minItems", "maxItems")
        }
        Value::String(text) => {
            let wanted = schema["pattern"].as_str().and_then(|pattern| wanted(pattern, text));
            faults.extend(wanted.map(|wanted| (path.to_owned(), format!("expected {wanted}"))));
            (text.chars().count() as f64, "minLength", "maxLength")
        }
        Value::Number(number) => (number.as_f64().unwrap_or_default(), "minimum", "maximum"),
        Value::Null | Value::Bool(_) => return,
    };
    let under = schema[least].as_f64().filter(|limit| size < *limit).map(|limit| format!("{least} is {limit}"));
    let over = schema[most].as_f64().filter(|limit| size > *limit).map(|limit| format!("{most} is {limit}"));
    faults.extend(under.or(over).map(|message| (path.to_owned(), message)));
}

/// What a text should be, if it does not match a pattern of ours.
fn wanted(pattern: &str, text: &str) -> Option<&'static str> {
    let (matches, wanted) = match pattern {
        DURATION => (is_duration(text), "the units h, m, s or ms, as in 1h30m"),
        "^HTTPS?$" => (["HTTP", "HTTPS"].contains(&text), "HTTP or HTTPS"),
        "^(sha256:[0-9a-f]{64})?$" => (text.is_empty() || is_digest(text), "sha256: and 64 hex digits"),
        _ => return None,
    };
    (!matches).then_some(wanted)
}

fn is_duration(text: &str) -> bool {
    let is_digits = |digits: &str| !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
    let text = text.replace("ms", "s");
    let Some(parts) = text.strip_suffix(['s', 'm', 'h']) else { return false };
    parts.split(['s', 'm', 'h']).all(|number| number.splitn(2, '.').all(is_digits))
}
