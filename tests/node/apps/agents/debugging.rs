//! From a broken app to one that answers, with the tools alone.

use anyhow::{Result, ensure};
use bko_testkit::apps::world::{World, all, items, mentions, text, write};
use bko_testkit::eventually;
use serde_json::json;

use super::{Agent, PERSON};
use crate::apps::console::as_admin;

const APP: &str = "shop";
/// A person sets it, and the app prints it.
const SECRET: &str = "canary-payments-7Qw";
/// It lacks `message.txt`.
const BROKEN: &str = "FROM docker.io/library/busybox:1.37\nCOPY web.sh /app/\nUSER 1000\n";
const WEB: &str = r#"echo "starting with the key $PAYMENT_KEY"
[ -f /app/message.txt ] || { echo 'fatal: /app/message.txt is missing' >&2; exit 3; }
trap 'exit 0' TERM
httpd -f -p "$PORT" -h /app &
wait
"#;
const CAUSE: &str = "/app/message.txt is missing";
const MESSAGE: &str = "the shop is open";

pub(super) async fn story(world: &World) -> Result<()> {
    let agent = &world.stage("shop: an app and a token", Agent::hire(world, APP)).await?;
    agent.stage("a person sets a secret", begin(agent)).await?;
    all([
        agent.stage("the tools are listed", list(agent)).await,
        agent.stage("a broken app fails", deploy_broken(agent)).await,
        agent.stage("the cause is found", find_cause(agent)).await,
        agent.stage("the fixed app answers", fix(agent)).await,
        agent.stage("no answer has the secret", keeps_the_secret(agent)).await,
        agent.stage("the audit trail names the token", audit(world)).await,
    ])
}

async fn begin(agent: &Agent<'_>) -> Result<()> {
    agent.configure(json!({"processes": {"web": {"command": ["sh", "/app/web.sh"]}}}))?;
    for (file, content) in [("Dockerfile", BROKEN), ("web.sh", WEB), ("message.txt", MESSAGE)] {
        write(&format!("{APP}/{file}"), content)?;
    }
    agent.person(&format!("bko-install app config set PAYMENT_KEY={SECRET}")).await.map(drop)
}

async fn list(agent: &Agent<'_>) -> Result<()> {
    let listed = agent.client(&["list"]).await?;
    for name in ["deploy", "wait", "explain_failure", "logs", "fetch", "rollback", "rehearse"] {
        let tool = items(&listed["tools"]).iter().find(|tool| tool["name"] == name);
        ensure!(tool.is_some_and(|tool| !text(&tool["description"]).is_empty()), "{name} is not described");
    }
    mentions(&agent.call("list_apps", json!({})).await?["data"].to_string(), &[APP])
}

async fn deploy_broken(agent: &Agent<'_>) -> Result<()> {
    let failed = agent.fails("CrashLoop", "deploy", json!({})).await?;
    ensure!(failed["retry"] == false, "{failed}");
    Ok(())
}

async fn find_cause(agent: &Agent<'_>) -> Result<()> {
    let explained = agent.call("explain_failure", json!({})).await?;
    ensure!(explained["reason"] == "CrashLoop" && explained["untrusted"].is_string(), "{explained}");
    mentions(&explained["data"].to_string(), &[CAUSE])
}

async fn fix(agent: &Agent<'_>) -> Result<()> {
    write(&format!("{APP}/Dockerfile"), BROKEN.replace("web.sh", "web.sh message.txt"))?;
    agent.call("deploy", json!({"note": "Copy the message"})).await?;
    // The certificate and the route may come after the release.
    let page = eventually("the app answers", async || {
        let page = agent.call("fetch", json!({"path": "/message.txt"})).await?;
        ensure!(page["status"] == 200, "{page}");
        Ok(page)
    });
    mentions(&page.await?["data"].to_string(), &[MESSAGE])
}

async fn keeps_the_secret(agent: &Agent<'_>) -> Result<()> {
    mentions(&agent.call("list_config", json!({})).await?["data"].to_string(), &["PAYMENT_KEY"])?;
    for tool in ["status", "releases"] {
        agent.call(tool, json!({})).await?;
    }
    // The live log, and then the store.
    for input in [json!({}), json!({"grep": "starting", "context": 1})] {
        let has_the_line =
            async || mentions(&agent.call("logs", input.clone()).await?["data"].to_string(), &["with the key"]);
        eventually("the log has the line with the secret", has_the_line).await?;
    }
    mentions(&agent.person("bko-install app logs").await?, &[SECRET])?;
    let transcript = agent.transcript.borrow();
    let leak = transcript.lines().find(|line| line.contains(SECRET));
    ensure!(leak.is_none(), "an answer has the secret: {leak:?}");
    Ok(())
}

async fn audit(world: &World) -> Result<()> {
    let entries = as_admin(world, &format!("bko-install audit -a {APP} --action deploy")).await?;
    mentions(&entries, &[&format!("{PERSON}@example.org"), &format!("{APP}-agent")])
}
