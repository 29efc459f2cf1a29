//! What `cluster init` says when a real kubelet cannot run our pods.

use std::process::Stdio;
use std::sync::Arc;

use anyhow::ensure;
use bko_testkit::{Node, in_time};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::Api;
use kube::api::DeleteParams;
use tokio::process::Command;

use crate::farm::installed;

/// Installs with an image into namespaces of its own, and returns what was said.
async fn refused(node: &Node, prefix: &str, image: &str) -> anyhow::Result<String> {
    installed::nothing(node).await?;
    let names = node.namespaces(prefix);
    let mut init = Command::new(bko_testkit::executable::executable().unwrap());
    // It must not wait for its time limit.
    init.args(["cluster", "init", "--profile=dev", "--timeout=1h", "--image", image]);
    init.arg("--kubeconfig").arg(node.kubeconfig()).stdin(Stdio::null()).kill_on_drop(true);
    for (name, namespace) in [("operator", &names.operator), ("builds", &names.builds), ("system", &names.system)] {
        init.arg(format!("--set=namespaces.{name}={namespace}"));
    }
    let output = in_time("init gives up", init.output()).await??;
    // Without its record no other test takes this installation for its own.
    let maps: Api<ConfigMap> = Api::namespaced(node.client(), &names.operator);
    let has_record = maps.delete("bko-install", &DeleteParams::default()).await.is_ok();
    names.delete(&node.client()).await?;
    let said = String::from_utf8(output.stderr)?;
    ensure!(output.status.code() == Some(4), "{said}");
    let is_told =
        said.contains(&format!("Deployment {}/buildkit-operator-buildd will not become ready", names.operator));
    ensure!(is_told == has_record, "{said}");
    Ok(said)
}

pub(crate) async fn a_missing_image_is_told_with_a_way_to_have_it(node: Arc<Node>) -> anyhow::Result<()> {
    let image = "registry.invalid/bko-install:none";
    let said = refused(&node, "no-image", image).await?;
    ensure!(
        said.contains(&format!("node \"node1\" cannot pull image \"{image}\", so the installation was not changed")),
        "{said}"
    );
    ensure!(said.contains(&format!("hint: the nodes cannot pull image \"{image}\"")), "{said}");
    Ok(())
}

/// An image that has no such program.
pub(crate) async fn a_container_that_cannot_start_is_told(node: Arc<Node>) -> anyhow::Result<()> {
    let archive = node.archive("busybox.tar")?;
    let said = refused(&node, "no-start", archive.reference()).await?;
    ensure!(said.contains("\n  pod \"buildkit-operator-buildd-"), "{said}");
    ensure!(!said.contains("hint: the nodes cannot pull image"), "{said}");
    Ok(())
}
