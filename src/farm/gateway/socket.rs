//! A TCP socket in an event loop: its options, its registration, and calls that never wait.
//!
//! In: descriptors and bytes. Out: the kernel's answers. IO: system calls.

use std::io;
use std::net::SocketAddr;
use std::os::fd::{AsFd, OwnedFd};
use std::time::Duration;

use bko_gateway_core::half::Answer;
use rustix::event::epoll::{self, EventData, EventFlags};
use rustix::io::Errno;
use rustix::net::{self, AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, sockopt};

use super::mailbox::Id;

/// Keepalive: idle time, then interval. The user timeout stands in for a count of probes, so a peer
/// that vanished without data in flight is found in 40 s.
const KEEPALIVE: (Duration, Duration) = (Duration::from_secs(30), Duration::from_secs(10));

/// `TCP_USER_TIMEOUT` in milliseconds: finds a peer that vanished with data in flight. What
/// gRPC, and so BuildKit's client, sets for itself.
const USER_TIMEOUT: u32 = 20_000;

pub(super) const FLAGS: SocketFlags = SocketFlags::NONBLOCK.union(SocketFlags::CLOEXEC);

/// Which socket of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Side {
    Client,
    Daemon,
}

/// What an event says about its origin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Token(pub(super) Id, pub(super) Side);

impl From<Token> for EventData {
    fn from(Token(Id { key, serial }, side): Token) -> Self {
        Self::new_u64(u64::from(serial) << 32 | u64::from(key) << 1 | u64::from(side == Side::Daemon))
    }
}

impl From<u64> for Token {
    fn from(data: u64) -> Self {
        let id = Id { key: data as u32 >> 1, serial: (data >> 32) as u32 };
        Self(id, if data & 1 == 1 { Side::Daemon } else { Side::Client })
    }
}

/// What a socket is watched for. Room is watched only once it was lacking, which spares most sockets an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Interest {
    Nothing,
    Bytes,
    BytesAndRoom,
}

#[derive(Debug)]
pub(super) struct Socket {
    pub(super) fd: OwnedFd,
    interest: Interest,
}

impl Socket {
    pub(super) fn new(fd: OwnedFd) -> Self {
        Self { fd, interest: Interest::Nothing }
    }

    /// Begins to connect. The first write tells how that went.
    pub(super) fn dial(address: SocketAddr, congestion_control: Option<&str>) -> io::Result<Self> {
        let fd = open(address, congestion_control)?;
        match net::connect(&fd, &address) {
            Ok(()) | Err(Errno::INPROGRESS) => Ok(Self::new(fd)),
            Err(error) => Err(error.into()),
        }
    }

    /// Widens its registration. What is ready by then raises an event.
    pub(super) fn watch(&mut self, epoll: &OwnedFd, token: Token, interest: Interest) -> rustix::io::Result<()> {
        if interest <= self.interest {
            return Ok(());
        }
        let mut flags = EventFlags::ET | EventFlags::IN | EventFlags::RDHUP | EventFlags::PRI;
        flags.set(EventFlags::OUT, interest == Interest::BytesAndRoom);
        match self.interest {
            Interest::Nothing => epoll::add(epoll, &self.fd, token.into(), flags)?,
            _ => epoll::modify(epoll, &self.fd, token.into(), flags)?,
        }
        self.interest = interest;
        Ok(())
    }

    /// Takes it out of the loop.
    pub(super) fn release(self, epoll: &OwnedFd) -> OwnedFd {
        if self.interest != Interest::Nothing {
            // If it stayed, its events would be ignored.
            let _ = epoll::delete(epoll, &self.fd);
        }
        self.fd
    }

    pub(super) fn local_address(&self) -> Option<SocketAddr> {
        net::getsockname(&self.fd).ok()?.try_into().ok()
    }

    pub(super) fn read(&self, buffer: &mut [u8]) -> Answer {
        answer(|| net::recv(&self.fd, &mut *buffer, RecvFlags::empty()).map(|(count, _)| count))
    }

    pub(super) fn write(&self, bytes: &[u8]) -> Answer {
        answer(|| net::send(&self.fd, bytes, SendFlags::NOSIGNAL))
    }

    /// Makes closing it abort the connection, so that its peer hears of it at once and nothing stays behind here.
    pub(super) fn reset_on_close(&self) {
        // Fails only on a connection that is gone already.
        let _ = sockopt::set_socket_linger(&self.fd, Some(Duration::ZERO));
    }
}

/// The answer to a call that moves bytes.
pub(super) fn answer(call: impl FnMut() -> rustix::io::Result<usize>) -> Answer {
    match rustix::io::retry_on_intr(call) {
        Ok(count) => Answer::Moved(count),
        Err(Errno::AGAIN) => Answer::Blocked,
        Err(Errno::PERM | Errno::ACCESS | Errno::NOSYS | Errno::INVAL) => Answer::Refused,
        Err(error) => {
            tracing::debug!(%error, "a socket has failed");
            Answer::Failed
        }
    }
}

/// A socket that can reach `address`.
pub(super) fn open(address: SocketAddr, congestion_control: Option<&str>) -> io::Result<OwnedFd> {
    let family = if address.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    let fd = net::socket_with(family, SocketType::STREAM, FLAGS, None)?;
    if let Some(name) = congestion_control {
        // It was allowed at the start. If that has changed, the system's will do.
        let _ = sockopt::set_tcp_congestion(&fd, name);
    }
    Ok(fd)
}

/// Whether this process may use a congestion control. Warns if not.
pub(super) fn allows(congestion_control: &str) -> bool {
    let socket = net::socket_with(AddressFamily::INET, SocketType::STREAM, FLAGS, None);
    let tried = socket.and_then(|socket| sockopt::set_tcp_congestion(socket, congestion_control));
    if let Err(error) = tried {
        tracing::warn!(congestion_control, %error,
            "the kernel refuses this congestion control, so the system's is used; see net.ipv4.tcp_allowed_congestion_control");
    }
    tried.is_ok()
}

/// Sets every option. Accepted sockets inherit them from their listener.
pub(super) fn tune(socket: impl AsFd) {
    send_at_once(&socket);
    detect_loss(&socket);
}

/// Switches Nagle's algorithm off.
pub(super) fn send_at_once(socket: impl AsFd) {
    report(sockopt::set_tcp_nodelay(socket, true));
}

/// Makes a socket fail when its peer vanishes.
pub(super) fn detect_loss(socket: impl AsFd) {
    report(sockopt::set_tcp_keepidle(&socket, KEEPALIVE.0));
    report(sockopt::set_tcp_keepintvl(&socket, KEEPALIVE.1));
    report(sockopt::set_socket_keepalive(&socket, true));
    report(sockopt::set_tcp_user_timeout(&socket, USER_TIMEOUT));
}

fn report(result: rustix::io::Result<()>) {
    if let Err(error) = result {
        tracing::debug!(%error, "cannot set an option of a socket");
    }
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn accepted_sockets_inherit_the_options_of_their_listener() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        tune(&listener);
        let _client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (socket, _) = listener.accept().unwrap();
        assert!(sockopt::tcp_nodelay(&socket).unwrap() && sockopt::socket_keepalive(&socket).unwrap());
        assert_eq!((sockopt::tcp_keepidle(&socket).unwrap(), sockopt::tcp_keepintvl(&socket).unwrap()), KEEPALIVE);
        assert_eq!(sockopt::tcp_user_timeout(&socket).unwrap(), USER_TIMEOUT);
    }

    #[test]
    fn a_token_survives_its_way_through_the_kernel() {
        for side in [Side::Client, Side::Daemon] {
            let token = Token(Id { key: (1 << 24) - 1, serial: u32::MAX }, side);
            assert_eq!(Token::from(EventData::from(token).u64()), token);
        }
    }
}
