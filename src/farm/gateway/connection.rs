//! One connection, from accept to its end.
#![expect(clippy::disallowed_methods, reason = "a connection has an age and deadlines")]

use std::net::SocketAddr;
use std::sync::Arc;

use backend::Upstream;
use bko_engine::runtime::source::Prefix;
use bko_farm_core::names::DaemonName;
use bko_farm_core::sni::Target;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio::time::Instant;

use super::metrics::Counted;
use super::peek::{Arriving, Hello, peek};
use super::refusals::RefusedClient;
use super::relay::{Close, Ended, Relay};
use super::tally::Place;
use super::{ConnectionRefusal, Full, Gateway, RefusalReason, alert, backend};

/// A connection whose daemon has been reached.
struct Routed<'a> {
    backing: Upstream,
    /// What the client has sent so far.
    received: Vec<u8>,
    daemon: Option<DaemonName>,
    place: Place<'a>,
}

/// What is known of a client.
struct Client {
    /// Where it comes from, as a trusted proxy says, or its own address.
    peer: SocketAddr,
    sni: Option<Box<str>>,
    accepted: Instant,
}

/// Serves one client. Logs once, when it has ended.
pub(super) async fn serve(gateway: Arc<Gateway>, socket: TcpStream, peer: SocketAddr) {
    let _active = Counted::new(&gateway.metrics.active);
    let peer = SocketAddr::new(peer.ip().to_canonical(), peer.port());
    let mut client = Client { peer, sni: None, accepted: Instant::now() };
    // Boxed, so that its memory is freed before the long-lived stream begins.
    let routed = tokio::select! {
        routed = Box::pin(route(&gateway, &socket, &mut client)) => routed,
        () = gateway.cut.cancelled() => Err(ConnectionRefusal::Rejected(RefusalReason::Draining)),
    };
    let (rejection, full) = match routed {
        Ok(routed) => {
            let ended = relay(&gateway, &socket, routed).await;
            drop(socket);
            gateway.metrics.closed(ended.cause);
            return client.ended(&ended);
        }
        Err(ConnectionRefusal::Gone) => {
            gateway.metrics.closed(Close::Gone);
            return client.gone();
        }
        Err(ConnectionRefusal::Rejected(rejection)) => (rejection, None),
        Err(ConnectionRefusal::Over(full)) => {
            gateway.metrics.over(full);
            (RefusalReason::OverLimit, Some(full))
        }
    };
    gateway.metrics.count_refusal(rejection);
    gateway.refusals.tell(&client.refused(rejection, full));
    let linger = gateway.lingering.try_acquire();
    Box::pin(alert::send(socket, rejection, &gateway.pool, linger.is_ok())).await;
}

/// Peek → daemon → permit → dial.
async fn route<'a>(
    gateway: &'a Gateway,
    socket: &TcpStream,
    client: &mut Client,
) -> Result<Routed<'a>, ConnectionRefusal> {
    let trusted = gateway.config.rules.borrow().proxy_from.contains(client.peer.ip());
    let place = gateway.tally.enter(Prefix::of(client.peer.ip()), trusted, &gateway.limits());
    let Hello { sni, received } = hello(gateway, socket, client, (&place, trusted)).await?;
    let limits = gateway.limits();
    let target = match &sni {
        Some(sni) => gateway.config.rules.borrow().domains.target(sni).ok_or(RefusalReason::Unmatched),
        // A client that dials an address sends no server name, so the dialled address identifies the daemon.
        None => dialled(gateway, socket).map(Target::Daemon).ok_or(RefusalReason::NoSni),
    };
    client.sni = sni.map(Into::into);
    let target = target.map_err(ConnectionRefusal::Rejected)?;
    let source = Prefix::of(client.peer.ip());
    let daemon = match target {
        Target::Daemon(daemon) => Some(daemon),
        Target::Api => None,
    };
    place.admit(daemon.as_ref(), &limits).map_err(ConnectionRefusal::Over)?;
    let deadline = client.accepted + gateway.config.hold;
    let mut backing = tokio::select! {
        biased;
        backing = backend::connect(gateway, daemon.as_ref(), (&place, source), socket, deadline) => backing?,
        full = place.evicted() => return Err(ConnectionRefusal::Over(full)),
    };
    if daemon.is_none() {
        let named = name_client(gateway, &mut backing.stream, client.peer).await;
        named.map_err(|_| ConnectionRefusal::Rejected(RefusalReason::BackendDown))?;
    }
    gateway.metrics.routed.inc();
    Ok(Routed { backing, received, daemon, place })
}

/// Tells the routing API who the client is. A new socket has room for the header.
async fn name_client(gateway: &Gateway, api: &mut TcpStream, client: SocketAddr) -> std::io::Result<()> {
    let Some(key) = gateway.directory.source_key() else { return Ok(()) };
    api.write_all(&key.header(client)?).await
}

/// The daemon whose address a client dialled.
fn dialled(gateway: &Gateway, socket: &TcpStream) -> Option<DaemonName> {
    gateway.directory.at(socket.local_addr().ok()?.ip())
}

/// Reads the ClientHello, unless the connection is evicted first.
async fn hello(
    gateway: &Gateway,
    socket: &TcpStream,
    client: &mut Client,
    (place, trusted): (&Place<'_>, bool),
) -> Result<Hello, ConnectionRefusal> {
    let _peeking = Counted::new(&gateway.metrics.peeking);
    let arriving = Arriving { peer: &mut client.peer, trusted, place };
    let hello = tokio::select! {
        biased;
        hello = peek(socket, client.accepted, &gateway.config, &gateway.pool, arriving) => hello?,
        full = place.evicted() => return Err(ConnectionRefusal::Over(full)),
    };
    gateway.metrics.hello(client.accepted.elapsed());
    Ok(hello)
}

async fn relay(gateway: &Gateway, socket: &TcpStream, routed: Routed<'_>) -> Ended {
    let Upstream { stream: connected, life } = &routed.backing;
    let relay = Relay {
        client: socket,
        daemon: connected,
        streams: &gateway.streams,
        place: &routed.place,
        name: routed.daemon.as_ref(),
        pool: &gateway.pool,
        metrics: &gateway.metrics,
        config: &gateway.config,
        cut: &gateway.cut,
        life,
    };
    // The daemon's socket has room for a hello, so it is written at once.
    routed.place.takes(0, &gateway.limits());
    let ended = relay.run(routed.received).await;
    if ended.cause == Close::Evicted {
        gateway.metrics.over(routed.place.evicted_by());
    }
    ended
}

impl Client {
    fn duration_ms(&self) -> u64 {
        self.accepted.elapsed().as_millis().try_into().unwrap_or(u64::MAX)
    }

    fn refused(&self, rejection: RefusalReason, full: Option<Full>) -> RefusedClient<'_> {
        RefusedClient { peer: self.peer, sni: self.sni.as_deref(), rejection, full, duration_ms: self.duration_ms() }
    }

    fn ended(&self, ended: &Ended) {
        let (sni, peer, duration_ms) = (self.sni.as_deref().unwrap_or_default(), self.peer, self.duration_ms());
        let Ended { cause, up, down } = *ended;
        if cause == Close::Cut {
            tracing::warn!(sni, peer.addr = %peer, duration_ms, bytes.up = up, bytes.down = down,
                "stream cut at the end of the drain");
        } else {
            tracing::info!(sni, peer.addr = %peer, duration_ms, cause = cause.as_str(), bytes.up = up,
                bytes.down = down, "stream closed");
        }
    }

    fn gone(&self) {
        tracing::debug!(sni = self.sni, peer.addr = %self.peer, duration_ms = self.duration_ms(),
            "client left before it was routed");
    }
}
