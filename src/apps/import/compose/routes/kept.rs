//! What does not work here in a proxy that keeps running as a process. Pure.

use super::super::nginx::{self, Plain};
use super::super::ports;
use super::super::service::Service;
use super::proxies::Proxies;
use super::{caddy, configured, for_public_names};

/// Where Docker answers for the names of containers.
const DOCKER_RESOLVER: &str = "127.0.0.11";
const RESOLVER_ADVICE: &str = "is Docker's resolver, which does not exist here, and nginx finds no process by its short \
    name in DNS; write each process's name into `proxy_pass` without a variable";
const TLS_ADVICE: &str = "this proxy stays a process, but the edge proxy handles TLS and sends it plain HTTP for the app's \
    hosts; make it serve every host on port 80, without certificates or a redirect to HTTPS";

pub(super) fn losses(service: &Service<'_>, proxies: &Proxies<'_, '_>) -> Vec<String> {
    let entries = service.environment.entries.iter();
    let variables = entries.filter(|(_, entry)| has_resolver(&entry.value.template));
    let mut losses =
        Vec::from_iter(variables.map(|(name, _)| format!("{DOCKER_RESOLVER} in {name} {RESOLVER_ADVICE}")));
    if service.is_proxy() || service.program().0 == "openresty" {
        let text = configured::words(service, proxies);
        if has_resolver(&text) && asks_resolver(&text) && !can_lose_resolver(service, proxies) {
            losses.push(format!("{DOCKER_RESOLVER} in its settings {RESOLVER_ADVICE}"));
        }
        let is_named = names(service, proxies).is_some_and(|names| !names.contains(&String::new()));
        let keeps_tls = (is_named || has_tls(service, proxies))
            && !nginx::can_lose_tls(service, proxies.folder, proxies.dotenv)
            && plain_caddyfile(service, proxies).is_none();
        losses.extend(keeps_tls.then(|| TLS_ADVICE.to_owned()));
    }
    losses
}

fn names(proxy: &Service<'_>, proxies: &Proxies<'_, '_>) -> Option<Vec<String>> {
    (proxy.program().0 == "caddy").then(|| caddy::names(configured::caddyfile(proxy, proxies)?))?
}

/// The path and the new text of a Caddyfile that serves only its own names, if it can serve any over plain HTTP.
pub(super) fn plain_caddyfile(proxy: &Service<'_>, proxies: &Proxies<'_, '_>) -> Option<(String, Plain)> {
    let is_public = |port| ports::is_public(proxy, port, proxies.dotenv);
    let has_https = ports::is_listed(proxy, 443, proxies.dotenv);
    let all = (proxy.program().0 == "caddy").then(|| configured::caddyfile(proxy, proxies))??;
    let (on_own_ports, named): (Vec<_>, Vec<_>) = all.into_iter().partition(caddy::plain::has_own_port);
    // Without port 443, an unset variable is likely to hold `:80`.
    let names = caddy::names(named).filter(|names| has_https || !names.contains(&String::new()))?;
    // A site on its own port gets the proxy published, so a site for a local name must not serve every host.
    if !on_own_ports.is_empty() && for_public_names(names.iter().map(String::as_str)).is_err() {
        return None;
    }
    // Pages that only a private port has must not move to a public one.
    if !ports::is_listed(proxy, 80, proxies.dotenv)
        || ((has_https || has_tls(proxy, proxies)) && !is_public(443) && is_public(80))
    {
        return None;
    }
    let file = configured::placed_caddyfile(proxy, proxies)?;
    let plain = caddy::plain::without_names(&file.text(proxies.folder)?, configured::caddyfile(proxy, proxies)?)?;
    Some((file.target, plain))
}

/// Whether it asks no resolver once the variables in its addresses are written out.
fn can_lose_resolver(proxy: &Service<'_>, proxies: &Proxies<'_, '_>) -> bool {
    let texts = nginx::settings(proxy, proxies.folder, proxies.dotenv);
    let asks = |text: &str| {
        let lines = text.lines().filter(|line| !line.trim_start().starts_with('#'));
        asks_resolver(&Vec::from_iter(lines.flat_map(str::split_whitespace)).join(" "))
    };
    let asking = Vec::from_iter(texts.iter().filter(|text| asks(text)));
    proxy.is_proxy()
        && !asking.is_empty()
        && texts.iter().any(|text| has_resolver(text))
        && asking.iter().all(|text| nginx::without_variables(text).is_some_and(|(fixed, _)| !asks(&fixed)))
}

fn has_resolver(text: &str) -> bool {
    text.split(|letter: char| !letter.is_ascii_digit() && letter != '.').any(|word| word == DOCKER_RESOLVER)
}

/// nginx asks its resolver only for an address with a variable, or for a server with `resolve`. The variables of a
/// template, such as `${API}`, are replaced before it starts.
fn asks_resolver(text: &str) -> bool {
    let words = Vec::from_iter(text.split([' ', ';']));
    let has_variable = |pair: &[&str]| pair[0].ends_with("_pass") && pair[1].replace("${", "").contains('$');
    words.windows(2).any(has_variable) || words.iter().any(|word| ["resolve", "nameserver"].contains(word))
}

/// Whether it expects to end TLS itself. Behind the edge it would then redirect for ever, or not start.
pub(super) fn has_tls(proxy: &Service<'_>, proxies: &Proxies<'_, '_>) -> bool {
    let text = configured::words(proxy, proxies);
    match proxy.program().0 {
        "caddy" => configured::caddyfile(proxy, proxies).is_some_and(caddy::has_tls),
        "traefik" => text.contains("certresolver") || text.contains("redirections"),
        _ => {
            text.contains("ssl_certificate ")
                || (text.contains(" 301 https://") && !text.contains("$http_x_forwarded_proto"))
        }
    }
}
