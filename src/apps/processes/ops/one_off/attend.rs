//! A one-off command from its pod's start to its deletion, joined to a socket. Shell.
//!
//! Attaching to a container misses what it has printed so far. So without a terminal only the input is attached, and
//! the output is the log. With one, the container only waits, and the command is started in it.

use std::future::pending;

use bko_api::socket::{Socket, SocketInput, SocketOutput, WindowSize};
use bko_apps_core::api::{InstanceExit, Release};
use k8s_openapi::api::core::v1::Pod;
use kube::api::AttachParams;
use serde_json::json;

use super::{CONTAINER, Input, SHELL, create, delete, start_error, started};
use crate::data::ops::addons::wake::wake;
use crate::logs::ops::logs;
use crate::ops::context::{Context, Failure, Outcome, POLL_INTERVAL, SILENCE_TIMEOUT, failed, instant};
use crate::ops::event::Event;
use crate::processes::ops::exec::{self, Channels, End};
use crate::processes::ops::instances;

/// Returns the name of its pod, which is gone by then, and how it ended.
pub(crate) async fn run(
    ctx: &Context,
    release: &Release,
    process: Option<&str>,
    command: &[String],
    (input, size): (Input, Option<WindowSize>),
    socket: &mut Socket,
) -> Outcome<(String, End)> {
    exec::while_open(socket.closed.clone(), wake(ctx)).await?;
    let mut input = allowed(ctx, input, &socket.output).await;
    loop {
        let (name, words) = create(ctx, release, process, command, input).await?;
        ctx.emit(Event::Notice(format!("Running in pod {name}, release v{}", release.spec.number)));
        let (words, closed) = (exec::sized(words, size), socket.closed.clone());
        let result = exec::while_open(closed, attend(ctx, &name, input, words, socket)).await;
        let evicted = ctx.get::<Pod>(&name).await.ok().flatten().as_ref().and_then(InstanceExit::for_temporary_files);
        if delete(ctx, &name).await.is_err() {
            let warning = format!("delete the pod with `kubectl -n {} delete pod {name}`", ctx.namespace);
            ctx.emit(Event::CacheWarning(warning));
        }
        if let Some(exit) = evicted {
            let hint = InstanceExit::temporary_files_hint(process.or(release.spec.main_process()).unwrap_or_default());
            return Err(failed(format!("the command {}", exit.message)).hint(hint));
        }
        if let Some(end) = result? {
            return Ok((name, end));
        }
        ctx.warn(format!("the image has no {SHELL}, so the command gets no terminal"));
        input = Input::Stream;
    }
}

/// A command still runs for those whose Role is older than these rights.
async fn allowed(ctx: &Context, input: Input, client: &SocketOutput) -> Input {
    if input != Input::None
        && let Err(Failure { error: Some(why), hint, .. }) =
            ctx.may_stream(if input == Input::Terminal { "exec" } else { "attach" }).await
    {
        client.complain(format!("warning: the command gets no input: {why}; {}\n", hint.unwrap_or_default())).await;
        return Input::None;
    }
    input
}

/// How the command ended. None if the container cannot wait for a terminal.
async fn attend(
    ctx: &Context,
    name: &str,
    input: Input,
    command: Vec<String>,
    socket: &mut Socket,
) -> Outcome<Option<End>> {
    started(ctx, name).await?;
    if let Some(why) = start_error(ctx, name).await {
        return Ok((input != Input::Terminal).then(|| End::not_started(&why)));
    }
    if input == Input::Terminal {
        let end = exec::exec(ctx, (name, Some(CONTAINER.into())), command, input, socket).await?;
        super::waiting::finish(ctx, name, &end).await;
        return Ok(Some(end));
    }
    let client = &socket.output;
    client.ready(json!({"input": input})).await;
    let print = |line: String| async move {
        client.print(line + "\n").await;
        Ok(())
    };
    let code = tokio::select! {
        code = logs::to_end(ctx, name, CONTAINER, None, print) => code?,
        failure = attach(ctx, name, &mut socket.input, client), if input == Input::Stream => return Err(failure),
    };
    code.map(|code| Some(End::Code(code)))
        .ok_or_else(|| failed(format!("pod {name} was stopped before the command finished")))
}

/// Passes the input on. It returns only if a command that still runs cannot have it.
async fn attach(ctx: &Context, name: &str, input: &mut SocketInput, client: &SocketOutput) -> Failure {
    let params = AttachParams::default().container(CONTAINER).stdin(true).stdout(false).stderr(false);
    let attached = Channels::open(ctx, name, None, &params).await;
    let is_unread = attached.is_err();
    let failure = match attached {
        Err(failure) => failure,
        Ok(Channels { stdin, status, connection: _connection, .. }) => {
            let mut is_partial = false;
            let end = tokio::select! {
                Err(failure) = exec::feed(input, stdin, &mut is_partial) => return failure,
                end = status => end.ok(),
            };
            match end {
                Some(status) if status.status.as_deref() != Some("Success") => {
                    failed(format!("cannot attach to pod {name}: {}", status.message.unwrap_or_default()))
                }
                // The runtime closes the command's input when the connection ends.
                None if is_partial => {
                    client.complain(format!("warning: pod {name} did not receive all of standard input\n")).await;
                    failed(format!("the connection to pod {name} was lost"))
                }
                _ => return pending().await,
            }
        }
    };
    // A command may end before it has read anything, and its pod tells of that a moment later.
    let start = instant();
    while start.elapsed() < SILENCE_TIMEOUT / 2 {
        let pod = ctx.get::<Pod>(name).await.ok().flatten();
        if pod.is_some_and(|pod| instances::state(&pod, CONTAINER).is_some_and(|state| state.terminated.is_some())) {
            return pending().await;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    // A script hands on its own input, which is mostly empty. A proxy without WebSockets must not end its command.
    if is_unread {
        if let Some(why) = &failure.error {
            client.complain(format!("warning: the command gets no input: {why}\n")).await;
        }
        if matches!(input.next().await, Ok(None)) {
            return pending().await;
        }
    }
    failure.hint("if the command needs no input, pass --no-input")
}
