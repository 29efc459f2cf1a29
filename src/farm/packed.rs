//! A store for the watched objects of one kind and namespace that needs little memory.
//!
//! In: watch events. Out: whole objects, as from kube's reflector. No IO.
//!
//! As a struct, a pod or StatefulSet takes tens of kilobytes, and those of two daemons differ in
//! little but their names. So the store keeps each as JSON, compressed with the first one as the
//! dictionary. Only the objects that were used last stay unpacked.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use kube::runtime::reflector::ObjectRef;
use kube::runtime::watcher::Event;
use kube::{Resource, ResourceExt};
use lz4_flex::block::{compress_prepend_size_with_dict, decompress_size_prepended_with_dict};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio_util::sync::CancellationToken;

/// How many objects stay unpacked.
const RECENT: usize = 12;

/// The objects, and a note `N` on each for readers that often go through all. Clones share them.
#[derive(Clone)]
pub struct Packed<K, N = ()> {
    objects: Arc<Mutex<Objects<K, N>>>,
    note: fn(&K) -> N,
    listed: CancellationToken,
}

struct Objects<K, N> {
    entries: BTreeMap<String, Entry<N>>,
    /// The last used comes last.
    recent: VecDeque<Arc<K>>,
    dictionary: Option<Vec<u8>>,
}

struct Entry<N> {
    /// Absent until this version leaves the recent ones.
    bytes: Option<Box<[u8]>>,
    note: N,
    /// A list is under way and has not shown this object yet.
    unconfirmed: bool,
}

impl<K: Resource + Serialize + DeserializeOwned> Default for Packed<K> {
    fn default() -> Self {
        Self::noting(|_| ())
    }
}

impl<K: Resource + Serialize + DeserializeOwned, N: Clone> Packed<K, N> {
    /// An empty store that takes this note of each object.
    pub fn noting(note: fn(&K) -> N) -> Self {
        let objects = Objects { entries: BTreeMap::new(), recent: VecDeque::new(), dictionary: None };
        Self { objects: Arc::new(Mutex::new(objects)), note, listed: CancellationToken::new() }
    }

    /// Applies an event, and returns the objects that changed or went. A list takes effect object by
    /// object, so the store never exists twice.
    pub fn apply(&self, event: Event<K>) -> Vec<Arc<K>> {
        let mut objects = self.objects();
        match event {
            Event::Apply(object) | Event::InitApply(object) => {
                let (name, object) = (object.name_any(), Arc::new(object));
                objects.take_recent(&name);
                objects.entries.insert(name, Entry { bytes: None, note: (self.note)(&object), unconfirmed: false });
                objects.keep_recent(object.clone());
                vec![object]
            }
            Event::Delete(object) => {
                objects.remove(&object.name_any());
                vec![Arc::new(object)]
            }
            Event::Init => {
                objects.entries.values_mut().for_each(|entry| entry.unconfirmed = true);
                Vec::new()
            }
            Event::InitDone => {
                let gone = objects.entries.iter().filter(|(_, entry)| entry.unconfirmed);
                let gone: Vec<_> = gone.map(|(name, _)| name.clone()).collect();
                self.listed.cancel();
                gone.iter().filter_map(|name| objects.remove(name)).collect()
            }
        }
    }

    /// Returns when the first list is complete.
    pub async fn wait_until_ready(&self) {
        self.listed.cancelled().await;
    }

    /// One object.
    pub fn get(&self, reference: &ObjectRef<K>) -> Option<Arc<K>> {
        self.named(&reference.name)
    }

    /// All objects by name, each unpacked when its turn comes. Keep only what you need of them.
    pub fn iter(&self) -> impl Iterator<Item = Arc<K>> {
        self.names().into_iter().filter_map(|name| self.named(&name))
    }

    /// The names of all objects.
    pub fn names(&self) -> Vec<String> {
        self.objects().entries.keys().cloned().collect()
    }

    /// The notes of all objects.
    pub fn notes(&self) -> Vec<N> {
        self.objects().entries.values().map(|entry| entry.note.clone()).collect()
    }

    fn named(&self, name: &str) -> Option<Arc<K>> {
        let mut objects = self.objects();
        let object = objects.take_recent(name).or_else(|| objects.unpack(name))?;
        objects.keep_recent(object.clone());
        Some(object)
    }

    fn objects(&self) -> MutexGuard<'_, Objects<K, N>> {
        self.objects.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<K: Resource + Serialize + DeserializeOwned, N> Objects<K, N> {
    fn remove(&mut self, name: &str) -> Option<Arc<K>> {
        let object = self.take_recent(name).or_else(|| self.unpack(name));
        self.entries.remove(name);
        object
    }

    fn take_recent(&mut self, name: &str) -> Option<Arc<K>> {
        let index = self.recent.iter().rposition(|object| object.meta().name.as_deref() == Some(name))?;
        self.recent.remove(index)
    }

    fn keep_recent(&mut self, object: Arc<K>) {
        self.recent.push_back(object);
        if self.recent.len() > RECENT
            && let Some(oldest) = self.recent.pop_front()
            && let Some(Entry { bytes: bytes @ None, .. }) = self.entries.get_mut(&oldest.name_any())
        {
            let json = serde_json::to_vec(&*oldest).unwrap_or_default();
            let dictionary = self.dictionary.get_or_insert_with(|| json.clone());
            // A copy: shrinking the large buffer in place would leave a hole in the heap.
            *bytes = Some(compress_prepend_size_with_dict(&json, dictionary).as_slice().into());
        }
    }

    fn unpack(&self, name: &str) -> Option<Arc<K>> {
        let bytes = self.entries.get(name)?.bytes.as_ref()?;
        let json = decompress_size_prepended_with_dict(bytes, self.dictionary.as_ref()?).unwrap_or_default();
        serde_json::from_slice(&json)
            .inspect_err(
                |error| tracing::error!(object.name = name, %error, "cannot read a cached object; this is a bug"),
            )
            .ok()
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::Pod;
    use serde_json::json;

    use super::*;

    fn pod(n: usize, phase: &str) -> Pod {
        let args: Vec<_> = (0..200).map(|arg| format!("--{}", arg * 7919)).collect();
        let pod = json!({
            "metadata": {"name": format!("p{n:02}"), "annotations": {"a": "b"}},
            "spec": {"containers": [{"name": "c", "args": args}]},
            "status": {"phase": phase, "startTime": "2026-01-01T00:00:00Z"},
        });
        serde_json::from_value(pod).unwrap()
    }

    #[test]
    fn objects_come_back_whole_and_current_from_a_tenth_of_their_json() {
        let store = Packed::default();
        for phase in ["Pending", "Running"] {
            (0..40).for_each(|n| drop(store.apply(Event::Apply(pod(n, phase)))));
            assert!(store.iter().eq((0..40).map(|n| Arc::new(pod(n, phase)))));
        }
        let (objects, json) = (store.objects(), serde_json::to_vec(&pod(0, "")).unwrap());
        assert_eq!(objects.recent.len(), RECENT);
        assert!(objects.entries.values().all(|entry| entry.bytes.as_ref().unwrap().len() < json.len() / 10));
    }

    #[test]
    fn a_list_removes_what_it_lacks_when_it_is_complete() {
        let store = Packed::noting(Pod::name_any);
        (0..40).for_each(|n| drop(store.apply(Event::Apply(pod(n, "")))));
        store.apply(Event::Delete(pod(39, "")));
        assert_eq!(store.named("p39"), None);
        // The first list breaks off.
        for n in [1, 2] {
            store.apply(Event::Init);
            store.apply(Event::InitApply(pod(n, "")));
        }
        assert!(store.notes().len() == 39 && !store.listed.is_cancelled());
        assert_eq!(store.apply(Event::InitDone).len(), 38);
        assert_eq!((store.notes(), store.named("p01")), (vec!["p02".to_owned()], None));
    }
}
