//! The watches that keep the caches.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bko_farm_core::api::BuildProject;
use bko_farm_core::build::config::Base;
use bko_farm_core::cached::{Cached, CachedSet, Metadata};
use bko_farm_core::event_hints::{self, EventHint};
use bko_farm_core::volume::key_of_claim;
use bko_runtime::lock;
use bko_runtime::watches::{self, Cache, PAGE, Signal, Watch, retrying, watch_all, watch_object};
use futures::StreamExt;
use k8s_openapi::api::core::v1::{ConfigMap, Event as ClusterEvent};
use kube::runtime::watcher::{self, Event};
use kube::{Api, Client, ResourceExt};
use tokio_util::sync::CancellationToken;

use super::Caches;

/// A list of projects that is under way.
#[derive(Default)]
pub(super) struct Listing {
    /// The highest cached version when it began. The list replaces copies up to this one even by lower
    /// versions, since it may be of a restored cluster.
    before: u64,
    versions: BTreeMap<String, u64>,
}

impl Caches {
    /// Cancels `has_base` when the ConfigMap has been read, or is known to be missing.
    pub(super) async fn follow_base(self: Arc<Self>, client: Client, name: String, has_base: CancellationToken) {
        let api = Api::<ConfigMap>::namespaced(client, &self.namespace);
        let mut changes = retrying(watch_object(api, &name), "ConfigMap");
        while let Some(map) = changes.next().await {
            self.take_base(&name, map.and_then(|map| map.data).unwrap_or_default());
            has_base.cancel();
            self.keys().iter().for_each(|key| self.notify(key));
        }
    }

    /// A configuration that cannot be read leaves the last one in force.
    fn take_base(&self, name: &str, data: BTreeMap<String, String>) {
        let text = data.get("buildkitd.toml").map_or("", String::as_str);
        let parsed = Base::parse(text, data.get("gc").map(String::as_str));
        let mut base = lock(&self.base);
        match parsed {
            Ok(new) => {
                if let Some(warning) = new.warning() {
                    tracing::warn!(object.kind = "ConfigMap", object.name = name, "{warning}");
                }
                *base = (new, None);
            }
            Err(error) => {
                tracing::error!(object.kind = "ConfigMap", object.name = name, %error, "keeping the last configuration");
                base.1 = Some(error);
            }
        }
    }

    /// Projects are not kept in a [`Cache`]: answers to writes update them too, and one that cannot be decoded must not
    /// count as deleted, or its volume would be swept.
    pub(super) async fn follow_projects(self: Arc<Self>, client: Client) {
        let api = Api::<BuildProject>::namespaced(client, &self.namespace);
        let events = retrying(watch_all(api, watcher::Config::default().page_size(PAGE)), "BuildProject");
        let mut events = events.map(|event| event.modify(|project| project.metadata.managed_fields = None));
        let all = || self.projects.state().into_iter().map(|project| project.name_any());
        let mut listing = Listing::default();
        while let Some(event) = events.next().await {
            // The store shows a list only when it is complete.
            let listed = matches!(event, Event::InitDone);
            let mut changed: BTreeSet<_> = match &event {
                Event::Apply(p) | Event::Delete(p) => [p.name_any()].into(),
                Event::Init | Event::InitApply(_) => BTreeSet::new(),
                Event::InitDone => all().collect(),
            };
            self.take_project(event, &mut listing);
            if listed {
                changed.extend(all());
            }
            for name in changed {
                if self.project(&name).is_none() {
                    self.forget(&name);
                }
                self.notify(&name);
            }
        }
    }

    /// Stores an event, but keeps a cached copy that is newer: the answer to a write may overtake a
    /// watch or a list, even by the deletion of a project and the creation of the next.
    pub(super) fn take_project(&self, event: Event<BuildProject>, listing: &mut Listing) {
        let mut writer = lock(&self.writer);
        let newer = |p: &BuildProject| {
            let known = self.project(&p.name_any())?;
            (known.version() > p.version()).then(|| (*known).clone())
        };
        let event = match event {
            Event::Apply(p) => Event::Apply(newer(&p).unwrap_or(p)),
            Event::Delete(p) => {
                self.last_deletion.fetch_max(p.version(), Ordering::Relaxed);
                newer(&p).filter(|known| known.uid() != p.uid()).map_or(Event::Delete(p), Event::Apply)
            }
            Event::Init => {
                let before = self.projects.state().iter().map(|known| known.version()).max().unwrap_or(0);
                *listing = Listing { before, versions: BTreeMap::new() };
                Event::Init
            }
            Event::InitApply(p) => {
                listing.versions.insert(p.name_any(), p.version());
                // Parsing leaves spare room in every list. A copy has none.
                Event::InitApply(p.clone())
            }
            Event::InitDone => {
                let Listing { before, versions } = std::mem::take(listing);
                for (name, listed) in &versions {
                    if let Some(known) = self.project(name).filter(|known| known.version() > before.max(*listed)) {
                        writer.apply_watcher_event(&Event::InitApply((*known).clone()));
                    }
                }
                // The versions of a restored cluster are lower.
                self.last_deletion.store(0, Ordering::Relaxed);
                self.lists.fetch_add(1, Ordering::Relaxed);
                Event::InitDone
            }
        };
        writer.apply_watcher_event(&event);
    }

    /// Without permission to read Events only some reasons are missing.
    pub(super) async fn follow_events(self: Arc<Self>, client: Client) {
        let api = Api::<ClusterEvent>::namespaced(client, &self.namespace);
        let config = watcher::Config::default().fields(event_hints::SELECTOR).page_size(PAGE);
        let mut events = retrying(watch_all(api, config), "Event");
        while let Some(event) = events.next().await {
            let (Event::Apply(said) | Event::InitApply(said) | Event::Delete(said)) = &event else { continue };
            let Some((key, sign)) = EventHint::read(said) else { continue };
            let news = {
                let mut hints = self.hints();
                if matches!(event, Event::Delete(_)) {
                    let now = self.clock.now();
                    hints.retain(|_, hints| !hints.is_stale(now));
                    false
                } else {
                    hints.entry(key.clone()).or_default().note(sign)
                }
            };
            if news {
                self.notify(&key);
            }
        }
    }

    /// Cancels `has_daemons` when the objects of all five kinds have been listed.
    pub(super) async fn follow_daemons(self: Arc<Self>, client: Client, has_daemons: CancellationToken) {
        let mut watch = watches::merge(vec![
            self.watch(&client, &self.sets, is_news_of_set),
            self.watch(&client, &self.services, differs),
            self.watch(&client, &self.pods, differs),
            self.watch(&client, &self.budgets, differs),
            // A claim is patched with its cached version, so even a new version is news.
            self.watch(&client, &self.claims, |_, _| true),
        ]);
        while let Some(signal) = watch.next().await {
            if signal == Signal::Filled {
                has_daemons.cancel();
            }
        }
    }

    /// Watches one kind, and notifies the project of each object that appears, disappears or has news.
    fn watch<T>(self: &Arc<Self>, client: &Client, cache: &Cache<T>, is_news: fn(&T, &T) -> bool) -> Watch
    where
        T: AsRef<Metadata> + Send + Sync + 'static,
    {
        cache.subscribe(self, move |view, old, new| {
            let Some(Metadata { labels, name, .. }) = new.or(old).map(T::as_ref) else { return };
            if old.zip(new).is_none_or(|(old, new)| is_news(old, new))
                && let Some(key) = labels.project_key.as_deref().or_else(|| key_of_claim(name))
            {
                view.notify(key);
            }
        });
        cache.watch(client, Some(&self.namespace))
    }
}

/// Whether anything that is cached has changed, apart from the version.
fn differs<Spec, Status>(old: &Cached<Spec, Status>, new: &Cached<Spec, Status>) -> bool
where
    Spec: Default + PartialEq,
    Status: Default + PartialEq,
{
    let unversioned = |metadata: &Metadata| Metadata { resource_version: None, ..metadata.clone() };
    old.spec != new.spec || old.status != new.status || unversioned(&old.metadata) != unversioned(&new.metadata)
}

/// At zero, a pass asks the API server whether the pod is gone, which the cached fields do not show.
fn is_news_of_set(old: &CachedSet, new: &CachedSet) -> bool {
    !new.asks_for_pod() || differs(old, new)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn set(version: &str, replicas: i32, status: &Value) -> CachedSet {
        let set = json!({"metadata": {"resourceVersion": version}, "spec": {"replicas": replicas}, "status": status});
        bko_base::json::from_value(&set).unwrap()
    }

    #[test]
    fn a_change_of_fields_that_are_not_cached_is_news_only_at_zero() {
        let (none, one) = (json!({"replicas": 0}), json!({"replicas": 1}));
        assert!(!is_news_of_set(&set("1", 1, &none), &set("2", 1, &one)));
        assert!(is_news_of_set(&set("1", 0, &one), &set("2", 0, &none)), "a snapshot waits for this");
        assert!(is_news_of_set(&set("1", 0, &none), &set("2", 1, &none)));
        assert!(is_news_of_set(&set("1", 1, &one), &set("2", 1, &json!({"readyReplicas": 1}))));
        let mut deleted = set("2", 1, &one);
        deleted.metadata.deletion_timestamp = Some(jiff::Timestamp::UNIX_EPOCH);
        assert!(is_news_of_set(&set("1", 1, &one), &deleted));
    }
}
