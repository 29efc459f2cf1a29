//! Formats: rules for a value beyond its type. Families add their own. Pure.

use k8s_openapi::api::core::v1::Toleration;
use k8s_openapi::api::networking::v1::NetworkPolicyPeer;
use serde_json::{Map, Value};

use super::{egress, labels, placement, strict, syntax};
use crate::dns;
use crate::document::describe;
use crate::network::{is_cidr, is_network};

/// What `format: NAME` means in the declaration of a value.
#[derive(Clone, Copy, Debug)]
pub struct Format {
    /// The name.
    pub name: &'static str,
    /// What it checks.
    pub rule: Rule,
}

/// A check. Its error is the whole message, such as `want …, found …`.
#[derive(Clone, Copy, Debug)]
pub enum Rule {
    /// For a string, or each string of a list: what is wanted, and whether a text is that.
    Text(&'static str, fn(&str) -> Result<bool, String>),
    /// As `Text`, for a string that holds a number. A plain number is taken too.
    Number(&'static str, fn(&str) -> Result<bool, String>),
    /// For a whole list.
    List(fn(&[Value]) -> Result<(), String>),
    /// For a whole mapping.
    Map(fn(&Map<String, Value>) -> Result<(), String>),
    /// As `Map`, for a mapping of quantities. Its plain numbers become strings first, at any depth.
    Quantities(fn(&Map<String, Value>) -> Result<(), String>),
}

impl Format {
    /// The formats that every family may use.
    pub const BUILT_IN: &[Self] = &[
        Self::text("label", "a name of at most 63 of a-z, 0-9 and -", |text| Ok(dns::is_label(text))),
        Self::text("name", "a name of a-z, 0-9, - and .", |text| Ok(dns::is_name(text))),
        Self::text("network", "an address, or a network such as 10.0.0.0/8", |text| Ok(is_network(text))),
        Self::text("cidr", "a network such as 10.0.0.0/8", |text| Ok(is_cidr(text))),
        Self::text("registry", "a registry such as registry.example.com/mirror", |text| {
            Ok(text.is_empty() || syntax::is_registry(text))
        }),
        Self::text("repository", "a repository without a tag, such as registry.example.com/bko-install", |text| {
            Ok(text.is_empty() || (text.contains('/') && !text.ends_with('/') && syntax::is_registry(text)))
        }),
        Self::text("proxy", PROXY, proxy),
        Self { name: "mirrors", rule: Rule::Map(mirrors) },
        Self::text("driver", "a driver such as ebs.csi.aws.com", |text| {
            Ok(text.is_empty() || labels::is_key(&text.to_ascii_lowercase()))
        }),
        Self { name: "parameters", rule: Rule::Map(parameters) },
        Self { name: "labels", rule: Rule::Map(labels::labels) },
        Self { name: "annotations", rule: Rule::Map(labels::annotations) },
        Self { name: "tolerations", rule: Rule::List(|items| each(items, toleration)) },
        Self { name: "egress", rule: Rule::List(|items| each(items, egress::check)) },
        Self { name: "peers", rule: Rule::List(peers) },
    ];

    /// A format of strings; see [`Rule::Text`].
    pub const fn text(name: &'static str, wanted: &'static str, check: fn(&str) -> Result<bool, String>) -> Self {
        Self { name, rule: Rule::Text(wanted, check) }
    }
}

const PROXY: &str = "a proxy such as http://proxy.example.com:3128, without user and password";

fn proxy(text: &str) -> Result<bool, String> {
    if text.is_empty() || syntax::is_proxy(text) {
        return Ok(true);
    }
    Err(format!("expected {PROXY}, found something else (not shown, because it may contain a password)"))
}

fn toleration(item: &Value) -> Result<(), String> {
    strict::read::<Toleration>(item).and_then(|_| placement::toleration(item))
}

/// Those of a StorageClass.
fn parameters(map: &Map<String, Value>) -> Result<(), String> {
    if map.contains_key("") { Err("expected a name for each parameter, found \"\"".into()) } else { Ok(()) }
}

/// Peers of a NetworkPolicy. A rule without any would allow every address.
fn peers(items: &[Value]) -> Result<(), String> {
    if items.is_empty() {
        return Err("expected at least one peer, such as {ipBlock: {cidr: 10.96.0.10/32}}, found none".to_owned());
    }
    each(items, |item| strict::read::<NetworkPolicyPeer>(item).and_then(|_| egress::peer(item)))
}

/// Registries, each with the mirrors that are asked first.
fn mirrors(map: &Map<String, Value>) -> Result<(), String> {
    for (registry, mirrors) in map {
        if !syntax::is_registry(registry) || registry.contains('/') {
            return Err(format!("expected registries such as docker.io, found {registry:?}"));
        }
        let list = mirrors.as_array().filter(|list| !list.is_empty());
        let list =
            list.ok_or_else(|| format!("\"{registry}\": expected a list of mirrors, found {}", describe(mirrors)))?;
        let good = |mirror: &&Value| mirror.as_str().is_some_and(syntax::is_registry);
        if let Some(bad) = list.iter().find(|mirror| !good(mirror)) {
            let wanted = "expected mirrors such as mirror.example.com/hub";
            return Err(format!("\"{registry}\": {wanted}, found {}", describe(bad)));
        }
    }
    Ok(())
}

/// Every fault of a list.
fn each(items: &[Value], check: impl Fn(&Value) -> Result<(), String>) -> Result<(), String> {
    let fault = |(at, item): (usize, &Value)| check(item).err().map(|what| format!("item {at}: {what}"));
    let faults: Vec<String> = items.iter().enumerate().filter_map(fault).collect();
    if faults.is_empty() { Ok(()) } else { Err(faults.join("; ")) }
}
