//! What an event loop lends to the connection whose turn it is.

use std::os::fd::OwnedFd;
use std::sync::Arc;

use super::limits::Limits;
use super::mailbox::Id;
use super::pipes::Pipes;
use super::routes::Routes;
use super::shared::Gateway;

/// The size of a copied read. A blocked direction keeps at most this much.
const BUFFER: usize = 32 * 1024;

pub(super) struct Context<'g> {
    pub(super) gateway: &'g Arc<Gateway>,
    /// The number of this loop.
    pub(super) home: u16,
    pub(super) epoll: OwnedFd,
    pub(super) buffer: Box<[u8]>,
    pub(super) pipes: Pipes,
    pub(super) routes: Routes,
    /// Streams that have more to move, once all others have had their turn.
    pub(super) turns: Vec<Id>,
}

impl<'g> Context<'g> {
    pub(super) fn new(gateway: &'g Arc<Gateway>, home: u16, epoll: OwnedFd) -> Self {
        let routes = Routes::new(gateway.config.rules.clone(), &gateway.directory);
        Self {
            gateway,
            home,
            epoll,
            buffer: vec![0; BUFFER].into(),
            pipes: Pipes::default(),
            routes,
            turns: Vec::new(),
        }
    }

    pub(super) fn limits(&mut self) -> Limits {
        self.routes.rules().limits
    }
}
