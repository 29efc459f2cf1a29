//! The long way to a backend, on tokio: choose, wake and hold, dial each address.
//!
//! In: a name that an event loop could not reach at once. Out: a connected socket, or a refusal.
//! IO: TCP, and wake requests.
#![expect(clippy::disallowed_methods, reason = "measures how long it holds and dials")]

use std::io;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::time::Duration;

use bko_farm_core::names::DaemonName;
use bko_runtime::source::Prefix;
use tokio::io::AsyncWriteExt as _;
use tokio::net::{TcpSocket, TcpStream};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout_at};

use super::directory::{API, Backend};
use super::limits::Full;
use super::mailbox::Upstream;
use super::metrics::Counted;
use super::outcome::{End, RefusalReason};
use super::shared::Gateway;
use super::socket;
use super::tally::{Held, Ticket};
use super::wake::{Pending, TooOften, WakeOutcome};

/// How long to wait for a directory update after a daemon refused every connection. One that has
/// just stopped is still listed for a moment.
const STALE: Duration = Duration::from_secs(2);

/// What to do about one connection.
#[derive(Debug, PartialEq, Eq)]
enum Choice {
    /// Dial these, in this order.
    Dial(Vec<SocketAddr>),
    /// Wait until one is ready.
    Hold,
    /// No project owns the name.
    Unknown,
}

/// Ready addresses are dialled. One that terminates is dialled only while it has
/// streams, which means that a build runs there: its client may open more.
fn choose(backend: Option<Backend>, has_streams: bool) -> Choice {
    match backend {
        None => Choice::Unknown,
        Some(Backend { ready, .. }) if !ready.is_empty() => Choice::Dial(ready),
        Some(Backend { terminating, .. }) if has_streams && !terminating.is_empty() => Choice::Dial(terminating),
        Some(_) => Choice::Hold,
    }
}

/// A client that waits for its backend.
pub(super) struct Waiting {
    /// `None` for the routing API.
    pub(super) daemon: Option<DaemonName>,
    pub(super) ticket: Ticket,
    pub(super) peer: SocketAddr,
    pub(super) deadline: Instant,
}

/// Connects to a client's backend. Wakes it and waits where it is not ready, until the deadline.
pub(super) async fn connect(gateway: &Gateway, client: Waiting) -> Result<Upstream, End> {
    let (address, stream) = reach(gateway, &client).await?;
    let life = gateway.directory.life(client.daemon.as_ref().map_or(API, DaemonName::as_str), address);
    let socket = hand_back(gateway, &client, stream).await.map_err(|_| End::Rejected(RefusalReason::BackendDown))?;
    Ok(Upstream { socket, life })
}

/// Takes the socket from tokio. The routing API is first told who the client is.
async fn hand_back(gateway: &Gateway, client: &Waiting, mut stream: TcpStream) -> io::Result<OwnedFd> {
    if let (None, Some(key)) = (&client.daemon, gateway.directory.source_key()) {
        stream.write_all(&key.header(client.peer)?).await?;
    }
    Ok(stream.into_std()?.into())
}

async fn reach(gateway: &Gateway, client: &Waiting) -> Result<(SocketAddr, TcpStream), End> {
    let (daemon, deadline) = (client.daemon.as_ref(), client.deadline);
    let name = daemon.map_or(API, DaemonName::as_str);
    let mut news = gateway.directory.subscribe();
    let mut hold = None;
    // Addresses that refused, and how long to wait for better ones.
    let mut refused = None;
    loop {
        news.borrow_and_update();
        let has_streams = daemon.is_some_and(|daemon| gateway.streams.any(daemon));
        match choose(gateway.directory.get(name), has_streams) {
            Choice::Unknown => return Err(End::Rejected(RefusalReason::Unmatched)),
            Choice::Dial(addresses) if refused.as_ref().is_none_or(|(old, _)| *old != addresses) => {
                if let Some(Hold { since, .. }) = hold.take() {
                    gateway.metrics.woken(since.elapsed());
                }
                if let Some(reached) = dial(gateway, name, &addresses, deadline).await {
                    return Ok(reached);
                }
                refused = Some((addresses, Instant::now() + STALE));
            }
            Choice::Dial(_) => {}
            Choice::Hold => {
                refused = None;
                if hold.is_none() {
                    hold = Some(Hold::begin(gateway, client)?);
                }
            }
        }
        let wait_until = refused.as_ref().map_or(deadline, |(_, until)| deadline.min(*until));
        let pending = hold.as_mut().and_then(|hold| hold.pending.as_mut());
        match wait(&mut news, pending, wait_until).await? {
            Waited::News => {}
            // A wake outlasts every client that waits for it.
            Waited::Told(WakeOutcome::Starting | WakeOutcome::Unanswered) => {
                if let Some(hold) = &mut hold {
                    hold.pending = None;
                }
            }
            Waited::Told(WakeOutcome::Asleep) => return Err(End::Rejected(RefusalReason::BackendDown)),
            Waited::Told(WakeOutcome::Unknown) => return Err(End::Rejected(RefusalReason::Unmatched)),
        }
    }
}

/// A connection that waits for its daemon, which has been asked to wake.
struct Hold<'a> {
    since: Instant,
    pending: Option<Pending>,
    _held: Held<'a>,
    _counted: Counted,
}

impl<'a> Hold<'a> {
    fn begin(gateway: &'a Gateway, client: &Waiting) -> Result<Self, End> {
        let (daemon, source) = (client.daemon.as_ref(), Prefix::of(client.peer.ip()));
        let limits = gateway.config.rules.borrow().limits;
        let held = gateway.tally.hold(client.ticket, &limits).map_err(End::Over)?;
        let pending = match daemon {
            Some(daemon) => gateway.waker.wake(daemon, source, &gateway.metrics),
            None => Ok(None),
        };
        let pending = pending.map_err(|TooOften| End::Over(Full::Wakes))?;
        tracing::debug!(daemon.name = daemon.map(DaemonName::as_str), "holding a client until its daemon is ready");
        Ok(Self { since: Instant::now(), pending, _held: held, _counted: Counted::new(&gateway.metrics.held) })
    }
}

/// What ended a wait.
enum Waited {
    /// Something is new in the directory.
    News,
    /// The control plane has answered.
    Told(WakeOutcome),
}

/// Waits for news of any daemon.
async fn wait(news: &mut watch::Receiver<u64>, pending: Option<&mut Pending>, until: Instant) -> Result<Waited, End> {
    let told = async {
        match pending {
            Some(pending) => pending.await,
            None => std::future::pending().await,
        }
    };
    tokio::select! {
        changed = news.changed() => match changed {
            Ok(()) => Ok(Waited::News),
            Err(_) => std::future::pending().await,
        },
        verdict = told => Ok(Waited::Told(verdict)),
        () = sleep_until(until) => Err(End::Rejected(RefusalReason::BackendDown)),
    }
}

/// The first of `addresses` that accepts. One that is no longer listed is given
/// up at once: nothing answers where a pod has been, not even a refusal.
async fn dial(
    gateway: &Gateway,
    daemon: &str,
    addresses: &[SocketAddr],
    deadline: Instant,
) -> Option<(SocketAddr, TcpStream)> {
    for address in addresses {
        let began = Instant::now();
        let connected = tokio::select! {
            connected = timeout_at(deadline.min(began + gateway.config.dial), open(gateway, *address)) => connected,
            () = unlisted(gateway, daemon, *address) => continue,
        };
        let error = match connected {
            Ok(Ok(stream)) => {
                gateway.metrics.dialled(began.elapsed());
                return Some((*address, stream));
            }
            Ok(Err(error)) => error.to_string(),
            Err(_) => "timed out".to_owned(),
        };
        tracing::warn!(daemon.name = daemon, backend.addr = %address, error, "cannot reach a daemon that is listed as ready");
    }
    None
}

async fn open(gateway: &Gateway, address: SocketAddr) -> io::Result<TcpStream> {
    let socket = socket::open(address, gateway.config.congestion_control.as_deref())?;
    TcpSocket::from_std_stream(socket.into()).connect(address).await
}

/// Returns when an address is no longer one of the daemon's.
async fn unlisted(gateway: &Gateway, daemon: &str, address: SocketAddr) {
    let mut news = gateway.directory.subscribe();
    let listed = || {
        let backend = gateway.directory.get(daemon);
        backend.is_some_and(|backend| backend.ready.iter().chain(&backend.terminating).any(|other| *other == address))
    };
    while listed() {
        if news.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addresses(ports: &[u16]) -> Vec<SocketAddr> {
        ports.iter().map(|port| SocketAddr::from(([10, 0, 0, 1], *port))).collect()
    }

    fn backend(ready: &[u16], terminating: &[u16]) -> Option<Backend> {
        Some(Backend { ready: addresses(ready), terminating: addresses(terminating) })
    }

    #[test]
    fn ready_addresses_are_dialled_and_terminating_ones_only_while_a_build_runs_there() {
        for (backend, has_streams, choice) in [
            (None, false, Choice::Unknown),
            (None, true, Choice::Unknown),
            (backend(&[], &[]), false, Choice::Hold),
            (backend(&[], &[]), true, Choice::Hold),
            (backend(&[1, 2], &[]), false, Choice::Dial(addresses(&[1, 2]))),
            (backend(&[1], &[2]), true, Choice::Dial(addresses(&[1]))),
            (backend(&[], &[2]), false, Choice::Hold),
            (backend(&[], &[2]), true, Choice::Dial(addresses(&[2]))),
        ] {
            assert_eq!(choose(backend.clone(), has_streams), choice, "{backend:?}, streams: {has_streams}");
        }
    }
}
