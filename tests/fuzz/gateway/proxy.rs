//! The fuzz target of the PROXY header's parser.

use bko_gateway_core::proxy::{Peek, peek};

/// Panics if the parser breaks a promise. Returns whether the bytes begin with a header.
pub(crate) fn check(data: &[u8]) -> bool {
    let whole = peek(data);
    assert!(data.len() < 4096 || whole != Peek::Incomplete, "no decision after {} bytes", data.len());
    let cut = data.last().map_or(0, |last| data.len() * usize::from(*last) / 256);
    let early = peek(&data[..cut]);
    assert!(early == Peek::Incomplete || early == whole, "{early:?} after {cut} bytes, then {whole:?}");
    let Peek::Header { length, .. } = whole else { return false };
    assert_eq!((peek(&data[..length - 1]), peek(&data[..length])), (Peek::Incomplete, whole));
    true
}
