//! Ports of pods, reached through the API server. IO: a listener on loopback, and WebSockets.

use std::net::Ipv4Addr;
use std::time::Duration;

use bko_base::error::{Failure, failed};
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use kube::api::Portforwarder;
use tokio::io::DuplexStream;
use tokio::net::{TcpListener, TcpStream};

const AFTER_FAILURE: Duration = Duration::from_millis(200);

/// One connection to a port of a pod.
pub struct Tunnel {
    forwarder: Portforwarder,
    stream: DuplexStream,
}

impl Tunnel {
    /// Connects. The caller sets the time limit.
    ///
    /// # Errors
    /// The API server refuses, or cannot be reached.
    pub async fn open(pods: &Api<Pod>, pod: &str, port: u16) -> kube::Result<Self> {
        let mut forwarder = pods.portforward(pod, &[port]).await?;
        let stream = forwarder.take_stream(port).ok_or_else(|| kube::Error::Service("the port is missing".into()))?;
        Ok(Self { forwarder, stream })
    }

    /// For a client in this process. The tunnel ends with the stream.
    pub fn into_stream(self) -> DuplexStream {
        self.stream
    }

    /// Ends it without waiting for the pod.
    pub fn close(self) {
        self.forwarder.abort();
    }
}

/// Listens on 127.0.0.1 at the `port` of the flag `--port`. Without one it takes `usual` if that is free, so that the
/// address stays the same, or else any.
///
/// # Errors
/// The port is taken.
pub async fn listen(port: Option<u16>, usual: u16) -> Result<TcpListener, Failure> {
    let listener = match TcpListener::bind((Ipv4Addr::LOCALHOST, port.unwrap_or(usual))).await {
        Err(_) if port.is_none() => TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await,
        bound => bound,
    };
    listener.map_err(|error| {
        failed(format!("cannot listen on 127.0.0.1:{}: {error}", port.unwrap_or(0)))
            .hint("choose another port with --port")
    })
}

/// Relays each connection through a tunnel of its own, or closes it if `open` gives none. Never ends.
pub async fn serve<F: Future<Output = Option<Tunnel>>>(listener: &TcpListener, open: impl Fn() -> F) {
    accept(listener, |client| relay(client, open())).await;
}

/// Gives each connection to `relay`, and runs all of those at once. Never ends.
pub async fn accept<F: Future<Output = ()>>(listener: &TcpListener, relay: impl Fn(TcpStream) -> F) {
    let mut relays = FuturesUnordered::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok((client, _)) => relays.push(relay(client)),
                // Such as too many open files, which passes.
                Err(_) => tokio::time::sleep(AFTER_FAILURE).await,
            },
            Some(()) = relays.next() => {}
        }
    }
}

async fn relay(mut client: TcpStream, opened: impl Future<Output = Option<Tunnel>>) {
    let Some(mut tunnel) = opened.await else { return };
    // Browsers cut connections all the time, and other clients tell of a broken one themselves.
    drop(tokio::io::copy_bidirectional(&mut client, &mut tunnel.stream).await);
    tunnel.close();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_a_port_that_nobody_asked_for_gives_way() {
        let first = listen(Some(0), 0).await.unwrap();
        let taken = first.local_addr().unwrap().port();
        assert_ne!(listen(None, taken).await.unwrap().local_addr().unwrap().port(), taken);
        assert!(listen(Some(taken), 0).await.is_err());
    }
}
