//! Runs `ledger.py`, an app with a SQLite database. Python has another build of SQLite than the product.

use std::path::Path;
use std::process::{Command, Stdio};

use crate::process;
use anyhow::{Context as _, Result, ensure};
use tokio::io::AsyncReadExt as _;
use tokio::process::Child;

fn command(verb: &str, file: &Path, options: &[&str]) -> Command {
    let mut command = Command::new("/usr/bin/python3");
    command.args(["-c", include_str!("ledger.py"), verb]).arg(file).args(options);
    command
}

pub async fn run(verb: &str, file: &Path, options: &[&str]) -> Result<String> {
    process::output(command(verb, file, options)).await
}

/// The number of commits in a database that may be in use.
pub async fn commits(file: &Path) -> Result<u64> {
    Ok(run("commits", file, &[]).await?.trim().parse()?)
}

/// The number of commits in a restored database. It must pass `integrity_check`, and have no journal beside it.
pub async fn check(file: &Path) -> Result<u64> {
    for suffix in ["-wal", "-shm", "-journal"] {
        let mut journal = file.as_os_str().to_owned();
        journal.push(suffix);
        ensure!(!Path::new(&journal).exists(), "{journal:?} has come back");
    }
    Ok(run("check", file, &[]).await?.trim().parse()?)
}

/// Commits until it is dropped.
pub struct Writer(Child);

impl Writer {
    /// Returns after the first commit.
    pub async fn start(file: &Path, options: &[&str]) -> Result<Self> {
        let mut command = tokio::process::Command::from(command("write", file, options));
        let mut child = command.stdout(Stdio::piped()).kill_on_drop(true).spawn()?;
        child.stdout.as_mut().context("no pipe")?.read_u8().await.context("the writer has ended")?;
        Ok(Self(child))
    }

    /// Kills it. Fails if one of its commits has failed.
    pub async fn stop(mut self) -> Result<()> {
        ensure!(self.0.try_wait()?.is_none(), "the backup has made a commit fail");
        Ok(self.0.kill().await?)
    }
}
