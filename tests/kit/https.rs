//! Clients that find every host at one address, and believe only the authorities that they are given.

use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::Result;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

struct Everywhere(SocketAddr);

impl Resolve for Everywhere {
    fn resolve(&self, _: Name) -> Resolving {
        let addresses: Addrs = Box::new(std::iter::once(self.0));
        Box::pin(async { Ok(addresses) })
    }
}

/// A client of HTTP/1.1 that follows no redirect. `roots` is PEM. With the port 0, a URL's scheme chooses the port.
pub fn client(roots: &str, address: SocketAddr) -> Result<reqwest::ClientBuilder> {
    let builder = reqwest::Client::builder().tls_backend_preconfigured(config(roots)?).no_proxy();
    Ok(builder.dns_resolver(Arc::new(Everywhere(address))).redirect(reqwest::redirect::Policy::none()))
}

/// A verified connection to a host, which offers one protocol, such as `h2`.
pub async fn connect(roots: &str, address: SocketAddr, host: &str, protocol: &str) -> Result<TlsStream<TcpStream>> {
    let mut config = config(roots)?;
    config.alpn_protocols = vec![protocol.into()];
    let (name, stream) = (ServerName::try_from(host.to_owned())?, TcpStream::connect(address).await?);
    stream.set_nodelay(true)?;
    Ok(TlsConnector::from(Arc::new(config)).connect(name, stream).await?)
}

pub(crate) fn config(roots: &str) -> Result<ClientConfig> {
    let mut store = RootCertStore::empty();
    for root in CertificateDer::pem_slice_iter(roots.as_bytes()) {
        store.add(root?)?;
    }
    let builder = ClientConfig::builder_with_provider(rustls::crypto::ring::default_provider().into());
    Ok(builder.with_safe_default_protocol_versions()?.with_root_certificates(store).with_no_client_auth())
}
