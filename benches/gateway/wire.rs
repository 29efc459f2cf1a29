//! What driver and sink say to each other.
//!
//! The driver sends the hello, and the sink answers. A connection ends there. For a stream, one record goes
//! each way, which ends the handshake in the eyes of the gateway. The next byte is [`UP`] or [`DOWN`].

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::LazyLock;

/// The name in the hello is this daemon below this domain.
pub(crate) const DAEMON: &str = "buildkitd-abc123";
pub(crate) const DOMAIN: &str = "builds.example.org";

pub(crate) const SINK_PORT: u16 = 7000;

/// The ClientHello of Go, with ML-KEM.
pub(crate) static HELLO: LazyLock<Vec<u8>> = LazyLock::new(|| {
    let hex = include_str!("../../tests/vectors/hellos/go-1.26-mlkem.hex");
    let digits: Vec<u32> = hex.chars().filter_map(|digit| digit.to_digit(16)).collect();
    digits.chunks_exact(2).map(|pair| (pair[0] * 16 + pair[1]) as u8).collect()
});

/// A record of application data.
pub(crate) const RECORD: [u8; 9] = [23, 3, 3, 0, 4, 1, 2, 3, 4];

/// The least ServerHello of TLS 1.3, and a record.
pub(crate) static ANSWER: LazyLock<Vec<u8>> = LazyLock::new(|| {
    // Version and random; no session id; suite; no compression; one extension, which says TLS 1.3.
    let body = [[3, 3].as_slice(), &[7; 32], &[0, 0x13, 1, 0], &[0, 6, 0, 43, 0, 2, 3, 4]].concat();
    let length = body.len() as u8;
    [[22, 3, 3, 0, length + 4, 2, 0, 0, length].as_slice(), &body, &RECORD].concat()
});

/// The driver sends until it closes its half. The sink then tells how many bytes came, in eight bytes.
pub(crate) const UP: u8 = b'u';
/// The sink sends until the driver closes its half.
pub(crate) const DOWN: u8 = b'd';

/// Bytes of bulk in one system call.
pub(crate) const CHUNK: usize = 256 << 10;

pub(crate) fn address(port: u16) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, port).into()
}

pub(crate) fn server_name() -> String {
    format!("{DAEMON}.{DOMAIN}")
}
