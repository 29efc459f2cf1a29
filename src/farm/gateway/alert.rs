//! Sends a refused client a TLS alert, which it shows as the reason.

use std::os::fd::OwnedFd;
use std::time::Duration;

use rustix::net::{self, SendFlags, Shutdown};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::outcome::RefusalReason;

/// How long a refused client may take to read its alert and leave.
const LINGER: Duration = Duration::from_secs(1);

/// RFC 8446 §6.2.
const UNRECOGNIZED_NAME: u8 = 112;
const INTERNAL_ERROR: u8 = 80;

/// A fatal alert in a record of its own, as any version of TLS understands it.
fn record(rejection: RefusalReason) -> [u8; 7] {
    let description = match rejection {
        RefusalReason::NoSni | RefusalReason::Unmatched => UNRECOGNIZED_NAME,
        _ => INTERNAL_ERROR,
    };
    [21, 3, 3, 0, 2, 2, description]
}

/// Sends the alert and ends our half. Nothing was sent before, so the socket has room. False if the
/// client has left.
pub(super) fn send(client: &OwnedFd, rejection: RefusalReason) -> bool {
    net::send(client, &record(rejection), SendFlags::NOSIGNAL).is_ok() && net::shutdown(client, Shutdown::Write).is_ok()
}

/// Discards what the client still sends: closing a socket with unread bytes would reset it, and the
/// reset may overtake the alert.
pub(super) async fn linger(client: OwnedFd) {
    let Ok(mut client) = TcpStream::from_std(client.into()) else { return };
    // A client that left, or that neither reads nor leaves, has had its chance.
    let _ = timeout(LINGER, tokio::io::copy(&mut client, &mut tokio::io::sink())).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_nobody_has_is_told_from_other_trouble() {
        assert_eq!(record(RefusalReason::Unmatched), [21, 3, 3, 0, 2, 2, 112]);
        assert_eq!(record(RefusalReason::NoSni), record(RefusalReason::Unmatched));
        assert_eq!(record(RefusalReason::BackendDown), [21, 3, 3, 0, 2, 2, 80]);
    }
}
