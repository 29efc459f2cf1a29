//! The address ranges that are not the internet. Every guard of outgoing connections is composed of these.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::IpNet;

const fn v4(address: [u8; 4], prefix: u8) -> IpNet {
    IpNet::new_assert(IpAddr::V4(Ipv4Addr::from_bits(u32::from_be_bytes(address))), prefix)
}

const fn v6([a, b, c]: [u16; 3], prefix: u8) -> IpNet {
    IpNet::new_assert(IpAddr::V6(Ipv6Addr::new(a, b, c, 0, 0, 0, 0, 0)), prefix)
}

/// Where a site, a cluster or a cloud has its own machines.
pub const PRIVATE: &[IpNet] = &[
    v4([10, 0, 0, 0], 8),
    v4([172, 16, 0, 0], 12),
    v4([192, 168, 0, 0], 16),
    v4([100, 64, 0, 0], 10), // carrier-grade NAT
    v4([192, 0, 0, 0], 24),  // protocol assignments
    v4([198, 18, 0, 0], 15), // benchmarking
    v6([0xfc00, 0, 0], 7),   // unique local
];

/// Where a cloud gives any caller the machine's credentials.
pub const METADATA: &[IpNet] = &[
    v4([169, 254, 0, 0], 16),     // link-local: most clouds
    v4([168, 63, 129, 16], 32),   // Azure
    v4([100, 100, 100, 200], 32), // Alibaba
    v4([192, 0, 0, 192], 32),     // Oracle
    v6([0xfe80, 0, 0], 10),       // link-local
    v6([0xfd00, 0xec2, 0], 32),   // AWS
    v6([0xfd20, 0xce, 0], 32),    // Google
];

/// NAT64 leads to every IPv4 address, also to the private ones.
const NAT64: &[IpNet] = &[v6([0x64, 0xff9b, 0], 96), v6([0x64, 0xff9b, 1], 48)];

/// IPv4's multicast, and all above it.
pub const MULTICAST: IpNet = v4([224, 0, 0, 0], 3);

/// Where no public server is.
const RESERVED: &[IpNet] = &[
    v4([0, 0, 0, 0], 8),
    v4([127, 0, 0, 0], 8),
    v4([192, 88, 99, 0], 24), // relays of 6to4
    MULTICAST,
    v6([0x2001, 0, 0], 23), // protocol assignments, such as Teredo
    v6([0x2002, 0, 0], 16), // 6to4, which embeds IPv4 addresses
    // For documentation:
    v4([192, 0, 2, 0], 24),
    v4([198, 51, 100, 0], 24),
    v4([203, 0, 113, 0], 24),
    v6([0x2001, 0xdb8, 0], 32),
    v6([0x3fff, 0, 0], 20),
];

/// The rest of IPv6 is loopback, link-local, unique local, multicast, mapped or translated.
const GLOBAL_UNICAST: IpNet = v6([0x2000, 0, 0], 3);

/// Whether an address lies in one of the ranges. An IPv4 address that is written as IPv6 counts as IPv4.
pub fn contain(ranges: &[IpNet], address: IpAddr) -> bool {
    ranges.iter().any(|range| range.contains(&address.to_canonical()))
}

/// Whether a server on the internet can have this address.
pub fn is_public(address: IpAddr) -> bool {
    (address.is_ipv4() || GLOBAL_UNICAST.contains(&address))
        && ![PRIVATE, METADATA, RESERVED].iter().any(|ranges| contain(ranges, address))
}

/// What a network policy excepts from "the internet", in order and without overlaps. The reserved ranges stay open, since
/// they lead to nothing of the cluster.
pub fn internal() -> Vec<IpNet> {
    IpNet::aggregate(&[PRIVATE, METADATA, NAT64].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_policy_excepts_each_internal_range_once() {
        let want = "10.0.0.0/8 100.64.0.0/10 168.63.129.16/32 169.254.0.0/16 172.16.0.0/12 192.0.0.0/24 192.168.0.0/16 \
            198.18.0.0/15 64:ff9b::/96 64:ff9b:1::/48 fc00::/7 fe80::/10";
        assert_eq!(internal().iter().map(IpNet::to_string).collect::<Vec<_>>().join(" "), want);
    }

    #[test]
    fn nothing_internal_or_reserved_is_public() {
        for range in [&internal(), RESERVED].concat() {
            assert!(!is_public(range.network()) && !is_public(range.broadcast()), "{range}");
        }
        for (address, want) in [("198.20.0.0", true), ("2600::1", true), ("::1", false), ("::ffff:198.20.0.0", false)] {
            assert_eq!(is_public(address.parse().unwrap()), want, "{address}");
        }
    }
}
