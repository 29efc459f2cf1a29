//! What a cluster in a cloud has around it: a load balancer, DNS, and an ACME authority. All are on the node.

use std::net::SocketAddr;
use std::time::Duration;

use crate::pebble::{Dns, Pebble};
use crate::{Family, https};
use anyhow::Result;

/// That of the guide.
pub const DOMAIN: &str = "apps.example.com";
/// The guide's flags of `cluster init`.
pub const PUBLIC: &str =
    "--set apps.routing.domain=apps.example.com --set edge.certificates.acme.email=you@example.com";

pub struct Internet {
    /// What the platform asks. A name without a record leads to the load balancer.
    pub dns: Dns,
    /// What Pebble asks, so that a validation can fail which the platform has every reason to try.
    pub pebbles_dns: Dns,
    pub pebble: Pebble,
}

impl Internet {
    /// Certificates last for `lifetime`.
    pub async fn start(lifetime: Duration) -> Result<Self> {
        let family = Family::chosen();
        let (dns, pebbles_dns) = (Dns::start(family.sandbox())?, Dns::start(family.sandbox())?);
        for server in [&dns, &pebbles_dns] {
            server.set_default_address(&family.balancer().to_string()).await?;
        }
        let pebble = Pebble::start(family.sandbox(), &pebbles_dns, 80, lifetime).await?;
        Ok(Self { dns, pebbles_dns, pebble })
    }

    /// A client that comes through the load balancer, and believes only Pebble.
    pub fn visitor(&self) -> Result<reqwest::ClientBuilder> {
        https::client(&self.pebble.root, balancer(0))
    }
}

pub fn balancer(port: u16) -> SocketAddr {
    SocketAddr::new(Family::chosen().balancer(), port)
}
