//! One entry of `patches`: reading it, and applying it to the objects that it selects.

use std::sync::Arc;

use bko_base::document::{self, kind_of};
use bko_base::object::{Object, ObjectId};
use json_patch::PatchOperation;
use serde_json::{Map, Value};

use super::target::Target;
use super::{fields, guard, merge, operations};

/// Most bytes of the text of one entry.
const MAX_PATCH_BYTES: usize = 1 << 20;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Patch {
    target: Target,
    edit: Edit,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Edit {
    /// A strategic merge patch, without the fields of its identity.
    Merge(Value),
    Json(Vec<PatchOperation>),
}

/// One patch for each document of the entry.
pub(super) fn parse(entry: &Value) -> Result<Vec<Patch>, String> {
    let map = fields::mapping(entry, &["patch", "path", "target", "options", "source"])?;
    if let Some(options) = fields::given(map, "options") {
        check_options(options).map_err(|what| format!("options: {what}"))?;
    }
    let target = fields::given(map, "target").map(Target::parse).transpose();
    let target = target.map_err(|what| format!("target: {what}"))?;
    let documents = documents(patch_text(map)?)?;
    if documents.len() > 1 && target.is_some() {
        return Err("a patch with a target must be one document: give each document its own entry".to_owned());
    }
    documents.into_iter().map(|document| Patch::of_document(document, target.clone())).collect()
}

fn check_options(options: &Value) -> Result<(), String> {
    const OPTIONS: [&str; 2] = ["allowNameChange", "allowKindChange"];
    let map = fields::mapping(options, &OPTIONS)?;
    for option in OPTIONS {
        if fields::flag(map, option)? {
            return Err(format!("{option} is not supported, because a patch cannot change an object's identity"));
        }
    }
    Ok(())
}

fn patch_text(entry: &Map<String, Value>) -> Result<&str, String> {
    match (fields::given(entry, "patch"), fields::given(entry, "path")) {
        (Some(Value::String(text)), None) if text.len() > MAX_PATCH_BYTES => {
            Err(format!("the patch has {} bytes, more than the limit of {MAX_PATCH_BYTES}", text.len()))
        }
        (Some(Value::String(text)), None) => Ok(text.as_str()),
        (Some(other), None) => Err(format!("patch: expected a string, found {}: write \"patch: |\"", kind_of(other))),
        (None, Some(_)) => Err("path: expected the name of a file, relative to the profile's file".to_owned()),
        _ => Err("expected exactly one of \"patch\" and \"path\"".to_owned()),
    }
}

fn documents(text: &str) -> Result<Vec<Value>, String> {
    let (documents, faults) = document::parse("patch", text);
    if let Some(fault) = faults.first() {
        return Err(format!("line {} of the patch: {}", fault.line.unwrap_or(1), fault.message));
    }
    if documents.is_empty() {
        return Err("the patch is empty".to_owned());
    }
    documents.iter().try_for_each(|document| check_keys(&document.value))?;
    Ok(documents.into_iter().map(|document| document.value).collect())
}

/// Refuses the directives that only kubectl knows, which would become fields here.
fn check_keys(value: &Value) -> Result<(), String> {
    const DIRECTIVES: [&str; 3] = ["$retainKeys", "$setElementOrder", "$deleteFromPrimitiveList"];
    match value {
        Value::Array(items) => items.iter().try_for_each(check_keys),
        Value::Object(map) => map.iter().try_for_each(|(key, inner)| {
            if DIRECTIVES.iter().any(|directive| key.starts_with(*directive)) {
                Err(format!("{key:?} is not supported: use \"$patch: replace\" or a JSON patch"))
            } else {
                check_keys(inner)
            }
        }),
        _ => Ok(()),
    }
}

impl Patch {
    fn of_document(document: Value, target: Option<Target>) -> Result<Self, String> {
        if let Value::Array(items) = &document {
            let target = target.ok_or("a JSON patch needs a target")?;
            return Ok(Self { target, edit: Edit::Json(operations::parse(items)?) });
        }
        check_merge_patch(&document)?;
        let target = match target {
            Some(target) => target,
            None => Target::identity(ObjectId::of(&document).map_err(|missing| {
                format!("a patch without a target needs {} to select its object", missing.path.join("."))
            })?),
        };
        Ok(Self { target, edit: Edit::Merge(without_identity(document)) })
    }

    /// Stops at the first object that cannot be patched.
    pub(super) fn apply(&self, objects: &mut [Object]) -> Result<(), String> {
        for position in self.target.select(objects)? {
            let object = &mut objects[position];
            let body = self.patched(object).map_err(|what| format!("{}: {what}", object.id))?;
            object.body = Arc::new(body);
        }
        Ok(())
    }

    fn patched(&self, object: &Object) -> Result<Value, String> {
        let body = match &self.edit {
            Edit::Merge(patch) => {
                let touched: Vec<&str> =
                    patch.as_object().into_iter().flat_map(Map::keys).map(String::as_str).collect();
                guard::check_secret(&object.id, &touched)?;
                merge::apply(&object.id, &object.body, patch)?
            }
            Edit::Json(patch) => {
                guard::check_secret(&object.id, &operations::top_level_fields(patch))?;
                operations::apply(&object.body, patch)?
            }
        };
        guard::check_result(object, &body)?;
        Ok(body)
    }
}

fn check_merge_patch(document: &Value) -> Result<(), String> {
    let problem = if !document.is_object() {
        "expected a mapping (a strategic merge patch) or a list (a JSON patch); a file is named with \"path\""
    } else if document.get("op").is_some() && document.get("path").is_some() {
        "a JSON patch is a list: begin each operation with \"- \""
    } else if document["kind"] == "List" {
        "a List of patches is not supported: separate the patches with \"---\""
    } else if document[merge::DIRECTIVE] == "delete" {
        "a patch cannot delete a whole object: switch its component off, or remove it from your component's files"
    } else if document[merge::DIRECTIVE] == "replace" {
        "a patch cannot replace a whole object: put \"$patch: replace\" into a field such as spec"
    } else {
        return Ok(());
    };
    Err(problem.to_owned())
}

/// As in Kustomize, the identity in a patch never reaches the object, so `name: any` is fine with a target.
fn without_identity(mut patch: Value) -> Value {
    for (parent, key) in [("", "apiVersion"), ("", "kind"), ("/metadata", "name"), ("/metadata", "namespace")] {
        if let Some(Value::Object(map)) = patch.pointer_mut(parent) {
            map.shift_remove(key);
        }
    }
    patch
}
