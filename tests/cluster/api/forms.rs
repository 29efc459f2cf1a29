//! The dashboard's forms, sent by a browser without scripts.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::api::actors::{column, mentions};
use bko_testkit::api::console::Console;
use bko_testkit::{Cluster, Test, test};
use serde_json::json;

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![test!(a_form_acts_once_and_a_new_app_needs_a_free_name).variant()]
}

async fn a_form_acts_once_and_a_new_app_needs_a_free_name(cluster: Arc<Cluster>) -> Result<()> {
    let console = &Console::start(&cluster, "forms").await?;
    console.all([
        a_repeat_makes_no_second_token(console).await.context("a repeat"),
        a_taken_name_is_refused(console).await.context("a taken name"),
    ])
}

async fn a_repeat_makes_no_second_token(console: &Console) -> Result<()> {
    let browser = console.visitor("dana").await?;
    let form = browser.open(&format!("{}/ui/tokens/new", console.url)).await?.is(200)?;
    let typed = [("name", "pipeline")];
    let (one, other) = tokio::try_join!(browser.submit(&form, &typed), browser.submit(&form, &typed))?;
    let repeats = [&one, &other].into_iter().filter(|page| page.body.contains("already sent")).count();
    ensure!((one.status, other.status, repeats) == (200, 200, 1), "the statuses or the {repeats} repeats are wrong");
    // Like another replica, a new process knows only what the database has.
    console.process.kill()?;
    console.restart().await?;
    console.migrated().await?;
    mentions(&browser.submit(&form, &typed).await?.is(200)?.body, &["already sent"])?;
    let tokens = console.cookie_of(&browser)?.get("/api/tokens").await?;
    ensure!(column(&tokens, "name") == ["pipeline"], "{tokens}");
    Ok(())
}

async fn a_taken_name_is_refused(console: &Console) -> Result<()> {
    let browser = console.visitor("olga").await?;
    console.grant("olga", "platform-admin", "").await?;
    let (address, name) = (format!("{}/ui/apps/-/new?from=image", console.url), "taken-by-form");
    let form = browser.open(&address).await?.is(200)?;
    for _ in 0..2 {
        let next = browser.submit(&form, &[("name", name)]).await?.is(200)?;
        ensure!(next.url.path() == format!("/ui/apps/{name}/deploy"), "{next}");
    }
    let refused = browser.submit(&browser.open(&address).await?, &[("name", name)]).await?.is(409)?;
    mentions(&refused.body, &["is taken", &format!("value=\"{name}\"")])?;
    let repaired = console.admin.send("POST /api/projects", json!({"name": name})).await?;
    ensure!(repaired["isNew"] == false, "{repaired}");
    Ok(())
}
