//! Lets the companion see the daemon's memory from another container.
//!
//! The daemon's `postStart` hook opens the kernel's memory files and passes the descriptors over a
//! private socket. The hook has ended before the first build. A shared process namespace would
//! show the companion to build steps, and BuildKit's debug listener would show them its profiler.

use std::fs::File;
use std::io::{self, IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer, SendAncillaryMessage, SendFlags,
    recvmsg, sendmsg,
};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, Interest};
use tokio::net::{UnixListener, UnixStream};
use tokio::time::{sleep, timeout};

use super::daemon::{AskDaemon, Daemon, SocketAddress};
use super::guard::{self, Limits};
use super::memory::{FILES, Files};
use super::observer::Clock;
use super::watch::Watch;

/// How long one side waits for the other.
const DEADLINE: Duration = Duration::from_secs(4);

/// The pause after a failed attempt.
const PAUSE: Duration = Duration::from_millis(25);

/// Flags of `companion started`.
#[derive(Clone, Debug, Args)]
pub struct StartedArgs {
    /// Control socket of the companion
    #[arg(long, value_name = "PATH", default_value = super::CONTROL_SOCKET, env = "BUILDKIT_OPERATOR_CONTROL_SOCKET")]
    pub control_socket: PathBuf,
    /// The daemon's socket
    #[arg(long, value_name = "ADDRESS", default_value = super::BUILDKIT_ADDRESS, env = "BUILDKIT_OPERATOR_BUILDKIT_ADDR")]
    pub buildkit_addr: SocketAddress,
    /// What the guard that it starts keeps steps within.
    #[command(flatten)]
    pub limits: Limits,
}

/// What the hook has not achieved.
#[derive(Debug, thiserror::Error)]
pub enum NotStarted {
    /// The daemon does not listen.
    #[error(transparent)]
    AskDaemon(AskDaemon),
    /// The companion does not answer the hook.
    #[error("cannot reach the companion at \"{0}\"")]
    ReachCompanion(PathBuf, #[source] io::Error),
    /// A readiness probe would still fail.
    #[error("the daemon has not responded to the companion yet")]
    Unobserved,
    /// Steps would run without their limits.
    #[error("cannot start the process that enforces the disk and memory limits of build steps")]
    StartGuard(#[source] io::Error),
}

/// The socket for descriptors, beside the control socket.
pub(super) fn socket(control: &Path) -> PathBuf {
    control.with_extension("fds")
}

/// The `postStart` hook: starts the guard, hands the memory files over, and gives the companion time to hear from the
/// daemon, so that the first readiness probe passes.
///
/// The kubelet does nothing else for the pod meanwhile. So this waits only seconds for a daemon that loads its cache,
/// which it leaves to that probe, or for the companion, which then cannot read the memory of this run.
///
/// # Errors
/// The daemon does not listen, or the guard cannot be started. Nothing is left behind then.
pub async fn started(args: StartedArgs) -> Result<(), NotStarted> {
    let daemon = Daemon::new(args.buildkit_addr);
    let listens = async || match daemon.builds(false, DEADLINE).await {
        Err(AskDaemon::Silent(..)) if daemon.process() > 0 => Ok(()),
        asked => asked.map(drop).map_err(NotStarted::AskDaemon),
    };
    repeat(listens).await?;
    daemon.pid().map_or(Ok(()), |pid| guard::start(pid, &args.limits)).map_err(NotStarted::StartGuard)?;
    let (path, files) = (socket(&args.control_socket), daemon.pid().map(Files::of_container).unwrap_or_default());
    if let Err(error) = repeat(async || hand_over(&path, &files).await).await {
        tracing::warn!(%error, "the daemon is not ready yet");
    }
    Ok(())
}

/// Until it succeeds, or [`DEADLINE`] has passed.
async fn repeat(attempt: impl AsyncFn() -> Result<(), NotStarted>) -> Result<(), NotStarted> {
    let clock = Clock::start();
    loop {
        match attempt().await {
            Err(_) if clock.now() < DEADLINE => sleep(PAUSE).await,
            outcome => return outcome,
        }
    }
}

async fn hand_over(path: &Path, files: &Files) -> Result<(), NotStarted> {
    let exchange = async {
        let mut stream = UnixStream::connect(path).await?;
        stream.async_io(Interest::WRITABLE, || send(&stream, files)).await?;
        timeout(DEADLINE, stream.read_u8()).await?
    };
    let answer: io::Result<u8> = exchange.await;
    match answer.map_err(|error| NotStarted::ReachCompanion(path.to_owned(), error))? {
        0 => Err(NotStarted::Unobserved),
        _ => Ok(()),
    }
}

/// Takes the files of each hook, and tells it whether the daemon answers.
pub(super) async fn serve(listener: UnixListener, daemon: Daemon, watch: Watch) {
    loop {
        let exchange = async {
            let (mut stream, _) = listener.accept().await?;
            let files = timeout(DEADLINE, stream.async_io(Interest::READABLE, || receive(&stream))).await??;
            daemon.hand_over(files);
            watch.ask_now();
            stream.write_u8(watch.observation().running().is_some().into()).await
        };
        if let Err(error) = exchange.await {
            tracing::debug!(%error, "a hook was not answered");
            sleep(PAUSE).await;
        }
    }
}

/// The message has one byte for each file, which says whether its descriptor is attached.
fn send(stream: &UnixStream, files: &Files) -> io::Result<usize> {
    let present = files.open.each_ref().map(|file| u8::from(file.is_some()));
    let descriptors: Vec<_> = files.open.iter().flatten().map(AsFd::as_fd).collect();
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(FILES))];
    let mut attached = SendAncillaryBuffer::new(&mut space);
    attached.push(SendAncillaryMessage::ScmRights(&descriptors));
    Ok(sendmsg(stream, &[IoSlice::new(&present)], &mut attached, SendFlags::NOSIGNAL)?)
}

fn receive(stream: &UnixStream) -> io::Result<Files> {
    let mut present = [0; FILES];
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(FILES))];
    let mut attached = RecvAncillaryBuffer::new(&mut space);
    let received = recvmsg(stream, &mut [IoSliceMut::new(&mut present)], &mut attached, RecvFlags::CMSG_CLOEXEC)?;
    if received.bytes < FILES {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    let Some(RecvAncillaryMessage::ScmRights(mut descriptors)) = attached.drain().next() else {
        return Ok(Files::default());
    };
    let open = present.map(|present| if present == 0 { None } else { descriptors.next().map(File::from) });
    Ok(Files { open, cgroup: None })
}
