//! The `sh` blocks for one host of `docs/farm/start.md`.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, bail, ensure};
use bko_testkit::host::{Farm, PROGRAMS, ROOM, Who};

use crate::farm::Machine;

const BASE: &str = "FROM busybox:1.37\n";

pub(crate) async fn the_first_steps_end_in_a_cached_build(machine: Arc<Machine>) -> anyhow::Result<()> {
    let page = std::fs::read_to_string("docs/farm/start.md")?;
    let section = page.split("\n## ").find(|section| section.starts_with("On one host")).context("no such section")?;
    let blocks: Vec<_> = section.split("```sh\n").skip(1).filter_map(|rest| rest.split("```").next()).collect();
    let ["bko-install up\n", first, second] = blocks[..] else { bail!("other blocks: {blocks:?}") };
    // The first block, with a state folder and ports of this test's own.
    let mut farm = Farm::up(&machine.tools, Who::Root, &[]).await?;

    // No registry can be reached, so this machine's busybox stands for the base image.
    ensure!(first.contains(BASE), "{first}");
    let first = first.replace(BASE, "FROM scratch\nCOPY busybox /bin/sh\n");
    let home = Path::new(ROOM).join("guide");
    std::fs::create_dir_all(home.join("hello"))?;
    std::fs::copy("/usr/bin/busybox", home.join("hello/busybox"))?;

    let run = async |script: &str| {
        let mut shell = tokio::process::Command::new("sh");
        shell.args(["-ec", &format!("exec 2>&1\n{script}")]).current_dir(&home).env_clear();
        shell.env("PATH", format!("{PROGRAMS}:/usr/bin:/bin")).env("HOME", &home).env("BKO_STATE_DIR", &farm.state);
        let output = shell.output().await?;
        let said = String::from_utf8(output.stdout)?;
        ensure!(output.status.success(), "{said}");
        Ok(said)
    };
    let cold = run(&first).await?;
    ensure!(cold.contains("RUN echo hello") && !cold.contains("CACHED"), "{cold}");
    let warm = run(&format!("cd hello\n{second}")).await?;
    let mut after_step = warm.lines().skip_while(|line| !line.contains("RUN echo hello")).skip(1);
    ensure!(after_step.next().is_some_and(|line| line.ends_with(" CACHED")), "{warm}");
    ensure!(home.join("hello.tar").metadata()?.len() > 0 && warm.contains("\ngithub.com/acme/hello "), "{warm}");
    farm.stop().await
}
