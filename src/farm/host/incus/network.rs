//! Addresses of instances, and the rules for what they reach. Pure.

use std::collections::BTreeSet;
use std::fmt;
use std::net::Ipv4Addr;
use std::str::FromStr;

use bko_base::network::ranges::{METADATA, MULTICAST, PRIVATE};
use bko_base::network::{IpNet, Ipv4Net, cidr};
use serde_json::{Value, json};

use crate::steps::closed::ipv4;

/// A range of IPv4 addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Subnet(Ipv4Net);

impl Subnet {
    /// The subnet of a bridge, from its `ipv4.address`.
    pub(super) fn of_bridge(text: &str) -> Option<Self> {
        let IpNet::V4(subnet) = cidr(text)? else { return None };
        (8..=29).contains(&subnet.prefix_len()).then(|| Self(subnet.trunc()))
    }

    pub(super) fn half(self, is_second: bool) -> Self {
        let within = if is_second { self.0.broadcast() } else { self.0.network() };
        Self(Ipv4Net::new_assert(within, self.0.prefix_len() + 1).trunc())
    }

    /// This host's address on the bridge.
    pub(super) fn gateway(self) -> Ipv4Addr {
        (self.0.network().to_bits() + 1).into()
    }

    pub(super) fn broadcast(self) -> Ipv4Addr {
        self.0.broadcast()
    }

    /// An address with the length of this subnet.
    pub(super) fn with_length(self, address: Ipv4Addr) -> String {
        format!("{address}/{}", self.0.prefix_len())
    }

    /// The lowest address that an instance can have.
    pub(super) fn free(self, is_taken: impl Fn(Ipv4Addr) -> bool) -> Option<Ipv4Addr> {
        self.0.hosts().skip(1).find(|address| !is_taken(*address))
    }
}

impl FromStr for Subnet {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match Self::of_bridge(text).filter(|subnet| subnet.0.prefix_len() <= 28) {
            Some(subnet) if subnet.to_string() == text => Ok(subnet),
            Some(subnet) => Err(format!("expected the first address of the subnet, as in {subnet}")),
            None => Err("expected an IPv4 subnet from /8 to /28, such as 10.99.0.0/23".to_owned()),
        }
    }
}

impl fmt::Display for Subnet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// An address keeps its hardware address, or this host would go on sending to that of the instance before.
pub(super) fn hardware_address(address: Ipv4Addr) -> String {
    let [a, b, c, d] = address.octets();
    format!("02:62:{a:02x}:{b:02x}:{c:02x}:{d:02x}")
}

/// The rules of a bridge's ACL. What no rule names may leave the bridge, and may not enter it. Incus itself lets DNS
/// and DHCP through to this host, whose addresses are `host`.
pub(super) fn rules(subnet: Subnet, host: &BTreeSet<Ipv4Addr>, closes_private: bool) -> Value {
    let mut closed = vec![("other daemons", subnet.to_string()), ("multicast", MULTICAST.to_string())];
    closed.push(("IPv6", "::/0".to_owned()));
    closed.extend(ipv4(METADATA).map(|range| ("cloud metadata", range.to_string())));
    closed.extend(host.iter().map(|address| ("this host", format!("{address}/32"))));
    closed.extend(ipv4(PRIVATE).filter(|_| closes_private).map(|range| ("private", range.to_string())));
    // One rule for each: nftables refuses a set whose ranges overlap.
    let reject = |(what, to)| json!({"action": "reject", "state": "enabled", "destination": to, "description": what});
    let from = format!("{}/32", subnet.gateway());
    json!({
        "egress": closed.into_iter().map(reject).collect::<Vec<_>>(),
        "ingress": [{"action": "allow", "state": "enabled", "source": from, "description": "the gateway"}],
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_subnet_has_a_half_for_forks_and_gives_out_what_is_free() {
        let whole: Subnet = "10.99.0.0/28".parse().unwrap();
        let forks = whole.half(true);
        assert_eq!([whole.half(false), forks].map(|half| half.to_string()), ["10.99.0.0/29", "10.99.0.8/29"]);
        assert_eq!(Subnet::of_bridge(&forks.with_length(forks.gateway())), Some(forks));
        let mut taken = Vec::new();
        while let Some(address) = forks.free(|address| taken.contains(&address.octets()[3])) {
            taken.push(address.octets()[3]);
        }
        assert_eq!(taken, [10, 11, 12, 13, 14], "neither the gateway nor the broadcast address");
        for text in ["", "10.0.0.0", "10.0.0.0/29", "10.0.0.0/0", "10.0.0.0/33", "fd00::/16", "10.99.1.0/23"] {
            assert!(text.parse::<Subnet>().is_err(), "{text:?}");
        }
    }

    #[test]
    fn forks_lose_private_addresses_beside_what_all_builds_lose() {
        let closed = |closes_private| {
            let rules = rules("10.99.0.0/24".parse().unwrap(), &[[203, 0, 113, 7].into()].into(), closes_private);
            assert_eq!(rules["ingress"][0]["source"], "10.99.0.1/32");
            let egress = rules["egress"].as_array().unwrap().iter().filter(|rule| rule["action"] == "reject");
            egress.map(|rule| rule["destination"].as_str().unwrap().to_owned()).collect::<BTreeSet<_>>()
        };
        let (projects, forks) = (closed(false), closed(true));
        for range in ["10.99.0.0/24", "203.0.113.7/32", "169.254.0.0/16", "::/0"] {
            assert!(projects.contains(range) && forks.contains(range), "{range}");
        }
        for range in ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10"] {
            assert!(!projects.contains(range) && forks.contains(range), "{range}");
        }
    }
}
