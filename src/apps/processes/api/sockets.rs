//! Commands, shells, dumps and tunnels. Each enters only a pod that it finds in the project of its path.

use axum::http::Method;
use bko_api::socket::Socket;
use bko_api::{Call, Endpoint, Reason};
use bko_apps_core::bindings::AddonKind;
use futures::{StreamExt as _, stream};
use kube::ResourceExt as _;
use serde_json::json;

use crate::api::console::open;
use crate::api::routes::change;
use crate::data::api::addons::named;
use crate::data::ops::addons::import::{self, Imported};
use crate::data::ops::addons::server::{self, Server};
use crate::data::ops::volumes;
use crate::ops::{Context, Event, Outcome, because, failed, usage};
use crate::processes::ops::exec::{self, End, while_open};
use crate::processes::ops::instances;
use crate::processes::ops::one_off::{self, Input, SHELL};
use crate::processes::wire::{
    AddonLogin, CommandEnd, CommandStart, DumpFormat, ExportStart, ImportEnd, ImportStart, NoDetails,
};

/// Buildpacks put their programs on the `PATH` through their launcher.
const BEST_SHELL: &str = "shell=$(command -v bash) || shell=/bin/sh; launcher=/cnb/lifecycle/launcher; \
    [ -x $launcher ] && exec $launcher -- \"$shell\"; exec \"$shell\"";

pub(crate) fn endpoints() -> Vec<Endpoint> {
    const VOLUME_SHELL: &str = "/api/projects/{project}/volumes/{volume}/shell";
    const APP_TUNNEL: &str = "/api/projects/{project}/tunnel";
    const CLIENT: &str = "/api/projects/{project}/resources/{kind}/{name}/client";
    const IMPORT: &str = "/api/projects/{project}/resources/{kind}/{name}/import";
    const EXPORT: &str = "/api/projects/{project}/resources/{kind}/{name}/export";
    const TUNNEL: &str = "/api/projects/{project}/resources/{kind}/{name}/tunnel";
    const LOGIN: &str = "/api/projects/{project}/resources/{kind}/{name}/login";
    let socket = |path, id, label, summary| change(Method::GET, path, id, label, summary);
    vec![
        socket("/api/projects/{project}/run", "runCommand", "Run a command", "Runs a command in a new instance.")
            .connects(answers!(run, socket)),
        socket("/api/projects/{project}/shell", "openShell", "Open a shell", "Opens a shell in a running instance.")
            .connects(answers!(shell, socket)),
        socket(VOLUME_SHELL, "openVolumeShell", "Open a volume", "Runs a shell in a new pod that mounts the volume.")
            .connects(answers!(volume_shell, socket)),
        socket(APP_TUNNEL, "connectToApp", "Connect to an app", "Relays one connection to `web`.")
            .connects(answers!(to_app, socket)),
        socket(CLIENT, "openClient", "Open an add-on's client", "Runs psql, valkey-cli or redis-cli.")
            .connects(answers!(client, socket)),
        socket(IMPORT, "importDatabase", "Import a dump", "Loads all of a dump, or none of it.")
            .connects(answers!(load, socket)),
        socket(EXPORT, "exportDatabase", "Export a database", "Downloads a dump.").connects(answers!(export, socket)),
        socket(TUNNEL, "connectToResource", "Connect to an add-on", "Relays one connection to its server.")
            .connects(answers!(to_addon, socket)),
        change(
            Method::POST,
            LOGIN,
            "revealLogin",
            "Reveal an add-on's password",
            "Returns an add-on's URL, with its password.",
        )
        .gives(answers!(login)),
    ]
}

/// The project of the path, whose events go to the client.
async fn project(call: &Call, socket: &Socket) -> Outcome<Context> {
    let client = socket.output.clone();
    open(call, move |event| client.report(&event)).await
}

fn ended(end: End, pod: String) -> CommandEnd {
    let (exit_code, error) = match end {
        End::Code(code) => (code, None),
        End::NotStarted(code, why) => (code, Some(why)),
    };
    CommandEnd { exit_code, error, pod, ..CommandEnd::default() }
}

fn refuse_instance(start: &CommandStart) -> Outcome {
    if start.instance.is_some() { Err(usage("instance: this parameter applies only to a shell")) } else { Ok(()) }
}

fn refuse_process(start: &CommandStart) -> Outcome {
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

/// The add-on of the path, if it has a server.
fn served(call: &Call) -> Outcome<(AddonKind, &str)> {
    let (kind, name) = named(call)?;
    server::endpoint(kind).map(|_| (kind, name))
}

async fn server(call: &Call, socket: &Socket) -> Outcome<(Context, Server)> {
    let ((kind, name), ctx) = (served(call)?, project(call, socket).await?);
    let server = Server::of(&ctx, kind, name).await?;
    Ok((ctx, server))
}

async fn database(call: &Call, socket: &Socket) -> Outcome<(Context, Server)> {
    if !named(call)?.0.is_database() {
        return Err(because(Reason::NotFound, "only Postgres and MariaDB add-ons have dumps"));
    }
    server(call, socket).await
}

async fn client(call: Call, start: CommandStart, mut socket: Socket) -> Outcome<CommandEnd> {
    refuse_instance(&start)?;
    refuse_process(&start)?;
    let (ctx, server) = server(&call, &socket).await?;
    let command = exec::sized(server.client(start.command), start.size.filter(|_| start.input == Input::Terminal));
    let end = exec::exec(&ctx, (&server.pod, Some(server.container)), command, start.input, &mut socket).await?;
    Ok(ended(end, server.pod))
}

async fn load(call: Call, start: ImportStart, mut socket: Socket) -> Outcome<ImportEnd> {
    let (ctx, server) = database(&call, &socket).await?;
    socket.output.ready(json!({"input": Input::Stream})).await;
    // The client may first back the database up, and no transaction must be open meanwhile.
    let first = socket.input.next().await?.ok_or_else(|| usage("the dump is empty"))?;
    let rest = stream::try_unfold(socket.input, |mut input| async move {
        Outcome::Ok(input.next().await?.map(|chunk| (chunk, input)))
    });
    let chunks = stream::iter([Ok(first)]).chain(rest).boxed();
    let loaded = import::load_chunks(&ctx, &server, chunks, start.format == DumpFormat::Custom, start.replace).await;
    loaded.map(|Imported { bytes, warnings }| ImportEnd { bytes, warnings })
}

async fn export(call: Call, start: ExportStart, mut socket: Socket) -> Outcome<NoDetails> {
    let (ctx, server) = database(&call, &socket).await?;
    let command = server.dump(if start.format == DumpFormat::Custom { "custom" } else { "plain" });
    match exec::exec(&ctx, (&server.pod, Some(server.container)), command, Input::None, &mut socket).await? {
        End::Code(0) => Ok(NoDetails {}),
        End::Code(code) => {
            let program = if named(&call)?.0 == AddonKind::MariaDb { "mariadb-dump" } else { "pg_dump" };
            Err(failed(format!("{program} exited with code {code}")).hint("see the lines above for the cause"))
        }
        End::NotStarted(_, why) => Err(failed(why)),
    }
}

/// Each connection looks for an instance, so that a tunnel outlasts a deploy.
async fn to_app(call: Call, _: NoDetails, mut socket: Socket) -> Outcome<NoDetails> {
    let ctx = project(&call, &socket).await?;
    ctx.may_stream("portforward").await?;
    let (pod, port) = instances::web(&ctx).await?;
    while_open(socket.closed.clone(), exec::forward(&ctx, (&pod, port), &mut socket)).await.map(|()| NoDetails {})
}

async fn to_addon(call: Call, _: NoDetails, mut socket: Socket) -> Outcome<NoDetails> {
    let (ctx, server) = server(&call, &socket).await?;
    ctx.may_stream("portforward").await?;
    let target = (server.pod.as_str(), server::endpoint(named(&call)?.0)?.port);
    while_open(socket.closed.clone(), exec::forward(&ctx, target, &mut socket)).await.map(|()| NoDetails {})
}

async fn login(call: Call) -> Outcome<AddonLogin> {
    let (kind, name) = served(&call)?;
    Ok(AddonLogin { url: server::url(&open(&call, drop).await?, kind, name).await? })
}
