//! Reads a ClientHello off a socket, within its deadlines, and keeps every byte
//! for the replay. The parser is [`bko_farm_core::sni`].

use std::io;
use std::net::SocketAddr;

use bko_engine::runtime::source::Prefix;
use bko_farm_core::sni::{self, MAX_WIRE, Peek, Reason};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout_at};

use super::relay::Pool;
use super::tally::Place;
use super::{Config, ConnectionRefusal, RefusalReason, proxy};

/// A whole ClientHello.
#[derive(Debug)]
pub(super) struct Hello {
    /// The name in it, as sent; none where the client dialled an address.
    pub(super) sni: Option<String>,
    /// Everything read so far, which may go on behind the hello.
    pub(super) received: Vec<u8>,
}

/// Steps in which a buffer grows: a usual hello takes one or two.
const GROWTH: usize = 1024;

/// The client whose hello is read.
pub(super) struct Arriving<'a> {
    /// Its address.
    pub(super) peer: &'a mut SocketAddr,
    /// Whether its PROXY header is trusted.
    pub(super) trusted: bool,
    /// Accounts for the bytes that its hello occupies.
    pub(super) place: &'a Place<'a>,
}

/// Waits for a ClientHello. Both deadlines count from `accepted`, so that a client gains nothing by
/// sending slowly. A silent socket holds no buffer. When the peer is `trusted`, a PROXY header
/// before the hello is taken away, and the source that it names is put into `peer`.
pub(super) async fn peek(
    client: &TcpStream,
    accepted: Instant,
    config: &Config,
    pool: &Pool,
    Arriving { peer, trusted, place }: Arriving<'_>,
) -> Result<Hello, ConnectionRefusal> {
    let (mut received, mut begun, mut header) = (Vec::new(), false, trusted);
    loop {
        let allowed = if begun { config.hello } else { config.first_byte.min(config.hello) };
        match timeout_at(accepted + allowed, client.readable()).await {
            Ok(Ok(())) => {}
            Ok(Err(_)) => return Err(ConnectionRefusal::Gone),
            Err(_) => return Err(ConnectionRefusal::Rejected(RefusalReason::Timeout)),
        }
        let read = read(client, &mut received, pool);
        place.takes(received.capacity(), &config.rules.borrow().limits);
        match read {
            Ok(0) if received.is_empty() => return Err(ConnectionRefusal::Gone),
            // It may still listen for an answer.
            Ok(0) => return Err(ConnectionRefusal::Rejected(RefusalReason::Malformed)),
            Ok(_) => begun = true,
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => continue,
            Err(_) => return Err(ConnectionRefusal::Gone),
        }
        if header {
            match proxy::peek(&received) {
                proxy::Peek::Incomplete => continue,
                proxy::Peek::Malformed => return Err(ConnectionRefusal::Rejected(RefusalReason::NotTls)),
                proxy::Peek::Other => {}
                proxy::Peek::Header { length, source } => {
                    received.drain(..length);
                    *peer = source.unwrap_or(*peer);
                    place.comes_from(Prefix::of(peer.ip()), &config.rules.borrow().limits);
                }
            }
            header = false;
        }
        match sni::peek(&received) {
            Peek::Sni(sni) => return Ok(Hello { sni: Some(sni), received }),
            Peek::Reject(Reason::NoSni) => return Ok(Hello { sni: None, received }),
            Peek::Incomplete => {}
            Peek::Reject(reason) => return Err(ConnectionRefusal::Rejected(reason.into())),
        }
    }
}

/// Reads once, never past the most that a decision may need.
fn read(client: &TcpStream, received: &mut Vec<u8>, pool: &Pool) -> io::Result<usize> {
    let mut buffer = pool.take();
    let room = buffer.len().min(MAX_WIRE - received.len());
    let result = client.try_read(&mut buffer[..room]);
    if let Ok(count) = result {
        let wanted = (received.len() + count).next_multiple_of(GROWTH);
        if wanted > received.capacity() {
            received.reserve_exact(wanted - received.len());
        }
        received.extend_from_slice(&buffer[..count]);
    }
    pool.give(buffer);
    result
}
