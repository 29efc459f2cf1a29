//! The owner of a server without internet access upgrades from a bundle, with the release's files beside it.

use anyhow::Result;
use bko_testkit::apps::internet::DOMAIN;
use bko_testkit::apps::world::mentions;

use super::Scene;
use super::observe::{self, Inbox, with_traffic};
use super::timer::{self, SKIP_VERIFY};

/// The files with the values of the installation.
const VALUES: &str = "--values values.yaml --values backup.yaml --values images.yaml --values story.yaml";

/// The bundle has only the platform's image, since the node has the others.
pub(super) async fn is_loaded_and_installed(scene: &Scene<'_>) -> Result<()> {
    let (world, folder) = (scene.world, scene.releases.folder());
    let (version, bundle) = (scene.releases.publish(world, &[]).await?, folder.join("platform.tar"));
    let create = format!(
        "mkdir -p next; tar -xf {folder:?}/bko-install-{version}-*.tar.gz -C next --strip-components 1
        next/bko-install bundle create {bundle:?} --profile server {VALUES} --set apps.routing.domain={DOMAIN} \
            --skip-image '*'
        rm -r next"
    );
    world.stage("bundle create", world.ends(0, "", &create)).await?;

    let (flags, inbox) = (format!("--bundle {bundle:?} {SKIP_VERIFY}"), Inbox::open(scene.hook)?);
    let upgrade = async {
        timer::run_by_hand(world, &flags).await?.has_ended(0, "upgraded", &version)?;
        observe::runs_only(world, &version).await
    };
    with_traffic(world, upgrade).await?;
    let image = world.sh("", &format!("k3s ctr images list | grep bko-install:{version}-")).await?;
    mentions(&image, &["bko-bundle-generation=current"])?;
    inbox.has_only(observe::is_result_of_upgrade, &format!("The platform was upgraded to {version}"), &[]).await
}
