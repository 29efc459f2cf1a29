//! Level-triggered epoll and calls that do not block, for driver and sink.

use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::time::Duration;

use anyhow::Result;
use rustix::buffer::spare_capacity;
use rustix::event::Timespec;
use rustix::event::epoll::{self, CreateFlags, Event, EventData, EventFlags};
use rustix::io::Errno;
use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType};

/// After so long without progress, a proxy does not relay. Long, since the machine may be busy.
pub(crate) const PATIENCE: Duration = Duration::from_secs(30);

/// Sockets are known by their descriptors.
pub(crate) struct Poller {
    epoll: OwnedFd,
    events: Vec<Event>,
}

impl Poller {
    pub(crate) fn new() -> Result<Self> {
        Ok(Self { epoll: epoll::create(CreateFlags::CLOEXEC)?, events: Vec::with_capacity(256) })
    }

    pub(crate) fn add(&self, socket: &OwnedFd, flags: EventFlags) -> Result<()> {
        Ok(epoll::add(&self.epoll, socket, EventData::new_u64(socket.as_raw_fd() as u64), flags)?)
    }

    pub(crate) fn change(&self, socket: &OwnedFd, flags: EventFlags) -> Result<()> {
        Ok(epoll::modify(&self.epoll, socket, EventData::new_u64(socket.as_raw_fd() as u64), flags)?)
    }

    pub(crate) fn remove(&self, socket: &OwnedFd) -> Result<()> {
        Ok(epoll::delete(&self.epoll, socket)?)
    }

    /// What is ready; nothing if the time ran out.
    pub(crate) fn wait(&mut self, time: Duration) -> Result<Vec<(RawFd, EventFlags)>> {
        let timeout = Timespec::try_from(time)?;
        rustix::io::retry_on_intr(|| epoll::wait(&self.epoll, spare_capacity(&mut self.events), Some(&timeout)))?;
        Ok(self.events.drain(..).map(|Event { data, flags, .. }| (data.u64() as RawFd, flags)).collect())
    }
}

pub(crate) fn socket() -> Result<OwnedFd> {
    let flags = SocketFlags::NONBLOCK | SocketFlags::CLOEXEC;
    Ok(rustix::net::socket_with(AddressFamily::INET, SocketType::STREAM, flags, None)?)
}

/// A socket whose connection is under way.
pub(crate) fn dial(port: u16) -> Result<OwnedFd> {
    let socket = socket()?;
    match rustix::net::connect(&socket, &crate::wire::address(port)) {
        Ok(()) | Err(Errno::INPROGRESS) => Ok(socket),
        Err(error) => Err(error.into()),
    }
}

/// How many bytes the kernel took.
pub(crate) fn send(socket: &OwnedFd, bytes: &[u8]) -> Result<usize, Errno> {
    match rustix::net::send(socket, bytes, SendFlags::NOSIGNAL) {
        Err(Errno::AGAIN) => Ok(0),
        other => other,
    }
}

/// How many bytes came: 0 at the end, `None` if there are none yet. `TRUNC` drops them without a copy.
pub(crate) fn receive(socket: &OwnedFd, buffer: &mut [u8], flags: RecvFlags) -> Result<Option<usize>, Errno> {
    match rustix::net::recv(socket, buffer, flags) {
        Ok((_, count)) => Ok(Some(count)),
        Err(Errno::AGAIN) => Ok(None),
        Err(error) => Err(error),
    }
}
