//! JSON merge patches (RFC 7386): an object is merged, `null` removes a key, and any other value replaces. Pure.

use std::collections::BTreeSet;

use serde_json::{Map, Value};

/// The patch that turns `from` into `to`.
pub(super) fn between(from: &Value, to: &Value) -> Value {
    let (Some(old), Some(new)) = (from.as_object(), to.as_object()) else { return to.clone() };
    let changed = BTreeSet::from_iter(old.keys().chain(new.keys())).into_iter().filter(|key| from[*key] != to[*key]);
    Value::Object(changed.map(|key| (key.clone(), between(&from[key], &to[key]))).collect())
}

pub(super) fn apply(target: &mut Value, patch: &Value) {
    let Some(changes) = patch.as_object() else { return target.clone_from(patch) };
    let mut fields = if let Value::Object(fields) = target.take() { fields } else { Map::new() };
    for (key, change) in changes {
        if change.is_null() {
            fields.remove(key);
        } else {
            apply(fields.entry(key.clone()).or_insert(Value::Null), change);
        }
    }
    *target = Value::Object(fields);
}

/// The values of `target` that the patch would replace or remove.
pub(super) fn touched(patch: &Value, target: &Value) -> Value {
    let Some(changes) = patch.as_object() else { return target.clone() };
    Value::Object(changes.iter().map(|(key, change)| (key.clone(), touched(change, &target[key]))).collect())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_patch_repeats_a_change_and_keeps_what_it_does_not_name() {
        let (from, to) = (json!({"a": {"b": 1, "c": 2}, "d": [1]}), json!({"a": {"b": 3}, "d": [1], "e": {}}));
        let patch = between(&from, &to);
        assert_eq!(patch, json!({"a": {"b": 3, "c": null}, "e": {}}));
        let mut later = json!({"a": {"b": 1, "c": 2, "f": 4}, "d": [2]});
        assert_eq!(touched(&patch, &later), touched(&patch, &from));
        apply(&mut later, &patch);
        assert_eq!(later, json!({"a": {"b": 3, "f": 4}, "d": [2], "e": {}}));
    }
}
