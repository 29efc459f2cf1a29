//! Runs a story of `tests/dashboard/browser`: a script for Node.js that uses the dashboard as a person would.
//!
//! A story is given JSON in `$BKO_GIVEN`. It asks its test for something by printing the line `[WHAT, WITH]`, and reads
//! the answer as a line of JSON.

use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, anyhow, ensure};
use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};

use crate::{Late, ROOT, repository, tools};

/// The exit code of a story that has only missed a deadline.
const LATE: i32 = 75;

pub struct Story {
    name: String,
    command: Command,
}

impl Story {
    pub fn new(name: &str, given: &Value) -> Result<Self> {
        Self::through(Command::new("env"), name, given)
    }

    /// `wrapper` becomes the rest of its command line.
    pub fn through(mut wrapper: Command, name: &str, given: &Value) -> Result<Self> {
        let folder = tools::cache()?.join("dashboard");
        ensure!(folder.join("node").is_file(), "not installed: Node.js\n\nhint: run `make tools`");
        wrapper.arg(folder.join("node")).arg(repository().join(format!("tests/dashboard/browser/{name}.js")));
        wrapper.env("NODE_PATH", folder.join("node_modules")).env("BKO_GIVEN", given.to_string());
        Ok(Self { name: name.into(), command: wrapper })
    }

    /// Runs one that asks for nothing.
    pub async fn tell(self) -> Result<()> {
        self.tell_with(async |what, _| Err(anyhow!("nobody answers {what:?}"))).await
    }

    /// Runs it to its end, and answers what it asks.
    pub async fn tell_with(self, mut answer: impl AsyncFnMut(String, Value) -> Result<Value>) -> Result<()> {
        let (log, mut command) =
            (format!("{ROOT}/logs/story-{}.log", self.name), tokio::process::Command::from(self.command));
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(std::fs::File::create(&log)?);
        let mut child = command.kill_on_drop(true).spawn().context("starting Node.js")?;
        let mut answers = child.stdin.take().context("no pipe")?;
        let mut questions = BufReader::new(child.stdout.take().context("no pipe")?).lines();
        while let Some(line) = questions.next_line().await? {
            let (what, with) = serde_json::from_str(&line).with_context(|| format!("the story prints {line:.200}"))?;
            let answered = answer(what, with).await.with_context(|| format!("the story asks {line:.200}"))?;
            answers.write_all(format!("{answered}\n").as_bytes()).await?;
        }
        let status = child.wait().await?;
        let said = String::from_utf8_lossy(&std::fs::read(log)?).into_owned();
        ensure!(status.code() != Some(LATE), Late(format!("the story {:?}:\n{said}", self.name)));
        ensure!(status.success(), "the story {:?} ended with {status}:\n{said}", self.name);
        eprint!("{said}");
        Ok(())
    }
}
