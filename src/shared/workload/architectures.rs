//! The architectures of the cluster's nodes.
//!
//! In: Nodes, decoded as [`Machine`]. Out: [`Architectures`]. IO: none.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use k8s_openapi::api::core::v1::Taint;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::Deserialize;

const ARCHITECTURE: &str = "kubernetes.io/arch";

/// Of a Node, what builds and images depend on.
#[derive(Deserialize, PartialEq)]
#[serde(from = "Listed")]
pub struct Machine {
    architecture: Option<String>,
    /// Whether it takes pods that tolerate nothing. A node that is cordoned or not ready has a taint too.
    is_open: bool,
}

#[derive(Deserialize)]
struct Listed {
    metadata: ObjectMeta,
    #[serde(default)]
    spec: Spec,
}

#[derive(Default, Deserialize)]
struct Spec {
    #[serde(default)]
    taints: Vec<Taint>,
}

impl From<Listed> for Machine {
    fn from(Listed { metadata, spec }: Listed) -> Self {
        Self {
            architecture: metadata.labels.and_then(|mut labels| labels.remove(ARCHITECTURE)),
            is_open: spec.taints.iter().all(|taint| taint.effect == "PreferNoSchedule"),
        }
    }
}

/// The architectures of a cluster, the most frequent first.
#[derive(Clone, Default)]
pub struct Architectures {
    /// Every architecture that a node has.
    pub all: Vec<String>,
    /// Those that have an open node.
    pub open: Vec<String>,
    /// How many nodes there are in all.
    pub nodes: usize,
}

impl Architectures {
    /// Counts the architectures of these nodes.
    pub fn of(nodes: &[Arc<Machine>]) -> Self {
        let (mut counts, mut open) = (BTreeMap::<&String, usize>::new(), BTreeSet::new());
        for node in nodes {
            let Some(name) = &node.architecture else { continue };
            *counts.entry(name).or_default() += 1;
            open.extend(node.is_open.then_some(name));
        }
        let mut all = Vec::from_iter(counts.keys().copied().cloned());
        all.sort_by_key(|name| std::cmp::Reverse(counts.get(name).copied()));
        Self { open: all.iter().filter(|name| open.contains(name)).cloned().collect(), all, nodes: nodes.len() }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_architecture_is_open_while_one_of_its_nodes_takes_any_pod() {
        let node = |(architecture, effect): (&str, &str)| {
            let spec = if effect.is_empty() { json!({}) } else { json!({"taints": [{"key": "k", "effect": effect}]}) };
            let node = json!({"metadata": {"labels": {ARCHITECTURE: architecture}}, "spec": spec});
            Arc::new(bko_base::json::from_value::<Machine>(&node).unwrap())
        };
        let nodes = [("amd64", ""), ("arm64", "NoExecute"), ("arm64", "PreferNoSchedule"), ("s390x", "NoSchedule")];
        let Architectures { all, open, .. } = Architectures::of(&nodes.map(node));
        assert_eq!([all.join(" "), open.join(" ")], ["arm64 amd64 s390x", "arm64 amd64"]);
    }
}
