//! `ports` and `expose` → the port that a service listens on, and who reaches that port. Pure.

use std::net::IpAddr;

use bko_apps_core::ports::may_be_http;
use bko_base::network::ranges;

use super::super::{Node, amounts};
use super::exposure::Reach;
use super::interpolation::Dotenv;
use super::probe;
use super::service::Service;

/// The usual ports for requests, which are preferred if a service has several.
pub(super) const USUAL: [u16; 6] = [80, 8080, 3000, 8000, 5000, 4000];
/// Words in the names of variables, such as `SSH_LISTEN_PORT`, that give a port to another protocol.
pub(super) const OTHER_PROTOCOLS: [&str; 9] = ["SSH", "SFTP", "FTP", "SMTP", "IMAP", "POP3", "DNS", "LDAP", "MQTT"];

/// An item of `ports` or `expose`.
struct Listed {
    /// The port in the container, unless it is a range, for UDP or not known.
    port: Option<u16>,
    may_be_http: bool,
    /// Whether Docker chooses its number on the host.
    is_random: bool,
    reach: Reach,
}

impl Listed {
    /// `[[ADDRESS:]PUBLISHED:]TARGET[/PROTOCOL]`, or the long syntax.
    fn parse(from: &Node<'_>, dotenv: &Dotenv) -> Self {
        let text = |node: &Node<'_>| dotenv.expand(&node.text().unwrap_or_default()).template.to_lowercase();
        let [target, published, address, protocol] = if from.peek().is_object() {
            ["target", "published", "host_ip", "protocol"].map(|key| text(&from.get(key)))
        } else {
            let line = text(from);
            let (mapping, protocol) = line.split_once('/').unwrap_or((&line, ""));
            let mut parts = mapping.rsplitn(3, ':');
            [parts.next(), parts.next(), parts.next(), Some(protocol)].map(|part| part.unwrap_or_default().to_owned())
        };
        let is_public = if address.is_empty() { !may_lack_address(&published) } else { is_public_address(&address) };
        let is_tcp = protocol.is_empty() || protocol == "tcp";
        let is_random = published.is_empty();
        let (port, published) = (amounts::port(&target).filter(|_| is_tcp), amounts::port(&published));
        let is_http = match from.peek()["app_protocol"].as_str() {
            Some(name) => name.eq_ignore_ascii_case("http"),
            // An image without root listens on a high port, as in `25:2500`, so the host's port tells the protocol.
            None if published.is_some_and(|port| port < 1024 && port != 443 && !may_be_http(port)) => false,
            None => port.map_or(target.contains('$'), may_be_http),
        };
        let reach = if is_public { Reach::Published } else { Reach::Local };
        Self { port, may_be_http: is_tcp && is_http, is_random, reach }
    }
}

/// Whether anybody reaches a port that is bound to this address of the host.
pub(super) fn is_public_address(address: &str) -> bool {
    let is_open = |address: IpAddr| address.is_unspecified() || ranges::is_public(address);
    address.trim_matches(['[', ']']).parse().is_ok_and(is_open)
}

/// Whether a variable without a value may have held an address, as in `${LISTEN}:3000`.
pub(super) fn may_lack_address(template: &str) -> bool {
    let variables =
        template.split("${").skip(1).filter_map(|rest| Some(rest.split_once('}')?.0.trim_end_matches(":-")));
    variables.filter(|name| !name.contains(":-")).any(|name| !name.to_ascii_uppercase().contains("PORT"))
}

/// Whether a variable such as `SSH_PORT=10022` or `SMTP_ADDR=:2500` gives the port to one of these protocols.
pub(super) fn is_named_for(service: &Service<'_>, port: Option<u16>, protocols: &[&str]) -> bool {
    service.environment.entries.iter().any(|(name, entry)| {
        let name = name.to_ascii_uppercase();
        // Earlier words may be the product's name, as in `LDAP_ADMIN_PORT`.
        let subject = name.rsplit('_').find(|word| !["PORT", "LISTEN", "BIND", "ADDR", "ADDRESS"].contains(word));
        let value = entry.value.template.rsplit(':').next().and_then(amounts::port);
        port.is_some() && value == port && subject.is_some_and(|word| protocols.contains(&word))
    })
}

fn listed(service: &Service<'_>, dotenv: &Dotenv) -> Vec<Listed> {
    let parsed = |key| service.keys.get(key).items().into_iter().map(|from| Listed::parse(&from, dotenv));
    let exposed = parsed("expose").map(|one| Listed { reach: Reach::Private, ..one });
    let mut all = Vec::from_iter(parsed("ports").chain(exposed));
    for one in &mut all {
        one.may_be_http &= !is_named_for(service, one.port, &OTHER_PROTOCOLS);
        if service.is_isolated || (one.is_random && service.proxied.is_behind) {
            one.reach = Reach::Private;
        }
    }
    all
}

fn widest(service: &Service<'_>, dotenv: &Dotenv, counts: impl Fn(&Listed) -> bool) -> Reach {
    if service.is_on_host_network() {
        return Reach::Published;
    }
    listed(service, dotenv).iter().filter(|one| counts(one)).map(|one| one.reach).min().unwrap_or(Reach::Private)
}

/// Who reaches the ports that may be for requests.
pub(super) fn reach(service: &Service<'_>, dotenv: &Dotenv) -> Reach {
    widest(service, dotenv, |one| one.may_be_http)
}

/// Whether anybody reaches one of its ports, of whatever protocol.
pub(super) fn has_public(service: &Service<'_>, dotenv: &Dotenv) -> bool {
    widest(service, dotenv, |_| true) == Reach::Published
}

/// Whether anybody reaches this TCP port of its container.
pub(super) fn is_public(service: &Service<'_>, port: u16, dotenv: &Dotenv) -> bool {
    widest(service, dotenv, |one| one.port == Some(port)) == Reach::Published
}

/// Whether it publishes this TCP port of its container, on whatever address.
pub(super) fn is_listed(service: &Service<'_>, port: u16, dotenv: &Dotenv) -> bool {
    listed(service, dotenv).iter().any(|one| one.port == Some(port) && one.reach != Reach::Private)
}

/// The port from which its health check fetches a page.
pub(super) fn checked(service: &Service<'_>, dotenv: &Dotenv) -> Option<u16> {
    let test = service.keys.get("healthcheck").get("test").nodes().last()?.peek().to_string();
    probe::port(&dotenv.expand(&test).template, &service.hosts)
}
