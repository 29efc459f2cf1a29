//! Which addresses may be asked when a tenant names the server. Pure.

use std::net::{IpAddr, SocketAddr};

use bko_base::network::{Networks, ParseNetwork, ranges};

use crate::Trouble;

/// Permits the internet, and the private networks that an administrator has opened.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Guard {
    is_open: bool,
    allowed: Networks,
    /// A cluster may have public addresses.
    closed: Networks,
}

impl Guard {
    /// For a server, which reaches what its callers must not.
    pub fn new(allowed: &[String], closed: &[String]) -> Result<Self, ParseNetwork> {
        Ok(Self { is_open: false, allowed: allowed.join(",").parse()?, closed: closed.join(",").parse()? })
    }

    /// The same with every address permitted, for the user's own machine.
    #[must_use]
    pub fn opened(self) -> Self {
        Self { is_open: true, ..self }
    }

    fn is_internet(&self, address: IpAddr) -> bool {
        ranges::is_public(address) && !self.closed.contains(address)
    }

    /// An administrator who allows a wide network does not mean the metadata services in it.
    fn permits(&self, address: IpAddr) -> bool {
        let is_allowed = self.allowed.contains(address) && !ranges::contain(ranges::METADATA, address);
        self.is_open || is_allowed || self.is_internet(address)
    }

    /// Those of a host's addresses that may be dialled; at least one. The error names none, since what a name of the
    /// cluster resolves to is not the caller's to know.
    pub fn choose(&self, host: &str, mut found: Vec<SocketAddr>) -> Result<Vec<SocketAddr>, Trouble> {
        found.retain(|address| self.permits(address.ip()));
        if found.is_empty() {
            let cure = "an administrator can allow its network with the value apps.credentials.allowedNetworks";
            return Err(Trouble::new(
                format!("{host} has a private or in-cluster address, so the platform does not connect to it"),
                cure,
            ));
        }
        Ok(found)
    }

    /// Refuses to send a token to these addresses without TLS, unless all are private.
    pub fn without_tls(&self, host: &str, addresses: &[SocketAddr]) -> Result<(), Trouble> {
        if addresses.iter().any(|address| self.is_internet(address.ip())) {
            return Err(Trouble::new(format!("{host} would get the token over the internet without TLS"), "use https"));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn guard(allowed: &str) -> Guard {
        Guard::new(&[allowed.into()], &["2600:1f00::/56".into()]).unwrap()
    }

    #[test]
    fn the_internet_and_allowed_networks_are_permitted() {
        let permits = |allowed: &str, address: &str| guard(allowed).permits(address.parse().unwrap());
        for address in ["10.1.2.3", "127.0.0.1", "::1", "::ffff:10.1.2.3", "64:ff9b::a00:1", "2600:1f00::5"] {
            assert!(!permits("", address) && permits("0.0.0.0/0, ::/0", address), "{address}");
            assert!(guard("").opened().permits(address.parse().unwrap()), "{address}");
        }
        assert!(permits("", "2600:1f01::5") && !permits("10.1.0.0/16", "10.2.0.1"));
        assert!(ranges::METADATA.iter().all(|range| !guard("0.0.0.0/0, ::/0").permits(range.network())));
    }

    #[test]
    fn a_token_goes_to_no_private_address_beside_a_public_one_and_not_in_the_clear() {
        let [private, public] = ["10.0.0.1:443", "[2600:1f01::5]:443"].map(|address| address.parse().unwrap());
        assert_eq!(guard("").choose("a.example", vec![private, public]).unwrap(), [public]);
        assert!(guard("").without_tls("a.example", &[public]).is_err());
        assert_eq!(guard("10.0.0.0/8").without_tls("a.example", &[private]), Ok(()));
    }
}
