//! The routes that a proxy among the services has in its own configuration. Pure.

use std::net::IpAddr;

use super::super::exposure::{self, Reach};
use super::super::service::Service;
use super::super::{hosts, ports};
use super::directives::{self, Directive, Syntax};
use super::proxies::{Content, Placed, Proxies, is_in};
use super::settle::settle;
use super::traefik::{self, Traefiks};
use super::{Route, Routes, caddy, for_public_names, kept, known, nginx};

/// The folders from which nginx and Caddy read their settings.
const SETTINGS: [&str; 3] = ["/etc/nginx", "/etc/caddy", "/docker-entrypoint.d"];
/// The ends of the names of such files. Any other has no effect unless it is included, which is a doubt.
const SETTINGS_ENDS: [&str; 7] = [".conf", ".template", "_params", "Caddyfile", ".json", ".sh", ".envsh"];
/// Parts of the paths of certificates and pages.
const NO_SETTINGS: [&str; 8] = ["/certs", "/ssl", "/tls", "/html", "/dhparam", ".pem", ".crt", ".key"];
/// The commands that only start the server with its files.
const COMMANDS: [&str; 4] = [
    "",
    "nginx -g daemon off;",
    "caddy run --config /etc/caddy/Caddyfile",
    "caddy run --config /etc/caddy/Caddyfile --adapter caddyfile",
];
/// Words with which Caddy, Traefik and Envoy ask for a visitor's address.
const ADDRESS_RULES: [&str; 6] =
    [" remote_ip ", " client_ip ", "remote_ip:", "clientip(", "ipallowlist", "ipwhitelist"];

/// A published proxy with its own settings.
pub(super) struct Configured {
    /// The index of its service.
    pub(super) proxy: usize,
    pub(super) routes: Routes,
    pub(super) is_replaced: bool,
}

pub(super) fn all(proxies: &Proxies<'_, '_>) -> Vec<Configured> {
    let (dotenv, traefiks, mut found) = (proxies.dotenv, Traefiks::new(proxies), Vec::new());
    let is_reached =
        |one: &Service<'_>| one.route.as_ref().map_or_else(|| ports::has_public(one, dotenv), Route::is_open);
    for (index, proxy) in proxies.all.iter().enumerate() {
        if !proxy.is_proxy() || proxy.proxied.is_replaced || !proxy.is_started(None, dotenv) || !is_reached(proxy) {
            continue;
        }
        let read =
            if proxy.program().0 == traefik::PROGRAM { traefiks.file_routes(index) } else { read(proxy, proxies) };
        let mut routes = read.map_or_else(|why| named_routes(proxy, proxies, Err(why)), settle);
        let is_replaced = is_replaceable(proxy, &routes, proxies);
        // What a proxy that stays does for a service with its own public port changes nothing.
        routes.retain(|(target, _)| is_replaced || exposure::reach(&proxies.all[*target], dotenv) > Reach::Published);
        found.push(Configured { proxy: index, routes, is_replaced });
    }
    found
}

/// A proxy and a service that it may lead to, by their indexes.
pub(super) struct Target {
    pub(super) proxy: usize,
    pub(super) service: usize,
    /// False for a tool, such as a queue, that the proxy's settings do not name.
    pub(super) is_likely: bool,
}

/// The services that a proxy may lead to by its own settings, whoever reaches that proxy.
pub(super) fn targets(proxies: &Proxies<'_, '_>) -> Vec<Target> {
    let (traefiks, mut found) = (Traefiks::new(proxies), Vec::new());
    for (index, proxy) in proxies.all.iter().enumerate() {
        let program = proxy.program().0;
        let passes_on = proxy.is_proxy() || program == "openresty" || program.ends_with("-proxy");
        if !passes_on || proxy.proxied.is_replaced || !proxy.is_started(None, proxies.dotenv) {
            continue;
        }
        if program == traefik::PROGRAM {
            let routes = traefiks.file_routes(index).into_iter().flatten();
            found.extend(routes.map(|(service, _)| Target { proxy: index, service, is_likely: true }));
        }
        let text = words(proxy, proxies);
        // Caddy also takes a host without a port.
        let named = Vec::from_iter(hosts::in_text(&text).into_iter().chain(text.split(' ')));
        let is_target = |one: &Service<'_>| one.name != proxy.name && (one.answers_to(&named) || proxy.uses(one));
        for (service, one) in proxies.all.iter().enumerate().filter(|(_, one)| is_target(one)) {
            let is_likely = one.answers_to(&named) || one.is_proxy() || !one.is_tool();
            found.push(Target { proxy: index, service, is_likely });
        }
    }
    found
}

/// Whether the edge can do all that matters of it. One that ends TLS cannot stay, so it may lose its extras.
fn is_replaceable(proxy: &Service<'_>, routes: &Routes, proxies: &Proxies<'_, '_>) -> bool {
    let is_called = |other: &Service<'_>| {
        let mut entries = other.environment.entries.iter();
        other.name != proxy.name
            && entries.any(|(name, it)| proxy.answers_to(&hosts::in_variable(name, &it.value.template)))
    };
    [traefik::PROGRAM, "caddy"].contains(&proxy.program().0)
        && proxy.route.is_none()
        && proxy.proxied.lost_rules.is_none()
        && !routes.is_empty()
        && routes.iter().all(|(_, route)| route.is_open())
        && (routes.iter().all(|(_, route)| route.extras.is_empty()) || kept::has_tls(proxy, proxies))
        && !proxies.all.iter().any(is_called)
}

/// A route to each service that a proxy's settings name. They can be open only if that is one.
fn named_routes(proxy: &Service<'_>, proxies: &Proxies<'_, '_>, mut open: Result<(), String>) -> Routes {
    let text = words(proxy, proxies);
    let named = hosts::in_text(&text);
    let targets = proxies.all.iter().enumerate().filter(|(_, one)| !one.is_proxy() && one.answers_to(&named));
    let targets = Vec::from_iter(targets);
    if targets.len() > 1 {
        open = Err(format!("{} has several targets, so each may get only some requests", proxy.name));
    }
    let port = |target: &Service<'_>| target.hosts.iter().find_map(|host| hosts::port_after(&text, host));
    targets.into_iter().map(|(index, target)| (index, Route::new(port(target), open.clone()))).collect()
}

/// Why a proxy that keeps running would admit visitors whom it has turned away so far.
pub(super) fn lost_rules(service: &Service<'_>, proxies: &Proxies<'_, '_>, is_template: bool) -> Option<String> {
    let program = service.program().0;
    if !service.is_proxy() && program != "openresty" {
        return None;
    }
    if filters_addresses(service, proxies) {
        return Some(
            "this proxy admits visitors by their address, and here all come from the edge proxy's private one".into(),
        );
    }
    let names = (program == "caddy" && !is_template).then(|| caddy::names(caddyfile(service, proxies)?)).flatten();
    if names.is_some_and(|names| for_public_names(names.iter().map(String::as_str)).is_err()) {
        return Some("this proxy serves only host names of a local network".into());
    }
    // Without their settings, these serve their files to anybody.
    let has_open_default = ["nginx", "nginx-unprivileged", "openresty", "caddy"].contains(&program);
    if !has_open_default || is_template || service.is_built() {
        return None;
    }
    let missing = proxies.placed(service).into_iter().find(|one| !one.target.is_empty() && hides_settings(one))?;
    Some(format!("the settings that this proxy has at {} are not among the imported files", missing.target))
}

/// Whether settings that the folder does not have may lie there.
fn hides_settings(placed: &Placed) -> bool {
    let is_near = SETTINGS.iter().any(|folder| placed.is_in(folder) || is_in(folder, &placed.target));
    matches!(placed.content, Content::Volume | Content::Unknown) && is_near && may_be_settings(placed)
}

/// Whether a proxy has a rule for addresses other than its own loopback.
fn filters_addresses(service: &Service<'_>, proxies: &Proxies<'_, '_>) -> bool {
    let text = words(service, proxies);
    let words = Vec::from_iter(text.split([' ', ';', '{', '}']).filter(|word| !word.is_empty()));
    let has_list = words.windows(2).any(|pair| {
        let address = pair[1].split('/').next().and_then(|address| address.parse::<IpAddr>().ok());
        let is_listed =
            address.is_some_and(|address| !address.is_loopback()) || pair[1] == "-f" || pair[1].starts_with('$');
        ["allow", "deny", "src", "geo", "($remote_addr"].contains(&pair[0]) && (is_listed || pair[0].contains('$'))
    });
    has_list || ADDRESS_RULES.iter().any(|rule| text.contains(rule))
}

fn may_be_settings(placed: &Placed) -> bool {
    !NO_SETTINGS.iter().any(|part| placed.target.contains(part)) || placed.target.ends_with(".conf")
}

/// The text of what may be a file of settings, or anything else.
fn any_text(placed: &Placed, proxies: &Proxies<'_, '_>) -> Option<String> {
    match &placed.content {
        Content::File(_) if placed.is_listed && !(placed.target.contains("/etc/") && may_be_settings(placed)) => None,
        Content::File(path) => proxies.folder.mounted_text(path),
        _ => placed.text(proxies.folder),
    }
}

/// The words of a proxy's command and files, in lower case and without comments.
pub(super) fn words(proxy: &Service<'_>, proxies: &Proxies<'_, '_>) -> String {
    let placed = proxies.placed(proxy);
    let read = |one: &Placed| if is_settings(one) { one.text(proxies.folder) } else { any_text(one, proxies) };
    let mut texts = Vec::from_iter(placed.iter().filter_map(read));
    texts.extend(proxy.keys.get("command").nodes().map(|command| command.peek().to_string()));
    let lines = texts.iter().flat_map(|text| text.lines()).filter(|line| !line.trim_start().starts_with('#'));
    Vec::from_iter(lines.flat_map(str::split_whitespace)).join(" ").to_lowercase()
}

fn is_settings(placed: &Placed) -> bool {
    SETTINGS.iter().any(|folder| placed.is_in(folder)) && SETTINGS_ENDS.iter().any(|end| placed.target.ends_with(end))
}

/// Mounted code may have other files of that name, so the one at the usual path comes first.
pub(super) fn placed_caddyfile(proxy: &Service<'_>, proxies: &Proxies<'_, '_>) -> Option<Placed> {
    let all = proxies.placed(proxy).into_iter().filter(|one| one.target.ends_with("/Caddyfile"));
    all.max_by_key(|one| one.target == "/etc/caddy/Caddyfile")
}

/// The Caddyfile that is placed in a service, if it can be read.
pub(super) fn caddyfile(proxy: &Service<'_>, proxies: &Proxies<'_, '_>) -> Option<Vec<Directive>> {
    let file = placed_caddyfile(proxy, proxies)?;
    directives::parse(&caddy::expanded(&file.text(proxies.folder)?, proxy), Syntax::Caddy)
}

/// The routes of an nginx or a Caddy. Fails unless all its settings are here, and only pass requests on.
fn read(proxy: &Service<'_>, proxies: &Proxies<'_, '_>) -> Result<Routes, String> {
    let unknown = |what: &str| format!("the {what} of {} may keep some visitors out", proxy.name);
    let command = proxies.command(proxy);
    let mut texts = match command.as_ref().map(|words| Vec::from_iter(words.iter().map(String::as_str))).as_deref() {
        Some(["caddy", "reverse-proxy", "--from", from, "--to", to]) => vec![format!("{from}\nreverse_proxy {to}")],
        Some(words) if COMMANDS.contains(&words.join(" ").as_str()) => Vec::new(),
        _ => return Err(unknown("command")),
    };
    for placed in proxies.placed(proxy) {
        known(!hides_settings(&placed), || format!("what {} has at {}", proxy.name, placed.target))?;
        let forwards = |text: &String| text.contains("proxy_pass") || text.contains("reverse_proxy");
        texts.extend(if is_settings(&placed) {
            placed.text(proxies.folder)
        } else {
            any_text(&placed, proxies).filter(forwards)
        });
    }
    let text = texts.join("\n");
    if text.contains("proxy_pass") {
        let all = directives::parse(&text, Syntax::Nginx).ok_or_else(|| unknown("configuration"))?;
        return Ok(named_routes(proxy, proxies, nginx::forwards_everything(&all, proxy, proxies)));
    }
    let all =
        directives::parse(&caddy::expanded(&text, proxy), Syntax::Caddy).filter(|_| text.contains("reverse_proxy"));
    caddy::file_routes(all.ok_or_else(|| unknown("configuration"))?, proxy, proxies)
}
