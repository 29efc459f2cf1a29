//! Getting the image of our own pods to the nodes, before a run changes the installation.
//!
//! In: an installation, and where its image comes from. Out: events. IO: a registry, the tool of a local cluster,
//! and one pod.

pub mod check;
mod lacking;
mod local;
pub(super) mod trial;

use bko_core::plan::{Plan, Progress, Record, Settings};
use bko_core::profile::PULL_SECRET;
use bko_registry::{Client, Repository};
use serde_json::Value;

use super::{InstallError, Installation};
use crate::cluster::{ApiAnswer, Cluster, Event};
use crate::image::{self, PushError};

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

/// Pushes the executable's image, or loads it into a local cluster.
pub(super) async fn supply(cluster: &Cluster, wanted: &Installation, is_new: bool) -> Result<(), InstallError> {
    let (reference, executables) = (&wanted.settings.image, &wanted.options.executables);
    match &wanted.options.image {
        ImageOrigin::Pushed { client, repository, always } if is_new || *always => {
            tell(cluster, reference, "pushing it");
            let push = async { image::push(&executables.platforms()?, client, repository, None).await };
            let pushed: Result<_, PushError> =
                cluster.within_limits("push the image", push).await.map_err(InstallError::Apply)?;
            pushed.map(drop).map_err(InstallError::Push)
        }
        ImageOrigin::Executable if is_new => {
            let nodes = nodes(cluster).await?;
            let Some(tool) = local::Tool::of(&nodes).filter(|_| !nodes.iter().all(|node| holds(node, reference)))
            else {
                return Ok(());
            };
            tell(cluster, reference, &format!("loading it with {}", tool.program));
            let loaded =
                cluster.within_limits("load the image", tool.load(executables)).await.map_err(InstallError::Apply)?;
            // The nodes may have it from elsewhere, which the trial will show.
            if let Err(error) = loaded {
                cluster.report(Event::Warning { message: format!("the image was not loaded: {error:#}") });
            }
            Ok(())
        }
        _ => Ok(()),
    }
}

fn tell(cluster: &Cluster, image: &str, step: &str) {
    cluster.report(Event::Image { image: image.to_owned(), step: step.to_owned() });
}

/// The nodes that have a container runtime; none if they may not be listed.
async fn nodes(cluster: &Cluster) -> Result<Vec<Value>, InstallError> {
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
