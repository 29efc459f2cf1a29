//! A gateway in a process of its own, whose descriptors, memory and processor time can be counted.

use std::net::SocketAddr;
use std::num::NonZeroU16;
use std::os::fd::OwnedFd;
use std::process::Stdio;
use std::time::Duration;

use bko_farm::gateway::{Config, Limits};
use bko_testkit::repetitions;
use futures::future::join_all;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::process::{Child, Command};

use super::farm::{DAEMON, Farm, RawDaemon, limited, narrow, prove, proven_pair, stuff, until, within};

/// The child is this program again, with any test that starts a [`Process`]. These variables make that call serve.
const CHILD: &str = "gateway::process::idle_streams_hold_two_descriptors_and_are_spread_over_the_loops";
const DAEMON_ADDRESS: &str = "CHILD_GATEWAY_DAEMON";
const SPARE_DESCRIPTORS: &str = "CHILD_GATEWAY_SPARE_DESCRIPTORS";

/// A gateway with two loops and no limits, until its standard input ends.
#[expect(clippy::print_stdout, reason = "the parent reads the address")]
async fn serve_as_the_child(daemon: &str) {
    bko_runtime::telemetry::start("warn", bko_runtime::telemetry::LogFormat::Text, std::io::stderr);
    let limits = Limits { unidentified: 0, ..Limits::default() };
    let farm = Farm::start(Config { loops: NonZeroU16::new(2), ..limited(limits) }).await;
    farm.list(DAEMON, &[daemon.parse().unwrap()]);
    // The loops start.
    tokio::task::yield_now().await;
    let open = std::fs::read_dir("/proc/self/fd").unwrap().count() as u64;
    let most = std::env::var(SPARE_DESCRIPTORS).map(|spare| open + spare.parse::<u64>().unwrap());
    let most = most.ok().or(getrlimit(Resource::Nofile).maximum);
    setrlimit(Resource::Nofile, Rlimit { current: most, maximum: most }).unwrap();
    println!("\naddress {}", farm.address);
    tokio::io::stdin().read_to_end(&mut Vec::new()).await.unwrap();
    farm.ended().await;
}

struct Process {
    child: Child,
    address: SocketAddr,
    daemon: RawDaemon,
    /// Its descriptors without a connection.
    baseline: usize,
}

impl Process {
    async fn start(spare_descriptors: Option<&str>) -> Self {
        Self::under(&["env"], spare_descriptors).await
    }

    /// Started by another program, which becomes the gateway.
    async fn under(launcher: &[&str], spare_descriptors: Option<&str>) -> Self {
        if let Ok(daemon) = std::env::var(DAEMON_ADDRESS) {
            serve_as_the_child(&daemon).await;
            std::process::exit(0);
        }
        let daemon = RawDaemon::start().await;
        let mut command = Command::new(launcher[0]);
        command.args(&launcher[1..]).arg(std::env::current_exe().unwrap());
        command.args(["--exact", CHILD, "--nocapture"]);
        command.env(DAEMON_ADDRESS, daemon.address.to_string()).envs(spare_descriptors.map(|n| (SPARE_DESCRIPTORS, n)));
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
        let mut child = command.spawn().unwrap();
        let mut lines = BufReader::new(child.stdout.as_mut().unwrap()).lines();
        let address = loop {
            let line = within(lines.next_line()).await.unwrap().expect("it ended");
            if let Some(address) = line.strip_prefix("address ") {
                break address.parse().unwrap();
            }
        };
        let mut process = Self { child, address, daemon, baseline: 0 };
        process.baseline = process.entries("fd").count();
        process
    }

    fn entries(&self, folder: &str) -> impl Iterator<Item = std::path::PathBuf> {
        let folder = format!("/proc/{}/{folder}", self.child.id().unwrap());
        std::fs::read_dir(folder).unwrap().flatten().map(|entry| entry.path())
    }

    fn read(&self, file: &str) -> String {
        std::fs::read_to_string(format!("/proc/{}/{file}", self.child.id().unwrap())).unwrap()
    }

    /// Descriptors above the baseline.
    fn descriptors(&self) -> usize {
        self.entries("fd").count() - self.baseline
    }

    /// Anonymous resident memory, in KiB.
    fn memory(&self) -> u64 {
        let status = self.read("status");
        status.split("RssAnon:").nth(1).unwrap().split_whitespace().next().unwrap().parse().unwrap()
    }

    /// Processor time, in hundredths of a second.
    fn ticks(&self) -> u64 {
        let stat = self.read("stat");
        let fields: Vec<&str> = stat.rsplit(')').next().unwrap().split_whitespace().collect();
        fields[11].parse::<u64>().unwrap() + fields[12].parse::<u64>().unwrap()
    }

    async fn pair(&self) -> (TcpStream, TcpStream) {
        proven_pair(self.address, &self.daemon).await
    }

    /// Waits for the baseline and shows that it still serves. The process checks its own counts as it ends.
    async fn ended(mut self) {
        until(|| self.descriptors() == 0).await;
        drop((self.pair().await, self.child.stdin.take()));
        let output = within(self.child.wait_with_output()).await.unwrap();
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success() && !said.contains("cannot accept"), "{said}");
    }
}

#[tokio::test]
async fn idle_streams_hold_two_descriptors_and_are_spread_over_the_loops() {
    let process = Process::start(None).await;
    let mut pairs = Vec::new();
    for _ in 0..20 {
        let (mut client, mut stream) = process.pair().await;
        let (bulk, mut received) = (vec![0; 1 << 20], vec![1; 1 << 20]);
        tokio::try_join!(client.write_all(&bulk), within(stream.read_exact(&mut received))).unwrap();
        pairs.push((client, stream));
    }
    until(|| process.descriptors() == 40).await;
    let watched = process.entries("fdinfo").map(|path| std::fs::read_to_string(path).unwrap().matches("tfd:").count());
    assert_eq!(watched.filter(|sockets| *sockets >= 20).count(), 2);
    drop(pairs);
    process.ended().await;
}

/// On loopback a dial ends at once. Here each loop's first write is held up and then blocked, as on a network.
#[tokio::test]
#[ignore = "needs strace; run make test"]
async fn a_dial_that_takes_time_loses_nothing_that_came_meanwhile() {
    let slow = "--inject=sendto:error=EAGAIN:delay_exit=100000:when=1";
    let strace = ["strace", "--daemonize", "--follow-forks", "--output=/dev/null", "--trace=sendto", slow];
    let process = Process::under(&strace, None).await;
    let hello = super::hellos::captured().swap_remove(0).2;
    let mut client = TcpStream::connect(process.address).await.unwrap();
    client.write_all(&hello).await.unwrap();
    // A busy machine may make the gateway give up its dial, and dial again.
    let mut stream = loop {
        let mut stream = process.daemon.accept().await;
        stream.write_all(b"first").await.unwrap();
        if within(stream.read_exact(&mut vec![0; hello.len()])).await.is_ok() {
            break stream;
        }
    };
    within(client.read_exact(&mut [0; 5])).await.unwrap();
    client.write_all(b"!").await.unwrap();
    assert_eq!(within(stream.read_u8()).await.unwrap(), b'!');
}

#[tokio::test]
async fn blocked_streams_give_back_their_pipes_and_memory() {
    let (process, mut after) = (Process::start(None).await, Vec::new());
    for _ in 0..4 {
        let mut pairs = Vec::new();
        for _ in 0..40 {
            pairs.push(prove(narrow(process.address).await, &process.daemon).await);
        }
        join_all(pairs.iter().map(|(_, stream)| stuff(stream))).await;
        until(|| process.descriptors() > 80).await;
        assert!(process.descriptors() <= 160, "{}", process.descriptors());
        drop(pairs);
        until(|| process.descriptors() == 0).await;
        after.push(process.memory());
    }
    assert!(after[3] < after[0] + 1024, "{after:?} KiB");
    process.ended().await;
}

#[tokio::test]
async fn a_peer_that_is_killed_at_any_moment_leaves_nothing_behind() {
    let (process, mut random) = (Process::start(None).await, fastrand::Rng::with_seed(19));
    for _ in 0..repetitions(1000) {
        let (client, stream) = process.pair().await;
        let (dies, mut stays) = if random.bool() { (client, stream) } else { (stream, client) };
        let dies = dies.into_std().unwrap();
        dies.set_nonblocking(false).unwrap();
        // It sends without end, or echoes. The command holds the socket too, so it is dropped at once.
        let input = if random.bool() { "/dev/zero" } else { "-" };
        let (stdin, stdout) = (OwnedFd::from(dies.try_clone().unwrap()), OwnedFd::from(dies));
        let mut peer = Command::new("cat").arg(input).stdin(stdin).stdout(stdout).kill_on_drop(true).spawn().unwrap();
        let ((mut read, mut write), mut zeros, mut sink) = (stays.split(), tokio::io::repeat(0), tokio::io::sink());
        let killing = async {
            tokio::time::sleep(Duration::from_millis(random.u64(..8))).await;
            peer.kill().await.unwrap();
        };
        let sending = async {
            let _ = tokio::io::copy(&mut zeros, &mut write).await;
        };
        // The survivor hears of it: its reads end, and so do its writes.
        let _ = within(async { tokio::join!(killing, sending, tokio::io::copy(&mut read, &mut sink)) }).await;
    }
    process.ended().await;
}

#[tokio::test]
async fn routed_traffic_goes_on_beside_thousands_of_silent_sockets() {
    bko_runtime::descriptors::raise();
    let process = Process::start(None).await;
    let (mut client, mut stream) = process.pair().await;
    let (mut silent, count) = (Vec::new(), repetitions(8000).max(2000));
    for number in 0..count {
        silent.push(within(TcpStream::connect(process.address)).await.unwrap());
        if number % 100 == 0 {
            client.write_all(b"!").await.unwrap();
            assert_eq!(within(stream.read_u8()).await.unwrap(), b'!');
        }
    }
    let new = process.pair().await;
    until(|| process.descriptors() == count + 4).await;
    drop((silent, new, client, stream));
    process.ended().await;
}

#[tokio::test]
async fn a_gateway_out_of_descriptors_rests_complains_once_and_recovers() {
    let mut process = Process::start(Some("20")).await;
    let mut silent = Vec::new();
    for _ in 0..40 {
        silent.push(within(TcpStream::connect(process.address)).await.unwrap());
    }
    let mut lines = BufReader::new(process.child.stderr.as_mut().unwrap()).lines();
    while !within(lines.next_line()).await.unwrap().expect("it ended").contains("cannot accept connections") {}
    let before = process.ticks();
    tokio::time::sleep(Duration::from_secs(1)).await;
    let spent = process.ticks() - before;
    assert!(spent < 15, "{spent} hundredths of a second spent in one second of waiting");
    drop(silent);
    // One complaint is enough.
    process.ended().await;
}
