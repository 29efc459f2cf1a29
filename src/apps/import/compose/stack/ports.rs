//! `ports` of a service in a stack → the ports for public hosts, and public TCP and UDP ports. Pure.

use std::ops::RangeInclusive;

use bko_apps_core::api::Transport;
use bko_apps_core::config::Config;
use bko_apps_core::ports::may_be_http;
use bko_apps_core::public_ports;
use serde_json::json;

use super::super::ports::{OTHER_PROTOCOLS, USUAL, is_named_for, is_public_address, may_lack_address};
use super::super::service::Service;
use super::member::Member;
use super::public::Host;
use super::variables::Variables;
use super::{databases, development, template};
use crate::import::{Node, Plan, amounts};

/// Each port of a range needs its own grant.
const LONGEST_RANGE: usize = 16;
/// The ports of databases, whatever the image is called.
const DATABASES: [u16; 12] = [1433, 1521, 3306, 5432, 6379, 6432, 7687, 9042, 9300, 11211, 26257, 27017];
const PRIVATE_DATABASE: &str = "the port of a database is not published; the app's processes reach it by its name";

#[derive(Clone)]
pub(super) struct Port<'a> {
    pub(super) from: Node<'a>,
    pub(super) target: u16,
    /// None if Docker chooses it.
    pub(super) published: Option<u16>,
    is_udp: bool,
    /// Whether it is bound to an address that anybody reaches.
    is_public: bool,
    /// Whether it has a number on an address that only the host or its network reaches.
    is_local: bool,
}

fn range(text: &str) -> Option<RangeInclusive<u16>> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    Some(amounts::port(first)?..=amounts::port(last)?).filter(|range| (1..=LONGEST_RANGE).contains(&range.len()))
}

/// `[[ADDRESS:]PUBLISHED:]TARGET[/PROTOCOL]`, or the long syntax. None if it cannot be read.
fn parse<'a>(from: &Node<'a>, service: &Service<'_>, variables: &mut Variables) -> Option<Vec<Port<'a>>> {
    let line = if from.peek().is_object() {
        let [address, published, target, protocol] =
            ["host_ip", "published", "target", "protocol"].map(|key| from.get(key).text().unwrap_or_default());
        let host = if address.is_empty() { published } else { format!("{address}:{published}") };
        format!("{}{target}/{protocol}", if host.is_empty() { host } else { host + ":" })
    } else {
        from.text()?
    };
    let expanded = variables.expand(&line);
    let line = template::plain(&expanded)?.to_lowercase();
    let (mapping, protocol) = line.split_once('/').unwrap_or((&line, ""));
    let mut parts = mapping.rsplitn(3, ':');
    // Where a variable that nothing sets leaves it open, own code listens on the port of its Dockerfile.
    let of_build = service.build.as_ref().and_then(|build| build.port()).map(|port| port..=port);
    let targets = parts
        .next()
        .and_then(|text| if text.is_empty() { of_build } else { range(text) })
        .filter(|_| ["", "tcp", "udp"].contains(&protocol))?;
    let outer = parts.next();
    let is_random = outer.is_none_or(|text| text.is_empty() && !expanded.contains('$'));
    let first = match outer {
        None => None,
        Some("") => Some(*targets.start()),
        Some(published) => Some(amounts::port(published.split('-').next()?)?),
    };
    // An empty address comes from a variable that nothing sets, which may have been meant to restrict the port.
    let is_public = parts.next().map_or(!may_lack_address(&expanded), is_public_address);
    let start = *targets.start();
    let ports = targets.map(|target| Port {
        from: from.clone(),
        target: development::served_port(service, target),
        published: first.and_then(|first| first.checked_add(target - start)),
        is_udp: protocol == "udp",
        is_local: !is_public && first.is_some() && development::port(service, target).is_none() && !service.is_isolated,
        is_public: is_public
            && development::port(service, target).is_none()
            && !(service.is_isolated || (is_random && service.proxied.is_behind))
            && service.proxied.lost_rules.is_none(),
    });
    Some(ports.collect())
}

fn all<'a>(service: &Service<'a>, key: &str, variables: &mut Variables) -> Vec<Port<'a>> {
    service.keys.get(key).items().iter().filter_map(|from| parse(from, service, variables)).flatten().collect()
}

impl Port<'_> {
    /// Why no administrator could grant it.
    fn reservation(&self) -> Option<String> {
        let transport = if self.is_udp { Transport::Udp } else { Transport::Tcp };
        public_ports::Port { number: self.published.unwrap_or(self.target), transport }.reservation(&Config::default())
    }

    fn may_be_http(&self, service: &Service<'_>) -> bool {
        // An image without root listens on a high port, as in `25:2500`, so the host's port tells the protocol.
        let is_other = self.published.is_some_and(|port| port < 1024 && port != 443 && !may_be_http(port));
        let is_named = is_named_for(service, Some(self.target), &OTHER_PROTOCOLS);
        let is_media = service.program().0 == "livekit-server" && self.target == 7881;
        !self.is_udp && !is_other && !is_named && !is_media && may_be_http(self.target)
    }
}

/// Such a port gets no public host, since the edge proxy speaks only plain HTTP to a process.
fn is_tls(service: &Service<'_>, port: u16) -> bool {
    let is_stated = service.environment.entries.iter().any(|(name, entry)| {
        let words = Vec::from_iter(entry.value.template.split([' ', '\n', ';']).filter(|word| !word.is_empty()));
        let number = port.to_string();
        words.windows(2).any(|pair| pair == ["https_port", number.as_str()])
            || (name == "ASPNETCORE_HTTPS_PORTS" && words.contains(&number.as_str()))
            || (name == "ASPNETCORE_URLS"
                && words.iter().any(|url| url.starts_with("https:") && url.ends_with(&format!(":{port}"))))
    });
    port % 1000 == 443 || is_stated || is_named_for(service, Some(port), &["HTTPS", "SSL", "TLS"])
}

/// The published ports that become public hosts.
pub(super) fn for_http<'a>(service: &Service<'a>, variables: &mut Variables) -> Vec<Port<'a>> {
    let all = all(service, "ports", variables);
    // Games and name servers use one number for both transports.
    let has_udp = |port: &Port<'_>| all.iter().any(|other| other.is_udp && other.target == port.target);
    // A server for calls keeps its HTTP port behind a proxy, and publishes those for media over both transports.
    let has_media = all.iter().any(|port| port.is_udp && port.is_public)
        && all.iter().any(|port| port.is_local && port.may_be_http(service))
        && !service.is_proxy();
    let is_wanted = |port: &&Port<'a>| {
        let is_raw = has_udp(port) || (has_media && !USUAL.contains(&port.target));
        port.is_public && port.may_be_http(service) && !is_raw && !is_tls(service, port.target)
    };
    all.iter().filter(|_| !databases::is_database(service)).filter(is_wanted).cloned().collect()
}

/// The ports that would become public hosts on a public address.
pub(super) fn local_for_http<'a>(service: &Service<'a>, variables: &mut Variables) -> Vec<Port<'a>> {
    let is_wanted = |port: &Port<'a>| port.is_local && port.may_be_http(service) && !is_tls(service, port.target);
    all(service, "ports", variables)
        .into_iter()
        .filter(is_wanted)
        .filter(|_| !databases::is_database(service))
        .collect()
}

/// The listed port that most likely serves HTTP, whoever reaches it.
pub(super) fn listed_for_http(service: &Service<'_>, variables: &mut Variables) -> Option<u16> {
    let exposed = all(service, "expose", variables);
    // Behind a route, a service mostly publishes its other ports.
    let published = all(service, "ports", variables).into_iter().filter(|port| USUAL.contains(&port.target));
    let candidates = exposed.into_iter().chain(published).filter(|port| port.may_be_http(service));
    candidates.map(|port| port.target).min_by_key(|port| !USUAL.contains(port))
}

/// The first listed TCP port, whatever its protocol.
pub(super) fn first_for_tcp(service: &Service<'_>, variables: &mut Variables) -> Option<u16> {
    let mut listed = ["expose", "ports"].into_iter().flat_map(|key| all(service, key, variables));
    listed.find(|port| !port.is_udp).map(|port| port.target)
}

pub(super) fn name_those_of_addon(service: &Service<'_>, variables: &mut Variables, plan: &mut Plan) {
    for port in all(service, "ports", variables) {
        if port.is_public && port.published.is_some() {
            plan.lose(&port.from, PRIVATE_DATABASE);
        } else {
            port.from.needless("`bko-install app tunnel` connects a client on your machine to an add-on");
        }
    }
}

/// Writes the published ports that no public host serves, or says why one stays private.
pub(super) fn write(
    member: &Member<'_, '_>,
    hosts: &[Host<'_, '_>],
    is_template: bool,
    variables: &mut Variables,
    plan: &mut Plan,
) {
    let service = member.service;
    let is_served =
        |port: &Port<'_>| !port.is_udp && hosts.iter().any(|host| host.leads_to(service, Some(port.target)));
    let served = Vec::from_iter(all(service, "ports", variables).into_iter().filter(is_served));
    // Only 443 beside 80 is known to serve the same pages, over TLS or HTTP/3. A port such as 8443 may be a console.
    let is_twin = |port: &Port<'_>| {
        (port.target == 443 && hosts.iter().any(|host| host.leads_to(service, Some(80))))
            || (port.published == Some(443) && served.iter().any(|plain| plain.published == Some(80)))
    };
    for from in service.keys.get("ports").items() {
        from.take();
        let Some(ports) = parse(&from, service, variables) else {
            let advice = format!("expected a TCP or UDP port, or a range of up to {LONGEST_RANGE}; see `publicPorts`");
            plan.lose(&from, &advice);
            continue;
        };
        for port in ports {
            let Port { target, published, is_udp, is_public, .. } = port;
            if is_served(&port) {
                from.remark("the edge proxy serves its public host on ports 80 and 443");
            } else if let Some(why) = development::port(service, target) {
                from.needless(why);
            } else if is_twin(&port) {
                from.needless("the edge proxy serves the pages of port 80 over HTTPS");
            } else if port.is_local && plan.has_loss_at(&from) {
                break;
            } else if !is_public || (is_template && published.is_none()) {
                from.needless("this port has no public address and number, so only the app's processes reach it");
            } else if databases::is_database(service) || DATABASES.contains(&target) {
                plan.lose(&from, PRIVATE_DATABASE);
            } else if let Some(why) = port.reservation() {
                plan.lose(&from, &format!("{why}; to publish this under another number, add it to `publicPorts`"));
            } else {
                let mut port = json!({"port": published.unwrap_or(target)});
                if published.is_some_and(|published| published != target) {
                    port["target"] = target.into();
                }
                if is_udp {
                    port["transport"] = "udp".into();
                }
                plan.append(&from, &["processes", &member.process, "publicPorts"], port);
            }
        }
    }
}
