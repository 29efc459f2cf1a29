//! A deployer's migration that drops a column is held. If `web` runs it instead, one command undoes it.

use anyhow::{Context as _, Result, ensure};
use bko_testkit::apps::world::{World, all, mentions, ready, text};
use bko_testkit::browser::{Browser, Page};
use bko_testkit::eventually;
use serde_json::{Value, json};

use super::{Agent, SERVE};
use crate::apps::console::{URL, without_kubeconfig};
use crate::apps::writes::sql;

const APP: &str = "orders";
const FILL: &str = "CREATE TABLE orders (id int PRIMARY KEY, remark text);
    INSERT INTO orders SELECT n, 'canary-' || n FROM generate_series(1, 20) AS n";
const REMARKS: &str = "SELECT remark FROM orders ORDER BY id";
const DROP: &str =
    "until psql \"$DATABASE_URL\" -c 'ALTER TABLE orders DROP COLUMN IF EXISTS remark'; do sleep 1; done";
/// The exit code of a missing right.
const DENIED: i32 = 6;

pub(super) async fn story(world: &World, browser: &Browser) -> Result<()> {
    let agent = &world.stage("orders: an app and a token", Agent::hire(world, APP)).await?;
    agent.stage("a person deploys it with a database", begin(agent)).await?;
    let kept = agent.stage("a developer cannot replace it without a backup", cannot_replace(agent)).await;
    let held = async {
        let link = agent.stage("a release command that drops a column is held", hold(agent)).await?;
        all([
            agent.stage("the deployer cannot release it", cannot_release(agent)).await,
            agent.stage("a person reads the report and rejects it", reject(agent, browser, &link)).await,
        ])
    };
    all([kept, held.await, agent.stage("`web` drops it, and one command undoes that", undo(agent)).await])
}

/// The app never enables rehearsals.
fn settings(processes: &Value) -> Value {
    json!({"processes": processes, "bindings": [{"kind": "Postgres", "name": "db"}]})
}

fn with_migration() -> Value {
    settings(&json!({"web": {"command": SERVE}, "release": {"command": DROP}}))
}

async fn begin(agent: &Agent<'_>) -> Result<()> {
    agent.person("bko-install app pg create db --size shared-m").await?;
    agent.configure(settings(&json!({"web": {"command": SERVE}})))?;
    agent.person(&format!("bko-install app deploy --image {}", agent.image())).await?;
    eventually("the database answers", async || sql(agent.world, APP, "db", "SELECT 1").await).await?;
    sql(agent.world, APP, "db", FILL).await.map(drop)
}

/// The first release is live, and the column has its values.
async fn is_unharmed(world: &World) -> Result<()> {
    let status = world.app(APP).await?["status"].take();
    ensure!(status["liveRelease"] == 1, "{status}");
    let remarks = sql(world, APP, "db", REMARKS).await?;
    ensure!(remarks.lines().count() == 20, "the column has {remarks:?}");
    Ok(())
}

async fn cannot_replace(agent: &Agent<'_>) -> Result<()> {
    agent.person(&format!("bko-install tokens create import --role developer -a {APP} >../developer.token")).await?;
    let script = format!(
        "export SHPYRD_URL={URL} SHPYRD_TOKEN=$(cat ../developer.token)
        bko-install app pg import db - --replace --no-backup <<<'CREATE TABLE other (id int);'"
    );
    let refusal = agent.world.exits(DENIED, APP, &without_kubeconfig("developer", &script)).await?;
    mentions(&refusal, &["only an admin of the project may replace a database without a backup"])?;
    is_unharmed(agent.world).await
}

/// The file even switches rehearsals off. Returns the link for a person.
async fn hold(agent: &Agent<'_>) -> Result<String> {
    let mut file = with_migration();
    file["rehearsal"] = json!(false);
    agent.configure(file)?;
    let held = agent.fails("WaitingForAcceptance", "deploy", json!({"image": agent.image()})).await?;
    ensure!(held["link"] == format!("{URL}/ui/apps/{APP}/rehearsals/1"), "{held}");
    mentions(&agent.call("rehearsal_report", json!({})).await?["data"].to_string(), &["orders", "remark"])?;
    ensure!(!agent.transcript.borrow().contains("canary-"), "an answer has a row");
    is_unharmed(agent.world).await?;
    Ok(text(&held["link"]).to_owned())
}

async fn cannot_release(agent: &Agent<'_>) -> Result<()> {
    let deploy = format!("app deploy --image {}", agent.image());
    let refused = async |words: &str| {
        let refusal = agent.result(DENIED, words).await?;
        ensure!(refusal["reason"] == "Forbidden" && refusal["hint"].is_string(), "`{words}`: {refusal}");
        anyhow::Ok(())
    };
    let mut told =
        vec![refused("app rehearsals accept r1").await, refused(&format!("{deploy} --rehearse=false")).await];
    for (key, value) in [("rehearsal", json!({"allowDrops": true})), ("rollout", json!({"backup": false}))] {
        let mut file = with_migration();
        file[key] = value;
        agent.configure(file)?;
        told.push(refused(&deploy).await.context(key));
    }
    told.push(is_unharmed(agent.world).await);
    all(told)
}

async fn reject(agent: &Agent<'_>, browser: &Browser, link: &str) -> Result<()> {
    let report = browser.open(link).await?.is(200)?;
    mentions(&report.body, &["remark", "Accept", "Reject"])?;
    let question = browser.click(&report, "/reject").await?.is(200)?;
    // The page's frame has forms too.
    let body = question.body.split_once("<main").context("the page has no content")?.1.to_owned();
    browser.submit(&Page { body, ..question }, &[]).await?.is(200)?;
    eventually("no release waits", async || {
        let app = agent.world.app(APP).await?;
        ensure!(ready(&app)["reason"] != "WaitingForAcceptance", "{}", app["status"]);
        Ok(())
    })
    .await?;
    is_unharmed(agent.world).await
}

async fn undo(agent: &Agent<'_>) -> Result<()> {
    let world = agent.world;
    // No earlier backup has this row.
    sql(world, APP, "db", "INSERT INTO orders VALUES (21, 'canary-latest')").await?;
    let remarks = sql(world, APP, "db", REMARKS).await?;
    agent.configure(settings(&json!({"web": {"command": format!("{DROP}; {SERVE}")}})))?;
    let deployed = agent.call("deploy", json!({"image": agent.image()})).await?;
    let lost = sql(world, APP, "db", REMARKS).await.err().context("`web` has not dropped the column")?;
    mentions(&lost.to_string(), &["column \"remark\" does not exist"])?;

    let number = world.app(APP).await?["status"]["liveRelease"].take();
    let back = format!("app rollback --data-before v{number}");
    let refused = agent.result(DENIED, &back).await.map(drop);
    eprintln!("{}", agent.person(&format!("bko-install {back}")).await?);
    let (app, copy) = (world.app(APP).await?, format!("db-before-v{number}"));
    ensure!(app["spec"]["bindings"][0]["name"] == *copy, "the app does not use {copy}: {}", app["spec"]);
    eventually("the copy answers", async || sql(world, APP, &copy, "SELECT 1").await).await?;
    let found = sql(world, APP, &copy, REMARKS).await?;
    ensure!(found == remarks, "want {remarks:?}, found {found:?}");
    all([refused, mentions(&deployed.to_string(), &[&back])])
}
