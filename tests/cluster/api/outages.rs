//! The database is away, or the console is killed.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use bko_testkit::played_logs::FIRST;
use bko_testkit::postgres::Postgres;
use bko_testkit::{Cluster, Test, eventually, in_time, test};
use serde_json::{Value, json};

use crate::api::upload::Archive;
use bko_testkit::api::actors::{column, mentions};
use bko_testkit::api::client::{Answer, Lines};
use bko_testkit::api::console::{Console, Setup, database};
use bko_testkit::apps::project::{Project, text};

const AWAY: (u16, &str) = (503, "DatabaseUnavailable");

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test!(without_the_database_a_rollout_finishes_and_the_audit_catches_up).variant(),
        test!(two_replicas_start_at_once_on_an_empty_database).variant(),
        test!(a_migration_that_is_killed_is_named_and_run_again).variant(),
        test!(a_killed_console_leaves_no_half_upload_and_no_stream_that_seems_whole).variant(),
    ]
}

async fn without_the_database_a_rollout_finishes_and_the_audit_catches_up(cluster: Arc<Cluster>) -> Result<()> {
    let (mut setup, postgres) = tokio::try_join!(Setup::new(&cluster, "away"), Postgres::start())?;
    setup.database = Some(database(&postgres, "away").await?);
    let console = &setup.start().await?;
    let ((project, _), person) = tokio::try_join!(console.project(&cluster, "away"), console.person("ana"))?;
    postgres.kill()?;
    let refused = async {
        console.turns(&person, "/api/me", 200, 503).await?;
        mentions(&person.refused("GET /api/me", Value::Null, AWAY).await?, &["control-plane database"])?;
        console.admin.refused("GET /api/teams", Value::Null, AWAY).await?;
        // Its grants could not be removed.
        console.admin.refused("DELETE /api/projects/away", Value::Null, AWAY).await?;
        console.ready().await
    };
    let rolled = async {
        console.admin.change(&project, "PUT secrets", json!({"set": {"A": "canary-while-away"}})).await?;
        project.live(2).await.map(drop)
    };
    let returned = async {
        postgres.start_again().await?;
        console.turns(&person, "/api/me", 503, 200).await?;
        eventually("the change is in the trail", async || {
            let trail = console.admin.get("/api/audit?action=changeConfigVars").await?;
            ensure!(column(&trail, "outcome") == ["ok"], "{trail}");
            Ok(())
        })
        .await?;
        is_whole(console).await.map(drop)
    };
    console.all([
        refused.await.context("the refusals"),
        rolled.await.context("the rollout"),
        returned.await.context("the return"),
    ])
}

/// The length of the audit trail, if its chain is whole.
async fn is_whole(console: &Console) -> Result<u64> {
    let check = console.admin.get("/api/audit/verify").await?;
    check["entries"].as_u64().filter(|_| check["brokenAt"].is_null()).with_context(|| check.to_string())
}

async fn two_replicas_start_at_once_on_an_empty_database(cluster: Arc<Cluster>) -> Result<()> {
    let (first, mut second) = (Setup::with_database(&cluster, "twin").await?, Setup::new(&cluster, "twin-2").await?);
    second.database.clone_from(&first.database);
    let (one, other) = tokio::try_join!(first.start(), second.start())?;
    one.explained(other.explained(they_are_one_console(&one, &other).await))
}

async fn they_are_one_console(one: &Console, other: &Console) -> Result<()> {
    let workspaces = tokio::try_join!(one.admin.get("/api/workspace"), other.admin.get("/api/workspace"))?;
    ensure!(workspaces.0 == workspaces.1, "{workspaces:?}");
    let add =
        |number: usize| [one, other][number % 2].admin.send("POST /api/teams", json!({"name": format!("t{number}")}));
    futures::future::try_join_all((0..20).map(add)).await?;
    // The trail also has the projects that other tests open in this cluster.
    eventually("both have written one trail", async || {
        let trail = one.admin.get("/api/audit?action=addTeam&limit=100").await?;
        ensure!(column(&trail, "outcome") == ["ok"; 20], "{trail}");
        ensure!(is_whole(one).await? >= 20, "the check of the chain has left entries out");
        Ok(())
    })
    .await?;
    // What is granted or taken at one holds at the other.
    let person = one.person("ana").await?.at(&other.url);
    let grant = one.grant("ana", "platform-viewer", "").await?;
    other.turns(&person, "/api/teams", 403, 200).await?;
    one.admin.send(&format!("DELETE {grant}"), Value::Null).await?;
    other.turns(&person, "/api/teams", 200, 403).await
}

async fn a_migration_that_is_killed_is_named_and_run_again(cluster: Arc<Cluster>) -> Result<()> {
    let setup = Setup::with_database(&cluster, "halfway").await?;
    let (holder, connection) =
        tokio_postgres::connect(setup.database.as_deref().unwrap(), tokio_postgres::NoTls).await?;
    tokio::spawn(connection);
    // The migration makes this table last, and waits to see whether this transaction does.
    holder.batch_execute("CREATE SCHEMA bko_console").await?;
    holder.batch_execute("BEGIN; CREATE TABLE bko_console.audit_head ()").await?;
    let (console, postgres) = (&setup.spawn()?, &setup.installation.postgres);
    let story = async {
        console.ready().await?;
        let waits = "SELECT count(*) FROM pg_stat_activity WHERE datname = 'halfway' AND wait_event = 'transactionid'";
        let is_held =
            async || (postgres.sql("postgres", waits).await? != "0").then_some(()).context("it does not wait");
        eventually("the migration is under way", is_held).await?;
        console.process.kill()?;
        console.restart().await?;
        let is_named = async || {
            let error = console.admin.refused("GET /api/teams", Value::Null, AWAY).await;
            error.as_ref().map_or(Ok(()), |error| mentions(error, &["migration 1 (people)"])).map(|()| error)
        };
        eventually("the answer names the migration", is_named).await??;
        let people = postgres.sql("halfway", "SELECT to_regclass('bko_console.people')").await?;
        ensure!(people.is_empty(), "half of the migration is there");
        holder.batch_execute("ROLLBACK").await?;
        console.migrated().await?;
        console.person("ana").await?.get("/api/me").await.map(drop)
    };
    console.explained(story.await)
}

async fn a_killed_console_leaves_no_half_upload_and_no_stream_that_seems_whole(cluster: Arc<Cluster>) -> Result<()> {
    let console = &Console::start(&cluster, "killed").await?;
    let (project, _) = console.project(&cluster, "killed").await?;
    let archive = Archive::new(&project, b'k');
    let (mut lines, upload) =
        console.explained(tokio::try_join!(follow(console, &project), archive.begin(&console.admin)))?;
    console.process.kill()?;
    let cut = async {
        loop {
            match lines.next().await {
                Ok(Some(_)) => {}
                Ok(None) => bail!("the stream has ended as if it were whole"),
                Err(error) if error.is::<reqwest::Error>() => return Ok(()),
                Err(error) => return Err(error),
            }
        }
    };
    let cut = cut.await;
    console.restart().await?;
    let sent_again = async {
        ensure!(in_time("the upload fails", upload).await??.is_err(), "the upload was answered");
        archive.is_gone().await?;
        let is_stored = async || Ok::<_, anyhow::Error>(console.admin.get(&archive.path).await?["stored"] == true);
        ensure!(!is_stored().await?, "half an archive is stored");
        Answer::to(archive.whole(&console.admin)).await?.json()?;
        ensure!(is_stored().await?, "the whole archive is not stored");
        Ok(())
    };
    console.all([cut, sent_again.await, follow(console, &project).await.map(drop)])
}

/// Returns once the stream has had the instance's first line, and one that was printed later.
async fn follow(console: &Console, project: &Project) -> Result<Lines> {
    let mut lines = console.admin.follow(&format!("/api/projects/{}/logs?follow=true", project.name)).await?;
    let first = lines.next().await?.context("the stream is empty")?;
    ensure!(first["i"] == "web.1" && first["m"] == FIRST && text(&first["p"]).contains("-web-"), "{first}");
    text(&first["t"]).parse::<jiff::Timestamp>()?;
    // The console may not yet have come from the earlier lines to the later ones.
    let print = async {
        loop {
            console.installation.logs.print(&project.namespace, "later");
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    let next = tokio::select! {
        next = lines.next() => next?,
        () = print => None,
    };
    ensure!(next.as_ref().is_some_and(|next| next["m"] == "later"), "{next:?}");
    Ok(lines)
}
