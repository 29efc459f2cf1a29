//! The first app of the guide's server. It has the default sizes, and rows in PostgreSQL.

use anyhow::{Context as _, Result, ensure};
use bko_testkit::eventually;
use serde_json::json;

use super::get;
use crate::apps::previews::patiently;
use bko_testkit::apps::internet::DOMAIN;
use bko_testkit::apps::world::{CLIENTS, World, items, mentions, text, write};

/// Also the name of its folder.
pub(super) const APP: &str = "notes";
pub(super) const LOCAL_BACKUPS: &str = "/var/lib/bko-backups";
/// The rows once the mistake is undone and another is added.
pub(super) const LAST_ROWS: &str = "1000 rows up to 1000, and 1 later";
const FIRST_ROWS: &str = "1000 rows up to 1000, and 0 later";

const ROWS: &str = r#"#!/bin/sh
printf 'Content-Type: text/plain\r\nCache-Control: no-store\r\n\r\n'
psql "$DATABASE_URL" -Atc "SELECT format('%s rows up to %s, and %s later', count(id), max(id), count(*) - count(id))
    FROM notes" 2>&1
"#;

async fn run(world: &World, verb: &str) -> Result<String> {
    world.ends(0, APP, &format!("timeout 10m bko-install app {verb} 2>&1")).await
}

async fn sql(world: &World, database: &str, statement: &str) -> Result<()> {
    run(world, &format!("pg psql {database} -- -c '{statement}'")).await.map(drop)
}

/// Waits until the app answers over HTTPS with this account of its rows.
pub(super) async fn shows(world: &World, rows: &str) -> Result<()> {
    let (client, url) = (world.internet.visitor()?.build()?, format!("https://{APP}.{DOMAIN}/cgi-bin/rows"));
    patiently("the app shows its rows", async || mentions(&get(client.clone(), url.clone()).await?, &[rows])).await
}

pub(super) async fn deploy(world: &World) -> Result<()> {
    let dockerfile =
        format!("FROM {CLIENTS}\nCOPY index.html /site/\nCOPY --chmod=755 rows /site/cgi-bin/\nUSER 1000\n");
    let settings = json!({"name": APP, "bindings": [{"kind": "Postgres", "name": "db"}], "rollout": {"watch": "0s"}});
    let procfile = "web: trap 'exit 0' TERM; httpd -f -p $PORT -h /site & wait\n";
    write(&format!("{APP}/shpyrd.yaml"), settings.to_string())?;
    for (file, content) in [("Dockerfile", &*dockerfile), ("Procfile", procfile), ("rows", ROWS), ("index.html", APP)] {
        write(&format!("{APP}/{file}"), content)?;
    }
    for verb in [&*format!("create {APP}"), "pg create db --version 15", "deploy --working-tree"] {
        run(world, verb).await?;
    }
    sql(world, "db", "CREATE TABLE notes AS SELECT generate_series(1, 1000) AS id").await?;
    shows(world, FIRST_ROWS).await
}

pub(super) async fn back_up(world: &World) -> Result<()> {
    run(world, "pg backup db").await?;
    let name = newest_verified_dump(world).await?;
    let files = world.sh("", &format!("find {LOCAL_BACKUPS}/databases -type f")).await?;
    ensure!(files.contains(&name), "the local folder lacks the dump {name}:\n{files}");
    Ok(())
}

async fn newest_verified_dump(world: &World) -> Result<String> {
    let status = world.object(APP, "postgres/db").await?["status"].take();
    let verified = items(&status["backups"]).iter().filter(|dump| dump["phase"] == "Proved");
    let newest = verified.map(|dump| text(&dump["name"])).max();
    newest.map(str::to_owned).with_context(|| format!("no dump is verified: {status}"))
}

/// The app is on `db2` afterwards.
pub(super) async fn undo_a_mistake(world: &World) -> Result<()> {
    let dump = newest_verified_dump(world).await?;
    sql(world, "db", "DELETE FROM notes WHERE id > 7").await?;
    shows(world, "7 rows up to 7,").await?;
    run(world, &format!("pg restore db --as db2 --switch --backup {dump}")).await?;
    shows(world, FIRST_ROWS).await?;
    sql(world, "db2", "INSERT INTO notes VALUES (NULL)").await?;
    run(world, "pg delete db --delete-data --confirm db").await?;
    eventually("the old database has no pod", async || {
        let pods = world.sh("", "kubectl get pods -A --field-selector status.phase=Running -o name").await?;
        ensure!(!pods.contains("/db-postgres"), "{pods}");
        Ok(())
    })
    .await?;
    shows(world, LAST_ROWS).await
}
