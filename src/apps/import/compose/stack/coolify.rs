//! Coolify's `SERVICE_*` variables, which ask for public hosts and generated values. Pure.

use serde_json::{Value, json};

use super::super::routes::coolify_address;
use super::super::service::Service;
use super::File;
use super::public::Route;
use crate::import::{Node, amounts};

/// The word after `SERVICE_`, and the format and the default length of its value. `BASE64` is no Base64.
const GENERATED: [(&str, &str, u32); 7] = [
    ("PASSWORD", "alphanumeric", 32),
    ("PASSWORDWITHSYMBOLS", "symbols", 32),
    ("BASE64", "alphanumeric", 32),
    ("REALBASE64", "base64", 32),
    ("HEX", "hex", 32),
    ("USER", "alphanumeric", 16),
    ("LOWERCASEUSER", "lowercase", 16),
];
/// The word after `SERVICE_` for each of Supabase's tokens, and the role that the token claims.
const TOKENS: [(&str, &str); 2] = [("SUPABASEANON", "anon"), ("SUPABASESERVICE", "service_role")];

/// Whether the file begins with the comments of a template.
pub(super) fn has_header(top: &Node<'_>) -> bool {
    top.header("slogan").is_some() || top.header("port").and_then(amounts::port).is_some()
}

/// The names after a `$` in a text.
pub(super) fn mentioned(text: &str) -> impl Iterator<Item = &str> {
    let starts = text.split('$').skip(1).map(|rest| rest.trim_start_matches('{'));
    starts.filter_map(|rest| rest.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_').next())
}

/// Whether a service uses one of these variables, and `.env` does not set it.
pub(super) fn has_variables(file: &File<'_, '_>) -> bool {
    let is_magic =
        |name: &str| (coolify_address(name).is_some() || generated(name).is_some()) && file.dotenv.get(name).is_none();
    file.all.iter().flat_map(|service| service.keys.get("environment").pairs()).any(|(name, _, value)| {
        let value = value.unwrap_or_default();
        (value.is_empty() && is_magic(&name)) || mentioned(&value).any(is_magic)
    })
}

/// The entry of `config` for a variable such as `SERVICE_PASSWORD_64_ADMIN`.
pub(super) fn generated(name: &str) -> Option<Value> {
    let (kind, rest) = name.strip_prefix("SERVICE_")?.split_once('_')?;
    if let Some((_, role)) = TOKENS.iter().find(|(word, _)| *word == kind) {
        let claims = json!({"iss": "supabase", "role": role}).to_string();
        return Some(json!({"generate": true, "token": {"signedWith": "SERVICE_PASSWORD_JWT", "claims": claims}}));
    }
    let (_, format, usual) = GENERATED.into_iter().find(|(word, ..)| *word == kind)?;
    let length = rest.split_once('_').and_then(|(number, _)| number.parse::<u32>().ok());
    let length = length.filter(|length| (1..=512).contains(length)).unwrap_or(usual);
    Some(json!({"generate": true, "format": format, "length": length}))
}

/// A variable such as `SERVICE_URL_NAME_3000` asks for a route if it stands alone or has a path. In a value it does so
/// only if it has the name of its service, and no service asks for that name.
pub(super) fn routes<'s, 'a>(file: &File<'s, 'a>, services: &[&'s Service<'a>]) -> Vec<Route<'s, 'a>> {
    let (mut routes, mut implied) = (Vec::<Route<'s, 'a>>::new(), Vec::<Route<'s, 'a>>::new());
    for service in services.iter().copied() {
        let own = service.name.to_ascii_uppercase().replace(['-', '.'], "_");
        for (name, from, value) in service.keys.get("environment").pairs() {
            let value = value.unwrap_or_default();
            let route = |variable: &str, has_path: bool| {
                let (name, port) = coolify_address(variable).filter(|_| file.dotenv.get(variable).is_none())?;
                Some(Route { service, from: from.clone(), name: name.to_owned(), port, has_path })
            };
            let read = Vec::from_iter(mentioned(&value).filter_map(|variable| route(variable, false)));
            if let Some(mut asked) = route(&name, value.len() > 1 && value.starts_with('/')) {
                let same = read.iter().find(|other| other.name == asked.name);
                if value.is_empty() || value.starts_with('/') || same.is_some() {
                    asked.port = asked.port.or(same.and_then(|other| other.port));
                    routes.push(asked);
                }
            }
            implied.extend(read.into_iter().filter(|route| route.name == own));
        }
    }
    implied.sort_by_key(|route| route.port.is_none());
    for route in implied {
        if routes.iter().all(|known| known.name != route.name) {
            routes.push(route);
        }
    }
    with_ports(routes, file.top.header("port").and_then(amounts::port))
}

/// A route without a port is the same as another of its name. Otherwise the first one gets the port of the header,
/// which also marks the main route.
fn with_ports<'s, 'a>(mut routes: Vec<Route<'s, 'a>>, header: Option<u16>) -> Vec<Route<'s, 'a>> {
    let stated = routes.iter().filter(|route| route.port.is_some());
    let stated = Vec::from_iter(stated.map(|route| (route.service.name.clone(), route.name.clone(), route.port)));
    let mut unused = header.filter(|_| stated.iter().all(|(_, _, port)| *port != header));
    let mut given = stated;
    for route in routes.iter_mut().filter(|route| route.port.is_none()) {
        let same = given.iter().find(|(service, name, _)| *service == route.service.name && *name == route.name);
        route.port = same.map_or_else(|| unused.take(), |(_, _, port)| *port);
        given.push((route.service.name.clone(), route.name.clone(), route.port));
    }
    routes.sort_by_key(|route| header.is_some() && route.port != header);
    routes
}
