//! Custom resources against the schema of a definition that comes with the
//! bundle: until the API server serves the kind, nobody else can check them.
//! Pure. Types, required and unknown fields, enumerations, bounds and lengths;
//! patterns and CEL rules are left to the API server.

use bko_base::document::kind_of;
use bko_base::object::Object;
use bko_base::value::did_you_mean;
use serde_json::{Map, Value};

use super::{Check, Finding};
use crate::manifest::Rendered;

/// Findings about every custom resource whose definition is in the bundle. Nothing when there is
/// none.
pub fn custom_resources(rendered: &Rendered) -> Vec<Finding> {
    let definitions: Vec<&Value> =
        rendered.objects.iter().filter(|o| o.id.kind == "CustomResourceDefinition").map(|o| &*o.body).collect();
    rendered.objects.iter().filter_map(|object| one(object, &definitions)).collect()
}

fn one(object: &Object, definitions: &[&Value]) -> Option<Finding> {
    let id = &object.id;
    let definition = definitions
        .iter()
        .find(|body| body["spec"]["group"] == id.group.as_str() && body["spec"]["names"]["kind"] == id.kind.as_str())?;
    let versions = definition["spec"]["versions"].as_array()?;
    let Some(version) = versions.iter().find(|v| v["name"] == id.version.as_str() && v["served"] == true) else {
        let message = format!("{id}: its definition serves no version \"{}\"", id.version);
        return Some(Check::CUSTOM_RESOURCES.fail(message, format!("correct apiVersion in {}", object.source)));
    };
    let mut faults = Vec::new();
    validate(&mut faults, "", &object.body, &version["schema"]["openAPIV3Schema"], true);
    Some(match faults.is_empty() {
        true => Check::CUSTOM_RESOURCES.ok(format!("{id} fits its schema")),
        false => Check::CUSTOM_RESOURCES.fail(
            format!("{id} does not fit the schema of its definition: {}", faults.join("; ")),
            format!("correct {}, or the value that it comes from", object.source),
        ),
    })
}

/// Every fault of a value, each with its path.
pub(crate) fn validate(faults: &mut Vec<String>, path: &str, value: &Value, schema: &Value, root: bool) {
    let Some(schema) = schema.as_object() else { return };
    let is = |name: &str| schema.get(name) == Some(&Value::Bool(true));
    if value.is_null() && is("nullable") {
        return;
    }
    let shown = if path.is_empty() { "." } else { path };
    if is("x-kubernetes-int-or-string") {
        if !value.is_i64() && !value.is_string() {
            faults.push(format!("{shown}: expected a number or a string, found {}", kind_of(value)));
        }
        return;
    }
    if let Some(wanted) = schema.get("type").and_then(Value::as_str)
        && !fits(value, wanted)
    {
        faults.push(format!("{shown}: expected {wanted}, found {}", kind_of(value)));
        return;
    }
    if let Some(choices) = schema.get("enum").and_then(Value::as_array)
        && !choices.contains(value)
    {
        faults.push(format!("{shown}: expected one of {}, found {value}", Value::from(choices.clone())));
    }
    bounds(faults, shown, value, schema);
    match value {
        Value::Object(map) => object(faults, path, map, schema, root),
        Value::Array(list) => {
            let items = schema.get("items").unwrap_or(&Value::Null);
            list.iter()
                .enumerate()
                .for_each(|(at, item)| validate(faults, &format!("{path}[{at}]"), item, items, false));
        }
        _ => {}
    }
}

fn object(faults: &mut Vec<String>, path: &str, map: &Map<String, Value>, schema: &Map<String, Value>, root: bool) {
    for required in schema.get("required").and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_str) {
        if !map.contains_key(required) {
            faults.push(format!("{path}.{required}: is missing"));
        }
    }
    let open = schema.get("x-kubernetes-preserve-unknown-fields") == Some(&Value::Bool(true));
    for (name, value) in map {
        // Of these the API server itself has the schema.
        if root && matches!(name.as_str(), "apiVersion" | "kind" | "metadata") {
            continue;
        }
        let path = format!("{path}.{name}");
        let known = schema.get("properties").and_then(|properties| properties.get(name));
        match (known, schema.get("additionalProperties")) {
            (Some(known), _) => validate(faults, &path, value, known, false),
            (None, Some(Value::Bool(true))) => {}
            (None, Some(additional @ Value::Object(_))) => validate(faults, &path, value, additional, false),
            (None, _) if open => {}
            (None, _) => {
                let declared = schema.get("properties").and_then(Value::as_object).into_iter().flat_map(Map::keys);
                let advice = did_you_mean(name, Vec::from_iter(declared.map(String::as_str)).into_iter());
                faults.push(format!("{path}: field not declared in schema{advice}"));
            }
        }
    }
}

fn bounds(faults: &mut Vec<String>, path: &str, value: &Value, schema: &Map<String, Value>) {
    let size = match value {
        Value::Number(number) => number.as_f64().map(|size| (size, "minimum", "maximum")),
        Value::String(text) => Some((length(text.chars().count()), "minLength", "maxLength")),
        Value::Array(list) => Some((length(list.len()), "minItems", "maxItems")),
        _ => None,
    };
    let Some((size, least, most)) = size else { return };
    let bound = |name: &str| schema.get(name).and_then(Value::as_f64);
    if bound(least).is_some_and(|least| size < least) || bound(most).is_some_and(|most| size > most) {
        let wanted = |name: &str| bound(name).map(|bound| format!("{name} {bound}"));
        let wanted: Vec<String> = [least, most].into_iter().filter_map(wanted).collect();
        faults.push(format!("{path}: expected {}, found {value}", wanted.join(" and ")));
    }
}

fn length(count: usize) -> f64 {
    u32::try_from(count).map_or(f64::MAX, f64::from)
}

fn fits(value: &Value, wanted: &str) -> bool {
    match wanted {
        "object" => value.is_object(),
        "array" => value.is_array(),
        "string" => value.is_string(),
        "boolean" => value.is_boolean(),
        "integer" => value.is_i64() || value.is_u64(),
        "number" => value.is_number(),
        _ => true,
    }
}
