//! A member's pull request is opened, pushed to, and merged.

use anyhow::{Result, ensure};
use bko_testkit::eventually;
use bko_testkit::gitea::USER;
use reqwest::Method;

use super::{MEMBER, OWNER, PREVIEW_KEY, REPOSITORY, STAGING, STAGING_ROW, Shop, links_to_its_build, preview, url};
use crate::apps::console::URL;
use bko_testkit::apps::world::{all, items, mentions, text, write};

pub(super) const FOLDER: &str = "proposal";
/// Git allows all of it in a name.
pub(super) const BRANCH: &str = r#"a$(echo${IFS}ran)`id`;"'|&<b>bold</b>{{7}}@all"#;
const ROW: &str = "of the preview";

/// Returns the number of the request, which is still open.
pub(super) async fn story(shop: &Shop<'_>) -> Result<u64> {
    let world = shop.world;
    let number = world.stage("a request gets a preview", is_opened(shop)).await?;
    all([
        world.stage("a push changes the preview", is_pushed_to(shop, number)).await,
        world.stage("the preview has nothing of staging", shop.has_none_of(&preview(number), &[])).await,
        world.stage("the branch's name stays text", stays_text(shop, number)).await,
    ])?;
    Ok(number)
}

async fn is_opened(shop: &Shop<'_>) -> Result<u64> {
    write(&format!("{FOLDER}/version"), "proposed")?;
    let commit = shop.forge.push(FOLDER, "Propose a change").await?;
    let number = shop.forge.propose(USER, REPOSITORY, BRANCH).await?;
    let app = preview(number);
    shop.shows(&app, &["version: proposed", "rows: []", &format!("API_KEY={PREVIEW_KEY}")]).await?;
    let release = shop.world.object(&app, &format!("releases/{app}-v1")).await?;
    mentions(text(&release["metadata"]["annotations"]["shpyrd.io/commit"]), &["\"subject\":\"Propose a change\""])?;
    mentions(&release.to_string(), &[&format!("\"SHPYRD_APP_HOST\":\"{app}.")])?;
    mentions(&shop.ask(Method::GET, &app, "").await?, &[super::packages::DOWNLOADED])?;
    shop.has_builder(&format!("fork{number}-p")).await?;
    shop.anybody_gets(&app, 401).await?;
    shop.ask(Method::POST, &app, ROW).await?;
    shop.forge.comment(REPOSITORY, number, &[&url(&app), &commit[..7], "is ready"]).await?;
    shop.forge.status(REPOSITORY, &commit, &format!("bko/{STAGING}/preview"), "success").await?;
    Ok(number)
}

async fn is_pushed_to(shop: &Shop<'_>, number: u64) -> Result<()> {
    let before = shop.forge.comment(REPOSITORY, number, &[]).await?;
    write(&format!("{FOLDER}/version"), "improved")?;
    let commit = shop.forge.push(FOLDER, "Improve the change").await?;
    shop.shows(&preview(number), &["version: improved", &format!("rows: [{ROW}]")]).await?;
    let after = shop.forge.comment(REPOSITORY, number, &[&commit[..7], "is ready"]).await?;
    ensure!(after["id"] == before["id"], "the comment is another one");
    shop.shows(STAGING, &["version: first"]).await.map(drop)
}

async fn stays_text(shop: &Shop<'_>, number: u64) -> Result<()> {
    let commit = shop.world.sh(FOLDER, "git rev-parse HEAD").await?;
    let entry = shop.listed(number, commit.trim(), "Active").await?;
    ensure!(entry["branch"] == BRANCH && entry["title"] == BRANCH, "{entry}");
    mentions(&shop.sh(MEMBER, &format!("bko-install app previews -a {STAGING}")).await?, &["a$(echo${IFS}ran)`id`"])?;
    let page = shop.browser.open(&format!("{URL}/ui/apps/{STAGING}/pipeline")).await?.is(200)?.body;
    ensure!(page.contains("&lt;b&gt;bold") && page.contains("{{7}}") && !page.contains("<b>bold"), "{page}");
    let comment = shop.forge.comment(REPOSITORY, number, &[]).await?;
    let body = text(&comment["body"]);
    ensure!(!body.contains("<b>") && !body.contains("@all"), "{body}");
    Ok(())
}

pub(super) async fn is_merged(shop: &Shop<'_>, number: u64) -> Result<()> {
    let (world, app) = (shop.world, preview(number));
    let asleep = world.stage("an idle preview sleeps, and wakes", sleeps(shop, &app)).await;
    let disks = async || {
        let volumes = world.get("/api/v1/persistentvolumes").await?;
        let is_its = |volume: &&serde_json::Value| volume["spec"]["claimRef"]["namespace"] == format!("app-{app}");
        anyhow::Ok(items(&volumes["items"]).iter().filter(is_its).count())
    };
    ensure!(disks().await? == 1, "the preview's database has no disk of its own");

    let commit = shop.forge.merge(REPOSITORY, number).await?;
    let deployed = world.stage("staging deploys, with a cache that no preview has written to", async {
        shop.shows(STAGING, &["version: improved", &format!("rows: [{STAGING_ROW}]")]).await?;
        mentions(&shop.ask(Method::GET, STAGING, "").await?, &["cached: [first]"])?;
        links_to_its_build(shop, &commit, 2).await
    });
    let gone = world.stage("the preview goes with its data", async {
        eventually("its project and its disk are gone", async || {
            ensure!(!shop.has_project(&app).await? && disks().await? == 0, "they are there");
            Ok(())
        })
        .await?;
        shop.forge.comment(REPOSITORY, number, &["was removed"]).await.map(drop)
    });
    let (deployed, gone) = tokio::join!(deployed, gone);
    all([asleep, deployed, gone])
}

async fn sleeps(shop: &Shop<'_>, app: &str) -> Result<()> {
    shop.sh(OWNER, &format!("bko-install app previews on --sleep-after 10s -a {STAGING}")).await?;
    eventually("web has no instance", async || {
        ensure!(shop.world.pods(app, "web").await?.is_empty(), "it has one");
        Ok(())
    })
    .await?;
    mentions(&shop.ask(Method::GET, app, "").await?, &[&format!("rows: [{ROW}]")])
}
