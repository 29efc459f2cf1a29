//! What keeps builds and apps from harming the one server that they run on, as its node shows it. Pure.

use std::net::IpAddr;

use bko_base::quantity::Quantity;
use bko_core::derive::{Derivation, NODES, node_addresses};
use bko_core::preflight::requirements::Observed;
use bko_core::profile::Values;
use bko_workload::node_fields::capacity;
use k8s_openapi::api::core::v1::Node;
use serde_json::Value;

use super::is_on;

/// The memory limit of builds.
pub(super) const MEMORY: Derivation = Derivation::new("daemon.limits.memory", &[NODES], memory).late();
/// The addresses that are closed to apps and builds.
pub(super) const ADDRESSES: Derivation = Derivation::new(CLOSED, &[NODES], addresses).late();

/// The value that marks an installation on one server.
const ONE_SERVER: &str = "edge.hostPorts";
const CLOSED: &str = "network.serverAddresses";
/// Few builds need less, in MiB.
const LEAST: u128 = 512;

fn memory(values: &Values, observed: &Observed) -> Option<Value> {
    limit(&super::nodes(observed)?).filter(|_| is_on(values, ONE_SERVER)).map(Value::from)
}

/// Three eighths of the smallest node leave a quarter to Kubernetes and the platform, and as much to apps as to a build.
fn limit(nodes: &[Node]) -> Option<String> {
    let bytes = |node: &Node| Some(Quantity::parse(capacity(node, "memory")?)?.units());
    let mebibytes = nodes.iter().filter_map(bytes).min()? >> 20;
    Some(format!("{}Mi", (mebibytes * 3 / 8).max(LEAST)))
}

fn addresses(values: &Values, observed: &Observed) -> Option<Value> {
    let all = node_addresses(observed);
    (is_on(values, ONE_SERVER) && !all.is_empty()).then(|| all.into_iter().map(network).collect())
}

/// The edge's address is closed too. The node may not know it, and any later run may change it.
pub(super) fn brings(values: &Values) -> Vec<(&'static str, Value)> {
    let closed = values.get(CLOSED).and_then(Value::as_array).cloned().unwrap_or_default();
    let public = values.get("edge.publicAddress").and_then(|text| text.as_str()?.parse::<IpAddr>().ok());
    let further = public.map(network).filter(|one| is_on(values, ONE_SERVER) && !closed.contains(one));
    Vec::from_iter(further.map(|one| (CLOSED, Value::from([closed, vec![one]].concat()))))
}

fn network(address: IpAddr) -> Value {
    Value::String(format!("{address}/{}", if address.is_ipv4() { 32 } else { 128 }))
}

#[cfg(test)]
mod tests {
    use bko_workload::lists::decode_all;
    use serde_json::json;

    use super::*;

    #[test]
    fn builds_get_three_eighths_of_the_smallest_node_and_at_least_half_a_gibibyte() {
        let of = |sizes: &[&str]| {
            let nodes = Vec::from_iter(sizes.iter().map(|size| json!({"status": {"capacity": {"memory": size}}})));
            limit(&decode_all::<Node>(&nodes).unwrap())
        };
        assert_eq!(of(&["16Gi", "4194304Ki"]).as_deref(), Some("1536Mi"));
        assert_eq!(of(&["2Gi"]).as_deref(), Some("768Mi"));
        assert_eq!(of(&["1Gi"]).as_deref(), Some("512Mi"));
        assert_eq!(of(&[]), None);
    }
}
