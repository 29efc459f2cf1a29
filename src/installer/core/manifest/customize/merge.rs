//! Strategic merge of a patch into an object, with the order of list items that Kustomize gives.

use bko_base::document::kind_of;
use bko_base::object::ObjectId;
use serde_json::{Map, Value};

use super::schema::{self, MergeKey};

/// The key of a directive within a patch.
pub(super) const DIRECTIVE: &str = "$patch";

/// Most items that a patch may merge into one list. Each is compared with every item of the list.
const MAX_MERGED_ITEMS: usize = 1000;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Directive {
    Merge,
    Replace,
    Delete,
}

/// The body of the object `id` with the patch merged into it.
pub(super) fn apply(id: &ObjectId, body: &Value, patch: &Value) -> Result<Value, String> {
    Ok(merge(id, "", body, patch)?.unwrap_or_default())
}

/// The new value at `path`, or `None` if the patch deletes it. `old` is null if there is none yet.
fn merge(id: &ObjectId, path: &str, old: &Value, patch: &Value) -> Result<Option<Value>, String> {
    let is_nested = |value: &Value| value.is_object() || value.is_array();
    match patch {
        Value::Null => Ok(None),
        Value::Object(fields) => match directive(path, patch)? {
            Directive::Delete => Ok(None),
            Directive::Replace => merge_mapping(id, path, &Value::Null, fields).map(Some),
            Directive::Merge if old.is_null() || old.is_object() => merge_mapping(id, path, old, fields).map(Some),
            Directive::Merge => Err(mismatch(path, old, patch)),
        },
        Value::Array(items) if old.is_null() || old.is_array() => merge_list(id, path, old, items),
        _ if is_nested(old) || is_nested(patch) => Err(mismatch(path, old, patch)),
        _ => Ok(Some(patch.clone())),
    }
}

fn mismatch(path: &str, old: &Value, patch: &Value) -> String {
    format!("{path} is {} in the object, but {} in the patch", kind_of(old), kind_of(patch))
}

fn directive(path: &str, patch: &Value) -> Result<Directive, String> {
    match patch.get(DIRECTIVE).map(Value::as_str) {
        None | Some(Some("merge")) => Ok(Directive::Merge),
        Some(Some("replace")) => Ok(Directive::Replace),
        Some(Some("delete")) => Ok(Directive::Delete),
        Some(_) => Err(format!("{path}/{DIRECTIVE}: expected delete, replace or merge")),
    }
}

fn merge_mapping(id: &ObjectId, path: &str, old: &Value, patch: &Map<String, Value>) -> Result<Value, String> {
    let mut merged = old.as_object().cloned().unwrap_or_default();
    for (key, change) in patch.iter().filter(|(key, _)| key.as_str() != DIRECTIVE) {
        match merge(id, &format!("{path}/{key}"), &old[key.as_str()], change)? {
            Some(value) => merged.insert(key.clone(), value),
            None => merged.shift_remove(key),
        };
    }
    Ok(Value::Object(merged))
}

fn merge_list(id: &ObjectId, path: &str, old: &Value, patch: &[Value]) -> Result<Option<Value>, String> {
    let mut old: &[Value] = old.as_array().map(Vec::as_slice).unwrap_or_default();
    let mut items = Vec::new();
    for item in patch {
        // An item that is only a directive stands for the whole list.
        if !item.as_object().is_some_and(|fields| fields.len() == 1 && fields.contains_key(DIRECTIVE)) {
            items.push(item);
            continue;
        }
        match directive(path, item)? {
            Directive::Delete => return Ok(None),
            Directive::Replace => old = &[],
            Directive::Merge if schema::merge_key(id, path).is_none() => return Err(not_merged(path)),
            Directive::Merge => {}
        }
    }
    let merged: Vec<Value> = match schema::merge_key(id, path) {
        Some(_) if items.len() > MAX_MERGED_ITEMS => {
            return Err(format!("{path}: the patch has more than the limit of {MAX_MERGED_ITEMS} items"));
        }
        Some(key) => merge_items(id, path, key, old, &items)?,
        None if items.iter().copied().any(has_directive) => return Err(not_merged(path)),
        None => items.into_iter().cloned().collect(),
    };
    Ok(Some(Value::Array(merged)))
}

fn not_merged(path: &str) -> String {
    format!(
        "{path} has no merge key and is replaced as a whole, so {DIRECTIVE} cannot be used in its items: write the \
         whole list, or use a JSON patch"
    )
}

fn has_directive(value: &Value) -> bool {
    match value {
        Value::Object(fields) => fields.contains_key(DIRECTIVE) || fields.values().any(has_directive),
        Value::Array(items) => items.iter().any(has_directive),
        _ => false,
    }
}

/// The patch's items come first, and then those that it does not name. In a list whose items have
/// a second key, only new items come first, and changed items keep their position.
fn merge_items(
    id: &ObjectId,
    path: &str,
    key: MergeKey,
    old: &[Value],
    patch: &[&Value],
) -> Result<Vec<Value>, String> {
    let keeps_positions = match key {
        MergeKey::Fields(_, second) => old.iter().chain(patch.iter().copied()).any(|item| !item[second].is_null()),
        MergeKey::Item | MergeKey::Field(_) => false,
    };
    let mut front = Vec::new();
    let mut rest: Vec<Option<Value>> = old.iter().cloned().map(Some).collect();
    for (index, &item) in patch.iter().enumerate() {
        let name = item_name(path, key, item)?;
        if patch[..index].iter().any(|earlier| names_item(key, item, earlier) || names_item(key, earlier, item)) {
            return Err(format!("{path}: the patch has the item {name} twice"));
        }
        let matching: Vec<usize> = (0..old.len()).filter(|&at| names_item(key, item, &old[at])).collect();
        match matching[..] {
            [] => front.extend(merge(id, path, &Value::Null, item)?),
            [at] if keeps_positions => rest[at] = merge(id, path, &old[at], item)?,
            [at] => {
                rest[at] = None;
                front.extend(merge(id, path, &old[at], item)?);
            }
            _ => return Err(format!("{path}: several items match {name}: use a JSON patch to choose one")),
        }
    }
    front.extend(rest.into_iter().flatten());
    Ok(front)
}

/// The key of a patch's item, for messages.
fn item_name(path: &str, key: MergeKey, item: &Value) -> Result<String, String> {
    match key {
        MergeKey::Item if item.is_string() => Ok(item.to_string()),
        MergeKey::Item => Err(format!("{path}: expected strings, found {}", kind_of(item))),
        MergeKey::Field(field) | MergeKey::Fields(field, _) => match &item[field] {
            name @ (Value::String(_) | Value::Number(_)) => Ok(format!("{field}: {name}")),
            _ => Err(format!("{path}: each item of the patch needs {field:?}, by which this list is merged")),
        },
    }
}

/// Whether an item of a patch refers to `other`.
fn names_item(key: MergeKey, item: &Value, other: &Value) -> bool {
    match key {
        MergeKey::Item => item == other,
        MergeKey::Field(field) => item[field] == other[field],
        MergeKey::Fields(field, "protocol") => item[field] == other[field] && protocol(item) == protocol(other),
        MergeKey::Fields(field, second) => {
            item[field] == other[field] && (item[second].is_null() || item[second] == other[second])
        }
    }
}

fn protocol(port: &Value) -> &str {
    port["protocol"].as_str().unwrap_or("TCP")
}
