//! The routes to a service that a proxy learns from labels, variables, its configuration or a template. Pure.
//!
//! A route is open only if every part of it, and of its proxy, is known to turn nobody away. Each proxy's module lists
//! those parts. Any other part is a doubt, which keeps the service private and is named to the user.

mod caddy;
mod configured;
mod directives;
mod nginx;
mod nginx_proxy;
mod proxies;
mod traefik;

use std::net::IpAddr;

use serde_json::Value;

use self::proxies::Proxies;
use super::super::{Folder, amounts};
use super::interpolation::Dotenv;
use super::merged::Merged;
use super::ports;
use super::route::{Proxied, Route};
use super::service::Service;

/// The error says why not everybody may get through.
type Open = Result<(), String>;

impl Route {
    fn new(port: Option<u16>, open: Open) -> Self {
        Self { port, doubt: open.err() }
    }

    fn and(self, other: Self) -> Self {
        Self { port: self.port.or(other.port), doubt: self.doubt.or(other.doubt) }
    }
}

/// Fails for a part that is not known to be open. `what` has no value in it, since that may be a secret.
fn known(is_known: bool, what: impl FnOnce() -> String) -> Open {
    if is_known { Ok(()) } else { Err(format!("{} may keep some visitors out", what())) }
}

/// Whether a key is one of these, or lies below one. They are separated by spaces.
fn is_among(keys: &str, key: &str) -> bool {
    let is_rest = |rest: &str| rest.is_empty() || rest.starts_with(['.', '[']);
    keys.split_whitespace().any(|known| key.strip_prefix(known).is_some_and(is_rest))
}

/// Whether a proxy may set this header of a request. Another one may be a login that visitors must not choose.
fn is_forwarding_header(name: &str) -> bool {
    let names = "host upgrade connection x-real-ip x-forwarded-for x-forwarded-host x-forwarded-port x-forwarded-proto \
                 x-forwarded-scheme x-forwarded-server x-forwarded-ssl";
    is_among(names, &name.to_ascii_lowercase())
}

/// Fails if a route has host names, and only a local network resolves each of them.
fn for_public_names<'h>(hosts: impl Iterator<Item = &'h str>) -> Open {
    let is_local = |host: &str| {
        let host = host.trim().to_ascii_lowercase();
        let last = host.rsplit('.').next().unwrap_or_default();
        ["localhost", "local", "lan", "internal", "home", "arpa"].contains(&last)
            || host.ends_with(".ts.net")
            || (host.parse::<IpAddr>().is_ok() && !ports::is_public_address(&host))
    };
    match hosts.map(is_local).reduce(|all, next| all && next) {
        Some(true) => Err("its route is only for host names of a local network".into()),
        _ => Ok(()),
    }
}

/// Gives each service its routes.
pub(super) fn assign(all: &mut [Service<'_>], files: &Merged<'_>, folder: &Folder<'_>, dotenv: &Dotenv) {
    let proxies = Proxies::new(all, files, folder, dotenv);
    let found = Vec::from_iter(all.iter().map(|service| of(service, &proxies)));
    for (service, (route, proxied)) in all.iter_mut().zip(found) {
        (service.route, service.proxied) = (route, proxied);
    }
    let configured = configured::routes(&Proxies::new(all, files, folder, dotenv));
    for (index, route) in configured {
        all[index].route.get_or_insert(route);
    }
}

fn of(service: &Service<'_>, proxies: &Proxies<'_, '_>) -> (Option<Route>, Proxied) {
    let keys = &service.keys;
    let is_partial = keys.get("label_file").exists() || keys.get("extends").get("file").exists();
    let whole = known(!is_partial, || "a label in another file".into());
    let asked =
        [traefik::route(service, proxies), caddy::route(service, proxies), nginx_proxy::route(service, proxies)];
    let asked = asked.into_iter().flatten().reduce(Route::and).map(|route| route.and(Route::new(None, whole.clone())));
    let labels =
        whole.and_then(|()| traefik::middlewares(service, proxies)).and_then(|()| caddy::labels(service, proxies));
    let declared = [coolify(service), dokploy(service, proxies.folder)].into_iter().flatten();
    let declared = declared.map(|route| route.and(Route::new(None, labels.clone())));
    let route = declared.chain(asked.clone()).reduce(Route::and);
    // A template brings its files along, and its platform creates the missing folders.
    let is_template = coolify(service).is_some() || proxies.folder.is_file(&proxies.folder.beside("template.toml"));
    let lost_rules = configured::lost_rules(service, proxies, is_template);
    (route, Proxied { route: asked, template_doubt: labels.err(), lost_rules })
}

fn for_all_paths(has_path: bool) -> Open {
    if has_path { Err("its route is only for some paths".into()) } else { Ok(()) }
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
    let open = for_all_paths(declared.first().is_some_and(|(has_path, ..)| *has_path));
    let port = declared.into_iter().map(|(.., port)| port).chain(read).reduce(Option::or)?;
    Some(Route::new(port, open))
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
    Some(Route::new(amounts::port(domain["port"].to_string().trim_matches('"')), for_all_paths(has_path(&domain))))
}
