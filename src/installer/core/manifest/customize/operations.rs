//! JSON patches (RFC 6902), with what Kustomize allows beyond it.

use json_patch::jsonptr::PointerBuf;
use json_patch::{
    AddOperation, CopyOperation, MoveOperation, PatchErrorKind, PatchOperation, RemoveOperation, ReplaceOperation,
    TestOperation,
};
use serde_json::Value;

use super::labels::metadata_mut;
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
        let Some(operation) = &as_standard(&mut body, operation.clone()) else { continue };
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

/// The operation of RFC 6902 that does what Kustomize does. `None` if nothing is left to do.
fn as_standard(body: &mut Value, mut operation: PatchOperation) -> Option<PatchOperation> {
    resolve_negative_indexes(body, &mut operation);
    let path = operation.path().as_str();
    // Kustomize keeps annotations of its own on every object while it works, so the mapping is always there.
    if path.starts_with("/metadata/annotations/") {
        metadata_mut(body, "annotations");
    }
    let parent = path.rsplit_once('/').and_then(|(parent, _)| body.pointer(parent));
    let is_missing_field = parent.is_some_and(Value::is_object) && body.pointer(path).is_none();
    match operation {
        PatchOperation::Replace(ReplaceOperation { path, value }) if is_missing_field => {
            Some(PatchOperation::Add(AddOperation { path, value }))
        }
        PatchOperation::Test(TestOperation { value: Value::Null, .. }) if is_missing_field => None,
        other => Some(other),
    }
}

fn resolve_negative_indexes(body: &Value, operation: &mut PatchOperation) {
    match operation {
        PatchOperation::Add(AddOperation { path, .. }) => count_from_end(body, path, true),
        PatchOperation::Remove(RemoveOperation { path })
        | PatchOperation::Replace(ReplaceOperation { path, .. })
        | PatchOperation::Test(TestOperation { path, .. }) => count_from_end(body, path, false),
        PatchOperation::Copy(CopyOperation { from, path }) => {
            count_from_end(body, from, false);
            count_from_end(body, path, true);
        }
        PatchOperation::Move(MoveOperation { from, path }) => {
            count_from_end(body, from, false);
            // The value is taken out first, which may shorten the list that it goes into.
            let (mut rest, removal) = (body.clone(), PatchOperation::Remove(RemoveOperation { path: from.clone() }));
            if json_patch::patch_unsafe(&mut rest, &[removal]).is_ok() {
                count_from_end(&rest, path, true);
            }
        }
    }
}

/// Replaces each negative index of a path. `-1` is the last item, or the place after it if the operation `inserts` there.
fn count_from_end(body: &Value, path: &mut PointerBuf, inserts: bool) {
    let mut resolved = String::new();
    let mut steps = path.as_str().split('/').skip(1).peekable();
    while let Some(step) = steps.next() {
        let is_insertion = inserts && steps.peek().is_none();
        let index = step.strip_prefix('-').and_then(|digits| {
            let distance = digits.parse::<usize>().ok().filter(|distance| *distance > 0)?;
            (body.pointer(&resolved)?.as_array()?.len() + usize::from(is_insertion)).checked_sub(distance)
        });
        resolved.push('/');
        resolved.push_str(&index.map_or_else(|| step.to_owned(), |index| index.to_string()));
    }
    if let Ok(resolved) = resolved.parse() {
        *path = resolved;
    }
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
