//! Getting images to the nodes, above all that of our own pods, before a run changes the installation.
//!
//! In: an installation, and where its image comes from. Out: events. IO: a registry, the tool of a local cluster,
//! and pods that pull.

pub(crate) mod bundled;
pub mod check;
pub(super) mod earlier;
mod lacking;
mod local;
mod pins;
pub(super) mod replacements;
pub(super) mod trial;

use std::time::Duration;

use bko_core::plan::{Plan, Progress, Record, Settings};
use bko_core::profile::PULL_SECRET;
use bko_registry::{Client, Repository};
use serde_json::Value;

pub use self::bundled::BundledImages;
use super::{InstallError, Installation};
use crate::cluster::{ApiAnswer, Cluster, Event};
use crate::image::{self, PushError};

/// How often, and after which pause, pods are asked whether they have found an image that was loaded.
const RECOVERY_ATTEMPTS: u32 = 45;
const RECOVERY_INTERVAL: Duration = Duration::from_secs(2);

/// Where the image of our own pods comes from.
#[derive(Clone, Debug, Default)]
pub enum ImageOrigin {
    /// Somebody names it in this run.
    #[default]
    Named,
    /// Somebody named it in an earlier run.
    Remembered,
    /// It is this executable's, and in no registry.
    Executable,
    /// It is this executable's, and is pushed.
    Pushed {
        /// Talks to the registry.
        client: Client,
        /// Where it goes.
        repository: Repository,
        /// Even if the installation runs it already.
        always: bool,
    },
}

/// Whether no pod is known to have run this image.
pub(super) fn is_new(settings: &Settings, installed: Option<&Record>) -> bool {
    !installed.is_some_and(|last| last.run.state == Progress::Installed && last.run.settings.image == settings.image)
}

/// Whether a plan writes or deletes the installer's pull Secret.
pub(super) fn changes_login(plan: &Plan) -> bool {
    let written = plan.changes().filter(|change| change.action.is_change()).map(|change| &change.id);
    written
        .chain(plan.deletions.iter().map(|deletion| &deletion.id))
        .any(|id| id.kind == "Secret" && id.name == PULL_SECRET)
}

/// The images that must stay on the node: this run's, and the last other one that was installed, for a rollback.
pub(super) fn needed(current: &str, installed: Option<&Record>) -> Vec<String> {
    let mut runs = installed.into_iter().flat_map(|record| &record.history).map(|revision| &revision.run);
    let previous = runs.rfind(|run| run.state == Progress::Installed && run.settings.image != current);
    std::iter::once(current.to_owned()).chain(previous.map(|run| run.settings.image.clone())).collect()
}

/// Copies the images of a bundle, if the run has one. Then pushes the executable's image, or loads it into a local
/// cluster and pins the `needed` images there.
pub(super) async fn supply(
    cluster: &Cluster,
    wanted: &Installation,
    is_new: bool,
    needed: &[String],
) -> Result<(), InstallError> {
    if let Some(bundle) = &wanted.options.bundle {
        bundle.supply(cluster).await?;
    }
    let (reference, executables) = (&wanted.settings.image, &wanted.options.executables);
    match &wanted.options.image {
        ImageOrigin::Pushed { client, repository, always } if is_new || *always => {
            tell(cluster, reference, "pushing it");
            let push = async { image::push(&executables.platforms()?, client, repository, None).await };
            let pushed: Result<_, PushError> =
                cluster.within_limits("push the image", push).await.map_err(InstallError::Apply)?;
            pushed.map(drop).map_err(InstallError::Push)
        }
        ImageOrigin::Executable => {
            let nodes = nodes(cluster).await?;
            let loading = load(cluster, wanted, &nodes, needed);
            cluster.within_limits("load the image", loading).await.map_err(InstallError::Apply)
        }
        _ => Ok(()),
    }
}

/// Loads the image if a node lacks it. A failure is only a warning, since the nodes may have it from elsewhere.
async fn load(cluster: &Cluster, wanted: &Installation, nodes: &[Value], needed: &[String]) {
    let Some(tool) = local::Tool::of(nodes) else { return };
    let (reference, store) = (&wanted.settings.image, tool.store());
    let mut is_present = nodes.iter().all(|node| holds(node, reference));
    // A node's status is late and incomplete, so containerd's own answer wins.
    if let Some(store) = &store
        && let Ok(images) = store.list().await
    {
        is_present = images.contains(reference);
    }
    if !is_present {
        tell(cluster, reference, &format!("loading it with {}", tool.program));
        if let Err(error) = tool.load(&wanted.options.executables).await {
            cluster.report(Event::Warning { message: format!("the image was not loaded: {error:#}") });
            return;
        }
    }
    pin(cluster, &tool, needed).await;
    if !is_present {
        wait_for_failed_pulls(cluster, reference).await;
    }
}

async fn pin(cluster: &Cluster, tool: &local::Tool, images: &[String]) {
    if let Some(store) = tool.store()
        && let Err(error) = store.pin(images).await
    {
        let message = format!("the image was not pinned, so the kubelet may delete it from a full disk: {error:#}");
        cluster.report(Event::Warning { message });
    }
}

/// Pods that lacked the image report a failed pull until their kubelet tries again, which would fail the run at once.
async fn wait_for_failed_pulls(cluster: &Cluster, reference: &str) {
    for _ in 0..RECOVERY_ATTEMPTS {
        let Ok(ApiAnswer::Yes(pods)) = cluster.ask("/api/v1/pods?limit=500").await else { return };
        if !pods["items"].as_array().into_iter().flatten().any(|pod| cannot_pull(pod, reference)) {
            return;
        }
        tokio::time::sleep(RECOVERY_INTERVAL).await;
    }
}

fn cannot_pull(pod: &Value, reference: &str) -> bool {
    let lists = ["initContainerStatuses", "containerStatuses"].map(|list| pod["status"][list].as_array());
    lists.into_iter().flatten().flatten().any(|status| {
        let reason = text(status, "/state/waiting/reason");
        status["image"] == reference && matches!(reason, "ErrImagePull" | "ImagePullBackOff")
    })
}

/// Lets the kubelet collect our older images. The run has succeeded by now, so nothing here fails it.
pub(super) async fn unpin_others(cluster: &Cluster, wanted: &Installation, needed: &[String]) {
    if let Some(bundle) = &wanted.options.bundle {
        bundle.unpin_older(cluster).await;
    }
    if !matches!(wanted.options.image, ImageOrigin::Executable) {
        return;
    }
    let Some(tool) = local::Tool::of(&nodes(cluster).await.unwrap_or_default()) else { return };
    let Some(store) = tool.store() else { return };
    let unpinned = cluster.within_limits("unpin older images", store.unpin_all_but(needed)).await;
    if let Ok(Err(error)) = unpinned {
        cluster.report(Event::Warning { message: format!("older images stay pinned: {error:#}") });
    }
}

fn tell(cluster: &Cluster, image: &str, step: &str) {
    cluster.report(Event::Image { image: image.to_owned(), step: step.to_owned() });
}

/// The nodes that have a container runtime; none if they may not be listed.
pub(crate) async fn nodes(cluster: &Cluster) -> Result<Vec<Value>, InstallError> {
    let answer = cluster.ask("/api/v1/nodes?limit=500").await.map_err(InstallError::Apply)?;
    let ApiAnswer::Yes(list) = answer else { return Ok(Vec::new()) };
    let runs = |node: &&Value| !text(node, "/status/nodeInfo/containerRuntimeVersion").is_empty();
    Ok(list["items"].as_array().into_iter().flatten().filter(runs).cloned().collect())
}

/// Whether a node says that it has the image. It lists its largest images only.
fn holds(node: &Value, reference: &str) -> bool {
    let digest = reference.split_once('@').map(|(_, digest)| digest);
    let images = node["status"]["images"].as_array().into_iter().flatten();
    let mut names = images.flat_map(|image| image["names"].as_array().into_iter().flatten()).filter_map(Value::as_str);
    names.any(|name| name == reference || digest.is_some_and(|digest| name.ends_with(digest)))
}

fn text<'a>(object: &'a Value, pointer: &str) -> &'a str {
    object.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}
