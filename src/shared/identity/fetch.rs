//! Discovery documents and key sets over HTTPS, within limits. Redirects are not followed: a
//! response must not be able to change the issuer.
#![expect(clippy::disallowed_methods, reason = "shell: reads files of authorities")]

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bko_identity_core::authorities;
use bko_identity_core::discovery::{self, DiscoveryError};
use bko_identity_core::keys::{KeySet, ParseKeys};
use bko_identity_core::url::{HttpsUrl, Issuer, ParseUrl};
use bko_runtime::http_client::{USER_AGENT, exchange, proxied, tls};
use hyper::body::Bytes;
use hyper::{Request, StatusCode, Uri, header};
use hyper_util::client::proxy::matcher::Matcher;
use rustls::RootCertStore;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_util::either::Either;

/// Largest discovery document, in bytes.
const MAX_DISCOVERY: usize = 64 << 10;

/// Largest key set, in bytes.
const MAX_KEYS: usize = 256 << 10;

/// Fetches for one issuer.
pub struct Fetcher {
    tls: TlsConnector,
    /// Proxies as curl reads them from the environment.
    proxies: Matcher,
}

/// Why a file gives no authorities.
#[derive(Debug, thiserror::Error)]
pub enum RootsError {
    /// It cannot be read.
    #[error("read authorities from {path:?}")]
    Read {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// It holds no certificate in PEM, or a broken one.
    #[error("{path:?} contains no certificate authority: expected PEM certificates")]
    None {
        /// The file.
        path: PathBuf,
    },
}

/// Why keys could not be looked up. Shows no more than addresses.
#[derive(Debug, thiserror::Error)]
pub enum FetchError {
    /// No connection.
    #[error("connect to {0}")]
    Connect(HttpsUrl, #[source] io::Error),
    /// No answer.
    #[error("get {0}")]
    Get(HttpsUrl, #[source] hyper::Error),
    /// The answer has an unexpected status.
    #[error("get {0}: the response is {1}{note}", note = if .1.is_redirection() { "; redirects are not followed" } else { "" })]
    Status(HttpsUrl, StatusCode),
    /// The answer is longer than this, or truncated.
    #[error("get {0}: the response is incomplete, or larger than {1} bytes")]
    Body(HttpsUrl, usize),
    /// The discovery document is not believed.
    #[error(transparent)]
    Discovery(#[from] DiscoveryError),
    /// No key set.
    #[error("{0} is not a key set")]
    Keys(HttpsUrl, #[source] ParseKeys),
    /// The issuer's address.
    #[error("the issuer has no discovery address")]
    Address(#[source] ParseUrl),
    /// The own cluster's API server gives no usable document.
    #[error("get {0} from the API server: {1}")]
    Cluster(&'static str, String),
    /// It took too long.
    #[error("no answer in time")]
    TimedOut,
}

impl Fetcher {
    /// Trusts the public authorities, and those of a file.
    pub fn public(more: Option<&Path>) -> Result<Self, RootsError> {
        Self::trusting(tls::public_roots(), more)
    }

    /// Trusts only the authorities of a file.
    pub fn private(only: &Path) -> Result<Self, RootsError> {
        Self::trusting(RootCertStore::empty(), Some(only))
    }

    fn trusting(mut roots: RootCertStore, file: Option<&Path>) -> Result<Self, RootsError> {
        if let Some(path) = file {
            add(&mut roots, path)?;
        }
        Ok(Self { tls: Arc::new(tls::trusting(roots).with_no_client_auth()).into(), proxies: Matcher::from_env() })
    }

    /// Fetches an issuer's keys from the address in its discovery document.
    pub(crate) async fn keys(&self, issuer: &Issuer) -> Result<KeySet, FetchError> {
        let url = issuer.discovery().map_err(FetchError::Address)?;
        let document = self.get(&url, MAX_DISCOVERY).await?;
        let url = discovery::keys_url(issuer, url, &document)?;
        let keys = self.get(&url, MAX_KEYS).await?;
        KeySet::parse(&keys).map_err(|source| FetchError::Keys(url, source))
    }

    async fn get(&self, url: &HttpsUrl, limit: usize) -> Result<Bytes, FetchError> {
        let connect = |source| FetchError::Connect(url.clone(), source);
        let request = Request::get(url.path())
            .header(header::HOST, url.authority())
            .header(header::ACCEPT, "application/json")
            .header(header::USER_AGENT, USER_AGENT)
            .header(header::CONNECTION, "close")
            .body(())
            .map_err(|e| connect(io::Error::other(e)))?;
        let stream = self.connect(url).await.map_err(connect)?;
        let mut answer = exchange(stream, request).await.map_err(|source| FetchError::Get(url.clone(), source))?;
        match answer.response.status() {
            StatusCode::OK => answer.body(limit).await.map_err(|_| FetchError::Body(url.clone(), limit)),
            status => Err(FetchError::Status(url.clone(), status)),
        }
    }

    /// TLS to the host itself, or through the proxy that is named for it.
    async fn connect(&self, url: &HttpsUrl) -> io::Result<impl AsyncRead + AsyncWrite + use<>> {
        let name = ServerName::try_from(url.host().to_owned()).map_err(io::Error::other)?;
        let uri: Uri = url.as_str().parse().map_err(io::Error::other)?;
        let stream = match proxied(&self.proxies, &uri).await.map_err(io::Error::other)? {
            Some(tunnel) => Either::Right(tunnel),
            None => Either::Left(TcpStream::connect((url.host(), url.port())).await?),
        };
        self.tls.connect(name, stream).await
    }
}

fn add(roots: &mut RootCertStore, path: &Path) -> Result<(), RootsError> {
    let pem = bko_runtime::file::read(path)
        .map(bko_base::text::pem)
        .map_err(|source| RootsError::Read { path: path.to_owned(), source })?;
    authorities::add(roots, &pem).map_err(|_| RootsError::None { path: path.to_owned() })
}
