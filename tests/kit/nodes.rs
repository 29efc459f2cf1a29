//! The tier that has three nodes, each on a [`Machine`] of its own.
//!
//! The sandbox has the control plane, DNS, the registry and the tests. It has a kube-proxy too, so a test reaches a
//! Service and its load balancer through no node but that of the pod that answers.

use std::ops::Deref;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use futures::future::try_join_all;

use crate::container_runtime::ContainerRuntime;
use crate::control_plane::Flags;
use crate::machine::Machine;
use crate::tools::Tools;
use crate::{Node, Tier, eventually, kubelet, lan, network, node};

const AT_FIRST: u8 = 3;

/// Kubernetes takes 50 seconds to miss a node, and five minutes more to replace its pods. A starved kubelet still has
/// five tries to renew its Lease.
const FLAGS: Flags = Flags {
    api_server: &["--default-not-ready-toleration-seconds=5", "--default-unreachable-toleration-seconds=5"],
    controller_manager: &[
        node::CONTROLLERS,
        "--node-monitor-period=1s",
        "--node-monitor-grace-period=25s",
        "--node-eviction-rate=10",
    ],
};

/// A cluster with several nodes. As a [`Node`], it does for all of them what that does for one.
pub struct Nodes(Arc<Node>);

impl Deref for Nodes {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.0
    }
}

impl Tier for Nodes {
    const NAME: &'static str = "nodes";
    const PROGRAMS: &'static [&'static str] = Node::PROGRAMS;

    async fn start(tools: Arc<Tools>) -> Result<Self> {
        lan::create().await?;
        let machines = try_join_all((1..=AT_FIRST).map(Machine::boot)).await?;
        let node = Node::on(Arc::clone(&tools), machines, &FLAGS).await?;
        // It takes itself for that of the first node, since kube-proxy needs a Node. It ends if that one is deleted.
        network::start_proxy(&tools, &Machine::sandbox()).await?;
        Ok(Self(Arc::new(node)))
    }

    async fn after_test(&self) -> Result<()> {
        self.0.after_test().await
    }
}

impl Nodes {
    /// For what is written for one node.
    pub fn node(&self) -> Arc<Node> {
        Arc::clone(&self.0)
    }

    /// The machine of a node.
    ///
    /// # Errors
    /// No node has this name.
    pub fn machine(&self, name: &str) -> Result<Arc<Machine>> {
        let found = self.machines().into_iter().find(|machine| machine.name() == name);
        found.with_context(|| format!("no node is called \"{name}\""))
    }

    /// Adds a node, which has the images that were imported and no other. Returns when it is Ready.
    ///
    /// # Errors
    /// One of its programs does not start.
    pub async fn join(&self) -> Result<Arc<Machine>> {
        let machine = Arc::new(Machine::boot(u8::try_from(self.machines().len())? + 1).await?);
        self.add(ContainerRuntime::start(self.tools(), Arc::clone(&machine)).await?).await?;
        Ok(machine)
    }

    /// Waits until Kubernetes takes a node for Ready, or for not.
    ///
    /// # Errors
    /// It does not in time.
    pub async fn until_ready(&self, name: &str, wanted: bool) -> Result<()> {
        eventually(&format!("Ready of {name} is {wanted}"), async || {
            ensure!(kubelet::is_ready(self.client(), name).await? == wanted, "it is not");
            Ok(())
        })
        .await
    }
}
