//! What a request's headers say about who sends it, and from where. Pure.

use std::net::{IpAddr, SocketAddr};

use axum::http::uri::Authority;
use axum::http::{HeaderMap, header};
use bko_base::network::Networks;

pub(crate) const TOKEN_HEADER: &str = "x-shpyrd-token";
pub(crate) const SESSION_COOKIE: &str = "__Host-shpyrd_session";

/// The client's address. It is an extension of every request.
#[derive(Clone, Debug)]
pub(crate) struct Source(pub(crate) String);

impl Source {
    /// A proxy adds its own client last, so this walks back from the peer to the first hop that is no trusted proxy.
    /// What stands before that is the client's word. The edge is trusted at any address.
    pub(crate) fn of(headers: &HeaderMap, peer: IpAddr, is_behind_edge: bool, proxies: &Networks) -> Self {
        let lines = headers.get_all("x-forwarded-for").iter();
        let hops = lines.flat_map(|line| line.as_bytes().split(|byte| *byte == b','));
        let (mut client, mut is_trusted) = (peer, is_behind_edge || proxies.contains(peer));
        for hop in hops.rev().map_while(address) {
            if !is_trusted {
                break;
            }
            (client, is_trusted) = (hop, proxies.contains(hop));
        }
        Self(client.to_canonical().to_string())
    }
}

/// Some load balancers add the client's port.
fn address(hop: &[u8]) -> Option<IpAddr> {
    let hop = str::from_utf8(hop).ok()?.trim();
    hop.parse().or_else(|_| hop.parse().map(|socket: SocketAddr| socket.ip())).ok()
}

/// Whether a browser reaches the console over plain HTTP by design: at such an address, or through a port forward.
pub(crate) fn is_plain(headers: &HeaderMap, url: &str) -> bool {
    let is_loopback = |authority: Authority| {
        let host = authority.host().trim_matches(['[', ']']);
        host == "localhost" || host.parse().is_ok_and(|address: IpAddr| address.is_loopback())
    };
    let host = headers.get(header::HOST).and_then(|host| Authority::try_from(host.as_bytes()).ok());
    headers.get("x-forwarded-proto").is_none_or(|proto| proto != "https")
        && (url.starts_with("http://") || host.is_some_and(is_loopback))
}

/// The prefix `__Host-` lets no other host set a cookie, but a browser may keep such a cookie only from HTTPS.
pub(crate) fn cookie_name(name: &str, is_plain: bool) -> &str {
    if is_plain { name.trim_start_matches("__Host-") } else { name }
}

/// As the browser has named it, with its port.
pub(crate) fn host(headers: &HeaderMap) -> &str {
    headers.get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or_default()
}

/// A browser's session at the console.
pub(crate) fn session<'a>(headers: &'a HeaderMap, url: &str) -> Option<&'a str> {
    cookie(headers, cookie_name(SESSION_COOKIE, is_plain(headers, url)))
}

pub(crate) fn cookie<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    // Another cookie may be any bytes. A sibling host may set one whose name is ours after a space of Unicode.
    let pairs = headers.get_all(header::COOKIE).iter().flat_map(|line| line.as_bytes().split(|byte| *byte == b';'));
    let mut pairs = pairs.filter_map(|pair| str::from_utf8(pair.trim_ascii()).ok()?.split_once('='));
    pairs.find(|(own, _)| *own == name).map(|(_, value)| value)
}

/// `X-Shpyrd-Token` comes first: it is for those whose `Authorization` belongs to a proxy.
pub(crate) fn bearer(headers: &HeaderMap) -> Option<&str> {
    if let Some(token) = headers.get(TOKEN_HEADER) {
        return Some(token.to_str().unwrap_or_default().trim());
    }
    let (scheme, token) = headers.get(header::AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then(|| token.trim())
}

/// Whether a browser says that one of the console's own pages sends this. Apps are of the same site, so `SameSite`
/// does not keep their pages out.
pub(crate) fn is_same_origin(headers: &HeaderMap, url: &str) -> bool {
    let text = |name: &str| headers.get(name).map(|value| value.to_str().unwrap_or_default());
    let is_own = |origin: &str| match origin.split_once("://") {
        Some((_, host)) if url.is_empty() => Some(host) == text("host"),
        // Through a port forward.
        Some(("http", host)) if is_plain(headers, "") && Some(host) == text("host") => true,
        Some(_) => origin == url,
        None => false,
    };
    text("sec-fetch-site").map_or_else(|| text("origin").is_some_and(is_own), |site| site == "same-origin")
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderName;

    use super::*;

    fn headers(pairs: &[(&'static str, &str)]) -> HeaderMap {
        pairs.iter().map(|(name, value)| (HeaderName::from_static(name), value.parse().unwrap())).collect()
    }

    /// Of a request from 10.0.0.1 with these lines of `X-Forwarded-For`.
    fn source(lines: &[&str], is_behind_edge: bool, proxies: &str) -> String {
        let pairs: Vec<_> = lines.iter().map(|line| ("x-forwarded-for", *line)).collect();
        Source::of(&headers(&pairs), [10, 0, 0, 1].into(), is_behind_edge, &proxies.parse().unwrap()).0
    }

    #[test]
    fn the_client_is_the_last_hop_that_is_no_trusted_proxy() {
        let sent = ["192.0.2.1", "192.0.2.2, 198.51.100.1"];
        for (is_behind_edge, proxies, client) in [
            (false, "", "10.0.0.1"),
            (false, "198.51.100.0/24", "10.0.0.1"),
            (false, "10.0.0.0/8", "198.51.100.1"),
            (false, "10.0.0.0/8, 198.51.100.0/24", "192.0.2.2"),
            (true, "", "198.51.100.1"),
            (true, "192.0.2.2", "198.51.100.1"),
            (true, "198.51.100.0/24", "192.0.2.2"),
            (true, "198.51.100.0/24, 192.0.2.0/24", "192.0.2.1"),
        ] {
            assert_eq!(source(&sent, is_behind_edge, proxies), client, "{is_behind_edge} {proxies}");
        }
    }

    #[test]
    fn a_hop_may_have_a_port_and_one_that_is_no_address_ends_the_walk() {
        for (sent, client) in [
            ("192.0.2.1:4711, ::ffff:198.51.100.1", "192.0.2.1"),
            ("[2001:db8::1]:4711", "2001:db8::1"),
            ("ü, 192.0.2.1", "192.0.2.1"),
            ("192.0.2.1, unknown, 198.51.100.1", "198.51.100.1"),
            ("192.0.2.1, <b>", "10.0.0.1"),
        ] {
            assert_eq!(source(&[sent], true, "198.51.100.0/24"), client, "{sent}");
        }
        assert_eq!(source(&[], true, ""), "10.0.0.1");
    }

    #[test]
    fn a_credential_is_found_in_each_of_its_places() {
        assert_eq!(bearer(&headers(&[("authorization", "bearer a")])), Some("a"));
        assert_eq!(bearer(&headers(&[("authorization", "Bearer a"), (TOKEN_HEADER, "b")])), Some("b"));
        assert_eq!(bearer(&headers(&[("authorization", "Basic a")])), None);
        assert_eq!(cookie(&headers(&[("cookie", "xa=1; b=ü; a=2=3")]), "a"), Some("2=3"));
    }

    #[test]
    fn a_cookie_that_an_app_can_set_counts_only_through_a_port_forward() {
        let (url, both) =
            ("https://shpyrd.apps.localhost", ("cookie", "shpyrd_session=plain; __Host-shpyrd_session=own"));
        assert_eq!(session(&headers(&[("host", "shpyrd.apps.localhost"), both]), url), Some("own"));
        assert_eq!(session(&headers(&[("host", "localhost"), ("x-forwarded-proto", "https"), both]), ""), Some("own"));
        for host in ["localhost:8082", "127.0.0.1:8082", "[::1]:8082"] {
            assert_eq!(session(&headers(&[("host", host), both]), url), Some("plain"), "{host}");
        }
    }

    #[test]
    fn a_cookie_whose_name_only_looks_like_ours_is_not_read() {
        let sent = headers(&[("cookie", "\u{2000}__Host-shpyrd_session=other; __Host-shpyrd_session=own")]);
        assert_eq!(cookie(&sent, SESSION_COOKIE), Some("own"));
    }

    #[test]
    fn a_page_of_an_app_is_not_of_the_same_origin() {
        let url = "https://shpyrd.example.org";
        let is_same = |pairs: &[(&'static str, &str)], url| is_same_origin(&headers(pairs), url);
        assert!(is_same(&[("origin", url)], url) && is_same(&[("sec-fetch-site", "same-origin")], url));
        assert!(is_same(&[("origin", "http://localhost:1"), ("host", "localhost:1")], ""));
        let forwarded = |origin| is_same(&[("origin", origin), ("host", "127.0.0.1:1")], url);
        assert!(forwarded("http://127.0.0.1:1") && !forwarded("http://127.0.0.1:2"));
        assert!(!is_same(&[("origin", "http://shpyrd.example.org"), ("host", "shpyrd.example.org")], url));
        assert!(!is_same(&[("origin", "https://shop.example.org")], url) && !is_same(&[("origin", "null")], ""));
        assert!(!is_same(&[("sec-fetch-site", "same-site"), ("origin", url)], url) && !is_same(&[], url));
    }
}
