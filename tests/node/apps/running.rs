//! A command that runs while the test goes on.

use std::process::Stdio;
use std::time::Instant;

use anyhow::{Context as _, Result, bail, ensure};
use bko_testkit::in_time;
use tokio::io::{AsyncBufReadExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdout};

use bko_testkit::apps::world::World;

/// The lines of both its outputs come in the order that a terminal would show. Each is logged when it is read.
pub(crate) struct Running {
    pub(crate) child: Child,
    lines: Lines<BufReader<ChildStdout>>,
    printed: String,
    folder: String,
    begun: Instant,
}

impl Running {
    pub(crate) fn start(world: &World, folder: &str, command: &str) -> Result<Self> {
        eprintln!("{folder} $ {command}");
        let mut child = world.shell(folder, &format!("exec {command} 2>&1"))?.stdout(Stdio::piped()).spawn()?;
        let lines = BufReader::new(child.stdout.take().context("no output")?).lines();
        Ok(Self { child, lines, printed: String::new(), folder: folder.to_owned(), begun: Instant::now() })
    }

    async fn next_line(&mut self) -> Result<Option<String>> {
        let line = in_time(&format!("a line after:\n{}", self.printed), self.lines.next_line()).await??;
        if let Some(line) = &line {
            eprintln!("{} {:>3} s | {line}", self.folder, self.begun.elapsed().as_secs());
            self.printed += &format!("{line}\n");
        }
        Ok(line)
    }

    /// Reads up to the next line with these words.
    pub(crate) async fn prints(&mut self, words: &str) -> Result<()> {
        while let Some(line) = self.next_line().await.with_context(|| format!("want {words:?}"))? {
            if line.contains(words) {
                return Ok(());
            }
        }
        bail!("want {words:?} in:\n{}", self.printed)
    }

    /// It must end with this code. Returns all that it has printed.
    pub(crate) async fn ends(mut self, code: i32) -> Result<String> {
        while self.next_line().await?.is_some() {}
        let status = in_time("the command ends", self.child.wait()).await??;
        ensure!(status.code() == Some(code), "it ended with {status}, want {code}:\n{}", self.printed);
        Ok(self.printed)
    }
}
