//! What is watched in the whole cluster. IO: lists and watches.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, Weak};

use bko_apps_core::api::{Access, App, Build, MANAGER, ProcessStatus, Release, Review, Site, Volume, label};
use bko_apps_core::config::{Config, RoutingMode};
use bko_apps_core::reconcile::KINDS;
use bko_apps_core::{edge, kinds, project};
use bko_base::object::Live;
use bko_runtime::lock;
use bko_runtime::queue::Key;
use bko_runtime::watches::{Cache, Metadata, Source, Watch};
use bko_workload::architectures::Machine;
use bko_workload::live::LiveExt as _;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{LimitRange, Node, PersistentVolumeClaim, ResourceQuota};
use kube::Client;
use kube::core::ObjectMeta;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;

/// Watched only behind the edge: those of routes, and those that have the labels of our Services.
const SLICES: (&str, &str, &str) = ("discovery.k8s.io/v1", "EndpointSlice", "endpointslices");

/// Of an App, what other Apps, its sign-in and the metrics depend on. A pass reads its own App afresh.
#[derive(Deserialize)]
pub(crate) struct Outline {
    pub(crate) metadata: ObjectMeta,
    #[serde(default)]
    spec: Spec,
    status: Option<Status>,
}

#[derive(Default, Deserialize)]
struct Spec {
    #[serde(default)]
    domains: Vec<String>,
    access: Option<Access>,
    review: Option<Box<Review>>,
    #[serde(default)]
    processes: BTreeMap<String, ProcessSites>,
}

#[derive(Deserialize)]
struct ProcessSites {
    #[serde(default)]
    sites: BTreeMap<String, Site>,
}

#[derive(Deserialize)]
struct Status {
    #[serde(default)]
    domains: Vec<Served>,
    #[serde(default)]
    processes: BTreeMap<String, ProcessStatus>,
    previews: Option<IgnoredAny>,
}

#[derive(Deserialize)]
struct Served {
    host: String,
    #[serde(default)]
    served: bool,
}

impl Outline {
    pub(crate) fn access(&self) -> Access {
        self.spec.access.unwrap_or_default()
    }

    fn sites(&self) -> impl Iterator<Item = (&String, &Site)> {
        self.spec.processes.values().flat_map(|process| &process.sites)
    }

    /// The access of each site, by its name.
    pub(crate) fn site_access(&self) -> BTreeMap<&str, Access> {
        self.sites().map(|(name, site)| (name.as_str(), site.access.unwrap_or(self.access()))).collect()
    }

    /// Whether it asks for previews, or its status still tells of some.
    pub(crate) fn has_previews(&self) -> bool {
        self.spec.review.as_ref().is_some_and(|review| review.enabled)
            || self.status.as_ref().is_some_and(|status| status.previews.is_some())
    }

    pub(crate) fn processes(&self) -> Option<&BTreeMap<String, ProcessStatus>> {
        self.status.as_ref().map(|status| &status.processes)
    }

    pub(crate) fn asked(&self) -> BTreeSet<String> {
        let of_sites = self.sites().flat_map(|(_, site)| &site.domains);
        self.spec.domains.iter().chain(of_sites).map(|host| host.to_ascii_lowercase()).collect()
    }

    pub(crate) fn served(&self) -> BTreeSet<String> {
        let all = self.status.iter().flat_map(|status| &status.domains);
        all.filter(|domain| domain.served).map(|domain| domain.host.clone()).collect()
    }
}

/// Of a Build, what the queue depends on.
#[derive(Deserialize)]
#[serde(from = "Build")]
pub(crate) struct Ticket(pub(crate) Build);

impl From<Build> for Ticket {
    fn from(mut build: Build) -> Self {
        (build.spec.source, build.spec.settings, build.spec.processes, build.spec.reusable) = Default::default();
        if let Some(status) = &mut build.status {
            (status.steps, status.image, status.images, status.failure) = Default::default();
            status.conditions.retain(|condition| condition.type_ == bko_apps_core::queue::STALLED);
        }
        Self(build)
    }
}

/// An object that the controller has made. It is kept as text, since its tree takes many times the memory.
#[derive(Deserialize)]
#[serde(from = "Value")]
pub(crate) struct Owned {
    pub(crate) namespace: Option<String>,
    text: Box<str>,
    /// Lives while a pass or a reading holds it.
    tree: Mutex<Weak<Value>>,
}

impl From<Value> for Owned {
    fn from(object: Value) -> Self {
        let namespace = Live(&object).namespace().map(str::to_owned);
        // A copy has the exact size, and leaves no hole in the heap as shrinking would.
        let text = object.to_string();
        Self { namespace, text: text.as_str().into(), tree: Mutex::default() }
    }
}

impl Owned {
    /// A cache drops the `apiVersion` and the kind, which this puts back.
    pub(crate) fn value(&self, api_version: &str, kind: &str) -> Arc<Value> {
        let mut tree = lock(&self.tree);
        if let Some(object) = tree.upgrade() {
            return object;
        }
        // The text was written from a value, so it parses.
        let mut object: Value = serde_json::from_str(&self.text).unwrap_or_default();
        (object["apiVersion"], object["kind"]) = (api_version.into(), kind.into());
        let object = Arc::new(object);
        *tree = Arc::downgrade(&object);
        object
    }
}

/// The caches of one term.
pub(crate) struct Caches {
    pub(crate) apps: Cache<Outline>,
    pub(crate) builds: Cache<Ticket>,
    pub(crate) releases: Cache<Metadata>,
    pub(crate) jobs: Cache<Metadata>,
    pub(crate) nodes: Cache<Machine>,
    pub(crate) volumes: Cache<Volume>,
    pub(crate) claims: Cache<PersistentVolumeClaim>,
    pub(crate) quotas: Cache<ResourceQuota>,
    pub(crate) limit_ranges: Cache<LimitRange>,
    /// With `apiVersion` and kind, which a cache does not keep.
    pub(crate) owned: Vec<(&'static str, &'static str, Cache<Owned>)>,
}

/// Selects what the controller has made.
pub(crate) fn ours() -> String {
    format!("{}={MANAGER}", label::MANAGED_BY)
}

/// Keeps only what tells that an object has changed.
fn trigger(source: Source) -> Cache<Metadata> {
    let trim = |metadata: &mut ObjectMeta| {
        let (namespace, resource_version) = (metadata.namespace.take(), metadata.resource_version.take());
        *metadata = ObjectMeta { namespace, resource_version, ..ObjectMeta::default() };
    };
    Cache::new(Source { metadata_only: true, trim, ..source })
}

/// Whether an App is the one of its namespace.
pub(crate) fn is_project(key: &Key) -> bool {
    key.namespace == project::namespace(&key.name)
}

/// The App that a namespace would have.
pub(crate) fn app_of(namespace: &str) -> Option<Key> {
    Some(Key::new(namespace, namespace.strip_prefix(&project::namespace(""))?))
}

/// Whether a cached object, or null, is from before a write. A deletion names a UID and no version.
fn is_replaced(cached: Live<'_>, sent: Live<'_>) -> bool {
    if sent.version().is_none() && sent.uid().is_some() {
        return cached.uid() == sent.uid() && !cached.is_terminating();
    }
    cached.version() == sent.version()
}

impl Caches {
    pub(crate) fn new(config: &Config, has_http_routes: bool) -> Self {
        let owned = |(api_version, kind, plural): (&'static str, &'static str, &str)| {
            let resource = kinds::resource((api_version, kind, plural));
            let source = Source { labels: Some(ours()), index: Some(edge::SITE_OF_LABEL), ..Source::new(resource) };
            (api_version, kind, Cache::new(source))
        };
        let kinds = KINDS.into_iter().filter(|(_, kind, _)| has_http_routes || *kind != "HTTPRoute");
        let trim: fn(&mut ObjectMeta) = |metadata| (metadata.managed_fields, metadata.annotations) = (None, None);
        Self {
            apps: Cache::new(Source { trim, ..Source::of::<App>() }),
            builds: Cache::new(Source { trim, ..Source::of::<Build>() }),
            releases: trigger(Source::of::<Release>()),
            jobs: trigger(Source { labels: Some(ours()), ..Source::of::<Job>() }),
            nodes: Cache::new(Source { trim, ..Source::of::<Node>() }),
            volumes: Cache::new(Source::of::<Volume>()),
            claims: Cache::new(Source::of::<PersistentVolumeClaim>()),
            quotas: Cache::new(Source::of::<ResourceQuota>()),
            limit_ranges: Cache::new(Source::of::<LimitRange>()),
            owned: kinds.chain((config.routing.mode == RoutingMode::Edge).then_some(SLICES)).map(owned).collect(),
        }
    }

    pub(crate) fn watches(&self, client: &Client) -> Vec<Watch> {
        let mut watches = vec![
            self.apps.watch(client, None),
            self.builds.watch(client, None),
            self.releases.watch(client, None),
            self.jobs.watch(client, None),
            self.nodes.watch(client, None),
            self.volumes.watch(client, None),
            self.claims.watch(client, None),
            self.quotas.watch(client, None),
            self.limit_ranges.watch(client, None),
        ];
        watches.extend(self.owned.iter().map(|(.., cache)| cache.watch(client, None)));
        watches
    }

    /// What the controller has made in a namespace.
    pub(crate) fn objects(&self, namespace: &str) -> Vec<Arc<Value>> {
        self.typed(|cache| cache.list(namespace))
    }

    /// What it has made for an App in the edge's namespace.
    pub(crate) fn route(&self, key: &Key) -> Vec<Arc<Value>> {
        let names = [edge::route_name, edge::redirect_name, edge::challenge_name].map(|name| name(&key.name));
        self.typed(|cache| {
            let of_web = names.iter().filter_map(|name| cache.get(edge::NAMESPACE, name));
            of_web.chain(cache.indexed(edge::NAMESPACE, &key.name)).collect()
        })
    }

    fn typed(&self, find: impl Fn(&Cache<Owned>) -> Vec<Arc<Owned>>) -> Vec<Arc<Value>> {
        let mut objects = Vec::new();
        for (api_version, kind, cache) in &self.owned {
            objects.extend(find(cache).iter().map(|owned| owned.value(api_version, kind)));
        }
        objects
    }

    /// Whether the cache of an object's kind still has the state that a write has replaced. `None` without a cache.
    pub(crate) fn lags(&self, sent: &Value) -> Option<bool> {
        let sent = Live(sent);
        let (api_version, kind, cache) = self.owned.iter().find(|(_, kind, _)| sent.is(kind))?;
        let cached = cache.get(sent.namespace()?, sent.name()?).map(|it| it.value(api_version, kind));
        Some(is_replaced(Live(cached.as_deref().unwrap_or(&Value::Null)), sent))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn plans_share_one_tree_of_a_cached_object_and_the_last_frees_it() {
        let metadata = json!({"name": "shop-web", "namespace": "app-shop"});
        let owned: Owned = bko_base::json::from_value(&json!({"metadata": metadata})).unwrap();
        let (first, second) = (owned.value("v1", "Service"), owned.value("v1", "Service"));
        let whole = json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata});
        assert_eq!(*first, whole);
        assert!(Arc::ptr_eq(&first, &second));
        drop((first, second));
        assert_eq!(lock(&owned.tree).strong_count(), 0);
        assert_eq!(*owned.value("v1", "Service"), whole);
        assert_eq!(owned.namespace.as_deref(), Some("app-shop"));
    }

    #[test]
    fn a_cache_lags_until_it_shows_the_creation_the_update_or_the_deletion() {
        let at = |version: &str| json!({"uid": "a", "resourceVersion": version});
        let leaving = json!({"uid": "a", "resourceVersion": "2", "deletionTimestamp": "2026-01-01T00:00:00Z"});
        for (sent, before, after) in [
            (json!({}), json!(null), at("1")),
            (at("1"), at("1"), at("2")),
            (json!({"uid": "a"}), at("1"), json!(null)),
            (json!({"uid": "a"}), at("1"), leaving),
        ] {
            let [sent, before, after] = [sent, before, after].map(|metadata| json!({"metadata": metadata}));
            assert_eq!([&before, &after].map(|cached| is_replaced(Live(cached), Live(&sent))), [true, false], "{sent}");
        }
    }
}
