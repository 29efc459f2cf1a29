//! `bko-install up` on this host with real daemons: what a wake adds to a build, and what projects at zero cost.

#![expect(clippy::disallowed_methods, reason = "a benchmark measures time")]

use std::os::unix::net::UnixStream;
use std::process::{ExitCode, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use bko_farm::host::layout::Layout;
use bko_farm::host::record::StoredProject;
use bko_farm::host::store::Store;
use bko_farm_core::key::ProjectKey;
use bko_testkit::bench::report;
use bko_testkit::host::{Farm, ROOM, Who, cached, context, printed};
use bko_testkit::in_time;
use bko_testkit::tools::Tools;
use jiff::Timestamp;
use rustix::process::{Pid, Signal, kill_process};
use tokio::process::Command;
use tokio::time::sleep;

use bko_testkit::bench::report::{Table, divisor, each, in_turn};

const REPO: &str = "github.com/acme/shop";

struct Machine {
    tools: Arc<Tools>,
}

impl bko_testkit::Tier for Machine {
    const NAME: &'static str = "local";
    const PROGRAMS: &'static [&'static str] =
        &["buildkitd", "buildctl", "buildx", "rootlesskit", "runc", "newuidmap", "busybox", "setpriv"];

    async fn start(tools: Arc<Tools>) -> Result<Self> {
        bko_testkit::host::furnish(&tools)?;
        Ok(Self { tools })
    }
}

/// The milliseconds of a build that starts its daemon, and of the next one.
#[derive(Debug)]
struct Builds {
    woken: f64,
    warm: f64,
    are_cached: bool,
}

/// `build` returns what it printed. The first one counts from `begun`.
async fn twice(begun: Instant, build: impl AsyncFn() -> Result<String>) -> Result<Builds> {
    let first = build().await?;
    let woken = begun.elapsed().as_secs_f64() * 1e3;
    let second = build().await?;
    let warm = begun.elapsed().as_secs_f64() * 1e3 - woken;
    Ok(Builds { woken, warm, are_cached: cached(&first) && cached(&second) })
}

/// The project is at zero before, and again afterwards.
async fn through(farm: &mut Farm) -> Result<Builds> {
    let build = async || {
        let routed = farm.route(REPO)?;
        let printed = farm.build(&routed.endpoint, "bench").await?;
        farm.complete(&routed).map(|()| printed)
    };
    let builds = twice(Instant::now(), build).await?;
    farm.until("the daemon goes to zero", |farm| Ok(farm.daemons().is_empty())).await?;
    Ok(builds)
}

async fn by_hand(tools: &Tools) -> Result<Builds> {
    let socket = format!("{ROOM}/by-hand.sock");
    let (address, mut daemon) = (format!("--addr=unix://{socket}"), Command::from(tools.command("buildkitd")));
    daemon.args([&address, &format!("--root={ROOM}/by-hand"), "--containerd-worker=false"]);
    // The keeper of the sandbox removes what is below.
    let config = format!("{ROOM}/by-hand.toml");
    std::fs::write(&config, format!("[worker.oci]\ndefaultCgroupParent = \"/{}\"\n", bko_testkit::sandbox::cgroup()))?;
    let begun = Instant::now();
    let mut daemon = daemon.args(["--config", &config]).stderr(Stdio::null()).kill_on_drop(true).spawn()?;
    let listens = async {
        while UnixStream::connect(&socket).is_err() {
            sleep(Duration::from_millis(2)).await;
        }
    };
    in_time("buildkitd listens", listens).await?;
    let build = async || {
        let (folder, mut build) = (context("bench", 0.1)?, Command::from(tools.command("buildctl")));
        build.args([&address, "build", "--progress=plain", "--frontend=dockerfile.v0"]);
        build.args(["context", "dockerfile"].map(|part| format!("--local={part}={}", folder.display())));
        printed(build.output().await?)
    };
    let builds = twice(begun, build).await?;
    kill_process(daemon.id().and_then(|id| Pid::from_raw(id.cast_signed())).context("it has ended")?, Signal::TERM)?;
    daemon.wait().await?;
    Ok(builds)
}

async fn builds(tools: &Tools, table: &mut Table) -> Result<()> {
    let flags = ["--idle-seconds=1", "--adaptive-idle-max-seconds=0", "--log=warn"];
    let mut farms = [Farm::up(tools, Who::Root, &flags).await?, Farm::up(tools, Who::Ordinary, &flags).await?];
    let mut side = async |side: usize| match farms.get_mut(side) {
        Some(farm) => through(farm).await,
        None => by_hand(tools).await,
    };
    // This round fills the caches.
    in_turn::<3, _>(1, &mut side).await?;
    table
        .compare(5, side, |table, sides: &[Vec<Builds>; 3]| {
            ensure!(sides.iter().flatten().all(|builds| builds.are_cached), "a build ran its step: {sides:?}");
            let [root, ordinary, hand] = sides.each_ref().map(|side| each(side, |builds| builds.woken));
            table.row("a wake and a cached build", "ms", &root, "`buildkitd`, started by hand", &hand)?;
            table.row("the same as an ordinary user", "ms", &ordinary, "as root", &root)?;
            let [root, _, hand] = sides.each_ref().map(|side| each(side, |builds| builds.warm));
            table.row("a cached build on a warm daemon", "ms", &root, "`buildkitd`, kept by hand", &hand)
        })
        .await?;
    for farm in &mut farms {
        farm.stop().await?;
    }
    Ok(())
}

/// A farm that does not run, and has so many projects at zero. One is real, and the others are its copies.
async fn idle_farm(tools: &Tools, count: usize) -> Result<Farm> {
    let mut farm = Farm::up(tools, Who::Root, &["--log=warn"]).await?;
    let routed = farm.route(REPO)?;
    farm.complete(&routed)?;
    printed(farm.run("stop", &[&routed.key])?)?;
    farm.until("the daemon goes to zero", |farm| Ok(farm.daemons().is_empty())).await?;
    farm.stop().await?;
    let (mut store, records) = Store::open(&Layout::new(farm.state.clone())?)?;
    let (_, model) = records.iter().find(|(key, _)| **key == routed.key).context("no record")?;
    let copy = |n: usize| -> Result<(String, Option<Arc<StoredProject>>)> {
        let mut record = (**model).clone();
        let key = format!("p{n:016x}").parse::<ProjectKey>().map_err(|error| anyhow::anyhow!("{error}"))?;
        record.project.spec.key = key.to_string();
        record.project.spec.repo = format!("github.com/acme/idle-{n}");
        record.address = std::net::Ipv4Addr::from(0x7f40_0001 + u32::try_from(n)? * 2);
        record.project.metadata.creation_timestamp.iter_mut().for_each(|time| time.0 = Timestamp::now());
        Ok((key.to_string(), Some(Arc::new(record))))
    };
    store.write(&(1..count).map(copy).collect::<Result<Vec<_>>>()?)?;
    store.fold()?;
    Ok(farm)
}

async fn memory(tools: &Tools, table: &mut Table) -> Result<()> {
    let counts = [2000 / divisor() as usize, 1];
    let mut farms = [idle_farm(tools, counts[0]).await?, idle_farm(tools, counts[1]).await?];
    let side = async |side: usize| {
        let farm = &mut farms[side];
        farm.start().await?;
        sleep(Duration::from_secs(2)).await;
        let status = std::fs::read_to_string(format!("/proc/{}/status", farm.pid().context("it does not run")?))?;
        let resident = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).context("no VmRSS")?;
        ensure!(farm.projects()?.projects.len() == counts[side].min(500), "it does not know its projects");
        farm.stop().await?;
        Ok(resident.trim().trim_end_matches(" kB").parse::<f64>()? / 1024.0)
    };
    let work = format!("memory with {} idle projects", counts[0]);
    table.compare(3, side, |table, [many, one]| table.row(&work, "MiB", many, "with one", one)).await.map(drop)
}

async fn measure(tools: &Tools) -> Result<()> {
    let mut table = Table::new("one-host");
    builds(tools, &mut table).await?;
    memory(tools, &mut table).await?;
    table.print();
    Ok(())
}

fn main() -> ExitCode {
    bko_testkit::enter::<Machine>(|machine, runtime| report::exit(runtime.block_on(measure(&machine.tools))))
}
