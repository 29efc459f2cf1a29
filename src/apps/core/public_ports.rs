//! The TCP and UDP ports that an administrator has granted to projects. Pure.
//!
//! A grant is a label of the project's namespace, so it is out of its developers' reach and is part of a backup. Its
//! value is the time of the grant in Unix seconds.

pub mod holders;

use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};
use std::ops::RangeInclusive;
use std::str::FromStr;

use bko_base::printable;
use k8s_openapi::api::core::v1::Service;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use crate::api::{PublicPort, Transport};
use crate::config::Config;

/// The label of a namespace that may have grants, by which those namespaces are listed.
pub const MARKER: &str = "shpyrd.io/public-ports";
const GRANT_PREFIX: &str = "shpyrd.io/port-";

/// A granted port takes its number on the server's addresses, and so would hide these.
const RESERVED: [(RangeInclusive<u16>, &str); 10] = [
    (22..=22, "SSH"),
    (80..=80, "the edge"),
    (443..=443, "the edge"),
    (2379..=2380, "etcd"),
    (4789..=4789, "the cluster's network"),
    (6443..=6444, "the API server"),
    (8472..=8472, "the cluster's network"),
    (10248..=10259, "Kubernetes"),
    (30000..=32767, "node ports"),
    (51820..=51821, "the cluster's network"),
];

/// A port as clients dial it. Its text is `1883`, or `53/udp`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Port {
    /// Its number.
    pub number: u16,
    /// TCP or UDP.
    pub transport: Transport,
}

/// What the cluster offers to the public ports of a project.
#[derive(Clone, Debug, Default)]
pub struct Offer {
    /// The project of each granted port.
    pub holders: BTreeMap<Port, String>,
    /// The edge's Service. Public ports are reached in the same way as it is.
    pub edge: Option<Service>,
    /// The addresses at which clients reach the edge, as far as its Service names them.
    pub edge_addresses: Vec<String>,
    /// The addresses of the nodes that run the edge.
    pub node_addresses: Vec<String>,
}

pub(crate) const fn transport_name(transport: Transport) -> &'static str {
    match transport {
        Transport::Tcp => "tcp",
        Transport::Udp => "udp",
    }
}

impl Port {
    /// None if the number is out of range.
    pub fn of(declared: &PublicPort) -> Option<Self> {
        let number = u16::try_from(declared.port).ok().filter(|number| *number != 0)?;
        Some(Self { number, transport: declared.transport })
    }

    /// The label of a namespace that grants it.
    pub fn label(self) -> String {
        format!("{GRANT_PREFIX}{}-{}", self.number, transport_name(self.transport))
    }

    /// Why no project can have it.
    pub fn reservation(self, config: &Config) -> Option<String> {
        let listed = RESERVED.into_iter().find(|(range, _)| range.contains(&self.number)).map(|(_, user)| user);
        let user = listed.or((self.number == config.edge.https_port).then_some("the edge"))?;
        Some(format!("port {} is reserved for {user}", self.number))
    }

    /// The command with which an administrator grants it.
    pub(crate) fn grant_command(self, app: &str) -> String {
        format!("bko-install app grant-port {self} --app {app}")
    }
}

impl Display for Port {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self.transport {
            Transport::Tcp => write!(f, "{}", self.number),
            Transport::Udp => write!(f, "{}/udp", self.number),
        }
    }
}

impl FromStr for Port {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (number, transport) = match text.strip_suffix("/udp") {
            Some(number) => (number, Transport::Udp),
            None => (text.strip_suffix("/tcp").unwrap_or(text), Transport::Tcp),
        };
        match number.parse::<u16>() {
            Ok(number) if number != 0 => Ok(Self { number, transport }),
            _ => Err(format!(
                "expected a port from 1 to 65535, such as 1883 or 53/udp, found \"{}\"",
                printable::line(text, 40)
            )),
        }
    }
}

/// Whether a label of a namespace is a grant or the [`MARKER`].
pub fn is_label(key: &str) -> bool {
    key == MARKER || key.starts_with(GRANT_PREFIX)
}

/// The grants of a namespace, each with its time.
pub fn grants(namespace: &ObjectMeta) -> BTreeMap<Port, i64> {
    let grant = |(key, value): (&String, &String)| {
        let port = key.strip_prefix(GRANT_PREFIX)?.replace('-', "/").parse::<Port>().ok()?;
        Some((port, value.parse::<i64>().ok()?))
    };
    namespace.labels.iter().flatten().filter_map(grant).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn port(text: &str) -> Port {
        text.parse().unwrap()
    }

    #[test]
    fn a_port_is_a_number_with_an_optional_transport() {
        assert_eq!(["1883", "1883/tcp", "53/udp"].map(|text| port(text).to_string()), ["1883", "1883", "53/udp"]);
        for text in ["", "0", "65536", "-1", "53/sctp", "53/udp/tcp", "1000-1010"] {
            assert!(text.parse::<Port>().is_err(), "{text}");
        }
    }

    #[test]
    fn the_ports_of_the_server_and_the_platform_are_reserved() {
        let mut config = Config::default();
        config.edge.https_port = 8443;
        for text in ["22", "80", "443/udp", "6443", "8443", "10250", "30080"] {
            assert!(port(text).reservation(&config).is_some(), "{text}");
        }
        assert_eq!(port("1883").reservation(&config), None);
    }
}
