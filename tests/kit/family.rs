//! The addresses of a cluster, in IPv4 or in IPv6.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::OnceLock;

use crate::k3s;

static CHOSEN: OnceLock<Family> = OnceLock::new();

/// The only address family of a cluster's nodes, pods and services.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Family {
    V4,
    V6,
}

impl Family {
    /// Only the tier of several nodes can have IPv6, for a test that is [`on_ipv6`](crate::Test::on_ipv6).
    pub fn chosen() -> Self {
        CHOSEN.get().copied().unwrap_or(Self::V4)
    }

    pub(crate) fn choose(self) {
        CHOSEN.get_or_init(|| self);
    }

    /// Where the control plane, DNS, the registry and the tests are.
    pub fn sandbox(self) -> IpAddr {
        self.on_the_lan(2)
    }

    /// An address that nothing has. kube-proxy leads it to the Service that gets it. With k3s, visitors come to the
    /// node itself.
    pub fn balancer(self) -> IpAddr {
        k3s::pick(self.on_the_lan(80), self.sandbox())
    }

    /// Of a node that has a network namespace of its own.
    pub(crate) fn node(self, number: u8) -> IpAddr {
        self.on_the_lan(10 + number)
    }

    fn on_the_lan(self, last: u8) -> IpAddr {
        self.pick(
            Ipv4Addr::new(192, 168, 64, last).into(),
            Ipv6Addr::new(0xfd00, 0x64, 0, 0, 0, 0, 0, last.into()).into(),
        )
    }

    /// The range of all pods.
    pub fn pods(self) -> &'static str {
        self.pick(k3s::pick("10.244.0.0/16", "10.42.0.0/16"), "fd00:244::/32")
    }

    /// The range of one node's pods.
    pub(crate) fn pods_of(self, number: u8) -> String {
        self.pick(format!("10.{}.{}.0/24", k3s::pick(244, 42), number - 1), format!("fd00:244:{number}::/64"))
    }

    pub(crate) fn services(self) -> &'static str {
        self.pick(k3s::pick("10.96.0.0/16", "10.43.0.0/16"), "fd00:96::/112")
    }

    /// Of the Service `kubernetes`.
    pub(crate) fn api_service(self) -> &'static str {
        self.pick(k3s::pick("10.96.0.1", "10.43.0.1"), "fd00:96::1")
    }

    /// Of the Service `kube-dns`.
    pub(crate) fn dns_service(self) -> &'static str {
        self.pick(k3s::pick("10.96.0.10", "10.43.0.10"), "fd00:96::a")
    }

    /// The one of two things that suits it.
    pub fn pick<T>(self, ipv4: T, ipv6: T) -> T {
        match self {
            Self::V4 => ipv4,
            Self::V6 => ipv6,
        }
    }
}
