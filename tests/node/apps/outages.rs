//! The backup location is full, cuts uploads, and is down for an hour of writes. Nothing older is lost, no write
//! fails, and the next run of each kind completes.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::s3::{Mode, S3};
use bko_testkit::{ADDRESS, Node, eventually};
use jiff::Timestamp;

use crate::apps::filled::{self, APP, DISK_MIB, NAMESPACE, Older, VOLUME};
use crate::apps::policies;
use crate::apps::writes::{self, Row};
use bko_testkit::apps::location;
use bko_testkit::apps::world::{World, all, condition, mentions};

/// A transaction of about 200 kB for each second of five minutes. The table stays small.
const FIVE_MINUTES: &str = "DO $$ BEGIN FOR second IN 1..300 LOOP
        IF second % 60 = 1 THEN TRUNCATE busy; END IF;
        INSERT INTO busy SELECT repeat(md5(n::text), 30) FROM generate_series(1, 200) n;
        COMMIT;
    END LOOP; END $$";

pub(crate) async fn a_location_that_fails_loses_nothing_older(node: Arc<Node>) -> Result<()> {
    let world = &World::new(node).await?;
    let (_enforcer, s3) = (policies::enforce(world).await?, S3::start(world.node.tools(), ADDRESS).await?);
    let told = Box::pin(story(world, &s3)).await;
    if told.is_err() {
        eprintln!("{}", location::state(world).await);
    }
    told
}

async fn story(world: &World, s3: &S3) -> Result<()> {
    let (older, writer) = Older::make(world, s3, 15, "").await?;
    filled::grow(world).await?;
    let full = world.stage("the location is full", every_backup_fails(world, s3, Mode::Full)).await;
    let during = filled::instant_amid(&writer).await?;
    let cut = world.stage("uploads are cut", every_backup_fails(world, s3, Mode::Cut)).await;
    s3.set(Mode::Plain);
    let caught_up = world.stage("the log catches up", has_spans(world, 1)).await;

    s3.set(Mode::Down);
    let down = world.stage("it is down for an hour of writes", the_disk_does_not_fill(world)).await;
    s3.set(Mode::Plain);
    let closed = world.stage("a new base closes the gap", the_gap_is_closed(world)).await;
    let after = filled::instant_amid(&writer).await?;
    let rows = writer.stop().await?;

    let next = async {
        filled::back_up(world, 0).await?;
        world.ends(0, "", "bko-install cluster backup").await?;
        filled::all_is_safe(world).await
    };
    let next = world.stage("the next runs complete", next).await;
    let newest = filled::files(world, VOLUME).await?;
    let volumes = async {
        let old = a_volume_returns(world, "old", &format!("--backup {}", older.backup), &older.files).await;
        all([old, a_volume_returns(world, "new", "", &newest).await])
    };
    let databases = async {
        let mut told = Vec::new();
        for (name, instant) in [("before", older.instant), ("during", during), ("after", after)] {
            told.push(a_database_returns(world, name, instant, &rows).await);
        }
        all(told)
    };
    let (volumes, databases) =
        tokio::join!(world.stage("the volume returns", volumes), world.stage("the database returns", databases));
    all([full, cut, caught_up, down, closed, next, volumes, databases, older.is_kept(s3).await])
}

/// The mode stays.
async fn every_backup_fails(world: &World, s3: &S3, mode: Mode) -> Result<()> {
    let faults = s3.faults();
    s3.set(mode);
    let archive = async { world.sh("", "! bko-install cluster backup").await.map(drop) };
    let (data, archive) = tokio::join!(filled::back_up(world, 1), archive);
    ensure!(s3.faults() >= faults + 5, "they have not all reached the location: {data:?} {archive:?}");
    let told =
        filled::app(world, 1, "backups").await.and_then(|told| mentions(&told, &["db", VOLUME, "files", "cache"]));
    all([data, archive, told])
}

async fn has_spans(world: &World, want: usize) -> Result<()> {
    let found = filled::spans_until(world, Timestamp::now()).await?;
    ensure!(found == want, "want {want} spans:\n{}", filled::app(world, 0, "pg info db").await?);
    Ok(())
}

async fn the_disk_does_not_fill(world: &World) -> Result<()> {
    let sql = async |statement: &str| writes::sql(world, APP, "db", statement).await;
    sql("CREATE TABLE busy (words text)").await?;
    let (start, mut fullest) = (sql("SELECT pg_current_wal_lsn()").await?, 0);
    for _ in 0..12 {
        sql(FIVE_MINUTES).await?;
        let used =
            world.node.exec(NAMESPACE, "db-postgres-0", ["sh", "-c", "du -sm $PGDATA 2>/dev/null; true"]).await?;
        fullest = fullest.max(used.split_whitespace().next().context("du has no answer")?.parse()?);
    }
    let written = sql(&format!("SELECT (pg_current_wal_lsn() - '{start}')::bigint >> 20")).await?.parse::<u64>()?;
    eprintln!("the log has grown by {written} MiB, and the disk of {DISK_MIB} MiB had at most {fullest}");
    ensure!(written > DISK_MIB && fullest < DISK_MIB, "the disk would be full, or could not have filled");
    eventually("the database says that its log is not stored", async || {
        let database = world.object(APP, "postgres/db").await?;
        ensure!(condition(&database, "Log")["status"] == "False", "{}", database["status"]);
        Ok(())
    })
    .await
}

async fn the_gap_is_closed(world: &World) -> Result<()> {
    has_spans(world, 2).await?;
    filled::streams(world, "db").await?;
    mentions(&filled::app(world, 0, "pg info db").await?, &["Restorable", "gap"])
}

async fn a_database_returns(world: &World, name: &str, instant: Timestamp, rows: &[Row]) -> Result<()> {
    filled::app(world, 0, &format!("pg restore db --as {name} --to {instant}")).await?;
    filled::is_as_at(world, name, instant, rows).await?;
    filled::app(world, 0, &format!("pg delete {name} --delete-data --confirm {name}")).await.map(drop)
}

async fn a_volume_returns(world: &World, name: &str, flags: &str, files: &str) -> Result<()> {
    filled::app(world, 0, &format!("volumes restore {VOLUME} --as {name} {flags}")).await?;
    filled::same(&filled::files(world, name).await?, files)
}
