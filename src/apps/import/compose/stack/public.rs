//! Which services get a public host. A service gets one only if the file shows that anybody could reach it. Pure.

pub(super) mod local;
mod paths;

use bko_apps_core::validate::WEB;

use self::paths::Path;
use super::super::jobs;
use super::super::ports::{USUAL, checked, is_named_for};
use super::super::route::{Address, Route as ProxyRoute};
use super::super::service::Service;
use super::member::Member;
use super::variables::{APP_ADDRESS, Variables};
use super::web::front;
use super::{File, development, has_command, ports};
use crate::import::{Node, Plan, amounts, words};

const BY_PATH: &str =
    "this route is only for some paths; add them under `paths`, or publish the whole port under `sites`";

const REPLACED: &str =
    "this proxy only routes, so the edge proxy replaces it, with its certificates and its redirect to HTTPS";

const BEHIND: &str = "this service runs as web and has no public HTTP port, so the app has `exposure: internal`, and \
                      visitors reach only its sites; another service gets the app's own host only if none is called web";

const MONITOR: &str = "this monitoring tool is public, and may have no login or a default one; set a password, or give \
                       it a site with `access: authenticated`";

/// A template's wish for a public host.
pub(super) struct Route<'s, 'a> {
    pub(super) service: &'s Service<'a>,
    pub(super) from: Node<'a>,
    /// What the template calls the host.
    pub(super) name: String,
    pub(super) port: Option<u16>,
    /// Whether it is only for the requests below a path.
    pub(super) has_path: bool,
}

pub(super) struct Host<'s, 'a> {
    pub(super) service: &'s Service<'a>,
    from: Node<'a>,
    pub(super) port: Option<u16>,
    /// What a template calls it.
    pub(super) names: Vec<String>,
    /// None for the app's own host.
    site: Option<String>,
    /// Where a proxy served it.
    addresses: Vec<&'s Address>,
    is_h2c: bool,
    paths: Vec<Path<'s, 'a>>,
}

impl<'s, 'a> Host<'s, 'a> {
    fn new(service: &'s Service<'a>, from: &Node<'a>, port: Option<u16>) -> Self {
        let (names, addresses, paths) = (Vec::new(), Vec::new(), Vec::new());
        Self { service, from: from.clone(), port, names, site: None, addresses, is_h2c: false, paths }
    }

    /// Whether its proxy served it beside the main host: on an unusual port, or by a name such as `api.example.org`.
    fn is_secondary(&self) -> bool {
        let is_secondary = |address: &&Address| {
            let first = address.name.as_deref().and_then(|name| name.split('.').next());
            address.port.is_some() || first.is_some_and(|first| ["api", "admin", "backend"].contains(&first))
        };
        !self.addresses.is_empty() && self.addresses.iter().all(is_secondary)
    }

    pub(super) fn leads_to(&self, service: &Service<'_>, port: Option<u16>) -> bool {
        self.service.name == service.name && self.port == port
    }

    /// Whether it, or one of its paths, leads to a service.
    pub(super) fn reaches(&self, service: &Service<'_>) -> bool {
        self.service.name == service.name || self.paths.iter().any(|path| path.service.name == service.name)
    }

    /// The start of the variables that hold its URL and its name.
    pub(super) fn address(&self) -> String {
        match &self.site {
            Some(site) => format!("SHPYRD_SITE_{}", site.to_ascii_uppercase().replace('-', "_")),
            None => APP_ADDRESS.to_owned(),
        }
    }
}

/// All public hosts, the main one first.
pub(super) fn hosts<'s, 'a>(
    file: &File<'s, 'a>,
    services: &[&'s Service<'a>],
    declared: Vec<Route<'s, 'a>>,
    is_template: bool,
    variables: &mut Variables,
    plan: &mut Plan,
) -> Vec<Host<'s, 'a>> {
    for service in services {
        if let Some(why) = &service.proxied.lost_rules {
            plan.lose(&service.node, &format!("{why}, so it is not published; add it under `sites`, with an `access`"));
        }
        service.proxied.losses.iter().for_each(|loss| plan.lose(&service.node, loss));
    }
    let mut hosts = of_routes(file, declared, variables, plan);
    if is_template && !hosts.is_empty() {
        return hosts;
    }
    let (mut found, mut parts, mut withheld) = (Vec::new(), Vec::new(), Vec::new());
    for service in services.iter().copied() {
        let is_declared = hosts.iter().any(|host| host.service.name == service.name);
        let is_wanted = !is_declared && service.proxied.lost_rules.is_none();
        for route in service.proxied.routes.iter().filter(|_| is_wanted) {
            if let Some(doubt) = &route.doubt {
                withheld.push((service, doubt.clone()));
                continue;
            }
            write_extras(service, route, plan);
            let port = route.port.or_else(|| likely_port(file, service, variables));
            if route.path.is_empty() {
                let host = Host::new(service, &service.node, port);
                found.push((true, Host { addresses: vec![&route.address], is_h2c: route.is_h2c, ..host }));
            } else {
                parts.push((service, route, port));
            }
        }
        // A template has routes for its web pages, so a port that it publishes is seldom one.
        let is_page =
            |port: &ports::Port<'_>| !is_template || (port.published.is_some() && USUAL.contains(&port.target));
        for port in ports::for_http(service, variables).into_iter().filter(is_page) {
            found.push((port.published == Some(80), Host::new(service, &port.from, Some(port.target))));
        }
    }
    found.sort_by_key(|(is_front, host)| {
        let is_usual = host.port.is_some_and(|port| USUAL.contains(&port));
        let is_named = is_named_for(host.service, host.port, &["HTTP", "WEB", "WEBUI", "UI"]);
        (!is_front, host.service.is_tool() && !host.service.is_proxy(), host.is_secondary(), !is_usual, !is_named)
    });
    for (_, host) in found {
        match hosts.iter_mut().find(|known| known.leads_to(host.service, host.port)) {
            Some(known) => known.addresses.extend(host.addresses),
            None => hosts.push(host),
        }
    }
    for (service, route, port) in parts {
        withheld.extend(paths::attach(service, route, port, &mut hosts).into_iter().map(|why| (service, why)));
    }
    for (service, doubt) in withheld {
        if hosts.iter().any(|host| host.reaches(service)) {
            let other = format!("another one to {} is; check its `sites` and `paths`", service.name);
            plan.lose(&service.node, &format!("{doubt}, so this route is not published, but {other}"));
        } else {
            withhold(&service.node, &doubt, plan);
        }
    }
    hosts
}

/// Leaves out a proxy that the edge replaces, and names what of its own settings is lost.
pub(super) fn replace(proxy: &Service<'_>, plan: &mut Plan) {
    proxy.keys.needless(REPLACED);
    proxy.proxied.losses.iter().for_each(|loss| plan.lose(&proxy.node, loss));
    for doubt in proxy.proxied.routes.iter().filter_map(|route| route.doubt.as_ref()) {
        withhold(&proxy.node, doubt, plan);
    }
}

/// What the proxy did on a route beside passing requests on.
fn write_extras(service: &Service<'_>, route: &ProxyRoute, plan: &mut Plan) {
    if route.compresses {
        plan.put(&service.node, &["edge", "compress"], true);
    }
    for extra in &route.extras {
        plan.lose(
            &service.node,
            &format!("the edge proxy does not take over {extra}; do that in the app, or see `edge`"),
        );
    }
}

fn withhold(from: &Node<'_>, doubt: &str, plan: &mut Plan) {
    plan.lose(from, &format!("{doubt}, so this route is not published; add it under `sites`, with an `access`"));
}

fn of_routes<'s, 'a>(
    file: &File<'s, 'a>,
    mut routes: Vec<Route<'s, 'a>>,
    variables: &mut Variables,
    plan: &mut Plan,
) -> Vec<Host<'s, 'a>> {
    let mut hosts = Vec::<Host<'s, 'a>>::new();
    routes.sort_by_key(|route| route.has_path);
    for route in routes.into_iter().filter(|route| route.service.proxied.lost_rules.is_none()) {
        if let Some(doubt) = &route.service.proxied.template_doubt {
            withhold(&route.from, doubt, plan);
            continue;
        }
        let port = route.port.or_else(|| likely_port(file, route.service, variables));
        let names = route.port.map(|port| format!("{}_{port}", route.name)).into_iter().chain([route.name]);
        match hosts.iter().position(|host| host.leads_to(route.service, port)) {
            Some(index) => hosts[index].names.extend(names),
            None if route.has_path => plan.lose(&route.from, BY_PATH),
            None => hosts.push(Host { names: names.collect(), ..Host::new(route.service, &route.from, port) }),
        }
    }
    hosts
}

/// The port for a route that names none: that of the health check, a listed one that may speak HTTP, or that of own
/// code's command or Dockerfile.
fn likely_port(file: &File<'_, '_>, service: &Service<'_>, variables: &mut Variables) -> Option<u16> {
    let stated = || service.environment.find(&["PORT"]).and_then(amounts::port);
    let command = service
        .keys
        .get("command")
        .nodes()
        .last()
        .map(|line| line.peek().to_string().replace(['"', ',', '[', ']'], " "));
    let of_build =
        || words::port(&[command.unwrap_or_default()]).or_else(stated).or_else(|| service.build.as_ref()?.port());
    checked(service, file.dotenv)
        .or_else(|| ports::listed_for_http(service, variables))
        .or_else(|| of_build().filter(|_| service.is_built()))
}

/// The first host of `web` is the app's own, and each other becomes a site.
pub(super) fn name_sites(
    hosts: &mut [Host<'_, '_>],
    web: Option<&Service<'_>>,
    variables: &mut Variables,
    plan: &mut Plan,
) {
    let own = hosts.iter().position(|host| web.is_some_and(|web| web.name == host.service.name));
    for (index, host) in hosts.iter_mut().enumerate() {
        if Some(index) != own {
            host.site = Some(plan.short_name("site", &index.to_string(), &host.service.name));
        }
        let address = host.address();
        variables.add_address("", &address);
        host.names.iter().for_each(|name| variables.add_address(name, &address));
    }
}

pub(super) fn write(
    file: &File<'_, '_>,
    members: &[Member<'_, '_>],
    hosts: &[Host<'_, '_>],
    local: &[Host<'_, '_>],
    variables: &mut Variables,
    plan: &mut Plan,
) {
    for Member { service, process, .. } in members {
        let own = Vec::from_iter(hosts.iter().filter(|host| host.service.name == service.name));
        if development::is_monitor(service) && hosts.iter().any(|host| host.reaches(service)) {
            service.node.remark(MONITOR);
        }
        if process == WEB && own.is_empty() {
            let local = local.iter().find(|host| host.service.name == service.name);
            if local.is_none() && front(hosts).is_some() {
                // The usual advice, to publish `web`, would let visitors bypass the service in front of it.
                plan.assume(&["exposure"], "internal");
                service.node.remark(BEHIND);
            } else {
                plan.keep_private(&service.node, "this service runs as web, and has no public HTTP port");
            }
            // A private `web` is checked on a port too, which would otherwise be the image's or 8080.
            let port = local.and_then(|host| host.port).or_else(|| likely_port(file, service, variables));
            let port = port.or_else(|| ports::first_for_tcp(service, variables));
            if let Some(port) = port {
                plan.put(&service.node, &["processes", process, "port"], port);
            }
        } else if own.is_empty()
            && !hosts.iter().flat_map(|host| &host.paths).any(|path| path.service.name == service.name)
            && service.is_built()
            && !has_command(service)
            && !jobs::runs_once(service, file.all, file.dotenv)
        {
            // A deploy takes a process without a command or any other setting for a misspelt one.
            match likely_port(file, service, variables).or_else(|| ports::first_for_tcp(service, variables)) {
                Some(port) => plan.put(&service.node, &["processes", process, "port"], port),
                None => plan.append(&service.node, &["processes", process, "hostNames"], process.as_str()),
            }
        }
        for host in own {
            match (&host.site, host.port) {
                (None, Some(port)) => plan.put(&host.from, &["processes", process, "port"], port),
                (None, None) => {
                    host.from.remark("this names no port, so requests go to the one that the image exposes")
                }
                (Some(site), port) => {
                    plan.put(&host.from, &["processes", process, "sites", site, "port"], port.unwrap_or(80));
                    if port.is_none() {
                        host.from.remark(&format!("this names no port, so check that 80 is right for the site {site}"));
                    }
                }
            }
            match host.site.as_deref().filter(|_| host.is_h2c) {
                Some(site) => plan.put(&host.from, &["processes", process, "sites", site, "protocol"], "h2c"),
                None if host.is_h2c => plan.put(&host.from, &["processes", process, "protocol"], "h2c"),
                None => {}
            }
        }
    }
    members.iter().for_each(|member| paths::write(member, hosts, plan));
}
