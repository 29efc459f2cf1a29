//! Who can send HTTP requests to a service. An app is public only if the file shows that its service was. Pure.

use super::super::{Folder, Plan};
use super::interpolation::Dotenv;
use super::routes::{self, Route};
use super::service::{Origin, Service};
use super::{hosts, ports, volumes};

/// Further signs that a proxy does more than forward every request over HTTP.
const RESTRICTIONS: [&str; 9] =
    ["htpasswd", "return 4", "respond ", "abort", "acl ", "import ", "verify_client", "fastcgi", "uwsgi"];

/// How requests get to a service, from the strongest sign that it is the one for visitors to the weakest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reach {
    /// A proxy has a route to it.
    Routed,
    /// It has a port on every address of its host.
    Published,
    /// It has a port on a loopback or private address of its host.
    Local,
    /// Only other services reach it.
    Private,
}

pub(super) fn reach(service: &Service<'_>, dotenv: &Dotenv) -> Reach {
    if service.route.is_some() { Reach::Routed } else { ports::reach(service, dotenv) }
}

/// Adds the routes that the published proxies among the services have in their configuration.
pub(super) fn follow_proxies(all: &mut [Service<'_>], folder: &Folder<'_>, dotenv: &Dotenv) {
    let proxies = all.iter().filter(|one| one.is_proxy() && one.is_started(None, dotenv) && is_open(one, dotenv));
    let configurations = Vec::from_iter(proxies.map(|proxy| configuration(proxy, folder, dotenv)));
    for text in configurations {
        let named = hosts::in_text(&text);
        let targets = Vec::from_iter(all.iter_mut().filter(|one| !one.is_proxy() && one.answers_to(&named)));
        // With several targets, each may get only some of the paths.
        let is_guarded = targets.len() > 1 || !forwards_everything(&text);
        for target in targets.into_iter().filter(|one| reach(one, dotenv) > Reach::Published) {
            let port = target.hosts.iter().find_map(|host| hosts::port_after(&text, host));
            target.route = Some(Route { port, is_guarded });
        }
    }
}

fn is_open(proxy: &Service<'_>, dotenv: &Dotenv) -> bool {
    proxy.route.map_or_else(|| ports::has_public(proxy, dotenv), |route| !route.is_guarded)
}

/// A proxy's command, and the files that it mounts or that its Dockerfile copies, without comments.
fn configuration(proxy: &Service<'_>, folder: &Folder<'_>, dotenv: &Dotenv) -> String {
    let mut paths = Vec::from_iter(volumes::sources(proxy, dotenv).iter().filter_map(|source| folder.path(source)));
    if let Some(Origin::Build(parts)) = &proxy.origin
        && let [context, dockerfile, ..] = &parts[..]
    {
        let dockerfile = folder.mounted_text(dockerfile).unwrap_or_default();
        let copied = dockerfile.lines().filter_map(|line| line.trim().strip_prefix("COPY "));
        paths.extend(copied.flat_map(str::split_whitespace).map(|file| format!("{context}/{file}")));
    }
    let mut texts = Vec::from_iter(paths.iter().filter_map(|path| folder.mounted_text(path)));
    texts.extend(proxy.keys.get("command").nodes().map(|command| command.peek().to_string()));
    let lines = texts.iter().flat_map(|text| text.lines()).filter(|line| !line.trim_start().starts_with('#'));
    Vec::from_iter(lines.flat_map(str::split_whitespace)).join(" ").to_lowercase()
}

/// It errs towards no, which only leaves the decision to the user.
fn forwards_everything(configuration: &str) -> bool {
    let is_restricted =
        routes::names_guard(configuration) || RESTRICTIONS.iter().any(|sign| configuration.contains(sign));
    let mut locations = configuration.split("location ").skip(1);
    let by_nginx = locations.any(|block| block.replace(' ', "").starts_with("/{") && block.contains("proxy_pass"));
    let has_matcher = ["handle", "route ", "reverse_proxy /", "@"].iter().any(|sign| configuration.contains(sign));
    let by_caddy = configuration.replace('-', "_").contains("reverse_proxy") && !has_matcher;
    !is_restricted && (by_nginx || by_caddy)
}

/// Makes the app internal unless anybody could send requests to `port` of the service that has become `web`.
pub(super) fn write(web: &Service<'_>, port: Option<u16>, all: &[Service<'_>], dotenv: &Dotenv, plan: &mut Plan) {
    let own = ports::reach_of(web, port, dotenv);
    let proxy = all.iter().find(|other| other.is_proxy() && other.name != web.name);
    let why = match (web.route, proxy) {
        (Some(Route { is_guarded: true, .. }), _) => "its proxy may admit only some visitors or some paths".into(),
        (Some(_), _) => return,
        _ if own == Reach::Published => return,
        (None, None) if web.is_isolated => "all its networks are internal".into(),
        _ if own == Reach::Local => "its port is published only on a loopback or private address".into(),
        (None, Some(proxy)) => {
            format!("it publishes no HTTP port, and it is unknown which visitors {} admits", proxy.name)
        }
        (None, None) => "it publishes no HTTP port".to_owned(),
    };
    plan.keep_private(&web.node, &why);
}
