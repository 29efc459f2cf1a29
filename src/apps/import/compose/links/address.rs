//! The address of a service → the same form of address, made of an add-on's variables. Pure.

use bko_apps_core::bindings::AddonKind;

use super::super::hosts::HOST_ENDS;
use super::super::interpolation::Text;
use crate::import::secret::is_secret;

/// Options of a URL that say what the add-on does anyway.
const DEFAULTS: [&str; 3] = ["sslmode=disable", "sslmode=prefer", "schema=public"];

pub(super) fn speaks(kind: AddonKind, scheme: &str) -> bool {
    let parts: &[&str] = match kind {
        AddonKind::Postgres => &["postg", "pgsql", "psql", "ecto"],
        AddonKind::MariaDb => &["mysql", "mariadb"],
        AddonKind::Redis => &["redis", "valkey", "tcp"],
        AddonKind::ObjectBucket => &["http"],
    };
    let is_word = scheme.chars().all(|letter| letter.is_ascii_alphanumeric() || "+:_".contains(letter));
    is_word && scheme != "rediss" && parts.iter().any(|part| scheme.contains(part))
}

/// The template, and the database that the address named. Nothing, for a form that is not known.
pub(super) fn of<'v>(kind: AddonKind, name: &str, value: &'v Text) -> Option<(String, &'v str)> {
    let (text, name) = (value.template.as_str(), name.to_ascii_uppercase());
    if let Some((scheme, rest)) = text.split_once("://") {
        // The add-on's endpoint is not for browsers.
        return url(kind, scheme, rest).filter(|_| speaks(kind, scheme) && !name.contains("PUBLIC"));
    }
    let template = match kind {
        AddonKind::Postgres if text.contains('=') => return options(text, if text.contains(';') { ";" } else { " " }),
        _ if kind == AddonKind::ObjectBucket || text.contains(['=', ',', '@', '/', ' ']) => return None,
        _ if value.is_unknown() && !HOST_ENDS.iter().any(|end| name.ends_with(end)) => "${_URL}",
        _ if text.contains(':') => "${_HOST}:${_PORT}",
        _ => "${_HOST}",
    };
    Some((template.into(), ""))
}

fn url<'v>(kind: AddonKind, scheme: &str, rest: &'v str) -> Option<(String, &'v str)> {
    let (address, query) = rest.split_once('?').unwrap_or((rest, ""));
    let (login, place) = address.rsplit_once('@').map_or((None, address), |(login, place)| (Some(login), place));
    let (authority, path) = place.split_once('/').unwrap_or((place, ""));
    // Several addresses, or a password with a question mark.
    if place.contains([',', ';', ' ']) || authority.is_empty() || query.contains('@') {
        return None;
    }
    let mut template = match (kind, scheme) {
        (AddonKind::Postgres, "postgres" | "postgresql") | (AddonKind::Redis, "redis") => "${_URL}".to_owned(),
        // These drivers take the login from options or from other variables.
        (AddonKind::Postgres | AddonKind::MariaDb, _) if login.is_none() && scheme.contains(':') => {
            format!("{scheme}://${{_HOST}}:${{_PORT}}/${{_NAME}}")
        }
        (AddonKind::Postgres | AddonKind::MariaDb, _) => {
            format!("{scheme}://${{_USER}}:${{_PASSWORD}}@${{_HOST}}:${{_PORT}}/${{_NAME}}")
        }
        (AddonKind::Redis, _) => format!("{scheme}://default:${{_PASSWORD}}@${{_HOST}}:${{_PORT}}"),
        (AddonKind::ObjectBucket, _) => {
            return (login.is_none() && path.is_empty() && query.is_empty()).then(|| ("${_ENDPOINT_URL}".into(), ""));
        }
    };
    if kind == AddonKind::Redis && !["", "0"].contains(&path) {
        template.extend(["/", Some(path).filter(|path| !path.contains("${"))?]);
    }
    let (query, _) = options(query, "&")?;
    if !query.is_empty() {
        template.extend(["?", &query]);
    }
    Some((template, path))
}

/// `KEY=VALUE` pairs, as in a query or in `Host=db;Username=app`.
fn options<'v>(text: &'v str, separator: &str) -> Option<(String, &'v str)> {
    let (mut kept, mut database) = (Vec::new(), "");
    for pair in text.split(separator).map(str::trim).filter(|pair| !pair.is_empty() && !DEFAULTS.contains(pair)) {
        let (key, value) = pair.split_once('=')?;
        let field = match key.trim().trim_start_matches("pgsql:").to_ascii_lowercase().as_str() {
            "host" | "server" => "HOST",
            "port" => "PORT",
            "user" | "username" | "user id" | "userid" | "uid" => "USER",
            "password" | "pwd" => "PASSWORD",
            "dbname" | "database" => {
                database = value;
                "NAME"
            }
            _ if pair.contains("${") || key.contains(':') || is_secret(key, value) => return None,
            _ => {
                kept.push(pair.to_owned());
                continue;
            }
        };
        kept.push(format!("{key}=${{_{field}}}"));
    }
    Some((kept.join(separator), database))
}
