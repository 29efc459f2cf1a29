//! Adds routes through `rtnetlink(7)`. Encoding and decoding are pure; [`add`] talks to the kernel.

use std::io;
use std::net::Ipv4Addr;

use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, recv, send, socket_with};

/// A route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Route {
    /// The destination.
    pub to: Ipv4Addr,
    /// The prefix length.
    pub length: u8,
    /// What happens to matching packets.
    pub kind: Kind,
}

/// What a route does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// It is refused.
    Prohibit,
    /// It is there: the address is one of this network's own.
    Local,
}

/// Of the kernel's headers: RTM_NEWROUTE, and NLM_F_REQUEST, _ACK, _REPLACE and _CREATE together.
const NEW_ROUTE: u16 = 24;
const FLAGS: u16 = 0x1 | 0x4 | 0x100 | 0x400;
const ERROR: u16 = 2;
const HEADER: usize = 16;

/// Adds a route to the network of the calling thread.
///
/// # Errors
/// The kernel's.
pub(super) fn add(route: Route) -> io::Result<()> {
    // NETLINK_ROUTE is the first of its protocols.
    let kernel = socket_with(AddressFamily::NETLINK, SocketType::RAW, SocketFlags::CLOEXEC, None)?;
    send(&kernel, &message(route), SendFlags::empty())?;
    let mut answer = [0; 4096];
    let (length, _) = recv(&kernel, &mut answer[..], RecvFlags::empty())?;
    match error(answer.get(..length).unwrap_or_default()) {
        Some(0) => Ok(()),
        Some(code) => Err(io::Error::from_raw_os_error(-code)),
        None => Err(io::Error::other("the kernel sent no valid response")),
    }
}

fn message(route: Route) -> Vec<u8> {
    // RT_TABLE_MAIN, RT_SCOPE_UNIVERSE, RTN_PROHIBIT; RT_TABLE_LOCAL, RT_SCOPE_HOST, RTN_LOCAL.
    let (table, scope, kind) = match route.kind {
        Kind::Prohibit => (254, 0, 8),
        Kind::Local => (255, 254, 2),
    };
    let mut body = vec![2, route.length, 0, 0, table, 4, scope, kind, 0, 0, 0, 0];
    let mut attribute = |name: u16, value: [u8; 4]| {
        body.extend(8_u16.to_ne_bytes());
        body.extend(name.to_ne_bytes());
        body.extend(value);
    };
    attribute(1, route.to.octets());
    if route.kind == Kind::Local {
        // The loopback device, the first of every network.
        attribute(4, 1_u32.to_ne_bytes());
    }
    let length = u32::try_from(HEADER + body.len()).unwrap_or_default();
    let mut message = Vec::from(length.to_ne_bytes());
    message.extend(NEW_ROUTE.to_ne_bytes());
    message.extend(FLAGS.to_ne_bytes());
    message.extend([0; 8]);
    message.extend(body);
    message
}

/// The code of an acknowledgement; 0 is success, others are negative.
fn error(answer: &[u8]) -> Option<i32> {
    let kind = answer.get(4..6)?.try_into().ok().map(u16::from_ne_bytes)?;
    let code = answer.get(HEADER..HEADER + 4)?.try_into().ok().map(i32::from_ne_bytes)?;
    (kind == ERROR).then_some(code)
}

#[cfg(test)]
#[cfg(target_endian = "little")]
mod tests {
    use super::*;

    #[test]
    fn messages_are_those_of_the_kernel() {
        let route = Route { to: [169, 254, 0, 0].into(), length: 16, kind: Kind::Prohibit };
        let head = [36, 0, 0, 0, 24, 0, 5, 5, 0, 0, 0, 0, 0, 0, 0, 0];
        assert_eq!(message(route)[..16], head);
        assert_eq!(message(route)[16..], [2, 16, 0, 0, 254, 4, 0, 8, 0, 0, 0, 0, 8, 0, 1, 0, 169, 254, 0, 0]);
        let local = message(Route { kind: Kind::Local, ..route });
        assert_eq!((local[0], &local[36..]), (44, &[8, 0, 4, 0, 1, 0, 0, 0][..]));
    }

    #[test]
    fn an_answer_is_a_code_or_none() {
        let answer = |kind: u8, code: i32| {
            let mut answer = vec![36, 0, 0, 0, kind, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0];
            answer.extend(code.to_ne_bytes());
            answer
        };
        assert_eq!((error(&answer(2, 0)), error(&answer(2, -1)), error(&answer(3, 0))), (Some(0), Some(-1), None));
        assert_eq!(error(&answer(2, 0)[..18]), None);
    }
}
