//! Caches that watches keep, for the whole cluster or for namespaces that come and go.
//!
//! In: a kind and a selector. Out: its objects, and their changes. IO: lists and watches.
//! Each object is decoded by itself, so one that cannot be read hides no other. Only [`Cache`] is
//! generic: the watch is compiled once for all kinds.

mod changes;
mod events;
mod lookout;

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::marker::PhantomData;
use std::sync::{Arc, Mutex};

use futures::stream::{BoxStream, select_all};
use futures::{StreamExt as _, TryStreamExt as _, future};
use kube::core::{ApiResource, DynamicObject, ObjectMeta, PartialObjectMeta};
use kube::runtime::WatchStreamExt as _;
use kube::runtime::watcher::{self, Event, watcher};
use kube::{Api, Client, Resource};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

pub use self::changes::changes;
use self::events::watch_path;
pub use self::events::{Events, retrying, watch_all, watch_object};
pub use self::lookout::Lookout;
use crate::lock;
use crate::queue::{Key, Queue};

/// Objects in one page of a list. Small pages cost the API server more. Large ones cost memory: a page is parsed whole,
/// and the allocator keeps what that took.
pub const PAGE: u32 = 100;

/// An object of which only the metadata is watched.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
pub struct Metadata {
    /// Its metadata.
    pub metadata: ObjectMeta,
}

/// What a cache holds.
#[derive(Clone, Debug)]
pub struct Source {
    /// The kind.
    pub resource: ApiResource,
    /// A label selector.
    pub labels: Option<String>,
    /// The name of the only object that is watched. A role may then name it in `resourceNames`.
    pub name: Option<&'static str>,
    /// The label by which [`Cache::indexed`] finds objects.
    pub index: Option<&'static str>,
    /// Whether the API server is asked for [`Metadata`] alone.
    pub metadata_only: bool,
    /// Whether objects are decoded with their `kind`, for a type that stands for several kinds.
    pub keeps_kind: bool,
    /// Drops what is not to be kept. By default that is `managedFields`.
    pub trim: fn(&mut ObjectMeta),
    /// Objects in one page of a list.
    pub page_size: u32,
    /// Whether the objects stay in the cache when their watch is dropped.
    pub outlives_watch: bool,
}

impl Source {
    /// All objects of a kind, whole.
    pub fn of<K: Resource<DynamicType = ()>>() -> Self {
        Self::new(ApiResource::erase::<K>(&()))
    }

    /// All objects of a kind that has no Rust type, whole.
    pub fn new(resource: ApiResource) -> Self {
        let trim = |metadata: &mut ObjectMeta| metadata.managed_fields = None;
        Self {
            resource,
            labels: None,
            name: None,
            index: None,
            metadata_only: false,
            keeps_kind: false,
            trim,
            page_size: PAGE,
            outlives_watch: false,
        }
    }

    /// All objects of one of the kinds that a type stands for.
    pub fn keeping_kind(resource: ApiResource) -> Self {
        Self { keeps_kind: true, ..Self::new(resource) }
    }

    /// The events of a watch of these objects, with a pause after each error.
    fn events(&self, client: Client, namespace: Option<&str>) -> Events<DynamicObject> {
        let Self { resource, labels, name, metadata_only, page_size, .. } = self;
        let (label_selector, field_selector) = (labels.clone(), name.map(|name| format!("metadata.name={name}")));
        let config =
            watcher::Config { label_selector, field_selector, ..watcher::Config::default() }.page_size(*page_size);
        let events: Events<DynamicObject> = match (metadata_only, namespace) {
            (false, _) => watch_path(client, DynamicObject::url_path(resource, namespace), config),
            (true, None) => watcher(Api::all_with(client, resource), config).map_ok(widen).boxed(),
            (true, Some(name)) => watcher(Api::namespaced_with(client, name, resource), config).map_ok(widen).boxed(),
        };
        events.default_backoff().boxed()
    }
}

/// What a watch reports of itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Signal {
    /// The first list is in the cache. It comes once.
    Filled,
    /// The API server has answered 403. The watch keeps trying.
    Forbidden,
}

/// A watch. It runs while it is polled. When it is dropped, its objects leave the cache unannounced, unless
/// [`Source::outlives_watch`] is set.
pub type Watch = BoxStream<'static, Signal>;

/// Several watches as one, which is filled when all of them are.
pub fn merge(watches: Vec<Watch>) -> Watch {
    let mut empty = watches.len();
    let is_shown = move |signal: &Signal| {
        empty -= usize::from(*signal == Signal::Filled);
        future::ready(*signal == Signal::Forbidden || empty == 0)
    };
    select_all(watches).filter(is_shown).boxed()
}

/// Polls a watch, and ignores its signals.
pub async fn follow(watch: Watch) {
    watch.for_each(|_| future::ready(())).await;
}

/// The watched objects of one kind. Lists are sorted by namespace and name.
pub struct Cache<K> {
    shared: Arc<Shared>,
    kind: PhantomData<fn() -> K>,
}

impl<K> Clone for Cache<K> {
    fn clone(&self) -> Self {
        Self { shared: Arc::clone(&self.shared), kind: PhantomData }
    }
}

impl<K: DeserializeOwned + Send + Sync + 'static> Cache<K> {
    /// An empty cache.
    pub fn new(source: Source) -> Self {
        let decode: Decode = |bytes| Ok(Arc::new(bko_base::json::from_slice::<K>(bytes)?));
        let shared = Shared { source, decode, namespaces: Mutex::default(), listeners: Mutex::default() };
        Self { shared: Arc::new(shared), kind: PhantomData }
    }
}

impl<K: Send + Sync + 'static> Cache<K> {
    /// Watches one namespace, or the whole cluster. Watches of one cache must not overlap.
    pub fn watch(&self, client: &Client, namespace: Option<&str>) -> Watch {
        self.watch_events(self.shared.source.events(client.clone(), namespace), namespace)
    }

    /// Keeps the objects of one namespace, or of the whole cluster, as these events describe them.
    pub fn watch_events(&self, events: Events<DynamicObject>, namespace: Option<&str>) -> Watch {
        Writer::start(&self.shared, events, namespace)
    }

    /// One object. The namespace is empty for a kind without one.
    pub fn get(&self, namespace: &str, name: &str) -> Option<Arc<K>> {
        lock(&self.shared.namespaces).get(namespace)?.objects.get(name)?.typed()
    }

    /// The objects of a namespace.
    pub fn list(&self, namespace: &str) -> Vec<Arc<K>> {
        let namespaces = lock(&self.shared.namespaces);
        namespaces.get(namespace).into_iter().flat_map(|held| held.objects.values()).filter_map(Entry::typed).collect()
    }

    /// All objects.
    pub fn all(&self) -> Vec<Arc<K>> {
        lock(&self.shared.namespaces).values().flat_map(|held| held.objects.values()).filter_map(Entry::typed).collect()
    }

    /// The objects of a namespace whose label [`Source::index`] has this value.
    pub fn indexed(&self, namespace: &str, value: &str) -> Vec<Arc<K>> {
        let namespaces = lock(&self.shared.namespaces);
        let Some(held) = namespaces.get(namespace) else { return Vec::new() };
        let names = held.index.range((value.to_owned(), String::new())..).take_while(|(label, _)| label == value);
        names.filter_map(|(_, name)| held.objects.get(name)?.typed()).collect()
    }

    /// Calls `listener` with the old and the new object after each later change. It may read caches.
    /// One that holds this cache keeps it for ever: use [`subscribe`](Self::subscribe) for that.
    pub fn on_change(&self, listener: impl Fn(Option<&K>, Option<&K>) + Send + Sync + 'static) {
        lock(&self.shared.listeners).push(Arc::new(move |old, new| {
            listener(old.and_then(|old| old.downcast_ref()), new.and_then(|new| new.downcast_ref()));
        }));
    }

    /// After each later change, adds the keys to `queue` that `keys` returns for the old and the new object.
    pub fn enqueue<I: IntoIterator<Item = Key>>(
        &self,
        queue: &Queue,
        keys: impl Fn(Option<&K>, Option<&K>) -> I + Send + Sync + 'static,
    ) {
        let queue = queue.clone();
        self.on_change(move |old, new| keys(old, new).into_iter().for_each(|key| queue.add(key)));
    }

    /// Calls `listener` after each later change, for as long as `owner` lives. The owner is held weakly.
    pub fn subscribe<T: Send + Sync + 'static>(
        &self,
        owner: &Arc<T>,
        listener: impl Fn(&T, Option<&K>, Option<&K>) + Send + Sync + 'static,
    ) {
        let owner = Arc::downgrade(owner);
        self.on_change(move |old, new| owner.upgrade().iter().for_each(|owner| listener(owner, old, new)));
    }
}

type Object = dyn Any + Send + Sync;
type Decode = fn(&[u8]) -> serde_json::Result<Arc<Object>>;
type Listener = Arc<dyn Fn(Option<&Object>, Option<&Object>) + Send + Sync>;

struct Shared {
    source: Source,
    decode: Decode,
    namespaces: Mutex<BTreeMap<String, Namespace>>,
    listeners: Mutex<Vec<Listener>>,
}

#[derive(Default)]
struct Namespace {
    objects: BTreeMap<String, Entry>,
    /// Label value and name.
    index: BTreeSet<(String, String)>,
}

#[derive(Clone)]
struct Entry {
    object: Arc<Object>,
    /// A hash of the UID and the resource version, which as texts would be larger than some objects.
    version: u64,
    label: Option<String>,
}

impl Entry {
    fn typed<K: Send + Sync + 'static>(&self) -> Option<Arc<K>> {
        Arc::clone(&self.object).downcast().ok()
    }
}

impl Namespace {
    fn replace(&mut self, name: String, new: Option<Entry>) -> Option<Entry> {
        let old = self.objects.remove(&name);
        if let Some(label) = old.as_ref().and_then(|old| old.label.clone()) {
            self.index.remove(&(label, name.clone()));
        }
        if let Some(new) = new {
            self.index.extend(new.label.clone().map(|label| (label, name.clone())));
            self.objects.insert(name, new);
        }
        old
    }
}

impl Shared {
    fn read(&self, DynamicObject { mut metadata, mut data, .. }: DynamicObject) -> (Key, Option<Entry>) {
        let key = Key::of(&metadata);
        let version =
            BuildHasherDefault::<DefaultHasher>::default().hash_one((&metadata.uid, &metadata.resource_version));
        let known = lock(&self.namespaces).get(&key.namespace).and_then(|held| held.objects.get(&key.name).cloned());
        if let Some(known) = known.filter(|known| known.version == version) {
            return (key, Some(known));
        }
        let label = self.source.index.and_then(|name| metadata.labels.as_ref()?.get(name).cloned());
        (self.source.trim)(&mut metadata);
        data["metadata"] = json!(metadata);
        if self.source.keeps_kind {
            data["kind"] = json!(self.source.resource.kind);
        }
        match serde_json::to_vec(&data).and_then(|bytes| (self.decode)(&bytes)) {
            Ok(object) => (key, Some(Entry { object, version, label })),
            Err(error) => {
                let kind = &self.source.resource.kind;
                // The decoder's message may quote a value.
                let error = if kind == "Secret" { "it is not a valid Secret".to_owned() } else { error.to_string() };
                tracing::error!(object.kind = kind, object.name = %key, %error, "ignoring an unreadable object");
                (key, None)
            }
        }
    }

    /// Makes all changes at once, then calls the listeners.
    fn apply(&self, changes: Vec<(Key, Option<Entry>)>) {
        let mut changed = Vec::new();
        let mut namespaces = lock(&self.namespaces);
        for (Key { namespace, name }, new) in changes {
            let held = namespaces.entry(namespace.clone()).or_default();
            let old = held.replace(name, new.clone());
            if held.objects.is_empty() {
                namespaces.remove(&namespace);
            }
            if old.as_ref().map(|old| old.version) != new.as_ref().map(|new| new.version) {
                changed.push((old.map(|old| old.object), new.map(|new| new.object)));
            }
        }
        drop(namespaces);
        let listeners = lock(&self.listeners).clone();
        for (old, new) in changed {
            listeners.iter().for_each(|listener| listener(old.as_deref(), new.as_deref()));
        }
    }
}

/// Brings the events of one watch into a cache.
struct Writer {
    shared: Arc<Shared>,
    namespace: Option<String>,
    /// The list that is being read. The cache shows it when it is complete.
    listed: BTreeMap<Key, Option<Entry>>,
    is_filled: bool,
}

impl Writer {
    fn start(shared: &Arc<Shared>, events: Events<DynamicObject>, namespace: Option<&str>) -> Watch {
        let namespace = namespace.map(str::to_owned);
        let mut writer = Self { shared: Arc::clone(shared), namespace, listed: BTreeMap::new(), is_filled: false };
        events.filter_map(move |event| future::ready(writer.take(event))).boxed()
    }

    fn take(&mut self, event: Result<Event<DynamicObject>, watcher::Error>) -> Option<Signal> {
        match event {
            Ok(Event::Apply(object)) => self.shared.apply(vec![self.shared.read(object)]),
            Ok(Event::Delete(object)) => self.shared.apply(vec![(Key::of(&object.metadata), None)]),
            Ok(Event::Init) => self.listed.clear(),
            Ok(Event::InitApply(object)) => self.listed.extend([self.shared.read(object)]),
            Ok(Event::InitDone) => {
                self.show_list();
                return (!std::mem::replace(&mut self.is_filled, true)).then_some(Signal::Filled);
            }
            Err(error) => {
                let (kind, namespace) = (&self.shared.source.resource.kind, self.namespace.as_deref());
                tracing::warn!(
                    object.kind = kind,
                    object.namespace = namespace,
                    error = super::reason::of_watch(&error),
                    "watch failed, trying again"
                );
                return is_forbidden(&error).then_some(Signal::Forbidden);
            }
        }
        None
    }

    /// What a new list lacks was deleted while the watch was broken.
    fn show_list(&mut self) {
        let mut changes = std::mem::take(&mut self.listed);
        for (namespace, held) in lock(&self.shared.namespaces).iter().filter(|(name, _)| self.covers(name)) {
            for name in held.objects.keys() {
                changes.entry(Key::new(namespace, name)).or_default();
            }
        }
        self.shared.apply(changes.into_iter().collect());
    }

    fn covers(&self, namespace: &str) -> bool {
        self.namespace.as_deref().is_none_or(|own| own == namespace)
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        if !self.shared.source.outlives_watch {
            lock(&self.shared.namespaces).retain(|namespace, _| !self.covers(namespace));
        }
    }
}

fn widen(event: Event<PartialObjectMeta<DynamicObject>>) -> Event<DynamicObject> {
    let whole = |metadata| DynamicObject { types: None, metadata, data: Value::Null };
    match event {
        Event::Apply(object) => Event::Apply(whole(object.metadata)),
        Event::Delete(object) => Event::Delete(whole(object.metadata)),
        Event::Init => Event::Init,
        Event::InitApply(object) => Event::InitApply(whole(object.metadata)),
        Event::InitDone => Event::InitDone,
    }
}

fn is_forbidden(error: &watcher::Error) -> bool {
    use watcher::Error::{InitialListFailed, WatchError, WatchFailed, WatchStartFailed};
    match error {
        InitialListFailed(kube::Error::Api(status))
        | WatchStartFailed(kube::Error::Api(status))
        | WatchFailed(kube::Error::Api(status)) => status.code == 403,
        WatchError(status) => status.code == 403,
        _ => false,
    }
}
