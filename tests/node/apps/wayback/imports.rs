//! An import gives the answers of its source, keeps what it replaces, and ends when it fails.

use anyhow::{Context as _, Result, ensure};
use bko_testkit::eventually;
use bko_testkit::s3::{Mode, S3};
use serde_json::Value;

use super::{SMALL, exits, sql};
use bko_testkit::apps::world::{World, all, condition, items, mentions, text, write};

const APP: &str = "imports";
const DUMP: &str = "kubectl -n app-imports exec db-postgres-0 -- pg_dump";
/// What `same/queries.sql` gives in the database of `same/schema.sql`, as far as settings decide it.
const ANSWERS: [&str; 4] =
    ["1\nother@example.org Someone", "public, ext\n", "2026-07-01 00:30:00+02\n", "\n2026-02-01\n"];
const FORGET: &str = "ALTER DATABASE app RESET ALL; ALTER ROLE app RESET ALL";

pub(super) async fn story(world: &World) -> Result<()> {
    let answers = world.stage("import: the source", source(world)).await?;
    all([
        world.stage("import: an archive", an_archive_gives_the_same_answers(world, &answers)).await,
        world.stage("import: SQL", sql_gives_them_or_warns(world, &answers)).await,
        world.stage("import: failures", a_failure_ends(world)).await,
    ])
}

async fn import(world: &World, code: i32, words: &str) -> Result<String> {
    exits(world, code, APP, &format!("timeout 600 bko-install app pg import db {words}")).await
}

async fn ask(world: &World) -> Result<String> {
    exits(world, 0, APP, "bko-install app pg psql db -- -At -v ON_ERROR_STOP=1 <queries.sql").await
}

async fn answers_are(world: &World, want: &str) -> Result<()> {
    let found = ask(world).await?;
    ensure!(found == want, "want:\n{want}\nfound:\n{found}");
    Ok(())
}

/// Makes the database with psql, dumps it in both formats, and returns its answers.
async fn source(world: &World) -> Result<String> {
    write("imports/shpyrd.yaml", "name: imports\n")?;
    write("imports/schema.sql", include_str!("../same/schema.sql"))?;
    write("imports/queries.sql", include_str!("../same/queries.sql"))?;
    let script = format!(
        "bko-install app create {APP}; bko-install app pg create db --size shared-m
        bko-install app pg psql db -- -v ON_ERROR_STOP=1 <schema.sql
        {DUMP} --format=custom >db.dump; {DUMP} >db.sql"
    );
    exits(world, 0, APP, &script).await?;
    let answers = ask(world).await?;
    ensure!(answers.lines().count() == 10, "{answers}");
    mentions(&answers, &ANSWERS).map(|()| answers)
}

async fn an_archive_gives_the_same_answers(world: &World, answers: &str) -> Result<()> {
    let stale = "ALTER ROLE app SET search_path = public; ALTER ROLE app SET work_mem = '7MB'";
    sql(
        world,
        APP,
        "db",
        &format!("{FORGET}; {stale}; DROP TABLE contacts; CREATE TABLE replaced AS SELECT 7007 AS n"),
    )
    .await?;
    let said = import(world, 0, "db.dump --replace --json >result.json").await?;
    mentions(&said, &["datestyle, search_path, timezone", "ALTER ROLE app RESET work_mem"])?;
    answers_are(world, answers).await?;
    let analyzed = sql(world, APP, "db", "SELECT count(*) FROM pg_stats WHERE tablename = 'users'").await?;
    ensure!(analyzed == "3", "{analyzed} columns have statistics");

    let result: Value = serde_json::from_str(&exits(world, 0, APP, "cat result.json").await?)?;
    let before = text(&result["backupBefore"]);
    exits(world, 0, APP, &format!("bko-install app pg restore db --backup {before} --as before")).await?;
    ensure!(sql(world, APP, "before", "TABLE replaced").await? == "7007");
    exits(world, 0, APP, "bko-install app pg delete before --delete-data --confirm before").await?;
    eventually("a backup follows the import", async || {
        let status = world.object(APP, "postgres/db").await?["status"].take();
        let after = items(&status["backups"]).iter().find(|backup| backup["request"] == result["backupRequest"]);
        ensure!(after.context("it has not begun")?["phase"] != "Running" && result["backupRequest"].is_string());
        Ok(())
    })
    .await
}

async fn sql_gives_them_or_warns(world: &World, answers: &str) -> Result<()> {
    // pg_dump writes no settings into SQL.
    sql(world, APP, "db", FORGET).await?;
    let said = import(world, 0, "db.sql --replace --no-backup").await?;
    mentions(&said, &["warning: the search path lacks", "citext (ext)", r#"SET search_path = "$user", public, ext"#])?;

    let foreign = "ALTER DATABASE old SET log_statement = 'all'; ALTER ROLE reader SET work_mem = '9MB';";
    let settings = "grep '^ALTER DATABASE' schema.sql | sed 's/DATABASE app/DATABASE old/'";
    exits(world, 0, APP, &format!("{{ {settings}; echo \"{foreign}\"; cat db.sql; }} | gzip >whole.sql.gz")).await?;
    let said = import(world, 0, "whole.sql.gz --replace --no-backup").await?;
    mentions(&said, &["log_statement is left out", "work_mem is left out"])?;
    ensure!(!said.contains("search path lacks"), "{said}");
    answers_are(world, answers).await
}

/// Most of these inputs never end.
async fn a_failure_ends(world: &World) -> Result<()> {
    let (rows, replace) = ("echo 'COPY contacts FROM stdin;'; yes row", "--replace --no-backup");
    let mut told = Vec::new();
    for (words, want) in [
        (format!("- < <({rows})"), "has tables"),
        (format!("- {replace} < <(echo 'SELECT 1/0;'; {rows})"), "division by zero"),
        ("- < <(cat db.dump; yes)".into(), "has tables"),
        (format!("- {replace} < <(printf PGDMP; yes)"), "pg_restore: error"),
        (format!("- {replace} < <(head -c -30 db.dump)"), "pg_restore: error"),
    ] {
        told.push(import(world, 1, &words).await.and_then(|said| mentions(&said, &[want, "nothing was changed"])));
    }
    ensure!(sql(world, APP, "db", "SELECT count(*) FROM contacts").await? == "2");
    all(told)
}

pub(super) async fn a_failed_backup_stops_it(world: &World, s3: &S3) -> Result<()> {
    write("imports/other.sql", "CREATE TABLE other (n int);\n")?;
    sql(world, APP, "db", "DROP TABLE contacts").await?;
    s3.set(Mode::Forbidden);
    let said = import(world, 5, "other.sql --replace").await;
    s3.set(Mode::Plain);
    mentions(&said?, &["403", "--no-backup"])?;
    ensure!(sql(world, APP, "db", "SELECT count(*) FROM users").await? == "3");
    Ok(())
}

pub(super) async fn without_a_location_it_refuses(world: &World) -> Result<()> {
    exits(world, 0, "", &world.init_line(&format!("{SMALL} --set backup.url= --confirm-prune"))).await?;
    eventually("the database says that it has no location", async || {
        let database = world.object(APP, "postgres/db").await?;
        mentions(text(&condition(&database, "Backups")["reason"]), &["NoPlace"])
    })
    .await?;
    mentions(&import(world, 5, "other.sql --replace").await?, &["no backup location", "--no-backup"])?;
    mentions(&import(world, 0, "other.sql --replace --no-backup").await?, &["Imported"])
}
