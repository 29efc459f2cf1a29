//! Relays bytes both ways between a client and its daemon.
//!
//! In: two sockets and the bytes to replay. Out: how the stream ended, and its byte counts. IO: the
//! two sockets.
//!
//! Each half-close is forwarded separately, and a reset of either side resets the other. `half`
//! moves the bytes; this module only waits for tokio's readiness.
#![expect(clippy::disallowed_methods, reason = "the surviving half of a stream has a deadline")]

mod half;

use std::io;
use std::net::Shutdown;
use std::pin::{Pin, pin};
use std::time::Duration;

use bko_farm_core::names::DaemonName;
use bko_farm_core::sni::Handshake;
use futures::FutureExt;
use futures::future::BoxFuture;
use socket2::SockRef;
use tokio::io::{Interest, Ready};
use tokio::net::TcpStream;
use tokio::time::{Instant, Sleep};
use tokio_util::sync::CancellationToken;

use super::Config;
use super::metrics::{Counted, Metrics};
use super::streams::{Stream, Streams};
use super::tally::Place;
pub(super) use half::Pool;
use half::{Failure, Half, Socket, Wants};

/// How a connection ended that was not rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Close {
    /// Both sides ended.
    Finished,
    /// The client reset its connection, or was lost.
    ClientReset,
    /// The daemon reset its connection, or was lost.
    DaemonReset,
    /// One side ended and the other fell silent.
    HalfCloseTimeout,
    /// No byte moved for as long as is allowed.
    Idle,
    /// The TLS handshake did not end in time.
    HandshakeTimeout,
    /// It was evicted before its handshake ended.
    Evicted,
    /// The daemon's pod has left the cluster.
    DaemonGone,
    /// Cut at the end of the drain.
    Cut,
    /// The client left before it was routed.
    Gone,
}

impl Close {
    /// The label's value.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Finished => "finished",
            Self::ClientReset => "client_reset",
            Self::DaemonReset => "daemon_reset",
            Self::HalfCloseTimeout => "half_close_timeout",
            Self::Idle => "idle",
            Self::HandshakeTimeout => "handshake_timeout",
            Self::Evicted => "evicted",
            Self::DaemonGone => "daemon_gone",
            Self::Cut => "cut",
            Self::Gone => "gone",
        }
    }
}

/// A stream that has ended: how, and the bytes that went to each side.
#[derive(Debug)]
pub(super) struct Ended {
    pub(super) cause: Close,
    pub(super) up: u64,
    pub(super) down: u64,
}

/// A client, its daemon, and what their stream shares with all others.
pub(super) struct Relay<'a> {
    pub(super) client: &'a TcpStream,
    pub(super) daemon: &'a TcpStream,
    /// Updated whenever bytes move, once the handshake has ended.
    pub(super) streams: &'a Streams,
    /// Its place in the tally, which is safe from eviction after the handshake.
    pub(super) place: &'a Place<'a>,
    /// The stream's daemon; `None` for the routing API.
    pub(super) name: Option<&'a DaemonName>,
    pub(super) pool: &'a Pool,
    pub(super) metrics: &'a Metrics,
    /// How long a stream, and the half that survives the other, may rest.
    pub(super) config: &'a Config,
    /// Ends the stream when cancelled: because `cut` is, or the daemon's pod has gone.
    pub(super) life: &'a CancellationToken,
    /// Ends all streams.
    pub(super) cut: &'a CancellationToken,
}

impl Relay<'_> {
    /// Writes `replay` to the daemon and then moves bytes both ways until the
    /// stream has ended. Both sockets are to be closed then, which resets them
    /// unless both sides ended by themselves.
    pub(super) async fn run(&self, replay: Vec<u8>) -> Ended {
        let mut shaking = Shaking::begin(self.metrics, self.place, self.config.handshake);
        shaking.handshake.client(&replay);
        let (mut up, mut down) = (Half::new(replay), Half::new(Vec::new()));
        let mut stage = Stage::Shaking(shaking);
        let cause = self.until_ended(&mut up, &mut down, &mut stage).await;
        if cause != Close::Finished {
            reset_on_close(self.client);
            reset_on_close(self.daemon);
        }
        Ended { cause, up: up.written(), down: down.written() }
    }

    async fn until_ended<'s>(&'s self, up: &mut Half, down: &mut Half, stage: &mut Stage<'s>) -> Close {
        let mut dead = pin!(self.life.cancelled());
        let mut silence = self.config.idle.map(|idle| Box::pin(tokio::time::sleep(idle)));
        let mut overdue = Close::Idle;
        let mut failed = None;
        loop {
            tokio::task::consume_budget().await;
            let moved = match self.step(up, down, stage) {
                Ok(moved) => moved,
                Err(cause) => return cause,
            };
            let ended = [&*up, &*down].map(|half| half.wants() == Wants::Nothing);
            if ended == [true, true] {
                return Close::Finished;
            }
            // A failed socket may still have bytes to read. Stop once none can be moved.
            if let (false, Some(cause)) = (moved, failed) {
                return cause;
            }
            if ended.contains(&true) && overdue == Close::Idle {
                overdue = Close::HalfCloseTimeout;
                silence = Some(Box::pin(tokio::time::sleep(self.allowed(overdue))));
            } else if let (true, Some(silence)) = (moved, &mut silence) {
                silence.as_mut().reset(Instant::now() + self.allowed(overdue));
            }
            failed = tokio::select! {
                ready = self.client.ready(interest(up, down)) => lost(ready).then_some(Close::ClientReset),
                ready = self.daemon.ready(interest(down, up)) => lost(ready).then_some(Close::DaemonReset),
                () = expired(&mut silence) => return overdue,
                cause = makes_way(stage) => return cause,
                () = &mut dead => return if self.cut.is_cancelled() { Close::Cut } else { Close::DaemonGone },
            };
        }
    }

    /// For how long no byte may move.
    fn allowed(&self, overdue: Close) -> Duration {
        let (idle, half_close) = (self.config.idle, self.config.half_close);
        match overdue {
            Close::Idle => idle.unwrap_or(Duration::MAX),
            _ => idle.map_or(half_close, |idle| idle.min(half_close)),
        }
    }

    /// One step of both directions; whether bytes moved.
    fn step<'s>(&'s self, up: &mut Half, down: &mut Half, stage: &mut Stage<'s>) -> Result<bool, Close> {
        let before = (up.written(), down.written());
        let went_up = up.step(self.client, self.daemon, self.pool, |bytes| stage.sees(bytes, Handshake::client));
        let went_down = down.step(self.daemon, self.client, self.pool, |bytes| stage.sees(bytes, Handshake::server));
        if stage.has_ended() {
            *stage = match self.name {
                Some(daemon) => {
                    self.place.prove();
                    Stage::Proven(self.streams.open(daemon))
                }
                None => Stage::Anonymous(self.place.evicted().map(|_| Close::Evicted).boxed()),
            };
        }
        self.metrics.up.inc_by(up.written() - before.0);
        self.metrics.down.inc_by(down.written() - before.1);
        let moved = (up.written(), down.written()) != before;
        if let (true, Stage::Proven(stream)) = (moved, &*stage) {
            stream.moves();
        }
        went_up.map_err(|failure| blame(&failure, Close::ClientReset, Close::DaemonReset))?;
        went_down.map_err(|failure| blame(&failure, Close::DaemonReset, Close::ClientReset))?;
        Ok(moved)
    }
}

/// The stage of a stream.
enum Stage<'a> {
    /// Boxed, so that its memory is freed when the handshake ends.
    Shaking(Box<Shaking<'a>>),
    /// Client and daemon have shaken hands: the client has a certificate.
    Proven(Stream<'a>),
    /// The client has completed a handshake with the routing API, which asks for no certificate. It
    /// has proven nothing, so it can still be evicted.
    Anonymous(BoxFuture<'a, Close>),
}

/// A TLS handshake that has not ended.
struct Shaking<'a> {
    handshake: Handshake,
    /// Resolves when the client must be disconnected.
    makes_way: BoxFuture<'a, Close>,
    _counted: Counted,
}

impl<'a> Shaking<'a> {
    fn begin(metrics: &Metrics, place: &'a Place<'a>, within: Duration) -> Box<Self> {
        let makes_way = async move {
            tokio::select! {
                _ = place.evicted() => Close::Evicted,
                () = tokio::time::sleep(within) => Close::HandshakeTimeout,
            }
        };
        let counted = Counted::new(&metrics.handshaking);
        Box::new(Self { handshake: Handshake::default(), makes_way: makes_way.boxed(), _counted: counted })
    }
}

impl Stage<'_> {
    fn sees(&mut self, bytes: &[u8], side: fn(&mut Handshake, &[u8])) {
        if let Self::Shaking(shaking) = self {
            side(&mut shaking.handshake, bytes);
        }
    }

    fn has_ended(&self) -> bool {
        matches!(self, Self::Shaking(shaking) if shaking.handshake.ended())
    }
}

fn blame(failure: &Failure, from: Close, to: Close) -> Close {
    match failure {
        Failure::From(error) => {
            tracing::debug!(%error, cause = from.as_str(), "cannot read");
            from
        }
        Failure::To(error) => {
            tracing::debug!(%error, cause = to.as_str(), "cannot write");
            to
        }
    }
}

/// What to wait for on a socket that `outgoing` reads and `incoming` writes. A
/// failure always counts: a stream whose one side is full must hear of it too.
fn interest(outgoing: &Half, incoming: &Half) -> Interest {
    let mut interest = Interest::ERROR;
    if outgoing.wants() == Wants::Read {
        interest |= Interest::READABLE;
    }
    if incoming.wants() == Wants::Write {
        interest |= Interest::WRITABLE;
    }
    interest
}

fn lost(ready: io::Result<Ready>) -> bool {
    ready.map_or(true, Ready::is_error)
}

/// Waits until a client that has proven nothing must go.
async fn makes_way(stage: &mut Stage<'_>) -> Close {
    match stage {
        Stage::Shaking(shaking) => shaking.makes_way.as_mut().await,
        Stage::Anonymous(makes_way) => makes_way.as_mut().await,
        Stage::Proven(_) => std::future::pending().await,
    }
}

async fn expired(silence: &mut Option<Pin<Box<Sleep>>>) {
    match silence {
        Some(sleep) => sleep.as_mut().await,
        None => std::future::pending().await,
    }
}

/// Makes closing `socket` abort the connection, so that its peer hears of it at
/// once and nothing of it stays behind here.
fn reset_on_close(socket: &TcpStream) {
    // Fails only on a connection that is gone already.
    let _ = SockRef::from(socket).set_linger(Some(Duration::ZERO));
}

impl Socket for TcpStream {
    fn try_read(&self, buffer: &mut [u8]) -> io::Result<usize> {
        Self::try_read(self, buffer)
    }

    fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        Self::try_write(self, bytes)
    }

    fn end_write(&self) -> io::Result<()> {
        SockRef::from(self).shutdown(Shutdown::Write)
    }
}
