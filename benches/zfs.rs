//! A fork of a cache, as a clone and as a copy, on the same pool of `zfs-fuse`.

#![expect(clippy::disallowed_methods, reason = "a benchmark measures time")]

use std::io::Read as _;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::ensure;
use bko_testkit::bench::report;
use bko_testkit::host::{Farm, Who, cached, printed};
use bko_testkit::tools::Tools;
use bko_testkit::zfs::{pool, property, zfs};

use bko_testkit::bench::report::{Table, divisor, each};

const REPO: &str = "github.com/acme/shop";

/// A route gives up before a slow copy ends.
const PATIENCE: Duration = Duration::from_secs(900);

struct Machine {
    tools: Arc<Tools>,
}

impl bko_testkit::Tier for Machine {
    const NAME: &'static str = "local";
    const PROGRAMS: &'static [&'static str] = &["buildkitd", "buildctl", "buildx", "rootlesskit", "runc", "busybox"];

    async fn start(tools: Arc<Tools>) -> anyhow::Result<Self> {
        bko_testkit::host::furnish(&tools)?;
        Ok(Self { tools })
    }
}

/// The seconds until a fork's daemon serves, and the MB that its cache takes from the pool. Each file has 1 MB.
async fn fork(tools: &Tools, state: PathBuf, storage: &str, files: u64) -> anyhow::Result<(f64, f64)> {
    let flags = ["--allow-unisolated-forks", "--seed-forks=true", "--storage", storage];
    let mut farm = Farm::at(tools, Who::Root, &flags, state)?;
    farm.start().await?;
    let own = farm.route(REPO)?;
    farm.build(&own.endpoint, "forked").await?;
    farm.complete(&own)?;
    printed(farm.run("stop", &[&own.key])?)?;
    let (mut content, mut random) = (vec![0; 1_000_000], std::fs::File::open("/dev/urandom")?);
    for n in 0..files {
        random.read_exact(&mut content)?;
        let file = farm.state.join("caches").join(&own.key).join(format!("filler-{n}"));
        std::fs::write(file, &content)?;
    }
    let used = || {
        // A snapshot waits until all that was written is in the pool.
        zfs("snapshot bench@written")?;
        zfs("destroy bench@written")?;
        anyhow::Ok(property("used", "bench")?.parse::<f64>()? / 1e6)
    };
    let (before, begun) = (used()?, Instant::now());
    let fork = loop {
        match farm.route_as(REPO, true) {
            Err(_) if begun.elapsed() < PATIENCE => tokio::time::sleep(Duration::from_millis(100)).await,
            routed => break routed?,
        }
    };
    let measured = (begun.elapsed().as_secs_f64(), used()? - before);
    ensure!(farm.state.join("caches").join(&fork.key).join(format!("filler-{}", files - 1)).exists());
    ensure!(cached(&farm.build(&fork.endpoint, "forked").await?), "the fork began without a cache");
    for key in [&fork.key, &own.key] {
        printed(farm.run("rm", &["--cut-builds", key])?)?;
    }
    farm.stop().await?;
    Ok(measured)
}

async fn measure(tools: &Tools) -> anyhow::Result<()> {
    let (top, files, mut number) = (pool(tools, "bench", 4 << 30).await?, 100 / divisor(), 0);
    let side = async |side: usize| {
        number += 1;
        fork(tools, top.join(format!("farm{number}")), ["zfs", "dir"][side], files).await
    };
    let (seconds, room) = (|it: &(f64, f64)| it.0, |it: &(f64, f64)| it.1);
    let mut table = Table::new("zfs");
    let work = format!("a fork of a cache of {files} MB, until it serves");
    table
        .compare(3, side, |table, [clone, copy]| {
            table.row(&work, "s", &each(clone, seconds), "a copy", &each(copy, seconds))?;
            table.row("what it takes from the pool", "MB", &each(clone, room), "a copy", &each(copy, room))
        })
        .await?;
    table.print();
    Ok(())
}

fn main() -> ExitCode {
    bko_testkit::enter::<Machine>(|machine, runtime| report::exit(runtime.block_on(measure(&machine.tools))))
}
