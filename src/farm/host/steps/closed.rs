//! The addresses that a daemon's network must not reach. Pure.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};

use bko_base::network::ranges::{self, METADATA};
use bko_base::network::{IpNet, Ipv4Net};

use super::netlink::{Kind, Route};

/// The blocked routes, and the name servers that are relayed instead.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Closed {
    /// Routes of the daemon's network.
    pub routes: Vec<Route>,
    /// Name servers of this host that are not reached from there: loopback addresses, and closed ones.
    pub nameservers: Vec<IpAddr>,
}

/// Closes metadata addresses and this host's own. `fib_trie` is `/proc/net/fib_trie`, `resolv_conf`
/// lists this host's name servers: BuildKit reads that, too, and must have an answer.
pub fn close(fib_trie: &str, resolv_conf: &str) -> Closed {
    let own = addresses(fib_trie);
    let prohibited = ipv4(METADATA).chain(own.iter().copied().map(Ipv4Net::from));
    let mut routes: Vec<_> =
        prohibited.map(|range| Route { to: range.addr(), length: range.prefix_len(), kind: Kind::Prohibit }).collect();
    let (mut nameservers, mut local) = (Vec::new(), Vec::new());
    for nameserver in resolv_conf.lines().filter_map(nameserver) {
        let is_closed = |address: &Ipv4Addr| own.contains(address) || ranges::contain(METADATA, (*address).into());
        match nameserver {
            address if address.is_loopback() => nameservers.push(address),
            IpAddr::V4(address) if is_closed(&address) => {
                nameservers.push(nameserver);
                local.push(address);
            }
            _ => {}
        }
    }
    // An address that is served inside the network needs no blocking route.
    routes.retain(|route| route.length != 32 || !local.contains(&route.to));
    routes.extend(local.into_iter().map(|to| Route { to, length: 32, kind: Kind::Local }));
    Closed { routes, nameservers }
}

/// A daemon's network has no IPv6.
pub(crate) fn ipv4(ranges: &[IpNet]) -> impl Iterator<Item = Ipv4Net> {
    ranges.iter().filter_map(|range| if let IpNet::V4(range) = range { Some(*range) } else { None })
}

/// This host's own addresses but loopback ones: a line with the address, then one that says what it is.
pub(crate) fn addresses(fib_trie: &str) -> BTreeSet<Ipv4Addr> {
    let (mut found, mut last) = (BTreeSet::new(), None);
    for line in fib_trie.lines().map(str::trim) {
        if let Some(address) = line.strip_prefix("|-- ") {
            last = address.parse::<Ipv4Addr>().ok();
        } else if line.starts_with("/32 ") && line.ends_with(" LOCAL") {
            found.extend(last.filter(|address| !address.is_loopback()));
        }
    }
    found
}

/// One line: `nameserver 127.0.0.53`.
fn nameserver(line: &str) -> Option<IpAddr> {
    let mut words = line.split_whitespace();
    words.next().filter(|word| *word == "nameserver")?;
    words.next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const TRIE: &str = "Main:\n  +-- 0.0.0.0/0 3 0 5\n     |-- 0.0.0.0\n        /0 universe UNICAST\n\
        Local:\n     +-- 10.1.2.0/24 2 0 2\n        |-- 10.1.2.0\n           /24 link UNICAST\n        |-- 10.1.2.7\n\
        \x20          /32 host LOCAL\n        |-- 10.1.2.255\n           /32 link BROADCAST\n     |-- 127.0.0.1\n\
        \x20          /32 host LOCAL\n     |-- 127.0.0.0\n           /8 host LOCAL\n";

    fn closed(closed: &Closed) -> Vec<String> {
        closed.routes.iter().map(|route| format!("{:?} {}/{}", route.kind, route.to, route.length)).collect()
    }

    #[test]
    fn metadata_and_this_hosts_own_addresses_are_closed() {
        let all = close(TRIE, "nameserver 9.9.9.9\nsearch example.org\n");
        let metadata = ["169.254.0.0/16", "168.63.129.16/32", "100.100.100.200/32", "192.0.0.192/32"];
        let wanted: Vec<_> = metadata.iter().chain(&["10.1.2.7/32"]).map(|to| format!("Prohibit {to}")).collect();
        assert_eq!((closed(&all), all.nameservers), (wanted, vec![]));
    }

    #[test]
    fn a_name_server_that_is_closed_is_answered_within() {
        let resolv = "nameserver 127.0.0.53\n nameserver ::1 # x\nnameserver 169.254.169.254\nnameserver 10.1.2.7\n";
        let all = close(TRIE, resolv);
        let nameservers = ["127.0.0.53", "::1", "169.254.169.254", "10.1.2.7"].map(|ip| ip.parse::<IpAddr>().unwrap());
        assert_eq!(all.nameservers, nameservers);
        let routes = closed(&all);
        assert!(routes.ends_with(&["Local 169.254.169.254/32".to_owned(), "Local 10.1.2.7/32".to_owned()]));
        assert!(!routes.contains(&"Prohibit 10.1.2.7/32".to_owned()), "{routes:?}");
        assert!(routes.contains(&"Prohibit 169.254.0.0/16".to_owned()), "{routes:?}");
    }
}
