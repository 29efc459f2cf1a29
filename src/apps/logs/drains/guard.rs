//! Which addresses a drain may reach. The judgement is pure. IO: DNS.
//!
//! A name is resolved once for each connection, and only addresses that were judged are dialled.

use std::net::{IpAddr, SocketAddr};
use std::sync::Mutex;

use bko_base::network::{Networks, ranges};
use bko_runtime::lock;

use crate::ledger::Trouble;

pub(crate) struct Guard {
    allowed: Networks,
    /// A cluster may have public addresses: those that a flag names, and those that its API does.
    named: Networks,
    found: Mutex<Networks>,
}

impl Guard {
    pub(crate) fn new(allowed: Networks, named: Networks) -> Self {
        Self { allowed, named, found: Mutex::default() }
    }

    pub(crate) fn set_cluster(&self, networks: Networks) {
        *lock(&self.found) = networks;
    }

    fn permits(&self, address: IpAddr) -> bool {
        let is_in_cluster = self.named.contains(address) || lock(&self.found).contains(address);
        self.allowed.contains(address) || (ranges::is_public(address) && !is_in_cluster)
    }

    /// A cloud's metadata service speaks plain HTTP, and a wide range may cover it by accident.
    fn permits_http(&self, address: IpAddr) -> bool {
        self.allowed.contains(address) && !ranges::contain(ranges::METADATA, address)
    }

    /// Those of a host's addresses that may be dialled; at least one. `http://` stays within the allowed networks.
    fn choose(&self, host: &str, mut found: Vec<SocketAddr>, is_http: bool) -> Result<Vec<SocketAddr>, Trouble> {
        let first = found.first().map(|first| format!(" ({})", first.ip())).unwrap_or_default();
        found.retain(|address| if is_http { self.permits_http(address.ip()) } else { self.permits(address.ip()) });
        if found.is_empty() {
            let cure = "an administrator can allow its network with the value apps.drains.allowedNetworks";
            let message = if is_http {
                format!("http:// is only for allowed networks, and {host}{first} is in none; use https://, or {cure}")
            } else {
                format!("{host} has a private or in-cluster address{first}; {cure}")
            };
            return Err(Trouble::new(Trouble::ADDRESS_REFUSED, message));
        }
        Ok(found)
    }

    pub(crate) async fn resolve(&self, host: &str, port: u16, is_http: bool) -> Result<Vec<SocketAddr>, Trouble> {
        let unknown = |error| Trouble::new("Unreachable", format!("cannot resolve {host}: {error}"));
        self.choose(host, tokio::net::lookup_host((host, port)).await.map_err(unknown)?.collect(), is_http)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn guard(allowed: &str) -> Guard {
        let guard = Guard::new(allowed.parse().unwrap(), "34.118.224.0/20".parse().unwrap());
        guard.set_cluster("2600:1f00::/56, 93.184.216.7".parse().unwrap());
        guard
    }

    #[test]
    fn only_the_internet_is_permitted() {
        let refused = "0.0.0.0 10.1.2.3 100.100.100.200 127.0.0.2 168.63.129.16 169.254.169.254 172.31.0.1 192.168.1.1 \
            224.0.0.1 255.255.255.255 :: ::1 fe80::1 fd00:ec2::254 ff02::1 ::ffff:10.0.0.1 ::ffff:93.184.216.34 \
            ::10.0.0.1 64:ff9b::a00:1 2002:a00:1:: 2001::1 34.118.224.1 2600:1f00::5 93.184.216.7";
        for (addresses, is_permitted) in [(refused, false), ("93.184.216.34 172.32.0.1 2600:1f01::5", true)] {
            for address in addresses.split_whitespace() {
                assert_eq!(guard("").permits(address.parse().unwrap()), is_permitted, "{address}");
            }
        }
    }

    #[test]
    fn an_administrator_opens_a_network_and_no_other() {
        let permits = |address: &str| guard("10.1.0.0/16, 34.118.224.9").permits(address.parse().unwrap());
        assert!(["10.1.2.3", "::ffff:10.1.2.3", "34.118.224.9"].into_iter().all(permits));
        assert!(!["10.2.0.1", "127.0.0.1", "34.118.224.1"].into_iter().any(permits));
    }

    #[test]
    fn a_private_address_beside_a_public_one_is_not_dialled() {
        let [private, public] = ["10.0.0.1:443", "93.184.216.34:443"].map(|address| address.parse().unwrap());
        assert_eq!(guard("").choose("a.example", vec![private, public], false), Ok(vec![public]));
        assert!(guard("").choose("a.example", vec![private], false).unwrap_err().message.contains("allowedNetworks"));
    }

    #[test]
    fn plain_http_stays_within_the_allowed_networks() {
        let [private, public] = ["10.0.0.1:80", "93.184.216.34:80"].map(|address| address.parse().unwrap());
        assert_eq!(guard("10.0.0.0/8").choose("a.example", vec![public, private], true), Ok(vec![private]));
        assert!(guard("").choose("a.example", vec![public, private], true).unwrap_err().message.contains("https://"));
        assert!(!guard("169.254.0.0/16").permits_http("169.254.0.9".parse().unwrap()));
    }
}
