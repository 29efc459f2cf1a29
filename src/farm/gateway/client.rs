//! What is known of a client in every stage of its connection.

use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;

use bko_farm_core::names::DaemonName;

use super::mailbox::Id;
use super::routes::Route;
use super::socket::Socket;
use super::tally::Place;

pub(super) struct Client<'g> {
    pub(super) id: Id,
    pub(super) socket: Socket,
    /// Where it comes from, as a trusted proxy says, or its own address. Smaller than a `SocketAddr`.
    pub(super) peer: (IpAddr, u16),
    pub(super) accepted: Instant,
    pub(super) place: Place<'g>,
    /// Known once its hello is whole.
    pub(super) route: Option<Rc<Route>>,
}

impl Client<'_> {
    pub(super) fn peer(&self) -> SocketAddr {
        self.peer.into()
    }

    pub(super) fn sni(&self) -> Option<Arc<str>> {
        self.route.as_ref()?.sni.clone()
    }

    /// `None` for the routing API.
    pub(super) fn daemon(&self) -> Option<&DaemonName> {
        self.route.as_ref()?.daemon()
    }

    pub(super) fn duration_ms(&self) -> u64 {
        self.accepted.elapsed().as_millis().try_into().unwrap_or(u64::MAX)
    }
}
