//! Tells the routing API which client is behind a relayed connection.
//!
//! In: the client's address. Out: a PROXY v2 header, and a listener that reads it. IO: that
//! listener's sockets.
//!
//! The header carries a MAC of the client's address. A list of the gateways' addresses would not
//! do: it lags behind their pods, and on one host every user has the gateway's address.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::atomic::{AtomicU64, Ordering};

use bko_gateway_core::proxy::{self, Peek};
use bko_runtime::http::{Listen, Preamble};
use bko_runtime::internal::InternalToken;
use ppp::v2;
use ring::hmac;
use tokio::io::AsyncReadExt as _;
use tokio::net::{TcpListener, TcpStream};

/// The field with the MAC: the first type that the protocol leaves to applications.
const MAC: u8 = 0xe0;

/// Bytes of a header up to and including its length.
const FIXED: usize = 16;

/// The key that gateways and servers share. `Debug` shows only its algorithm.
#[derive(Clone, Debug)]
pub struct SourceKey(hmac::Key);

impl SourceKey {
    /// The key of all processes that have this token.
    pub fn of(token: &InternalToken) -> Option<Self> {
        token.key("proxy header").map(|key| Self(hmac::Key::new(hmac::HMAC_SHA256, &key)))
    }

    /// A key for a gateway and an API within one process.
    ///
    /// # Errors
    /// The system has no randomness.
    #[expect(clippy::disallowed_methods, reason = "a key that nobody can guess")]
    pub fn random() -> Result<Self, getrandom::Error> {
        let mut key = [0; 32];
        getrandom::fill(&mut key)?;
        Ok(Self(hmac::Key::new(hmac::HMAC_SHA256, &key)))
    }

    /// The header that names `client`.
    pub(super) fn header(&self, client: SocketAddr) -> io::Result<Vec<u8>> {
        // Nobody reads the destination, but it must be of the client's family.
        let any: IpAddr = if client.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
        let addresses = (client, SocketAddr::new(any, 0));
        v2::Builder::with_addresses(v2::Version::Two | v2::Command::Proxy, v2::Protocol::Stream, addresses)
            .write_tlv(MAC, hmac::sign(&self.0, &message(client)).as_ref())?
            .build()
    }

    /// The client that a header names, if the header was made with this key.
    fn client(&self, header: &[u8]) -> Option<SocketAddr> {
        let Peek::Header { source: Some(client), .. } = proxy::peek(header) else { return None };
        let header = v2::Header::try_from(header).ok()?;
        let mac = header.tlvs().map_while(Result::ok).find(|field| field.kind == MAC)?;
        let is_ours = hmac::verify(&self.0, &message(client), &mac.value).is_ok();
        if !is_ours {
            warn_of_another_key();
        }
        is_ours.then_some(client)
    }
}

/// Anybody can send such a header, so it is told less and less often.
fn warn_of_another_key() {
    static SEEN: AtomicU64 = AtomicU64::new(0);
    let headers = SEEN.fetch_add(1, Ordering::Relaxed) + 1;
    if headers.is_power_of_two() {
        tracing::warn!(
            headers,
            "a gateway has a different internal token, so all its clients count as one source; restart gateways \
                 and servers"
        );
    }
}

fn message(client: SocketAddr) -> Vec<u8> {
    format!("{} {}", client.ip(), client.port()).into_bytes()
}

/// A TLS listener that gateways relay to. Others may dial it too, and count as their own address.
#[derive(Debug)]
pub struct Relayed {
    /// The socket.
    pub listener: TcpListener,
    /// The key of the gateways that are believed.
    pub key: SourceKey,
}

impl Listen for Relayed {
    type Io = TcpStream;

    async fn accept(&self) -> io::Result<(TcpStream, SocketAddr)> {
        Listen::accept(&self.listener).await
    }

    /// A header with a wrong MAC is skipped, not refused: while the token is replaced, gateways and
    /// servers have different keys.
    fn preamble(&self, mut io: TcpStream) -> Preamble<TcpStream> {
        let key = self.key.clone();
        Box::pin(async move {
            let mut header = vec![0; FIXED];
            io.peek(&mut header[..1]).await?;
            if header[0] != v2::PROTOCOL_PREFIX[0] {
                return Ok((io, None));
            }
            io.read_exact(&mut header).await?;
            // This also bounds the length.
            if proxy::peek(&header) == Peek::Malformed {
                return Err(io::ErrorKind::InvalidData.into());
            }
            let rest = u16::from_be_bytes([header[FIXED - 2], header[FIXED - 1]]);
            header.resize(FIXED + usize::from(rest), 0);
            io.read_exact(&mut header[FIXED..]).await?;
            Ok((io, key.client(&header)))
        })
    }
}
