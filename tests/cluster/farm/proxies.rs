//! A proxy that speaks HTTP and SOCKS5, and leads to nothing but the tier's own address.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::{Context, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bko_testkit::{ADDRESS, ROOT};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;
use tokio_rustls::TlsAcceptor;

pub(crate) struct Proxy {
    pub(crate) address: SocketAddr,
    dialled: Arc<AtomicUsize>,
    task: JoinHandle<()>,
}

impl Proxy {
    /// `login` is `USER:PASSWORD`. With `tls`, it shows the API server's certificate.
    pub(crate) async fn start(login: Option<&'static str>, tls: bool) -> Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let (address, dialled) = (listener.local_addr()?, Arc::new(AtomicUsize::new(0)));
        let (count, acceptor) = (Arc::clone(&dialled), tls.then(acceptor).transpose()?);
        let task = tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                count.fetch_add(1, Ordering::SeqCst);
                match acceptor.clone() {
                    Some(tls) => tokio::spawn(async move { serve(tls.accept(stream).await?, login).await }),
                    None => tokio::spawn(serve(stream, login)),
                };
            }
        });
        Ok(Self { address, dialled, task })
    }

    /// Whether it was dialled since this was last asked.
    pub(crate) fn was_dialled(&self) -> bool {
        self.dialled.swap(0, Ordering::SeqCst) > 0
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.task.abort();
    }
}

fn acceptor() -> Result<TlsAcceptor> {
    let certificate = CertificateDer::from_pem_slice(&std::fs::read(format!("{ROOT}/pki/apiserver.crt"))?)?;
    let key = PrivateKeyDer::from_pem_slice(&std::fs::read(format!("{ROOT}/pki/apiserver.key"))?)?;
    let config = rustls::ServerConfig::builder_with_provider(rustls::crypto::ring::default_provider().into());
    let config = config.with_safe_default_protocol_versions()?.with_no_client_auth();
    Ok(Arc::new(config.with_single_cert(vec![certificate], key)?).into())
}

async fn serve(stream: impl AsyncRead + AsyncWrite + Unpin, login: Option<&str>) -> Result<()> {
    let mut client = BufReader::new(stream);
    let is_socks = client.fill_buf().await?.first() == Some(&5);
    let (port, first) = if is_socks { socks(&mut client, login).await? } else { http(&mut client, login).await? };
    let mut server = TcpStream::connect((ADDRESS, port)).await?;
    server.write_all(first.as_bytes()).await?;
    tokio::io::copy_bidirectional(&mut client, &mut server).await?;
    Ok(())
}

/// The port that is asked for, and what to pass on. Like most proxies, it tunnels only to the port of TLS.
async fn http<S: AsyncRead + AsyncWrite + Unpin>(
    client: &mut BufReader<S>,
    login: Option<&str>,
) -> Result<(u16, String)> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        ensure!(client.read_line(&mut head).await? > 0);
    }
    if login.is_some_and(|login| !head.contains(&format!(": Basic {}\r\n", STANDARD.encode(login)))) {
        client.write_all(b"HTTP/1.1 407 Proxy Authentication Required\r\ncontent-length: 0\r\n\r\n").await?;
        anyhow::bail!("no login");
    }
    let target: http::Uri = head.split(' ').nth(1).context("no target")?.parse()?;
    let port = target.port_u16().context("the request names no server")?;
    if !head.starts_with("CONNECT ") {
        return Ok((port, head));
    }
    ensure!(port == 6443);
    client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
    Ok((port, String::new()))
}

async fn socks<S: AsyncRead + AsyncWrite + Unpin>(
    client: &mut BufReader<S>,
    login: Option<&str>,
) -> Result<(u16, String)> {
    client.read_u8().await?;
    counted(client).await?;
    client.write_all(&[5, if login.is_some() { 2 } else { 0 }]).await?;
    if let Some(login) = login {
        client.read_u8().await?;
        let is_right = [counted(client).await?, counted(client).await?].join(&b':') == login.as_bytes();
        client.write_all(&[1, u8::from(!is_right)]).await?;
        ensure!(is_right);
    }
    match client.read_u32().await? {
        0x0501_0001 => drop(client.read_u32().await?),
        0x0501_0003 => drop(counted(client).await?),
        other => anyhow::bail!("request {other:x}"),
    }
    let port = client.read_u16().await?;
    client.write_all(&[5, 0, 0, 1, 0, 0, 0, 0, 0, 0]).await?;
    Ok((port, String::new()))
}

/// Bytes behind their number.
async fn counted(client: &mut (impl AsyncRead + Unpin)) -> Result<Vec<u8>> {
    let mut bytes = vec![0; client.read_u8().await?.into()];
    client.read_exact(&mut bytes).await?;
    Ok(bytes)
}
