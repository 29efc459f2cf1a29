//! Runs a builder: in the foreground with its own output and our signals, or in the background with
//! its output kept for an error.

use std::io;
use std::process::Stdio;
use std::time::Duration;

use bko_base::shell;
use bko_runtime::os::{self, Stop, Stops};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::{Child, ChildStderr, Command as Process};
use tokio::time::sleep_until;

use super::builder::Command;
use super::clock::now;
use super::leaks::Lookout;
use super::output::Progress;
use crate::environment::Surroundings;

/// How long a builder that was asked to end may take.
const GRACE: Duration = Duration::from_secs(15);
/// How long a command that only writes a file may take.
const SHORT: Duration = Duration::from_secs(60);

/// Why a builder did not run.
#[derive(Debug, thiserror::Error)]
pub enum ExecuteError {
    /// It does not start.
    #[error("cannot run `{command}`")]
    Start {
        /// The command line.
        command: String,
        /// The cause.
        source: io::Error,
    },
    /// It cannot be waited for.
    #[error("cannot wait for the builder")]
    Wait(#[source] io::Error),
    /// It exits with an error.
    #[error("`{command}` failed: {said}")]
    Failed {
        /// The command line.
        command: String,
        /// The end of its output.
        said: String,
    },
}

/// A builder that has ended.
#[derive(Debug)]
pub(super) struct Ended {
    pub(super) code: u8,
    /// The signal that stopped it, if any.
    pub(super) stopped: Option<Stop>,
    /// The progress read from its output, if that was piped through us.
    pub(super) progress: Option<Progress>,
    /// The secrets that were seen in it.
    pub(super) lookout: Lookout,
}

fn process(command: &Command, surroundings: &Surroundings) -> Process {
    let mut words = command.iter();
    let mut process = Process::new(words.next().cloned().unwrap_or_default());
    process.args(words).kill_on_drop(true);
    surroundings.apply(&mut process);
    process
}

/// Runs a builder to its end. Off a terminal its messages pass through here,
/// byte for byte; on one they must not, or they would not be drawn.
pub(super) async fn attached(
    command: &Command,
    surroundings: &Surroundings,
    watched: Option<Lookout>,
    stops: &mut Stops,
) -> Result<Ended, ExecuteError> {
    let mut process = process(command, surroundings);
    if watched.is_some() {
        process.stderr(Stdio::piped());
    }
    // The options of a build may hold the credentials of its cold cache.
    let program = || shell::command_line(command.get(..1).unwrap_or_default());
    let mut child = process.spawn().map_err(|source| ExecuteError::Start { command: program(), source })?;
    let passing = child.stderr.take().zip(watched).map(|(stderr, lookout)| tokio::spawn(pass_through(stderr, lookout)));
    let (code, stopped) = wait(&mut child, stops).await.map_err(ExecuteError::Wait)?;
    let passed = match passing {
        // A child of the builder may keep the pipe open.
        Some(task) => tokio::time::timeout(Duration::from_secs(2), task).await.ok().and_then(Result::ok),
        None => None,
    };
    let (progress, lookout) = passed.unzip();
    Ok(Ended { code, stopped, progress, lookout: lookout.unwrap_or_default() })
}

/// Runs a builder that needs no daemon, with its own output; returns its exit code.
///
/// # Errors
/// It does not start, or cannot be waited for.
pub async fn plainly(command: &Command, surroundings: &Surroundings) -> Result<u8, ExecuteError> {
    let mut stops = Stops::listen().map_err(ExecuteError::Wait)?;
    Ok(attached(command, surroundings, None, &mut stops).await?.code)
}

async fn wait(child: &mut Child, stops: &mut Stops) -> io::Result<(u8, Option<Stop>)> {
    let mut stopped = None;
    let mut deadline = None;
    loop {
        let late = async {
            match deadline {
                Some(deadline) => sleep_until(deadline).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            status = child.wait() => {
                let code = os::code(status?);
                return Ok((stopped.map_or(code, Stop::code), stopped));
            }
            stop = stops.next() => {
                os::forward(child, stop);
                stopped.get_or_insert(stop);
                deadline.get_or_insert(now() + GRACE);
            }
            () = late => {
                child.start_kill()?;
                deadline = Some(now() + GRACE);
            }
        }
    }
}

async fn pass_through(mut stderr: ChildStderr, mut lookout: Lookout) -> (Progress, Lookout) {
    let mut progress = Progress::default();
    let mut buffer = vec![0; 16 * 1024];
    let mut ours = tokio::io::stderr();
    while let Ok(n @ 1..) = stderr.read(&mut buffer).await {
        let bytes = buffer.get(..n).unwrap_or_default();
        progress.read(bytes);
        lookout.read(bytes);
        // Ignore a closed output: the builder goes on.
        let _ = ours.write_all(bytes).await;
        let _ = ours.flush().await;
    }
    progress.end();
    (progress, lookout)
}

/// Runs a short command whose output nobody needs if it succeeds.
///
/// # Errors
/// The command fails, does not start or times out. A failure carries its last line of output.
pub(crate) async fn quietly(command: &Command, surroundings: &Surroundings) -> Result<(), ExecuteError> {
    printed(command, surroundings).await.map(drop)
}

/// Runs a short command, and returns its standard output.
///
/// # Errors
/// See [`quietly`].
pub async fn printed(command: &Command, surroundings: &Surroundings) -> Result<Vec<u8>, ExecuteError> {
    printed_within(SHORT, command, surroundings).await
}

/// Runs a command within a time limit, and returns its standard output.
pub(crate) async fn printed_within(
    limit: Duration,
    command: &Command,
    surroundings: &Surroundings,
) -> Result<Vec<u8>, ExecuteError> {
    let shown = || shell::command_line(command);
    let mut process = process(command, surroundings);
    let output = tokio::time::timeout(limit, process.stdin(Stdio::null()).output())
        .await
        .map_err(|_| ExecuteError::Failed { command: shown(), said: "timed out".into() })?
        .map_err(|source| ExecuteError::Start { command: shown(), source })?;
    if output.status.success() {
        return Ok(output.stdout);
    }
    let said = String::from_utf8_lossy(&output.stderr);
    let said = said.lines().rev().find(|line| !line.trim().is_empty()).unwrap_or("no error output").trim().to_owned();
    Err(ExecuteError::Failed { command: shown(), said })
}
