//! The files of a Compose project, with those that they include and extend → one merged model. Pure.
//!
//! Each file stays a source of its own, so that a note names the file that has the key. Its copy here has the paths and
//! the variables of the first file's project, so no reader needs to know where a key comes from.

pub(in crate::import) mod found;
mod loader;
pub(in crate::import) mod others;
mod paths;
mod scopes;
mod unnamed;

use std::collections::BTreeMap;

use serde_json::Value;

use super::interpolation::Dotenv;
use super::merged::{Merged, OVERRIDE};
use crate::import::source::Source;
use crate::import::{Folder, Node};

/// Bounds the work, since each service is compared with every other.
const MOST_SERVICES: usize = 100;
/// The chosen files, and again those that they include and extend.
const MOST_FILES: usize = 100;

/// A file of the project, or a service that another one extends.
struct Part {
    source: Source,
    /// The position of its variables among the scopes.
    scope: usize,
}

#[derive(Default)]
pub(in crate::import) struct Project {
    parts: Vec<Part>,
    /// The parts that are whole files, in the order in which Compose merges them.
    layers: Vec<usize>,
    /// The part of the file that was chosen first.
    first: usize,
    /// By the file and the name of a service: the parts that it extends, the most distant one first.
    bases: BTreeMap<(String, String), Vec<usize>>,
    pub(super) dotenv: Dotenv,
}

impl Project {
    /// `chosen` has at least one file. The errors name their file and key.
    pub(in crate::import) fn load(chosen: &[Source], folder: &Folder<'_>) -> Result<Self, String> {
        let loaded = loader::load(chosen, folder);
        folder.check()?;
        loaded
    }

    pub(in crate::import) fn sources(&self) -> impl Iterator<Item = &Source> {
        self.parts.iter().map(|part| &part.source)
    }

    pub(in crate::import) fn top(&self) -> Node<'_> {
        self.parts[self.first].source.top()
    }

    pub(super) fn files(&self) -> Merged<'_> {
        Merged::of(self.layers.iter().map(|layer| self.parts[*layer].source.top()))
    }

    /// Each service, with the keys of those that it extends.
    pub(super) fn services(&self) -> Result<Vec<(String, Merged<'_>)>, String> {
        let files = self.files();
        files.get("include").take();
        let services = files.get("services").entries_extending(|service| {
            let bases = self.bases.get(&(service.origin().file, service.key().to_owned())).into_iter().flatten();
            bases.flat_map(|base| self.parts[*base].source.top().get("services").entries()).collect()
        });
        if services.len() > MOST_SERVICES {
            return Err(format!("the file has more than {MOST_SERVICES} services"));
        }
        for (_, keys) in &services {
            keys.get("extends").take();
        }
        Ok(services)
    }
}

/// The value of a key, also if it has the tag `!override`.
fn at<'v>(value: &'v Value, key: &str) -> &'v Value {
    value[key].get(OVERRIDE).unwrap_or(&value[key])
}

fn untagged_mut(value: &mut Value) -> &mut Value {
    if value.get(OVERRIDE).is_some() { &mut value[OVERRIDE] } else { value }
}

fn at_mut<'v>(value: &'v mut Value, key: &str) -> Option<&'v mut Value> {
    value.get_mut(key).map(untagged_mut)
}

/// The names and the definitions under a key such as `services`.
fn defined<'v>(top: &'v Value, key: &str) -> impl Iterator<Item = (&'v String, &'v Value)> + use<'v> {
    let entries = at(top, key).as_object().into_iter().flatten();
    entries.map(|(name, keys)| (name, keys.get(OVERRIDE).unwrap_or(keys)))
}

fn defined_mut<'v>(top: &'v mut Value, key: &str) -> impl Iterator<Item = &'v mut Value> + use<'v> {
    at_mut(top, key).and_then(Value::as_object_mut).into_iter().flat_map(|all| all.values_mut().map(untagged_mut))
}

/// The items of a list. Any other value is a list of itself.
fn items(value: &Value) -> &[Value] {
    match value {
        Value::Null => &[],
        Value::Array(items) => items,
        other => std::slice::from_ref(other),
    }
}

fn items_mut(value: &mut Value) -> &mut [Value] {
    match value {
        Value::Array(items) => items,
        other => std::slice::from_mut(other),
    }
}
