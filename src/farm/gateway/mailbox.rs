//! How other threads reach an event loop, and one of its connections.
//!
//! In: messages from any thread. Out: the same, in order, to the loop. IO: an eventfd that wakes it.

use std::io;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::sync::atomic::AtomicUsize;
use std::sync::{Mutex, PoisonError};

use rustix::event::{EventfdFlags, eventfd};

use super::directory::Life;
use super::outcome::End;

/// A connection within its loop. Keys are reused; the serial number tells a late event from one of the successor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Id {
    pub(super) key: u32,
    pub(super) serial: u32,
}

/// A connection within the gateway.
#[derive(Clone, Copy, Debug)]
pub(super) struct Owner {
    /// The number of its loop.
    pub(super) home: u16,
    pub(super) id: Id,
}

/// The backend side of a connection.
pub(super) struct Upstream {
    pub(super) socket: OwnedFd,
    pub(super) life: Life,
}

pub(super) enum Message {
    /// A client that the first loop has accepted.
    Client(OwnedFd, SocketAddr),
    /// The end of the long way to a backend.
    Dialled(Id, Result<Upstream, End>),
    Evicted(Id),
    /// The [`Life`] of some streams has ended.
    PodLost,
    /// No more clients come. The loop ends with its last connection.
    Drain,
    /// Every connection ends now.
    Cut,
}

pub(super) struct Mailbox {
    /// Watched edge-triggered, so it is never read.
    pub(super) bell: OwnedFd,
    /// Connections of this loop, with those that are on their way to it.
    pub(super) load: AtomicUsize,
    messages: Mutex<Vec<Message>>,
}

impl Mailbox {
    pub(super) fn new() -> io::Result<Self> {
        let bell = eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?;
        Ok(Self { bell, load: AtomicUsize::new(0), messages: Mutex::default() })
    }

    pub(super) fn post(&self, message: Message) {
        let mut messages = self.messages.lock().unwrap_or_else(PoisonError::into_inner);
        messages.push(message);
        let is_first = messages.len() == 1;
        drop(messages);
        if is_first {
            // Fails only after 2^64 rings.
            let _ = rustix::io::write(&self.bell, &1_u64.to_ne_bytes());
        }
    }

    pub(super) fn take(&self) -> Vec<Message> {
        std::mem::take(&mut self.messages.lock().unwrap_or_else(PoisonError::into_inner))
    }
}
