//! Constructors for network policies and their rules.
//!
//! In: labels and ports. Out: values of `k8s_openapi`. IO: none.
//!
//! Each policy with rules has one direction, because kube-router applies all rules of a policy with both types to a
//! packet in either direction.

use k8s_openapi::api::networking::v1::{
    IPBlock, NetworkPolicy, NetworkPolicyEgressRule, NetworkPolicyIngressRule, NetworkPolicyPeer, NetworkPolicyPort,
    NetworkPolicySpec,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, LabelSelectorRequirement, ObjectMeta};

use crate::parts::{peer, selector, strings, tcp_port};

/// A policy under which the pods with these labels accept only the connections that `rules` allow.
pub fn ingress_policy(
    metadata: ObjectMeta,
    pod_labels: &[(&str, &str)],
    rules: Vec<NetworkPolicyIngressRule>,
) -> NetworkPolicy {
    NetworkPolicy { metadata, spec: Some(ingress_spec(selector(pod_labels), rules)) }
}

/// A policy under which the pods with these labels open only the connections that `rules` allow.
pub fn egress_policy(
    metadata: ObjectMeta,
    pod_labels: &[(&str, &str)],
    rules: Vec<NetworkPolicyEgressRule>,
) -> NetworkPolicy {
    NetworkPolicy { metadata, spec: Some(egress_spec(selector(pod_labels), rules)) }
}

/// The spec of a policy for the incoming connections of the selected pods.
pub fn ingress_spec(pods: LabelSelector, rules: Vec<NetworkPolicyIngressRule>) -> NetworkPolicySpec {
    let policy_types = Some(strings(&["Ingress"]));
    NetworkPolicySpec { pod_selector: Some(pods), policy_types, ingress: Some(rules), egress: None }
}

/// The spec of a policy for the outgoing connections of the selected pods.
pub fn egress_spec(pods: LabelSelector, rules: Vec<NetworkPolicyEgressRule>) -> NetworkPolicySpec {
    let policy_types = Some(strings(&["Egress"]));
    NetworkPolicySpec { pod_selector: Some(pods), policy_types, egress: Some(rules), ingress: None }
}

/// A rule that allows connections from these peers to a TCP port. Without peers it allows them from anywhere.
pub fn ingress_rule(from: Vec<NetworkPolicyPeer>, port: u16) -> NetworkPolicyIngressRule {
    NetworkPolicyIngressRule { from: Some(from), ports: Some(vec![tcp_port(port)]) }
}

/// A rule that allows connections to these TCP ports of these peers. An empty list allows every port, or every peer.
pub fn egress_rule(to: Vec<NetworkPolicyPeer>, ports: &[u16]) -> NetworkPolicyEgressRule {
    NetworkPolicyEgressRule { to: Some(to), ports: Some(ports.iter().copied().map(tcp_port).collect()) }
}

/// A rule that allows DNS queries to these resolvers.
pub fn dns_rule(resolvers: &[NetworkPolicyPeer]) -> NetworkPolicyEgressRule {
    let udp = NetworkPolicyPort { protocol: Some("UDP".into()), ..tcp_port(53) };
    NetworkPolicyEgressRule { to: Some(resolvers.to_vec()), ports: Some(vec![udp, tcp_port(53)]) }
}

/// The pods with these labels in all namespaces that lack the label `namespace_label`.
pub fn peer_outside(namespace_label: &str, pod_labels: &[(&str, &str)]) -> NetworkPolicyPeer {
    NetworkPolicyPeer { namespace_selector: Some(lacking(&[namespace_label])), ..peer(None, pod_labels) }
}

/// A selector of the objects that have this label, with any value.
pub fn having(label: &str) -> LabelSelector {
    let exists = LabelSelectorRequirement { key: label.into(), operator: "Exists".into(), values: None };
    LabelSelector { match_expressions: Some(vec![exists]), match_labels: None }
}

/// A selector of the objects that have none of these labels.
pub fn lacking(labels: &[&str]) -> LabelSelector {
    let lacks = |key: &str| LabelSelectorRequirement { key: key.into(), operator: "DoesNotExist".into(), values: None };
    LabelSelector { match_expressions: Some(labels.iter().copied().map(lacks).collect()), match_labels: None }
}

/// A network policy that denies all traffic of a namespace's pods, except what other policies allow.
pub fn deny_all(metadata: ObjectMeta) -> NetworkPolicy {
    let spec = NetworkPolicySpec {
        pod_selector: Some(selector(&[])),
        policy_types: Some(strings(&["Ingress", "Egress"])),
        ..NetworkPolicySpec::default()
    };
    NetworkPolicy { metadata, spec: Some(spec) }
}

/// A range of addresses without some of its subranges, in a rule of a network policy.
pub fn ip_block(cidr: &str, except: &[&str]) -> NetworkPolicyPeer {
    let except = (!except.is_empty()).then(|| strings(except));
    NetworkPolicyPeer { ip_block: Some(IPBlock { cidr: cidr.into(), except }), ..NetworkPolicyPeer::default() }
}
