//! The routes that Traefik makes of labels and of its files. Pure.

pub(super) mod file;
mod middlewares;
mod router;
mod rule;
mod settings;

use std::collections::{BTreeMap, BTreeSet};

use bko_apps_core::paths::is_within;

use self::middlewares::Effects;
use self::router::Router;
use self::settings::Settings;
use super::super::route::Route;
use super::super::service::Service;
use super::proxies::{Labels, Proxies};
use super::{Open, Routes, is_among, known};

pub(super) const PROGRAM: &str = "traefik";
/// Bounds the work, since each router is compared with every other.
const MOST_ROUTERS: usize = 400;
const ROUTERS: &str = "traefik.http.routers.";
const SERVICES: &str = "traefik.http.services.";
const MIDDLEWARES: &str = "traefik.http.middlewares.";
/// The labels that are judged with their routers, or that decide nothing about HTTP.
const KNOWN_LABELS: &str = "traefik.http.routers traefik.http.services traefik.http.middlewares traefik.enable \
    traefik.docker traefik.swarm traefik.tcp traefik.udp traefik.constraint-label";

/// The names in a group of labels, such as those of the routers.
fn names<'l>(labels: &'l Labels, group: &str) -> BTreeSet<&'l str> {
    below(labels, group.to_owned()).filter_map(|(rest, _)| rest.split('.').next()).collect()
}

/// The options of one member of a group, with their values.
fn options<'l>(labels: &'l Labels, group: &str, name: &str) -> Vec<(&'l str, &'l str)> {
    below(labels, format!("{group}{name}.")).collect()
}

fn below(labels: &Labels, start: String) -> impl Iterator<Item = (&str, &str)> {
    labels.range(start.clone()..).map_while(move |(label, value)| Some((label.strip_prefix(&start)?, value.as_str())))
}

/// The items of a list of names, without the provider that labels belong to.
fn items(list: &str) -> impl Iterator<Item = &str> {
    let names = list.split(',').map(|item| item.trim().trim_end_matches("@docker").trim_end_matches("@swarm"));
    names.filter(|name| !name.is_empty())
}

/// The Traefiks of a file, by the names of their services.
pub(super) struct Traefiks<'p, 's, 'a> {
    proxies: &'p Proxies<'s, 'a>,
    settings: BTreeMap<&'s str, Result<Settings, String>>,
    elsewhere: Settings,
}

/// A router with what it leads to.
struct Judged<'l> {
    router: Router<'l>,
    target: usize,
    routes: Vec<Route>,
    /// Why it may protect a part of its service, which the edge would serve to anybody by another route.
    guard: Option<String>,
    /// Whether it passes no request on.
    is_idle: bool,
}

impl<'p, 's, 'a> Traefiks<'p, 's, 'a> {
    pub(super) fn new(proxies: &'p Proxies<'s, 'a>) -> Self {
        let all = proxies.all.iter().filter(|one| one.program().0 == PROGRAM);
        let settings = all.map(|proxy| (proxy.name.as_str(), Settings::of(proxy, proxies))).collect();
        Self { proxies, settings, elsewhere: Settings::elsewhere() }
    }

    /// Whether it is a Traefik with known settings that asks Docker for labels.
    pub(super) fn reads_labels(&self, proxy: &Service<'_>) -> bool {
        matches!(self.settings.get(proxy.name.as_str()), Some(Ok(settings)) if settings.reads_labels)
    }

    /// The routes in labels, and in the files of each Traefik that reads labels.
    pub(super) fn routes(&self) -> Routes {
        let mut routers = Vec::new();
        for (index, service) in self.proxies.all.iter().enumerate() {
            let own = label_routers(self.proxies.labels(service), index);
            if self.reads_labels(service) {
                routers.extend(own.into_iter().filter(|router| router.option("service").is_some()));
                routers.extend(self.file_routers(index));
            } else {
                routers.extend(own);
            }
        }
        self.judge(&routers)
    }

    /// The routes of a Traefik that has only files.
    pub(super) fn file_routes(&self, index: usize) -> Result<Routes, String> {
        let proxy = &self.proxies.all[index];
        if let Some(Err(why)) = self.settings.get(proxy.name.as_str()) {
            return Err(why.clone());
        }
        known(other_protocols(proxy, self.proxies).is_empty(), || format!("a TCP or UDP router of {}", proxy.name))?;
        Ok(self.judge(&self.file_routers(index)))
    }

    fn file_routers(&self, index: usize) -> Vec<Router<'p>> {
        let labels = self.proxies.file_labels(&self.proxies.all[index]).and_then(|labels| labels.as_ref().ok());
        labels.map(|labels| Router::all(labels, index)).unwrap_or_default()
    }

    fn judge(&self, routers: &[Router<'p>]) -> Routes {
        if routers.len() > MOST_ROUTERS {
            let refused = || Route::new(None, Err(format!("the file has more than {MOST_ROUTERS} routers")));
            let owners = BTreeSet::from_iter(routers.iter().map(|router| router.owner));
            return owners.into_iter().map(|owner| (owner, refused())).collect();
        }
        let all = Vec::from_iter(routers.iter().map(|router| self.judged(*router)));
        let mut found = Routes::new();
        for one in &all {
            let is_own_page = one.router.is_internal() && self.proxies.all[one.target].program().0 == PROGRAM;
            if is_own_page || (one.is_idle && all.iter().any(|other| other.target == one.target && !other.is_idle)) {
                continue;
            }
            for mut route in one.routes.iter().cloned() {
                for other in all.iter().filter(|other| other.router.shares_entry_point(&one.router)) {
                    route.require(is_unhindered(one, &route, other));
                }
                found.push((one.target, route));
            }
        }
        found
    }

    fn judged(&self, router: Router<'p>) -> Judged<'p> {
        let (proxies, target) = (self.proxies, router.target(self.proxies));
        // A service that is defined elsewhere may be this one, behind a login.
        let lost = target.as_ref().err().filter(|_| !router.is_internal()).cloned();
        let guard = router.guards_nothing(proxies).err().or(lost);
        let (target, mut model) = target.unwrap_or_else(|why| (router.owner, Route::new(None, Err(why))));
        model.require(guard.clone().map_or(Ok(()), Err));
        let all =
            self.in_charge(router, &proxies.all[target]).map_err(|why| model.require(Err(why))).unwrap_or_default();
        let admitted = all.iter().map(|settings| settings.admits(&router.list("entrypoints")));
        let entry = admitted.reduce(Result::and).and_then(|entry| entry.map_err(|why| model.require(Err(why))).ok());
        let only_redirects = router.only_redirects(entry, proxies);
        if only_redirects {
            model.require(Err(format!("{} only redirects", router.title())));
        }
        let routes = router.routes(&model, &all, entry, proxies);
        Judged { router, target, routes, guard, is_idle: only_redirects || router.is_internal() }
    }

    /// The settings of each Traefik that has this router.
    fn in_charge(&self, router: Router<'_>, target: &Service<'_>) -> Result<Vec<&Settings>, String> {
        let (owner, mut running) = (&self.proxies.all[router.owner], self.proxies.running(PROGRAM, target)?);
        running.retain(|proxy| !router.is_in_file() || proxy.name == owner.name);
        let mut all = Vec::new();
        for (name, settings) in running.iter().filter_map(|proxy| self.settings.get_key_value(proxy.name.as_str())) {
            let settings = settings.as_ref().map_err(String::clone)?;
            if !router.is_in_file() {
                settings.reads(router.labels, name)?;
            }
            all.push(settings);
        }
        if router.is_in_file() {
            return if all.is_empty() { Err(format!("{} does not start", owner.name)) } else { Ok(all) };
        }
        if all.is_empty() {
            self.elsewhere.reads(router.labels, PROGRAM)?;
            all.push(&self.elsewhere);
        }
        for name in router.labels.keys().filter(|name| name.starts_with("traefik.")) {
            known(is_among(KNOWN_LABELS, name), || format!("its label {name}"))?;
        }
        unused_middlewares(router.labels, self.proxies)?;
        Ok(all)
    }
}

fn label_routers(labels: &Labels, owner: usize) -> Vec<Router<'_>> {
    let has = |start: &str| labels.keys().any(|name| name.starts_with(start));
    let enabled = labels.get("traefik.enable").map(|value| value != "false");
    let is_http = has(ROUTERS) || has(SERVICES) || has("traefik.frontend.");
    if !enabled.unwrap_or(is_http) || (!is_http && (has("traefik.tcp.") || has("traefik.udp."))) {
        return Vec::new();
    }
    let mut routers = Router::all(labels, owner);
    routers.extend(routers.is_empty().then_some(Router { labels, name: "", owner }));
    routers
}

/// Fails if another router takes requests from a route of `one`, in a way that the edge would not.
fn is_unhindered(one: &Judged<'_>, route: &Route, other: &Judged<'_>) -> Open {
    let priority = one.router.stated_priority().or(one.router.option("rule").map(str::len));
    for rival in &other.routes {
        let is_same_port = rival.port.is_none() || route.port.is_none() || rival.port == route.port;
        if let Some(guard) = other.guard.as_ref().filter(|_| other.target == one.target && is_same_port) {
            return Err(guard.clone());
        }
        let is_dead_end = other.router.option("service") == Some("noop@internal")
            && !other.router.option("rule").is_some_and(rule::is_for_whole_hosts);
        let is_shorter = rival.path != route.path && is_within(&route.path, &rival.path) && rival.is_open();
        let comes_first = is_shorter && other.router.stated_priority() > priority;
        known(!rival.address.overlaps(&route.address) || !(is_dead_end || comes_first), || other.router.title())?;
    }
    Ok(())
}

/// The names in each list of middlewares.
fn used(labels: &Labels) -> impl Iterator<Item = &str> {
    let lists = labels.iter().filter(|(name, _)| name.contains("traefik.") && name.ends_with(".middlewares"));
    lists.flat_map(|(_, list)| items(list))
}

/// A platform that runs the file may apply a middleware that no label uses.
fn unused_middlewares(labels: &Labels, proxies: &Proxies<'_, '_>) -> Open {
    let is_unused = |name: &&str| !proxies.all_labels().flat_map(used).any(|other| other == *name);
    names(labels, MIDDLEWARES).into_iter().filter(is_unused).try_for_each(|name| Effects::of([name], proxies).map(drop))
}

/// Judges the middlewares that a service's labels use or define. Coolify applies each one that they define.
pub(super) fn middlewares(service: &Service<'_>, proxies: &Proxies<'_, '_>) -> Open {
    let labels = proxies.labels(service);
    used(labels).chain(names(labels, MIDDLEWARES)).try_for_each(|name| Effects::of([name], proxies).map(drop))
}

/// A loss for each TCP or UDP router in the files of a Traefik.
pub(super) fn other_protocols(proxy: &Service<'_>, proxies: &Proxies<'_, '_>) -> Vec<String> {
    let Some(Ok(labels)) = proxies.file_labels(proxy) else { return Vec::new() };
    let all = ["traefik.tcp.routers.", "traefik.udp.routers."].into_iter().flat_map(|group| names(labels, group));
    all.map(|name| format!("the router {name} is not for HTTP; add its port to `publicPorts`")).collect()
}
