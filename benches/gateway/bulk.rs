//! Raw bytes through streams. The clock stops when the last byte has arrived, so none in a buffer counts.

use std::collections::HashMap;
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use rustix::event::epoll::EventFlags;
use rustix::net::{RecvFlags, Shutdown};

use crate::driver;
use crate::poller::{PATIENCE, Poller, receive, send};
use crate::wire::{CHUNK, UP};

struct Stream {
    socket: OwnedFd,
    bytes: usize,
    /// The sink's count of what went up.
    receipt: Vec<u8>,
}

/// Lets one stream flow for `time` and drain, and returns its Gbit/s. `direction` is `UP` or `DOWN`.
pub(crate) fn measure(port: u16, direction: u8, time: Duration) -> Result<f64> {
    let (sockets, began) = (driver::streams(port, 1)?, Instant::now());
    let bytes = flow(sockets, direction, began + time)?;
    ensure!(bytes > 0, "no byte was relayed");
    Ok(bytes as f64 * 8e-9 / began.elapsed().as_secs_f64())
}

fn flow(sockets: Vec<OwnedFd>, direction: u8, end: Instant) -> Result<usize> {
    let (mut poller, mut buffer) = (Poller::new()?, vec![1; 4 * CHUNK]);
    let (up, mut streams) = (direction == UP, HashMap::<RawFd, Stream>::new());
    for socket in sockets {
        let sent = send(&socket, &[direction])?;
        poller.add(&socket, if up { EventFlags::OUT } else { EventFlags::IN })?;
        streams.insert(socket.as_raw_fd(), Stream { socket, bytes: if up { sent } else { 0 }, receipt: Vec::new() });
    }
    let (mut total, mut flowing) = (0, true);
    while !streams.is_empty() {
        let ready = poller.wait(PATIENCE)?;
        ensure!(!ready.is_empty(), "{} streams stood still for {PATIENCE:?}", streams.len());
        for (key, _) in ready {
            let stream = streams.get_mut(&key).context("an event of no stream")?;
            if up && flowing {
                stream.bytes += send(&stream.socket, &buffer[..CHUNK]).context("send bulk")?;
            } else if stream.read(up, &mut buffer)? {
                ensure!(!flowing, "a stream ended early");
                total += stream.bytes;
                streams.remove(&key);
            }
        }
        if flowing && Instant::now() >= end {
            flowing = false;
            for stream in streams.values() {
                rustix::net::shutdown(&stream.socket, Shutdown::Write)?;
                poller.change(&stream.socket, EventFlags::IN)?;
            }
        }
    }
    Ok(total)
}

impl Stream {
    /// True at the end.
    fn read(&mut self, up: bool, buffer: &mut [u8]) -> Result<bool> {
        let how = if up { RecvFlags::empty() } else { RecvFlags::TRUNC };
        let Some(count) = receive(&self.socket, buffer, how).context("read bulk")? else { return Ok(false) };
        if up {
            self.receipt.extend_from_slice(&buffer[..count]);
            let sent = (self.bytes as u64).to_be_bytes();
            ensure!(count > 0 || self.receipt == sent, "the sink counted {:?} bytes of {sent:?}", self.receipt);
        } else {
            self.bytes += count;
        }
        Ok(count == 0)
    }
}
