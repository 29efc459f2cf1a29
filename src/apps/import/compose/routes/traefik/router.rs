//! One router of Traefik, in labels or in a file: where it leads, and for whom. Pure.

use bko_apps_core::paths::is_within;

use super::super::super::route::{Address, Route};
use super::super::proxies::{Labels, Proxies};
use super::super::{Open, for_public_names, is_among, known, upstream};
use super::middlewares::Effects;
use super::rule::{self, Alternative};
use super::settings::{EntryPoint, Settings};
use super::{ROUTERS, SERVICES, items, names, options};
use crate::import::amounts;

/// The options of a router that are judged elsewhere, or that turn nobody away.
const ROUTER_OPTIONS: &str =
    "entrypoints middlewares observability priority rule rulesyntax service tls.certresolver tls.domains";
const SERVICE_OPTIONS: &str = "loadbalancer.healthcheck loadbalancer.passhostheader loadbalancer.responseforwarding \
    loadbalancer.server.port loadbalancer.server.scheme loadbalancer.servers loadbalancer.sticky";

/// Without a name, it is the router that Traefik makes for a container whose labels have none.
#[derive(Clone, Copy)]
pub(super) struct Router<'l> {
    pub(super) labels: &'l Labels,
    pub(super) name: &'l str,
    /// The index of the service that has these labels, or this file.
    pub(super) owner: usize,
}

impl<'l> Router<'l> {
    pub(super) fn all(labels: &'l Labels, owner: usize) -> Vec<Self> {
        names(labels, ROUTERS).into_iter().map(|name| Self { labels, name, owner }).collect()
    }

    pub(super) fn option(&self, option: &str) -> Option<&'l str> {
        self.labels.get(&format!("{ROUTERS}{}.{option}", self.name)).map(String::as_str)
    }

    pub(super) fn list(&self, option: &str) -> Vec<&'l str> {
        items(self.option(option).unwrap_or_default()).collect()
    }

    pub(super) fn title(&self) -> String {
        if self.name.is_empty() { "its router".to_owned() } else { format!("the router {}", self.name) }
    }

    pub(super) fn is_in_file(&self) -> bool {
        self.name.ends_with("@file")
    }

    /// Whether it leads to Traefik itself: to its dashboard, or nowhere.
    pub(super) fn is_internal(&self) -> bool {
        self.option("service").is_some_and(|service| service.ends_with("@internal"))
    }

    /// Whether a request may come to both.
    pub(super) fn shares_entry_point(&self, other: &Self) -> bool {
        let (own, others) = (self.list("entrypoints"), other.list("entrypoints"));
        own.is_empty() || others.is_empty() || own.iter().any(|name| others.contains(name))
    }

    pub(super) fn stated_priority(&self) -> Option<usize> {
        self.option("priority")?.parse().ok()
    }

    /// The index of the service that it leads to, with the port and the protocol. Traefik drops a router that names no
    /// service, if the labels define several.
    pub(super) fn target(&self, proxies: &Proxies<'_, '_>) -> Result<(usize, Route), String> {
        let unknown = || format!("{} names no service of this file", self.title());
        let own = names(self.labels, SERVICES);
        let Some(name) = self.list("service").first().or(own.first().filter(|_| own.len() == 1)).copied() else {
            let port = self.labels.get("traefik.port").and_then(|port| amounts::port(port));
            return own.is_empty().then(|| (self.owner, Route::new(port, Ok(())))).ok_or_else(unknown);
        };
        let of_services = proxies.all.iter().map(|service| proxies.labels(service)).enumerate();
        let of_files = proxies.all_labels().map(|labels| (self.owner, labels));
        let places = [(self.owner, self.labels)].into_iter().chain(of_services).chain(of_files);
        let mut defined = places.map(|(index, labels)| (index, options(labels, SERVICES, name)));
        let (index, options) = defined.find(|(_, options)| !options.is_empty()).ok_or_else(unknown)?;
        let value = |wanted: &str| options.iter().find(|(option, _)| *option == wanted).map(|(_, value)| *value);
        let (index, mut route) = if name.ends_with("@file") {
            value("loadbalancer.servers").and_then(|url| upstream::of_url(url, proxies)).ok_or_else(unknown)?
        } else {
            let port = value("loadbalancer.server.port").and_then(amounts::port);
            (index, upstream::route(value("loadbalancer.server.scheme").unwrap_or("http"), port))
        };
        for (option, _) in &options {
            route.require(known(is_among(SERVICE_OPTIONS, option), || format!("the option {option} of {name}")));
        }
        Ok((index, route))
    }

    /// Fails if it may put a login or the like before its service.
    pub(super) fn guards_nothing(&self, proxies: &Proxies<'_, '_>) -> Open {
        for (option, _) in options(self.labels, ROUTERS, self.name) {
            let is_known = option == "tls" || is_among(ROUTER_OPTIONS, option);
            known(is_known, || format!("the option {option} of {}", self.title()))?;
        }
        Effects::of(self.list("middlewares"), proxies).map(drop)
    }

    /// Whether it only sends visitors from HTTP to HTTPS.
    pub(super) fn only_redirects(&self, entry: Option<&EntryPoint>, proxies: &Proxies<'_, '_>) -> bool {
        let has_tls = options(self.labels, ROUTERS, self.name).iter().any(|(option, _)| is_among("tls", option));
        let redirects = Effects::of(self.list("middlewares"), proxies).is_ok_and(|effects| effects.redirects_to_https);
        redirects && !has_tls && !entry.is_some_and(|entry| entry.has_tls)
    }

    /// One route for each host and prefix of its rule, all like `model`.
    pub(super) fn routes(
        &self,
        model: &Route,
        all: &[&Settings],
        entry: Option<&EntryPoint>,
        proxies: &Proxies<'_, '_>,
    ) -> Vec<Route> {
        let of_entry = entry.into_iter().flat_map(|entry| items(&entry.middlewares));
        let effects = Effects::of(of_entry.chain(self.list("middlewares")), proxies).unwrap_or_default();
        let by_default = || Alternative {
            host: Some(proxies.all[self.owner].name.clone()),
            is_partial: !all.iter().all(|settings| settings.has_open_rule),
            ..Alternative::default()
        };
        let mut routes = Vec::new();
        for one in self.option("rule").map_or_else(|| vec![by_default()], rule::parse) {
            let mut route = Route { compresses: effects.compresses, extras: effects.extras.clone(), ..model.clone() };
            let what = || format!("the rule of {}, which asks for more than a host and a prefix,", self.title());
            route.require(known(!one.is_partial, what));
            // No authority signs `localhost`, so such a name only stands in for that of production.
            let is_signed = self.option("tls.certresolver").is_some();
            route.require(for_public_names(
                one.host.as_deref().filter(|host| !is_signed || !host.ends_with("localhost")),
            ));
            route.address = Address { name: one.host, port: entry.and_then(|entry| entry.port) };
            (route.path, route.excluded) = (one.prefix, one.excluded);
            routes.extend(stripped(route, &effects.prefixes));
        }
        routes
    }
}

/// The edge strips a whole path or nothing, so a prefix below a route becomes a path of its own.
fn stripped(mut route: Route, prefixes: &[String]) -> Vec<Route> {
    let mut below = Vec::new();
    // Traefik strips the first that fits.
    for prefix in prefixes.iter().filter(|prefix| !prefix.is_empty()) {
        if *prefix == route.path {
            route.strip = true;
            break;
        } else if is_within(prefix, &route.path) {
            below.push(Route { path: prefix.clone(), strip: true, ..route.clone() });
        } else if route.path.starts_with(prefix.as_str()) {
            route.require(Err("its route strips only a part of its path".into()));
        }
    }
    [route].into_iter().chain(below).collect()
}
