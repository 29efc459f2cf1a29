//! Networks: lists of them as flags and files give them, and the [named ranges](ranges). Pure; no IO.

pub mod ranges;

use std::net::IpAddr;
use std::str::FromStr;

pub use ipnet::{IpNet, Ipv4Net};

/// Any number of networks; none by default.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Networks(Vec<IpNet>);

/// Not an address, nor `address/prefix`.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("\"{0}\" is not a network: expected an address such as 10.0.0.1, or address/prefix such as 10.0.0.0/8")]
pub struct ParseNetwork(String);

/// An address, or `address/prefix`. The parser of `ipnet` would take `010.0.0.1`, which other programs read as octal.
fn parse(text: &str) -> Option<IpNet> {
    let Some((address, prefix)) = text.split_once('/') else { return text.parse::<IpAddr>().ok().map(IpNet::from) };
    let prefix = prefix.parse().ok().filter(|_| !prefix.starts_with('+'))?;
    IpNet::new(address.parse().ok()?, prefix).ok()
}

/// Reads `address/prefix`, as Kubernetes wants it.
pub fn cidr(text: &str) -> Option<IpNet> {
    let (_, prefix) = text.split_once('/')?;
    parse(text).filter(|_| prefix == "0" || !prefix.starts_with('0'))
}

/// Whether a host means this machine: `localhost`, a name below it (RFC 6761), or a loopback address, with or without
/// brackets. Credentials travel in plain text only to such a host, unless a setting says otherwise.
pub fn is_loopback_host(host: &str) -> bool {
    let name = host.strip_suffix('.').unwrap_or(host).to_ascii_lowercase();
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
    name == "localhost" || name.ends_with(".localhost") || address.is_ok_and(|it| it.to_canonical().is_loopback())
}

/// Whether a text is one network.
pub fn is_network(text: &str) -> bool {
    parse(text).is_some()
}

/// Whether a text is `address/prefix`, as Kubernetes wants it.
pub(crate) fn is_cidr(text: &str) -> bool {
    cidr(text).is_some()
}

/// A list separated by commas; blank is empty.
impl FromStr for Networks {
    type Err = ParseNetwork;

    fn from_str(s: &str) -> Result<Self, Self::Err> {
        let items = s.split(',').map(str::trim).filter(|item| !item.is_empty());
        items.map(|item| parse(item).ok_or_else(|| ParseNetwork(item.to_owned()))).collect::<Result<_, _>>().map(Self)
    }
}

impl Networks {
    /// Whether an address lies in one of them.
    pub fn contains(&self, address: IpAddr) -> bool {
        ranges::contain(&self.0, address)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_this_machine_is_a_loopback_host() {
        for host in ["localhost", "LocalHost.", "api.farm.localhost", "127.0.1.7", "::1", "[::1]", "::ffff:127.0.0.1"] {
            assert!(is_loopback_host(host), "{host}");
        }
        for host in ["", "notlocalhost", "localhost.example.org", "127.0.0.1.example.org", "10.0.0.1", "0.0.0.0"] {
            assert!(!is_loopback_host(host), "{host}");
        }
    }

    #[test]
    fn an_address_lies_in_its_networks() {
        let networks: Networks = "10.0.0.0/8, 2001:db8::/32,192.0.2.7".parse().unwrap();
        for (address, inside) in [
            ("10.255.0.1", true),
            ("::ffff:10.0.0.1", true),
            ("11.0.0.1", false),
            ("192.0.2.7", true),
            ("192.0.2.8", false),
            ("2001:db8:ffff::1", true),
            ("2001:db9::1", false),
        ] {
            assert_eq!(networks.contains(address.parse().unwrap()), inside, "{address}");
        }
        assert!(!Networks::default().contains("10.0.0.1".parse().unwrap()));
        assert!("0.0.0.0/0".parse::<Networks>().unwrap().contains("198.51.100.1".parse().unwrap()));
    }

    #[test]
    fn kubernetes_wants_a_prefix() {
        assert!(is_cidr("10.0.0.0/8") && is_cidr("2001:db8::/32") && is_network("192.0.2.1"));
        assert!(!is_cidr("192.0.2.1") && !is_cidr("10.0.0.0/08") && !is_cidr("10.0.0.0/8,192.0.2.0/24"));
    }

    #[test]
    fn what_is_no_network_is_named() {
        for bad in [
            "10.0.0.0/33",
            "::/129",
            "10.0.0/8",
            "host",
            "10.0.0.0/",
            "/8",
            "10.0.0.0/-1",
            "10.0.0.0/+8",
            "010.0.0.0/8",
        ] {
            assert_eq!(bad.parse::<Networks>(), Err(ParseNetwork(bad.to_owned())));
        }
    }
}
