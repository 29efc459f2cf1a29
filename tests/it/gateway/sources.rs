//! The routing API behind the gateway: it sees each client, and believes our gateways only.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bko_farm::client::api_trust;
use bko_farm::gateway::directory::API;
use bko_farm::gateway::source::{Relayed, SourceKey};
use bko_farm::route::{self, Metrics, RateLimit, Router, Timeouts};
use bko_runtime::http::Bounds;
use bko_runtime::tls::{Certificate, Files};
use rcgen::ExtendedKeyUsagePurpose;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_util::sync::CancellationToken;

use super::farm::{DAEMON, Farm, RawDaemon, config, ruled, within};
use super::hellos;
use crate::router::memory::Memory;
use crate::router::tokens;
use bko_testkit::daemon::Authority;

const NAME: &str = "api.builds.example.org";

fn key(token: &str) -> Option<SourceKey> {
    SourceKey::of(&token.parse().unwrap())
}

/// An API that lets each source present one wrong token.
struct Api {
    address: SocketAddr,
    tls: TlsConnector,
}

impl Api {
    async fn start() -> Self {
        Self::limited(Bounds::API).await
    }

    /// With room for so many connections.
    async fn limited(connections: usize) -> Self {
        let (authority, folder) = (Authority::new(), tempfile::tempdir().unwrap());
        let pair = authority.issue(&[NAME], ExtendedKeyUsagePurpose::ServerAuth);
        let files = Files { certificate: folder.path().join("tls.crt"), key: folder.path().join("tls.key") };
        std::fs::write(&files.certificate, pair.0).unwrap();
        std::fs::write(&files.key, pair.1).unwrap();
        let acceptor = Certificate::read(files).unwrap().acceptor().unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let config = route::Config { source_rate: RateLimit::new(0.001, 1).unwrap(), ..tokens() };
        let router = Router::new(config, Arc::new(Memory::ready()), Metrics::default(), None);
        let listener = Relayed { listener, key: key("ours").unwrap() };
        let timeouts = Timeouts { header: Duration::from_secs(60), ..Timeouts::new(Duration::ZERO) };
        let bounds = Bounds::new("api", timeouts, connections);
        tokio::spawn(route::run(listener, router, bounds, Some(acceptor), CancellationToken::new()));
        Self { address, tls: api_trust(Some(authority.pem().as_bytes())).unwrap().into() }
    }

    /// A gateway with this token. Its load balancer is at 127.0.0.9.
    async fn gateway(&self, token: &str) -> Farm {
        let farm = Farm::start(ruled(|rules| rules.proxy_from = "127.0.0.9".parse().unwrap())).await;
        farm.directory.set_source_key(key(token));
        farm.list(API, &[self.address]);
        farm
    }

    /// The status of a call with a wrong token, from 127.0.0.`from`.
    async fn guess(&self, from: u8, to: SocketAddr, header: &[u8]) -> u16 {
        guess_on(self.connect(from, to, header).await).await
    }

    /// A connection from 127.0.0.`from` that has shaken hands and asked nothing.
    async fn connect(&self, from: u8, to: SocketAddr, header: &[u8]) -> TlsStream<TcpStream> {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, from], 0).into()).unwrap();
        let mut stream = socket.connect(to).await.unwrap();
        stream.write_all(header).await.unwrap();
        within(self.tls.connect(NAME.try_into().unwrap(), stream)).await.unwrap()
    }
}

/// The status of a call with a wrong token.
async fn guess_on(mut stream: TlsStream<TcpStream>) -> u16 {
    stream.write_all(b"GET /projects HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer no\r\n\r\n").await.unwrap();
    let mut head = [0; 12];
    within(stream.read_exact(&mut head)).await.unwrap();
    std::str::from_utf8(&head[9..]).unwrap().parse().unwrap()
}

#[tokio::test]
async fn wrong_tokens_of_one_client_lock_out_no_other() {
    let api = Api::start().await;
    let farm = api.gateway("ours").await;
    let balanced = ["PROXY TCP4 192.0.2.1 10.0.0.1 5 6\r\n", "PROXY TCP6 2001:db8::7 ::1 5 6\r\n"];
    for (from, header) in [(2, ""), (3, ""), (9, balanced[0]), (9, balanced[1])] {
        for want in [401, 429] {
            assert_eq!(api.guess(from, farm.address, header.as_bytes()).await, want, "{from} {header}");
        }
    }
    assert_eq!(api.guess(2, api.address, b"").await, 429, "the same source past the gateway");
    assert_eq!(api.guess(1, api.address, b"").await, 401, "the gateway's own address has spent nothing");
}

#[tokio::test]
async fn a_client_with_many_connections_evicts_its_own_and_not_anothers() {
    let api = Api::limited(3).await;
    let farm = api.gateway("ours").await;
    // The oldest: it would be the first to go if all counted as the gateway's.
    let modest = api.connect(2, farm.address, b"").await;
    let mut crowd = Vec::new();
    for _ in 0..3 {
        crowd.push(api.connect(3, farm.address, b"").await);
    }
    assert!(within(crowd[0].read_u8()).await.is_err(), "it has made way");
    assert_eq!(guess_on(modest).await, 401);
}

#[tokio::test]
async fn a_header_is_believed_from_our_gateways_only() {
    let api = Api::start().await;
    let foreign = api.gateway("theirs").await;
    // Neither holds up those that come later.
    let _silent = TcpStream::connect(api.address).await.unwrap();
    let mut halting = TcpStream::connect(api.address).await.unwrap();
    halting.write_all(b"\r\n").await.unwrap();
    for (last, want) in [(2, 401), (3, 429)] {
        assert_eq!(api.guess(last, foreign.address, b"").await, want, "a wrong MAC");
        let forged = [b"\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x0c".as_slice(), &[192, 0, 2, last, 10, 0, 0, 1, 0, 5, 0, 6]];
        assert_eq!(api.guess(7, api.address, &forged.concat()).await, want, "no MAC");
    }
    assert!(key(" ").is_none(), "anybody could make the key of a blank token");
}

#[tokio::test]
async fn a_daemon_gets_no_header() {
    let (farm, daemon) = (Farm::start(config()).await, RawDaemon::start().await);
    farm.directory.set_source_key(key("ours"));
    farm.list(DAEMON, &[daemon.address]);
    let hello = hellos::captured().swap_remove(0).2;
    let _client = farm.send(&hello).await;
    let mut received = vec![0; hello.len()];
    within(daemon.accept().await.read_exact(&mut received)).await.unwrap();
    assert_eq!(received, hello);
}
