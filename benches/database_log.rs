//! `pgbench` with and without the backup of its server's log, on PostgreSQL 15 and 18. As root:
//!
//! ```text
//! BKO_EXECUTABLE=dist/bko-install cargo bench --bench database_log -- ROUNDS
//! ```
//!
//! The files are in memory, so no commit waits for a disk, and what the backup takes of the processors is lost to the
//! server. `BKO_BENCH_DIVISOR` shortens the run.

#![allow(clippy::disallowed_methods, clippy::unwrap_used, clippy::print_stdout, reason = "a benchmark")]

#[path = "../tests/apps/cluster/wal/job.rs"]
#[allow(dead_code, reason = "the tests use the rest")]
mod job;
#[path = "support/peaks.rs"]
mod peaks;

use std::process::ExitCode;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_apps_addons_core::dump::job::LogOrder;
use bko_testkit::s3::S3;
use bko_testkit::tools::Tools;
use bko_testkit::{ADDRESS, Tier, eventually};
use job::{LOG, Server};
use peaks::{Peaks, median};

const SECONDS: u64 = 30;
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

struct Run {
    /// Transactions a second.
    rate: f64,
    /// MB of log a second.
    log: f64,
    peaks: Peaks,
}

fn main() -> ExitCode {
    bko_testkit::enter::<Location>(|location, runtime| {
        runtime.block_on(compare(&location)).unwrap();
        ExitCode::SUCCESS
    })
}

async fn compare(Location { tools, s3 }: &Location) -> Result<()> {
    let rounds = std::env::args().find_map(|word| word.parse().ok()).unwrap_or(3);
    let seconds = SECONDS / std::env::var("BKO_BENCH_DIVISOR").map_or(Ok(1), |it| it.parse::<u64>())?;
    println!("| Version | Without | With | Ratio | Its range | Log, MB/s | pg_receivewal, MiB | Our agent, MiB |");
    println!("|---|---|---|---|---|---|---|---|");
    for version in [15, 18] {
        let server = Server::start(tools, version, "--shared_buffers=256MB").await?;
        let mut pairs = Vec::new();
        for round in 0..rounds {
            // Neither side is always the first.
            pairs.push(if round % 2 == 0 {
                (measure(&server, seconds).await?, with_backup(&server, s3, seconds).await?)
            } else {
                let with = with_backup(&server, s3, seconds).await?;
                (measure(&server, seconds).await?, with)
            });
        }
        let of = |figure: fn(&Run) -> f64| median(pairs.iter().map(|(_, with)| figure(with)));
        let ratios = || pairs.iter().map(|(without, with)| with.rate / without.rate);
        println!(
            "| {version} | {:.0} | {:.0} | {:.2} | {:.2} to {:.2} | {:.1} | {:.0} | {:.0} |",
            median(pairs.iter().map(|(without, _)| without.rate)),
            of(|run| run.rate),
            median(ratios()),
            ratios().fold(f64::INFINITY, f64::min),
            ratios().fold(0.0, f64::max),
            of(|run| run.log),
            of(|run| run.peaks.of("pg_receivewal", |_| true)),
            of(|run| run.peaks.of("bko-install", |_| true)),
        );
    }
    Ok(())
}

async fn pgbench(server: &Server, flags: &str) -> Result<String> {
    server.sh(&format!("pgbench -h {:?} -p {} -U app {flags} app", server.folder, server.port)).await
}

async fn with_backup(server: &Server, s3: &S3, seconds: u64) -> Result<Run> {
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

async fn measure(server: &Server, seconds: u64) -> Result<Run> {
    fill(server).await?;
    load(server, seconds).await
}

/// Each run begins with new tables, and just after a checkpoint.
async fn fill(server: &Server) -> Result<()> {
    pgbench(server, "--initialize --quiet --scale=10").await?;
    server.admin("CHECKPOINT").await.map(drop)
}

async fn load(server: &Server, seconds: u64) -> Result<Run> {
    let (start, mut printed) = (server.admin("SELECT pg_current_wal_lsn()").await?, String::new());
    let flags = format!("--no-vacuum --client=4 --time={seconds}");
    let peaks = Peaks::during(async { pgbench(server, &flags).await.map(|it| printed = it) }).await?;
    let rate = printed.lines().find_map(|line| line.strip_prefix("tps = ")?.split(' ').next()?.parse().ok());
    let bytes: f64 = server.admin(&format!("SELECT pg_current_wal_lsn() - '{start}'")).await?.parse()?;
    Ok(Run { rate: rate.with_context(|| printed.clone())?, log: bytes / 1e6 / peaks.seconds, peaks })
}
