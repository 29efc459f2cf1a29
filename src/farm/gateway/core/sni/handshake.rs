//! Whether a TLS handshake has ended, judged from the traffic in both directions: kinds and lengths
//! of records, and the ServerHello, which says the version. Pure.
//!
//! Sending a hello costs a client nothing. Once the client has completed its side of the handshake,
//! the daemon judges it, and disconnects it if it is unknown.

use super::{MAX_FRAGMENT, RECORD_HEADER, Reader, Reason};

const CHANGE_CIPHER_SPEC: u8 = 20;
const HANDSHAKE: u8 = 22;
const APPLICATION_DATA: u8 = 23;
/// Heartbeats, the last that was ever defined for TLS.
const LAST_KIND: u8 = 24;
/// RFC 5246 §6.2.3: what encryption may add to a fragment.
const EXPANSION: usize = 2048;
const SERVER_HELLO: u8 = 2;
const HEADER: usize = 4;
const SUPPORTED_VERSIONS: usize = 43;
const TLS_1_3: usize = 0x0304;
/// Most bytes of a ServerHello that are kept: one with a post-quantum key has 1.2 KiB.
const MAX_HELLO: usize = 4096;

/// A handshake under way.
#[derive(Debug, Default)]
pub struct Handshake {
    client: Side,
    server: Side,
    version: Version,
    /// The bytes of the ServerHello, kept until the version is known.
    hello: Vec<u8>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Version {
    #[default]
    Unknown,
    /// Before 1.3.
    Classic,
    Tls13,
}

/// What one side has sent.
#[derive(Debug, Default)]
struct Side {
    header: [u8; RECORD_HEADER],
    /// Bytes of the header that are there.
    have: usize,
    /// Bytes of the record's fragment that are yet to come.
    left: usize,
    /// A ChangeCipherSpec has passed.
    changed: bool,
    /// The last record of its side of the handshake has passed.
    done: bool,
    /// It does not speak TLS.
    foreign: bool,
}

impl Handshake {
    /// Takes what the client has sent, from its first byte on.
    pub fn client(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() && !self.client.foreign {
            let (_, rest, ended) = self.client.take(bytes);
            bytes = rest;
            match (ended, self.version) {
                (Some(CHANGE_CIPHER_SPEC), _) => self.client.changed = true,
                (Some(HANDSHAKE), Version::Classic) if self.client.changed => self.client.done = true,
                // This counts only after the server's flight: early data proves nothing.
                (Some(APPLICATION_DATA), Version::Tls13) if self.server.done => self.client.done = true,
                _ => {}
            }
        }
    }

    /// Takes what the server has sent, from its first byte on.
    pub fn server(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() && !self.server.foreign {
            let (fragment, rest, ended) = self.server.take(bytes);
            bytes = rest;
            if self.version == Version::Unknown && !fragment.is_empty() {
                self.read_version(fragment);
            }
            match (ended, self.version) {
                (Some(CHANGE_CIPHER_SPEC), _) => self.server.changed = true,
                (Some(HANDSHAKE), Version::Classic) if self.server.changed => self.server.done = true,
                (Some(APPLICATION_DATA), Version::Tls13) => self.server.done = true,
                _ => {}
            }
        }
    }

    /// Whether both sides have sent all of their flights.
    pub fn ended(&self) -> bool {
        self.client.done && self.server.done
    }

    fn read_version(&mut self, fragment: &[u8]) {
        if self.server.header[0] != HANDSHAKE {
            // An alert, most likely.
            self.server.foreign = true;
            return;
        }
        self.hello.extend_from_slice(&fragment[..fragment.len().min(MAX_HELLO - self.hello.len())]);
        let Some([kind, length @ ..]) = self.hello.first_chunk::<HEADER>() else { return };
        let length = length.iter().fold(0, |sum, byte| sum << 8 | usize::from(*byte));
        let body = self.hello.get(HEADER..HEADER + length);
        if *kind != SERVER_HELLO || (body.is_none() && self.hello.len() == MAX_HELLO) {
            self.server.foreign = true;
        } else if let Some(body) = body {
            match version(body) {
                Ok(version) => self.version = version,
                Err(_) => self.server.foreign = true,
            }
        } else {
            return;
        }
        self.hello = Vec::new();
    }
}

impl Side {
    /// Takes bytes up to the end of one record: those of its fragment, what is
    /// left, and the record's kind if it ends there.
    fn take<'a>(&mut self, bytes: &'a [u8]) -> (&'a [u8], &'a [u8], Option<u8>) {
        let (header, rest) = bytes.split_at(bytes.len().min(RECORD_HEADER - self.have));
        self.header[self.have..self.have + header.len()].copy_from_slice(header);
        self.have += header.len();
        if self.have < RECORD_HEADER {
            return (&[], rest, None);
        }
        let [kind, major, _, high, low] = self.header;
        if !header.is_empty() {
            self.left = usize::from(u16::from_be_bytes([high, low]));
            self.foreign =
                !(CHANGE_CIPHER_SPEC..=LAST_KIND).contains(&kind) || major != 3 || self.left > MAX_FRAGMENT + EXPANSION;
        }
        let (fragment, rest) = rest.split_at(rest.len().min(self.left));
        self.left -= fragment.len();
        let ended = self.left == 0;
        if ended {
            self.have = 0;
        }
        (fragment, rest, ended.then_some(kind))
    }
}

/// RFC 8446 §4.1.3: the version of a ServerHello, or of a HelloRetryRequest.
fn version(body: &[u8]) -> Result<Version, Reason> {
    let mut hello = Reader(body);
    hello.take(2 + 32)?;
    hello.vector(1)?;
    hello.take(2 + 1)?;
    if hello.is_empty() {
        return Ok(Version::Classic);
    }
    let mut extensions = Reader(hello.vector(2)?);
    while !extensions.is_empty() {
        let kind = extensions.number(2)?;
        let mut data = Reader(extensions.vector(2)?);
        if kind == SUPPORTED_VERSIONS && data.number(2)? == TLS_1_3 {
            return Ok(Version::Tls13);
        }
    }
    Ok(Version::Classic)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use rcgen::{CertificateParams, KeyPair};
    use rustls::crypto::ring::{default_provider, kx_group};
    use rustls::crypto::{CryptoProvider, SupportedKxGroup};
    use rustls::pki_types::{PrivateKeyDer, ServerName};
    use rustls::{ClientConfig, ClientConnection, RootCertStore, ServerConfig, ServerConnection};
    use rustls::{SupportedProtocolVersion, version as tls};

    use super::*;

    type Versions = &'static [&'static SupportedProtocolVersion];

    const TLS13: Versions = &[&tls::TLS13];
    const TLS12: Versions = &[&tls::TLS12];

    fn provider(groups: &[&'static dyn SupportedKxGroup]) -> Arc<CryptoProvider> {
        Arc::new(CryptoProvider { kx_groups: groups.to_vec(), ..default_provider() })
    }

    struct Ends {
        client: Arc<ClientConfig>,
        server: Arc<ServerConfig>,
    }

    impl Ends {
        /// A server that knows only one group, and a client that guesses another when it is to `retry`.
        fn new(versions: Versions, retry: bool) -> Self {
            let key = KeyPair::generate().unwrap();
            let certificate = CertificateParams::new(vec!["x.test".to_owned()]).unwrap().self_signed(&key).unwrap();
            let mut roots = RootCertStore::empty();
            roots.add(certificate.der().clone()).unwrap();
            let (offered, known) = if retry {
                (provider(&[kx_group::X25519, kx_group::SECP256R1]), provider(&[kx_group::SECP256R1]))
            } else {
                (provider(&[kx_group::X25519]), provider(&[kx_group::X25519]))
            };
            let client = ClientConfig::builder_with_provider(offered).with_protocol_versions(versions).unwrap();
            let server = ServerConfig::builder_with_provider(known).with_protocol_versions(versions).unwrap();
            let key = PrivateKeyDer::try_from(key.serialize_der()).unwrap();
            Self {
                client: Arc::new(client.with_root_certificates(roots).with_no_client_auth()),
                server: Arc::new(
                    server.with_no_client_auth().with_single_cert(vec![certificate.der().clone()], key).unwrap(),
                ),
            }
        }

        /// Shakes hands; every flight with its sender, in pieces of `size` bytes.
        fn flights(&self, size: usize) -> Vec<(bool, Vec<u8>)> {
            let name = ServerName::try_from("x.test").unwrap();
            let mut client = ClientConnection::new(self.client.clone(), name).unwrap();
            let mut server = ServerConnection::new(self.server.clone()).unwrap();
            let mut flights = Vec::new();
            while client.is_handshaking() || server.is_handshaking() {
                let mut flight = Vec::new();
                while client.wants_write() {
                    client.write_tls(&mut flight).unwrap();
                }
                server.read_tls(&mut flight.as_slice()).unwrap();
                server.process_new_packets().unwrap();
                flights.extend(flight.chunks(size).map(|part| (true, part.to_vec())));
                let mut flight = Vec::new();
                while server.wants_write() {
                    server.write_tls(&mut flight).unwrap();
                }
                let mut rest = flight.as_slice();
                while !rest.is_empty() {
                    client.read_tls(&mut rest).unwrap();
                    client.process_new_packets().unwrap();
                }
                flights.extend(flight.chunks(size).map(|part| (false, part.to_vec())));
            }
            flights
        }
    }

    /// How many flights, in pieces, passed until the handshake had ended.
    fn ended_after(flights: &[(bool, Vec<u8>)]) -> Option<usize> {
        let mut handshake = Handshake::default();
        flights.iter().position(|(client, bytes)| {
            if *client {
                handshake.client(bytes)
            } else {
                handshake.server(bytes)
            }
            handshake.ended()
        })
    }

    #[test]
    fn it_has_ended_when_the_last_flight_of_both_sides_has_passed() {
        for (versions, retry, senders, last) in [
            // Behind the client's last flight come tickets.
            (TLS13, false, vec![true, false, true, false], 2),
            (TLS13, true, vec![true, false, true, false, true, false], 4),
            (TLS12, false, vec![true, false, true, false], 3),
        ] {
            let flights = Ends::new(versions, retry).flights(usize::MAX);
            let seen: Vec<_> = flights.iter().map(|(client, _)| *client).collect();
            assert_eq!(seen, senders, "{versions:?} retry={retry}");
            assert_eq!(ended_after(&flights), Some(last), "{versions:?} retry={retry}");
        }
    }

    #[test]
    fn it_ends_however_tls_resumes_a_session() {
        for versions in [TLS13, TLS12] {
            let ends = Ends::new(versions, false);
            let first = ends.flights(usize::MAX);
            let second = ends.flights(usize::MAX);
            let bytes = |flights: &[(bool, Vec<u8>)]| flights.iter().map(|(_, bytes)| bytes.len()).sum::<usize>();
            assert!(bytes(&second) < bytes(&first), "{versions:?}: it was resumed");
            let ended = ended_after(&second).unwrap();
            assert!(ended >= 2 && second[ended].0, "{versions:?}: {ended}");
        }
    }

    #[test]
    fn it_ends_at_the_same_byte_however_the_bytes_are_split() {
        for versions in [TLS13, TLS12] {
            for retry in [false, true] {
                let flights = Ends::new(versions, retry).flights(usize::MAX);
                let whole = ended_after(&flights).unwrap();
                for size in [1, 2, 5, 7, 1000] {
                    let mut pieces = Vec::new();
                    let mut expected = Vec::new();
                    for (number, (client, bytes)) in flights.iter().enumerate() {
                        for part in bytes.chunks(size) {
                            pieces.push((*client, part.to_vec()));
                            expected.push(number);
                        }
                    }
                    let ended = ended_after(&pieces).unwrap();
                    assert_eq!(expected[ended], whole, "{versions:?} retry={retry} in pieces of {size}");
                }
            }
        }
    }

    #[test]
    fn a_hello_alone_never_ends_it_whatever_is_put_behind() {
        for (versions, retry) in [(TLS13, false), (TLS13, true), (TLS12, false)] {
            let flights = Ends::new(versions, retry).flights(usize::MAX);
            let early: &[&[u8]] = &[
                &[],
                // What looks like early data, or like the end of an older handshake.
                &[23, 3, 3, 0, 2, 1, 2],
                &[20, 3, 3, 0, 1, 1, 22, 3, 3, 0, 2, 1, 2],
                // A record that never comes to its end.
                &[23, 3, 3, 64, 0, 1],
                b"GET / HTTP/1.1\r\n\r\n",
            ];
            for behind in early {
                let mut handshake = Handshake::default();
                handshake.client(&flights[0].1);
                handshake.client(behind);
                handshake.server(&flights[1].1);
                assert!(!handshake.ended(), "{versions:?} {behind:?}");
                if retry {
                    // The second hello comes behind a ChangeCipherSpec, and is no Finished.
                    handshake.client(&flights[2].1);
                    handshake.server(&flights[3].1);
                    assert!(!handshake.ended(), "{behind:?}");
                }
            }
        }
    }

    #[test]
    fn what_is_not_tls_never_ends_it_and_nothing_panics() {
        for bytes in [b"HTTP/1.1 200 OK\r\n\r\n".as_slice(), &[21, 3, 3, 0, 2, 2, 80], &[22, 3, 3, 0, 0], &[0; 9000]] {
            let mut handshake = Handshake::default();
            handshake.client(bytes);
            handshake.server(bytes);
            handshake.client(bytes);
            assert!(!handshake.ended());
            assert!(handshake.hello.len() <= MAX_HELLO);
        }
    }
}
