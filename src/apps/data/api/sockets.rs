//! The WebSocket endpoints for the clients, dumps and tunnels of add-ons. Each connects only to a pod of the project in
//! the request's path.

use bko_api::need::DEVELOPER;
use bko_api::socket::Socket;
use bko_api::{Call, Endpoint, Operation, Reason, WebSocket};
use bko_apps_core::bindings::AddonKind;
use futures::{StreamExt as _, stream};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::data_loss;
use crate::api::NoDetails;
use crate::api::console::open;
use crate::data::api::addons::named;
use crate::data::ops::addons::import::{self, Imported};
use crate::data::ops::addons::server::{self, Server};
use crate::data::ops::backups::history::last_verified;
use crate::ops::{Context, Outcome, because, failed, usage};
use crate::processes::api::sockets::{CommandEnd, CommandStart, ended, project, refuse_instance, refuse_process};
use crate::processes::ops::exec::{self, End, while_open};
use crate::processes::ops::one_off::Input;

/// The formats of `pg_dump`. A MariaDB is always exported and imported as SQL.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema, clap::ValueEnum)]
#[serde(rename_all = "camelCase")]
pub(crate) enum DumpFormat {
    /// A compressed archive, for pg_restore
    #[default]
    Custom,
    /// SQL, for psql
    Plain,
}

/// An export of a database.
#[derive(Debug, Default, Deserialize, Serialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct ExportStart {
    /// What the output is.
    pub format: DumpFormat,
}

/// An import into a database.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ImportStart {
    /// What the input is. SQL runs as it is, in a transaction that the end of the input commits.
    pub format: DumpFormat,
    /// Whether all that the database holds is dropped first. Otherwise it must have no table. Unless the caller is an
    /// admin of the project, a new backup must be verified after the socket is ready and before the first input.
    #[serde(default)]
    pub replace: bool,
}

/// An import that is committed.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub(crate) struct ImportEnd {
    /// What the database was sent.
    pub bytes: u64,
    /// What may make it answer differently from the dump's source.
    pub warnings: Vec<String>,
}

/// How an add-on is signed in to.
#[derive(Deserialize, Serialize, JsonSchema)]
pub(crate) struct AddonLogin {
    /// Its address inside the cluster, with its password.
    pub url: String,
}

pub(crate) const OPEN_CLIENT: Operation<(), CommandStart, WebSocket<CommandEnd>> =
    Operation::get("/api/projects/{project}/resources/{kind}/{name}/client", "openClient", DEVELOPER)
        .summary("Runs psql, valkey-cli or redis-cli.")
        .audited_as("Open an add-on's client");
pub(crate) const IMPORT_DATABASE: Operation<(), ImportStart, WebSocket<ImportEnd>> =
    Operation::get("/api/projects/{project}/resources/{kind}/{name}/import", "importDatabase", DEVELOPER)
        .summary("Loads all of a dump, or none of it.")
        .audited_as("Import a dump");
pub(crate) const EXPORT_DATABASE: Operation<(), ExportStart, WebSocket<NoDetails>> =
    Operation::get("/api/projects/{project}/resources/{kind}/{name}/export", "exportDatabase", DEVELOPER)
        .summary("Downloads a dump.")
        .audited_as("Export a database");
pub(crate) const CONNECT_TO_RESOURCE: Operation<(), NoDetails, WebSocket<NoDetails>> =
    Operation::get("/api/projects/{project}/resources/{kind}/{name}/tunnel", "connectToResource", DEVELOPER)
        .summary("Relays one connection to its server.")
        .audited_as("Connect to an add-on");
pub(crate) const REVEAL_LOGIN: Operation<(), (), AddonLogin> =
    Operation::post("/api/projects/{project}/resources/{kind}/{name}/login", "revealLogin", DEVELOPER)
        .summary("Returns an add-on's URL, with its password.")
        .audited_as("Reveal an add-on's password");

pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        OPEN_CLIENT.connect(client),
        IMPORT_DATABASE.connect(load),
        EXPORT_DATABASE.connect(export),
        CONNECT_TO_RESOURCE.connect(to_addon),
        REVEAL_LOGIN.serve(login),
    ]
}

/// The kind and the name of the add-on in the request's path. Fails if that kind has no server.
fn addon_with_server(call: &Call) -> Outcome<(AddonKind, &str)> {
    let (kind, name) = named(call)?;
    server::endpoint(kind).map(|_| (kind, name))
}

async fn server(call: &Call, socket: &Socket) -> Outcome<(Context, Server)> {
    let ((kind, name), ctx) = (addon_with_server(call)?, project(call, socket).await?);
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
    let ((kind, name), needs_backup) = (named(&call)?, start.replace && !data_loss::is_allowed(&call));
    let earlier_backup = if needs_backup { last_verified(&ctx, kind.into(), name).await? } else { None };
    socket.output.ready(json!({"input": Input::Stream})).await;
    // The client may first back the database up, and no transaction must be open meanwhile.
    let first = socket.input.next().await?.ok_or_else(|| usage("the dump is empty"))?;
    if needs_backup && last_verified(&ctx, kind.into(), name).await? <= earlier_backup {
        let failure = data_loss::refusal("replace a database without a backup");
        return Err(
            failure.hint("nothing was changed; leave out --no-backup, or ask an admin of the project to run it")
        );
    }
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

async fn to_addon(call: Call, _: NoDetails, mut socket: Socket) -> Outcome<NoDetails> {
    let (ctx, server) = server(&call, &socket).await?;
    ctx.may_stream("portforward").await?;
    let target = (server.pod.as_str(), server::endpoint(named(&call)?.0)?.port);
    while_open(socket.closed.clone(), exec::forward(&ctx, target, &mut socket)).await.map(|()| NoDetails {})
}

async fn login(call: Call) -> Outcome<AddonLogin> {
    let (kind, name) = addon_with_server(&call)?;
    Ok(AddonLogin { url: server::url(&open(&call, drop).await?, kind, name).await? })
}
