//! An event loop: edge-triggered epoll on a thread of its own, which never waits for anything else.
//!
//! In: events of its sockets, its mailbox and its timers. Out: turns of its connections. IO: epoll.
//!
//! The first loop accepts, and hands each client to the loop with the fewest connections. There is one
//! listener and so one queue in the kernel, which is emptied before it closes.
#![expect(clippy::disallowed_methods, reason = "runs the timers")]

mod accept;
mod timers;

use std::io;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use rustix::buffer::spare_capacity;
use rustix::event::Timespec;
use rustix::event::epoll::{self, CreateFlags, EventData, EventFlags};
use slab::Slab;

use super::connection::{Connection, Event};
use super::context::Context;
use super::mailbox::{Id, Mailbox, Message};
use super::outcome::{Close, End};
use super::shared::Gateway;
use super::socket::{Side, Token};
use accept::{Acceptor, LISTENER};
use timers::{Timer, Timers};

/// The token of the mailbox. No connection has such a key.
const BELL: u64 = u64::MAX;

/// Most events of one round.
const EVENTS: usize = 256;

/// Starts loop number `home`. It counts among the gateway's tasks until it ends.
pub(super) fn spawn(gateway: &Arc<Gateway>, home: usize, listener: Option<OwnedFd>) -> io::Result<()> {
    let epoll = epoll::create(CreateFlags::CLOEXEC)?;
    epoll::add(&epoll, &gateway.mailboxes[home].bell, EventData::new_u64(BELL), EventFlags::IN | EventFlags::ET)?;
    let acceptor = listener.map(|listener| Acceptor::new(listener, &epoll)).transpose()?;
    let (gateway, running) = (gateway.clone(), gateway.tasks.token());
    let thread = std::thread::Builder::new().name(format!("relay-{home}"));
    thread.spawn(move || {
        let reactor = Reactor {
            context: Context::new(&gateway, home as u16, epoll),
            mailbox: &gateway.mailboxes[home],
            acceptor,
            connections: Slab::new(),
            timers: Timers::new(Instant::now()),
            serial: 0,
            is_draining: false,
            is_cut: false,
        };
        reactor.run();
        drop(running);
    })?;
    Ok(())
}

struct Reactor<'g> {
    context: Context<'g>,
    mailbox: &'g Mailbox,
    acceptor: Option<Acceptor>,
    connections: Slab<(Connection<'g>, Timer)>,
    timers: Timers,
    serial: u32,
    is_draining: bool,
    is_cut: bool,
}

impl Reactor<'_> {
    fn run(mut self) {
        let (mut events, mut turns) = (Vec::with_capacity(EVENTS), Vec::new());
        loop {
            let timeout = self.expire().and_then(|timeout| Timespec::try_from(timeout).ok());
            if self.is_draining && self.connections.is_empty() {
                return;
            }
            // Only a signal can make it fail.
            let _ = epoll::wait(&self.context.epoll, spare_capacity(&mut events), timeout.as_ref());
            std::mem::swap(&mut turns, &mut self.context.turns);
            let mut has_clients = false;
            for epoll::Event { flags, data, .. } in events.drain(..) {
                match data.u64() {
                    BELL => self.mailbox.take().into_iter().for_each(|message| self.read(message)),
                    LISTENER => has_clients = true,
                    token => {
                        let Token(id, side) = token.into();
                        self.drive(id, Event::Ready(side, flags));
                    }
                }
            }
            let most = self.acceptor.as_mut().map_or(0, |acceptor| acceptor.batch(has_clients));
            self.accept(most);
            turns.drain(..).for_each(|id| self.drive(id, Event::Turn));
        }
    }

    /// Does what is due. Returns how long the loop may sleep.
    fn expire(&mut self) -> Option<Duration> {
        let now = Instant::now();
        while let Some(key) = self.timers.pop(now) {
            let Some((connection, timer)) = self.connections.get_mut(key as usize) else { continue };
            *timer = Timer::default();
            let id = connection.id();
            self.drive(id, Event::Timer);
        }
        let paused = self.acceptor.as_mut().and_then(|acceptor| acceptor.resume(now, &self.context.epoll));
        let turn = (!self.context.turns.is_empty()).then_some(now);
        let next = [self.timers.next(), self.context.pipes.tidy(now), paused, turn].into_iter().flatten().min();
        next.map(|next| next.saturating_duration_since(now))
    }

    fn read(&mut self, message: Message) {
        match message {
            Message::Client(socket, peer) => self.adopt(socket, peer),
            Message::Dialled(id, upstream) => self.drive(id, Event::Dialled(upstream)),
            Message::Evicted(id) => self.drive(id, Event::Evicted),
            Message::PodLost => self.drive_all(|| Event::PodLost),
            Message::Drain => {
                self.is_draining = true;
                // Closing the listener would reset what the kernel has accepted.
                self.accept(accept::BACKLOG);
                if let Some(acceptor) = self.acceptor.take() {
                    acceptor.close(&self.context.epoll);
                    self.context.gateway.tell_all(|| Message::Drain);
                }
            }
            Message::Cut => {
                self.is_cut = true;
                self.drive_all(|| Event::Cut);
            }
        }
    }

    fn accept(&mut self, most: usize) {
        let gateway = self.context.gateway;
        for _ in 0..most {
            let accepted = self.acceptor.as_mut().and_then(|acceptor| acceptor.accept(&self.context));
            let Some((socket, peer)) = accepted else { return };
            gateway.metrics.active.inc();
            gateway.metrics.accepted.inc();
            // On a tie the first loop wins, which is this one.
            let idlest = gateway.mailboxes.iter().min_by_key(|mailbox| mailbox.load.load(Ordering::Relaxed));
            let idlest = idlest.unwrap_or(self.mailbox);
            idlest.load.fetch_add(1, Ordering::Relaxed);
            if std::ptr::eq(idlest, self.mailbox) {
                self.adopt(socket, peer);
            } else {
                idlest.post(Message::Client(socket, peer));
            }
        }
    }

    fn adopt(&mut self, socket: OwnedFd, peer: SocketAddr) {
        self.serial = self.serial.wrapping_add(1);
        let id = Id { key: self.connections.vacant_key() as u32, serial: self.serial };
        self.connections.insert((Connection::new(id, socket, peer, &mut self.context), Timer::default()));
        // The hello is often there already.
        self.drive(id, if self.is_cut { Event::Cut } else { Event::Ready(Side::Client, EventFlags::IN) });
    }

    fn drive_all(&mut self, event: impl Fn() -> Event) {
        let all: Vec<Id> = self.connections.iter().map(|(_, (connection, _))| connection.id()).collect();
        all.into_iter().for_each(|id| self.drive(id, event()));
    }

    /// Gives an event to a connection, unless that has ended.
    fn drive(&mut self, id: Id, event: Event) {
        let found = self.connections.get_mut(id.key as usize).filter(|(connection, _)| connection.id() == id);
        let Some((connection, timer)) = found else { return };
        // A fault in one connection must not take the others with it.
        let handled = catch_unwind(AssertUnwindSafe(|| connection.on(event, &mut self.context)));
        match handled.unwrap_or(Err(End::Closed(Close::Gone))) {
            Ok(()) => self.timers.arm(timer, id.key, connection.deadline(&self.context.gateway.config)),
            Err(end) => {
                let (connection, timer) = self.connections.remove(id.key as usize);
                self.timers.cancel(timer);
                self.mailbox.load.fetch_sub(1, Ordering::Relaxed);
                connection.end(end, &self.context);
            }
        }
    }
}
