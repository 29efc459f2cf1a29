//! Whether the registry can have its fixed address.
//!
//! In: the address, and the cluster's ServiceCIDRs and Services. Out: a finding, or an address. IO: none.

use std::net::IpAddr;

use bko_apps_core::config::NAMESPACE;
use bko_base::network::IpNet;
use bko_core::preflight::requirements::{Listed, Observed};
use bko_core::preflight::{Check, Finding};
use bko_workload::service_addresses::{Range, ServiceAddresses};

use super::{SERVICE, undecodable};

/// Whether the registry's address is inside the Service range, and free.
pub const ADDRESS: Check = Check::new(165, "registry-address");
/// The list of ranges. Kubernetes serves it from 1.33.
pub const RANGES: &str = "/apis/networking.k8s.io/v1/servicecidrs";
/// The list of all Services.
pub const SERVICES: &str = "/api/v1/services";

/// The address for a new installation: the one that the registry has, else `usual` if that is free, else a low one.
pub fn choose(usual: IpAddr, observed: &Observed) -> Option<IpAddr> {
    let mut known = ServiceAddresses::decode(observed.items(RANGES), observed.items(SERVICES)).ok()?;
    if known.ranges.is_empty() {
        // The API server's Service has the first address of the range, and hardly any range has fewer than 64.
        let first = known.address_of("default/kubernetes")?;
        known.ranges.push(Range(IpNet::new(first, if first.is_ipv4() { 26 } else { 122 }).ok()?.trunc()));
    }
    let usual = known.ranges.iter().any(|range| range.holds(usual)).then_some(usual);
    let mut candidates = usual.into_iter().chain(known.ranges.iter().flat_map(Range::candidates));
    let current = known.address_of(&format!("{NAMESPACE}/{SERVICE}"));
    current.or_else(|| candidates.find(|address| !known.taken.contains_key(address)))
}

/// Checks that the registry's address is inside the Service range, and that no other Service has it.
pub fn judge(address: IpAddr, observed: &Observed) -> Finding {
    let (taken, ranges) = match ServiceAddresses::decode(observed.items(RANGES), observed.items(SERVICES)) {
        Ok(known) => (known.taken, known.ranges),
        Err(error) => return undecodable(ADDRESS, &error),
    };
    let ours = format!("{NAMESPACE}/{SERVICE}");
    let hint = || match choose(address, observed) {
        Some(free) => format!("--set apps.registry.clusterIP={free}"),
        None => "set apps.registry.clusterIP to a free address of the cluster's Service range".to_owned(),
    };
    match taken.get(&address) {
        Some(holder) if *holder == ours => ADDRESS.ok(format!("{address} belongs to the registry")),
        Some(holder) => ADDRESS.fail(format!("the registry's address {address} belongs to Service {holder}"), hint()),
        None if matches!(observed.list(RANGES), Listed::Forbidden) => ADDRESS.unseen("list servicecidrs"),
        None if ranges.is_empty() => ADDRESS.warn(
            format!("cannot check whether {address} is inside the Service range: the cluster has no ServiceCIDR"),
            "if the API server rejects the address, set apps.registry.clusterIP to a free one in the range that \
                 the error shows",
        ),
        None if !ranges.iter().any(|range| range.holds(address)) => {
            let known: Vec<String> = ranges.iter().map(|range| range.0.to_string()).collect();
            let message = format!("the registry's address {address} is outside the Service range {}", known.join(", "));
            ADDRESS.fail(message, hint())
        }
        None if !matches!(observed.list(SERVICES), Listed::Items(_)) => ADDRESS.unseen("list services"),
        None => ADDRESS.ok(format!("{address} is inside the Service range, and free")),
    }
}
