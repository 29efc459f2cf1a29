//! Another host, as far as this one can tell; and services here that no build may reach.

use std::fs::File;
use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::os::fd::AsFd as _;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

/// This host's own address, other than loopback ones.
pub(crate) const HOST: &str = "192.168.64.2";

/// Another host, in a network namespace of its own, with a page.
pub(crate) struct Outside {
    pub(crate) address: &'static str,
    pub(crate) port: u16,
}

/// Makes it, and the route to it.
const MAKE: &str = r"
ip netns del outside 2>/dev/null || :
ip link del beyond 2>/dev/null || :
ip netns add outside
ip link add beyond type veth peer name inner
ip link set inner netns outside
ip address add 192.168.77.1/24 dev beyond
ip link set beyond up
ip -n outside link set lo up
ip -n outside address add 192.168.77.2/24 dev inner
ip -n outside link set inner up";

impl Outside {
    pub(crate) fn new() -> anyhow::Result<Self> {
        ensure!(Command::new("sh").args(["-ec", MAKE]).status()?.success(), "no network to be outside of");
        let listener = thread::spawn(|| -> anyhow::Result<TcpListener> {
            let network = File::open("/run/netns/outside")?;
            move_into_link_name_space(network.as_fd(), Some(LinkNameSpaceType::Network))?;
            Ok(TcpListener::bind("0.0.0.0:0")?)
        });
        let listener = listener.join().ok().context("no thread")??;
        let port = listener.local_addr()?.port();
        serve(listener, "hello from outside", Arc::default());
        let outside = Self { address: "192.168.77.2", port };
        TcpStream::connect((outside.address, port)).context("this host does not reach the other")?;
        Ok(outside)
    }
}

/// A service of this host.
pub(crate) struct Service {
    pub(crate) address: &'static str,
    pub(crate) port: u16,
    pub(crate) seen: Arc<AtomicUsize>,
}

impl Service {
    pub(crate) fn here(address: &'static str) -> anyhow::Result<Self> {
        let listener = TcpListener::bind((address, 0)).context(address)?;
        let (port, seen) = (listener.local_addr()?.port(), Arc::default());
        serve(listener, "secret of this host", Arc::clone(&seen));
        Ok(Self { address, port, seen })
    }
}

/// Answers every request with one page, and counts.
fn serve(listener: TcpListener, page: &'static str, seen: Arc<AtomicUsize>) {
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            seen.fetch_add(1, Ordering::Relaxed);
            thread::spawn(move || answer(stream, page));
        }
    });
}

fn answer(mut stream: TcpStream, page: &str) -> std::io::Result<()> {
    stream.set_read_timeout(Some(Duration::from_secs(30)))?;
    let (mut request, mut part) = (Vec::new(), [0; 4096]);
    while !request.windows(4).any(|end| end == b"\r\n\r\n") {
        match stream.read(&mut part)? {
            0 => return Ok(()),
            n => request.extend(part.iter().take(n)),
        }
    }
    let head = request.starts_with(b"HEAD");
    write!(stream, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {}\r\n\r\n", page.len())?;
    if head { Ok(()) } else { stream.write_all(page.as_bytes()) }
}

/// The name server of this host, at the loopback address that it is asked at: it knows one name.
pub(crate) struct Names {
    pub(crate) name: &'static str,
}

impl Names {
    pub(crate) fn answering(address: &str) -> anyhow::Result<Self> {
        let socket = UdpSocket::bind("127.0.0.1:53").context("127.0.0.1:53")?;
        let address = address.parse::<std::net::Ipv4Addr>()?.octets();
        thread::spawn(move || {
            let mut question = [0; 512];
            while let Ok((length, from)) = socket.recv_from(&mut question) {
                let _ = socket.send_to(&reply(&question[..length], address), from);
            }
        });
        Ok(Self { name: "page.outside.test" })
    }
}

/// The question again, with an address if it is for one of that name; without any record otherwise.
fn reply(question: &[u8], address: [u8; 4]) -> Vec<u8> {
    let name = b"\x04page\x07outside\x04test\0";
    let end = question.iter().skip(12).position(|byte| *byte == 0).map_or(question.len(), |at| 12 + at + 5);
    let asked = question.get(12..end).unwrap_or_default();
    let known = asked.to_ascii_lowercase().starts_with(name);
    let wanted = known && asked.ends_with(&[0, 1, 0, 1]);
    let mut reply = question.get(..2).unwrap_or_default().to_vec();
    // An answer, recursion available; no such name, unless it is this one.
    reply.extend([0x81, if known { 0x80 } else { 0x83 }, 0, 1, 0, u8::from(wanted), 0, 0, 0, 0]);
    reply.extend(asked);
    if wanted {
        reply.extend([0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 1, 0, 4]);
        reply.extend(address);
    }
    reply
}
