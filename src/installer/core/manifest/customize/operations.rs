//! JSON patches (RFC 6902).

use json_patch::{PatchErrorKind, PatchOperation};
use serde_json::Value;

use super::{fields, guard};

/// Most operations of one patch.
const MAX_OPERATIONS: usize = 1000;

pub(super) fn parse(items: &[Value]) -> Result<Vec<PatchOperation>, String> {
    if items.is_empty() || items.len() > MAX_OPERATIONS {
        return Err(format!("expected 1 to {MAX_OPERATIONS} operations, found {}", items.len()));
    }
    let numbered = items.iter().enumerate();
    numbered.map(|(index, item)| parse_one(item).map_err(|what| format!("operation {}: {what}", index + 1))).collect()
}

fn parse_one(item: &Value) -> Result<PatchOperation, String> {
    let map = fields::mapping(item, &["op", "path", "from", "value"])?;
    let op = fields::text(map, "op")?;
    let needed: &[&str] = match op {
        "add" | "replace" | "test" => &["op", "path", "value"],
        "move" | "copy" => &["op", "path", "from"],
        "remove" => &["op", "path"],
        _ => return Err(format!("op: expected add, remove, replace, move, copy or test, found {op:?}")),
    };
    if let Some(missing) = needed.iter().find(|key| !map.contains_key(**key)) {
        return Err(format!("{op} needs {missing:?}"));
    }
    if let Some(unused) = map.keys().find(|key| !needed.contains(&key.as_str())) {
        return Err(format!("{op} takes no {unused:?}"));
    }
    for key in ["path", "from"].into_iter().filter(|key| needed.contains(key)) {
        let pointer = fields::text(map, key)?;
        if !pointer.starts_with('/') {
            return Err(format!("{key}: expected a path such as /spec/replicas, found {pointer:?}"));
        }
    }
    bko_base::json::from_value(item).map_err(|_| "in a path, write ~ as ~0, and a / within a key as ~1".to_owned())
}

/// The top-level fields that the operations read or write.
pub(super) fn top_level_fields(operations: &[PatchOperation]) -> Vec<&str> {
    let pointers = operations.iter().flat_map(|operation| [Some(operation.path().as_str()), source(operation)]);
    pointers.flatten().filter_map(|pointer| pointer.split('/').nth(1)).collect()
}

fn source(operation: &PatchOperation) -> Option<&str> {
    match operation {
        PatchOperation::Move(operation) => Some(operation.from.as_str()),
        PatchOperation::Copy(operation) => Some(operation.from.as_str()),
        _ => None,
    }
}

pub(super) fn apply(body: &Value, operations: &[PatchOperation]) -> Result<Value, String> {
    let mut body = body.clone();
    for (index, operation) in operations.iter().enumerate() {
        let path = operation.path().as_str();
        if let Err(error) = json_patch::patch_unsafe(&mut body, std::slice::from_ref(operation)) {
            let reason = match error.kind {
                PatchErrorKind::InvalidPointer => missing(&body, path),
                PatchErrorKind::InvalidFromPointer => missing(&body, source(operation).unwrap_or(path)),
                PatchErrorKind::TestFailed => format!("the test of {path} failed: the object has another value"),
                other => format!("{path}: {other}"),
            };
            return Err(format!("operation {}: {reason}", index + 1));
        }
        // Each copy can double the object, so the limits cannot wait for the last operation.
        guard::check_size(&body)?;
    }
    Ok(body)
}

/// Names the first part of a path that the object lacks.
fn missing(body: &Value, path: &str) -> String {
    let mut prefixes = path.match_indices('/').map(|(at, _)| &path[..at]);
    let absent = prefixes.find(|prefix| body.pointer(prefix).is_none()).unwrap_or(path);
    let parent = absent.rsplit_once('/').and_then(|(parent, _)| body.pointer(parent));
    match parent {
        Some(Value::Array(items)) => format!("{absent} does not exist: the list has {} items, from 0", items.len()),
        _ => format!("{absent} does not exist: create it with op: add, and write a / within a key as ~1"),
    }
}
