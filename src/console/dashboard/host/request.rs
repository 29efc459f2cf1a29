//! What a request's headers say about where it is sent from, and its cookies. Pure.

use std::net::IpAddr;

use axum::http::uri::Authority;
use axum::http::{HeaderMap, Method, header};
use bko_api::{Outcome, Problem, Reason};

pub(super) const SESSION: &str = "bko_session";
/// The page that was wanted before signing in.
pub(super) const NEXT: &str = "bko_next";

fn authority(headers: &HeaderMap) -> Option<Authority> {
    Authority::try_from(headers.get(header::HOST)?.as_bytes()).ok()
}

/// Refuses a name that somebody's DNS may have pointed here, and a change that another page sends. Any port is taken,
/// since a tunnel may have another.
pub(super) fn admit(method: &Method, headers: &HeaderMap) -> Outcome<()> {
    let is_loopback = |authority: &Authority| {
        let host = authority.host().trim_matches(['[', ']']);
        host == "localhost" || host.parse().is_ok_and(|address: IpAddr| address.is_loopback())
    };
    let Some(authority) = authority(headers).filter(is_loopback) else {
        let problem = Problem::new(Reason::Forbidden, "the dashboard answers only at localhost and loopback addresses");
        return Err(problem.hint("open the dashboard at 127.0.0.1; from another machine, use `ssh -L`"));
    };
    // Pages at other ports are of the same site, so `SameSite` does not keep them out.
    let is_own = match headers.get("sec-fetch-site") {
        Some(site) => site == "same-origin",
        None => headers.get(header::ORIGIN).is_some_and(|origin| *origin == format!("http://{authority}")),
    };
    if !method.is_safe() && !is_own {
        return Err(Problem::new(Reason::Forbidden, "a change must come from the dashboard's own pages"));
    }
    Ok(())
}

/// A browser keeps one set of cookies for all ports of a host, so two dashboards need two names.
fn name(kind: &str, headers: &HeaderMap) -> String {
    format!("{kind}_{}", authority(headers).and_then(|authority| authority.port_u16()).unwrap_or(80))
}

/// Empty if it is missing.
pub(super) fn cookie<'a>(kind: &str, headers: &'a HeaderMap) -> &'a str {
    let name = name(kind, headers);
    // Another program's cookie may be any bytes.
    let pairs = headers.get_all(header::COOKIE).iter().flat_map(|line| line.as_bytes().split(|byte| *byte == b';'));
    let mut pairs = pairs.filter_map(|pair| str::from_utf8(pair.trim_ascii()).ok()?.split_once('='));
    pairs.find(|(own, _)| *own == name).map_or("", |(_, value)| value)
}

/// The value of `Set-Cookie`. With no seconds, it removes the cookie.
pub(super) fn set_cookie(kind: &str, headers: &HeaderMap, value: &str, seconds: u64) -> String {
    format!("{}={value}; Max-Age={seconds}; Path=/; HttpOnly; SameSite=Lax", name(kind, headers))
}

/// The page to go on to, if it is one of the dashboard and fits into a cookie as it is. Otherwise the first.
pub(super) fn page(next: &str) -> &str {
    let is_plain = next.bytes().all(|byte| byte.is_ascii_graphic() && !b"\\\";".contains(&byte));
    if next.starts_with("/ui/") && is_plain && next.len() <= 2000 { next } else { "/ui/" }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_way_back_never_leaves_the_dashboard() {
        assert_eq!(page("/ui/things?q=a%20b"), "/ui/things?q=a%20b");
        for next in ["", "//other.test/ui/", "https://other.test", "/ui/a; Domain=other.test", "/ui/\r\n"] {
            assert_eq!(page(next), "/ui/", "{next}");
        }
    }
}
