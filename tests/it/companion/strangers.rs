//! Silent connections to a companion, whose endpoints steps of builds can reach.

use std::path::Path;
use std::time::Duration;

use bko_testkit::Part;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpStream, UnixStream};

use crate::{until, within};

/// The memory that a companion's container requests. It has no limit.
const REQUEST: u64 = 32 << 20;

/// Says nothing, or half of something, and waits to be sent away.
async fn stranger(mut stream: impl AsyncRead + AsyncWrite + Unpin, begin: &[u8]) {
    let _ = stream.write_all(begin).await;
    let mut bytes = [0; 256];
    while !matches!(stream.read(&mut bytes).await, Ok(0) | Err(_)) {}
}

async fn healthy(address: &str) -> bool {
    let Ok(mut stream) = TcpStream::connect(address).await else { return false };
    let _ = stream.write_all(b"GET /healthz HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n").await;
    let mut answer = String::new();
    let _ = stream.read_to_string(&mut answer).await;
    answer.starts_with("HTTP/1.1 200 ")
}

/// Connects, and waits while the socket's backlog is full.
async fn connect(socket: &Path) -> UnixStream {
    loop {
        match UnixStream::connect(socket).await {
            Err(error) if error.kind() == std::io::ErrorKind::WouldBlock => {
                tokio::time::sleep(Duration::from_millis(5)).await
            }
            connected => return connected.unwrap(),
        }
    }
}

/// The most memory that a process has had, in bytes.
fn peak(pid: u32) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let line = status.lines().find(|line| line.starts_with("VmHWM:")).unwrap();
    line.split_whitespace().nth(1).unwrap().parse::<u64>().unwrap() << 10
}

#[tokio::test]
async fn whoever_says_nothing_to_a_companion_is_sent_away() {
    let folder = tempfile::tempdir().unwrap();
    let control = folder.path().join("control.sock");
    let (_reserved, address) = crate::reserved();
    let address = address.to_string();
    let companion = tokio::process::Command::new(crate::executable())
        .args(["companion", "--buildkit-addr=unix:///nowhere", "--listen", &address])
        .arg("--control-socket")
        .arg(&control)
        .arg("--cache-dir")
        .arg(Path::new("/"))
        .stderr(std::process::Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    until("it serves", async || healthy(&address).await).await;
    let pid = companion.id().unwrap();
    let before = peak(pid);
    let mut strangers = tokio::task::JoinSet::new();
    // Either is far more than it has places for.
    for number in 0..if Part::Release.runs() { 15_000 } else { 1500 } {
        let begin: &[u8] = if number % 2 == 0 { b"" } else { b"GET /healthz HTTP/1.1\r\nHost" };
        strangers.spawn(stranger(TcpStream::connect(&address).await.unwrap(), begin));
        strangers.spawn(stranger(connect(&control).await, begin));
        assert!(number % 100 != 0 || healthy(&address).await, "a probe is not answered beside {number}");
    }
    assert!(healthy(&address).await);
    within(async { while strangers.join_next().await.is_some() {} }).await;
    let grown = peak(pid).saturating_sub(before);
    // The request is for the optimised executable.
    assert!(grown < REQUEST || !Part::Release.runs(), "strangers cost {} MiB", grown >> 20);
}
