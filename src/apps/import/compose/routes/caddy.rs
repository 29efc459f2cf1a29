//! The routes of a Caddyfile, and of the labels of caddy-docker-proxy. Pure.

mod handlers;
pub(super) mod plain;

use std::collections::BTreeMap;

use self::handlers::Handlers;
use super::super::route::{Address, Route};
use super::super::service::Service;
use super::directives::{Directive, named};
use super::on_host::{Forward, Site, local_port};
use super::proxies::{Labels, Proxies};
use super::{Open, Routes, for_all_paths, for_public_names, is_among, known, upstream};
use crate::import::amounts;

pub(super) const LABEL_READER: &str = "caddy-docker-proxy";
const GLOBAL_OPTIONS: &str = "acme_ca acme_dns admin auto_https debug email grace_period log persist_config";
/// The variables of caddy-docker-proxy that neither add to its configuration nor choose among containers.
const VARIABLES: &str = "CADDY_INGRESS_NETWORKS CADDY_DOCKER_POLLING_INTERVAL CADDY_DOCKER_NO_SCOPE";
/// Parts of the name of a label.
const DEEPEST: usize = 8;
/// Begins what stands for a variable whose value is not known.
const UNSET: &str = "$unset-";

/// The routes of labels such as `caddy.reverse_proxy: "{{upstreams 8080}}"`.
pub(super) fn routes(service: &Service<'_>, proxies: &Proxies<'_, '_>) -> Vec<Route> {
    let own = proxies.labels(service);
    let is_upstream = |name: &str| site_of(name).is_some() && name.contains("reverse_proxy");
    let Some((_, first)) = own.iter().find(|(name, _)| is_upstream(name)) else { return Vec::new() };
    label_routes(service, proxies).unwrap_or_else(|why| vec![Route::new(of_template(first).port, Err(why))])
}

fn label_routes(service: &Service<'_>, proxies: &Proxies<'_, '_>) -> Result<Vec<Route>, String> {
    labels(service, proxies)?;
    let running = proxies.running(LABEL_READER, service)?;
    running.iter().try_for_each(|proxy| has_stock_settings(proxy, proxies))?;
    let mut all = Vec::new();
    for site in sites(proxies.labels(service)) {
        let target = |upstream: &str| upstream.contains("upstreams").then(|| (0, of_template(upstream)));
        all.extend(site_routes(&site, target, &running, proxies)?.into_iter().map(|(_, route)| route));
    }
    Ok(all)
}

/// `{{upstreams [SCHEME] [PORT]}}`, perhaps with a scheme before it.
fn of_template(upstream: &str) -> Route {
    let words = || upstream.split([' ', '}', ':']);
    let scheme = words().find(|word| ["h2c", "https"].contains(word)).unwrap_or("http");
    upstream::route(scheme, Some(words().find_map(amounts::port).unwrap_or(80)))
}

/// Judges the sites in a service's labels. Caddy merges those of the same address, so other services' count too.
pub(super) fn labels(service: &Service<'_>, proxies: &Proxies<'_, '_>) -> Open {
    let own = sites(proxies.labels(service));
    if own.is_empty() {
        return Ok(());
    }
    let is_shared =
        |site: &Directive| own.iter().any(|one| addresses(one).any(|it| addresses(site).any(|other| it == other)));
    let others = Vec::from_iter(proxies.all_labels().flat_map(sites).filter(is_shared));
    own.iter().chain(&others).try_for_each(|site| handlers(site).map(drop))
}

/// `caddy` or `caddy_1`, if a label is that or lies below it.
pub(super) fn site_of(label: &str) -> Option<&str> {
    label.split('.').next().filter(|first| without_numbers(first) == "caddy")
}

/// A part of a label may have a number before it for its order, and one after it to stand twice.
fn without_numbers(part: &str) -> &str {
    part.trim_matches(|letter: char| letter.is_ascii_digit() || letter == '_')
}

fn sites(labels: &Labels) -> Vec<Directive> {
    let own = labels.iter().filter(|(name, _)| site_of(name).is_some());
    let mut sites = directives(own.map(|(name, value)| (name.as_str(), value.as_str())).collect(), 0);
    // The words of a site are only its addresses.
    for site in &mut sites {
        site.words.remove(0);
    }
    sites
}

/// Each part of a label's name is a directive within that of the part before it.
fn directives(labels: Vec<(&str, &str)>, depth: usize) -> Vec<Directive> {
    let mut parts = BTreeMap::<&str, (&str, Vec<(&str, &str)>)>::new();
    for (name, value) in labels {
        match name.split_once('.').filter(|_| depth < DEEPEST) {
            Some((first, rest)) => parts.entry(first).or_default().1.push((rest, value)),
            None => parts.entry(name).or_default().0 = value,
        }
    }
    let directive = |(part, (value, inner)): (&str, (&str, Vec<_>))| Directive {
        words: [without_numbers(part)].into_iter().chain(value.split_whitespace()).map(str::to_owned).collect(),
        block: Some(directives(inner, depth + 1)),
    };
    parts.into_iter().map(directive).collect()
}

/// Fails unless a caddy-docker-proxy does only what the labels of other services say.
pub(super) fn has_stock_settings(proxy: &Service<'_>, proxies: &Proxies<'_, '_>) -> Open {
    let is_stock = proxies.command(proxy).is_some_and(|words| words.iter().all(|word| word == "docker-proxy"));
    known(is_stock, || format!("the command of {}", proxy.name))?;
    for name in proxy.environment.entries.keys().filter(|name| name.starts_with("CADDY_")) {
        known(is_among(VARIABLES, name), || format!("the variable {name} of {}", proxy.name))?;
    }
    sites(proxies.labels(proxy)).iter().filter(|site| site.words.is_empty()).try_for_each(global_options)
}

/// A Caddyfile with the values of `{$NAME}` and `{$NAME:default}`.
pub(super) fn expanded(text: &str, proxy: &Service<'_>) -> String {
    let mut parts = text.split("{$");
    let mut whole = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (variable, rest) = part.split_once('}').unwrap_or((part, ""));
        let (name, default) = variable.split_once(':').map_or((variable, None), |(name, it)| (name, Some(it)));
        match proxy.environment.find(&[name]).or(default).filter(|value| !value.contains('$')) {
            Some(value) => whole.push_str(value),
            None => whole.extend([UNSET, name]),
        }
        whole.push_str(rest);
    }
    whole
}

/// The global options of a Caddyfile, and its sites.
fn split(mut all: Vec<Directive>) -> (Option<Directive>, Vec<Directive>) {
    let options = all.first().is_some_and(|first| first.words.is_empty()).then(|| all.remove(0));
    // The only site of a file needs no braces.
    if all.first().is_some_and(|first| first.block.is_none() && first.name() != "import") {
        all[0].block = Some(all.split_off(1));
    }
    (options, all)
}

/// `all` are the directives of a Caddyfile. Fails if it does more than to pass requests on.
pub(super) fn file_routes(
    all: Vec<Directive>,
    proxy: &Service<'_>,
    proxies: &Proxies<'_, '_>,
) -> Result<Routes, String> {
    let ((options, sites), mut routes) = (split(all), Routes::new());
    options.iter().try_for_each(global_options)?;
    for site in &sites {
        known(site.block.is_some(), || format!("the directive {} of {}", site.name(), proxy.name))?;
        routes.extend(site_routes(site, |url| upstream::of_url(url, proxies), &[proxy], proxies)?);
    }
    Ok(routes)
}

/// Whether a Caddyfile has a site that Caddy orders a certificate for, and so redirects to HTTPS.
pub(super) fn has_tls(all: Vec<Directive>) -> bool {
    let (options, sites) = split(all);
    let is_off = options.iter().flat_map(Directive::inner).any(|one| one.words == ["auto_https", "off"]);
    let has_tls = |address: &str| {
        let (name, port) = name_and_port(address);
        name.is_some_and(|name| !name.starts_with(['(', '$'])) && port != 80 && !address.starts_with("http://")
    };
    !is_off && sites.iter().filter(|site| site.block.is_some()).flat_map(addresses).any(has_tls)
}

/// The host names of a Caddyfile's sites. None if one is for every name, or if there is no site. A name that an unset
/// variable holds is empty.
pub(super) fn names(all: Vec<Directive>) -> Option<Vec<String>> {
    let (_, sites) = split(all);
    let own = sites.iter().filter(|site| site.block.is_some() && !site.name().starts_with('(')).flat_map(addresses);
    let name = |address| name_and_port(address).0.map(|it| if it.contains(UNSET) { "" } else { it }.to_owned());
    own.map(name).collect::<Option<Vec<_>>>().filter(|names| !names.is_empty())
}

/// The sites of a Caddy that runs on the host.
pub(super) fn on_host(file: &str, all: Vec<Directive>) -> Vec<Site> {
    let read = |site: &Directive| {
        let upstreams = named(site.inner(), "reverse_proxy").into_iter().flat_map(Directive::arguments);
        let forward = |it: handlers::Forward| {
            Some(Forward { port: local_port(&it.upstream)?, prefix: it.prefix, strip: it.strip })
        };
        let forwards = handlers(site).ok().and_then(|it| it.forwards.into_iter().map(forward).collect());
        Site { file: file.to_owned(), ports: upstreams.filter_map(local_port).collect(), forwards }
    };
    split(all).1.iter().map(read).collect()
}

fn global_options(block: &Directive) -> Open {
    let option =
        |one: &Directive| known(is_among(GLOBAL_OPTIONS, one.name()), || format!("Caddy's option {}", one.name()));
    block.inner().iter().try_for_each(option)
}

/// Each as `HOST`, `HOST:PORT` or `:PORT`, perhaps with a scheme and a path.
fn addresses(site: &Directive) -> impl Iterator<Item = &str> {
    site.words.iter().flat_map(|word| word.split(',')).filter(|address| !address.is_empty())
}

fn name_and_port(address: &str) -> (Option<&str>, u16) {
    let rest = address.rsplit("://").next().unwrap_or_default();
    let (name, port) = rest.rsplit_once(':').map_or((rest, None), |(name, port)| (name, amounts::port(port)));
    (Some(name).filter(|name| !name.is_empty()), port.unwrap_or(if address.starts_with("http://") { 80 } else { 443 }))
}

fn handlers(site: &Directive) -> Result<Handlers, String> {
    // A site for one path takes that path from the site for the whole host.
    let has_path = |address: &str| address.rsplit("://").next().is_some_and(|rest| rest.contains(['/', '(']));
    for_all_paths(addresses(site).any(has_path))?;
    // Such a site only leads to another name or to HTTPS, which the edge does for an app's domains.
    let keeps_path =
        |one: &Directive| one.name() == "redir" && one.words.get(1).is_some_and(|to| to.ends_with("{uri}"));
    if !site.inner().is_empty() && site.inner().iter().all(keeps_path) {
        return Ok(Handlers::default());
    }
    Handlers::of(site)
}

/// One route for each address and prefix. `target` finds the service of an upstream.
fn site_routes(
    site: &Directive,
    target: impl Fn(&str) -> Option<(usize, Route)>,
    running: &[&Service<'_>],
    proxies: &Proxies<'_, '_>,
) -> Result<Routes, String> {
    let (handlers, mut routes) = (handlers(site)?, Routes::new());
    let mut addresses = Vec::from_iter(addresses(site));
    addresses.extend(addresses.is_empty().then_some(""));
    for forward in &handlers.forwards {
        let (index, model) = target(&forward.upstream).ok_or("Caddy passes requests to a server outside this file")?;
        for address in &addresses {
            let (name, port) = name_and_port(address);
            let mut route = Route {
                address: Address {
                    name: name.map(str::to_lowercase),
                    port: Some(port).filter(|it| ![80, 443].contains(it)),
                },
                path: forward.prefix.clone(),
                strip: forward.strip,
                compresses: handlers.compresses,
                extras: handlers.extras.clone(),
                ..model.clone()
            };
            route.require(for_public_names(name));
            // A variable may hold a name as well as `:80`.
            let ports = if address.starts_with(UNSET) { vec![port, 80] } else { vec![port] };
            route.require(running.iter().try_for_each(|proxy| proxies.publishes(proxy, &ports)));
            routes.push((index, route));
        }
    }
    Ok(routes)
}
