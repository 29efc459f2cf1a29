//! What can be said of our image without a write.

use std::collections::BTreeSet;

use bko_core::plan::Record;
use bko_core::preflight::{Check, Finding};

use super::local::Tool;
use super::{ImageOrigin, holds, nodes, text};
use crate::cluster::{Cluster, record};
use crate::install::{InstallError, Installation};

/// Refuses an image that was named for another executable: it need not know the arguments that this one gives it.
pub fn outdated(wanted: &Installation, installed: Option<&Record>) -> Option<Finding> {
    let is_remembered = matches!(wanted.options.image, ImageOrigin::Remembered);
    let image = &wanted.settings.image;
    // Without a record it is remembered from an export, which does not say who made it.
    let is_other = installed.is_none_or(|last| last.run.settings.executable != wanted.settings.executable);
    let source = if installed.is_some() { "a run of another executable" } else { "an export" };
    (is_remembered && is_other).then(|| {
        Check::IMAGE.fail(
            format!("image \"{image}\" is remembered from {source}, and may not work with this executable"),
            "push this executable's image with `--push-image REPOSITORY`, or pass it with `--image REF`; to \
                 keep the remembered image, pass that explicitly",
        )
    })
}

/// Whether the nodes have the image or will get it. `is_bound` says that our pods choose nodes by architecture.
///
/// # Errors
/// The API server does not answer.
pub async fn on_nodes(cluster: &Cluster, wanted: &Installation, is_bound: bool) -> Result<Vec<Finding>, InstallError> {
    let (nodes, image) = (nodes(cluster).await?, &wanted.settings.image);
    if nodes.is_empty() {
        return Ok(Vec::new());
    }
    let holders = nodes.iter().filter(|node| holds(node, image)).count();
    let is_cloud = nodes.iter().any(|node| !["", "k3s", "rke2"].contains(&provider(text(node, "/spec/providerID"))));
    let push = "`cluster init --push-image REPOSITORY` pushes the image to a registry that the nodes can reach";
    let mut findings = vec![match (&wanted.options.image, Tool::of(&nodes)) {
        (ImageOrigin::Executable, Some(tool)) => on_local_node(cluster, wanted, &tool, holders > 0).await,
        (ImageOrigin::Executable, None) if holders < nodes.len() => {
            let lacking = nodes.len() - holders;
            let message = format!("{image} is not in a registry, and is missing on {lacking} of {} nodes", nodes.len());
            Check::IMAGE.warn(message, format!("pods that need the image cannot start on those nodes: {push}"))
        }
        (ImageOrigin::Executable, None) if is_cloud => Check::IMAGE.warn(
            format!("{image} is not in a registry, so it will be missing on new nodes that the cloud adds"),
            push,
        ),
        _ if holders > 0 => Check::IMAGE.ok(format!("{holders} of {} nodes have {image}", nodes.len())),
        (ImageOrigin::Pushed { .. }, _) => Check::IMAGE.ok(format!("`init` pushes {image}, and lets a node pull it")),
        _ => Check::IMAGE.warn(
            format!("no node lists {image}, so it is not known whether they can pull it"),
            "`cluster init` tests a pull on one node before it changes anything",
        ),
    }];
    let architectures: BTreeSet<&str> = nodes.iter().map(|node| text(node, "/status/nodeInfo/architecture")).collect();
    if !is_bound && architectures.len() > 1 {
        findings.push(Check::IMAGE.warn(
            format!(
                "the platform's pods may be scheduled on {} nodes, whichever architecture {image} is built for",
                Vec::from_iter(architectures).join(" and ")
            ),
            "name the image's architectures, for example with --set 'images.architectures=[amd64]'",
        ));
    }
    Ok(findings)
}

/// Asks the node's containerd, if the tool can. `is_listed` says whether a node's status has the image.
async fn on_local_node(cluster: &Cluster, wanted: &Installation, tool: &Tool, is_listed: bool) -> Finding {
    let (image, program) = (&wanted.settings.image, &tool.program);
    let will_load = Check::IMAGE.ok(format!("`init` loads {image} with {program}"));
    let Some(store) = tool.store() else { return will_load };
    let Ok(listed) = cluster.within_limits("list the node's images", store.list()).await else { return will_load };
    if listed.as_ref().map_or(is_listed, |images| images.contains(image)) {
        return Check::IMAGE.ok(format!("the node has {image}"));
    }
    if let Err(error) = listed {
        let message = format!("the node does not list {image}, and {program} cannot load it: {error:#}");
        return Check::IMAGE.warn(message, "run `bko-install cluster init` as root");
    }
    let installed = record::load(cluster, &wanted.rendered.operator_namespace).await.ok().flatten();
    if super::is_new(&wanted.settings, installed.as_ref()) {
        return will_load;
    }
    let message = format!("the node has lost {image}, so the platform's pods cannot restart");
    Check::IMAGE.warn(message, "`bko-install cluster init` loads the image again")
}

fn provider(id: &str) -> &str {
    id.split_once("://").map_or("", |(provider, _)| provider)
}
