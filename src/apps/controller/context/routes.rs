//! Which change of a route, of a host or of the edge queues which App.

use std::collections::BTreeSet;
use std::sync::Arc;

use bko_apps_core::api::label;
use bko_apps_core::config::RoutingMode;
use bko_apps_core::edge::{self, CertificateRecord, NAME, NAMESPACE, WILDCARD};
use bko_apps_core::validate::WEB;
use bko_apps_core::{affinity, project};
use bko_base::object::Live;
use bko_runtime::lock;
use bko_runtime::queue::Key;
use bko_workload::live::LiveExt as _;
use k8s_openapi::api::core::v1::{ConfigMap, Service};
use serde_json::Value;

use super::Context;
use crate::caches::{Outline, app_of, is_project};
use crate::edge::{addresses, record};

fn key_of(app: &str) -> Key {
    Key::new(project::namespace(app), app)
}

/// The app of an object in its project or in the edge's namespace. Elsewhere anybody can set our labels.
fn owner(object: &Value) -> Option<Key> {
    match Live(object).namespace()? {
        NAMESPACE => Live(object).label(label::APP).map(key_of),
        namespace => app_of(namespace),
    }
}

impl Context {
    /// Takes in what the caches hold, and from now on each change. So the routes of Apps that were deleted while no
    /// controller ran get a pass too.
    pub(super) fn listen_to_routes(self: &Arc<Self>) {
        self.caches.apps.all().iter().for_each(|app| self.hosts_changed(None, Some(app)));
        self.caches.apps.subscribe(self, Self::hosts_changed);
        self.caches.apps.subscribe(self, Self::access_changed);
        for (api_version, kind, cache) in &self.caches.owned {
            let (api_version, kind) = (*api_version, *kind);
            for owned in cache.all() {
                self.route_changed(kind, None, Some(owned.value(api_version, kind).as_ref()));
            }
            cache.subscribe(self, move |context, old, new| {
                let [old, new] = [old, new].map(|owned| owned.map(|owned| owned.value(api_version, kind)));
                context.route_changed(kind, old.as_deref(), new.as_deref());
                if kind == "EndpointSlice" {
                    context.endpoints_changed(old.as_deref(), new.as_deref());
                }
            });
        }
        self.edge.config_maps.subscribe(self, Self::config_map_changed);
        self.edge.services.subscribe(self, Self::service_changed);
    }

    /// Those of these hosts that belong to other projects.
    pub(crate) fn taken(&self, key: &Key, mut hosts: Vec<String>) -> Vec<String> {
        let config = &self.environment.settings().config;
        let needs_proof = config.routing.mode == RoutingMode::Edge && config.edge.verify_domains;
        let made = |app: &str| self.caches.apps.get(&project::namespace(app), app)?.metadata.creation_timestamp.clone();
        let below = format!(".{}", config.routing.domain);
        hosts.retain(|host| {
            let label = host.strip_suffix(below.as_str());
            let counts = |app: &str| !self.has_edge() || self.hands_over(&key_of(app), host);
            // Nobody can ask for a host below the platform's domain, so asking for one blocks nobody.
            self.hosts.is_taken(host, &key.name, needs_proof || label.is_some(), counts, made)
                || label.is_some_and(|label| self.is_of_namesake(key, host, label))
        });
        hosts
    }

    /// Whether the host of a site is the own host of another app. A site that is already served keeps it.
    fn is_of_namesake(&self, key: &Key, host: &str, label: &str) -> bool {
        let is_served = [&self.hosts.served, &self.hosts.routed].iter().any(|it| it.apps(host).contains(&key.name));
        label != key.name && !is_served && self.caches.apps.get(&project::namespace(label), label).is_some()
    }

    /// Whether the edge has yet to take this host over from a route in the project.
    fn hands_over(&self, key: &Key, host: &str) -> bool {
        let Some(app) = self.caches.apps.get(&key.namespace, &key.name) else { return false };
        let (view, objects) = (self.edge.view(key, self.caches.route(key)), self.caches.objects(&key.namespace));
        objects.iter().any(|live| view.takes_over(live, &app.metadata) && edge::hosts_of(live).any(|it| it == host))
    }

    fn hosts_changed(&self, old: Option<&Outline>, new: Option<&Outline>) {
        let Some(key) = new.or(old).map(|app| Key::of(&app.metadata)).filter(is_project) else { return };
        let [before, after] = [old, new].map(|app| app.map(Outline::asked).unwrap_or_default());
        let asked = self.hosts.asked.replace(&key.name, &before, &after);
        let [before, after] = [old, new].map(|app| app.map(Outline::served).unwrap_or_default());
        self.queue_rivals(&key, [asked, self.hosts.served.replace(&key.name, &before, &after)].concat());
    }

    fn access_changed(&self, old: Option<&Outline>, new: Option<&Outline>) {
        let [before, after] = [old, new].map(|app| app.map(|app| (app.access(), app.site_access())));
        if let Some(app) = new.filter(|_| self.has_edge() && before != after) {
            self.wakes.add(Key::of(&app.metadata));
        }
    }

    fn route_changed(&self, kind: &str, old: Option<&Value>, new: Option<&Value>) {
        let Some((object, key)) = new.or(old).and_then(|object| Some((object, owner(object)?))) else { return };
        let is_of_edge = Live(object).namespace() == Some(NAMESPACE);
        if matches!(kind, "Ingress" | "HTTPRoute") {
            let hosts = |route: Option<&Value>| {
                BTreeSet::from_iter(route.into_iter().flat_map(edge::hosts_of).map(String::from))
            };
            let index = if is_of_edge { &self.hosts.served } else { &self.hosts.routed };
            let mut changed = index.replace(&key.name, &hosts(old), &hosts(new));
            // Such a route can cease to count while it keeps its hosts.
            if !is_of_edge && self.has_edge() {
                changed.extend(hosts(new));
            }
            self.queue_rivals(&key, changed);
        }
        let is_of_affinity = old.into_iter().chain(new).any(affinity::concerns);
        if (is_of_affinity || matches!(kind, "Ingress" | "Deployment" | "EndpointSlice")) && self.has_edge() {
            self.wakes.add(key.clone());
        }
        if is_of_edge {
            self.queue.add(key);
        }
    }

    fn queue_rivals(&self, key: &Key, hosts: Vec<String>) {
        let apps = hosts.iter().flat_map(|host| self.hosts.asked.apps(host));
        apps.filter(|app| *app != key.name).for_each(|app| self.queue.add(key_of(&app)));
    }

    fn endpoints_changed(&self, old: Option<&Value>, new: Option<&Value>) {
        let Some(slice) = new.or(old).map(Live) else { return };
        let Some(key) = slice.namespace().and_then(|namespace| self.project(namespace)) else { return };
        let [before, after] = [old, new].map(|slice| slice.map(|slice| Live(slice).endpoints()));
        if slice.label(edge::SERVICE_LABEL) == Some(project::workload(&key.name, WEB).as_str()) && before != after {
            lock(&self.edge.endpoints).insert(key.clone(), self.server.clock.now());
            self.queue.add(key);
        }
    }

    fn config_map_changed(&self, old: Option<&ConfigMap>, new: Option<&ConfigMap>) {
        let Some(metadata) = new.or(old).map(|map| &map.metadata) else { return };
        let identity = |map: &ConfigMap| (map.metadata.uid.clone(), map.metadata.deletion_timestamp.is_some());
        let told = |map: &ConfigMap| CertificateRecord { retry_at: None, ..record(map) };
        let is_news = old.map(told) != new.map(told);
        match (metadata.name.as_deref(), metadata.labels.as_ref().and_then(|labels| labels.get(label::APP))) {
            (Some(NAME), _) if old.map(identity) != new.map(identity) => self.queue_all_in_background(),
            (Some(WILDCARD), _) if is_news => self.queue_all_in_background(),
            (_, Some(app)) if is_news => self.queue.add(key_of(app)),
            _ => {}
        }
    }

    fn service_changed(&self, old: Option<&Service>, new: Option<&Service>) {
        let is_of_edge = new.or(old).is_some_and(|service| service.metadata.name.as_deref() == Some(NAME));
        if is_of_edge && old.map(addresses) != new.map(addresses) {
            self.queue_all_in_background();
        }
    }

    /// For what all apps share, and what seldom changes. No app that wakes or rolls waits behind them.
    fn queue_all_in_background(&self) {
        self.queue.add_background(self.caches.apps.all().iter().map(|app| Key::of(&app.metadata)));
    }
}
