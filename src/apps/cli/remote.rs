//! A command in a container that runs, joined to the user's input and output. Shell.

mod unread;

use std::cell::Cell;
use std::future::pending;
use std::io::{self, IsTerminal as _, Write};
use std::pin::pin;
use std::time::Duration;

use bko_engine::cli::exit::Failure;
use bko_engine::cli::{report, screen};
use futures::SinkExt as _;
use futures::channel::mpsc::Sender;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Status;
use kube::api::{AttachParams, TerminalSize};
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader};
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

use self::unread::Sieve;
use super::session::Cli;
use super::terminal::{Raw, pass_input};
use crate::colour;
use crate::ops::one_off::{Input, SHELL, in_shell};
use crate::ops::{Context, Outcome, SILENCE_TIMEOUT, ask, failed};

const BUFFER: usize = 64 << 10;

/// The same command, in a terminal that has the user's size from its start. The size itself arrives a moment later.
pub(super) fn sized(command: Vec<String>) -> Vec<String> {
    let screen::Size { columns, rows } = screen::size();
    in_shell(&format!("stty rows {rows} cols {columns} 2>/dev/null; exec \"$@\""), command)
}

/// How a command ended.
#[derive(Debug, PartialEq)]
pub(super) enum End {
    Code(i32),
    /// With the code that a shell has for it, and why.
    NotStarted(i32, String),
}

impl End {
    /// From the words of a container runtime.
    pub(super) fn not_started(message: &str) -> Self {
        let named = message.split_once("exec: \"").and_then(|(_, rest)| rest.split_once("\": "));
        match named {
            Some((program, why)) if why.contains("not found") || why.contains("no such file") => {
                Self::NotStarted(127, format!("\"{program}\" was not found in the image"))
            }
            Some((program, why)) => {
                Self::NotStarted(126, format!("cannot run \"{program}\": {}", why.trim_end_matches(": unknown")))
            }
            None => Self::NotStarted(128, format!("the command could not start: {message}")),
        }
    }

    fn of(status: Status) -> Self {
        let mut causes = status.details.into_iter().flat_map(|details| details.causes.unwrap_or_default());
        let code = causes.find(|cause| cause.reason.as_deref() == Some("ExitCode"));
        match code.and_then(|cause| cause.message?.parse().ok()) {
            Some(code) => Self::Code(code),
            None if status.status.as_deref() == Some("Success") => Self::Code(0),
            None => Self::not_started(&status.message.unwrap_or_default()),
        }
    }

    /// The exit code. A command that did not start cannot say why, so this does.
    pub(super) fn tell(self) -> i32 {
        match self {
            Self::Code(code) => code,
            Self::NotStarted(code, why) => {
                report::complain(&format!("error: {why}"));
                code
            }
        }
    }
}

pub(super) async fn exec(
    cli: &Cli,
    ctx: &Context,
    (pod, container): (&str, Option<String>),
    command: Vec<String>,
    input: Input,
) -> Outcome<End> {
    let is_watched = input == Input::Stream
        && (command.first().is_some_and(|program| program == SHELL) || has_shell(ctx, pod, container.clone()).await);
    let (command, ended) = (if is_watched { unread::watched(command) } else { command }, CancellationToken::new());
    let (tty, size) = (input == Input::Terminal, Some(BUFFER));
    let params = AttachParams {
        container,
        stdin: input != Input::None,
        stdout: true,
        stderr: !tty,
        tty,
        max_stdin_buf_size: size,
        max_stdout_buf_size: size,
        max_stderr_buf_size: size,
    };
    let mut process = ask(format!("enter pod {pod}"), ctx.api::<Pod>().exec(pod, command, &params)).await?;
    let lost = || failed(format!("the connection to pod {pod} broke off before the command ended"));
    let status = process.take_status().ok_or_else(lost)?;
    let _raw = tty.then(Raw::enter).transpose()?;
    let (out, err) = (process.stdout(), process.stderr());
    let mut output = pin!(async {
        let is_result = !cli.json;
        let is_terminal = if is_result { io::stdout().is_terminal() } else { io::stderr().is_terminal() };
        let to: Box<dyn Write> = if is_result { Box::new(report::stdout()) } else { Box::new(io::stderr()) };
        let errors = copy(err, io::stderr(), io::stderr().is_terminal(), is_watched.then_some(&ended));
        tokio::try_join!(copy(out, to, is_terminal && !tty, None), errors)
    });
    let mut status = pin!(status);
    let status = tokio::select! {
        copied = &mut output => copied.map(|_| status)?.await,
        status = &mut status => {
            // After a broken connection the output never ends.
            tokio::time::timeout(Duration::from_secs(1), output).await.ok().transpose()?;
            status
        }
        failure = feed_until(process.stdin(), &ended) => return Err(failure),
        () = resize(process.terminal_size()) => None,
    };
    status.map(End::of).ok_or_else(lost)
}

async fn has_shell(ctx: &Context, pod: &str, container: Option<String>) -> bool {
    let (pods, params) = (ctx.api::<Pod>(), AttachParams { container, ..AttachParams::default() });
    let probe = async {
        let mut process = pods.exec(pod, [SHELL, "-c", ":"], &params).await.ok()?;
        process.take_status()?.await
    };
    tokio::time::timeout(SILENCE_TIMEOUT / 2, probe).await.ok().flatten().map(End::of) == Some(End::Code(0))
}

/// The same as [`feed`], but the input is closed once the command has ended.
async fn feed_until(mut to: Option<impl AsyncWrite + Unpin>, ended: &CancellationToken) -> Failure {
    let is_partial = Cell::default();
    let failure = ended.run_until_cancelled(feed(to.as_mut(), &is_partial)).await;
    if let Some(failure) = failure {
        return failure;
    }
    if let Some(to) = &mut to {
        drop(to.shutdown().await);
    }
    pending().await
}

/// Passes standard input on. It returns only if that cannot be read.
pub(super) async fn feed(to: Option<impl AsyncWrite + Unpin>, is_partial: &Cell<bool>) -> Failure {
    if let Some(to) = to
        && let Err(error) = pass_input(to, is_partial).await
    {
        return failed(format!("cannot read standard input: {error}"));
    }
    pending().await
}

/// Tells the size of the window, and each new one. It never returns.
async fn resize(sizes: Option<Sender<TerminalSize>>) {
    if let (Some(mut sizes), Ok(mut changes)) = (sizes, signal(SignalKind::window_change())) {
        loop {
            let screen::Size { columns, rows } = screen::size();
            if sizes.send(TerminalSize { width: columns, height: rows }).await.is_err() {
                break;
            }
            changes.recv().await;
        }
    }
    pending().await
}

/// Copies bytes as they are, or else lines without control sequences. `ended` learns of the mark of [`unread`].
async fn copy(
    from: Option<impl AsyncRead + Unpin>,
    mut to: impl Write,
    as_text: bool,
    ended: Option<&CancellationToken>,
) -> io::Result<()> {
    let Some(mut from) = from.map(|from| BufReader::with_capacity(BUFFER, from)) else { return Ok(()) };
    let (mut bytes, mut sieve) = (Vec::with_capacity(BUFFER), Sieve::default());
    loop {
        bytes.clear();
        let mut piece = (&mut from).take(BUFFER as u64);
        let count =
            if as_text { piece.read_until(b'\n', &mut bytes).await? } else { piece.read_buf(&mut bytes).await? };
        if let Some(ended) = ended
            && sieve.pass(&mut bytes)
        {
            ended.cancel();
        }
        match count {
            0 => return Ok(()),
            _ if bytes.is_empty() => {}
            _ if as_text => writeln!(to, "{}", colour::plain(String::from_utf8_lossy(&bytes).trim_end()))?,
            _ => to.write_all(&bytes)?,
        }
        to.flush()?;
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_status_has_the_exit_code_or_what_could_not_start() {
        let end = |status| End::of(serde_json::from_value(status).unwrap());
        assert_eq!(end(json!({"status": "Success"})), End::Code(0));
        let details = json!({"causes": [{"reason": "ExitCode", "message": "7"}]});
        assert_eq!(end(json!({"status": "Failure", "details": details})), End::Code(7));
        for (said, code, why) in [
            ("exec: \"rake\": executable file not found in $PATH: unknown", 127, "\"rake\" was not found in the image"),
            ("exec: \"./a\": stat ./a: no such file or directory", 127, "\"./a\" was not found in the image"),
            ("exec: \"/etc\": permission denied: unknown", 126, "cannot run \"/etc\": permission denied"),
        ] {
            let message = format!("OCI runtime exec failed: unable to start container process: {said}");
            assert_eq!(end(json!({"status": "Failure", "message": message})), End::NotStarted(code, why.into()));
        }
    }
}
