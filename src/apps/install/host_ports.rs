//! The edge on the ports of a node: which node, at which address, and the names and the issuer that follow. Pure.

use std::net::IpAddr;

use bko_apps_core::config::{SSLIP_SUFFIX, is_own_domain};
use bko_base::network::ranges;
use bko_core::derive::{Derivation, NODES};
use bko_core::preflight::requirements::Observed;
use bko_core::profile::Values;
use bko_workload::fields::MetadataExt as _;
use bko_workload::node_fields::{addresses, needs_toleration};
use k8s_openapi::api::core::v1::Node;
use serde_json::{Value, json};

use super::{is_on, text};

const ADDRESS_VALUE: &str = "edge.publicAddress";
const SELECTOR_VALUE: &str = "edge.nodeSelector";
const HOSTNAME: &str = "kubernetes.io/hostname";

/// DNS leads to one node, so the edge stays there when others join.
pub const NODE: Derivation = Derivation::new(SELECTOR_VALUE, &[NODES], |values, observed| {
    let name = node(values, observed)?.metadata.labels?.remove(HOSTNAME)?;
    selector(values).next().is_none().then(|| json!({HOSTNAME: name}))
})
.late();

/// The address of that node.
pub const ADDRESS: Derivation = Derivation::new(ADDRESS_VALUE, &[NODES], |values, observed| {
    let node = node(values, observed)?;
    let best = addresses(&node).min_by_key(|(ip, is_external)| (ip.is_ipv6(), is_private(*ip), !is_external));
    best.map(|(ip, _)| ip.to_string().into())
})
.late();

/// The domain where none is given, and the issuer that `auto` means with accepted terms.
pub fn brings(values: &Values) -> Vec<(&'static str, Value)> {
    let domain = text(values, "apps.routing.domain");
    if domain.is_empty() {
        let has_ports = is_on(values, "edge.hostPorts") && text(values, "apps.routing.mode") == "edge";
        let address = text(values, ADDRESS_VALUE).parse::<IpAddr>().ok().filter(|_| has_ports);
        return Vec::from_iter(address.map(|ip| ("apps.routing.domain", Value::from(spell(ip)))));
    }
    // All users of a service such as sslip.io share one quota at the authority, which is often used up.
    let is_own = is_own_domain(domain);
    let is_open = text(values, "edge.certificates.issuer") == "auto"
        && text(values, "edge.certificates.certManager.name").is_empty();
    let is_acme = is_own && is_open && is_on(values, "edge.certificates.acme.acceptTerms");
    Vec::from_iter(is_acme.then(|| ("edge.certificates.issuer", Value::from("acme"))))
}

pub(super) fn is_private(address: IpAddr) -> bool {
    ranges::contain(ranges::PRIVATE, address)
}

/// With dashes, so that no digits of an app's name join the address. A label cannot end with those of `::`.
fn spell(address: IpAddr) -> String {
    let parts = match address {
        IpAddr::V4(ip) => ip.octets().map(|part| part.to_string()).join("-"),
        IpAddr::V6(ip) => ip.segments().map(|part| format!("{part:x}")).join("-"),
    };
    parts + SSLIP_SUFFIX
}

/// Of the nodes that the edge may run on: the one with the given address, else the oldest that takes any pod.
fn node(values: &Values, observed: &Observed) -> Option<Node> {
    if !is_on(values, "edge.hostPorts") {
        return None;
    }
    let given = text(values, ADDRESS_VALUE).parse::<IpAddr>().ok();
    let fits = |node: &Node| selector(values).all(|(key, value)| node.metadata.label(key) == value.as_str());
    super::nodes(observed)?.into_iter().filter(fits).min_by_key(|node| {
        let has_address = addresses(node).any(|(ip, _)| Some(ip) == given);
        (!has_address, needs_toleration(node), node.metadata.creation_timestamp.clone())
    })
}

fn selector(values: &Values) -> impl Iterator<Item = (&String, &Value)> {
    values.get(SELECTOR_VALUE).and_then(Value::as_object).into_iter().flatten()
}
