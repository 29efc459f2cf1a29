//! Whether a Caddyfile, or the labels of caddy-docker-proxy, pass every request on to one server. Pure.

use std::collections::BTreeSet;

use super::super::service::Service;
use super::directives::{Directive, named};
use super::proxies::{Labels, Proxies};
use super::{Open, Route, is_among, is_forwarding_header, known};
use crate::import::amounts;

const GLOBAL_OPTIONS: &str = "acme_ca acme_dns admin auto_https debug email grace_period log persist_config";
/// The variables of caddy-docker-proxy that neither add to its configuration nor choose among containers.
const VARIABLES: &str = "CADDY_INGRESS_NETWORKS CADDY_DOCKER_POLLING_INTERVAL CADDY_DOCKER_NO_SCOPE";

/// The route of labels such as `caddy.reverse_proxy: "{{upstreams 8080}}"`.
pub(super) fn route(service: &Service<'_>, proxies: &Proxies<'_, '_>) -> Option<Route> {
    let own = proxies.labels(service);
    let is_upstream = |name: &str| site_of(name).is_some() && name.contains("reverse_proxy");
    let (_, upstreams) = own.iter().find(|(name, _)| is_upstream(name))?;
    let open = labels(service, proxies).and_then(|()| {
        let sites = sites(own);
        known(upstreams.contains("upstreams"), || "a reverse_proxy to another server".into())?;
        has_one_upstream(&sites)?;
        proxies.running("caddy-docker-proxy", service)?.into_iter().try_for_each(|proxy| {
            has_stock_settings(proxy, proxies)?;
            sites.iter().try_for_each(|site| is_published(site, proxy, proxies))
        })
    });
    Some(Route::new(upstreams.split([' ', '}', ':']).find_map(amounts::port), open))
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
    own.iter().chain(&others).try_for_each(site)
}

/// `caddy` or `caddy_1`, if a label is that or lies below it.
fn site_of(label: &str) -> Option<&str> {
    label.split('.').next().filter(|first| without_numbers(first) == "caddy")
}

/// A part of a label may have a number before it for its order, and one after it to stand twice.
fn without_numbers(part: &str) -> &str {
    part.trim_matches(|letter: char| letter.is_ascii_digit() || letter == '_')
}

/// Each label becomes a directive of its own, within those that its name leads through.
fn sites(labels: &Labels) -> Vec<Directive> {
    let words = |text: &str| Vec::from_iter(text.split_whitespace().map(str::to_owned));
    let directive = |(name, value): (&String, &String)| {
        let mut parts =
            name.split('.').skip(1).take(4).map(|part| without_numbers(part).to_owned()).collect::<Vec<_>>();
        let last = Directive { words: [vec![parts.pop()?], words(value)].concat(), block: None };
        Some(parts.into_iter().rfold(last, |inner, name| Directive { words: vec![name], block: Some(vec![inner]) }))
    };
    let site = |key: &str| Directive {
        words: labels.get(key).map(|addresses| words(addresses)).unwrap_or_default(),
        block: Some(labels.iter().filter(|(name, _)| site_of(name) == Some(key)).filter_map(directive).collect()),
    };
    BTreeSet::from_iter(labels.keys().filter_map(|name| site_of(name))).into_iter().map(site).collect()
}

fn has_stock_settings(proxy: &Service<'_>, proxies: &Proxies<'_, '_>) -> Open {
    let is_stock = proxies.command(proxy).is_some_and(|words| words.iter().all(|word| word == "docker-proxy"));
    known(is_stock, || format!("the command of {}", proxy.name))?;
    for name in proxy.environment.entries.keys().filter(|name| name.starts_with("CADDY_")) {
        known(is_among(VARIABLES, name), || format!("the variable {name} of {}", proxy.name))?;
    }
    sites(proxies.labels(proxy)).iter().filter(|site| site.words.is_empty()).try_for_each(global_options)
}

/// `all` are the directives of a Caddyfile.
pub(super) fn forwards_everything(mut all: Vec<Directive>, proxy: &Service<'_>, proxies: &Proxies<'_, '_>) -> Open {
    if all.first().is_some_and(|first| first.words.is_empty()) {
        global_options(&all.remove(0))?;
    }
    // The only site of a file needs no braces.
    if all.first().is_some_and(|first| first.block.is_none() && first.name() != "import") {
        all[0].block = Some(all.split_off(1));
    }
    has_one_upstream(&all)?;
    for one in &all {
        known(one.block.is_some(), || format!("the directive {} of {}", one.name(), proxy.name))?;
        // A site for one path takes that path from the site for the whole host.
        is_for_whole_hosts(one)?;
        if !named(one.inner(), "reverse_proxy").is_empty() {
            site(one)?;
            is_published(one, proxy, proxies)?;
        }
    }
    Ok(())
}

fn global_options(block: &Directive) -> Open {
    let option =
        |one: &Directive| known(is_among(GLOBAL_OPTIONS, one.name()), || format!("Caddy's option {}", one.name()));
    block.inner().iter().try_for_each(option)
}

fn has_one_upstream(sites: &[Directive]) -> Open {
    let upstreams = named(sites, "reverse_proxy").into_iter().map(|one| one.arguments().join(" "));
    let distinct = BTreeSet::from_iter(upstreams.filter(|upstream| !upstream.is_empty()));
    if distinct.len() == 1 { Ok(()) } else { Err("Caddy does not pass all requests to one server".into()) }
}

/// Each as `HOST`, `HOST:PORT` or `:PORT`, perhaps with a scheme and a path.
fn addresses(site: &Directive) -> impl Iterator<Item = &str> {
    site.words.iter().flat_map(|word| word.split(',')).filter(|address| !address.is_empty())
}

fn is_published(site: &Directive, proxy: &Service<'_>, proxies: &Proxies<'_, '_>) -> Open {
    let port = |address: &str| {
        let stated = address.rsplit_once(':').and_then(|(_, port)| amounts::port(port));
        stated.unwrap_or(if address.starts_with("http://") { 80 } else { 443 })
    };
    let without_scheme = addresses(site).filter_map(|address| address.rsplit("://").next());
    super::for_public_names(without_scheme.filter_map(|address| address.split(':').next()))?;
    let ports = Vec::from_iter(addresses(site).map(port));
    proxies.publishes(proxy, if ports.is_empty() { &[443] } else { &ports })
}

fn is_for_whole_hosts(site: &Directive) -> Open {
    let has_path = |address: &str| address.rsplit("://").next().is_some_and(|rest| rest.contains(['/', '(']));
    super::for_all_paths(addresses(site).any(has_path))
}

fn site(site: &Directive) -> Open {
    is_for_whole_hosts(site)?;
    for one in site.inner() {
        let arguments = one.arguments();
        let has_only = |names: &str| one.inner().iter().all(|inner| is_among(names, inner.name()));
        let is_harmless = match one.name() {
            "reverse_proxy" => {
                super::for_all_paths(arguments.first().is_some_and(|first| first.starts_with(['/', '@'])))?;
                one.inner().iter().all(|inner| match inner.name() {
                    "header_up" => inner.words.get(1).is_some_and(|name| is_forwarding_header(name)),
                    name => is_among("flush_interval header_down health_interval health_uri lb_policy", name),
                })
            }
            "tls" => has_only("ca ciphers curves dns protocols resolvers"),
            "request_body" => has_only("max_size"),
            name => is_among("encode header log", name),
        };
        known(is_harmless, || format!("Caddy's directive {}", one.name()))?;
    }
    Ok(())
}
