//! `app tunnel`, and what it shares with `app open`: a port of this machine that leads into the project. Shell.

use std::future::pending;

use bko_api::WebSocket;
use bko_api_client::{Received, Request, Session};
use bko_apps_core::bindings::AddonKind;
use bko_engine::cli::report;
use bko_runtime::os::Stops;
use bko_runtime::port_forward;
use clap::Args;
use reqwest::Url;
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use super::addons;
use crate::api::NoDetails;
use crate::cli::session::Cli;
use crate::data::api::sockets::{CONNECT_TO_RESOURCE, REVEAL_LOGIN};
use crate::data::ops::addons::{Resource, server};
use crate::ops::{Outcome, failed};
use crate::processes::cli::remote;

/// The call that opens one connection of a tunnel.
type Tunnel = Request<(), NoDetails, WebSocket<NoDetails>>;

#[derive(Args)]
pub(crate) struct TunnelArgs {
    /// The name of a database or Redis add-on in the project
    name: String,
    /// postgres, mariadb or redis, if several add-ons have that name
    #[arg(long)]
    kind: Option<AddonKind>,
    /// The local port on 127.0.0.1. 0 picks a free port [default: 15432, 13306 or 16379 if that is free, or else any]
    #[arg(long, value_name = "PORT")]
    port: Option<u16>,
}

pub(crate) async fn run(cli: &Cli, args: TunnelArgs) -> Outcome {
    let app = &cli.open().await?;
    let kind = addons::kind_of(app, &args.name, args.kind, "exists", Resource::exists).await?;
    let addon = [kind.name(), &args.name];
    let call = || app.call(CONNECT_TO_RESOURCE, &addon);
    // A server on this machine may have the usual port, and a tool must not mistake the one for the other.
    let listener = listen(cli, call(), args.port, 10_000 + server::endpoint(kind)?.port).await?;
    let (login, address) = (app.call(REVEAL_LOGIN, &addon).send().await?, listener.local_addr()?);
    let mut url = Url::parse(&login.url).map_err(|_| failed(format!("the URL of {} cannot be read", args.name)))?;
    let moved = url.set_ip_host(address.ip()).and(url.set_port(Some(address.port())));
    moved.map_err(|()| failed(format!("the URL of {} has no host", args.name)))?;
    cli.say(&format!("{kind} {} is available at this local address until you press Ctrl-C:", args.name));
    let result = json!({"kind": kind, "name": args.name, "port": address.port(), "url": url.as_str()});
    // `show` would hide the password. A parsed URL has no control characters.
    report::print(&if cli.json { result.to_string() } else { url.into() })?;
    serve(cli, &listener, call).await
}

/// Takes a port, once a first connection has shown that the way is open.
pub(crate) async fn listen(cli: &Cli, call: Tunnel, port: Option<u16>, usual: u16) -> Outcome<TcpListener> {
    connect(cli, call).await?.close().await;
    port_forward::listen(port, usual).await
}

/// Relays each connection through a socket of its own, until the user interrupts it.
pub(crate) async fn serve(cli: &Cli, listener: &TcpListener, call: impl Fn() -> Tunnel) -> Outcome {
    let (mut stops, call) = (Stops::listen()?, &call);
    let each = |client| async move {
        let relayed = async { relay(cli, client, connect(cli, call()).await?).await };
        relayed.await.err().and_then(|failure| failure.error).inspect(|why| cli.say(&format!("warning: {why}")));
    };
    tokio::select! {
        () = port_forward::accept(listener, each) => Ok(()),
        _ = stops.next() => Ok(()),
    }
}

async fn connect(cli: &Cli, call: Tunnel) -> Outcome<Session<NoDetails>> {
    let mut session = call.connect(&NoDetails {}).await?;
    while !matches!(remote::next(cli, &mut session).await?, Received::Ready(_)) {}
    Ok(session)
}

/// Browsers cut connections all the time, so it is no failure if the client does.
async fn relay(cli: &Cli, mut client: TcpStream, mut session: Session<NoDetails>) -> Outcome {
    drop(client.set_nodelay(true));
    let ((mut from, mut to), input) = (client.split(), session.input());
    let outward = async {
        let mut buffer = vec![0; bko_api::socket::CHUNK];
        while let Ok(count) = from.read(&mut buffer).await {
            if count == 0 {
                input.end().await;
                return pending().await;
            }
            input.send(buffer[..count].to_vec()).await;
        }
    };
    let inward = async {
        loop {
            match remote::next(cli, &mut session).await? {
                Received::Output(bytes) if to.write_all(&bytes).await.is_ok() => {}
                _ => return Ok(()),
            }
        }
    };
    tokio::select! {
        () = outward => Ok(()),
        ended = inward => ended,
    }
}
