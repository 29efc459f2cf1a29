//! What the event loops add: pipes and their refusal, fairness, and the options of dialled sockets.

use std::process::Command;

use bko_farm::gateway::Config;
use bko_testkit::repetitions;
use futures::future::join_all;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::farm::{DAEMON, Farm, RawDaemon, config, narrow, noise, prove, proven_pair, read_all, within};

/// Set while the kernel is made to refuse pipes or splices.
pub(super) const NO_PIPES: &str = "CHILD_HAS_NO_PIPES";
/// The modules whose tests use sockets. Only the first has bulk.
const MODULES: [&str; 5] = ["relay", "routing", "limits", "wake", "proxy"];

/// Runs the gateway's tests on sockets again, while strace lets a system call fail.
fn again_with(call: &str, error: &str, modules: &[&str]) {
    let log = tempfile::NamedTempFile::new().unwrap();
    let mut strace = Command::new("strace");
    strace.args(["--follow-forks", "--seccomp-bpf", "--quiet=all", "--output"]).arg(log.path());
    strace.args([format!("--trace={call}"), format!("--inject={call}:error={error}")]);
    strace.arg(std::env::current_exe().unwrap()).env(NO_PIPES, "1").arg("--test-threads=2");
    strace.args(modules.iter().map(|module| format!("gateway::{module}::")));
    let output = strace.output().expect("strace; run `make tools`");
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{said}{}", String::from_utf8_lossy(&output.stderr));
    assert!(said.contains("both_directions_at_once_lose_nothing ... ok"), "{said}");
    assert!(std::fs::read_to_string(log.path()).unwrap().contains("(INJECTED)"));
}

#[test]
#[ignore = "make test-full PART=variants"]
fn in_variants_every_case_holds_where_no_pipe_can_be_made() {
    again_with("pipe2", "EMFILE", &MODULES);
}

#[test]
#[ignore = "needs strace; run make test"]
fn every_case_holds_where_splice_is_forbidden() {
    again_with("splice", "EPERM", &MODULES[..repetitions(MODULES.len())]);
}

/// Sends `bytes` from the daemon, and checks that they arrive.
async fn deliver((mut client, mut daemon): (TcpStream, TcpStream), bytes: &[u8]) {
    let writing = async {
        daemon.write_all(bytes).await.unwrap();
        daemon.shutdown().await.unwrap();
    };
    assert!(tokio::join!(read_all(&mut client), writing).0.unwrap() == bytes);
}

#[tokio::test]
async fn streams_with_tiny_windows_and_one_of_bulk_starve_no_other() {
    let (farm, daemon) = (Farm::start(config()).await, RawDaemon::start().await);
    farm.list(DAEMON, &[daemon.address]);
    let mut slow = Vec::new();
    for _ in 0..64 {
        slow.push(prove(narrow(farm.address).await, &daemon).await);
    }
    let (mut client, mut stream) = proven_pair(farm.address, &daemon).await;
    let (bytes, mut bulk) = (noise(100_000), 0);
    let endless = async {
        let mut buffer = vec![0; 1 << 18];
        let writing = async { while stream.write_all(&bytes).await.is_ok() {} };
        let reading = async {
            loop {
                bulk += within(client.read(&mut buffer)).await.unwrap();
            }
        };
        tokio::join!(writing, reading)
    };
    tokio::select! {
        _ = join_all(slow.into_iter().map(|pair| deliver(pair, &bytes))) => {}
        _ = endless => panic!("the bulk has ended"),
    }
    assert!(bulk > bytes.len(), "{bulk} bytes of bulk");
    farm.ended().await;
}

/// What `ss` says of the gateway's socket to a daemon.
fn dialled(daemon: &RawDaemon) -> String {
    let output = Command::new("ss").args(["-Htnoi", "dst"]).arg(daemon.address.to_string()).output().unwrap();
    String::from_utf8(output.stdout).unwrap()
}

#[tokio::test]
#[ignore = "needs ss; run make test"]
async fn a_stream_that_lasts_gets_keepalive_towards_its_daemon() {
    let (farm, daemon) = (Farm::start(config()).await, RawDaemon::start().await);
    farm.list(DAEMON, &[daemon.address]);
    let _pair = proven_pair(farm.address, &daemon).await;
    crate::until("it has keepalive", async || dialled(&daemon).contains("timer:(keepalive")).await;
    farm.ended().await;
}

#[tokio::test]
#[ignore = "needs ss; run make test"]
async fn a_congestion_control_is_used_on_both_ways_to_a_daemon_and_an_unknown_one_is_passed_over() {
    let system = std::fs::read_to_string("/proc/sys/net/ipv4/tcp_congestion_control").unwrap();
    for (asked, used) in [("reno", "reno"), ("no-such", system.trim())] {
        let config = Config { congestion_control: Some(asked.into()), ..config() };
        let (farm, daemon) = (Farm::start(config).await, RawDaemon::start().await);
        farm.list(DAEMON, &[daemon.address]);
        let _short = proven_pair(farm.address, &daemon).await;
        farm.list(DAEMON, &[super::farm::refusing(), daemon.address]);
        let _long = proven_pair(farm.address, &daemon).await;
        let told = dialled(&daemon);
        assert_eq!(told.split_whitespace().filter(|word| *word == used).count(), 2, "{told}");
        farm.ended().await;
    }
}
