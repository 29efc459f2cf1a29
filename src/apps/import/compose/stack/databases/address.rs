//! The address of a server → the same form of address, made of an add-on's variables. Pure.

use bko_apps_core::bindings::AddonKind;

use super::super::names;
use super::server::Server;
use crate::import::secret::is_secret;

/// Options of a URL that say what the add-on does anyway.
const DEFAULTS: [&str; 3] = ["sslmode=disable", "sslmode=prefer", "schema=public"];

impl Server {
    /// Whether the add-on's value can replace a client's. An empty one comes from a variable that nothing sets.
    /// The user decides about the rights, so a password may differ, as the placeholders in examples do.
    fn admits(&self, field: &str, value: &str) -> bool {
        self.is_chosen
            || value.is_empty()
            || (field == "PASSWORD" && self.kind == AddonKind::Postgres)
            || self.has(field, value)
    }

    /// `HOST` or `HOST:PORT` with the add-on's host.
    fn host(&self, text: &str, prefix: &str) -> Option<String> {
        let (host, port) = text.split_at(text.find(':').unwrap_or(text.len()));
        let usual = if port.is_empty() { String::new() } else { format!(":{}", self.port) };
        let is_ours = self.hosts.iter().any(|own| own == host) && (port == usual || port == ":" || self.is_chosen);
        is_ours.then(|| format!("${{{prefix}_HOST}}{usual}"))
    }

    /// `KEY=VALUE` pairs, as in a query or in `Host=db;Username=app`, and whether a user is among them.
    fn options(&self, text: &str, separator: &str, prefix: &str) -> Option<(String, bool)> {
        let (mut kept, mut has_user) = (Vec::new(), false);
        for pair in text.split(separator).map(str::trim).filter(|pair| !pair.is_empty()) {
            let (key, value) = pair.split_once('=')?;
            // PDO puts its driver before the first key.
            let field = match key.rsplit(':').next().unwrap_or_default().trim().to_ascii_lowercase().as_str() {
                "host" | "server" => {
                    kept.push(format!("{key}={}", self.host(value, prefix)?));
                    continue;
                }
                "user" | "username" | "user id" | "userid" | "uid" => "USER",
                "password" | "pwd" => "PASSWORD",
                "dbname" | "database" => "NAME",
                _ if self.is_mentioned(value) || self.has_password(value) || is_secret(key, value) => return None,
                _ => {
                    kept.push(pair.to_owned());
                    continue;
                }
            };
            has_user |= field == "USER";
            kept.push(self.admits(field, value).then(|| format!("{key}=${{{prefix}_{field}}}"))?);
        }
        Some((kept.join(separator), has_user))
    }

    /// A URL with the server's login and database, and whether it has the login.
    fn url(&self, scheme: &str, rest: &str, prefix: &str, is_own: bool) -> Option<(String, bool)> {
        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (login, place) = rest.rsplit_once('@').map_or((None, rest), |(login, place)| (Some(login), place));
        let (address, path) = place.split_at(place.find('/').unwrap_or(place.len()));
        let (user, password) = login.map_or(("", ""), |login| login.split_once(':').unwrap_or((login, "")));
        let address = self.host(address, prefix).filter(|_| !path.contains([',', ';', ' ']))?;
        let (options, has_user) = self.options(query, "&", prefix)?;
        let is_plain = is_own && options.split('&').all(|option| option.is_empty() || DEFAULTS.contains(&option));
        let query = if options.is_empty() { options } else { format!("?{options}") };
        let is_same = self.admits("USER", user) && self.admits("NAME", path.trim_start_matches('/'));
        let url = match (self.kind, scheme) {
            (AddonKind::ObjectBucket, "http") if login.is_none() && path.len() < 2 && query.is_empty() => {
                return Some((format!("${{{prefix}_ENDPOINT_URL}}"), false));
            }
            _ if self.kind == AddonKind::ObjectBucket || !self.admits("PASSWORD", password) => return None,
            (AddonKind::Redis, "redis") if is_plain && ["", "default"].contains(&user) => {
                format!("${{{prefix}_URL}}{}", if ["/", "/0"].contains(&path) { "" } else { path })
            }
            (AddonKind::Redis, "redis") if ["", "default"].contains(&user) => {
                format!("redis://{user}:${{{prefix}_PASSWORD}}@{address}{path}{query}")
            }
            _ if self.kind == AddonKind::Redis || !is_same => return None,
            _ if login.is_none() => return Some((format!("{scheme}://{address}/${{{prefix}_NAME}}{query}"), has_user)),
            (AddonKind::Postgres, "postgres" | "postgresql") if is_plain => format!("${{{prefix}_URL}}"),
            _ => format!("{scheme}://${{{prefix}_USER}}:${{{prefix}_PASSWORD}}@{address}/${{{prefix}_NAME}}{query}"),
        };
        Some((url, true))
    }

    /// The new value of a variable that holds the server's address, and whether the login is a part of it. Own code
    /// gets the add-on's URL where that says the same.
    pub(super) fn address(&self, name: &str, value: &str, prefix: &str, is_own: bool) -> Option<(String, bool)> {
        if let Some((scheme, rest)) = value.split_once("://") {
            // The add-on's address is not for browsers.
            return self.url(scheme, rest, prefix, is_own).filter(|_| !name.contains("PUBLIC"));
        }
        if self.kind.is_database() && value.contains('=') {
            let found = self.options(value, if value.contains(';') { ";" } else { " " }, prefix);
            return found.filter(|(text, _)| text.contains(&format!("${{{prefix}_HOST}}")));
        }
        let is_host = names::holds_host(name) && self.kind != AddonKind::ObjectBucket;
        self.host(value, prefix).filter(|_| is_host).map(|host| (host, false))
    }
}
