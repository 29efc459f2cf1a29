//! Relays bytes both ways between a client and its daemon.
//!
//! In: events of the two sockets, and the bytes to replay. Out: how the stream ended, and its byte
//! counts. IO: the two sockets.
//!
//! Each half-close is forwarded separately, and a reset of either side resets the other.
//! [`bko_gateway_core::half`] decides each call; `direction` makes it.
#![expect(clippy::disallowed_methods, reason = "a stream has deadlines")]

mod direction;

use std::time::{Duration, Instant};

use bko_gateway_core::half::{Edges, Failure, Half, Needs};
use bko_gateway_core::sni::Handshake;
use rustix::event::epoll::EventFlags;

use super::client::Client;
use super::config::Config;
use super::context::Context;
use super::directory::Life;
use super::metrics::Counted;
use super::outcome::Close;
use super::pipes::Pipe;
use super::shared::Gateway;
use super::socket::{self, Side, Socket, Token};
use super::streams::Stream;
use direction::Direction;

/// A daemon's socket gets keepalive and user timeout this long after the accept. Neither can
/// expire sooner, and a shorter stream is spared four system calls.
const YOUNG: Duration = Duration::from_secs(5);

/// Events after which a read finds the end, or an error.
pub(super) const HUNG_UP: EventFlags = EventFlags::RDHUP.union(EventFlags::HUP).union(EventFlags::ERR);

/// A stream between a client and its daemon.
pub(super) struct Relay<'g> {
    pub(super) daemon: Socket,
    pub(super) life: Life,
    up: Half<Pipe>,
    down: Half<Pipe>,
    trust: Trust<'g>,
    /// When a byte last moved, or a half ended.
    moved: Instant,
    /// A socket has failed. It may still have bytes to read, so the stream ends once none can be moved.
    failed: Option<Close>,
    detects_loss: bool,
    /// It is among the loop's turns.
    has_turn: bool,
}

/// What a client has shown.
enum Trust<'g> {
    /// Boxed, so that its memory is freed when the handshake ends.
    Shaking(Box<Shaking>),
    /// Client and daemon have shaken hands: the client has a certificate. Only such a stream gets pipes.
    Proven(Stream<'g>),
    /// The client has completed a handshake with the routing API, which asks for no certificate. It
    /// has proven nothing, so it can still be evicted.
    Anonymous,
}

/// A TLS handshake that has not ended.
struct Shaking {
    handshake: Handshake,
    deadline: Instant,
    _counted: Counted,
}

impl<'g> Relay<'g> {
    /// A stream whose daemon has taken `sent` bytes of `replay`. `edges` are the client's so far.
    pub(super) fn new(
        (daemon, life): (Socket, Life),
        replay: &[u8],
        sent: usize,
        edges: Edges,
        gateway: &Gateway,
    ) -> Self {
        socket::send_at_once(&daemon.fd);
        gateway.metrics.routed.inc();
        gateway.metrics.up.inc_by(sent as u64);
        let (now, mut handshake) = (Instant::now(), Handshake::default());
        handshake.client(replay);
        let _counted = Counted::new(&gateway.metrics.handshaking);
        Self {
            daemon,
            life,
            up: Half::new(replay, sent, edges),
            down: Half::new(&[], 0, Edges::default()),
            trust: Trust::Shaking(Box::new(Shaking { handshake, deadline: now + gateway.config.handshake, _counted })),
            moved: now,
            failed: None,
            detects_loss: false,
            has_turn: false,
        }
    }

    /// Bytes that went to the daemon, and to the client.
    pub(super) fn bytes(&self) -> (u64, u64) {
        (self.up.written(), self.down.written())
    }

    pub(super) fn is_proven(&self) -> bool {
        matches!(self.trust, Trust::Proven(_))
    }

    /// Notes an event of one socket. True if a step is due now; otherwise its turn comes anyway.
    pub(super) fn note(&mut self, side: Side, flags: EventFlags) -> bool {
        let (from, to, cause) = match side {
            Side::Client => (&mut self.up, &mut self.down, Close::ClientReset),
            Side::Daemon => (&mut self.down, &mut self.up, Close::DaemonReset),
        };
        if flags.intersects(EventFlags::IN | HUNG_UP) {
            from.readable(flags.intersects(HUNG_UP));
        }
        if flags.contains(EventFlags::OUT) {
            to.writable();
        }
        if flags.contains(EventFlags::ERR) {
            self.failed.get_or_insert(cause);
        }
        !self.has_turn
    }

    /// One step of both directions. An error is the end of the stream.
    pub(super) fn step(&mut self, client: &mut Client<'g>, context: &mut Context<'g>) -> Result<(), Close> {
        let (gateway, before, ended) = (context.gateway, self.bytes(), self.ended());
        let up = self.pump(Side::Client, client, context);
        let down = self.pump(Side::Daemon, client, context);
        let after = self.bytes();
        gateway.metrics.up.inc_by(after.0 - before.0);
        gateway.metrics.down.inc_by(after.1 - before.1);
        if after != before || self.ended() != ended {
            self.moved = Instant::now();
        }
        if let (true, Trust::Proven(stream)) = (after != before, &self.trust) {
            stream.moves();
        }
        let up = up.map_err(|failure| blame(failure, Close::ClientReset, Close::DaemonReset))?;
        let down = down.map_err(|failure| blame(failure, Close::DaemonReset, Close::ClientReset))?;
        self.has_turn = up == Needs::Turn || down == Needs::Turn;
        if self.has_turn {
            context.turns.push(client.id);
            return Ok(());
        }
        if self.ended() == [true, true] { Err(Close::Finished) } else { self.failed.map_or(Ok(()), Err) }
    }

    /// One step of the direction that reads `side`.
    fn pump(&mut self, side: Side, client: &mut Client<'g>, context: &mut Context<'g>) -> Result<Needs, Failure> {
        let (gateway, may_splice, trust) = (context.gateway, self.is_proven(), &mut self.trust);
        let Client { id, socket, place, route, .. } = client;
        let (half, other, from, to, destination) = match side {
            Side::Client => (&mut self.up, &self.down, &*socket, &mut self.daemon, Side::Daemon),
            Side::Daemon => (&mut self.down, &self.up, &self.daemon, socket, Side::Client),
        };
        // Runs before the bytes are written, so that a stream counts before its daemon can begin a build.
        let look = |bytes: &[u8]| {
            let Trust::Shaking(shaking) = trust else { return };
            match side {
                Side::Client => shaking.handshake.client(bytes),
                Side::Daemon => shaking.handshake.server(bytes),
            }
            if shaking.handshake.ended() {
                *trust = route.as_ref().and_then(|route| route.daemon()).map_or(Trust::Anonymous, |daemon| {
                    place.prove();
                    Trust::Proven(gateway.streams.open(daemon))
                });
            }
        };
        let mut direction = Direction {
            from,
            to,
            registration: (&context.epoll, Token(*id, destination)),
            pipes: may_splice.then_some(&mut context.pipes),
            spliced: &gateway.metrics.spliced,
            is_last: other.has_ended(),
            look,
        };
        half.step(&mut direction, &mut context.buffer)
    }

    fn ended(&self) -> [bool; 2] {
        [self.up.has_ended(), self.down.has_ended()]
    }

    /// When [`Self::expire`] is due next.
    pub(super) fn deadline(&self, accepted: Instant, config: &Config) -> Option<Instant> {
        let grown = (!self.detects_loss).then(|| accepted + YOUNG);
        grown.into_iter().chain(self.limit(config).map(|(at, _)| at)).min()
    }

    /// Ends a stream that is overdue.
    pub(super) fn expire(&mut self, now: Instant, config: &Config) -> Result<(), Close> {
        if !std::mem::replace(&mut self.detects_loss, true) {
            socket::detect_loss(&self.daemon.fd);
        }
        self.limit(config).filter(|(at, _)| *at <= now).map_or(Ok(()), |(_, cause)| Err(cause))
    }

    /// When the stream ends unless something happens, and why.
    fn limit(&self, config: &Config) -> Option<(Instant, Close)> {
        let silence = if self.ended().contains(&true) {
            Some((config.idle.map_or(config.half_close, |idle| idle.min(config.half_close)), Close::HalfCloseTimeout))
        } else {
            config.idle.map(|idle| (idle, Close::Idle))
        };
        let silence = silence.and_then(|(allowed, cause)| Some((self.moved.checked_add(allowed)?, cause)));
        let handshake = match &self.trust {
            Trust::Shaking(shaking) => Some((shaking.deadline, Close::HandshakeTimeout)),
            Trust::Proven(_) | Trust::Anonymous => None,
        };
        silence.into_iter().chain(handshake).min_by_key(|(at, _)| *at)
    }
}

fn blame(failure: Failure, source: Close, destination: Close) -> Close {
    match failure {
        Failure::Source => source,
        Failure::Destination => destination,
    }
}
