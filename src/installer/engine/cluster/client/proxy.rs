//! Which proxy leads to an API server, by the rules of Go, which kubectl follows. Pure.

use std::fmt;
use std::net::IpAddr;

use bko_base::network::Networks;
use bko_base::percent;
use http::Uri;

use super::ConnectError;

/// The field of a kubeconfig that names a proxy. It wins over all variables, also over `NO_PROXY`.
pub(super) const FIELD: &str = "proxy-url";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Protocol {
    Http,
    Https,
    Socks5,
}

/// A proxy. It has no `Debug`, and shows itself without its credentials.
#[derive(Clone)]
pub(super) struct Proxy {
    pub(super) protocol: Protocol,
    /// `HOST:PORT`.
    pub(super) address: String,
    /// User and password.
    pub(super) login: Option<(String, String)>,
    /// The field or the variable that names it.
    pub(super) origin: &'static str,
}

impl Proxy {
    /// The error continues a sentence that begins with `origin`.
    pub(super) fn parse(url: &str, origin: &'static str) -> Result<Self, &'static str> {
        const NO_URL: &str = "is not a URL such as http://HOST:3128";
        let (scheme, rest) = match url.split_once("://") {
            Some(parts) => parts,
            None if origin == FIELD => return Err("has no scheme: put http://, https:// or socks5:// before it"),
            None => ("http", url),
        };
        let (protocol, usual_port) = match scheme.to_ascii_lowercase().as_str() {
            "http" => (Protocol::Http, 80),
            "https" => (Protocol::Https, 443),
            "socks5" | "socks5h" => (Protocol::Socks5, 1080),
            _ => return Err("has a scheme other than http, https or socks5"),
        };
        let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
        // What is left of a password with such a character would be shown as the host.
        if rest.matches('@').count() > authority.matches('@').count() {
            return Err("has a password in which /, ? or # is not written as %2F, %3F or %23");
        }
        let (login, address) = authority.rsplit_once('@').map_or((None, authority), |(login, to)| (Some(login), to));
        let uri: Uri = format!("http://{address}").parse().map_err(|_| NO_URL)?;
        let (host, port) = host_and_port(&uri).ok_or(NO_URL)?;
        let login = login.map(|login| login.split_once(':').unwrap_or((login, "")));
        let login = login.map(|(user, password)| (percent::decode(user), percent::decode(password)));
        Ok(Self { protocol, address: format!("{host}:{}", port.unwrap_or(usual_port)), login, origin })
    }

    /// The proxy that the variables name for this server.
    pub(super) fn of_environment(
        server: &Uri,
        read: impl Fn(&str) -> Option<String>,
    ) -> Result<Option<Self>, ConnectError> {
        let first = |names: [&'static str; 2]| {
            names.into_iter().find_map(|name| Some((name, read(name).filter(|value| !value.is_empty())?)))
        };
        let is_tls = server.scheme_str() == Some("https");
        let named = first(if is_tls { ["HTTPS_PROXY", "https_proxy"] } else { ["HTTP_PROXY", "http_proxy"] });
        let Some((variable, url)) = named else { return Ok(None) };
        let exceptions = first(["NO_PROXY", "no_proxy"]).unwrap_or_default().1;
        if is_direct(server.host().unwrap_or_default(), port(server), &exceptions) {
            return Ok(None);
        }
        Self::parse(&url, variable).map(Some).map_err(|why| ConnectError::Variable { variable, why })
    }
}

impl fmt::Display for Proxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = match self.protocol {
            Protocol::Http => "http",
            Protocol::Https => "https",
            Protocol::Socks5 => "socks5",
        };
        write!(f, "{scheme}://{}", self.address)
    }
}

/// `None` without a host, and for a port that is none: the library would dial the usual one.
pub(super) fn host_and_port(uri: &Uri) -> Option<(&str, Option<u16>)> {
    let host = uri.host().filter(|host| !host.is_empty())?;
    match uri.authority()?.as_str().rsplit('@').next()?.strip_prefix(host)? {
        "" | ":" => Some((host, None)),
        _ => Some((host, Some(uri.port_u16()?))),
    }
}

/// The port that a server is dialled at.
pub(super) fn port(server: &Uri) -> u16 {
    server.port_u16().unwrap_or(if server.scheme_str() == Some("https") { 443 } else { 80 })
}

/// Whether a server is this machine, or among the exceptions. Names are not resolved for that.
fn is_direct(host: &str, port: u16, exceptions: &str) -> bool {
    let host = host.trim_matches(['[', ']']).to_ascii_lowercase();
    let ip = host.parse::<IpAddr>().ok().map(|ip| ip.to_canonical());
    let excepts = |entry: &str| {
        if entry.contains('/') {
            return ip.zip(entry.parse::<Networks>().ok()).is_some_and(|(ip, network)| network.contains(ip));
        }
        let (name, only_port) = match entry.rsplit_once(':') {
            Some((name, port)) if name.ends_with(']') || !name.contains(':') => (name.trim_matches(['[', ']']), port),
            _ => (entry, ""),
        };
        let is_host = match (ip, name.strip_prefix("*.").or(name.strip_prefix('.'))) {
            (Some(ip), _) => name.parse::<IpAddr>().is_ok_and(|named| named.to_canonical() == ip),
            (None, Some(domain)) => host.ends_with(&format!(".{domain}")),
            (None, None) => !name.is_empty() && (host == name || host.ends_with(&format!(".{name}"))),
        };
        entry == "*" || (is_host && (only_port.is_empty() || only_port == port.to_string()))
    };
    let exceptions = exceptions.to_ascii_lowercase();
    host == "localhost" || ip.is_some_and(|ip| ip.is_loopback()) || exceptions.split(',').map(str::trim).any(excepts)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exceptions_are_read_as_go_reads_them() {
        for (host, direct, proxied) in [
            (
                "API.example.org",
                "example.org .example.org *.example.org api.Example.org:443 *",
                "ample.org . *org :443",
            ),
            ("example.org", "example.org example.org:443", ".example.org *.example.org example.org:6443"),
            ("10.1.2.3", "10.1.2.3 10.1.2.3:443 10.9.9.9/8 ::ffff:10.1.2.3", "2.3 .3 10.1.2.3:80 10.0.0.0/16 10.*"),
            ("[fd00::1]", "fd00::1 fd00:0::1 [fd00::1]:443 fd00::/8", "fd00::2 [fd00::1]:80 0.0.0.0/0 fd00::/200"),
        ] {
            for entry in direct.split(' ') {
                assert!(is_direct(host, 443, &format!("other,, {entry} ,")), "{host} {entry}");
            }
            assert!(!is_direct(host, 443, &proxied.replace(' ', ",,")), "{host}");
        }
        assert!(["localhost", "127.0.0.2", "[::1]"].iter().all(|host| is_direct(host, 443, "")));
    }

    #[test]
    fn a_proxy_has_its_usual_port_and_shows_no_password() {
        let parse = |url| Proxy::parse(url, "HTTPS_PROXY");
        for (url, shown) in
            [("p", "http://p:80"), ("HTTPS://p/", "https://p:443"), ("socks5h://[::1]", "socks5://[::1]:1080")]
        {
            assert_eq!(parse(url).unwrap().to_string(), shown);
        }
        let proxy = parse("dom%5Calice:a@b:c%2F%@p:3128").unwrap();
        assert_eq!(proxy.to_string(), "http://p:3128");
        assert_eq!(proxy.login, Some(("dom\\alice".into(), "a@b:c/%".into())));
        for url in ["ftp://p", "http://", "a b", "p:99999", "http://alice:12/34@p:3128"] {
            assert!(parse(url).is_err(), "{url}");
        }
    }
}
