//! Ports of 127.0.0.1 that lead into the cluster. IO: listeners in the sandbox and on the host, and their relays.
//!
//! The dashboard and the app have the same port on both sides, so the addresses that commands print work in a browser.

use std::io::ErrorKind;
use std::net::Ipv4Addr;

use anyhow::{Context as _, Result, bail};
use bko_testkit::sandbox;
use tokio::net::{TcpListener, TcpStream};

pub(crate) const APP_HOST: &str = "hello.apps.localhost";

const CONSOLE: &str = "console.bko-console.svc.cluster.local:8082";
const EDGE: &str = "bko-edge.bko-apps-edge.svc.cluster.local:443";
const GATEWAY: &str = "buildkit-operator-gateway.buildkit-operator.svc.cluster.local:1234";

const GATEWAY_PORT: u16 = 1234;
const FIRST_DASHBOARD_PORT: u16 = 8082;
const FIRST_HTTPS_PORT: u16 = 8443;
/// How many ports are tried on the host, counting up from the first.
const PORT_ATTEMPTS: u16 = 50;

/// Where the platform is reached.
pub(crate) struct Addresses {
    dashboard_port: u16,
    pub(crate) https_port: u16,
}

impl Addresses {
    /// Forwards the ports until the demo exits. The Services behind them need not exist yet.
    pub(crate) async fn forward() -> Result<Self> {
        // Only the demo's own builds use the gateway, so it has no port on the host.
        tokio::spawn(relay(listen_in_sandbox(GATEWAY_PORT).await?, GATEWAY));
        Ok(Self {
            dashboard_port: forward_on_both_sides(FIRST_DASHBOARD_PORT, CONSOLE).await?,
            https_port: forward_on_both_sides(FIRST_HTTPS_PORT, EDGE).await?,
        })
    }

    /// The console accepts plain HTTP at `localhost`, so no browser warns of a certificate.
    pub(crate) fn dashboard(&self) -> String {
        format!("http://localhost:{}", self.dashboard_port)
    }

    pub(crate) fn app(&self) -> String {
        format!("https://{APP_HOST}:{}", self.https_port)
    }
}

/// Listens on the first free port of the host after the dashboard's.
pub(crate) fn listen_beside_dashboard() -> Result<TcpListener> {
    listen_on_host(FIRST_DASHBOARD_PORT)
}

/// Returns the port that was free.
async fn forward_on_both_sides(first_port: u16, service: &'static str) -> Result<u16> {
    let on_host = listen_on_host(first_port)?;
    let port = on_host.local_addr()?.port();
    tokio::spawn(relay(on_host, service));
    tokio::spawn(relay(listen_in_sandbox(port).await?, service));
    Ok(port)
}

fn listen_on_host(first_port: u16) -> Result<TcpListener> {
    let last_port = first_port + PORT_ATTEMPTS - 1;
    for port in first_port..=last_port {
        let listener = match sandbox::listen_on_host(port) {
            Err(error) if error.kind() == ErrorKind::AddrInUse => continue,
            other => other.with_context(|| format!("cannot listen on port {port} of the host"))?,
        };
        listener.set_nonblocking(true)?;
        return Ok(TcpListener::from_std(listener)?);
    }
    bail!("the host's ports {first_port} to {last_port} are all in use")
}

async fn listen_in_sandbox(port: u16) -> Result<TcpListener> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await;
    listener.with_context(|| format!("cannot listen on port {port} of the node"))
}

async fn relay(listener: TcpListener, service: &'static str) {
    loop {
        match listener.accept().await {
            // A connection that fails is closed, and its client reports that.
            Ok((client, _)) => drop(tokio::spawn(relay_connection(client, service))),
            Err(error) if error.kind() == ErrorKind::ConnectionAborted => {}
            Err(error) => return eprintln!("error: the port that leads to {service} is closed: {error}"),
        }
    }
}

async fn relay_connection(mut client: TcpStream, service: &str) -> std::io::Result<()> {
    let mut server = TcpStream::connect(service).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    tokio::io::copy_bidirectional(&mut client, &mut server).await.map(drop)
}
