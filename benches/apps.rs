//! A thousand projects on a real API server, with images from a registry on loopback. No pod runs.

#![allow(clippy::disallowed_methods, reason = "a benchmark measures time")]
#![allow(clippy::unwrap_used, clippy::print_stdout, clippy::print_stderr, reason = "speaks to a person")]

#[path = "../tests/apps/cluster/fixture.rs"]
#[allow(dead_code, reason = "the tests use the rest")]
mod fixture;
#[path = "support/process.rs"]
mod process;
#[path = "../tests/apps/cluster/project.rs"]
#[allow(dead_code, reason = "the tests use the rest")]
mod project;

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use bko_apps_core::api::{MANAGER, label};
use bko_testkit::Cluster;
use clap::Parser;
use futures::future::try_join_all;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::Deployment;
use kube::api::{ListParams, WatchEvent, WatchParams};
use kube::{Api, ResourceExt as _};
use serde_json::json;
use tokio::time::sleep;

use fixture::Platform;
use process::Process;
use project::Project;

const LIMIT: Duration = Duration::from_secs(900);
const SERVER: Process = Process("--roles=apps-controller");
const PASSES: &str = "bko_apps_passes_total";

#[derive(Parser)]
struct Args {
    /// Projects, each with one instance of web
    #[arg(default_value_t = 1000, value_parser = clap::value_parser!(u16).range(1..))]
    apps: u16,
    /// Seconds for which writes are counted
    #[arg(long, default_value_t = 600)]
    quiet: u64,
    /// Cargo passes this
    #[arg(long = "bench", hide = true)]
    _bench: bool,
}

async fn measure(cluster: &Cluster, args: Args) -> Result<()> {
    let (platform, begun) = (Platform::shared(cluster).await?, Instant::now());
    let image = &platform.image("bench", "1").await?;
    let create = |number| async move {
        let project = Project::create(cluster, &format!("p{number}")).await?;
        project.deploy(json!({"image": image})).await?;
        project.live(1).await.map(|_| project)
    };
    let projects: Vec<_> = stream::iter(0..args.apps).map(create).buffer_unordered(16).try_collect().await?;
    eprintln!("{} apps were created and live in {:.0?}", projects.len(), begun.elapsed());
    settle(platform).await?;
    at_rest(cluster, platform, projects.len(), Duration::from_secs(args.quiet)).await?;

    println!("\n| deploys | App written → Deployment updated: p50, s | p99 | all written, s |\n|---|---|---|---|");
    let (some, mut alone) = (&projects[..projects.len().min(100)], Vec::new());
    for one in some.chunks(1).take(20) {
        alone.extend(deploy(platform, one, "2").await?);
    }
    row("1 alone", &alone);
    row(&format!("{} at once", some.len()), &deploy(platform, some, "3").await?);
    Ok(())
}

/// Waits for three seconds without a pass, and returns when the last one was seen.
async fn settle(platform: &Platform) -> Result<Instant> {
    let (begun, mut last, mut passes) = (Instant::now(), Instant::now(), 0.0);
    while last.elapsed() < Duration::from_secs(3) {
        ensure!(begun.elapsed() < LIMIT, "the controller does not come to rest");
        sleep(Duration::from_millis(200)).await;
        if std::mem::replace(&mut passes, platform.metric(PASSES).await?) != passes {
            last = Instant::now();
        }
    }
    Ok(last)
}

/// Starts the controller anew. The resync lasts until its last pass.
async fn at_rest(cluster: &Cluster, platform: &Platform, apps: usize, quiet: Duration) -> Result<()> {
    let (begun, since) = (Instant::now(), Timestamp::now());
    platform.restart(&Platform::account()).await?;
    while platform.metric(PASSES).await? < apps as f64 {
        ensure!(begun.elapsed() < LIMIT, "not every app had a pass");
        sleep(Duration::from_millis(200)).await;
    }
    let (took, busy) = ((settle(platform).await? - begun).as_secs_f64(), SERVER.cpu()?);
    sleep(quiet).await;
    let writes = cluster.audit().writes_by(MANAGER, since).await?;
    writes.iter().take(5).for_each(|write| eprintln!("{write}"));
    let (idle, memory) = (SERVER.cpu()? - busy, SERVER.memory()?);
    let heads = "memory, MiB | not mapped from files | peak";
    println!("| apps | resync, s | its CPU, s | CPU in {quiet:?} after, s | writes in both | {heads} |");
    println!("|---|---|---|---|---|---|---|---|");
    println!("| {apps} | {took:.1} | {busy:.1} | {idle:.2} | {} | {memory} |", writes.len());
    Ok(())
}

/// Seconds from the start of a round.
struct Times {
    sent: f64,
    written: f64,
    updated: f64,
}

/// Deploys a new image to all at once, watches their Deployments, and waits until it is live.
async fn deploy(platform: &Platform, projects: &[Project], tag: &str) -> Result<Vec<Times>> {
    let image = platform.image("bench", tag).await?;
    let mut next = BTreeMap::new();
    for project in projects {
        let latest = project.reaches("Running").await?["latestRelease"].as_u64().context("no release")?;
        next.insert(project.namespace.clone(), u32::try_from(latest)? + 1);
    }
    let api = Api::<Deployment>::all(platform.client.clone());
    let from = api.list(&ListParams::default().limit(1)).await?.metadata.resource_version.unwrap_or_default();
    let mut events = api.watch(&WatchParams::default(), &from).await?.boxed();
    let (begun, mut updated) = (Instant::now(), BTreeMap::new());
    let now = || begun.elapsed().as_secs_f64();
    let write = async |project: &Project| {
        let sent = now();
        project.deploy(json!({"image": image})).await.map(|()| (sent, now()))
    };
    let watch = async {
        while updated.len() < projects.len() {
            match events.try_next().await?.context("the watch has ended")? {
                WatchEvent::Error(status) => bail!("the watch has failed: {status}"),
                WatchEvent::Modified(deployment) => {
                    let namespace = deployment.namespace().unwrap_or_default();
                    let labels = deployment.spec.and_then(|spec| spec.template.metadata?.labels).unwrap_or_default();
                    if next.get(&namespace).is_some_and(|next| labels[label::RELEASE] == next.to_string()) {
                        updated.entry(namespace).or_insert_with(now);
                    }
                }
                _ => {}
            }
        }
        Ok(())
    };
    let (writes, ()) = tokio::try_join!(try_join_all(projects.iter().map(write)), watch)?;
    let mut times = Vec::new();
    for (project, (sent, written)) in projects.iter().zip(writes) {
        project.live(next[&project.namespace]).await?;
        times.push(Times { sent, written, updated: updated[&project.namespace] });
    }
    Ok(times)
}

fn row(what: &str, times: &[Times]) {
    let percentile = |percent: usize, of: fn(&Times) -> f64| {
        let mut all: Vec<f64> = times.iter().map(of).collect();
        all.sort_by(f64::total_cmp);
        all[(all.len() * percent).div_ceil(100) - 1]
    };
    let [median, worst] = [50, 99].map(|percent| percentile(percent, |one| one.updated - one.sent));
    println!("| {what} | {median:.3} | {worst:.3} | {:.3} |", percentile(100, |one| one.written));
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
