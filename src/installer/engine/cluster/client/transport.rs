//! Makes the client. The library dials directly and through tunnels of HTTP proxies; SOCKS5 with a
//! password, and plain HTTP that a proxy forwards, are dialled here.

use std::cell::Cell;
use std::io;
use std::panic::{self, AssertUnwindSafe};
use std::pin::Pin;
use std::sync::Once;
use std::task::{Context, Poll};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures::FutureExt as _;
use http::header::{AUTHORIZATION, PROXY_AUTHORIZATION};
use http::{HeaderValue, Request, Uri};
use hyper::rt::{Read, ReadBufCursor, Write};
use hyper_util::client::legacy::connect::proxy::SocksV5;
use hyper_util::client::legacy::connect::{Connected, Connection};
use hyper_util::rt::{TokioExecutor, TokioIo};
use kube::client::{AuthError, Body, ClientBuilder, ConfigExt as _};
use kube::{Client, Config};
use tokio::net::TcpStream;
use tower::layer::layer_fn;
use tower::util::MapRequestLayer;
use tower::{BoxError, ServiceBuilder, service_fn};

use super::CONNECT;
use super::kubeconfig::Access;
use super::multiplex::{Multiplex, can_share};
use super::proxy::{self, Protocol, Proxy};

pub(super) fn client(Access { mut config, proxy, mut token_file, .. }: Access) -> kube::Result<Client> {
    let with_token = MapRequestLayer::new(move |mut request: Request<Body>| {
        if let Some(file) = &mut token_file {
            request.headers_mut().insert(AUTHORIZATION, file.header());
        }
        request
    });
    let is_plain = config.cluster_url.scheme_str() == Some("http");
    let is_ours = |proxy: &Proxy| proxy.protocol == Protocol::Socks5 || (proxy.protocol == Protocol::Http && is_plain);
    let Some(proxy) = proxy.clone().filter(is_ours) else {
        config.proxy_url = proxy.as_ref().map(tunnel).transpose().map_err(kube::Error::HttpError)?;
        let shared = can_share(&config).then(|| config.clone());
        let multiplex = layer_fn(move |usual| Multiplex::new(usual, shared.clone()));
        let builder = authenticated(|| ClientBuilder::try_from(config))?;
        // The last layer is the outermost, so shared connections get the token too.
        return Ok(builder.with_layer(&multiplex).with_layer(&with_token).build());
    };
    if let (Protocol::Http, Some((user, password))) = (proxy.protocol, &proxy.login) {
        let login = HeaderValue::try_from(format!("Basic {}", STANDARD.encode(format!("{user}:{password}"))));
        let mut login = login.map_err(|error| kube::Error::HttpError(error.into()))?;
        login.set_sensitive(true);
        config.headers.push((PROXY_AUTHORIZATION, login));
    }
    let dialler = service_fn(move |server: Uri| dial(proxy.clone(), server).boxed());
    let connector = Config::rustls_https_connector_with_connector(&config, dialler)?;
    let service = ServiceBuilder::new()
        .layer(with_token)
        .layer(config.base_uri_layer())
        .option_layer(authenticated(|| config.auth_layer())?)
        .layer(config.extra_headers_layer()?)
        .map_err(BoxError::from)
        .service(hyper_util::client::legacy::Builder::new(TokioExecutor::new()).build::<_, Body>(connector));
    Ok(Client::new(service, config.default_namespace))
}

/// The URL by which the library knows a proxy.
fn tunnel(proxy: &Proxy) -> Result<Uri, http::Error> {
    let escaped = |text: &str| text.bytes().map(|byte| format!("%{byte:02X}")).collect::<String>();
    let login = proxy.login.as_ref().map(|(user, password)| format!("{}:{}@", escaped(user), escaped(password)));
    let scheme = if proxy.protocol == Protocol::Https { "https" } else { "http" };
    Ok(format!("{scheme}://{}{}", login.unwrap_or_default(), proxy.address).parse()?)
}

/// Runs the library's step that asks a plugin for credentials. It panics on a token that fits no
/// header, and nobody sees that token before it does.
fn authenticated<T>(step: impl FnOnce() -> kube::Result<T>) -> kube::Result<T> {
    thread_local!(static IS_CAUGHT: Cell<bool> = const { Cell::new(false) });
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let usual = panic::take_hook();
        panic::set_hook(Box::new(move |panic| {
            if !(IS_CAUGHT.get() && panic.payload_as_str().is_some_and(is_of_token)) {
                usual(panic);
            }
        }));
    });
    IS_CAUGHT.set(true);
    let result = panic::catch_unwind(AssertUnwindSafe(step));
    IS_CAUGHT.set(false);
    result.unwrap_or_else(|panic| match panic.downcast_ref::<String>() {
        Some(message) if is_of_token(message) => {
            let why = "the token contains a line break or another control character";
            Err(kube::Error::Auth(AuthError::AuthExec(why.to_owned())))
        }
        _ => panic::resume_unwind(panic),
    })
}

fn is_of_token(panic: &str) -> bool {
    panic.contains("InvalidHeaderValue")
}

async fn dial(proxy: Proxy, server: Uri) -> io::Result<Link> {
    let link = async {
        let stream = TokioIo::new(TcpStream::connect(&proxy.address).await?);
        if proxy.protocol != Protocol::Socks5 {
            return Ok(Link { stream, forwards: true });
        }
        // Dialled above, because the library would not tell why that failed.
        let mut stream = Some(stream);
        let dialled = service_fn(move |_: Uri| std::future::ready(stream.take().ok_or(io::ErrorKind::NotConnected)));
        let mut socks = SocksV5::new(Uri::default(), dialled);
        if let Some((user, password)) = proxy.login.clone() {
            socks = socks.with_auth(user, password);
        }
        let server = format!("{}:{}", server.host().unwrap_or_default(), proxy::port(&server));
        let stream = tower::ServiceExt::oneshot(socks, server.parse::<Uri>().map_err(io::Error::other)?).await;
        Ok(Link { stream: stream.map_err(|error| io::Error::other(error.to_string()))?, forwards: false })
    };
    tokio::time::timeout(CONNECT, link).await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
}

/// A connection to a proxy.
struct Link {
    stream: TokioIo<TcpStream>,
    /// The proxy reads the requests, which must then name their server.
    forwards: bool,
}

impl Connection for Link {
    fn connected(&self) -> Connected {
        Connected::new().proxy(self.forwards)
    }
}

impl Read for Link {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: ReadBufCursor<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl Write for Link {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
