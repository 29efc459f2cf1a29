//! The routes that a proxy among the services has in its own configuration. Pure.

use std::net::IpAddr;

use super::super::exposure::{self, Reach};
use super::super::service::Service;
use super::super::{hosts, ports};
use super::directives::{self, Syntax};
use super::proxies::{Content, Placed, Proxies, is_in};
use super::{Open, Route, caddy, known, nginx};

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

/// The routes of the published proxies, each with the index of its service.
pub(super) fn routes(proxies: &Proxies<'_, '_>) -> Vec<(usize, Route)> {
    let (all, dotenv, mut routes) = (proxies.all, proxies.dotenv, Vec::new());
    let is_reached =
        |one: &Service<'_>| one.route.as_ref().map_or_else(|| ports::has_public(one, dotenv), Route::is_open);
    for proxy in all.iter().filter(|one| one.is_proxy() && one.is_started(None, dotenv) && is_reached(one)) {
        let text = words(proxy, proxies);
        let named = hosts::in_text(&text);
        let targets =
            Vec::from_iter(all.iter().enumerate().filter(|(_, one)| !one.is_proxy() && one.answers_to(&named)));
        let open = match targets.len() {
            0 => continue,
            1 => forwards_everything(proxy, proxies),
            _ => Err(format!("{} has several targets, so each may get only some requests", proxy.name)),
        };
        for (index, target) in targets.into_iter().filter(|(_, one)| exposure::reach(one, dotenv) > Reach::Published) {
            let port = target.hosts.iter().find_map(|host| hosts::port_after(&text, host));
            routes.push((index, Route::new(port, open.clone())));
        }
    }
    routes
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
    // Without their settings, these serve their files to anybody.
    let has_open_default = ["nginx", "nginx-unprivileged", "openresty", "caddy"].contains(&program);
    if !has_open_default || is_template || service.is_built() {
        return None;
    }
    let missing = proxies.placed(service).into_iter().find(|one| !one.target.is_empty() && hides_settings(one))?;
    Some(format!("the settings that this proxy has at {} are not in this folder", missing.target))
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
fn words(proxy: &Service<'_>, proxies: &Proxies<'_, '_>) -> String {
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

fn forwards_everything(proxy: &Service<'_>, proxies: &Proxies<'_, '_>) -> Open {
    let command = proxies.command(proxy);
    let mut texts = match command.as_ref().map(|words| Vec::from_iter(words.iter().map(String::as_str))).as_deref() {
        Some(["caddy", "reverse-proxy", "--from", from, "--to", to]) => vec![format!("{from}\nreverse_proxy {to}")],
        Some(words) if COMMANDS.contains(&words.join(" ").as_str()) => Vec::new(),
        _ => return known(false, || format!("the command of {}", proxy.name)),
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
    let syntax = if text.contains("proxy_pass") { Syntax::Nginx } else { Syntax::Caddy };
    match directives::parse(&text, syntax) {
        Some(all) if syntax == Syntax::Nginx => nginx::forwards_everything(&all, proxy, proxies),
        Some(all) if text.contains("reverse_proxy") => caddy::forwards_everything(all, proxy, proxies),
        _ => known(false, || format!("the configuration of {}", proxy.name)),
    }
}
