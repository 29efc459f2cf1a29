//! The routes to a service that a proxy learns from labels, variables, its configuration or a template. Pure.
//!
//! A route is open only if every part of it, and of its proxy, is known to turn nobody away. Each proxy's module lists
//! those parts. Any other part is a doubt, which keeps the service private and is named to the user.
//!
//! The edge takes over the routes in labels and variables. It also replaces a Traefik or a Caddy whose own files only
//! route. Any other proxy keeps running with its own rules.

mod caddy;
mod configured;
mod directives;
mod kept;
mod nginx;
mod nginx_proxy;
pub(super) mod on_host;
mod proxies;
mod settle;
mod traefik;
mod upstream;

use std::net::IpAddr;

use serde_json::Value;

use self::proxies::Proxies;
use self::settle::settle;
use self::traefik::Traefiks;
use super::super::{Folder, amounts};
use super::interpolation::Dotenv;
use super::merged::Merged;
use super::ports;
use super::route::{Proxied, Route};
use super::service::Service;

/// The error says why not everybody may get through.
type Open = Result<(), String>;
/// Each with the index of the service that it leads to.
type Routes = Vec<(usize, Route)>;

impl Route {
    fn new(port: Option<u16>, open: Open) -> Self {
        Self { port, doubt: open.err(), ..Self::default() }
    }

    /// The first doubt stays.
    fn require(&mut self, open: Open) {
        self.doubt = self.doubt.take().or(open.err());
    }

    fn and(self, other: Self) -> Self {
        Self { port: self.port.or(other.port), doubt: self.doubt.or(other.doubt), ..self }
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
fn for_public_names<'h>(hosts: impl IntoIterator<Item = &'h str>) -> Open {
    let is_local = |host: &str| {
        let host = host.trim().to_ascii_lowercase();
        let last = host.rsplit('.').next().unwrap_or_default();
        ["localhost", "local", "lan", "internal", "home", "arpa"].contains(&last)
            || host.ends_with(".ts.net")
            || (host.parse::<IpAddr>().is_ok() && !ports::is_public_address(&host))
    };
    match hosts.into_iter().map(is_local).reduce(|all, next| all && next) {
        Some(true) => Err("its route is only for host names of a local network".into()),
        _ => Ok(()),
    }
}

/// Gives each service its routes.
pub(super) fn assign(all: &mut [Service<'_>], files: &Merged<'_>, folder: &Folder<'_>, dotenv: &Dotenv) {
    let found = asked(&Proxies::new(all, files, folder, dotenv));
    for (service, (route, proxied)) in all.iter_mut().zip(found) {
        (service.route, service.proxied) = (route, proxied);
    }
    let behind = configured::targets(&Proxies::new(all, files, folder, dotenv));
    for target in behind {
        let proxied = &mut all[target.service].proxied;
        proxied.is_behind = true;
        proxied.kept_proxies.extend(target.is_likely.then_some(target.proxy));
    }
    // A proxy with its own settings may itself be reached by one of those routes.
    let configured = configured::all(&Proxies::new(all, files, folder, dotenv));
    for one in configured {
        all[one.proxy].proxied.is_replaced = one.is_replaced;
        for (index, route) in one.routes {
            if all[index].route.as_ref().is_none_or(|known| route.is_open_host() && !known.is_open_host()) {
                all[index].route = Some(route.clone());
            }
            // `--service` chooses no proxy, so the edge takes over the routes of each.
            if one.is_replaced || folder.service.is_some() {
                all[index].proxied.routes.push(route);
            }
        }
    }
    let proxies = Proxies::new(all, files, folder, dotenv);
    let of_kept = |one: &Service<'_>| if one.proxied.is_replaced { Vec::new() } else { kept::losses(one, &proxies) };
    let found = Vec::from_iter(all.iter().map(|one| (of_kept(one), kept::plain_caddyfile(one, &proxies))));
    for (service, (losses, plain)) in all.iter_mut().zip(found) {
        service.proxied.losses.extend(losses);
        service.proxied.plain_caddyfile = plain;
    }
}

/// What the labels, the variables and the template of each service ask for.
fn asked(proxies: &Proxies<'_, '_>) -> Vec<(Option<Route>, Proxied)> {
    let traefiks = Traefiks::new(proxies);
    let (of_traefik, mut all) = (traefiks.routes(), Routes::new());
    for (index, service) in proxies.all.iter().enumerate() {
        let own = Vec::from_iter(of_traefik.iter().filter(|(target, _)| *target == index).map(|(_, it)| it.clone()));
        let kinds = [own, caddy::routes(service, proxies), Vec::from_iter(nginx_proxy::route(service, proxies))];
        // It is not known which kind of proxy runs, so each must have a way in.
        let closed = kinds.iter().find(|routes| !routes.is_empty() && !routes.iter().any(Route::is_open));
        let open = closed.and_then(|routes| routes[0].doubt.clone()).map_or_else(|| has_all_labels(service), Err);
        for mut route in kinds.into_iter().flatten() {
            route.require(open.clone());
            all.push((index, route));
        }
    }
    let mut routes = vec![Vec::new(); proxies.all.len()];
    settle(all).into_iter().for_each(|(index, route)| routes[index].push(route));
    let judged = |(service, routes): (&Service<'_>, Vec<Route>)| {
        let is_caddy =
            service.program().0 == caddy::LABEL_READER && caddy::has_stock_settings(service, proxies).is_ok();
        of(service, routes, is_caddy || traefiks.reads_labels(service), proxies)
    };
    proxies.all.iter().zip(routes).map(judged).collect()
}

fn has_all_labels(service: &Service<'_>) -> Open {
    known(!service.keys.get("label_file").exists(), || "a label in another file".into())
}

fn of(
    service: &Service<'_>,
    routes: Vec<Route>,
    is_replaced: bool,
    proxies: &Proxies<'_, '_>,
) -> (Option<Route>, Proxied) {
    let labels = has_all_labels(service)
        .and_then(|()| traefik::middlewares(service, proxies))
        .and_then(|()| caddy::labels(service, proxies));
    let declared = [coolify(service), dokploy(service, proxies.folder)].into_iter().flatten();
    let declared = declared.map(|route| route.and(Route::new(None, labels.clone())));
    let best = routes.iter().min_by_key(|route| (!route.is_open_host(), !route.is_open()));
    let route = declared.chain(best.cloned()).reduce(Route::and);
    // A template brings its files along, and its platform creates the missing folders.
    let is_template = coolify(service).is_some() || proxies.folder.is_file(&proxies.folder.beside("template.toml"));
    let lost_rules = configured::lost_rules(service, proxies, is_template).filter(|_| !is_replaced);
    let losses = if is_replaced { traefik::other_protocols(service, proxies) } else { Vec::new() };
    let is_behind = route.as_ref().is_some_and(|it| !it.is_open_host()) || !routes.iter().all(Route::is_open);
    let template_doubt = labels.err();
    (route, Proxied { routes, template_doubt, lost_rules, is_replaced, is_behind, losses, ..Proxied::default() })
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
