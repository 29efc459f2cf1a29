//! The addresses that a cluster's Services may have, and the addresses that they have.
//!
//! In: ServiceCIDRs and Services as JSON. Out: [`ServiceAddresses`]. IO: none.

use std::collections::BTreeMap;
use std::net::IpAddr;

use bko_base::network::{IpNet, cidr};
use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::networking::v1::ServiceCIDR;
use serde_json::Value;

use crate::fields::MetadataExt as _;
use crate::lists::decode_all;

/// The Service ranges of a cluster, and the addresses in use.
pub struct ServiceAddresses {
    /// The ranges that are not being deleted.
    pub ranges: Vec<Range>,
    /// The `NAMESPACE/NAME` of the Service at each address.
    pub taken: BTreeMap<IpAddr, String>,
}

impl ServiceAddresses {
    /// Decodes the lists of all ServiceCIDRs and all Services.
    pub fn decode(service_cidrs: &[Value], services: &[Value]) -> Result<Self, serde_json::Error> {
        let mut usable: Vec<ServiceCIDR> = decode_all(service_cidrs)?;
        usable.retain(|range| range.metadata.deletion_timestamp.is_none());
        let cidrs = usable.into_iter().filter_map(|range| range.spec?.cidrs).flatten();
        let ranges = cidrs.filter_map(|text| cidr(&text)).map(Range).collect();

        let mut taken = BTreeMap::new();
        for Service { metadata, spec, .. } in decode_all::<Service>(services)? {
            let texts = spec.and_then(|spec| spec.cluster_ips).unwrap_or_default();
            // A headless Service has the text `None` instead of an address.
            for address in texts.iter().filter_map(|text| text.parse::<IpAddr>().ok()) {
                taken.insert(address, format!("{}/{}", metadata.namespace(), metadata.name()));
            }
        }
        Ok(Self { ranges, taken })
    }

    /// The lowest address of the Service `NAMESPACE/NAME`.
    pub fn address_of(&self, service: &str) -> Option<IpAddr> {
        self.taken.iter().find(|(_, holder)| *holder == service).map(|(address, _)| *address)
    }
}

/// A network from which Services get their addresses.
pub struct Range(pub IpNet);

impl Range {
    /// Whether a Service can have this address. None gets the network's own address, or the last one in IPv4.
    pub fn holds(&self, address: IpAddr) -> bool {
        self.0.contains(&address) && address != self.0.network() && (address.is_ipv6() || address != self.0.broadcast())
    }

    /// Low addresses, which Kubernetes hands out last. The first ten are by custom the cluster's own.
    pub fn candidates(&self) -> impl Iterator<Item = IpAddr> {
        let low = || self.0.hosts().filter(|address| self.holds(*address)).take(255);
        low().skip(49).chain(low().take(49).skip(10))
    }
}
