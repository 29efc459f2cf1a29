//! `pgbench` with and without the backup of its server's log.
//!
//! The files are in memory, so no commit waits for a disk, and what the backup takes of the processors is lost to the
//! server.

#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a benchmark")]

use std::process::ExitCode;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_apps_data_core::dump::job::LogOrder;
use bko_testkit::apps::wal_job::{LOG, Server};
use bko_testkit::bench::report;
use bko_testkit::bench::report::Table;
use bko_testkit::s3::S3;
use bko_testkit::tools::Tools;
use bko_testkit::{ADDRESS, Tier, eventually};

const SECONDS: u64 = 25;
/// The slot stays at the start of the segment that was last stored, so this is one more being sent.
const BEHIND: u64 = 48 << 20;

struct Location {
    tools: Arc<Tools>,
    s3: S3,
}

impl Tier for Location {
    const NAME: &str = "log";
    const PROGRAMS: &[&str] = &[];

    async fn start(tools: Arc<Tools>) -> Result<Self> {
        Ok(Self { s3: S3::start(&tools, ADDRESS).await?, tools })
    }
}

fn main() -> ExitCode {
    bko_testkit::enter::<Location>(|location, runtime| report::exit(runtime.block_on(compare(&location))))
}

async fn compare(Location { tools, s3 }: &Location) -> Result<()> {
    let seconds = SECONDS.div_ceil(report::divisor());
    let server = Server::start(tools, 18, "--shared_buffers=256MB").await?;
    let side = async |side: usize| match side {
        0 => with_backup(&server, s3, seconds).await,
        _ => measure(&server, seconds).await,
    };
    let (mut table, work) = (Table::new("database_log"), "transactions a second while the log is backed up");
    table.compare(3, side, |table, [with, without]| table.row(work, "", with, "without the backup", without)).await?;
    table.print();
    Ok(())
}

async fn pgbench(server: &Server, flags: &str) -> Result<String> {
    server.sh(&format!("pgbench -h {:?} -p {} -U app {flags} app", server.folder, server.port)).await
}

async fn with_backup(server: &Server, s3: &S3, seconds: u64) -> Result<f64> {
    let mut job = server.job(s3, "app")?;
    job.order.place.endpoint = format!("http://{}", s3.behind);
    job.order.log = job.order.log.map(|log| LogOrder { folder: log.folder, ..LogOrder::default() });
    let stream = job.stream()?;
    let is_stored = async || {
        let behind = server.admin("SELECT pg_current_wal_lsn() - restart_lsn FROM pg_replication_slots").await?;
        ensure!(behind.parse::<u64>()? <= BEHIND && !s3.list(LOG).await?.is_empty(), "{behind} bytes are not stored");
        Ok(())
    };
    eventually("the log is being stored", is_stored).await?;
    fill(server).await?;
    eventually("the tables' log is stored", is_stored).await?;
    let run = load(server, seconds).await?;
    is_stored().await.context("the backup has not kept up")?;
    drop(stream);
    let drop_slots =
        async || server.admin("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots").await;
    eventually("the slot is dropped", drop_slots).await?;
    std::fs::remove_dir_all(s3.objects.join(LOG))?;
    Ok(run)
}

async fn measure(server: &Server, seconds: u64) -> Result<f64> {
    fill(server).await?;
    load(server, seconds).await
}

/// Each run begins with new tables, and just after a checkpoint.
async fn fill(server: &Server) -> Result<()> {
    pgbench(server, "--initialize --quiet --scale=10").await?;
    server.admin("CHECKPOINT").await.map(drop)
}

/// Transactions a second.
async fn load(server: &Server, seconds: u64) -> Result<f64> {
    let printed = pgbench(server, &format!("--no-vacuum --client=4 --time={seconds}")).await?;
    let rate = printed.lines().find_map(|line| line.strip_prefix("tps = ")?.split(' ').next()?.parse().ok());
    rate.context(printed)
}
