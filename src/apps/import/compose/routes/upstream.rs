//! The server that a proxy passes requests to → a service of the file, its port and its protocol. Pure.

use super::super::route::Route;
use super::proxies::Proxies;
use crate::import::amounts;

/// A route to this port, by a scheme as Traefik and Caddy name it.
pub(super) fn route(scheme: &str, port: Option<u16>) -> Route {
    let is_plain = ["http", "h2c"].contains(&scheme);
    let open = if is_plain { Ok(()) } else { Err("the edge proxy speaks only plain HTTP to a process".into()) };
    Route { is_h2c: scheme == "h2c", ..Route::new(port, open) }
}

/// `[SCHEME://]HOST[:PORT]` → the index of its service, and a route to that.
pub(super) fn of_url(url: &str, proxies: &Proxies<'_, '_>) -> Option<(usize, Route)> {
    let (scheme, authority) = url.split_once("://").unwrap_or(("http", url));
    let authority = authority.trim_end_matches('/');
    let (host, port) = authority.split_once(':').unwrap_or((authority, "80"));
    let index = proxies.all.iter().position(|service| service.answers_to(&[host]))?;
    Some((index, route(scheme, Some(amounts::port(port)?))))
}
