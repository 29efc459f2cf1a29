//! What a family needs of a cluster, and what the cluster showed. Pure.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::access::Permission;
use super::pods::DryRunPod;
use crate::manifest::Rendered;

/// What a family needs beyond its rendered objects.
#[derive(Clone, Debug, Default)]
pub struct Requirements {
    /// Pods that its controller will make. They are tried by dry run, and their images are listed.
    pub pods: Vec<DryRunPod>,
    /// API paths of the collections that its checks read.
    pub lists: BTreeSet<String>,
    /// Permissions that its checks use. An installation is possible without them.
    pub permissions: Vec<Permission>,
    /// Each says, once the lists are read, whether a check needs [`Observed::kubelets`].
    pub kubelets: Vec<fn(&Rendered, &Observed) -> bool>,
}

/// The list of nodes.
pub const NODES: &str = "/api/v1/nodes";
/// The list of all Services.
pub const SERVICES: &str = "/api/v1/services";

/// The machine that the checks run on, where it is a node.
#[derive(Clone, Debug, Default)]
pub struct Host {
    /// The nodes that run on its kernel.
    pub nodes: BTreeSet<String>,
    /// What an ordinary user lacks to make user namespaces, each as `NAME=VALUE`.
    pub lacking_sysctls: Vec<String>,
    /// The TCP ports on which its programs listen; none unless its network is the node's.
    pub listening: BTreeSet<u16>,
}

/// A node and the configuration of its kubelet.
#[derive(Clone, Debug)]
pub struct Kubelet {
    /// The node's metadata.
    pub node: Value,
    /// Absent when it cannot be read. That takes `get nodes/proxy`, which no printed role grants.
    pub config: Option<Value>,
}

/// The answer to a list request.
#[derive(Clone, Debug)]
pub enum Listed {
    /// The first 500 objects.
    Items(Vec<Value>),
    /// The installer may not list them.
    Forbidden,
    /// The kind is not served.
    Unserved,
}

/// What the cluster showed.
#[derive(Clone, Debug, Default)]
pub struct Observed {
    /// The namespaces of the installation that exist; null for one that may not be read.
    pub namespaces: BTreeMap<String, Value>,
    /// The answers for [`Requirements::lists`], by path.
    pub lists: BTreeMap<String, Listed>,
    /// The first 500 nodes; empty unless a check needs them.
    pub kubelets: Vec<Kubelet>,
    /// The machine that the checks run on, if it is among the listed nodes.
    pub host: Option<Host>,
}

impl Observed {
    /// The answer for a path. A path that was not required counts as forbidden.
    pub fn list(&self, path: &str) -> &Listed {
        self.lists.get(path).unwrap_or(&Listed::Forbidden)
    }

    /// The objects of a path; none if they cannot be listed.
    pub fn items(&self, path: &str) -> &[Value] {
        match self.list(path) {
            Listed::Items(items) => items,
            Listed::Forbidden | Listed::Unserved => &[],
        }
    }
}
