//! The daemon's end, in a process of its own: driver and sink together would pass the limit of descriptors.

use std::collections::HashMap;
use std::os::fd::{AsRawFd, OwnedFd};
use std::process::Command;

use anyhow::{Result, ensure};
use rustix::event::epoll::EventFlags;
use rustix::net::{RecvFlags, SocketFlags, sockopt};

use crate::driver;
use crate::poller::{self, PATIENCE, Poller, receive, send};
use crate::process::Process;
use crate::wire::{self, ANSWER, CHUNK, DOWN, HELLO, RECORD, SINK_PORT};

/// The first argument of this program as the sink.
pub(crate) const FLAG: &str = "--sink";

/// Starts the sink and waits until it answers.
pub(crate) fn start() -> Result<Process> {
    let mut sink = Process::spawn(Command::new(std::env::current_exe()?).arg(FLAG))?;
    driver::await_answer(SINK_PORT, || sink.check())?;
    Ok(sink)
}

/// Serves until it is killed.
pub(crate) fn serve() -> Result<()> {
    let listener = poller::socket()?;
    sockopt::set_socket_reuseaddr(&listener, true)?;
    sockopt::set_tcp_nodelay(&listener, true)?;
    rustix::net::bind(&listener, &wire::address(SINK_PORT))?;
    rustix::net::listen(&listener, 65535)?;
    let mut poller = Poller::new()?;
    poller.add(&listener, EventFlags::IN)?;
    let (mut peers, mut buffer) = (HashMap::new(), vec![1; 4 * CHUNK]);
    loop {
        for (key, flags) in poller.wait(PATIENCE)? {
            if key == listener.as_raw_fd() {
                while let Ok(socket) = rustix::net::accept_with(&listener, SocketFlags::NONBLOCK) {
                    poller.add(&socket, EventFlags::IN)?;
                    peers.insert(socket.as_raw_fd(), Peer { socket, received: 0, sending: false });
                }
            } else if let Some(peer) = peers.get_mut(&key)
                // A fault closes the connection, and the driver tells of it.
                && !peer.step(flags, &poller, &mut buffer).unwrap_or(false)
            {
                peers.remove(&key);
            }
        }
    }
}

struct Peer {
    socket: OwnedFd,
    received: usize,
    sending: bool,
}

impl Peer {
    /// One read or write, so that no stream starves another. False at the end.
    fn step(&mut self, flags: EventFlags, poller: &Poller, buffer: &mut [u8]) -> Result<bool> {
        if flags == EventFlags::OUT {
            send(&self.socket, &buffer[..CHUNK])?;
            return Ok(true);
        }
        let handshake = HELLO.len() + RECORD.len();
        let first_raw = self.received == handshake;
        let how = if first_raw { RecvFlags::empty() } else { RecvFlags::TRUNC };
        let Some(count) = receive(&self.socket, buffer, how)? else { return Ok(true) };
        self.received += count;
        if count == 0 {
            if self.received > handshake && !self.sending {
                self.say(&((self.received - handshake) as u64).to_be_bytes())?;
            }
        } else if self.received == HELLO.len() {
            self.say(&ANSWER)?;
        } else if self.received == handshake {
            self.say(&RECORD)?;
        } else if first_raw && buffer[0] == DOWN {
            self.sending = true;
            poller.change(&self.socket, EventFlags::IN | EventFlags::OUT)?;
        }
        Ok(count > 0)
    }

    fn say(&self, bytes: &[u8]) -> Result<()> {
        ensure!(send(&self.socket, bytes)? == bytes.len(), "an empty socket was full");
        Ok(())
    }
}
