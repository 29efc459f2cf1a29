//! Relays parts of this host's loopback into a daemon's network: loopback name servers and allowed
//! ports. It listens inside at the same address, and connects from the host's network. Does IO.

use std::io::{self, Write as _};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::os::fd::AsFd as _;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use clap::Args;
use rustix::process::{Signal, getppid, set_parent_process_death_signal};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use tokio::io::copy_bidirectional;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

/// What to relay.
#[derive(Debug, Args)]
pub struct RelayArgs {
    /// Name server
    #[arg(long, value_name = "ADDRESS")]
    nameserver: Vec<IpAddr>,
    /// Port of the loopback address
    #[arg(long, value_name = "PORT")]
    host_port: Vec<u16>,
}

const DNS: u16 = 53;

/// How long to wait for a name server. Clients retry sooner.
const ANSWER: Duration = Duration::from_secs(10);

/// After a connection could not be taken, for want of descriptors.
const PAUSE: Duration = Duration::from_millis(100);

/// Relays until the parent ends. Standard input is the network; one byte is printed once the relay listens there.
///
/// # Errors
/// An error of the operating system.
pub fn run(args: &RelayArgs) -> io::Result<()> {
    set_parent_process_death_signal(Some(Signal::KILL))?;
    if getppid().is_none_or(|parent| parent.is_init()) {
        return Ok(());
    }
    let lookups: Vec<_> = args.nameserver.iter().map(|address| SocketAddr::new(*address, DNS)).collect();
    let ports = args.host_port.iter().map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, *port)));
    let streams: Vec<_> = lookups.iter().copied().chain(ports).collect();
    let inside = thread::spawn(move || listen(lookups, streams));
    let (datagrams, streams) = inside.join().map_err(|_| io::Error::other("cannot start a thread"))??;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        for (socket, to) in datagrams {
            tokio::spawn(datagrams_of(tokio::net::UdpSocket::from_std(socket)?, to));
        }
        for (listener, to) in streams {
            tokio::spawn(streams_of(tokio::net::TcpListener::from_std(listener)?, to));
        }
        io::stdout().write_all(b"1")?;
        io::stdout().flush()?;
        std::future::pending().await
    })
}

type Listening = (Vec<(UdpSocket, SocketAddr)>, Vec<(TcpListener, SocketAddr)>);

/// Joins the network with this thread alone, and listens there.
fn listen(lookups: Vec<SocketAddr>, streams: Vec<SocketAddr>) -> io::Result<Listening> {
    move_into_link_name_space(io::stdin().as_fd(), Some(LinkNameSpaceType::Network))?;
    let datagram = |address| -> io::Result<_> {
        let socket = UdpSocket::bind(address)?;
        socket.set_nonblocking(true)?;
        Ok((socket, address))
    };
    let stream = |address| -> io::Result<_> {
        let listener = TcpListener::bind(address)?;
        listener.set_nonblocking(true)?;
        Ok((listener, address))
    };
    let datagrams = lookups.into_iter().map(datagram).collect::<io::Result<_>>()?;
    Ok((datagrams, streams.into_iter().map(stream).collect::<io::Result<_>>()?))
}

/// Each lookup has a socket of its own, so that answers reach the right client.
async fn datagrams_of(inside: tokio::net::UdpSocket, to: SocketAddr) {
    let (inside, mut question) = (Arc::new(inside), vec![0; 65_535]);
    loop {
        let Ok((length, from)) = inside.recv_from(&mut question).await else {
            sleep(PAUSE).await;
            continue;
        };
        let (inside, question) = (inside.clone(), question.get(..length).unwrap_or_default().to_vec());
        tokio::spawn(timeout(ANSWER, async move {
            let outside = tokio::net::UdpSocket::bind(match to {
                SocketAddr::V4(_) => SocketAddr::from(([0; 4], 0)),
                SocketAddr::V6(_) => SocketAddr::from(([0; 16], 0)),
            });
            let outside = outside.await?;
            outside.connect(to).await?;
            outside.send(&question).await?;
            let mut answer = vec![0; 65_535];
            let length = outside.recv(&mut answer).await?;
            inside.send_to(answer.get(..length).unwrap_or_default(), from).await
        }));
    }
}

async fn streams_of(inside: tokio::net::TcpListener, to: SocketAddr) {
    loop {
        let Ok((mut near, _)) = inside.accept().await else {
            sleep(PAUSE).await;
            continue;
        };
        tokio::spawn(async move {
            let mut far = connect_for(&near, to).await?;
            copy_bidirectional(&mut near, &mut far).await
        });
    }
}

/// Opens the far side of a connection. Both sides send at once: otherwise the rest of a request or an answer waits for
/// its first part to be acknowledged, which the receiver delays by 40 ms.
async fn connect_for(near: &TcpStream, to: SocketAddr) -> io::Result<TcpStream> {
    let far = TcpStream::connect(to).await?;
    near.set_nodelay(true)?;
    far.set_nodelay(true)?;
    Ok(far)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn neither_side_of_a_relayed_connection_holds_bytes_back() {
        let listener = tokio::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let address = listener.local_addr().unwrap();
        let _client = TcpStream::connect(address).await.unwrap();
        let (near, _) = listener.accept().await.unwrap();
        let far = connect_for(&near, address).await.unwrap();
        assert_eq!((near.nodelay().unwrap(), far.nodelay().unwrap()), (true, true));
    }
}
