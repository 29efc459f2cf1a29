//! A command in a container that runs, joined to a socket. Shell.

mod channels;
mod unread;

use std::future::pending;
use std::io;

use bko_api::socket::{CHUNK, Socket, SocketInput, SocketOutput, WindowSize};
use bytes::BytesMut;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Status;
use kube::api::AttachParams;
use serde_json::json;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

pub(crate) use self::channels::Channels;
use self::unread::Sieve;
use super::one_off::{Input, SHELL, in_shell};
use crate::ops::context::{Context, Failure, Outcome, SILENCE_TIMEOUT, ask, failed};

/// The same command, in a terminal that has the user's size from its start. The size itself arrives a moment later.
pub(crate) fn sized(command: Vec<String>, size: Option<WindowSize>) -> Vec<String> {
    let Some(WindowSize { columns, rows }) = size else { return command };
    in_shell(&format!("stty rows {rows} cols {columns} 2>/dev/null; exec \"$@\""), command)
}

/// How a command ended.
#[derive(Debug, PartialEq)]
pub(crate) enum End {
    Code(i32),
    /// With the code that a shell has for it, and why.
    NotStarted(i32, String),
}

impl End {
    /// From the words of a container runtime.
    pub(crate) fn not_started(message: &str) -> Self {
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
}

/// Does the work, unless the client goes first.
pub(crate) async fn while_open<T>(closed: CancellationToken, work: impl Future<Output = Outcome<T>>) -> Outcome<T> {
    closed.run_until_cancelled(work).await.unwrap_or_else(|| Err(failed("the command was cancelled")))
}

pub(crate) async fn exec(
    ctx: &Context,
    (pod, container): (&str, Option<String>),
    command: Vec<String>,
    input: Input,
    Socket { input: typed, sizes, output: client, closed }: &mut Socket,
) -> Outcome<End> {
    let is_watched = input == Input::Stream
        && (command.first().is_some_and(|program| program == SHELL) || has_shell(ctx, pod, container.clone()).await);
    let (command, ended) = (if is_watched { unread::watched(command) } else { command }, CancellationToken::new());
    let (stdin, tty) = (input != Input::None, input == Input::Terminal);
    let params = AttachParams { container, stdin, stderr: !tty, tty, ..AttachParams::default() };
    let Channels { stdin: to, stdout, stderr, status, sizes: window, connection: _connection } =
        while_open(closed.clone(), Channels::open(ctx, pod, Some(command), &params)).await?;
    client.ready(json!({"input": input})).await;
    // A slow client still gets all of the output.
    let output = async {
        tokio::try_join!(copy(stdout, client), copy_errors(stderr, client, is_watched.then_some(&ended)))?;
        let lost = |_| failed(format!("the connection to pod {pod} was lost before the command finished"));
        status.await.map(End::of).map_err(lost)
    };
    tokio::select! {
        end = output => end,
        failure = feed_until(typed, to, &ended), if stdin => Err(failure),
        failure = resize(sizes, window), if tty => Err(failure),
        () = closed.cancelled() => Err(failed("the command was cancelled")),
    }
}

async fn has_shell(ctx: &Context, pod: &str, container: Option<String>) -> bool {
    let (pods, params) = (ctx.api::<Pod>(), AttachParams { container, ..AttachParams::default() });
    let probe = async {
        let mut process = pods.exec(pod, [SHELL, "-c", ":"], &params).await.ok()?;
        process.take_status()?.await
    };
    tokio::time::timeout(SILENCE_TIMEOUT / 2, probe).await.ok().flatten().map(End::of) == Some(End::Code(0))
}

/// Passes the input on, and closes it once the command has ended. It returns only if the input is cut off.
async fn feed_until(from: &mut SocketInput, mut to: impl AsyncWrite + Unpin, ended: &CancellationToken) -> Failure {
    if let Some(Err(failure)) = ended.run_until_cancelled(feed(from, &mut to, &mut false)).await {
        return failure;
    }
    drop(to.shutdown().await);
    pending().await
}

/// Copies the input to its end, or until nobody takes it, and closes `to`. `is_partial` holds from the first byte to the
/// last.
///
/// # Errors
/// The input is cut off. `to` then stays open, so that a part is not taken for the whole.
pub(crate) async fn feed(from: &mut SocketInput, mut to: impl AsyncWrite + Unpin, is_partial: &mut bool) -> Outcome {
    while let Some(chunk) = from.next().await? {
        *is_partial = true;
        if to.write_all(&chunk).await.is_err() {
            return Ok(());
        }
    }
    *is_partial = false;
    drop(to.shutdown().await);
    Ok(())
}

/// Tells each new size of the window. It never returns.
async fn resize(from: &mut watch::Receiver<Option<WindowSize>>, to: mpsc::Sender<WindowSize>) -> Failure {
    loop {
        // It fails when the command has ended.
        let _ = to.send(Socket::resized(from).await).await;
    }
}

async fn copy(mut from: impl AsyncRead + Unpin, to: &SocketOutput) -> io::Result<()> {
    let mut bytes = BytesMut::with_capacity(CHUNK);
    while from.read_buf(&mut bytes).await? > 0 {
        to.print(bytes.split()).await;
        bytes.reserve(CHUNK / 2);
    }
    Ok(())
}

/// `ended` learns of the mark of [`unread`].
async fn copy_errors(
    mut from: impl AsyncRead + Unpin,
    to: &SocketOutput,
    ended: Option<&CancellationToken>,
) -> io::Result<()> {
    let mut sieve = Sieve::default();
    loop {
        let mut bytes = Vec::with_capacity(CHUNK / 8);
        if from.read_buf(&mut bytes).await? == 0 {
            return Ok(());
        }
        if let Some(ended) = ended.filter(|_| sieve.pass(&mut bytes)) {
            ended.cancel();
        }
        to.complain(bytes).await;
    }
}

/// Relays one connection to a port of a pod, until the pod ends it.
pub(crate) async fn forward(ctx: &Context, (pod, port): (&str, u16), socket: &mut Socket) -> Outcome {
    let tunnel =
        ask(format!("reach pod {pod}"), bko_runtime::port_forward::Tunnel::open(&ctx.api(), pod, port)).await?;
    let (from, to) = tokio::io::split(tunnel.into_stream());
    socket.output.ready(json!({"input": Input::Stream})).await;
    let inward = async {
        feed(&mut socket.input, to, &mut false).await?;
        pending().await
    };
    tokio::select! {
        copied = copy(from, &socket.output) => Ok(copied?),
        cut = inward => cut,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_status_has_the_exit_code_or_what_could_not_start() {
        let end = |status| End::of(bko_base::json::from_value(&status).unwrap());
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
