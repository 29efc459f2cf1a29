//! Production gets the very image of staging, and keeps all else.

use anyhow::{Context as _, Result, ensure};
use bko_testkit::eventually;

use super::{MEMBER, OWNER, REPOSITORY, STAGING, STAGING_KEY, Shop};
use crate::apps::registry;
use bko_testkit::apps::world::{World, all, items, mentions, text};

const APP: &str = "production";
const KEY: &str = "canary-production-3Vb";

pub(super) async fn begin(shop: &Shop<'_>) -> Result<()> {
    let script = format!(
        "bko-install app create {APP}; bko-install members set {MEMBER}@example.org developer -a {APP}
        bko-install app config set API_KEY={KEY} -a {APP}"
    );
    shop.sh(OWNER, &script).await?;
    shop.sh(MEMBER, &format!("bko-install app promote --from {STAGING} -a {APP}")).await?;
    shop.sh(MEMBER, &format!("bko-install app redis create cache -a {APP}; bko-install app attach cache -a {APP}"))
        .await?;
    shop.shows(APP, &["version: first", "REDIS_URL="]).await.map(drop)
}

pub(super) async fn story(shop: &Shop<'_>) -> Result<()> {
    let world = shop.world;
    let promoted = world.stage("production gets the same digest", promote(shop)).await?;
    all([
        world.stage("a promotion is rolled back", roll_back(shop)).await,
        world.stage("previews go with staging, and its image stays", outlives_staging(shop, &promoted)).await,
    ])
}

/// That of the live release.
async fn digest(world: &World, app: &str) -> Result<String> {
    let live = world.app(app).await?["status"]["liveRelease"].take();
    let release = world.object(app, &format!("releases/{app}-v{live}")).await?;
    Ok(text(&release["spec"]["image"]["reference"]).split_once('@').context("no digest")?.1.to_owned())
}

/// Returns the digest.
async fn promote(shop: &Shop<'_>) -> Result<String> {
    let world = shop.world;
    let printed = shop.sh(MEMBER, &format!("bko-install app promote --from {STAGING} -a {APP}")).await?;
    mentions(&printed, &["Propose a change", "Improve the change"])?;
    let page = shop.shows(APP, &["version: improved", &format!("API_KEY={KEY}"), "REDIS_URL="]).await?;
    ensure!(!page.contains(&format!("API_KEY={STAGING_KEY}")) && !page.contains("DATABASE_URL="), "{page}");

    let (want, got) = (digest(world, STAGING).await?, digest(world, APP).await?);
    ensure!(got == want, "production has {got}, and staging {want}");
    let pods = world.pods(APP, "web").await?;
    let runs_it = pods.iter().any(|pod| text(&pod["spec"]["containers"][0]["image"]).ends_with(&want));
    ensure!(runs_it, "no instance has the image {want}");
    ensure!(items(&world.object(APP, "builds").await?["items"]).is_empty(), "production has built");
    Ok(want)
}

async fn roll_back(shop: &Shop<'_>) -> Result<()> {
    shop.sh(MEMBER, &format!("bko-install app rollback -a {APP}")).await?;
    shop.shows(APP, &["version: first", &format!("API_KEY={KEY}")]).await.map(drop)
}

async fn outlives_staging(shop: &Shop<'_>, digest: &str) -> Result<()> {
    let world = shop.world;
    let hooks = async || anyhow::Ok(items(&shop.forge.get(&format!("{REPOSITORY}/hooks")).await?).len());
    ensure!(hooks().await? == 1, "staging has not one webhook");
    let script = format!(
        "bko-install app disconnect -a {STAGING}; bko-install app destroy -a {STAGING} --confirm {STAGING} --delete-data"
    );
    shop.sh(OWNER, &script).await?;
    ensure!(hooks().await? == 0, "the webhook is left");
    eventually("no project of staging is left", async || {
        let left = world.sh("", "kubectl get namespaces -o name").await?;
        ensure!(!left.contains(STAGING), "{left}");
        Ok(())
    })
    .await?;
    world.sh("", "bko-install app registry collect").await?;
    let repository = registry::repository(world, APP).await?;
    let status = registry::ask(world, APP, &repository, "GET", &format!("manifests/{digest}")).await?;
    ensure!(status == "200", "the registry answers {status} for the image");
    Ok(())
}
