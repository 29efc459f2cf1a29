//! A job of CI submits a deploy, follows it later, and reads the lines around an error.

use anyhow::{Result, ensure};
use bko_testkit::apps::world::{World, all, mentions, text};
use bko_testkit::eventually;
use serde_json::{Value, json};

use super::{Agent, SERVE};

const CRASH: &str = "printf '%s\\n' far-before near-before 'panic: no cart' near-after far-after; exit 3";

pub(super) async fn story(world: &World) -> Result<()> {
    let agent = &world.stage("cart: an app and a token", Agent::hire(world, "cart")).await?;
    all([
        agent.stage("`app wait` follows a good deploy and a bad one", follow(agent)).await,
        agent.stage("a search shows the lines around a match", search(agent)).await,
    ])
}

/// Returns the handle of the request.
async fn submit(agent: &Agent<'_>, command: &str) -> Result<String> {
    agent.configure(json!({"processes": {"web": {"command": command}}}))?;
    let submitted = agent.result(0, &format!("app deploy --image {} --no-wait", agent.image())).await?;
    ensure!(submitted["handle"].is_string(), "{submitted}");
    Ok(text(&submitted["handle"]).to_owned())
}

async fn wait(agent: &Agent<'_>, code: i32, handle: &str) -> Result<Value> {
    agent.result(code, &format!("app wait '{handle}'")).await
}

async fn follow(agent: &Agent<'_>) -> Result<()> {
    let good = submit(agent, SERVE).await?;
    wait(agent, 0, &good).await?;
    let status = agent.world.app(agent.app).await?["status"].take();
    ensure!(status["liveRelease"] == 1, "`app wait` has ended early: {status}");

    // The release before it keeps running, which must not count as success.
    let bad = submit(agent, CRASH).await?;
    let failed = wait(agent, 1, &bad).await?;
    ensure!(failed["reason"] == "CrashLoop" && failed["exitCode"] == 1, "{failed}");
    wait(agent, 0, &good).await.map(drop)
}

async fn search(agent: &Agent<'_>) -> Result<()> {
    let found = eventually("the store has the crash", async || {
        let found = agent.verb(0, "app logs --process web --grep 'panic: no cart' -C 1").await?;
        mentions(&found, &["near-before", "panic: no cart", "near-after"]).map(|()| found)
    });
    let found = found.await?;
    ensure!(!found.contains("far-"), "it shows too many lines:\n{found}");
    Ok(())
}
