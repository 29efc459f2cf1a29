//! How `up` reaches the daemon of an instance: as a client does, by mutual TLS. No socket passes into a virtual
//! machine, and a container could put a link in the place of one.

use std::fmt;
use std::io;
use std::net::SocketAddrV4;
use std::path::PathBuf;
use std::time::Duration;

use async_trait::async_trait;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::pki_types::ServerName;

use crate::certificates;

/// A machine that is still booting answers nothing.
const CONNECT: Duration = Duration::from_secs(5);

/// The daemon of an instance.
#[derive(Clone, Debug)]
pub(super) struct Remote {
    pub(super) address: SocketAddrV4,
    /// A name that its certificate has.
    pub(super) server_name: String,
    /// The process of a container's daemon on this host.
    pub(super) pid: Option<u32>,
    /// The folder of its client certificate, which is renewed while daemons run.
    pub(super) certificates: PathBuf,
}

#[async_trait]
impl bko_farm_companion::daemon::Remote for Remote {
    async fn connect(&self) -> io::Result<TlsStream<TcpStream>> {
        let stream = timeout(CONNECT, TcpStream::connect(self.address)).await??;
        stream.set_nodelay(true)?;
        let files = certificates::read(&self.certificates).map_err(io::Error::other)?;
        let [ca, cert, key] = ["ca.pem", "cert.pem", "key.pem"].map(|name| files.get(name).unwrap_or_default());
        let tls = bko_farm_client::trust(ca, cert, key).map_err(io::Error::other)?;
        let name = ServerName::try_from(self.server_name.clone()).map_err(io::Error::other)?;
        timeout(CONNECT, TlsConnector::from(tls).connect(name, stream)).await?
    }

    fn pid(&self) -> Option<i32> {
        self.pid?.try_into().ok()
    }
}

impl fmt::Display for Remote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "tcp://{}", self.address)
    }
}
