//! The model's objects of one project, as the invariants and the cluster read them.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use bko_simulation::{Change, Event, Kind, items, text};
use serde::de::DeserializeOwned;
use serde_json::Value;

/// A version of an object. It is parsed once, however often it is read.
pub(crate) struct Object {
    pub(crate) kind: Kind,
    pub(crate) value: Arc<Value>,
    typed: OnceLock<Box<dyn Any + Send + Sync>>,
}

impl Object {
    pub(crate) fn typed<T: DeserializeOwned + Send + Sync + 'static>(&self) -> &T {
        self.typed.get_or_init(|| Box::new(T::deserialize(&*self.value).unwrap())).downcast_ref().unwrap()
    }

    pub(crate) fn name(&self) -> &str {
        text(&self.value, "/metadata/name")
    }

    pub(crate) fn namespace(&self) -> &str {
        text(&self.value, "/metadata/namespace")
    }

    pub(crate) fn uid(&self) -> &str {
        text(&self.value, "/metadata/uid")
    }
}

#[derive(Default)]
pub(crate) struct Objects(BTreeMap<Kind, BTreeMap<String, Arc<Object>>>);

impl Objects {
    /// Follows a change. Returns the object before and after it.
    pub(crate) fn follow(&mut self, event: &Event) -> [Option<Arc<Object>>; 2] {
        let new = Arc::new(Object { kind: event.id.0, value: Arc::clone(&event.object.value), typed: OnceLock::new() });
        let list = self.0.entry(new.kind).or_default();
        match event.change {
            Change::Deleted => [list.remove(new.name()), None],
            _ => [list.insert(new.name().into(), Arc::clone(&new)), Some(new)],
        }
    }

    pub(crate) fn list(&self, kind: Kind) -> impl Iterator<Item = &Arc<Object>> {
        self.0.get(&kind).into_iter().flat_map(BTreeMap::values)
    }

    pub(crate) fn all<T: DeserializeOwned + Send + Sync + 'static>(&self, kind: Kind) -> impl Iterator<Item = &T> {
        self.list(kind).map(|object| object.typed())
    }

    pub(crate) fn get(&self, kind: Kind, name: &str) -> Option<Arc<Object>> {
        self.0.get(&kind)?.get(name).cloned()
    }

    /// The objects whose owners are all gone.
    pub(crate) fn orphans(&self) -> Vec<Arc<Object>> {
        let uids: BTreeSet<&str> = self.everything().map(|object| object.uid()).collect();
        let is_orphan = |object: &&Arc<Object>| {
            let owners = items(&object.value["metadata"]["ownerReferences"]);
            !owners.is_empty() && !owners.iter().any(|owner| uids.contains(text(owner, "/uid")))
        };
        self.everything().filter(is_orphan).cloned().collect()
    }

    pub(crate) fn everything(&self) -> impl Iterator<Item = &Arc<Object>> {
        self.0.values().flat_map(BTreeMap::values)
    }
}
