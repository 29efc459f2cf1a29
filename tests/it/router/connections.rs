//! Time-outs and the end of a server, on real sockets.

use std::sync::Arc;
use std::time::Duration;

use bko_farm::route::Timeouts;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::memory::{Memory, Step};
use super::{SHOP, SHOP_KEY, Server, open};

const SHORT: Duration = Duration::from_millis(200);
const LONG: Duration = Duration::from_secs(3600);

const PATIENT: Timeouts = Timeouts { header: LONG, read: LONG, write: LONG, idle: LONG, shutdown: LONG };

const HEALTH: &str = "GET /healthz HTTP/1.1\r\nHost: x\r\n\r\n";

fn route() -> String {
    format!("POST /route HTTP/1.1\r\nHost: x\r\nContent-Length: {}\r\n\r\n{SHOP}", SHOP.len())
}

async fn connect(server: &Server) -> TcpStream {
    TcpStream::connect(server.address).await.unwrap()
}

/// Whatever the server says until it closes; a reset is a close.
async fn rest(stream: &mut TcpStream) -> String {
    let mut bytes = Vec::new();
    let _ = crate::within(stream.read_to_end(&mut bytes)).await;
    String::from_utf8(bytes).unwrap()
}

/// The head of one answer without a body.
async fn head(stream: &mut TcpStream) -> String {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.push(char::from(stream.read_u8().await.unwrap()));
    }
    head
}

#[tokio::test]
async fn a_head_that_trickles_in_is_cut() {
    let memory = Arc::new(Memory::new());
    let server = Server::start(open(), &memory, Timeouts { header: SHORT, ..PATIENT }).await;
    let mut silent = connect(&server).await;
    let mut trickling = connect(&server).await;
    for byte in HEALTH.bytes() {
        if trickling.write_all(&[byte]).await.is_err() {
            break;
        }
        tokio::time::sleep(SHORT / 8).await;
    }
    assert_eq!(rest(&mut trickling).await, "");
    assert_eq!(rest(&mut silent).await, "");
    server.stop().await;
}

#[tokio::test]
async fn an_idle_connection_may_idle_longer_than_a_head_may_take() {
    let memory = Arc::new(Memory::new());
    let server = Server::start(open(), &memory, Timeouts { header: SHORT, ..PATIENT }).await;
    let mut stream = connect(&server).await;
    for _ in 0..2 {
        stream.write_all(HEALTH.as_bytes()).await.unwrap();
        assert!(head(&mut stream).await.starts_with("HTTP/1.1 200 OK\r\n"));
        tokio::time::sleep(2 * SHORT).await;
    }
    // But a second head may take no longer than the first.
    stream.write_all(b"GET /heal").await.unwrap();
    assert_eq!(rest(&mut stream).await, "");
    server.stop().await;
}

#[tokio::test]
async fn an_idle_connection_is_closed_in_the_end() {
    let memory = Arc::new(Memory::new());
    let server = Server::start(open(), &memory, Timeouts { idle: SHORT, ..PATIENT }).await;
    let mut stream = connect(&server).await;
    stream.write_all(HEALTH.as_bytes()).await.unwrap();
    assert!(rest(&mut stream).await.starts_with("HTTP/1.1 200 OK\r\n"));
    server.stop().await;
}

#[tokio::test]
async fn a_body_that_does_not_come_is_refused() {
    let memory = Arc::new(Memory::new());
    let server = Server::start(open(), &memory, Timeouts { read: SHORT, ..PATIENT }).await;
    let mut stream = connect(&server).await;
    stream.write_all(b"POST /route HTTP/1.1\r\nHost: x\r\nContent-Length: 50\r\n\r\n{").await.unwrap();
    let answer = rest(&mut stream).await;
    assert!(answer.starts_with("HTTP/1.1 400 "), "{answer}");
    assert!(answer.to_lowercase().contains("\r\nconnection: close\r\n"), "{answer}");
    assert!(answer.ends_with("\r\n\r\nbad request: timed out reading the body\n"), "{answer}");
    server.stop().await;
}

#[tokio::test]
async fn a_large_body_is_answered_even_while_it_is_being_sent() {
    let memory = Arc::new(Memory::new());
    let server = Server::start(open(), &memory, PATIENT).await;
    let mut stream = connect(&server).await;
    let head = "POST /route HTTP/1.1\r\nHost: x\r\nContent-Length: 200000\r\n\r\n{\"repo\":\"";
    stream.write_all(head.as_bytes()).await.unwrap();
    stream.write_all(&vec![b'r'; 200_000 - 9]).await.unwrap();
    let answer = rest(&mut stream).await;
    assert!(answer.ends_with("\r\n\r\nbad request: http: request body too large\n"), "{answer}");
    server.stop().await;
}

#[tokio::test]
async fn an_answer_that_takes_too_long_is_cut_and_its_build_released() {
    let memory = Arc::new(Memory::new());
    let server = Server::start(open(), &memory, Timeouts { write: SHORT, ..PATIENT }).await;
    let mut stream = connect(&server).await;
    stream.write_all(route().as_bytes()).await.unwrap();
    assert_eq!(rest(&mut stream).await, "");
    memory.until(|seen| seen.calls.contains_key(&Step::End)).await;
    assert_eq!(memory.inflight(SHOP_KEY), Some(0));
    server.stop().await;
}

#[tokio::test]
async fn a_server_that_ends_answers_what_was_asked_and_takes_nothing_new() {
    let memory = Arc::new(Memory::new());
    let server = Server::start(open(), &memory, PATIENT).await;
    let (mut open_call, mut idle) = (connect(&server).await, connect(&server).await);
    idle.write_all(HEALTH.as_bytes()).await.unwrap();
    head(&mut idle).await;
    open_call.write_all(route().as_bytes()).await.unwrap();
    memory.until(|seen| seen.calls.contains_key(&Step::Wait)).await;
    server.shutdown.cancel();
    assert_eq!(rest(&mut idle).await, "", "an idle connection is closed at once");
    while TcpStream::connect(server.address).await.is_ok() {
        tokio::task::yield_now().await;
    }
    assert!(!server.done.is_finished());
    memory.let_pods_become_ready();
    let answer = rest(&mut open_call).await;
    assert!(answer.starts_with("HTTP/1.1 200 OK\r\n") && answer.contains("\"ready\":true}\n"), "{answer}");
    server.stop().await;
    assert_eq!(memory.inflight(SHOP_KEY), Some(1), "the client has its endpoint and will build");
}

#[tokio::test]
async fn a_server_that_cuts_a_call_releases_its_build_before_it_is_gone() {
    let memory = Arc::new(Memory::new());
    let server = Server::start(open(), &memory, Timeouts { shutdown: SHORT, ..PATIENT }).await;
    let mut stream = connect(&server).await;
    stream.write_all(route().as_bytes()).await.unwrap();
    memory.until(|seen| seen.calls.contains_key(&Step::Wait)).await;
    server.stop().await;
    assert_eq!(memory.inflight(SHOP_KEY), Some(0));
    assert_eq!(rest(&mut stream).await, "");
}

#[test]
fn the_time_outs_are_the_reference_s() {
    let seconds = Duration::from_secs;
    let timeouts = Timeouts::new(seconds(180));
    let want = Timeouts {
        header: seconds(5),
        read: seconds(15),
        write: seconds(210),
        idle: seconds(60),
        shutdown: seconds(5),
    };
    assert_eq!(timeouts, want);
    assert_eq!(Timeouts::new(Duration::ZERO).write, seconds(30));
}

/// A listener with so many places.
async fn crowded(connections: usize) -> (std::net::SocketAddr, tokio_util::sync::CancellationToken) {
    use bko_runtime::http::{self, Bounds};
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let app = axum::Router::new()
        .route("/healthz", axum::routing::get(|| async { "ok" }))
        .route("/slow", axum::routing::get(|| async { tokio::time::sleep(Duration::from_millis(600)).await }));
    let shutdown = tokio_util::sync::CancellationToken::new();
    tokio::spawn(http::run(listener, app, Bounds::new("test", PATIENT, connections), None, shutdown.clone()));
    (address, shutdown)
}

#[tokio::test]
async fn whoever_asks_is_served_however_many_ask_nothing() {
    let (address, shutdown) = crowded(20).await;
    let mut slow = TcpStream::connect(address).await.unwrap();
    slow.write_all(b"GET /slow HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n").await.unwrap();
    let mut crowd = Vec::new();
    for number in 0..300 {
        let mut stream = TcpStream::connect(address).await.unwrap();
        let begin: [&[u8]; 4] =
            [b"", b"GET /hea", HEALTH.as_bytes(), b"POST /x HTTP/1.1\r\nHost: x\r\nContent-Length: 9\r\n\r\n{"];
        let _ = stream.write_all(begin[number % 4]).await;
        crowd.push(stream);
        if number % 50 == 0 {
            // A probe comes in, and is answered.
            let mut probe = TcpStream::connect(address).await.unwrap();
            probe.write_all(HEALTH.as_bytes()).await.unwrap();
            assert!(head(&mut probe).await.starts_with("HTTP/1.1 200 OK\r\n"));
        }
    }
    assert!(rest(&mut slow).await.starts_with("HTTP/1.1 200 OK\r\n"), "one that is being answered is not ended");
    // The first have long made way.
    assert_eq!(rest(&mut crowd[0]).await, "");
    let mut open = 0;
    for stream in &mut crowd {
        let silent = tokio::time::timeout(Duration::from_millis(5), async {
            let mut bytes = [0; 512];
            while !matches!(stream.read(&mut bytes).await, Ok(0) | Err(_)) {}
        });
        open += usize::from(silent.await.is_err());
    }
    assert!(open <= 20, "{open} are still open");
    shutdown.cancel();
}

#[tokio::test]
async fn a_head_has_so_many_bytes_and_no_more() {
    let (address, shutdown) = crowded(20).await;
    for (bytes, status) in [(12_000, "200"), (40_000, "431")] {
        let mut stream = TcpStream::connect(address).await.unwrap();
        let padding = "p".repeat(bytes);
        let head = format!("GET /healthz HTTP/1.1\r\nHost: x\r\nConnection: close\r\nX-P: {padding}\r\n\r\n");
        let _ = stream.write_all(head.as_bytes()).await;
        let mut answer = vec![0; 12];
        stream.read_exact(&mut answer).await.unwrap();
        assert_eq!(String::from_utf8(answer).unwrap(), format!("HTTP/1.1 {status}"));
    }
    shutdown.cancel();
}
