//! The route that nginx-proxy makes of variables such as `VIRTUAL_HOST`. Pure.

use super::super::ports;
use super::super::route::Address;
use super::super::service::Service;
use super::proxies::{Content, Placed, Proxies};
use super::{Open, Route, is_among, known};
use crate::import::amounts;

const LABEL: &str = "com.github.nginx-proxy.nginx-proxy.";
const LABELS: &str = "http2 http3 keepalive loadbalance non-get-redirect trust-default-cert";
/// The variables of the proxy itself that turn nobody away.
const VARIABLES: &str = "ACME_HTTP_CHALLENGE_LOCATION DEFAULT_HOST DHPARAM_BITS DHPARAM_SKIP DISABLE_ACCESS_LOGS \
    DOCKER_HOST ENABLE_HTTP2 ENABLE_HTTP3 ENABLE_IPV6 HSTS HTTPS_METHOD HTTPS_PORT HTTP_PORT LOG_FORMAT LOG_JSON RESOLVERS \
    SSL_POLICY TRUST_DOWNSTREAM_PROXY TZ";
/// Where the proxy keeps certificates, pages and logs.
const DATA: [&str; 5] =
    ["/etc/nginx/certs", "/etc/nginx/dhparam", "/usr/share/nginx/html", "/var/log", "/etc/localtime"];

pub(super) fn route(service: &Service<'_>, proxies: &Proxies<'_, '_>) -> Option<Route> {
    let variable = |name| service.environment.find(&[name]).filter(|value| !value.is_empty());
    variable("VIRTUAL_HOST").or(variable("VIRTUAL_HOST_MULTIPORTS"))?;
    let open = settings(service, proxies).and_then(|()| {
        super::for_public_names(variable("VIRTUAL_HOST").into_iter().flat_map(|hosts| hosts.split(',')))?;
        proxies.running("nginx-proxy", service)?.into_iter().try_for_each(|proxy| is_open(proxy, proxies))
    });
    let address = Address { name: variable("VIRTUAL_HOST").map(str::to_lowercase), port: None };
    Some(Route { address, ..Route::new(variable("VIRTUAL_PORT").and_then(amounts::port), open) })
}

fn settings(service: &Service<'_>, proxies: &Proxies<'_, '_>) -> Open {
    known(!service.environment.lacks_file, || "a variable in its missing env_file".into())?;
    for (name, entry) in &service.environment.entries {
        let is_harmless = match (name.as_str(), entry.value.template.as_str()) {
            ("VIRTUAL_HOST" | "VIRTUAL_PORT" | "VIRTUAL_ENV", _)
            | ("VIRTUAL_PATH" | "VIRTUAL_DEST", "/")
            | ("VIRTUAL_PROTO", "http")
            | ("NETWORK_ACCESS", "external")
            | (_, "") => true,
            ("NETWORK_ACCESS" | "EXTERNAL_HTTP_PORT" | "EXTERNAL_HTTPS_PORT", _) => false,
            (name, _) => !name.starts_with("VIRTUAL_"),
        };
        known(is_harmless, || format!("its variable {name}"))?;
    }
    let mut labels = proxies.labels(service).keys().filter_map(|name| name.strip_prefix(LABEL));
    labels.try_for_each(|name| known(is_among(LABELS, name), || format!("its label {LABEL}{name}")))
}

fn is_open(proxy: &Service<'_>, proxies: &Proxies<'_, '_>) -> Open {
    known(proxies.command(proxy).is_some_and(|words| words.is_empty()), || format!("the command of {}", proxy.name))?;
    for name in proxy.environment.entries.keys() {
        known(is_among(VARIABLES, name), || format!("the variable {name} of {}", proxy.name))?;
    }
    for placed in proxies.placed(proxy) {
        known(is_harmless(&placed), || format!("what {} has at {}", proxy.name, placed.target))?;
    }
    let port = |(name, usual): (&str, u16)| proxy.environment.find(&[name]).and_then(amounts::port).unwrap_or(usual);
    let both = [("HTTP_PORT", 80), ("HTTPS_PORT", 443)].map(port);
    // One may only redirect to the other.
    let listed = both.into_iter().filter(|port| ports::is_listed(proxy, *port, proxies.dotenv));
    listed
        .map(|port| proxies.publishes(proxy, &[port]))
        .reduce(Result::and)
        .unwrap_or_else(|| proxies.publishes(proxy, &both))
}

fn is_harmless(placed: &Placed) -> bool {
    // With an authority's certificate, the proxy asks each visitor for one. A folder of the host may have it.
    let may_ask =
        placed.target.ends_with("ca.crt") || (placed.is_in(DATA[0]) && matches!(placed.content, Content::Unknown));
    // The companion that orders certificates shares these folders through volumes.
    let is_shared = matches!(placed.content, Content::Volume)
        && ["/etc/nginx/vhost.d", "/etc/nginx/conf.d"].contains(&placed.target.as_str());
    !may_ask && (is_shared || placed.target.ends_with(".sock") || DATA.iter().any(|folder| placed.is_in(folder)))
}
