//! The check with real TLS: the same bytes come back through each proxy, after a half-close.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use rustls::pki_types::PrivateKeyDer;
use rustls::{ClientConfig, ClientConnection, RootCertStore, ServerConfig, ServerConnection, StreamOwned};

use crate::Bench;
use crate::poller::PATIENCE;
use crate::wire::{self, SINK_PORT};

const MEBIBYTES: u32 = 8;

/// Comes last: its server takes the port of the sink.
pub(crate) fn check(bench: Bench) -> Result<String> {
    let running = bench.start_all()?;
    drop(bench.sink);
    let (client, server) = configs()?;
    let listener = TcpListener::bind(wire::address(SINK_PORT))?;
    std::thread::spawn(move || {
        for socket in listener.incoming().flatten() {
            // The client tells of a failure.
            let _ = echo(socket, server.clone());
        }
    });
    let bytes: Vec<u8> = (0..MEBIBYTES << 18).flat_map(u32::to_le_bytes).collect();
    for (proxy, running) in bench.proxies.iter().zip(&running) {
        let back = ask(running.port, client.clone(), &bytes).with_context(|| format!("{}, TLS", proxy.name))?;
        ensure!(back == bytes, "{} changed the bytes of a TLS stream", proxy.name);
    }
    Ok(format!("**Real TLS:** {MEBIBYTES} MiB went up and, after a half-close, came back equal through each."))
}

fn configs() -> Result<(Arc<ClientConfig>, Arc<ServerConfig>)> {
    let made = rcgen::generate_simple_self_signed([wire::server_name()])?;
    let (certificate, key) = (made.cert.der().clone(), PrivateKeyDer::Pkcs8(made.signing_key.serialize_der().into()));
    let mut roots = RootCertStore::empty();
    roots.add(certificate.clone())?;
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let client = ClientConfig::builder_with_provider(provider.clone()).with_safe_default_protocol_versions()?;
    let server = ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions()?;
    Ok((
        Arc::new(client.with_root_certificates(roots).with_no_client_auth()),
        Arc::new(server.with_no_client_auth().with_single_cert(vec![certificate], key)?),
    ))
}

fn echo(socket: TcpStream, config: Arc<ServerConfig>) -> Result<()> {
    let (mut stream, mut bytes) = (StreamOwned::new(ServerConnection::new(config)?, socket), Vec::new());
    stream.read_to_end(&mut bytes)?;
    // The answer waits for the end of the client's half, so that the proxy must carry it over.
    stream.sock.read_to_end(&mut Vec::new())?;
    stream.write_all(&bytes)?;
    stream.conn.send_close_notify();
    Ok(stream.flush()?)
}

fn ask(port: u16, config: Arc<ClientConfig>, bytes: &[u8]) -> Result<Vec<u8>> {
    let socket = TcpStream::connect(wire::address(port))?;
    socket.set_read_timeout(Some(PATIENCE))?;
    socket.set_write_timeout(Some(PATIENCE))?;
    let mut stream = StreamOwned::new(ClientConnection::new(config, wire::server_name().try_into()?)?, socket);
    stream.write_all(bytes)?;
    stream.conn.send_close_notify();
    stream.flush()?;
    stream.sock.shutdown(Shutdown::Write)?;
    let mut back = Vec::new();
    stream.read_to_end(&mut back)?;
    Ok(back)
}
