//! The ways into the dashboard of `up`.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::browser::Browser;
use bko_testkit::host::{Farm, Who, printed};
use bko_testkit::https;
use serde_json::Value;

use crate::farm::Machine;

fn browser() -> Result<Browser> {
    Ok(Browser::new(https::client("", ([127, 0, 0, 1], 0).into())?.pool_max_idle_per_host(0).build()?))
}

pub(crate) async fn a_link_opens_the_page_that_a_failed_build_has_named(machine: Arc<Machine>) -> Result<()> {
    let farm = &mut Farm::up(&machine.tools, Who::Root, &[]).await?;
    farm.until("the greeting names the way in", |farm| Ok(farm.said().contains("`bko-install dashboard"))).await?;
    let context = farm.state.with_extension("context");
    std::fs::create_dir_all(&context)?;
    std::fs::write(context.join("Dockerfile"), "FROM scratch\nCOPY missing /\n")?;
    let (result, context) = (context.join("result.json").display().to_string(), context.display().to_string());
    let words = ["--repo", "github.com/acme/shop", "--builder", "buildctl", "--result-file", &result, &context];
    let said = String::from_utf8(farm.run("build", &words)?.stderr)?;
    let result: Value = serde_json::from_slice(&std::fs::read(&result)?)?;
    let page = result["dashboardUrls"][0].as_str().with_context(|| format!("{result}\n{said}"))?;
    let at = |text: &str| said.find(text).with_context(|| format!("expected {text:?} in:\n{said}"));
    ensure!(at(&format!("watch this build at {page}\n"))? < at("missing")?, "{said}");
    ensure!(said.ends_with(&format!("see what went wrong at {page}\n")), "{said}");
    let quiet = farm.run("build", &[&["--quiet"], &words[..]].concat())?;
    ensure!(!String::from_utf8(quiet.stderr)?.contains("/ui/builds/"));

    let (owner, stranger) = (browser()?, browser()?);
    let asked = owner.open(page).await?.is(200)?;
    ensure!(asked.url.path() == "/auth/signin" && asked.body.contains("bko-install dashboard --state-dir"), "{asked}");
    let link: Value = serde_json::from_str(&printed(farm.run("dashboard", &["--output=json"])?)?)?;
    let link = link["url"].as_str().context("no link")?;
    let seen = stranger.open(link).await?.is(200)?;
    let entered = owner.submit(&owner.open(link).await?, &[]).await?;
    ensure!(entered.url.as_str() == page, "{entered}");
    stranger.submit(&seen, &[]).await?.is(401)?;
    ensure!(!farm.said().contains(link.rsplit('=').next().unwrap_or_default()), "the log has the link");
    farm.stop().await?;

    let refused = farm.run("up", &["--dashboard-addr=:0"])?;
    ensure!(refused.status.code() == Some(2) && String::from_utf8(refused.stderr)?.contains("ssh -L"));
    Ok(())
}
