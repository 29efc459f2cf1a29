//! A database returns to the second before a mistake, and one with pgvector is backed up like any other.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::s3::S3;
use bko_testkit::{ADDRESS, Node};
use jiff::Timestamp;
use serde_json::Value;

use crate::apps::policies;
use crate::apps::writes::{Row, Writer, ids, sql};
use bko_testkit::apps::location;
use bko_testkit::apps::world::{World, all, condition, items, mentions, text};

/// The projects with PostgreSQL 15 and 18.
const OLD: &str = "fifteen";
const NEW: &str = "eighteen";
const SMALL: &str = "--size small --storage 1Gi";
const NEAREST: &str = "SELECT id FROM items ORDER BY embedding <-> '[41.2, 0, 1]' LIMIT 3";

pub(crate) async fn a_database_returns_to_any_second(node: Arc<Node>) -> Result<()> {
    let world = &World::new(node).await?;
    story(world, &S3::start(world.node.tools(), ADDRESS).await?, true).await
}

pub(crate) async fn so_it_does_from_garage(node: Arc<Node>) -> Result<()> {
    let world = &World::new(node).await?;
    story(world, &S3::garage(world.node.tools(), ADDRESS).await?, false).await
}

async fn story(world: &World, s3: &S3, is_whole: bool) -> Result<()> {
    let _enforcer = policies::enforce(world).await?;
    let mut flags = "--set apps.buckets.enabled=false".to_owned();
    for (major, file) in [(15, "postgres.tar"), (18, "postgres18.tar")] {
        flags += &format!(" --set apps.addons.images.postgres.{major}={}", world.node.archive(file)?.reference());
    }
    let install = location::install(world, s3, &flags);
    world.stage("init", async { tokio::try_join!(install, world.import("postgres18.tar")) }).await?;
    let old = async {
        world.stage("15: a database", create(world, OLD, "--version 15")).await?;
        let (rows, time) = world.stage("15: the second before", the_second_before(world, OLD)).await?;
        if !is_whole {
            return Ok(());
        }
        let moved = world.stage("15: into 18", into_a_later_version(world, &rows, time)).await;
        all([moved, world.stage("15: a missing extension", an_extension_that_the_image_lacks(world)).await])
    };
    let new = async {
        world.stage("18: a database", create(world, NEW, "--version 18 --extension vector")).await?;
        let nearest = &world.stage("18: vectors", vectors(world)).await?;
        let replayed = world.stage("18: the second before", the_second_before(world, NEW)).await.map(drop);
        let same = answers(world, "past", nearest).await;
        if !is_whole {
            return all([replayed, same]);
        }
        all([replayed, same, world.stage("18: dump and import", vectors_are_proved_and_imported(world, nearest)).await])
    };
    let told = all(<[_; 2]>::from(tokio::join!(Box::pin(old), Box::pin(new))));
    if told.is_err() {
        eprintln!("{}", location::state(world).await);
    }
    told
}

async fn pg(world: &World, code: i32, app: &str, line: &str) -> Result<String> {
    world.ends(code, "", &format!("bko-install app --app {app} pg {line}")).await
}

/// Waits until the database can return to the last seconds.
async fn streams(world: &World, app: &str) -> Result<()> {
    let wait = format!("kubectl -n app-{app} wait postgres/db --for=condition=Log --timeout=4m");
    world.ends(0, "", &wait).await.map(drop)
}

async fn create(world: &World, app: &str, flags: &str) -> Result<()> {
    world.sh("", &format!("bko-install app create {app}")).await?;
    pg(world, 0, app, &format!("create db {SMALL} {flags}")).await?;
    streams(world, app).await?;
    let base = world.object(app, "postgres/db").await?["status"]["log"]["bases"][0].take();
    ensure!(base["phase"] == "Proved", "{base}");
    let bound = sql(world, app, "db", "SHOW max_slot_wal_keep_size").await?;
    ensure!(bound == "204MB", "the log may take {bound} of the disk");
    Ok(())
}

/// The database has each row that was acknowledged by this time, and none that was sent later.
async fn holds(world: &World, app: &str, database: &str, rows: &[Row], time: Timestamp) -> Result<()> {
    let found = ids(world, app, database).await?;
    let least = rows.iter().filter(|row| row.acknowledged <= time).count();
    let most = rows.iter().filter(|row| row.sent <= time).count();
    ensure!(least >= 20 && most < rows.len(), "{least} to {most} of {} rows show nothing", rows.len());
    let is_whole = found.iter().eq(rows.iter().take(found.len()).map(|row| &row.id));
    ensure!(is_whole && (least..=most).contains(&found.len()), "want the first {least} to {most} rows: {found:?}");
    Ok(())
}

/// The one span that `pg info` shows, which goes on.
async fn span(world: &World, app: &str) -> Result<(Timestamp, Timestamp)> {
    let info: Value = serde_json::from_str(&pg(world, 0, app, "info db --json 2>/dev/null").await?)?;
    let [span] = items(&info["status"]["restorable"]) else { anyhow::bail!("want one span: {info}") };
    ensure!(span["ongoing"] == true, "{info}");
    Ok((text(&span["from"]).parse()?, text(&span["to"]).parse()?))
}

/// Deletes rows under steady writes, and restores at once. Returns the rows, and the time that `past` has returned to.
async fn the_second_before(world: &World, app: &str) -> Result<(Vec<Row>, Timestamp)> {
    let writer = Writer::start(world, app, "db").await?;
    writer.wrote(40).await?;
    let time = Timestamp::from_second(Timestamp::now().as_second())?;
    sql(world, app, "db", "DELETE FROM beats WHERE id % 2 = 0").await?;
    let said = pg(world, 0, app, &format!("restore db --as past --to {time}")).await?;
    let rows = writer.stop().await?;
    mentions(&said, &[&format!("restored from the write-ahead log of \"db\" at {time}")])?;
    ensure!(!said.contains("warning"), "{said}");
    holds(world, app, "past", &rows, time).await?;
    ensure!(!ids(world, app, "db").await?.contains(&2), "the source has changed");

    let (from, to) = span(world, app).await?;
    let age = Timestamp::now().duration_since(to);
    ensure!(from < time && time <= to && age.as_secs() < 60, "it can return to {from} to {to}, want {time} and now");
    mentions(&pg(world, 0, app, "info db").await?, &["Restorable", "point-in-time recovery is available"])?;
    Ok((rows, time))
}

async fn into_a_later_version(world: &World, rows: &[Row], time: Timestamp) -> Result<()> {
    pg(world, 0, OLD, "delete past --delete-data --confirm past").await?;
    pg(world, 0, OLD, &format!("restore db --as later --to {time} --version 18")).await?;
    ensure!(sql(world, OLD, "later", "SHOW server_version").await?.starts_with("18"));
    holds(world, OLD, "later", rows, time).await?;
    pg(world, 0, OLD, "delete later --delete-data --confirm later").await.map(drop)
}

/// The server restarts twice, and its log has no gap for that.
async fn an_extension_that_the_image_lacks(world: &World) -> Result<()> {
    let (from, _) = span(world, OLD).await?;
    let said = pg(world, 1, OLD, "update db --extension vector").await?;
    mentions(&said, &["NoExtension", "\"vector\" is not available", "apps.addons.images.postgres.15"])?;
    pg(world, 0, OLD, "update db --remove-extension vector --extension pg_stat_statements").await?;
    // A Service takes a moment to lead to a new pod.
    let counts = async || sql(world, OLD, "db", "SELECT count(*) > 0 FROM pg_stat_statements").await;
    bko_testkit::eventually("it answers", counts).await?;
    ensure!(counts().await? == "t", "it counts no statements");
    let restarted = Timestamp::now();
    let goes_on = async || {
        sql(world, OLD, "db", "DELETE FROM beats WHERE id = (SELECT max(id) FROM beats)").await?;
        streams(world, OLD).await?;
        let (still, to) = span(world, OLD).await?;
        ensure!(to > restarted, "it ends at {to}, and the server was back at {restarted}");
        Ok(still)
    };
    let still = bko_testkit::eventually("the write-ahead log continues", goes_on).await?;
    let database = world.object(OLD, "postgres/db").await?;
    ensure!(still == from, "the span begins at {still}, and began at {from}: {}", condition(&database, "Log"));
    Ok(())
}

/// As an app's migration would. Returns the nearest ones.
async fn vectors(world: &World) -> Result<String> {
    let statements = "CREATE EXTENSION IF NOT EXISTS vector; CREATE TABLE items (id int, embedding vector(3));
        INSERT INTO items SELECT n, ARRAY[n, 0, 1] FROM generate_series(1, 100) n;
        CREATE INDEX ON items USING hnsw (embedding vector_l2_ops)";
    sql(world, NEW, "db", statements).await?;
    let nearest = sql(world, NEW, "db", NEAREST).await?;
    ensure!(nearest == "41\n42\n40", "{nearest}");
    Ok(nearest)
}

async fn answers(world: &World, database: &str, nearest: &str) -> Result<()> {
    let ask = async || sql(world, NEW, database, &format!("SET enable_seqscan = off; {NEAREST}")).await;
    let found = bko_testkit::eventually("it answers", ask).await.context("the vectors are not there")?;
    ensure!(found == nearest, "{database} answers {found}");
    Ok(())
}

async fn vectors_are_proved_and_imported(world: &World, nearest: &str) -> Result<()> {
    pg(world, 0, NEW, "delete past --delete-data --confirm past").await?;
    mentions(&pg(world, 0, NEW, "backup db").await?, &["Proved", "2 tables"])?;
    pg(world, 0, NEW, "export db vectors.dump").await?;
    pg(world, 0, NEW, &format!("create other {SMALL} --version 18")).await?;
    let import = "import other vectors.dump --no-backup";
    mentions(&pg(world, 1, NEW, import).await?, &["permission denied to create extension", "--extension"])?;
    pg(world, 0, NEW, "update other --extension vector").await?;
    pg(world, 0, NEW, import).await?;
    answers(world, "other", nearest).await?;

    // The base that follows that dump is proved with the log since the first.
    let second = async || {
        let bases = world.object(NEW, "postgres/db").await?["status"]["log"]["bases"].take();
        ensure!(items(&bases).len() == 2 && bases[0]["phase"] != "Running", "{bases}");
        Ok(bases[0].clone())
    };
    let base = bko_testkit::eventually("a second base has ended", second).await?;
    ensure!(base["phase"] == "Proved", "{base}");
    span(world, NEW).await.map(drop)
}
