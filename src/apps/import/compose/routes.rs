//! The routes to a service that a proxy learns from labels, variables or a template. Pure.

use serde_json::Value;

use super::super::{Folder, amounts};
use super::interpolation::Dotenv;
use super::service::Service;

/// Parts of the names and types of Traefik's middlewares that turn nobody away.
const HARMLESS: [&str; 11] =
    ["redirect", "compress", "gzip", "header", "prefix", "https", "hsts", "cors", "ratelimit", "buffering", "retry"];
/// Parts of the names of rules that ask for a login or for a certain address.
const GUARDS: [&str; 10] =
    ["auth", "allow", "whitelist", "deny", "sso", "remote_ip", "client_ip", "clientip", "internal", "private"];

#[derive(Clone, Copy)]
pub(super) struct Route {
    /// The port in the container, if the route names it.
    pub(super) port: Option<u16>,
    /// Whether the proxy may turn some visitors away.
    pub(super) is_guarded: bool,
}

/// Names and values, in lower case.
type Labels = [(String, String)];

pub(super) fn of(service: &Service<'_>, folder: &Folder<'_>, dotenv: &Dotenv) -> Option<Route> {
    combined(service, [coolify(service), dokploy(service, folder)], dotenv)
}

/// The route that a reverse proxy has to this service. Routes of Coolify's and Dokploy's templates do not count.
pub(super) fn of_proxy(service: &Service<'_>, dotenv: &Dotenv) -> Option<Route> {
    combined(service, [None, None], dotenv)
}

fn combined(service: &Service<'_>, of_templates: [Option<Route>; 2], dotenv: &Dotenv) -> Option<Route> {
    let pairs = [service.keys.get("labels").pairs(), service.keys.get("deploy").get("labels").pairs()].concat();
    let labels = Vec::from_iter(pairs.into_iter().map(|(name, _, value)| {
        (name.to_lowercase(), dotenv.expand(&value.unwrap_or_default()).template.to_lowercase())
    }));
    let all = of_templates.into_iter().chain([traefik(&labels), caddy(&labels), nginx_proxy(service)]);
    let route = all.flatten().reduce(|first, next| Route {
        port: first.port.or(next.port),
        is_guarded: first.is_guarded || next.is_guarded,
    })?;
    Some(Route { is_guarded: route.is_guarded || has_traefik_guard(&labels), ..route })
}

pub(super) fn names_guard(text: &str) -> bool {
    GUARDS.iter().any(|word| text.contains(word))
}

/// `SERVICE_URL_NAME_PORT` asks for a route if it stands alone or has a path. Elsewhere it only reads an address,
/// which is the service's own if it has the service's name.
fn coolify(service: &Service<'_>) -> Option<Route> {
    let own = service.name.to_ascii_uppercase().replace(['-', '.'], "_");
    let (mut declared, mut read) = (Vec::<(bool, String, Option<u16>)>::new(), Vec::new());
    for (name, _, value) in service.keys.get("environment").pairs() {
        let value = value.unwrap_or_default();
        if let Some((address, port)) = coolify_address(&name).filter(|_| value.is_empty() || value.starts_with('/')) {
            declared.push((value.len() > 1, address.to_owned(), port));
        }
        let words = value.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
        let addresses = words.chain([name.as_str()]).filter_map(coolify_address);
        read.extend(addresses.filter(|(name, _)| *name == own).map(|(_, port)| port));
    }
    declared.sort_by_key(|(has_path, ..)| *has_path);
    // A further address, such as one for metrics, does not tell the port of the first.
    let first = declared.first().map(|(_, address, _)| address.clone());
    declared.retain(|(_, address, _)| Some(address) == first.as_ref());
    // A route for one path leaves the others private.
    let is_guarded = declared.first().is_some_and(|(has_path, ..)| *has_path);
    let port = declared.into_iter().map(|(.., port)| port).chain(read).reduce(Option::or)?;
    Some(Route { port, is_guarded })
}

pub(super) fn coolify_address(variable: &str) -> Option<(&str, Option<u16>)> {
    let rest = variable.strip_prefix("SERVICE_URL_").or_else(|| variable.strip_prefix("SERVICE_FQDN_"))?;
    let with_port = rest.rsplit_once('_').and_then(|(name, port)| Some((name, Some(amounts::port(port)?))));
    Some(with_port.unwrap_or((rest, None)))
}

/// Dokploy keeps the domains in a `template.toml` beside the Compose file.
fn dokploy(service: &Service<'_>, folder: &Folder<'_>) -> Option<Route> {
    let template: Value = toml::from_str(&folder.text(&folder.beside("template.toml"))?).ok()?;
    let has_path = |domain: &&Value| domain["path"].as_str().is_some_and(|path| path.len() > 1);
    let domains = template["config"]["domains"].as_array()?.iter();
    let domain = domains.filter(|domain| domain["serviceName"] == service.name).min_by_key(has_path)?;
    Some(Route { port: amounts::port(domain["port"].to_string().trim_matches('"')), is_guarded: has_path(&domain) })
}

fn traefik(labels: &Labels) -> Option<Route> {
    let has = |start: &str| labels.iter().any(|(name, _)| name.starts_with(start));
    let enabled = labels.iter().find(|(name, _)| name == "traefik.enable").map(|(_, value)| value != "false");
    let is_http = has("traefik.http.routers.") || has("traefik.http.services.") || has("traefik.frontend.");
    let is_other = has("traefik.tcp.") || has("traefik.udp.");
    let mut ports = labels.iter().filter(|(name, _)| {
        name == "traefik.port" || (name.starts_with("traefik.http.") && name.ends_with(".loadbalancer.server.port"))
    });
    let port = ports.find_map(|(_, port)| amounts::port(port));
    let rules =
        labels.iter().filter(|(name, _)| name.starts_with("traefik.") && name.rsplit('.').next() == Some("rule"));
    let limits = rules.map(|(_, rule)| {
        let has_prefix = rule.replace("pathprefix(`/`)", "").contains("pathprefix");
        has_prefix || rule.contains("clientip(") || rule.contains("path(")
    });
    let is_guarded = limits.reduce(|all, next| all && next).unwrap_or(false);
    (enabled.unwrap_or(is_http) && (is_http || !is_other)).then_some(Route { port, is_guarded })
}

/// A middleware is judged by its type if these labels define it, and else by its name.
fn has_traefik_guard(labels: &Labels) -> bool {
    let may_guard = |text: &str| names_guard(text) || !HARMLESS.iter().any(|word| text.contains(word));
    let is_defined = |used: &str| {
        let start = format!("traefik.http.middlewares.{}.", used.trim().trim_end_matches("@docker"));
        labels.iter().any(|(name, _)| name.starts_with(&start))
    };
    labels.iter().any(|(name, value)| match Vec::from_iter(name.split('.'))[..] {
        ["traefik", "http", "middlewares", _, kind, ..] => may_guard(kind),
        ["traefik", "http", "routers", _, "middlewares"] => {
            value.split_terminator(',').any(|used| !is_defined(used) && may_guard(used))
        }
        ["traefik", "http", "routers", _, "entrypoints"] => names_guard(value),
        ["traefik", "frontend", option, ..] => names_guard(option),
        _ => false,
    })
}

/// The labels of caddy-docker-proxy, such as `caddy.reverse_proxy: "{{upstreams 8080}}"`.
fn caddy(labels: &Labels) -> Option<Route> {
    let own = || labels.iter().filter(|(name, _)| name.starts_with("caddy"));
    let (_, upstreams) = own().find(|(name, _)| name.ends_with("reverse_proxy"))?;
    let is_guarded = own().any(|(name, _)| names_guard(name) || name.contains("import"));
    Some(Route { port: upstreams.split([' ', '}', ':']).find_map(amounts::port), is_guarded })
}

fn nginx_proxy(service: &Service<'_>) -> Option<Route> {
    let variable = |name| service.environment.find(&[name]);
    variable("VIRTUAL_HOST").filter(|host| !host.is_empty())?;
    let is_guarded = variable("NETWORK_ACCESS") == Some("internal");
    Some(Route { port: variable("VIRTUAL_PORT").and_then(amounts::port), is_guarded })
}
