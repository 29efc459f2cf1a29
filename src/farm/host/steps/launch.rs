//! Executes a daemon in a network namespace of its own.
//!
//! Runs in this host's network, within the user namespace of an ordinary user. One thread makes the
//! new network, since a network namespace belongs to a thread; slirp4netns and the relay are
//! started from outside of it, and end with the daemon. The listener for the gateway is made here,
//! and handed over as systemd would: so the daemon is reached on this host, and nothing within its
//! network leads there.
#![expect(clippy::disallowed_methods, reason = "shell: makes namespaces, starts programs")]

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Read as _};
use std::net::{SocketAddrV4, TcpListener};
use std::os::fd::{AsFd as _, AsRawFd as _, IntoRawFd as _, OwnedFd};
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;
use std::thread;

use clap::Args;
use rustix::io::{FdFlags, fcntl_dupfd_cloexec, fcntl_setfd};
use rustix::mount::{MountPropagationFlags, mount_change};
use rustix::pipe::{PipeFlags, pipe_with};
use rustix::thread::{LinkNameSpaceType, UnshareFlags, move_into_link_name_space};

use super::closed::{Closed, close};
use super::{NETWORK, netlink};

/// A daemon's command line, and what its network is made of.
#[derive(Debug, Args)]
pub struct EnterArgs {
    /// The program slirp4netns
    #[arg(long, value_name = "FILE")]
    slirp4netns: PathBuf,
    /// Address of the daemon on this host
    #[arg(long, value_name = "ADDRESS")]
    listen: Option<SocketAddrV4>,
    /// Loopback port of this host that is reachable from inside the namespace
    #[arg(long, value_name = "PORT")]
    host_port: Vec<u16>,
    /// Command to execute
    #[arg(last = true, required = true, value_name = "WORD")]
    words: Vec<OsString>,
}

/// Why a daemon has no network of its own.
#[derive(Debug, thiserror::Error)]
pub enum LaunchError {
    /// The kernel refuses a network namespace.
    #[error("cannot create a network namespace")]
    Namespace(#[source] io::Error),
    /// The device that slirp4netns needs.
    #[error("cannot open /dev/net/tun")]
    Tun(#[source] io::Error),
    /// A program does not run.
    #[error("cannot run \"{}\"", .0.display())]
    Run(PathBuf, #[source] io::Error),
    /// It ended at once.
    #[error("\"{}\" did not bring up the network", .0.display())]
    NotReady(PathBuf),
    /// A blocking route cannot be added.
    #[error("cannot block network access to \"{0}\"")]
    Route(String, #[source] io::Error),
    /// The address is in use, or does not belong to this host.
    #[error("listen on {0}")]
    Listen(SocketAddrV4, #[source] io::Error),
    /// Anything else.
    #[error("{0}")]
    System(&'static str, #[source] io::Error),
}

/// Passes the listener by systemd's socket activation protocol, as descriptor 3.
const HAND_OVER: &str = r#"exec 3<&0 </dev/null; LISTEN_PID=$$ LISTEN_FDS=1 exec "$@""#;

/// Descriptors that must survive the exec are moved above those that a shell uses.
const BEYOND: i32 = 20;

/// Never returns when all went well: this process has become the daemon.
///
/// # Errors
/// See [`LaunchError`].
pub fn enter(args: &EnterArgs) -> Result<(), LaunchError> {
    File::options().read(true).write(true).open("/dev/net/tun").map_err(LaunchError::Tun)?;
    let read = |path: &str| std::fs::read_to_string(path).unwrap_or_default();
    let closed = close(&read("/proc/net/fib_trie"), &read("/etc/resolv.conf"));
    // Binds as the daemon itself would, so that one that has just ended does not block the address.
    let listen =
        |address: SocketAddrV4| TcpListener::bind(address).map_err(|error| LaunchError::Listen(address, error));
    let listener = args.listen.map(listen).transpose()?;
    let network = network(args, closed)?;
    move_into_link_name_space(network.as_fd(), Some(LinkNameSpaceType::Network))
        .map_err(|error| LaunchError::Namespace(error.into()))?;
    drop(network);
    let mut command = match listener {
        Some(listener) => {
            let mut command = Command::new("/bin/sh");
            command.args(["-c", HAND_OVER, "sh"]).args(&args.words).stdin(OwnedFd::from(listener));
            command
        }
        None => {
            let mut command = Command::new(args.words.first().map_or_else(OsString::new, Clone::clone));
            command.args(args.words.iter().skip(1));
            command
        }
    };
    let program = PathBuf::from(args.words.first().map_or_else(OsString::new, Clone::clone));
    Err(LaunchError::Run(program, command.exec()))
}

/// Makes the network, closed and with a way out.
fn network(args: &EnterArgs, closed: Closed) -> Result<OwnedFd, LaunchError> {
    let (made, network) = mpsc::channel();
    let (go, ready) = mpsc::channel();
    let Closed { routes, nameservers } = closed;
    let inside = thread::spawn(move || {
        #[expect(deprecated, reason = "sound: descriptors stay shared, only the network is left")]
        let unshared = rustix::thread::unshare(UnshareFlags::NEWNET).map_err(io::Error::from);
        let opened = unshared.and_then(|()| File::open("/proc/thread-self/ns/net")).map(OwnedFd::from);
        let failed = opened.is_err();
        if made.send(opened).is_err() || failed || ready.recv().is_err() {
            return Ok(());
        }
        // Steps of other users than root may ping and listen, as those of Docker: nobody else is here.
        let _ = std::fs::write("/proc/sys/net/ipv4/ping_group_range", "0 65535");
        let _ = std::fs::write("/proc/sys/net/ipv4/ip_unprivileged_port_start", "0");
        routes.into_iter().try_for_each(|route| {
            netlink::add(route).map_err(|error| LaunchError::Route(format!("{}/{}", route.to, route.length), error))
        })
    });
    let network = network.recv().map_err(|_| LaunchError::System("create a network", io::ErrorKind::Other.into()))?;
    let network = network.map_err(LaunchError::Namespace)?;
    way_out(args, &network)?;
    let _ = go.send(());
    inside.join().map_err(|_| LaunchError::System("block a network", io::ErrorKind::Other.into()))??;
    if !nameservers.is_empty() || !args.host_port.is_empty() {
        relay(args, &nameservers, &network)?;
    }
    Ok(network)
}

/// Starts slirp4netns, and returns when it has brought the network up.
fn way_out(args: &EnterArgs, network: &OwnedFd) -> Result<(), LaunchError> {
    let pipe = || pipe_with(PipeFlags::CLOEXEC).map_err(|error| LaunchError::System("create a pipe", error.into()));
    let inherited = |fd: &OwnedFd| {
        fcntl_setfd(fd, FdFlags::empty()).map_err(|error| LaunchError::System("pass on a pipe", error.into()))
    };
    let ((up, told), (end, alive)) = (pipe()?, pipe()?);
    inherited(&told)?;
    inherited(&end)?;
    let mut command = Command::new(&args.slirp4netns);
    command.args(["--configure", "--mtu=65520", "--disable-host-loopback", "--enable-sandbox", "--enable-seccomp"]);
    command.arg(format!("--cidr={NETWORK}")).arg(format!("--ready-fd={}", told.as_raw_fd()));
    command.arg(format!("--exit-fd={}", end.as_raw_fd())).arg("--netns-type=path");
    command.arg(format!("/proc/{}/fd/{}", std::process::id(), network.as_raw_fd())).arg("tap0");
    let run = |error| LaunchError::Run(args.slirp4netns.clone(), error);
    command.stdin(Stdio::null()).stdout(Stdio::null());
    let child = thread::scope(|scope| scope.spawn(|| apart(&mut command)).join());
    let mut child = child.unwrap_or_else(|_| Err(io::ErrorKind::Other.into())).map_err(run)?;
    drop((told, end));
    let mut word = [0; 1];
    if File::from(up).read(&mut word).unwrap_or(0) == 0 {
        let _ = child.kill();
        let _ = child.wait();
        return Err(LaunchError::NotReady(args.slirp4netns.clone()));
    }
    // slirp4netns exits when the daemon and its children have all closed the other end.
    let alive =
        fcntl_dupfd_cloexec(&alive, BEYOND).map_err(|error| LaunchError::System("keep a pipe", error.into()))?;
    inherited(&alive)?;
    let _ = alive.into_raw_fd();
    Ok(())
}

/// Starts a program in its own mount namespace. It mounts over folders, and as root it would hide this host's.
fn apart(command: &mut Command) -> io::Result<Child> {
    #[expect(deprecated, reason = "sound: descriptors stay shared, only the mounts are left")]
    rustix::thread::unshare(UnshareFlags::NEWNS)?;
    mount_change("/", MountPropagationFlags::PRIVATE | MountPropagationFlags::REC)?;
    command.spawn()
}

/// Starts the relay, and returns when it listens in the network.
fn relay(args: &EnterArgs, nameservers: &[std::net::IpAddr], network: &OwnedFd) -> Result<(), LaunchError> {
    let failed = |error| LaunchError::System("start the relay", error);
    let program = std::env::current_exe().map_err(failed)?;
    let mut command = Command::new(&program);
    command.args(["step", "relay"]).args(nameservers.iter().map(|address| format!("--nameserver={address}")));
    command.args(args.host_port.iter().map(|port| format!("--host-port={port}")));
    command.stdin(network.try_clone().map_err(failed)?).stdout(Stdio::piped());
    let mut child = command.spawn().map_err(|error| LaunchError::Run(program.clone(), error))?;
    let mut word = [0; 1];
    match child.stdout.take().map(|mut said| said.read(&mut word)) {
        Some(Ok(1)) => Ok(()),
        _ => {
            let _ = child.wait();
            Err(LaunchError::NotReady(program))
        }
    }
}
