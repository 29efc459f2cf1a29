//! The end of a connection: counted once, logged, and told to its client.
//!
//! Everything is counted before a socket closes, so that whoever sees the end finds it in the metrics.

use super::{Connection, Stage};
use crate::alert;
use crate::client::Client;
use crate::context::Context;
use crate::limits::Full;
use crate::metrics::Counted;
use crate::outcome::{Close, End, RefusalReason};
use crate::refusals::RefusedClient;
use crate::relay::Relay;
use crate::shared::Gateway;

impl Connection<'_> {
    pub(crate) fn end(self, end: End, context: &Context<'_>) {
        let (Self { client, stage, .. }, gateway) = (self, context.gateway);
        let active = Counted::already(&gateway.metrics.active);
        if matches!(stage, Stage::Peeking(_)) {
            gateway.metrics.peeking.dec();
        }
        let (rejection, full) = match end {
            End::Closed(cause) => return close(client, stage, cause, gateway),
            End::Rejected(rejection) => (rejection, None),
            End::Over(full) => (RefusalReason::OverLimit, Some(full)),
        };
        drop(stage);
        refuse(client, (rejection, full), active, context);
    }
}

fn close(client: Client<'_>, stage: Stage<'_>, cause: Close, gateway: &Gateway) {
    gateway.metrics.closed(cause);
    if let Stage::Relaying(relay) = &stage {
        if cause == Close::Evicted {
            gateway.metrics.over(client.place.evicted_by().unwrap_or(Full::Connections));
        }
        if cause != Close::Finished {
            client.socket.reset_on_close();
            relay.daemon.reset_on_close();
        }
        log(&client, relay, cause, gateway);
    } else {
        tracing::debug!(sni = client.sni().as_deref(), peer.addr = %client.peer(), duration_ms = client.duration_ms(),
            "client left before it was routed");
    }
    let Client { socket, place, .. } = client;
    drop((place, stage, socket));
}

/// Anybody can open a stream, so only those of proven clients get a line by default.
fn log(client: &Client<'_>, relay: &Relay<'_>, cause: Close, gateway: &Gateway) {
    let (sni, peer, duration_ms, (up, down)) = (client.sni(), client.peer(), client.duration_ms(), relay.bytes());
    if cause == Close::Cut {
        gateway.log(move || {
            tracing::warn!(sni = sni.as_deref(), peer.addr = %peer, duration_ms, bytes.up = up, bytes.down = down,
                "stream closed because the drain timed out");
        });
    } else if relay.is_proven() {
        gateway.log(move || {
            tracing::info!(sni = sni.as_deref(), peer.addr = %peer, duration_ms, cause = cause.as_str(), bytes.up = up,
                bytes.down = down, "stream closed");
        });
    } else {
        tracing::debug!(sni = sni.as_deref(), peer.addr = %peer, duration_ms, cause = cause.as_str(), bytes.up = up,
            bytes.down = down, "anonymous stream closed");
    }
}

fn refuse(
    client: Client<'_>,
    (rejection, full): (RefusalReason, Option<Full>),
    active: Counted,
    context: &Context<'_>,
) {
    let gateway = context.gateway;
    if let Some(full) = full {
        gateway.metrics.over(full);
    }
    gateway.metrics.count_refusal(rejection);
    let (peer, sni, duration_ms) = (client.peer(), client.sni(), client.duration_ms());
    if let Some(line) = gateway.refusals.tell(RefusedClient { peer, sni, rejection, full, duration_ms }) {
        gateway.log(line);
    }
    let Client { socket, place, .. } = client;
    drop(place);
    if alert::send(&socket.fd, rejection)
        && let Ok(permit) = gateway.lingering.clone().try_acquire_owned()
    {
        let socket = socket.release(&context.epoll);
        gateway.spawn(async move {
            alert::linger(socket).await;
            drop((permit, active));
        });
    }
}
