//! Reads what a Node reports about its machine.
//!
//! In: a Node. Out: a fact, which is empty, false or `None` if the node does not report it. IO: none.

use std::net::IpAddr;

use k8s_openapi::api::core::v1::{Node, NodeSystemInfo};

/// The node's architecture, operating system and versions.
pub fn system_info(node: &Node) -> Option<&NodeSystemInfo> {
    node.status.as_ref()?.node_info.as_ref()
}

/// The minor version of the node's kubelet, such as 35 for `v1.35.2`.
pub fn kubelet_minor_version(node: &Node) -> Option<u32> {
    system_info(node)?.kubelet_version.split('.').nth(1)?.parse().ok()
}

/// Whether the node's container runtime is CRI-O.
pub fn runs_crio(node: &Node) -> bool {
    system_info(node).is_some_and(|info| info.container_runtime_version.starts_with("cri-o://"))
}

/// Whether the node's operating system is Windows.
pub fn runs_windows(node: &Node) -> bool {
    system_info(node).is_some_and(|info| info.operating_system == "windows")
}

/// The node's total amount of a resource, such as `4194304Ki` of `memory`.
pub fn capacity<'a>(node: &'a Node, resource: &str) -> Option<&'a str> {
    let amount = node.status.as_ref()?.capacity.as_ref()?.get(resource)?;
    Some(&amount.0)
}

/// The node's IP addresses, each with whether it is an `ExternalIP`.
pub fn addresses(node: &Node) -> impl Iterator<Item = (IpAddr, bool)> {
    let all = node.status.iter().flat_map(|status| status.addresses.iter().flatten());
    all.filter_map(|entry| Some((entry.address.parse::<IpAddr>().ok()?, entry.type_ == "ExternalIP")))
}

/// Whether the node's condition `Ready` is true.
pub fn is_ready(node: &Node) -> bool {
    let mut conditions = node.status.iter().flat_map(|status| status.conditions.iter().flatten());
    conditions.any(|condition| condition.type_ == "Ready" && condition.status == "True")
}

/// Whether a taint keeps pods without a toleration off the node.
pub fn needs_toleration(node: &Node) -> bool {
    let mut taints = node.spec.iter().flat_map(|spec| spec.taints.iter().flatten());
    taints.any(|taint| taint.effect != "PreferNoSchedule")
}
