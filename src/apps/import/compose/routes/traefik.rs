//! The route that Traefik makes of labels. Pure.

mod settings;

use std::collections::BTreeSet;
use std::sync::LazyLock;

use regex::Regex;

use self::settings::Settings;
use super::super::service::Service;
use super::proxies::{Labels, Proxies};
use super::{Open, Route, is_among, is_forwarding_header, known};
use crate::import::amounts;

const ROUTERS: &str = "traefik.http.routers.";
const SERVICES: &str = "traefik.http.services.";
const MIDDLEWARES: &str = "traefik.http.middlewares.";
/// The labels outside these three groups that decide nothing about HTTP.
const OTHER_LABELS: &str = "traefik.enable traefik.docker traefik.swarm traefik.tcp traefik.udp";
/// The options of a router that are judged elsewhere, or that turn nobody away.
const ROUTER_OPTIONS: &str =
    "entrypoints middlewares observability priority rule rulesyntax service tls.certresolver tls.domains";
const SERVICE_OPTIONS: &str = "loadbalancer.healthcheck loadbalancer.passhostheader loadbalancer.responseforwarding \
    loadbalancer.server.port loadbalancer.server.scheme loadbalancer.sticky";
/// The types of middlewares that turn nobody away. `headers` and `chain` depend on their options.
const HARMLESS: &str =
    "buffering circuitbreaker compress contenttype inflightreq ratelimit redirectscheme retry stripprefix";
/// Chains within chains.
const DEEPEST: usize = 4;

/// The matchers of a rule that every visitor can fulfil on every path.
#[expect(clippy::expect_used, reason = "a constant, which the tests use")]
static OPEN_MATCHER: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r#"host(?:regexp)?\((?:`[^`]*`|"[^"]*"|[ ,])+\)|pathprefix\([`"]/[`"]\)"#).expect("it is valid")
});

/// A router in the labels of one service. Without a name, it is the one that Traefik makes if they have none.
struct Router<'l> {
    labels: &'l Labels,
    name: &'l str,
}

/// The names in a group of labels, such as those of the routers.
fn names<'l>(labels: &'l Labels, group: &str) -> BTreeSet<&'l str> {
    labels.keys().filter_map(|label| label.strip_prefix(group)?.split('.').next()).collect()
}

/// The options of one member of a group, with their values.
fn options<'l>(labels: &'l Labels, group: &str, name: &str) -> Vec<(&'l str, &'l str)> {
    let start = format!("{group}{name}.");
    labels.iter().filter_map(|(label, value)| Some((label.strip_prefix(&start)?, value.as_str()))).collect()
}

/// The items of a list of names, without the provider that labels belong to.
fn items(list: &str) -> impl Iterator<Item = &str> {
    let names = list.split(',').map(|item| item.trim().trim_end_matches("@docker").trim_end_matches("@swarm"));
    names.filter(|name| !name.is_empty())
}

fn is_open_rule(rule: &str) -> bool {
    !rule.is_empty() && OPEN_MATCHER.replace_all(rule, "").chars().all(|letter| "&|() \n".contains(letter))
}

pub(super) fn route(service: &Service<'_>, proxies: &Proxies<'_, '_>) -> Option<Route> {
    let labels = proxies.labels(service);
    let has = |start: &str| labels.keys().any(|name| name.starts_with(start));
    let enabled = labels.get("traefik.enable").map(|value| value != "false");
    let is_http = has(ROUTERS) || has(SERVICES) || has("traefik.frontend.");
    if !enabled.unwrap_or(is_http) || (!is_http && (has("traefik.tcp.") || has("traefik.udp."))) {
        return None;
    }
    let mut routers = Vec::from_iter(names(labels, ROUTERS).into_iter().map(|name| Router { labels, name }));
    routers.extend(routers.is_empty().then_some(Router { labels, name: "" }));
    let open = open_router(service, &routers, proxies);
    let port = open.as_ref().map_or(&routers[0], |router| *router).port();
    Some(Route::new(port.or_else(|| amounts::port(labels.get("traefik.port")?)), open.map(drop)))
}

/// A router that takes every request to the service, if no other one protects a part of it.
fn open_router<'r, 'l>(
    service: &Service<'_>,
    routers: &'r [Router<'l>],
    proxies: &Proxies<'_, '_>,
) -> Result<&'r Router<'l>, String> {
    let labels = proxies.labels(service);
    labels.keys().filter(|name| name.starts_with("traefik.")).try_for_each(|name| label(name))?;
    middlewares(service, proxies)?;
    routers.iter().try_for_each(Router::leads_here)?;
    foreign_routers(labels, proxies)?;
    let running = proxies.running("traefik", service)?;
    let mut all = running.into_iter().map(|proxy| Settings::of(proxy, proxies)).collect::<Result<Vec<_>, _>>()?;
    all.extend(all.is_empty().then(Settings::elsewhere));
    let by_default = all.iter().all(|settings| settings.exposes_by_default);
    if !labels.get("traefik.enable").map_or(by_default, |value| value == "true") {
        return Err("it lacks the label traefik.enable=true".into());
    }
    let judged = routers.iter().map(|router| router.takes_everything(&all, proxies).map(|()| router));
    judged.reduce(|first, next| if first.is_ok() || next.is_err() { first } else { next }).unwrap_or(Err(String::new()))
}

fn label(name: &str) -> Open {
    let option = |group: &str| Some(name.strip_prefix(group)?.split_once('.')?.1);
    let is_known = match (option(ROUTERS), option(SERVICES)) {
        (Some(option), _) => option == "tls" || is_among(ROUTER_OPTIONS, option),
        (_, Some(option)) => is_among(SERVICE_OPTIONS, option),
        _ => name.starts_with(MIDDLEWARES) || is_among(OTHER_LABELS, name),
    };
    known(is_known, || format!("its label {name}"))
}

/// Judges the middlewares that a service's labels use or define. Coolify applies each one that they define.
pub(super) fn middlewares(service: &Service<'_>, proxies: &Proxies<'_, '_>) -> Open {
    let labels = proxies.labels(service);
    let lists = labels.iter().filter(|(name, _)| name.contains("traefik.") && name.ends_with(".middlewares"));
    let used = lists.flat_map(|(_, list)| items(list));
    used.chain(names(labels, MIDDLEWARES)).try_for_each(|name| middleware(name, proxies, 0))
}

/// The options of a middleware, which the labels of any service may define.
fn definition<'p>(name: &str, proxies: &'p Proxies<'_, '_>) -> Vec<(&'p str, &'p str)> {
    proxies.all_labels().flat_map(|labels| options(labels, MIDDLEWARES, name)).collect()
}

fn middleware(name: &str, proxies: &Proxies<'_, '_>, depth: usize) -> Open {
    let options = definition(name, proxies);
    known(!options.is_empty() && depth < DEEPEST, || format!("the middleware {name}, which no label defines,"))?;
    for (option, value) in options {
        let is_harmless = match option.strip_prefix("headers.") {
            Some(header) => match header.strip_prefix("customrequestheaders.") {
                Some(header) => is_forwarding_header(header),
                None => !header.starts_with("allowedhosts"),
            },
            None if option == "chain.middlewares" => {
                items(value).try_for_each(|inner| middleware(inner, proxies, depth + 1))?;
                true
            }
            None => is_among(HARMLESS, option),
        };
        known(is_harmless, || format!("the middleware {name}"))?;
    }
    Ok(())
}

/// A router of another service may put a login before a path of this one, or lead a path of its host nowhere.
fn foreign_routers(own: &Labels, proxies: &Proxies<'_, '_>) -> Open {
    let services = names(own, SERVICES);
    let rules = own.iter().filter(|(name, _)| name.starts_with(ROUTERS) && name.ends_with(".rule"));
    let hosts = Vec::from_iter(rules.flat_map(|(_, rule)| OPEN_MATCHER.find_iter(rule)).map(|found| found.as_str()));
    for labels in proxies.all_labels().filter(|labels| !std::ptr::eq(*labels, own)) {
        for router in names(labels, ROUTERS).into_iter().map(|name| Router { labels, name }) {
            let (target, rule) = (router.service().unwrap_or_default(), router.option("rule").unwrap_or_default());
            let is_of_host = !rule.contains("host") || hosts.iter().any(|host| rule.contains(host));
            let is_dead_end = target == "noop@internal" && is_of_host && !is_open_rule(rule);
            known(!is_dead_end, || format!("the router {}", router.name))?;
            if services.contains(target) {
                router.middlewares().try_for_each(|name| middleware(name, proxies, 0))?;
            }
        }
    }
    Ok(())
}

impl<'l> Router<'l> {
    fn option(&self, option: &str) -> Option<&'l str> {
        self.labels.get(&format!("{ROUTERS}{}.{option}", self.name)).map(String::as_str)
    }

    fn service(&self) -> Option<&'l str> {
        items(self.option("service")?).next()
    }

    fn middlewares(&self) -> impl Iterator<Item = &'l str> + use<'l> {
        items(self.option("middlewares").unwrap_or_default())
    }

    fn port(&self) -> Option<u16> {
        let service = self.service().or_else(|| names(self.labels, SERVICES).first().copied())?;
        amounts::port(self.labels.get(&format!("{SERVICES}{service}.loadbalancer.server.port"))?)
    }

    /// Traefik drops a router that names no service, if the labels define several.
    fn leads_here(&self) -> Open {
        let services = names(self.labels, SERVICES);
        if self.service().map_or(services.len() <= 1, |service| services.contains(service)) {
            return Ok(());
        }
        Err(format!("the router {} names no service of its labels", self.name))
    }

    fn takes_everything(&self, all: &[Settings], proxies: &Proxies<'_, '_>) -> Open {
        let name = if self.name.is_empty() { "its router".to_owned() } else { format!("the router {}", self.name) };
        let is_open = self.option("rule").map_or(all.iter().all(|settings| settings.has_open_rule), is_open_rule);
        known(is_open, || format!("the rule of {name}, which asks for more than a host,"))?;
        let quoted = self.option("rule").unwrap_or_default().split(['`', '"']).skip(1).step_by(2);
        super::for_public_names(quoted.filter(|value| *value != "/"))?;
        let is_secure = options(self.labels, ROUTERS, self.name).iter().any(|(option, _)| is_among("tls", option));
        let redirects =
            |used: &str| definition(used, proxies).iter().any(|(option, _)| is_among("redirectscheme", option));
        if !is_secure && self.middlewares().any(redirects) {
            return Err(format!("{name} only redirects"));
        }
        let entry_points = Vec::from_iter(items(self.option("entrypoints").unwrap_or_default()));
        all.iter().try_for_each(|settings| settings.admits(&entry_points))
    }
}
