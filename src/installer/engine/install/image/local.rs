//! Clusters on this machine, which take an image from a file: kind, k3d, minikube, and a distribution's only node.

use std::io::Write as _;
use std::path::Path;
use std::process::Stdio;

use anyhow::{Context as _, ensure};
use bko_base::object::Live;
use bko_base::printable;
use bko_core::distribution::Distribution;
use serde_json::Value;
use tokio::process::Command;

use super::pins::ImageStore;
use super::text;
use crate::collect::host;
use crate::image::{self, Executables};
use crate::k3s;

/// The program that made a cluster, and how it loads an archive.
#[derive(Debug)]
pub(super) struct Tool {
    pub(super) program: String,
    /// The archive's path follows them.
    arguments: Vec<String>,
    environment: Option<(&'static str, &'static str)>,
}

impl Tool {
    /// The tool of these nodes, if they have one.
    pub(super) fn of(nodes: &[Value]) -> Option<Self> {
        let node = nodes.first()?;
        let tool = |program: &str, words: &[&str]| Self {
            program: program.to_owned(),
            arguments: words.iter().map(|word| (*word).to_owned()).collect(),
            environment: None,
        };
        if let Some(profile) = Live(node).label("minikube.k8s.io/name") {
            return Some(tool("minikube", &["image", "load", &format!("--profile={profile}")]));
        }
        if let Some(place) = text(node, "/spec/providerID").strip_prefix("kind://") {
            let mut parts = place.split('/');
            let environment = (parts.next()? == "podman").then_some(("KIND_EXPERIMENTAL_PROVIDER", "podman"));
            let name = format!("--name={}", parts.next()?);
            return Some(Self { environment, ..tool("kind", &["load", "image-archive", &name]) });
        }
        let distribution = Distribution::of(node)?;
        if let Some(cluster) = nodes.iter().find_map(k3d_cluster) {
            return Some(tool("k3d", &["image", "import", &format!("--cluster={cluster}")]));
        }
        // It imports into the node that it runs on.
        let (program, words) = distribution.importer(node).filter(|_| nodes.len() == 1 && host::is_here(node))?;
        let program = if program == "k3s" { k3s::installer::command() } else { program };
        Some(tool(&program, &words))
    }

    /// The `ctr` of a cluster's only node, if that is this machine. Without a distribution it is containerd's own, which
    /// finds its socket at the usual place or in `CONTAINERD_ADDRESS`.
    pub(super) fn of_server(nodes: &[Value]) -> Option<Self> {
        let [node] = nodes else { return None };
        if let Some(tool) = Self::of(nodes) {
            return tool.store().is_some().then_some(tool);
        }
        let has_containerd = text(node, "/status/nodeInfo/containerRuntimeVersion").starts_with("containerd");
        let arguments = ["--namespace=k8s.io", "images", "import"].map(str::to_owned).into();
        (has_containerd && host::is_here(node)).then(|| Self { program: "ctr".into(), arguments, environment: None })
    }

    /// The node's containerd, if the tool is its `ctr images import`.
    pub(super) fn store(&self) -> Option<ImageStore<'_>> {
        let (_, arguments) = self.arguments.split_last()?;
        (arguments.last()? == "images").then_some(ImageStore { program: &self.program, arguments })
    }

    /// Loads the image of these executables.
    pub(super) async fn load(&self, executables: &Executables) -> anyhow::Result<()> {
        let mut archive = tempfile::Builder::new().prefix("bko-install-").suffix(".tar").tempfile()?;
        image::write(&executables.platforms()?, None, &mut archive)?;
        archive.flush()?;
        self.import(archive.path()).await
    }

    /// Loads the images of an archive.
    pub(super) async fn import(&self, archive: &Path) -> anyhow::Result<()> {
        let mut command = Command::new(&self.program);
        command.args(&self.arguments).arg(archive).envs(self.environment);
        let output = command.stdin(Stdio::null()).kill_on_drop(true).output().await;
        let output = output.with_context(|| format!("cannot run {}", self.program))?;
        let said = String::from_utf8_lossy(&output.stderr);
        let last = said.lines().rfind(|line| !line.trim().is_empty()).unwrap_or_default();
        ensure!(output.status.success(), "{} failed ({}): {}", self.program, output.status, printable::line(last, 300));
        Ok(())
    }
}

/// k3d calls a cluster's servers `k3d-CLUSTER-server-N`.
fn k3d_cluster(node: &Value) -> Option<&str> {
    Some(text(node, "/metadata/name").strip_prefix("k3d-")?.rsplit_once("-server-")?.0)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn node(name: &str, provider: &str, boot: &str) -> Value {
        json!({"metadata": {"name": name}, "spec": {"providerID": provider}, "status": {"nodeInfo": {"bootID": boot}}})
    }

    #[test]
    #[expect(clippy::disallowed_methods, reason = "reads which boot of which machine this is")]
    fn each_local_cluster_has_its_command_and_no_other_has_one() {
        let here = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap();
        let here = here.trim();
        let k3s = |name: &str, boot| node(name, &format!("k3s://{name}"), boot);
        let with = |field: &str, text: &str| json!({"status": {"nodeInfo": {"bootID": here, field: text}}});
        let mut microk8s = node("box", "", here);
        microk8s["metadata"]["labels"] = json!({"microk8s.io/cluster": "true"});
        for (nodes, want) in [
            (vec![with("kubeletVersion", "v1.34.3+k0s")], "k0s ctr --namespace=k8s.io images import"),
            (
                vec![with("kubeletVersion", "v1.34.3+rke2r1")],
                "/var/lib/rancher/rke2/bin/ctr --address=/run/k3s/containerd/containerd.sock --namespace=k8s.io images import",
            ),
            (vec![microk8s], "microk8s ctr images import"),
            (vec![with("osImage", "Talos (v1.12.0)")], ""),
            (vec![node("a", "kind://docker/dev/a", here)], "kind load image-archive --name=dev"),
            (vec![node("a", "kind://podman/dev/a", here)], "podman kind load image-archive --name=dev"),
            (vec![k3s("k3d-my-ci-agent-0", here), k3s("k3d-my-ci-server-0", here)], "k3d image import --cluster=my-ci"),
            (vec![json!({"metadata": {"labels": {"minikube.k8s.io/name": "p"}}})], "minikube image load --profile=p"),
            (vec![k3s("box", here)], "k3s ctr --namespace=k8s.io images import"),
            (vec![k3s("box", "another machine")], ""),
            (vec![k3s("box", here), k3s("agent", "another machine")], ""),
            (vec![node("a", "aws:///eu-west-1a/i-1", "")], ""),
            (vec![node("a", "", here)], ""),
        ] {
            let command = Tool::of(&nodes).map(|tool| {
                let provider = tool.environment.map(|(_, value)| format!("{value} ")).unwrap_or_default();
                format!("{provider}{} {}", tool.program, tool.arguments.join(" "))
            });
            assert_eq!(command.unwrap_or_default(), want, "{nodes:?}");
        }
    }
}
