//! Strangers at every listener of a farm that builds.

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use bko_testkit::host::{Farm, Who, printed};
use socket2::{Domain, Socket, Type};

use crate::Machine;

const REPO: &str = "github.com/acme/shop";

/// Default limits of a gateway's memory, and of a server's.
const GATEWAY: u64 = 128 << 20;
const SERVER: u64 = 512 << 20;

/// A ClientHello for a name, as TLS libraries send it.
pub(crate) fn hello(name: &str) -> anyhow::Result<Vec<u8>> {
    let config = rustls::ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
        .with_safe_default_protocol_versions()?
        .with_root_certificates(rustls::RootCertStore::empty())
        .with_no_client_auth();
    let name = rustls::pki_types::ServerName::try_from(name.to_owned())?;
    let mut client = rustls::ClientConnection::new(Arc::new(config), name)?;
    let mut hello = Vec::new();
    client.write_tls(&mut hello)?;
    Ok(hello)
}

/// The address that a client of a daemon dials.
pub(crate) fn address(endpoint: &str) -> anyhow::Result<SocketAddr> {
    Ok(endpoint.trim_start_matches("tcp://").parse()?)
}

/// Nobody who only said hello is a client of a daemon.
pub(crate) async fn a_hello_keeps_no_daemon_from_zero(machine: Arc<Machine>) -> anyhow::Result<()> {
    let mut farm = Farm::up(&machine.tools, Who::Root, &["--idle-seconds=1", "--adaptive-idle-max-seconds=0"]).await?;
    let routed = farm.route(REPO)?;
    farm.build(&routed.endpoint, "hello").await?;
    // Comes again whenever it is ended.
    let (stop, address) = (Arc::new(AtomicBool::new(false)), address(&routed.endpoint)?);
    let stopped = stop.clone();
    let bytes = hello("127.0.0.1")?;
    let mut first = TcpStream::connect(address)?;
    first.write_all(&bytes)?;
    let lobbing = std::thread::spawn(move || {
        let mut silent = first;
        while !stopped.load(Ordering::Relaxed) {
            let _ = silent.set_read_timeout(Some(Duration::from_millis(200)));
            if !matches!(silent.read(&mut [0; 4096]), Ok(1..) | Err(_)) {
                // A daemon at zero is woken by whoever dials: that is what a dial is for.
                break;
            }
        }
    });
    farm.complete(&routed)?;
    // Sooner than the gateway ends a handshake that does not end, after 30 s; buildkitd itself waits 20 s for it.
    let zero = farm.until("the daemon goes to zero", Duration::from_secs(28), |farm| Ok(farm.daemons().is_empty()));
    let zero = zero.await;
    stop.store(true, Ordering::Relaxed);
    let _ = lobbing.join();
    zero
}

fn soft_limit(pid: u32) -> anyhow::Result<(String, String)> {
    let limits = std::fs::read_to_string(format!("/proc/{pid}/limits"))?;
    let line = limits.lines().find(|line| line.starts_with("Max open files")).context("no limit of open files")?;
    let mut words = line.split_whitespace().skip(3).map(str::to_owned);
    Ok((words.next().unwrap_or_default(), words.next().unwrap_or_default()))
}

/// Shells give 1024 descriptors, or fewer.
pub(crate) async fn a_farm_opens_as_many_files_as_it_may_and_steps_as_many_as_before(
    machine: Arc<Machine>,
) -> anyhow::Result<()> {
    let mut farm = Farm::new(&machine.tools, Who::Root, &[])?;
    farm.limit_open_files(200);
    farm.start().await?;
    let pid = farm.pid().context("it does not run")?;
    let (soft, hard) = soft_limit(pid)?;
    ensure!(soft == hard && soft != "200", "up may open {soft} of {hard}");
    let mut idle = Vec::new();
    for _ in 0..600 {
        let mut stream = TcpStream::connect(("127.0.0.1", farm.ports.api))?;
        stream.write_all(b"GET /healthz HTTP/1.1\r\nHost: x\r\n\r\n")?;
        stream.set_read_timeout(Some(Duration::from_secs(30)))?;
        ensure!(stream.read(&mut [0; 512])? > 0, "connection {} is not answered", idle.len());
        idle.push(stream);
    }
    let routed = farm.route(REPO)?;
    let (daemon, _) = farm.daemons().into_iter().next().context("no daemon")?;
    let (soft, hard) = soft_limit(daemon)?;
    // Go leaves one, by which it tells that it has raised it.
    let close = hard == soft || hard.parse::<u64>()? == soft.parse::<u64>()? + 1;
    ensure!(close, "a daemon may open {soft} of {hard}: it raises that itself");
    let command = farm.buildctl_step(&routed.endpoint, "files", "echo files: $(ulimit -Sn)")?;
    let said = printed(tokio::process::Command::from(command).output().await?)?;
    ensure!(said.contains("files: 200"), "a step has another limit than up was given:\n{said}");
    Ok(())
}

/// One stranger, who sends something that is no request, and no end of it.
enum Stranger {
    Tcp { _stream: TcpStream },
    Unix { _stream: UnixStream },
}

/// Where strangers come.
#[derive(Clone, Copy)]
enum Where {
    Tcp(SocketAddr),
    /// A socket in the state folder.
    Unix(&'static str),
}

fn come(farm: &Farm, door: Where, number: usize, begin: &[u8]) -> Option<Stranger> {
    // A third says nothing, a third half of something, a third one byte.
    let begin = [&begin[..0], begin, &begin[..1]][number % 3];
    match door {
        Where::Tcp(address) => {
            let socket = Socket::new(Domain::IPV4, Type::STREAM, None).ok()?;
            let source = Ipv4Addr::new(127, 1, 0, u8::try_from(1 + number % 20).ok()?);
            socket.bind(&SocketAddr::from((source, 0)).into()).ok()?;
            socket.connect_timeout(&address.into(), Duration::from_secs(5)).ok()?;
            let mut stream = TcpStream::from(socket);
            stream.set_nonblocking(true).ok()?;
            let _ = stream.write(begin);
            Some(Stranger::Tcp { _stream: stream })
        }
        Where::Unix(name) => {
            let mut stream = UnixStream::connect(farm.state.join(name)).ok()?;
            stream.set_nonblocking(true).ok()?;
            let _ = stream.write(begin);
            Some(Stranger::Unix { _stream: stream })
        }
    }
}

/// The most memory that a process has had.
fn peak(pid: u32) -> anyhow::Result<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
    let line = status.lines().find(|line| line.starts_with("VmHWM:")).context("no peak")?;
    Ok(line.split_whitespace().nth(1).context("no figure")?.parse::<u64>()? << 10)
}

/// At each in turn, 15,000 at once, while a build runs.
pub(crate) async fn fifteen_thousand_strangers_at_each_listener_stop_no_build(
    machine: Arc<Machine>,
) -> anyhow::Result<()> {
    let farm = Farm::up(&machine.tools, Who::Root, &[]).await?;
    let routed = farm.route(REPO)?;
    farm.build(&routed.endpoint, "crowd").await?;
    let api_hello = hello("api.builds.example.test")?;
    let (hello, head) = (hello("127.0.0.1")?, b"GET /healthz HTTP/1.1\r\nHost: x\r\nX-Padding: ".to_vec());
    let half = [head.as_slice(), &[b'x'; 4000]].concat();
    let local = |port| Where::Tcp(SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
    let whole = address(&routed.endpoint)?;
    let crowds = [
        ("half hellos at the gateway", Where::Tcp(whole), &hello[..hello.len() - 1], GATEWAY),
        ("whole hellos at the gateway", Where::Tcp(whole), hello.as_slice(), GATEWAY),
        ("half heads at the routing API", local(farm.ports.api), half.as_slice(), SERVER),
        ("half heads at the metrics", local(farm.ports.admin), half.as_slice(), SERVER),
        ("half heads at the control socket", Where::Unix("control.sock"), half.as_slice(), SERVER),
        ("half heads at the API socket", Where::Unix("api.sock"), half.as_slice(), SERVER),
    ];
    withstand(&farm, &crowds, |name| farm.buildctl(&routed.endpoint, name, 8.0)).await?;
    drop(farm);

    // Only a farm with a domain serves the API over TLS, behind its gateway.
    let farm = Farm::up(&machine.tools, Who::Root, &["--domain=builds.example.test"]).await?;
    let daemon = format!("buildkitd-{}.builds.example.test", farm.route(REPO)?.key);
    let crowds = [("whole hellos at the TLS API", local(farm.ports.gateway), api_hello.as_slice(), SERVER)];
    let build = |name: &str| {
        let unnamed = farm.buildctl(&format!("tcp://127.0.0.1:{}", farm.ports.gateway), name, 8.0)?;
        let mut named = std::process::Command::new(unnamed.get_program());
        named.env_clear().env("HOME", "/tmp").args(["--tlsservername", &daemon]).args(unnamed.get_args());
        Ok(named)
    };
    withstand(&farm, &crowds, build).await
}

/// Sends each crowd while a build runs. A crowd is its name, its listener, its bytes, and the farm's memory limit.
async fn withstand(
    farm: &Farm,
    crowds: &[(&str, Where, &[u8], u64)],
    build: impl Fn(&str) -> anyhow::Result<std::process::Command>,
) -> anyhow::Result<()> {
    let pid = farm.pid().context("it does not run")?;
    for &(what, door, begin, memory) in crowds {
        let name = format!("crowd{}", what.replace(' ', ""));
        let mut build = tokio::process::Command::from(build(&name)?);
        let build = tokio::spawn(async move { build.output().await });
        let began = Instant::now();
        let strangers: Vec<_> = (0..15_000).filter_map(|number| come(farm, door, number, begin)).collect();
        eprintln!("{what}: {} came within {:?}", strangers.len(), began.elapsed());
        ensure!(strangers.len() > 14_000, "{what}: only {} came", strangers.len());
        // Others are served meanwhile.
        let (status, _) = farm.post("/healthz", &serde_json::json!({})).with_context(|| what.to_owned())?;
        ensure!(status == 200, "{what}: the routing API answers {status}");
        let again = farm.route(REPO).with_context(|| what.to_owned())?;
        farm.complete(&again)?;
        let ps = farm.run("ps", &[])?;
        ensure!(ps.status.success(), "{what}: ps: {}", String::from_utf8_lossy(&ps.stderr));
        printed(build.await??).with_context(|| format!("{what}\n{}", farm.said()))?;
        let peak = peak(pid)?;
        eprintln!("{what}: at its most {} MiB", peak >> 20);
        ensure!(peak < memory, "{what}: {} MiB", peak >> 20);
        drop(strangers);
    }
    Ok(())
}
