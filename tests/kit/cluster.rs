//! A cluster as a test sees it; this is the tier that has a control plane only.

use std::path::Path;
use std::sync::Arc;

use k8s_openapi::api::storage::v1::StorageClass;
use kube::api::PostParams;
use kube::{Api, Client};
use serde_json::json;

use crate::audit::Audit;
use crate::control_plane::{self, ControlPlane, Flags};
use crate::namespaces::Namespaces;
use crate::tools::Tools;
use crate::{Tier, fake_kubelet};

/// Of a user that may do everything.
pub const KUBECONFIG: &str = "/run/bko/admin.kubeconfig";

/// Without nodes there is nothing to keep alive: the node controllers would
/// only declare played nodes dead.
pub(crate) const CONTROLLERS: &str =
    "--controllers=*,-node-ipam-controller,-node-lifecycle-controller,-cloud-node-lifecycle-controller";

/// A Kubernetes that answers. By itself it has no node: pods are created but
/// run nowhere, and [`fake_kubelet`](super::fake_kubelet) plays the kubelet.
pub struct Cluster {
    client: Client,
    control_plane: ControlPlane,
    tools: Arc<Tools>,
}

impl Tier for Cluster {
    const NAME: &'static str = "control-plane";
    const PROGRAMS: &'static [&'static str] = control_plane::PROGRAMS;

    async fn start(tools: Arc<Tools>) -> anyhow::Result<Self> {
        let cluster = Self::with(tools, &Flags { api_server: &[], controller_manager: &[CONTROLLERS] }).await?;
        fake_kubelet::create_node(cluster.client()).await?;
        Ok(cluster)
    }
}

impl Cluster {
    /// Starts a control plane with a default storage class.
    ///
    /// # Errors
    /// A program does not start.
    pub(crate) async fn with(tools: Arc<Tools>, flags: &Flags) -> anyhow::Result<Self> {
        let (control_plane, client) = control_plane::start(&tools, flags).await?;
        let class = serde_json::from_value(json!({
            "metadata": {
                "name": "standard",
                "annotations": {"storageclass.kubernetes.io/is-default-class": "true"},
            },
            "provisioner": "kubernetes.io/host-path",
            "reclaimPolicy": "Delete",
        }))?;
        // k3s brings a class of its own.
        if !crate::k3s::is_chosen() {
            Api::<StorageClass>::all(client.clone()).create(&PostParams::default(), &class).await?;
        }
        Ok(Self { client, control_plane, tools })
    }

    /// A client that may do everything.
    pub fn client(&self) -> Client {
        self.client.clone()
    }

    /// A kubeconfig for [`client`](Self::client)'s user.
    pub fn kubeconfig(&self) -> &Path {
        Path::new(KUBECONFIG)
    }

    /// What the API server was asked so far.
    pub fn audit(&self) -> Audit {
        Audit::new(self.client())
    }

    /// Three names that no other test has.
    pub fn namespaces(&self, prefix: &str) -> Namespaces {
        Namespaces::unused(prefix)
    }

    /// Its programs, to be killed and started again by tests that own the cluster.
    pub fn control_plane(&self) -> &ControlPlane {
        &self.control_plane
    }

    /// Programs to run against it, such as `kubectl`.
    pub fn tools(&self) -> &Tools {
        &self.tools
    }
}
