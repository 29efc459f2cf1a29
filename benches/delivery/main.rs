//! Thousands of PackageDeployments on a real API server and a registry on loopback. No pod runs.
//!
//! Each package is deployed to ten cells: to the first as a Job, to the others with a schedule that is not due.

#![allow(clippy::disallowed_methods, reason = "a benchmark measures time")]
#![allow(clippy::unwrap_used, clippy::print_stdout, clippy::print_stderr, reason = "speaks to a person")]

#[path = "../../tests/delivery/cluster/fixture.rs"]
#[allow(dead_code, reason = "the tests use the rest")]
mod fixture;
mod fleet;
#[path = "../support/process.rs"]
mod process;

use std::collections::BTreeMap;
use std::ops::Range;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use bko_delivery_core::api::{MANAGER, label};
use bko_testkit::Cluster;
use clap::Parser;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use jiff::Timestamp;
use kube::ResourceExt as _;
use kube::api::{ListParams, WatchEvent, WatchParams};
use tokio::time::sleep;

use fleet::{CELLS, Fleet, LIMIT};
use process::Process;

const SERVER: Process = Process("--roles=packages");

#[derive(Parser)]
struct Args {
    /// Packages in each of the ten cells
    #[arg(default_value_t = 500, value_parser = clap::value_parser!(u16).range(1..))]
    packages: u16,
    /// Seconds for which writes are counted
    #[arg(long, default_value_t = 600)]
    quiet: u64,
    /// Cargo passes this
    #[arg(long = "bench", hide = true)]
    _bench: bool,
}

async fn measure(cluster: &Cluster, args: Args) -> Result<()> {
    let (fleet, packages) = (Fleet::start(cluster).await?, usize::from(args.packages));
    fleet.fill(packages).await?;
    at_rest(cluster, &fleet, packages * CELLS, Duration::from_secs(args.quiet)).await?;

    println!(
        "\n| promoted | all written, s | to Job created: p50, s | p99 | to Job released: p50, s | p99 | all created, s |"
    );
    println!("|---|---|---|---|---|---|---|");
    let mut alone = Vec::new();
    for number in 0..packages.min(20) {
        fleet.push(number..number + 1, 1).await?;
        alone.extend(promote(&fleet, number..number + 1, 1).await?);
    }
    row("1 alone", &alone);
    for (patch, bad) in [(2, 0), (3, (packages * CELLS).div_ceil(1000))] {
        fleet.push(0..packages, patch).await?;
        fleet.settle().await?;
        let _silent = fleet.spoil(bad).await?;
        row(&format!("{packages} at once, beside {bad} bad"), &promote(&fleet, 0..packages, patch).await?);
    }
    Ok(())
}

/// Starts the server anew. The resync lasts until it has resolved every object again.
async fn at_rest(cluster: &Cluster, fleet: &Fleet, objects: usize, quiet: Duration) -> Result<()> {
    fleet.delivery.kill().await?;
    let (begun, since) = (Instant::now(), Timestamp::now());
    fleet.delivery.start().await?;
    while fleet.metric("dp_package_pull_duration_seconds_count").await? < objects as f64 {
        ensure!(begun.elapsed() < LIMIT, "not every object was resolved");
        sleep(Duration::from_millis(200)).await;
    }
    let took = begun.elapsed().as_secs_f64();
    fleet.settle().await?;
    let busy = SERVER.cpu()?;
    sleep(quiet).await;
    let writes = cluster.audit().writes_by(MANAGER, since).await?;
    writes.iter().take(5).for_each(|write| eprintln!("{write}"));
    let (idle, memory) = (SERVER.cpu()? - busy, SERVER.memory()?);
    println!(
        "| objects | resync, s | its CPU, s | CPU in {quiet:?} after, s | writes in both | memory, MiB | not mapped from files | peak |"
    );
    println!("|---|---|---|---|---|---|---|---|");
    println!("| {objects} | {took:.1} | {busy:.1} | {idle:.2} | {} | {memory} |", writes.len());
    Ok(())
}

/// Seconds from the start of a round.
struct Times {
    sent: f64,
    written: f64,
    created: f64,
    released: f64,
}

/// Writes new specs to the first cell, and watches its Jobs.
async fn promote(fleet: &Fleet, numbers: Range<usize>, patch: usize) -> Result<Vec<Times>> {
    let version = WatchParams::default().labels(&format!("{}=1.0.{patch}", label::VERSION));
    let api = fleet.delivery.objects("Job", "c0");
    let from = api.list(&ListParams::default().limit(1)).await?.metadata.resource_version.unwrap_or_default();
    let mut jobs = api.watch(&version, &from).await?.boxed();
    let begun = Instant::now();
    let now = || begun.elapsed().as_secs_f64();
    let write = async |number| {
        let sent = now();
        fleet.deploy(0, number, patch).await.map(|()| (number, sent, now()))
    };
    let (mut created, mut released) = (BTreeMap::new(), BTreeMap::new());
    let watch = async {
        while released.range(numbers.clone()).count() < numbers.len() {
            let event = jobs.try_next().await?.context("the watch has ended")?;
            if let WatchEvent::Error(status) = event {
                bail!("the watch has failed: {status}");
            }
            if let WatchEvent::Added(job) | WatchEvent::Modified(job) = event {
                let number: usize = job.labels()[label::DEPLOYMENT][1..].parse()?;
                created.entry(number).or_insert_with(now);
                if job.data["spec"]["suspend"] == false {
                    released.entry(number).or_insert_with(now);
                }
            }
        }
        Ok(())
    };
    let (writes, ()) = tokio::try_join!(
        stream::iter(numbers.clone())
            .map(|number| Box::pin(write(number)))
            .buffer_unordered(64)
            .try_collect::<Vec<_>>(),
        watch
    )?;
    Ok(writes
        .into_iter()
        .map(|(number, sent, written)| Times { sent, written, created: created[&number], released: released[&number] })
        .collect())
}

fn row(what: &str, times: &[Times]) {
    let percentile = |percent: usize, of: fn(&Times) -> f64| {
        let mut all: Vec<f64> = times.iter().map(of).collect();
        all.sort_by(f64::total_cmp);
        format!("{:.3}", all[(all.len() * percent).div_ceil(100) - 1])
    };
    let both = |of| [50, 99].map(|percent| percentile(percent, of)).join(" | ");
    let (created, released) = (both(|one| one.created - one.sent), both(|one| one.released - one.sent));
    let (written, all) = (percentile(100, |one| one.written), percentile(100, |one| one.created));
    println!("| {what} | {written} | {created} | {released} | {all} |");
}

fn main() -> ExitCode {
    let args = Args::parse();
    bko_engine::runtime::descriptors::raise();
    bko_testkit::enter::<Cluster>(|cluster, runtime| match runtime.block_on(measure(&cluster, args)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    })
}
