//! Recognises an update that would change nothing, because the API server would store the live object again.
//!
//! In: a live object and its replacement, as JSON. Out: whether they are equivalent. IO: none.
//!
//! The API server fills in defaults, drops empty lists and normalises quantities. Only the defaults of Services and of
//! simple pods are known here. An unknown default counts as a difference, which costs one needless update.

use bko_base::quantity::Quantity;
use serde_json::{Map, Value};

/// Whether the API server would turn `update` into `live`.
pub fn is_no_op(live: &Value, update: &Value) -> bool {
    match (live, update) {
        (Value::Object(live), Value::Object(update)) => {
            let mut omitted = live.iter().filter(|(name, _)| !update.contains_key(*name));
            omitted.all(|(name, value)| value.is_null() || is_default(name, value, live))
                && update.iter().all(|(name, value)| is_same_field(name, live.get(name), value))
        }
        (Value::Array(live), Value::Array(update)) => {
            live.len() == update.len() && live.iter().zip(update).all(|(live, update)| is_no_op(live, update))
        }
        _ => live == update,
    }
}

/// Whether an update leaves the field of this name as it is. `live` is `None` if the live object lacks the field.
fn is_same_field(name: &str, live: Option<&Value>, update: &Value) -> bool {
    let Some(live) = live else { return update.as_array().is_some_and(Vec::is_empty) };
    let amount = |value: &Value| Some(Quantity::parse(value.as_str()?)?.millis());
    let is_quantity = matches!(name, "cpu" | "memory" | "sizeLimit") && amount(live).is_some();
    if is_quantity { amount(live) == amount(update) } else { is_no_op(live, update) }
}

/// Whether a field of `parent` has the value that the API server gives it when it is omitted.
fn is_default(name: &str, value: &Value, parent: &Map<String, Value>) -> bool {
    match name {
        "terminationMessagePath" => *value == "/dev/termination-log",
        "successThreshold" => *value == 1,
        "defaultMode" => *value == 0o644,
        "targetPort" => parent.get("port") == Some(value),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_what_the_api_server_normalises_is_ignored() {
        for (live, update, expected) in [
            (json!([{"port": 1, "targetPort": 1}]), json!([{"port": 1}]), true),
            (json!([{"port": 1, "targetPort": 2}]), json!([{"port": 1}]), false),
            (json!([{"port": 1}, {"port": 2}]), json!([{"port": 1}]), false),
            (json!({"memory": "500M"}), json!({"memory": "500000000"}), true),
            (json!({"memory": "500M"}), json!({"memory": "500Mi"}), false),
            (json!({}), json!({"egress": []}), true),
            (json!({}), json!({"podSelector": {}}), false),
            (json!({"egress": [{}]}), json!({"egress": []}), false),
            (json!({"privileged": true}), json!({}), false),
        ] {
            assert_eq!(is_no_op(&live, &update), expected, "{live} and {update}");
        }
    }
}
