//! The cluster's own addresses that would otherwise count as the internet. Pure.

use std::collections::BTreeSet;
use std::net::IpAddr;

use bko_base::network::ranges;
use bko_core::derive::{Derivation, NODES, node_addresses};
use bko_core::preflight::requirements::Observed;
use serde_json::Value;

/// Nodes come and go, so each run reads them.
pub(super) const NODE_NETWORKS: Derivation =
    Derivation::new("network.nodeNetworks", &[NODES], |_, observed| Some(public_networks(observed))).following();

/// The public addresses of the nodes, and the public networks of their pods. The private ones are closed anyway.
fn public_networks(observed: &Observed) -> Value {
    let alone = |address: IpAddr| format!("{address}/{}", if address.is_ipv4() { 32 } else { 128 });
    let of_pods = observed.items(NODES).iter().filter_map(|node| node["spec"]["podCIDRs"].as_array()).flatten();
    let of_pods = of_pods.filter_map(Value::as_str).map(str::to_owned);
    let is_public = |network: &String| {
        network.split_once('/').and_then(|(address, _)| address.parse().ok()).is_some_and(ranges::is_public)
    };
    let all = node_addresses(observed).into_iter().map(alone).chain(of_pods);
    Value::from_iter(all.filter(is_public).collect::<BTreeSet<_>>())
}

#[cfg(test)]
mod tests {
    use bko_core::preflight::requirements::Listed;
    use serde_json::json;

    use super::*;

    #[test]
    fn the_public_addresses_of_all_nodes_and_their_pods_are_closed() {
        let node = |internal: &str, external: &str, pods: &[&str]| {
            let addresses =
                json!([{"type": "InternalIP", "address": internal}, {"type": "ExternalIP", "address": external}]);
            json!({"spec": {"podCIDRs": pods}, "status": {"addresses": addresses}})
        };
        let nodes = vec![
            node("2600::2", "198.20.0.2", &["10.42.1.0/24", "2600:0:0:2::/64"]),
            node("10.0.0.1", "198.20.0.1", &["10.42.0.0/24"]),
        ];
        let observed = Observed { lists: [(NODES.to_owned(), Listed::Items(nodes))].into(), ..Observed::default() };
        let want = json!(["198.20.0.1/32", "198.20.0.2/32", "2600:0:0:2::/64", "2600::2/128"]);
        assert_eq!(public_networks(&observed), want);
    }
}
