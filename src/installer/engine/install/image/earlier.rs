//! Checks the image of an earlier revision before a rollback, because this executable cannot make that image again.

use super::local::Tool;
use super::{ImageOrigin, nodes, pin, trial};
use crate::cluster::Cluster;
use crate::image::DEFAULT_REPOSITORY;
use crate::install::{InstallError, Installation, PreparedRun};

/// Fails if the nodes cannot start the revision's image. Otherwise pins it, if it was imported on this machine.
pub(in crate::install) async fn require(
    cluster: &Cluster,
    earlier: &Installation,
    prepared: &PreparedRun,
) -> Result<(), InstallError> {
    let image = &earlier.settings.image;
    if prepared.installed.as_ref().is_some_and(|record| record.run.settings.image == *image) {
        return Ok(());
    }
    let mut tried = earlier.clone();
    tried.rendered.objects.clone_from(&prepared.desired.objects);
    // As with an imported image, the nodes' own copies are enough. A registry that is down must not block a rollback.
    tried.options.image = ImageOrigin::Executable;
    trial::run(cluster, &tried).await?;

    if image.starts_with(DEFAULT_REPOSITORY)
        && let Some(tool) = Tool::of(&nodes(cluster).await?)
    {
        let pinning = pin(cluster, &tool, std::slice::from_ref(image));
        cluster.within_limits("pin the image", pinning).await.map_err(InstallError::Apply)?;
    }
    Ok(())
}
