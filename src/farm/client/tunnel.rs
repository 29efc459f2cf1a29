//! Reaches a daemon through an HTTP proxy, which buildx cannot do by itself.
//!
//! In: a daemon's endpoint. Out: one on loopback that leads there. IO: a listener, and one CONNECT per connection.
//! TLS stays between builder and daemon.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bko_runtime::http_client::{HttpError, proxied};
use bko_runtime::lock;
use http::Uri;
use hyper_util::client::proxy::matcher::Matcher;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::dial::Endpoint;

const CONNECT: Duration = Duration::from_secs(30);

/// The proxy that daemons are reached through.
pub struct Tunnel {
    proxies: Arc<Matcher>,
    listeners: Mutex<Vec<Listener>>,
}

/// A port on loopback that leads to one daemon.
struct Listener {
    daemon: Endpoint,
    local: Endpoint,
    task: JoinHandle<()>,
}

/// The proxy's address may hold a password.
impl std::fmt::Debug for Tunnel {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Tunnel(…)")
    }
}

/// Why there is no tunnel.
#[derive(Debug, thiserror::Error)]
pub enum TunnelError {
    /// The proxy's address is none.
    #[error("--tunnel-proxy: expected HOST:PORT or http://USER:PASSWORD@HOST:PORT")]
    Address,
    /// The proxy is not there, or refuses.
    #[error(transparent)]
    Proxy(HttpError),
    /// The proxy is silent.
    #[error("the proxy is not responding")]
    Silent,
    /// There is no port for the builder.
    #[error("cannot listen on loopback")]
    Listen(#[source] std::io::Error),
}

impl Tunnel {
    /// Proxies cut answers that take longer than about this.
    pub const API_TIMEOUT: Duration = Duration::from_secs(40);

    /// Through this proxy, or else the one that the environment names for HTTPS.
    ///
    /// # Errors
    /// [`TunnelError::Address`].
    pub fn new(proxy: Option<&str>) -> Result<Self, TunnelError> {
        let Some(proxy) = proxy else { return Ok(Self::through(Matcher::from_env())) };
        let matcher = Matcher::builder().https(proxy.to_owned()).build();
        let found = matcher.intercept(&Uri::from_static("https://example.org"));
        let usable = found.is_some_and(|proxy| proxy.uri().scheme_str() == Some("http"));
        if usable { Ok(Self::through(matcher)) } else { Err(TunnelError::Address) }
    }

    fn through(proxies: Matcher) -> Self {
        Self { proxies: Arc::new(proxies), listeners: Mutex::default() }
    }

    /// The listener that an earlier route to this daemon opened, if it still accepts connections.
    fn existing(&self, daemon: &Endpoint) -> Option<Endpoint> {
        let mut listeners = lock(&self.listeners);
        listeners.retain(|listener| !listener.task.is_finished());
        listeners.iter().find(|listener| listener.daemon == *daemon).map(|listener| listener.local.clone())
    }

    /// Opens one listener for each daemon, until the process ends. An endpoint without a proxy stays as it is.
    pub(super) async fn open(&self, endpoint: Endpoint) -> Result<Endpoint, TunnelError> {
        if let Some(local) = self.existing(&endpoint) {
            return Ok(local);
        }
        let url = endpoint.url().replacen("tcp", "https", 1);
        let target: Uri = url.parse().map_err(|_| TunnelError::Proxy(HttpError::Url(url.clone())))?;
        // The first connection is made here, where a refusal can be reported.
        let first = timeout(CONNECT, proxied(&self.proxies, &target)).await.map_err(|_| TunnelError::Silent)?;
        let mut first = first.map_err(TunnelError::Proxy)?;
        if first.is_none() {
            return Ok(endpoint);
        }
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.map_err(TunnelError::Listen)?;
        let local: SocketAddr = listener.local_addr().map_err(TunnelError::Listen)?;
        let proxies = Arc::clone(&self.proxies);
        let task = tokio::spawn(async move {
            while let Ok((mut near, _)) = listener.accept().await {
                let (open, proxies, target) = (first.take(), Arc::clone(&proxies), target.clone());
                // On any failure the builder sees its connection close, and reports that.
                tokio::spawn(async move {
                    let mut far = match open {
                        Some(far) => far,
                        None => timeout(CONNECT, proxied(&proxies, &target)).await.ok()?.ok()??,
                    };
                    near.set_nodelay(true).ok()?;
                    tokio::io::copy_bidirectional(&mut near, &mut far).await.ok()
                });
            }
        });
        let local = Endpoint { host: endpoint.host.clone(), port: local.port(), address: Some(local.ip()) };
        lock(&self.listeners).push(Listener { daemon: endpoint, local: local.clone(), task });
        Ok(local)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    /// Accepts every CONNECT, and connects it to nothing.
    async fn serve_proxy(listener: TcpListener) {
        let mut open = Vec::new();
        while let Ok((mut client, _)) = listener.accept().await {
            let mut head = Vec::new();
            while !head.ends_with(b"\r\n\r\n") {
                head.push(client.read_u8().await.unwrap());
            }
            client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
            open.push(client);
        }
    }

    #[tokio::test]
    async fn routes_to_one_daemon_share_a_listener() {
        let proxy = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let tunnel = Tunnel::new(Some(&proxy.local_addr().unwrap().to_string())).unwrap();
        tokio::spawn(serve_proxy(proxy));
        let daemon = |host: &str| Endpoint { host: host.to_owned(), port: 1234, address: None };
        let first = tunnel.open(daemon("one.example.test")).await.unwrap();
        assert_eq!(first.address, Some(Ipv4Addr::LOCALHOST.into()));
        assert_eq!(tunnel.open(daemon("one.example.test")).await.unwrap(), first);
        assert_ne!(tunnel.open(daemon("two.example.test")).await.unwrap().port, first.port);
    }
}
