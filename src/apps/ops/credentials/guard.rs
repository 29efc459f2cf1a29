//! Where a credential may be tried. The judgement is pure. IO: DNS.

use std::net::{IpAddr, SocketAddr};

use bko_apps_core::config::Config;
use bko_base::network::{Networks, ranges};
use reqwest::Url;

use crate::ops::context::{Outcome, refused, usage};

/// Whose network a server is asked from.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Asker {
    /// It reaches what its callers must not.
    Console,
    /// The user's own machine.
    CommandLine,
}

pub(super) struct Guard {
    asker: Asker,
    allowed: Networks,
    /// A cluster may have public addresses.
    closed: Networks,
}

impl Guard {
    pub(super) fn new(config: &Config, asker: Asker) -> Outcome<Self> {
        let (allowed, closed) = (config.credential_networks.join(","), config.closed_networks.join(","));
        Ok(Self { asker, allowed: allowed.parse()?, closed: closed.parse()? })
    }

    fn is_internet(&self, address: IpAddr) -> bool {
        ranges::is_public(address) && !self.closed.contains(address)
    }

    /// An administrator who allows a wide network does not mean the metadata services in it.
    fn permits(&self, address: IpAddr) -> bool {
        let is_allowed = self.allowed.contains(address) && !ranges::contain(ranges::METADATA, address);
        self.asker == Asker::CommandLine || is_allowed || self.is_internet(address)
    }

    /// Those of a host's addresses that may be dialled; at least one. The error names none, since what a name of the
    /// cluster resolves to is not the caller's to know.
    fn choose(&self, host: &str, has_tls: bool, mut found: Vec<SocketAddr>) -> Outcome<Vec<SocketAddr>> {
        found.retain(|address| self.permits(address.ip()));
        if found.is_empty() {
            let cure = "an administrator can allow its network with the value apps.credentials.allowedNetworks";
            return Err(refused(format!("{host} has a private or in-cluster address, so it is not asked")).hint(cure));
        }
        if !has_tls && found.iter().any(|address| self.is_internet(address.ip())) {
            return Err(usage(format!("{host} would get the token over the internet without TLS")).hint("use https"));
        }
        Ok(found)
    }

    /// The addresses at which a URL is asked. It is not resolved again.
    pub(super) async fn resolve(&self, url: &Url) -> Outcome<Vec<SocketAddr>> {
        let (host, port) = (url.host_str().unwrap_or_default(), url.port_or_known_default().unwrap_or_default());
        let found = tokio::net::lookup_host(format!("{host}:{port}")).await;
        let found = found.map_err(|_| refused(format!("cannot resolve {host}")).hint("check the address"))?;
        self.choose(host, url.scheme() == "https", found.collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn guard(allowed: &str) -> Guard {
        Guard { asker: Asker::Console, allowed: allowed.parse().unwrap(), closed: "2600:1f00::/56".parse().unwrap() }
    }

    #[test]
    fn credentials_are_tried_on_the_internet_and_in_allowed_networks() {
        let permits = |allowed: &str, address: &str| guard(allowed).permits(address.parse().unwrap());
        for address in ["10.1.2.3", "127.0.0.1", "::1", "::ffff:10.1.2.3", "64:ff9b::a00:1", "2600:1f00::5"] {
            assert!(!permits("", address) && permits("0.0.0.0/0, ::/0", address), "{address}");
        }
        assert!(permits("", "2600:1f01::5") && !permits("10.1.0.0/16", "10.2.0.1"));
        assert!(ranges::METADATA.iter().all(|range| !guard("0.0.0.0/0, ::/0").permits(range.network())));
    }

    #[test]
    fn credentials_go_to_no_private_address_beside_a_public_one_and_not_in_the_clear() {
        let [private, public] = ["10.0.0.1:443", "[2600:1f01::5]:443"].map(|address| address.parse().unwrap());
        assert_eq!(guard("").choose("a.example", true, vec![private, public]).unwrap(), [public]);
        assert!(guard("").choose("a.example", false, vec![public]).is_err());
        assert_eq!(guard("10.0.0.0/8").choose("a.example", false, vec![private]).unwrap(), [private]);
    }
}
