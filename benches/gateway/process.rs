//! Child processes, and what `/proc` tells of them.

use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result, bail, ensure};

/// A child that is killed when this is dropped.
pub(crate) struct Process(pub(crate) Child);

impl Process {
    pub(crate) fn spawn(command: &mut Command) -> Result<Self> {
        command.spawn().map(Self).with_context(|| format!("run {:?}", command.get_program()))
    }

    /// Fails if it has ended.
    pub(crate) fn check(&mut self) -> Result<()> {
        match self.0.try_wait()? {
            Some(status) => bail!("it ended with {status}"),
            None => Ok(()),
        }
    }

    /// In MiB.
    pub(crate) fn resident(&self) -> Result<f64> {
        let text = std::fs::read_to_string(format!("/proc/{}/smaps_rollup", self.0.id()))?;
        let word = text.lines().find_map(|line| line.strip_prefix("Rss:")?.split_whitespace().next());
        Ok(word.context("the kernel tells no resident size")?.parse::<f64>()? / 1024.0)
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Runs a command to its end, and returns all that it printed.
pub(crate) fn output(command: &mut Command) -> Result<String> {
    let program = command.get_program().to_owned();
    let done = command.stdin(Stdio::null()).output().with_context(|| format!("run {program:?}"))?;
    let text = String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).trim().to_owned();
    ensure!(done.status.success(), "{program:?} failed: {text}");
    Ok(text)
}
