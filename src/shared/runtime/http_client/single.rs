//! A small HTTP/1 client with one connection per request.
//!
//! In: a request. Out: the whole response. IO: TCP, TLS or a Unix socket, through a proxy if the
//! environment names one.

use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;

use http::header::{HOST, HeaderValue, PROXY_AUTHORIZATION, USER_AGENT};
use http::{HeaderMap, Method, Request, StatusCode, Uri};
use hyper::body::Bytes;
use hyper::upgrade::Upgraded;
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use super::connection::{self, CONNECT_TIMEOUT, dial, exchange};
use super::error::{HttpError, broken};
use super::localhost::is_below_localhost;
use crate::os;

/// Fits our longest answer: a page of 500 entries.
const BODY_LIMIT: usize = 16 << 20;

/// An answer.
#[derive(Debug)]
pub struct Response {
    /// The proxy that it came through.
    pub proxy: Option<String>,
    /// The status code.
    pub status: StatusCode,
    /// The headers.
    pub headers: HeaderMap,
    /// The whole body.
    pub body: Bytes,
}

/// A name that is dialled at an address, whatever DNS says.
#[derive(Clone, Debug)]
pub struct Pinned {
    /// Names at or below this domain.
    pub domain: String,
    /// Where they are.
    pub address: IpAddr,
}

impl Pinned {
    fn matches(&self, host: &str) -> bool {
        host == self.domain || host.strip_suffix(&self.domain).is_some_and(|rest| rest.ends_with('.'))
    }
}

/// Makes requests.
pub struct Http {
    tls: Arc<ClientConfig>,
    proxies: Matcher,
    pinned: Option<Pinned>,
}

impl std::fmt::Debug for Http {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Http").field("pinned", &self.pinned).finish_non_exhaustive()
    }
}

impl Http {
    /// With these roots; proxies as curl reads them from the environment.
    pub fn new(tls: Arc<ClientConfig>, pinned: Option<Pinned>) -> Self {
        Self { tls, proxies: Matcher::from_env(), pinned }
    }

    /// The same client, which ignores the proxies of the environment.
    #[must_use]
    pub fn without_proxies(self) -> Self {
        Self { proxies: Matcher::builder().build(), ..self }
    }

    /// Sends one request and reads the whole answer. Does not follow redirects.
    pub async fn send(
        &self,
        method: Method,
        url: &Uri,
        headers: HeaderMap,
        body: Vec<u8>,
    ) -> Result<Response, HttpError> {
        let target = Target::of(url)?;
        let origin = url.path_and_query().map_or("/", |path| path.as_str());
        let request = request(method, &target.authority(), origin, headers, body)?;
        let pinned = self.pinned.as_ref().filter(|pinned| pinned.matches(&target.host)).map(|pinned| pinned.address);
        let is_far = pinned.is_none() && !is_below_localhost(&target.host);
        let Some(proxy) = self.proxies.intercept(url).filter(|_| is_far) else {
            let stream = dial(&target.host, target.port, pinned).await?;
            return match target.secure {
                true => complete(self.encrypt(stream, &target).await?, request, &target.host).await,
                false => complete(stream, request, &target.host).await,
            };
        };
        let address = proxy_address(&proxy)?;
        let shown = format!("{}:{}", address.0, address.1);
        match self.send_through(&proxy, address, &target, request, url).await {
            Ok(response) => Ok(Response { proxy: Some(shown), ..response }),
            Err(error) => Err(HttpError::Through { proxy: shown, source: Box::new(error) }),
        }
    }

    /// Sends one request over a Unix socket.
    pub async fn send_to(
        &self,
        socket: &Path,
        method: Method,
        path: &str,
        headers: HeaderMap,
        body: Vec<u8>,
    ) -> Result<Response, HttpError> {
        let address = socket.display().to_string();
        let request = request(method, "localhost", path, headers, body)?;
        let connected = timeout(CONNECT_TIMEOUT, os::connect(socket)).await;
        let connected = connected.unwrap_or_else(|late| Err(late.into()));
        let stream = connected.map_err(|source| HttpError::Connect { address: address.clone(), source })?;
        complete(stream, request, &address).await
    }

    async fn send_through(
        &self,
        proxy: &Intercept,
        (host, port): (String, u16),
        target: &Target,
        mut request: Request<Vec<u8>>,
        url: &Uri,
    ) -> Result<Response, HttpError> {
        if target.secure {
            let tunnel = tunnel(proxy, target).await?;
            return complete(self.encrypt(tunnel, target).await?, request, &target.host).await;
        }
        *request.uri_mut() = url.clone();
        request.headers_mut().extend(proxy.basic_auth().map(|auth| (PROXY_AUTHORIZATION, auth.clone())));
        match complete(dial(&host, port, None).await?, request, &host).await? {
            Response { status: status @ StatusCode::PROXY_AUTHENTICATION_REQUIRED, .. } => {
                Err(HttpError::Proxy(status))
            }
            response => Ok(response),
        }
    }

    async fn encrypt<S>(&self, stream: S, target: &Target) -> Result<tokio_rustls::client::TlsStream<S>, HttpError>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let name = ServerName::try_from(target.host.clone()).map_err(|_| HttpError::Url(target.authority()))?;
        let handshake = TlsConnector::from(Arc::clone(&self.tls)).connect(name, stream);
        match timeout(CONNECT_TIMEOUT, handshake).await {
            Ok(Ok(stream)) => Ok(stream),
            Ok(Err(error)) => Err(broken(&target.host, error)),
            Err(late) => Err(broken(&target.host, late)),
        }
    }
}

fn request(
    method: Method,
    host: &str,
    path: &str,
    headers: HeaderMap,
    body: Vec<u8>,
) -> Result<Request<Vec<u8>>, HttpError> {
    let mut request = Request::new(body);
    *request.method_mut() = method;
    *request.headers_mut() = headers;
    *request.uri_mut() = path.parse().map_err(|_| HttpError::Url(path.to_owned()))?;
    for (name, value) in [(HOST, host), (USER_AGENT, connection::USER_AGENT)] {
        if let Ok(value) = HeaderValue::try_from(value) {
            request.headers_mut().insert(name, value);
        }
    }
    Ok(request)
}

struct Target {
    secure: bool,
    host: String,
    port: u16,
    /// Whether the URL names the port.
    explicit: bool,
}

impl Target {
    fn of(url: &Uri) -> Result<Self, HttpError> {
        let (secure, default) = match url.scheme_str() {
            Some("https") => (true, 443),
            Some("http") => (false, 80),
            _ => return Err(HttpError::Url(url.to_string())),
        };
        let host = url.host().filter(|host| !host.is_empty()).ok_or_else(|| HttpError::Url(url.to_string()))?;
        let host = host.trim_start_matches('[').trim_end_matches(']').to_ascii_lowercase();
        Ok(Self { secure, host, port: url.port_u16().unwrap_or(default), explicit: url.port().is_some() })
    }

    fn authority(&self) -> String {
        let host = if self.host.contains(':') { format!("[{}]", self.host) } else { self.host.clone() };
        if self.explicit { format!("{host}:{}", self.port) } else { host }
    }
}

fn proxy_address(proxy: &Intercept) -> Result<(String, u16), HttpError> {
    let uri = proxy.uri();
    let host = uri.host().filter(|_| uri.scheme_str() == Some("http"));
    let host = host.ok_or_else(|| HttpError::UnknownProxy(uri.to_string()))?;
    Ok((host.to_owned(), uri.port_u16().unwrap_or(80)))
}

/// Opens a tunnel through the proxy to the target.
async fn tunnel(proxy: &Intercept, target: &Target) -> Result<TokioIo<Upgraded>, HttpError> {
    let (host, port) = proxy_address(proxy)?;
    let stream = dial(&host, port, None).await?;
    let address = format!("{}:{}", target.host, target.port);
    let mut request = Request::connect(&address).header(HOST, &address).body(()).map_err(|e| broken(&host, e))?;
    request.headers_mut().extend(proxy.basic_auth().map(|auth| (PROXY_AUTHORIZATION, auth.clone())));
    let mut answer = exchange(stream, request).await.map_err(|e| broken(&host, e))?;
    if answer.response.status() != StatusCode::OK {
        return Err(HttpError::Proxy(answer.response.status()));
    }
    hyper::upgrade::on(&mut answer.response).await.map(TokioIo::new).map_err(|e| broken(&host, e))
}

/// Opens a tunnel through the proxy that the environment names for this URL; `None` if it names
/// none.
pub async fn proxied(proxies: &Matcher, url: &Uri) -> Result<Option<TokioIo<Upgraded>>, HttpError> {
    let Some(proxy) = proxies.intercept(url) else { return Ok(None) };
    let (host, port) = proxy_address(&proxy)?;
    match async { tunnel(&proxy, &Target::of(url)?).await }.await {
        Ok(tunnel) => Ok(Some(tunnel)),
        Err(error) => Err(HttpError::Through { proxy: format!("{host}:{port}"), source: Box::new(error) }),
    }
}

/// Sends the request and reads the whole answer.
async fn complete<S>(stream: S, request: Request<Vec<u8>>, host: &str) -> Result<Response, HttpError>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let mut answer = exchange(stream, request).await.map_err(|e| broken(host, e))?;
    let body = answer.body(BODY_LIMIT).await.map_err(|e| broken(host, e))?;
    let (head, _) = answer.response.into_parts();
    Ok(Response { proxy: None, status: head.status, headers: head.headers, body })
}
