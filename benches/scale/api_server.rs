//! Kept-alive connections to the API server. A full client, unoptimised, would take a tenth of the processors from
//! the side that it plays.

use std::cell::RefCell;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use bko_testkit::{Family, ROOT};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

pub(crate) struct ApiServer {
    tls: TlsConnector,
    idle: RefCell<Vec<TlsStream<TcpStream>>>,
}

impl ApiServer {
    /// As the same user as our server.
    pub(crate) fn new() -> Result<Self> {
        let (file, mut roots) = (|name| format!("{ROOT}/pki/{name}"), RootCertStore::empty());
        roots.add(CertificateDer::from_pem_file(file("ca.crt"))?)?;
        let chain = vec![CertificateDer::from_pem_file(file("admin.crt"))?];
        let config = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots)
            .with_client_auth_cert(chain, PrivateKeyDer::from_pem_file(file("admin.key"))?)?;
        Ok(Self { tls: Arc::new(config).into(), idle: RefCell::default() })
    }

    /// Sends an object, and returns the whole answer, which must tell of success.
    pub(crate) async fn send(&self, method: &str, path: &str, body: &str) -> Result<String> {
        let idle = self.idle.borrow_mut().pop();
        let mut stream = match idle {
            Some(stream) => stream,
            None => self.connect().await?,
        };
        let head = format!("{method} {path} HTTP/1.1\r\nhost: api\r\ncontent-type: application/json");
        stream.write_all(format!("{head}\r\ncontent-length: {}\r\n\r\n{body}", body.len()).as_bytes()).await?;
        stream.flush().await?;
        let mut answer = Vec::with_capacity(1 << 15);
        // An object ends with its only newline, and a long one comes in chunks.
        while !answer.ends_with(b"\r\n0\r\n\r\n") && (!answer.ends_with(b"}\n") || is_chunked(&answer)?) {
            ensure!(stream.read_buf(&mut answer).await? > 0, "{method} {path}: the connection was closed");
        }
        self.idle.borrow_mut().push(stream);
        let answer = String::from_utf8(answer)?;
        ensure!(answer.starts_with("HTTP/1.1 20"), "{method} {path}: {answer}");
        Ok(answer)
    }

    async fn connect(&self) -> Result<TlsStream<TcpStream>> {
        let address = Family::chosen().sandbox();
        let stream = TcpStream::connect((address, 6443)).await?;
        stream.set_nodelay(true)?;
        Ok(self.tls.connect(address.into(), stream).await?)
    }
}

fn is_chunked(answer: &[u8]) -> Result<bool> {
    let (head, _) = str::from_utf8(answer)?.split_once("\r\n\r\n").context("no head")?;
    Ok(head.contains("Transfer-Encoding: chunked"))
}
