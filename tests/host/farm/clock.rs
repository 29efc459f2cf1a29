//! A wall clock that jumps under a running `up`.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use anyhow::{Context as _, ensure};
use bko_testkit::held::Held;
use bko_testkit::host::{Farm, Who, printed};

use crate::farm::Machine;

/// Longer than what is left of a new certificate when it is renewed, and far longer than any build.
const AHEAD: i64 = 340 * 86_400;

/// The clock of one process: a library that is loaded before the C library, so
/// the executable must be a dynamic one.
struct Clock {
    library: PathBuf,
    file: PathBuf,
}

impl Clock {
    fn new(room: &Path) -> anyhow::Result<Self> {
        let clock = Self { library: room.join("clock.so"), file: room.join("clock") };
        let source = room.join("clock.c");
        std::fs::write(&source, include_str!("clock.c"))?;
        let compile = Command::new("cc").args(["-shared", "-fPIC", "-o"]).arg(&clock.library).arg(&source).output()?;
        printed(compile).context("cc")?;
        clock.set(0)?;
        Ok(clock)
    }

    fn set(&self, ahead: i64) -> anyhow::Result<()> {
        // Never half of it.
        let draft = self.file.with_extension("draft");
        std::fs::write(&draft, ahead.to_string())?;
        Ok(std::fs::rename(draft, &self.file)?)
    }
}

pub(crate) async fn a_clock_that_jumps_under_a_running_farm_cuts_nothing_and_loses_nothing(
    machine: Arc<Machine>,
) -> anyhow::Result<()> {
    let flags = ["--idle-seconds=1", "--adaptive-idle-max-seconds=0"];
    let mut farm = Farm::new(&machine.tools, Who::Root, &flags)?;
    let room = farm.state.with_extension("clock");
    std::fs::create_dir_all(&room)?;
    let clock = Clock::new(&room)?;
    farm.use_program(&bko_testkit::executable::dynamic());
    farm.set_env(&[("LD_PRELOAD", clock.library.as_path()), ("BKO_CLOCK", clock.file.as_path())]);
    farm.start().await?;
    let certificate = farm.state.join("certs/client/cert.pem");
    let first = std::fs::read(&certificate)?;

    // Forward, under a build: it counts as older than any build may be, but it runs.
    let routed = farm.route("github.com/acme/shop")?;
    let end = Held::new();
    let step = end.step();
    let mut build = tokio::process::Command::from(farm.buildctl_step(&routed.endpoint, "jumped", &step)?).spawn()?;
    farm.until("the build runs", |farm| {
        Ok(farm.project(&routed.key)?.summary.active_builds.is_some_and(|active| !active.is_empty()))
    })
    .await?;
    end.reached().await;
    let before = farm.daemons();
    clock.set(AHEAD)?;
    farm.until("it is told", |farm| Ok(farm.said().contains("clock of this host went forward by 11months"))).await?;
    farm.until("certificates that end by now are renewed", |_| Ok(std::fs::read(&certificate)? != first)).await?;
    // Another route comes and goes, so that the farm judges the project by the new time.
    farm.complete(&farm.route("github.com/acme/shop")?)?;
    farm.until("the daemon is kept", |farm| Ok(farm.said().contains("not scaled to zero"))).await?;
    ensure!(farm.daemons() == before, "its daemon was taken away\n{}", farm.said());
    end.release().await;
    ensure!(build.wait().await?.success(), "the build was cut\n{}", farm.said());
    farm.complete(&routed)?;
    // What is noted now lies ahead of what comes.
    let held = farm.route("github.com/acme/other")?;
    let ahead = std::fs::read(&certificate)?;

    clock.set(0)?;
    farm.until("it is told", |farm| Ok(farm.said().contains("clock of this host went back by 11months"))).await?;
    farm.until("certificates of the future are made anew", |_| Ok(std::fs::read(&certificate)? != ahead)).await?;
    ensure!(farm.is_registered(&held)?, "{held:?} is lost");
    farm.until("no daemon is kept for what lay ahead", |farm| Ok(farm.daemons().is_empty())).await?;
    for repo in ["github.com/acme/shop", "github.com/acme/other"] {
        let routed = farm.route(repo)?;
        farm.build(&routed.endpoint, "after-the-jump").await?;
        farm.complete(&routed)?;
    }
    farm.stop().await
}
