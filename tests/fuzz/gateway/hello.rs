//! The fuzz target of the ClientHello's parser, with rustls as an oracle.

use bko_gateway_core::sni::{Handshake, MAX_WIRE, Peek, Reason, peek};
use rustls::server::Acceptor;

/// Panics if the parser breaks a promise. Returns whether the bytes name a server.
pub(crate) fn check(data: &[u8]) -> bool {
    let whole = peek(data);
    assert!(data.len() < MAX_WIRE || whole != Peek::Incomplete, "no decision after {} bytes", data.len());
    let cut = data.last().map_or(0, |last| data.len() * usize::from(*last) / 256);
    let early = peek(&data[..cut]);
    assert!(early == Peek::Incomplete || early == whole, "{early:?} after {cut} bytes, then {whole:?}");
    agree(data);
    let mut handshake = Handshake::default();
    handshake.server(&data[..cut]);
    handshake.server(&data[cut..]);
    assert!(!handshake.ended(), "a handshake ends without the client");
    handshake.client(data);
    matches!(whole, Peek::Sni(_))
}

/// What rustls makes of the same bytes: nothing yet, a name or none, or an error.
pub(crate) fn oracle(mut bytes: &[u8]) -> Result<Option<Option<String>>, String> {
    let mut acceptor = Acceptor::default();
    loop {
        match acceptor.accept() {
            Ok(Some(accepted)) => return Ok(Some(accepted.client_hello().server_name().map(str::to_owned))),
            Ok(None) if bytes.is_empty() => return Ok(None),
            Ok(None) => acceptor.read_tls(&mut bytes).map(drop).map_err(|error| error.to_string())?,
            Err((error, _)) => return Err(error.to_string()),
        }
    }
}

/// Where both find a name, it is the same. Each may refuse what the other accepts: rustls looks at more
/// of the hello, and we know limits and accept one entry of one kind.
fn agree(bytes: &[u8]) {
    match (peek(bytes), oracle(bytes)) {
        // rustls has dropped the trailing dot, which we do when the name is matched.
        (Peek::Sni(ours), Ok(Some(Some(theirs)))) => {
            assert_eq!(ours.strip_suffix('.').unwrap_or(&ours).to_ascii_lowercase(), theirs.trim_end_matches('.'));
        }
        // rustls hides names that are no DNS names, addresses for example.
        (Peek::Sni(ours), Ok(Some(None))) => {
            assert!(rustls::pki_types::DnsName::try_from(ours.as_str()).is_err(), "rustls sees no name in {ours}");
        }
        (Peek::Reject(Reason::NoSni), Ok(Some(Some(theirs)))) => panic!("only rustls sees {theirs}"),
        (Peek::Incomplete, Ok(Some(theirs))) => panic!("we wait for more, and rustls has {theirs:?}"),
        _ => {}
    }
}
