//! Strangers at every listener of a farm that builds.

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::os::unix::net::UnixStream;
use std::sync::Arc;

use anyhow::{Context, ensure};
use bko_farm::host::layout::Layout;
use bko_testkit::held::Held;
use bko_testkit::host::{Farm, Who, printed};
use bko_testkit::{DEADLINE, Part, in_time};
use socket2::{Domain, Socket, Type};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::farm::Machine;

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

/// Whether the gateway answers a hello with an alert.
pub(crate) async fn is_refused(endpoint: &str) -> anyhow::Result<bool> {
    const ALERT: u8 = 21;
    let mut stream = tokio::net::TcpStream::connect(address(endpoint)?).await?;
    stream.write_all(&hello("127.0.0.1")?).await?;
    Ok(in_time("a hello is answered", stream.read_u8()).await?? == ALERT)
}

/// Nobody who only said hello is a client of a daemon.
pub(crate) async fn a_hello_keeps_no_daemon_from_zero(machine: Arc<Machine>) -> anyhow::Result<()> {
    let mut farm = Farm::up(&machine.tools, Who::Root, &["--idle-seconds=1", "--adaptive-idle-max-seconds=0"]).await?;
    let routed = farm.route(REPO)?;
    farm.build(&routed.endpoint, "hello").await?;
    let mut silent = tokio::net::TcpStream::connect(address(&routed.endpoint)?).await?;
    silent.write_all(&hello("127.0.0.1")?).await?;
    ensure!(in_time("the daemon answers", silent.read_u8()).await?? == 22, "the hello did not reach the daemon");
    farm.complete(&routed)?;
    // The daemon is told to end before the gateway gives up the handshake, and then waits 20 s for it by itself.
    let log = Layout::new(farm.state.clone())?.log(&routed.key);
    farm.until("the daemon is told to end", |_| Ok(std::fs::read_to_string(&log)?.contains("stopping server"))).await?;
    ensure!(farm.metric("buildkit_operator_gateway_handshaking")? > 0.0, "it was kept while the hello was there");
    farm.until("the daemon goes to zero", |farm| Ok(farm.daemons().is_empty())).await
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
        stream.set_read_timeout(Some(DEADLINE))?;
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
            socket.connect_timeout(&address.into(), DEADLINE).ok()?;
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

/// More than any listener has places for.
pub(crate) async fn strangers_at_each_listener_stop_no_build(machine: Arc<Machine>) -> anyhow::Result<()> {
    crowds_of(&machine, 4500).await
}

pub(crate) async fn fifteen_thousand_strangers_at_each_listener_stop_no_build(
    machine: Arc<Machine>,
) -> anyhow::Result<()> {
    crowds_of(&machine, 15_000).await
}

/// At each listener in turn, so many at once, while a build runs.
async fn crowds_of(machine: &Machine, count: usize) -> anyhow::Result<()> {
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
    withstand(&farm, &crowds, count, |name, step| farm.buildctl_step(&routed.endpoint, name, step)).await?;
    drop(farm);

    // Only a farm with a domain serves the API over TLS, behind its gateway.
    let farm = Farm::up(&machine.tools, Who::Root, &["--domain=builds.example.test"]).await?;
    let (routed, address) = (farm.route(REPO)?, format!("tcp://127.0.0.1:{}", farm.ports.gateway));
    let daemon = format!("buildkitd-{}.builds.example.test", routed.key);
    farm.reach_at(&address, &routed);
    let crowds = [("whole hellos at the TLS API", local(farm.ports.gateway), api_hello.as_slice(), SERVER)];
    let build = |name: &str, step: &str| {
        let unnamed = farm.buildctl_step(&address, name, step)?;
        let mut named = std::process::Command::new(unnamed.get_program());
        named.env_clear().env("HOME", "/tmp").args(["--tlsservername", &daemon]).args(unnamed.get_args());
        Ok(named)
    };
    withstand(&farm, &crowds, count, build).await
}

/// Sends each crowd while a build runs. A crowd is its name, its listener, its bytes, and the farm's memory limit.
async fn withstand(
    farm: &Farm,
    crowds: &[(&str, Where, &[u8], u64)],
    count: usize,
    build: impl Fn(&str, &str) -> anyhow::Result<std::process::Command>,
) -> anyhow::Result<()> {
    let pid = farm.pid().context("it does not run")?;
    for &(what, door, begin, memory) in crowds {
        let name = format!("crowd{}", what.replace(' ', ""));
        let held = Held::new();
        let mut build = tokio::process::Command::from(build(&name, &held.step())?);
        let build = tokio::spawn(async move { build.output().await });
        held.reached().await;
        let strangers: Vec<_> = (0..count).filter_map(|number| come(farm, door, number, begin)).collect();
        ensure!(strangers.len() > count * 14 / 15, "{what}: only {} came", strangers.len());
        // Others are served meanwhile.
        let (status, _) = farm.post("/healthz", &serde_json::json!({})).with_context(|| what.to_owned())?;
        ensure!(status == 200, "{what}: the routing API answers {status}");
        let again = farm.route(REPO).with_context(|| what.to_owned())?;
        farm.complete(&again)?;
        let ps = farm.run("ps", &[])?;
        ensure!(ps.status.success(), "{what}: ps: {}", String::from_utf8_lossy(&ps.stderr));
        held.release().await;
        printed(build.await??).with_context(|| format!("{what}\n{}", farm.said()))?;
        let peak = peak(pid)?;
        eprintln!("{what}: at its most {} MiB", peak >> 20);
        // The limits are for the optimised executable.
        ensure!(peak < memory || !Part::Release.runs(), "{what}: {} MiB", peak >> 20);
        drop(strangers);
    }
    Ok(())
}
