//! The WebSocket endpoints for commands, shells and the tunnel to an app. Each connects only to a pod of the project in
//! the request's path.

use bko_api::need::DEVELOPER;
use bko_api::socket::{Socket, WindowSize};
use bko_api::{Call, Endpoint, Operation, WebSocket};
use kube::ResourceExt as _;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::api::NoDetails;
use crate::api::console::open;
use crate::data::ops::volumes;
use crate::ops::{Context, Event, Outcome, usage};
use crate::processes::ops::exec::{self, End, while_open};
use crate::processes::ops::instances;
use crate::processes::ops::one_off::{self, Input, SHELL};

/// The script that starts bash, or else sh. It uses the buildpack launcher, which puts the programs on the `PATH`.
const BEST_SHELL: &str = "shell=$(command -v bash) || shell=/bin/sh; launcher=/cnb/lifecycle/launcher; \
    [ -x $launcher ] && exec $launcher -- \"$shell\"; exec \"$shell\"";

/// A command, and what it is joined to.
#[derive(Debug, Default, Deserialize, Serialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct CommandStart {
    /// Its words. One that has a space in it is a line for a shell. For an add-on, the arguments of its client.
    pub command: Vec<String>,
    /// What it gets as input.
    pub input: Input,
    /// The size of the terminal, if it gets one.
    pub size: Option<WindowSize>,
    /// Only of a shell: an instance such as `web.2`, or a process type.
    pub instance: Option<String>,
    /// Only of a one-off command: the process type whose image, variables, user and files it gets.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub process: Option<String>,
}

/// How a command has ended.
#[derive(Debug, Default, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct CommandEnd {
    /// Its exit code. It is 126 or 127 for a program that cannot be run or found.
    pub exit_code: i32,
    /// Why it could not start.
    pub error: Option<String>,
    /// Where it ran.
    pub pod: String,
    /// Of a shell: the name of that instance.
    pub instance: Option<String>,
    /// Of a one-off command: the release that it ran in.
    pub release: Option<u32>,
}

pub(crate) const RUN_COMMAND: Operation<(), CommandStart, WebSocket<CommandEnd>> =
    Operation::get("/api/projects/{project}/run", "runCommand", DEVELOPER)
        .summary("Runs a command in a new instance.")
        .audited_as("Run a command");
pub(crate) const OPEN_SHELL: Operation<(), CommandStart, WebSocket<CommandEnd>> =
    Operation::get("/api/projects/{project}/shell", "openShell", DEVELOPER)
        .summary("Opens a shell in a running instance.")
        .audited_as("Open a shell");
pub(crate) const OPEN_VOLUME_SHELL: Operation<(), CommandStart, WebSocket<CommandEnd>> =
    Operation::get("/api/projects/{project}/volumes/{volume}/shell", "openVolumeShell", DEVELOPER)
        .summary("Runs a shell in a new pod that mounts the volume.")
        .audited_as("Open a volume");
pub(crate) const CONNECT_TO_APP: Operation<(), NoDetails, WebSocket<NoDetails>> =
    Operation::get("/api/projects/{project}/tunnel", "connectToApp", DEVELOPER)
        .summary("Relays one connection to `web`.")
        .audited_as("Connect to an app");
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        RUN_COMMAND.connect(run),
        OPEN_SHELL.connect(shell),
        OPEN_VOLUME_SHELL.connect(volume_shell),
        CONNECT_TO_APP.connect(to_app),
    ]
}

/// Opens the project in the request's path, and sends its events to the client.
pub(crate) async fn project(call: &Call, socket: &Socket) -> Outcome<Context> {
    let client = socket.output.clone();
    open(call, move |event| client.report(&event)).await
}

pub(crate) fn ended(end: End, pod: String) -> CommandEnd {
    let (exit_code, error) = match end {
        End::Code(code) => (code, None),
        End::NotStarted(code, why) => (code, Some(why)),
    };
    CommandEnd { exit_code, error, pod, ..CommandEnd::default() }
}

pub(crate) fn refuse_instance(start: &CommandStart) -> Outcome {
    if start.instance.is_some() { Err(usage("instance: this parameter applies only to a shell")) } else { Ok(()) }
}

pub(crate) fn refuse_process(start: &CommandStart) -> Outcome {
    if start.process.is_some() {
        Err(usage("process: this parameter applies only to a one-off command"))
    } else {
        Ok(())
    }
}

async fn run(call: Call, start: CommandStart, mut socket: Socket) -> Outcome<CommandEnd> {
    refuse_instance(&start)?;
    if start.command.is_empty() {
        return Err(usage("command: expected a program and its arguments"));
    }
    let ctx = &project(&call, &socket).await?;
    let release = one_off::live_release(ctx).await?;
    let process = one_off::process_type(&release.spec, start.process.as_deref())?;
    let (pod, end) =
        one_off::attend::run(ctx, &release, process, &start.command, (start.input, start.size), &mut socket).await?;
    Ok(CommandEnd { release: Some(release.spec.number), ..ended(end, pod) })
}

async fn shell(call: Call, start: CommandStart, mut socket: Socket) -> Outcome<CommandEnd> {
    refuse_process(&start)?;
    let ctx = &project(&call, &socket).await?;
    let (instance, pod) = instances::running(ctx, start.instance.as_deref()).await?;
    ctx.may_stream("exec").await?;
    let script = |line: &str| vec![SHELL.into(), "-c".into(), line.into()];
    let command = match start.command.as_slice() {
        [] if start.input == Input::Terminal => exec::sized(script(BEST_SHELL), start.size),
        [] => script(BEST_SHELL),
        [line] if line.contains(char::is_whitespace) => instances::launched(ctx, &pod, script(line)).await?,
        _ => instances::launched(ctx, &pod, start.command).await?,
    };
    let (container, pod) = (instances::container(&pod), pod.name_any());
    ctx.emit(Event::Notice(format!("Connecting to {instance}, pod {pod}")));
    let end = exec::exec(ctx, (&pod, container), command, start.input, &mut socket).await?;
    Ok(CommandEnd { instance: Some(instance), ..ended(end, pod) })
}

async fn volume_shell(call: Call, start: CommandStart, mut socket: Socket) -> Outcome<CommandEnd> {
    refuse_instance(&start)?;
    refuse_process(&start)?;
    let (ctx, volume) = (&project(&call, &socket).await?, call.parameter("volume"));
    let (pod, end) = volumes::shell::run(ctx, volume, start.command, (start.input, start.size), &mut socket).await?;
    Ok(ended(end, pod))
}

/// Tunnels one connection to the app. Each connection picks an instance anew, so that a tunnel survives a deploy.
async fn to_app(call: Call, _: NoDetails, mut socket: Socket) -> Outcome<NoDetails> {
    let ctx = project(&call, &socket).await?;
    ctx.may_stream("portforward").await?;
    let (pod, port) = instances::web(&ctx).await?;
    while_open(socket.closed.clone(), exec::forward(&ctx, (&pod, port), &mut socket)).await.map(|()| NoDetails {})
}
