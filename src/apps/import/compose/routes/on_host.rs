//! The settings of an nginx or a Caddy on the host, which a repository keeps beside its Compose file. Pure.

use super::directives::{self, Directive, Syntax, named};
use super::{caddy, nginx};
use crate::import::{Folder, amounts};

const FOLDERS: [&str; 9] = ["nginx", "caddy", "deploy", "deployment", "docker", "infra", "ops", "config", "scripts"];
const MOST_FILES: usize = 50;

/// One host of the proxy.
pub(in crate::import::compose) struct Site {
    pub(in crate::import::compose) file: String,
    /// The ports of the host that it passes requests to.
    pub(in crate::import::compose) ports: Vec<u16>,
    /// None if it does more than to pass prefixes on, as with a login or with files that it serves.
    pub(in crate::import::compose) forwards: Option<Vec<Forward>>,
}

pub(in crate::import::compose) struct Forward {
    /// Without a slash at its end.
    pub(in crate::import::compose) prefix: String,
    pub(in crate::import::compose) strip: bool,
    pub(in crate::import::compose) port: u16,
}

/// The port of `[http://]localhost:PORT` or `:PORT`.
pub(super) fn local_port(address: &str) -> Option<u16> {
    let (host, port) = address.trim_start_matches("http://").split('/').next()?.rsplit_once(':')?;
    amounts::port(port).filter(|_| ["", "localhost", "127.0.0.1", "[::1]"].contains(&host))
}

pub(in crate::import::compose) fn sites(folder: &Folder<'_>) -> Vec<Site> {
    let mut paths = vec!["Caddyfile".to_owned(), "nginx.conf".to_owned()];
    for name in FOLDERS {
        let below = folder.list.map(|list| list(name)).unwrap_or_default();
        let is_settings = |path: &String| ["Caddyfile", "nginx", ".conf"].iter().any(|part| path.contains(part));
        paths.extend(below.iter().map(|path| format!("{name}/{path}")).filter(is_settings));
    }
    let mut sites = Vec::new();
    for file in paths.into_iter().take(MOST_FILES) {
        let text = folder.mounted_text(&file).unwrap_or_default();
        if text.contains("proxy_pass") {
            let all = directives::parse(&text, Syntax::Nginx).unwrap_or_default();
            let servers = named(&all, "server").into_iter().filter(|one| one.block.is_some());
            sites.extend(servers.map(|server| of_nginx(&file, server, &all)));
        } else if text.contains("reverse_proxy") {
            sites.extend(caddy::on_host(&file, directives::parse(&text, Syntax::Caddy).unwrap_or_default()));
        }
    }
    sites
}

fn of_nginx(file: &str, server: &Directive, all: &[Directive]) -> Site {
    // The port of a `proxy_pass`, and the path after it.
    let target = |pass: &Directive| {
        let url = pass.words.get(1)?.strip_prefix("http://")?;
        let (authority, path) = url.split_at(url.find('/').unwrap_or(url.len()));
        let group = named(all, "upstream").into_iter().find(|one| one.arguments() == [authority]);
        let member = group.and_then(|group| named(group.inner(), "server").first().copied()?.words.get(1));
        Some((local_port(member.map_or(authority, String::as_str))?, path.to_owned()))
    };
    let forward = |location: &Directive| {
        let arguments = location.arguments();
        let ([prefix] | ["^~", prefix]) = arguments[..] else { return None };
        let (port, path) = target(named(location.inner(), "proxy_pass").first()?)?;
        let is_plain = ["", "/", prefix].contains(&path.as_str()) && location.inner().iter().all(nginx::is_harmless);
        let prefix = prefix.trim_end_matches('/').to_owned();
        is_plain.then(|| Forward { strip: path == "/" && !prefix.is_empty(), prefix, port })
    };
    let is_for_certificates = |one: &Directive| one.words.iter().any(|word| word.contains("acme-challenge"));
    let rules = server.inner().iter().filter(|one| !nginx::is_harmless(one) && !is_for_certificates(one));
    let forwards = rules.map(|one| forward(one).filter(|_| one.name() == "location")).collect();
    let ports = named(server.inner(), "proxy_pass").into_iter().filter_map(target).map(|(port, _)| port).collect();
    Site { file: file.to_owned(), ports, forwards }
}
