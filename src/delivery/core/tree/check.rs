//! What the API server or the controller would refuse in a rendered object. IO: none.
//!
//! It is refused before the commit, because one bad object stops Flux for a whole cell.

use std::sync::LazyLock;

use kube_core::CustomResourceExt;
use serde_json::{Map, Value};

use crate::api::PackageDeployment;
use crate::manifest::cron;
use crate::reconcile::validate;

static SPEC: LazyLock<Value> = LazyLock::new(|| {
    let definition = serde_json::to_value(PackageDeployment::crd()).unwrap_or_default();
    definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"].clone()
});

/// The names of the fields of the spec.
pub(super) fn fields() -> impl Iterator<Item = &'static str> + Clone {
    SPEC["properties"].as_object().into_iter().flat_map(Map::keys).map(String::as_str)
}

/// Each message begins with its field.
pub(super) fn faults(raw: &Value) -> Vec<String> {
    let object: PackageDeployment = match serde_json::from_value(raw.clone()) {
        Ok(object) => object,
        Err(error) => return vec![error.to_string()],
    };
    let mut faults = validate::faults(&object);
    if let Some(schedule) = &object.spec.schedule {
        let fault = schedule.cron.as_deref().and_then(|text| cron::check(text).err());
        faults.extend(fault.map(|fault| format!("spec.schedule: {fault}")));
        if object.spec.package.name.len() > 52 {
            faults.push("spec.schedule: needs a package name of at most 52 characters".to_owned());
        }
    }
    if faults.is_empty() {
        within_schema("spec", &raw["spec"], &SPEC, &mut faults);
    }
    faults
}

fn within_schema(path: &str, value: &Value, schema: &Value, faults: &mut Vec<String>) {
    let (size, least, most) = match value {
        Value::Object(fields) => {
            for (name, field) in fields {
                within_schema(&format!("{path}.{name}"), field, &schema["properties"][name], faults);
            }
            return;
        }
        Value::Array(items) => {
            items.iter().for_each(|item| within_schema(path, item, &schema["items"], faults));
            (items.len() as f64, "minItems", "maxItems")
        }
        Value::String(text) => {
            faults.extend(wanted(path, text).map(|wanted| format!("{path}: want {wanted}")));
            (text.len() as f64, "minLength", "maxLength")
        }
        Value::Number(number) => (number.as_f64().unwrap_or_default(), "minimum", "maximum"),
        Value::Null | Value::Bool(_) => return,
    };
    faults.extend(
        schema[least].as_f64().filter(|limit| size < *limit).map(|limit| format!("{path}: {least} is {limit}")),
    );
    faults
        .extend(schema[most].as_f64().filter(|limit| size > *limit).map(|limit| format!("{path}: {most} is {limit}")));
}

/// What a text should be, if it does not match the schema's pattern.
fn wanted(path: &str, text: &str) -> Option<&'static str> {
    let is_hash = |hex: &str| hex.len() == 64 && hex.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    let mut units = text.split(|c: char| c.is_ascii_digit() || c == '.');
    let (matches, wanted) = match path.rsplit('.').next()? {
        "digest" => (text.strip_prefix("sha256:").is_some_and(is_hash), "sha256: and 64 hex digits"),
        "timeout" => (units.all(|unit| ["", "ms", "s", "m", "h"].contains(&unit)), "the units h, m, s or ms"),
        "scheme" => (["HTTP", "HTTPS"].contains(&text), "HTTP or HTTPS"),
        "cpu" | "memory" => (!text.is_empty() && !text.starts_with('-'), "a quantity such as 250m or 512Mi"),
        _ => return None,
    };
    (!matches).then_some(wanted)
}
