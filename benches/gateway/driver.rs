//! The clients' end: makes connections through a port, and times them.

use std::collections::HashMap;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use rustix::event::epoll::EventFlags;
use rustix::net::{RecvFlags, Shutdown};

use crate::poller::{self, PATIENCE, Poller, receive, send};
use crate::wire::{self, ANSWER, HELLO, RECORD};

/// Keeps `width` connections under way while `more` holds for the number made so far. Returns how many were
/// answered and closed in a second.
fn closed_loop(port: u16, width: usize, more: impl Fn(usize) -> bool) -> Result<f64> {
    let (mut driver, began) = (Driver::new(port, false)?, Instant::now());
    while driver.dialled == 0 || more(driver.dialled) {
        if driver.calls.len() < width { driver.dial()? } else { driver.advance()? }
    }
    driver.finish()?;
    Ok(driver.dialled as f64 / began.elapsed().as_secs_f64())
}

/// `width` connections at once, for a time.
pub(crate) fn for_time(port: u16, width: usize, time: Duration) -> Result<f64> {
    let end = Instant::now() + time;
    closed_loop(port, width, |_| Instant::now() < end)
}

/// `count` connections, `width` at once.
pub(crate) fn for_count(port: u16, width: usize, count: usize) -> Result<f64> {
    closed_loop(port, width, |dialled| dialled < count)
}

/// Streams that come at once, and whose handshakes have passed.
pub(crate) fn streams(port: u16, count: usize) -> Result<Vec<OwnedFd>> {
    let mut driver = Driver::new(port, true)?;
    for _ in 0..count {
        driver.dial()?;
        // A socket that connected late must say hello before the gateway takes it for a silent one.
        if driver.dialled.is_multiple_of(1000) {
            driver.step(Duration::ZERO)?;
        }
    }
    driver.finish()?;
    Ok(driver.streams)
}

/// Tries until a hello is answered. `alive` fails if nobody is left to wait for.
pub(crate) fn await_answer(port: u16, mut alive: impl FnMut() -> Result<()>) -> Result<()> {
    let attempt = || -> Result<()> {
        let mut stream = TcpStream::connect(wire::address(port))?;
        stream.set_read_timeout(Some(PATIENCE))?;
        stream.write_all(&HELLO)?;
        let mut answer = vec![0; ANSWER.len()];
        stream.read_exact(&mut answer)?;
        ensure!(answer == *ANSWER, "the answer is not the sink's");
        Ok(())
    };
    let began = Instant::now();
    while let Err(error) = attempt() {
        alive()?;
        ensure!(began.elapsed() < PATIENCE, "no answer in {PATIENCE:?}: {error}");
        std::thread::sleep(Duration::from_micros(300));
    }
    Ok(())
}

struct Call {
    socket: OwnedFd,
    sent: usize,
    received: usize,
}

struct Driver {
    port: u16,
    /// Whether an answered connection becomes a stream, or is closed.
    keep: bool,
    /// All that the sink says on one connection.
    expected: Vec<u8>,
    poller: Poller,
    calls: HashMap<RawFd, Call>,
    dialled: usize,
    streams: Vec<OwnedFd>,
}

impl Driver {
    fn new(port: u16, keep: bool) -> Result<Self> {
        Ok(Self {
            port,
            keep,
            expected: if keep { [ANSWER.as_slice(), &RECORD].concat() } else { ANSWER.clone() },
            poller: Poller::new()?,
            calls: HashMap::new(),
            dialled: 0,
            streams: Vec::new(),
        })
    }

    fn dial(&mut self) -> Result<()> {
        let socket = poller::dial(self.port).context("connect")?;
        // On loopback the connection stands already, unless the listener's queue was full.
        let sent = send(&socket, &HELLO).context("send the hello")?;
        self.poller.add(&socket, if sent == HELLO.len() { EventFlags::IN } else { EventFlags::OUT })?;
        self.calls.insert(socket.as_raw_fd(), Call { socket, sent, received: 0 });
        self.dialled += 1;
        Ok(())
    }

    fn advance(&mut self) -> Result<()> {
        ensure!(self.step(PATIENCE)?, "{} connections stood still for {PATIENCE:?}", self.calls.len());
        Ok(())
    }

    /// False if nothing happened in that time.
    fn step(&mut self, time: Duration) -> Result<bool> {
        let ready = self.poller.wait(time)?;
        for (key, _) in &ready {
            if self.serve(*key)?
                && let Some(call) = self.calls.remove(key)
                && self.keep
            {
                self.poller.remove(&call.socket)?;
                self.streams.push(call.socket);
            }
        }
        Ok(!ready.is_empty())
    }

    /// True when the call is over.
    fn serve(&mut self, key: RawFd) -> Result<bool> {
        let call = self.calls.get_mut(&key).context("an event of no connection")?;
        if call.sent < HELLO.len() {
            call.sent += send(&call.socket, &HELLO[call.sent..]).context("send the hello")?;
            if call.sent == HELLO.len() {
                self.poller.change(&call.socket, EventFlags::IN)?;
            }
            return Ok(false);
        }
        let mut buffer = [0; 128];
        let Some(count) = receive(&call.socket, &mut buffer, RecvFlags::empty()).context("read the answer")? else {
            return Ok(false);
        };
        let (came, due) = (&buffer[..count], &self.expected[call.received..]);
        ensure!(due.starts_with(came), "the answer is not the sink's: {came:?}");
        if count == 0 {
            ensure!(due.is_empty(), "closed before the answer");
            return Ok(true);
        }
        call.received += count;
        if call.received == ANSWER.len() {
            if self.keep {
                send(&call.socket, &RECORD)?;
            } else {
                rustix::net::shutdown(&call.socket, Shutdown::Write)?;
            }
        }
        Ok(self.keep && call.received == self.expected.len())
    }

    fn finish(&mut self) -> Result<()> {
        while !self.calls.is_empty() {
            self.advance()?;
        }
        Ok(())
    }
}
