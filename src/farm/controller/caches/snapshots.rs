//! The snapshots of all caches. They are watched only with a snapshot class, and nothing waits for
//! them: their CRDs are optional.

use std::collections::BTreeMap;
use std::sync::{Arc, MutexGuard};

use bko_farm_core::snapshot::{Snapshot, object};
use bko_runtime::lock;
use bko_runtime::watches::{PAGE, watch_all};
use futures::StreamExt;
use kube::api::DynamicObject;
use kube::runtime::WatchStreamExt;
use kube::runtime::watcher::{self, Event};
use kube::{Api, Client};

use super::Caches;

/// Snapshots by project key, oldest first.
pub(super) type ByKey = BTreeMap<String, Vec<Snapshot>>;

/// Why the snapshots are unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unknown {
    /// They have not been listed yet, or there is no class.
    Unread,
    /// The API server does not serve them to us.
    Unserved,
}

impl Caches {
    /// The snapshots of a project, oldest first.
    ///
    /// # Errors
    /// See [`Unknown`].
    pub fn snapshots(&self, key: &str) -> Result<Vec<Snapshot>, Unknown> {
        self.by_key().as_ref().map(|all| all.get(key).cloned().unwrap_or_default()).map_err(|why| *why)
    }

    /// The keys that have snapshots.
    pub(crate) fn keys_with_snapshots(&self) -> Vec<String> {
        self.by_key().iter().flat_map(BTreeMap::keys).cloned().collect()
    }

    fn by_key(&self) -> MutexGuard<'_, Result<ByKey, Unknown>> {
        lock(&self.snapshots)
    }

    pub(super) async fn follow_snapshots(self: Arc<Self>, client: Client) {
        let api = Api::<DynamicObject>::namespaced_with(client, &self.namespace, &object::resource());
        let watch = || Box::pin(watch_all(api.clone(), watcher::Config::default().page_size(PAGE)).default_backoff());
        let (mut events, mut listed) = (watch(), ByKey::new());
        while let Some(event) = events.next().await {
            match event {
                Ok(Event::Init) => listed.clear(),
                Ok(Event::InitApply(object)) => drop(store(&mut listed, &object, true)),
                Ok(Event::InitDone) => self.replace_snapshots(Ok(std::mem::take(&mut listed))),
                Ok(Event::Apply(object)) => self.note_snapshot(&object, true),
                Ok(Event::Delete(object)) => self.note_snapshot(&object, false),
                Err(watcher::Error::InitialListFailed(kube::Error::Api(status)))
                    if matches!(status.code, 403 | 404) =>
                {
                    if *self.by_key() != Err(Unknown::Unserved) {
                        tracing::warn!(error = status.message, "VolumeSnapshots cannot be listed: none are taken");
                        self.replace_snapshots(Err(Unknown::Unserved));
                    }
                }
                // The CRD was deleted. Only a new list finds out when it is back.
                Err(
                    watcher::Error::WatchError(status) | watcher::Error::WatchStartFailed(kube::Error::Api(status)),
                ) if status.code == 404 => events = watch(),
                Err(error) => tracing::warn!(
                    object.kind = "VolumeSnapshot",
                    error = bko_runtime::reason::of_watch(&error),
                    "watch failed, trying again"
                ),
            }
        }
    }

    fn replace_snapshots(&self, all: Result<ByKey, Unknown>) {
        *self.by_key() = all;
        self.keys().iter().for_each(|key| self.notify(key));
    }

    fn note_snapshot(&self, object: &DynamicObject, exists: bool) {
        let key = self.by_key().as_mut().ok().and_then(|all| store(all, object, exists));
        if let Some(key) = key {
            self.notify(&key);
        }
    }
}

/// Stores or removes a snapshot, and returns its key. One that is being deleted restores nothing.
fn store(all: &mut ByKey, object: &DynamicObject, exists: bool) -> Option<String> {
    let snapshot = Snapshot::read(object)?;
    let key = snapshot.key.clone();
    let own = all.entry(key.clone()).or_default();
    own.retain(|known| known.name != snapshot.name);
    if exists && object.metadata.deletion_timestamp.is_none() {
        own.push(snapshot);
        own.sort_by(|a, b| (a.created, &a.name).cmp(&(b.created, &b.name)));
    } else if own.is_empty() {
        all.remove(&key);
    }
    Some(key)
}
