//! `ports` and `expose` → the port that a service listens on, and who reaches that port. Pure.

use std::net::IpAddr;

use bko_apps_core::ports::{ADMINISTRATIVE, may_be_http};
use bko_base::network::ranges;

use super::super::{Node, amounts, words};
use super::exposure::Reach;
use super::interpolation::Dotenv;
use super::probe;
use super::service::Service;

/// Of several ports, one of these is that for requests.
pub(super) const USUAL: [u16; 6] = [80, 8080, 3000, 8000, 5000, 4000];
/// Mostly for TLS or a debugger, although some apps serve plain HTTP there.
const DOUBTFUL: [u16; 6] = [1234, 2345, 5005, 5678, 8443, 9443];
/// Words in the names of variables, such as `SSH_LISTEN_PORT`, that give a port to another protocol.
pub(super) const OTHER_PROTOCOLS: [&str; 9] = ["SSH", "SFTP", "FTP", "SMTP", "IMAP", "POP3", "DNS", "LDAP", "MQTT"];
const ONE_PORT: &str = "a process has one port, and the edge proxy serves only HTTP";

/// An item of `ports` or `expose`.
struct Listed<'a> {
    from: Node<'a>,
    /// The port in the container, unless it is a range, for UDP or not known.
    port: Option<u16>,
    /// The port on the host.
    published: Option<u16>,
    may_be_http: bool,
    reach: Reach,
}

impl<'a> Listed<'a> {
    /// `[[ADDRESS:]PUBLISHED:]TARGET[/PROTOCOL]`, or the long syntax.
    fn parse(from: Node<'a>, dotenv: &Dotenv) -> Self {
        let text = |node: &Node<'_>| dotenv.expand(&node.text().unwrap_or_default()).template.to_lowercase();
        let [target, published, address, protocol] = if from.peek().is_object() {
            ["target", "published", "host_ip", "protocol"].map(|key| text(&from.get(key)))
        } else {
            let line = text(&from);
            let (mapping, protocol) = line.split_once('/').unwrap_or((&line, ""));
            let mut parts = mapping.rsplitn(3, ':');
            [parts.next(), parts.next(), parts.next(), Some(protocol)].map(|part| part.unwrap_or_default().to_owned())
        };
        let is_public = if address.is_empty() { !may_lack_address(&published) } else { is_public_address(&address) };
        let is_tcp = protocol.is_empty() || protocol == "tcp";
        let (port, published) = (amounts::port(&target).filter(|_| is_tcp), amounts::port(&published));
        let is_http = match from.peek()["app_protocol"].as_str() {
            Some(name) => name.eq_ignore_ascii_case("http"),
            // An image without root listens on a high port, as in `25:2500`, so the host's port tells the protocol.
            None if published.is_some_and(|port| port < 1024 && port != 443 && !may_be_http(port)) => false,
            None => port.map_or(target.contains('$'), may_be_http),
        };
        let reach = if is_public { Reach::Published } else { Reach::Local };
        Self { from, port, published, may_be_http: is_tcp && is_http, reach }
    }

    fn is_doubtful(&self) -> bool {
        self.port.is_some_and(|port| DOUBTFUL.contains(&port))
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

fn listed<'a>(service: &Service<'a>, dotenv: &Dotenv) -> Vec<Listed<'a>> {
    let parsed = |key| service.keys.get(key).items().into_iter().map(|from| Listed::parse(from, dotenv));
    let exposed = parsed("expose").map(|one| Listed { reach: Reach::Private, ..one });
    let mut all = Vec::from_iter(parsed("ports").chain(exposed));
    for one in &mut all {
        one.may_be_http &= !is_named_for(service, one.port, &OTHER_PROTOCOLS);
        if service.is_isolated {
            one.reach = Reach::Private;
        }
    }
    all
}

fn widest(service: &Service<'_>, dotenv: &Dotenv, counts: impl Fn(&Listed<'_>) -> bool) -> Reach {
    if service.is_on_host_network() {
        return Reach::Published;
    }
    listed(service, dotenv).iter().filter(|one| counts(one)).map(|one| one.reach).min().unwrap_or(Reach::Private)
}

/// Who reaches the ports that may be for requests.
pub(super) fn reach(service: &Service<'_>, dotenv: &Dotenv) -> Reach {
    widest(service, dotenv, |one| one.may_be_http)
}

/// Who reaches the port that [`of_web`] has chosen. An item with an unknown variable may be that port.
pub(super) fn reach_of(service: &Service<'_>, port: Option<u16>, dotenv: &Dotenv) -> Reach {
    let is_listed = port.is_some() && listed(service, dotenv).iter().any(|one| one.port == port);
    widest(service, dotenv, |one| if is_listed { one.port == port } else { one.port.is_none() && one.may_be_http })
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

/// Whether it has a port that is likely to be for requests.
pub(super) fn serves(service: &Service<'_>, dotenv: &Dotenv) -> bool {
    service.route.is_some() || listed(service, dotenv).iter().any(|one| one.may_be_http && !one.is_doubtful())
}

/// Whether its command has a port.
pub(super) fn is_implied(service: &Service<'_>) -> bool {
    let command = service.keys.get("command").last();
    let written = command.and_then(|from| from.words().or_else(|| from.text().map(|line| vec![line])));
    written.is_some_and(|written| words::port(&written).is_some())
}

/// The port of its command, or else of its variable `PORT`.
fn stated(service: &Service<'_>, command: &[String]) -> Option<u16> {
    words::port(command).or_else(|| service.environment.find(&["PORT"]).and_then(amounts::port))
}

/// The port from which its health check fetches a page.
pub(super) fn checked(service: &Service<'_>, dotenv: &Dotenv) -> Option<u16> {
    let test = service.keys.get("healthcheck").get("test").nodes().last()?.peek().to_string();
    probe::port(&dotenv.expand(&test).template, &service.hosts)
}

/// The port for requests. The others are named. Behind a proxy a service lists only its other ports, or none, and
/// then its route, its command, its variable or its health check tells.
pub(super) fn of_web(service: &Service<'_>, command: &[String], dotenv: &Dotenv) -> Option<u16> {
    let (all, checked) = (listed(service, dotenv), checked(service, dotenv));
    let stated = stated(service, command).filter(|port| may_be_http(*port));
    let hint = stated.or(checked);
    let candidates = all.iter().filter(|one| one.port.is_some() && (one.may_be_http || one.port == checked));
    let best = candidates.min_by_key(|one| {
        let is_unlikely = one.is_doubtful() && one.port != hint;
        let is_usual = one.port.is_some_and(|port| USUAL.contains(&port));
        let is_named = is_named_for(service, one.port, &["HTTP", "WEB", "WEBUI", "UI"]);
        // A route needs no published port.
        let reach = service.route.is_none().then_some(one.reach);
        // A check may ask a port for management, so it counts less than a usual port that is listed too.
        (is_unlikely, reach, one.port != stated, one.published != Some(80), !is_usual, !is_named, one.port != checked)
    });
    let is_outranked = |one: &&Listed<'_>| {
        let is_usual = one.port.is_some_and(|port| USUAL.contains(&port));
        hint.is_some() && (one.is_doubtful() || (service.route.is_some() && !is_usual))
    };
    let routed = service.route.as_ref().and_then(|route| route.port);
    let port = routed.or_else(|| best.filter(|one| !is_outranked(one))?.port).or(hint);
    if let (None, Some(port)) = (routed, port) {
        let fix = "if it does not serve plain HTTP there, change the `port` of web";
        match hint {
            Some(other) if other != port => {
                service.node.remark(&format!("requests go to port {port}, although it also uses {other}; {fix}"));
            }
            None if DOUBTFUL.contains(&port) => service.node.remark(&format!("requests go to port {port}; {fix}")),
            _ => {}
        }
    }
    name_others(&all, port);
    port
}

/// The port of another process, which may speak any protocol, and where it is listed. The others are named.
pub(super) fn of_other<'a>(service: &Service<'a>, command: &[String], dotenv: &Dotenv) -> Option<(Node<'a>, u16)> {
    let (all, stated) = (listed(service, dotenv), stated(service, command));
    let known = all.iter().filter(|one| !one.is_doubtful()).filter_map(|one| Some((one.from.clone(), one.port?)));
    let useful = known.filter(|(_, port)| !ADMINISTRATIVE.contains(port));
    let best = useful.min_by_key(|(_, port)| (Some(*port) != stated, !USUAL.contains(port)));
    name_others(&all, best.as_ref().map(|(_, port)| *port));
    best
}

fn name_others(all: &[Listed<'_>], chosen: Option<u16>) {
    for Listed { from, port, may_be_http, .. } in all {
        match port {
            Some(_) if *port == chosen => {
                for key in ["published", "mode", "name", "app_protocol"] {
                    from.get(key).needless("the edge proxy serves ports 80 and 443");
                }
                from.take();
            }
            Some(port) => from.leave(&format!("port {port} is not served; {ONE_PORT}")),
            None if *may_be_http => {
                from.leave("this uses a variable that .env does not set; set the process's `port` yourself");
            }
            None => from.leave(ONE_PORT),
        }
    }
}
