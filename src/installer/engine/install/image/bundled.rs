//! Getting the images of a bundle to the nodes: through a registry, or into the containerd of a single server.
//!
//! In: a verified bundle. Out: events. IO: the list of nodes, and a registry or `ctr`.

use std::collections::BTreeSet;

use anyhow::Context as _;
use bko_base::arch::Arch;
use bko_base::error::{Failure, failed, usage};
use bko_registry::Client;
use serde_json::Value;

use super::local::Tool;
use super::{tell, text, wait_for_failed_pulls};
use crate::airgap::{self, Archive};
use crate::cluster::{Cluster, Event};
use crate::image::PushError;
use crate::install::InstallError;

/// A bundle, and where a run puts its images.
#[derive(Debug)]
pub struct BundledImages {
    archive: Archive,
    target: Target,
}

#[derive(Debug)]
enum Target {
    Registry(Client, String),
    Server(Tool),
}

impl BundledImages {
    /// For a run that pushes the images.
    pub(crate) fn for_registry(archive: Archive, client: Client, registry: &str) -> Result<Self, Failure> {
        airgap::destinations(&archive, registry)?;
        Ok(Self { archive, target: Target::Registry(client, registry.to_owned()) })
    }

    /// For a run that loads the images into the only node, which must be this machine.
    pub(crate) fn for_server(archive: Archive, nodes: &[Value]) -> Result<Self, Failure> {
        let tool = Tool::of_server(nodes).ok_or_else(|| {
            usage("a bundle can be loaded only by a command that runs on a cluster's only node, with containerd")
                .hint("name a registry that the nodes can reach with --registry")
        })?;
        Ok(Self { archive, target: Target::Server(tool) })
    }

    pub(super) async fn supply(&self, cluster: &Cluster) -> Result<(), InstallError> {
        let copy = async {
            match &self.target {
                Target::Registry(client, registry) => {
                    let progress = |image: &str, step: &str| tell(cluster, image, step);
                    airgap::push(&self.archive, client, registry, &progress).await
                }
                Target::Server(tool) => self.load(cluster, tool).await.map_err(|error| {
                    Failure::from(error).hint("run the same command again as root, and check that the disk has space")
                }),
            }
        };
        let copied = cluster.within_limits("copy the bundle's images", copy).await.map_err(InstallError::Apply)?;
        copied.map_err(|failure| InstallError::Push(PushError::Bundle(Box::new(failure.into_problem()))))
    }

    async fn load(&self, cluster: &Cluster, tool: &Tool) -> anyhow::Result<()> {
        let store = tool.store().context("the node has no containerd")?;
        let (names, id) = (self.names(), &self.archive.digest.hex()[..12]);
        if store.has_bundle(id, &names).await? {
            return Ok(());
        }
        tell(cluster, &self.archive.path().display().to_string(), &format!("loading it with {}", tool.program));
        tool.import(&std::path::absolute(self.archive.path())?).await.context("cannot load the bundle")?;
        store.pin_bundle(id, &names).await.context("cannot pin the bundle's images")?;
        for name in &names {
            wait_for_failed_pulls(cluster, name).await;
        }
        Ok(())
    }

    /// Lets the kubelet collect the images of older bundles. The run has succeeded by now, so nothing here fails it.
    pub(super) async fn unpin_older(&self, cluster: &Cluster) {
        let Target::Server(tool) = &self.target else { return };
        let Some(store) = tool.store() else { return };
        // An image may have been left out of this bundle because the node has it already.
        let mut in_use = self.names();
        in_use.extend(self.archive.contents.skipped.iter().map(ToString::to_string));
        if let Ok(Err(error)) = cluster.within_limits("unpin older images", store.retire_bundles(&in_use)).await {
            cluster.report(Event::Warning { message: format!("images of older bundles stay pinned: {error:#}") });
        }
    }

    fn names(&self) -> Vec<String> {
        self.archive.images().iter().map(|image| image.name.to_string()).collect()
    }
}

/// Refuses a bundle that lacks the architecture of a Linux node. With `is_lenient`, one node that fits is enough.
pub(crate) fn require_architectures(bundled: &[Arch], nodes: &[Value], is_lenient: bool) -> Result<(), Failure> {
    let has = Vec::from_iter(bundled.iter().map(|arch| arch.as_str()));
    let linux = nodes.iter().filter(|node| text(node, "/status/nodeInfo/operatingSystem") != "windows");
    let needed = BTreeSet::from_iter(linux.map(|node| text(node, "/status/nodeInfo/architecture")));
    let (fitting, lacking): (Vec<&str>, Vec<&str>) = needed.into_iter().partition(|arch| has.contains(arch));
    if lacking.is_empty() || (is_lenient && !fitting.is_empty()) {
        return Ok(());
    }
    let (has, lacking) = (has.join(" and "), lacking.join(" and "));
    Err(failed(format!("the bundle is for {has}, but the cluster has nodes of {lacking}; nothing was written"))
        .hint("create the bundle with --arch and every architecture of the nodes"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_bundle_must_have_the_architecture_of_every_linux_node() {
        let check = |nodes: &[(&str, &str)], is_lenient: bool| {
            let nodes = Vec::from_iter(
                nodes
                    .iter()
                    .map(|(os, arch)| json!({"status": {"nodeInfo": {"operatingSystem": os, "architecture": arch}}})),
            );
            require_architectures(&[Arch::Arm64], &nodes, is_lenient).map_err(|failure| failure.into_problem().error)
        };
        let (fitting, other) = (("linux", "arm64"), ("linux", "amd64"));
        assert_eq!(check(&[fitting, ("windows", "amd64")], false), Ok(()));
        assert_eq!(check(&[fitting, other], true), Ok(()));
        for refused in [check(&[fitting, other], false), check(&[other], true)] {
            assert!(refused.unwrap_err().contains("is for arm64, but the cluster has nodes of amd64"));
        }
    }
}
