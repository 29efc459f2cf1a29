//! What passes share, and which change queues which App. IO: none of its own.

mod routes;

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use bko_apps_core::api::{BuildPhase, MANAGER};
use bko_apps_core::config::RoutingMode;
use bko_apps_core::failures::Failures;
use bko_apps_core::preview;
use bko_apps_core::queue::{self, BuildQueue, Entry};
use bko_runtime::lock;
use bko_runtime::queue::{Key, Queue};
use bko_runtime::requests::Requests;
use bko_runtime::server::Server;
use bko_runtime::watches::{self, Cache};
use bko_workload::architectures::{Architectures, Machine};
use k8s_openapi::api::core::v1::Secret;
use kube::core::{ApiResource, ObjectMeta};

use crate::caches::{Caches, Outline, Ticket, app_of};
use crate::edge::Edge;
use crate::environment::Environment;
use crate::hosts::Hosts;
use crate::metrics::Metrics;
use crate::notices::Notices;
use crate::projects::Projects;
use crate::readings::Readings;
use crate::reports::Reports;

/// One term as leader.
pub(crate) struct Context {
    pub(crate) server: Server,
    pub(crate) requests: Requests,
    pub(crate) environment: Arc<dyn Environment>,
    pub(crate) metrics: Metrics,
    pub(crate) caches: Caches,
    pub(crate) edge: Edge,
    pub(crate) hosts: Hosts,
    pub(crate) projects: Projects,
    pub(crate) failures: Mutex<Failures>,
    pub(crate) readings: Readings,
    pub(crate) reports: Reports,
    pub(crate) queue: Queue,
    /// The apps that may be waking, or whose route may lack their access.
    pub(crate) wakes: Queue,
    /// The apps whose previews may need a pass.
    pub(crate) previews: Queue,
    pub(crate) notices: Notices,
    pub(crate) architectures: Mutex<Architectures>,
}

impl Context {
    pub(crate) fn new(
        server: Server,
        environment: Arc<dyn Environment>,
        metrics: Metrics,
        has_http_routes: bool,
    ) -> Self {
        Self {
            requests: Requests::new(server.client.clone(), MANAGER),
            caches: Caches::new(&environment.settings().config, has_http_routes),
            server,
            environment,
            metrics,
            edge: Edge::new(),
            hosts: Hosts::default(),
            projects: Projects::default(),
            failures: Mutex::default(),
            readings: Readings::default(),
            reports: Reports::default(),
            queue: Queue::default(),
            wakes: Queue::default(),
            previews: Queue::default(),
            notices: Notices::default(),
            architectures: Mutex::default(),
        }
    }

    pub(crate) fn has_edge(&self) -> bool {
        self.environment.settings().config.routing.mode == RoutingMode::Edge
    }

    /// Queues every App, and from now on each whose project changes. The caches must be filled.
    pub(crate) fn listen(self: &Arc<Self>) {
        let caches = &self.caches;
        self.listen_to_routes();
        caches.apps.subscribe(self, Self::app_changed);
        caches.builds.subscribe(self, Self::build_changed);
        caches.nodes.subscribe(self, Self::node_changed);
        self.listed(&caches.builds, "Build", |ticket| &ticket.0.metadata);
        self.listed(&caches.releases, "Release", |object| &object.metadata);
        self.listed(&caches.jobs, "Job", |object| &object.metadata);
        self.within(&caches.volumes, |object| object.metadata.namespace.as_deref());
        self.within(&caches.claims, |object| object.metadata.namespace.as_deref());
        self.within(&caches.quotas, |object| object.metadata.namespace.as_deref());
        self.within(&caches.limit_ranges, |object| object.metadata.namespace.as_deref());
        for (.., cache) in &caches.owned {
            self.within(cache, |owned| owned.namespace.as_deref());
        }
        *lock(&self.architectures) = Architectures::of(&caches.nodes.all());
        for app in caches.apps.all() {
            self.metrics.schedules.show(&Key::of(&app.metadata).namespace, None, app.processes());
        }
        self.queue_all();
    }

    /// Queues a project at each change of its Secrets after `version`. No right allows to watch those of all.
    pub(crate) fn watch_secrets(&self, key: &Key, version: String) -> impl Future<Output = ()> + use<> {
        let (readings, queue, own) = (self.readings.clone(), self.queue.clone(), key.clone());
        let (apps, previews) = (self.caches.apps.clone(), self.previews.clone());
        let changed = move |new: Option<&ObjectMeta>| {
            if apps.get(&own.namespace, &own.name).is_some_and(|app| app.has_previews()) {
                previews.add(own.clone());
            }
            readings.note(&own, "Secret", new);
            queue.add(own.clone());
        };
        let (client, secrets) = (self.server.client.clone(), ApiResource::erase::<Secret>(&()));
        watches::changes(client, secrets, key.namespace.clone(), version, changed)
    }

    fn within<K: Send + Sync + 'static>(self: &Arc<Self>, cache: &Cache<K>, namespace: fn(&K) -> Option<&str>) {
        cache.subscribe(self, move |context, old, new| {
            if let Some(key) = new.or(old).and_then(namespace).and_then(|namespace| context.project(namespace)) {
                context.queue.add(key);
            }
        });
    }

    /// The same for a kind that passes read themselves.
    fn listed<K: Send + Sync + 'static>(
        self: &Arc<Self>,
        cache: &Cache<K>,
        kind: &'static str,
        metadata: fn(&K) -> &ObjectMeta,
    ) {
        cache.subscribe(self, move |context, old, new| {
            let namespace = new.or(old).and_then(|object| metadata(object).namespace.as_deref());
            if let Some(key) = namespace.and_then(|namespace| context.project(namespace)) {
                context.readings.note(&key, kind, new.map(metadata));
                context.queue.add(key);
            }
        });
    }

    /// The App of a namespace, if it exists.
    fn project(&self, namespace: &str) -> Option<Key> {
        app_of(namespace).filter(|key| self.caches.apps.get(&key.namespace, &key.name).is_some())
    }

    fn app_changed(&self, old: Option<&Outline>, new: Option<&Outline>) {
        if let Some(key) = new.or(old).map(|app| Key::of(&app.metadata)) {
            self.readings.note(&key, "App", new.map(|app| &app.metadata));
            let [before, after] = [old, new].map(|app| app.and_then(Outline::processes));
            self.metrics.schedules.show(&key.namespace, before, after);
            self.queue.add(key);
        }
        if new.is_none() {
            self.queue_admitted();
        }
    }

    fn build_changed(&self, old: Option<&Ticket>, new: Option<&Ticket>) {
        if old.map(|old| old.0.phase()) != new.map(|new| new.0.phase()) {
            self.queue_admitted();
        }
        let [before, after] = [old, new].map(|ticket| ticket?.0.status.as_ref()?.standby_until.as_ref());
        if after.is_some() && before != after {
            let (tickets, cap) = (self.caches.builds.all(), self.environment.settings().config.max_builds);
            let displaced = queue::displaced(tickets.iter().map(|ticket| &ticket.0), self.server.clock.now(), cap);
            if let Some(key) = displaced.and_then(|namespace| self.project(namespace)) {
                self.queue.add(key);
            }
        }
    }

    fn node_changed(&self, old: Option<&Machine>, new: Option<&Machine>) {
        if old != new {
            let now = Architectures::of(&self.caches.nodes.all());
            let before = std::mem::replace(&mut *lock(&self.architectures), now.clone());
            if before.all != now.all {
                self.queue_all();
            }
        }
    }

    pub(crate) fn queue_all(&self) {
        self.caches.apps.all().iter().for_each(|app| self.queue.add(Key::of(&app.metadata)));
    }

    /// Queues the projects whose turn has come.
    pub(crate) fn queue_admitted(&self) {
        let waits = |namespace: &String| {
            self.caches.builds.list(namespace).iter().any(|ticket| ticket.0.phase() == BuildPhase::Queued)
        };
        let admitted = self.admitted(None);
        admitted.into_iter().filter(waits).filter_map(|name| app_of(&name)).for_each(|key| self.queue.add(key));
    }

    /// The namespaces whose waiting build may start, as the project `asker` sees the queue.
    pub(crate) fn admitted(&self, asker: Option<&Key>) -> BTreeSet<String> {
        let cap = self.environment.settings().config.max_builds;
        self.read_build_queue(asker, |queue| queue.admitted(cap))
    }

    /// Describes the builds ahead of a project's waiting one.
    pub(crate) fn builds_ahead(&self, key: &Key) -> Option<String> {
        self.read_build_queue(Some(key), |queue| queue.ahead_of(&key.namespace))
    }

    /// A Build that no pass can end holds no slot. But a failing project sees its own build, which may be the fix.
    fn read_build_queue<T>(&self, asker: Option<&Key>, read: impl FnOnce(&BuildQueue<'_>) -> T) -> T {
        let unfinished = self.caches.builds.all().into_iter().filter(|ticket| !ticket.0.phase().has_ended());
        let counted = Vec::from_iter(unfinished.filter_map(|ticket| {
            let key = app_of(ticket.0.metadata.namespace.as_deref()?)?;
            let app = self.caches.apps.get(&key.namespace, &key.name)?;
            let is_failing = self.projects.is_denied(&key) || lock(&self.failures).is_failing(&key.to_string());
            (!is_failing || asker == Some(&key)).then_some((ticket, app))
        }));
        let entries =
            counted.iter().map(|(ticket, app)| Entry { build: &ticket.0, parent: preview::parent(&app.metadata) });
        read(&BuildQueue::new(entries, self.server.clock.now()))
    }
}
