//! Kubernetes' rules for an egress rule of a NetworkPolicy. Pure.

use k8s_openapi::api::networking::v1::NetworkPolicyEgressRule;
use serde_json::Value;

use super::labels::{items, selector, text};
use super::strict;
use crate::dns;
use crate::network::{cidr, is_cidr};

/// The first thing that an API server would refuse.
pub(super) fn check(rule: &Value) -> Result<(), String> {
    strict::read::<NetworkPolicyEgressRule>(rule)?;
    items(rule, "ports", port)?;
    items(rule, "to", peer)
}

fn port(item: &Value) -> Result<(), String> {
    if let Some(other) = item["protocol"].as_str().filter(|name| !matches!(*name, "TCP" | "UDP" | "SCTP")) {
        return Err(format!("protocol: expected TCP, UDP or SCTP, found {other:?}"));
    }
    let first = &item["port"];
    let is_name = |name: &str| {
        name.len() <= 15 && dns::is_label(name) && !name.contains("--") && name.contains(char::is_alphabetic)
    };
    if !(first.is_null() || matches!(first.as_i64(), Some(1..=65535)) || first.as_str().is_some_and(is_name)) {
        return Err(format!("port: expected a number from 1 to 65535 without quotes, or a port's name, found {first}"));
    }
    match (first.as_i64(), item["endPort"].as_i64()) {
        (None, Some(_)) => Err("endPort: needs a port that is a number".into()),
        (Some(first), Some(last)) if !(first..=65535).contains(&last) => {
            Err(format!("endPort: expected a number from {first} to 65535, found {last}"))
        }
        _ => Ok(()),
    }
}

pub(super) fn peer(item: &Value) -> Result<(), String> {
    let (block, selectors) = (&item["ipBlock"], ["podSelector", "namespaceSelector"]);
    if block.is_null() == selectors.iter().all(|field| item[field].is_null()) {
        return Err("ipBlock: expected either ipBlock, or namespaceSelector and podSelector".into());
    }
    if block.is_null() {
        return selectors.iter().try_for_each(|field| selector(item, field));
    }
    let (whole, mut excepted) =
        (text(block, "cidr"), block["except"].as_array().into_iter().flatten().filter_map(Value::as_str));
    if let Some(bad) = std::iter::once(whole).chain(excepted.clone()).find(|network| !is_cidr(network)) {
        return Err(format!("ipBlock: expected networks such as 10.0.0.0/8, found {bad:?}"));
    }
    match excepted.find(|part| !is_part_of(part, whole)) {
        Some(part) => Err(format!("ipBlock.except: expected smaller networks within {whole}, found {part:?}")),
        None => Ok(()),
    }
}

fn is_part_of(part: &str, whole: &str) -> bool {
    cidr(part)
        .zip(cidr(whole))
        .is_some_and(|(part, whole)| whole.contains(&part) && part.prefix_len() > whole.prefix_len())
}
