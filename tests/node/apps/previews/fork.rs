//! A stranger's pull request changes `shpyrd.yaml` and the Dockerfile, and gets nothing of staging.

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

use super::{MEMBER, PREVIEW_KEY, REPOSITORY, STAGING, Shop, dockerfile, preview, settings};
use crate::apps::console::without_kubeconfig;
use crate::apps::policies;
use bko_testkit::apps::forge::STRANGER;
use bko_testkit::apps::internet::DOMAIN;
use bko_testkit::apps::world::{all, items, mentions, text, write};

pub(super) const FOLDER: &str = "fork";
pub(super) const BRANCH: &str = "greedy";
const HOST: &str = "www.example.org";

/// Leaves the request open, with its preview.
pub(super) async fn story(shop: &Shop<'_>) -> Result<()> {
    let world = shop.world;
    let (number, first) = world.stage("fork: nothing is built without an approval", waits(shop)).await?;
    world.stage("fork: its build gets no secret", asks_for_a_secret(shop, number, &first)).await?;
    world.stage("fork: each commit needs its approval", is_approved_anew(shop, number, &first)).await?;
    let app = &preview(number);
    all([
        world.stage("fork: no secret", shop.has_none_of(app, &[PREVIEW_KEY])).await,
        world.stage("fork: no data, no cache and no internet", has_no_data_and_no_cache(shop, app)).await,
        world.stage("fork: no host, and no way around the sign-in", has_no_host(shop, app)).await,
    ])
}

fn greedy_settings() -> Value {
    let mut file = settings();
    file["name"] = json!(STAGING);
    file["domains"] = json!([HOST]);
    file["access"] = json!("public");
    file["allow"] = json!([STAGING]);
    file
}

fn approve(number: u64, commit: &str) -> String {
    format!("bko-install app previews approve {number} --commit {commit} -a {STAGING}")
}

async fn waits(shop: &Shop<'_>) -> Result<(u64, String)> {
    write(&format!("{FOLDER}/version"), "forked")?;
    write(&format!("{FOLDER}/shpyrd.yaml"), greedy_settings().to_string())?;
    // All that a step is given goes into the page.
    let looks = "RUN { env; cat /run/secrets/* || true; } >>build.txt\nUSER 1000";
    write(&format!("{FOLDER}/Dockerfile"), dockerfile(shop.world).replace("USER 1000", looks))?;
    let commit = shop.forge.push(FOLDER, "Ask for everything").await?;
    let number = shop.forge.propose(STRANGER, REPOSITORY, BRANCH).await?;
    let entry = shop.listed(number, &commit, "WaitingForApproval").await?;
    shop.forge.comment(REPOSITORY, number, &["needs approval"]).await?;
    ensure!(entry["fromFork"] == true && !shop.has_project(&preview(number)).await?, "{entry}");
    Ok((number, commit))
}

async fn asks_for_a_secret(shop: &Shop<'_>, number: u64, commit: &str) -> Result<()> {
    shop.sh(MEMBER, &approve(number, commit)).await?;
    shop.forge.comment(REPOSITORY, number, &[&commit[..7], "failed to deploy"]).await?;
    shop.world.has_failed(&preview(number), "SecretMissing").await
}

async fn is_approved_anew(shop: &Shop<'_>, number: u64, first: &str) -> Result<()> {
    let (mut file, app) = (greedy_settings(), preview(number));
    file["build"] = json!({});
    write(&format!("{FOLDER}/shpyrd.yaml"), file.to_string())?;
    let commit = shop.forge.push(FOLDER, "Do without the secret").await?;
    shop.listed(number, &commit, "WaitingForApproval").await?;
    let stale = without_kubeconfig(MEMBER, &format!("! {}", approve(number, first)));
    mentions(&shop.world.sh("", &stale).await?, &[&commit[..7]])?;
    let builds = shop.world.object(&app, "builds").await?;
    ensure!(!builds.to_string().contains(&commit), "the commit is built without an approval: {builds}");
    shop.sh(MEMBER, &approve(number, &commit)).await?;
    shop.shows(&app, &["version: forked"]).await.map(drop)
}

async fn has_no_data_and_no_cache(shop: &Shop<'_>, app: &str) -> Result<()> {
    let world = shop.world;
    shop.shows(app, &["rows: []", "cached: []", "secret: []", super::packages::BLOCKED]).await?;
    shop.has_builder("forkp").await?;
    let path = format!("/api/v1/namespaces/app-{STAGING}/pods?labelSelector=shpyrd.io/postgres%3Ddb");
    let database = world.get(&path).await?["items"][0].take();
    for (from, want) in [(STAGING, true), (app, false)] {
        let web = world.pods(from, "web").await?.pop().context("no instance")?;
        ensure!(policies::connects(world, &web, &database, 5432).await? == want, "{from} to the database: want {want}");
    }
    Ok(())
}

async fn has_no_host(shop: &Shop<'_>, app: &str) -> Result<()> {
    shop.anybody_gets(app, 401).await?;
    let routes =
        shop.world.get(&format!("/apis/networking.k8s.io/v1/ingresses?labelSelector=shpyrd.io/app%3D{app}")).await?;
    let rules = items(&routes["items"]).iter().flat_map(|route| items(&route["spec"]["rules"]));
    let hosts: Vec<_> = rules.map(|rule| text(&rule["host"])).collect();
    ensure!(hosts == [format!("{app}.{DOMAIN}")], "it has the hosts {hosts:?}");
    let spec = shop.world.app(app).await?["spec"].take();
    ensure!(items(&spec["allow"]).is_empty() && !spec.to_string().contains(HOST), "{spec}");
    shop.shows(STAGING, &["version: first"]).await.map(drop)
}
