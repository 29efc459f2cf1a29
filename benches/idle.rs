//! What the profile `server` takes with three idle apps and five add-ons, beside what Kubernetes takes on the same node.
//! Before that, its memory with one app and a database, beside that of an earlier release.

#![allow(clippy::disallowed_methods, reason = "a benchmark measures time")]
#![allow(clippy::unwrap_used, clippy::print_stderr, reason = "speaks to a person")]

use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use bko_testkit::Node;
use bko_testkit::bench::report;

use bko_testkit::apps::idle::{self, Memory, PLATFORM, Requests, mebibytes};
use bko_testkit::apps::location::remove_everything;
use bko_testkit::apps::world::World;
use bko_testkit::bench::report::{Table, each};
use bko_testkit::executable::executable;
use bko_testkit::k3s::{self, Size};

/// The release that memory is compared with. `tests/tools/benches/idle.sh` builds it.
const RELEASE: &str = "ad4338ab";

/// How the names of Kubernetes' programs begin.
const KUBERNETES: [&str; 4] = ["kine", "kube", "containerd", "k3s"];

/// What one side takes.
#[derive(Clone, Copy, Debug, Default)]
struct Costs {
    /// The proportional set size in MiB, and its part that is not mapped from files.
    memory: f64,
    anonymous: f64,
    /// Seconds so far, or milliseconds a second.
    processor: f64,
    /// A minute.
    requests: f64,
}

/// Of the platform, and of Kubernetes.
async fn processes(world: &World) -> Result<[Costs; 2]> {
    let (memory, mut sides) = (Memory::now(world).await?, [Costs::default(); 2]);
    let ours = Vec::from_iter(memory.of(PLATFORM));
    for entry in std::fs::read_dir("/proc")?.flatten() {
        let folder = entry.path();
        let read = |file: &str| std::fs::read_to_string(folder.join(file));
        let (Ok(program), Ok(stat), Ok(sizes)) = (read("comm"), read("stat"), read("smaps_rollup")) else { continue };
        let side = match ours.contains(&folder.as_path()) {
            true => &mut sides[0],
            false if KUBERNETES.iter().any(|start| program.starts_with(start)) => &mut sides[1],
            false => continue,
        };
        side.memory += mebibytes(&sizes, "Pss:")?;
        side.anonymous += mebibytes(&sizes, "Pss_Anon:")?;
        // User and system time, with that of the children that have ended.
        let times = stat.rsplit(") ").next().unwrap_or_default().split(' ').skip(11).take(4);
        side.processor += times.flat_map(str::parse::<f64>).sum::<f64>() / 100.0;
    }
    Ok(sides)
}

/// All that the API server has answered, but watches.
async fn answered(world: &World) -> Result<f64> {
    let metrics = world.node.client().request_text(http::Request::get("/metrics").body(Vec::new())?).await?;
    let counts = metrics.lines().filter(|line| line.starts_with("apiserver_request_total{") && !line.contains("WATCH"));
    Ok(counts.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok()).sum())
}

fn round_time() -> Duration {
    Duration::from_secs(30 / report::divisor().min(30))
}

async fn round(world: &World) -> Result<[Costs; 2]> {
    let (first, before, begun) = (answered(world).await?, processes(world).await?, Instant::now());
    let requests = Requests::during(world, round_time()).await?;
    let (mut sides, seconds) = (processes(world).await?, begun.elapsed().as_secs_f64());
    for (side, before) in sides.iter_mut().zip(before) {
        side.processor = (side.processor - before.processor) * 1e3 / seconds;
    }
    sides[0].requests = requests.rate(|asked| asked.verb != "watch");
    sides[1].requests = (answered(world).await? - first) * 60.0 / seconds - sides[0].requests;
    eprintln!("{requests}");
    Ok(sides)
}

/// `$BKO_PREVIOUS`, or else the optimised executable of [`RELEASE`].
fn released_executable() -> Result<PathBuf> {
    if let Some(path) = std::env::var_os("BKO_PREVIOUS") {
        return Ok(path.into());
    }
    let mut script = Command::new("tests/tools/released.sh");
    let output = script.args([RELEASE, "release"]).stderr(Stdio::inherit()).output()?;
    ensure!(output.status.success(), "cannot build the executable of {RELEASE}");
    Ok(String::from_utf8(output.stdout)?.trim_end().into())
}

/// A build daemon shares the pages of the executable with the platform, and would stop in the middle of the rounds.
async fn settle(world: &World) -> Result<()> {
    world.stage("the build daemons stop", idle::stop_daemons(world)).await?;
    world.stage("all pods are ready", idle::await_pods(world)).await
}

/// Installs the platform and one app with this executable, and samples the platform's memory.
async fn memory_with(world: &World, executable: &Path) -> Result<Vec<[f64; 2]>> {
    world.sh("", &format!("ln -sf {:?} bin/bko-install", std::path::absolute(executable)?)).await?;
    idle::prepare(world).await?;
    settle(world).await?;
    let mut samples = Vec::new();
    for _ in 0..report::rounds(3) {
        tokio::time::sleep(round_time()).await;
        samples.push(Memory::now(world).await?.total(PLATFORM));
    }
    eprintln!("{}", Memory::now(world).await?);
    Ok(samples)
}

/// Only one platform fits a cluster, so the sides follow each other. Ours stays installed.
async fn compare_with_release(world: &World) -> Result<()> {
    let theirs = memory_with(world, &released_executable()?).await?;
    eprintln!("the release, in MiB: {theirs:.1?}");
    world.stage("the release is removed", remove_everything(world)).await?;
    let ours = memory_with(world, &executable()?).await?;
    let mut table = Table::new("idle-release");
    for (index, work) in ["proportional set size", "of that, anonymous memory"].into_iter().enumerate() {
        let [ours, theirs] = [&ours, &theirs].map(|samples| each(samples, |sample| sample[index]));
        table.row(work, "MiB", &ours, &format!("the release {RELEASE}"), &theirs)?;
    }
    table.print();
    Ok(())
}

async fn measure(world: &World) -> Result<()> {
    compare_with_release(world).await?;
    idle::add_apps(world).await?;
    settle(world).await?;
    let mut table = Table::new("idle");
    // One round measures both sides at once.
    let both = async |_: usize| round(world).await;
    table
        .compare(3, both, |table, [rounds]| {
            let mut row = |work, unit, figure: fn(&Costs) -> f64| {
                let [ours, theirs] = [0, 1].map(|side: usize| each(rounds, |sides| figure(&sides[side])));
                table.row(work, unit, &ours, "Kubernetes itself", &theirs)
            };
            row("requests to the API server, without watches", "a minute", |it| it.requests)?;
            row("processor time", "ms a second", |it| it.processor)?;
            row("proportional set size", "MiB", |it| it.memory)?;
            row("of that, anonymous memory", "MiB", |it| it.anonymous)
        })
        .await?;
    eprintln!("{}", Memory::now(world).await?);
    table.print();
    Ok(())
}

fn main() -> ExitCode {
    // The disk holds the images of two platforms, and must not come near the share at which they prune.
    k3s::choose_size(Size { disk: 2 * k3s::DISK, ..Size::default() });
    bko_testkit::enter::<Node>(|node, runtime| report::exit(runtime.block_on(World::tell(node, measure))))
}
