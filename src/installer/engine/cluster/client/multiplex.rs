//! Lets the watches of many namespaces' Secrets share HTTP/2 connections. IO: those connections.
//!
//! Who may not read all Secrets needs a watch for each namespace, and the library gives each watch a TLS connection.
//! All other requests keep HTTP/1.1: WebSockets need it, and one stalled connection must not hold up a Lease.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use http::{Request, Response, Uri};
use hyper_rustls::HttpsConnector;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use kube::client::{Body, ConfigExt as _, DynBody};
use kube::{Client, Config};
use tokio::time::timeout;
use tower::util::BoxService;
use tower::{BoxError, Service, ServiceBuilder, service_fn};

use super::CONNECT;

/// Watches on one connection: half of what an API server allows by default. Beyond the server's limit, hyper would let
/// a watch wait without an error.
const STREAMS: usize = 50;
/// The silence after which a connection gets a ping, and the time for its answer.
const PING: Duration = Duration::from_secs(15);
/// The time for a watch to begin. It is more than twice [`PING`], so a dead connection fails by itself before that.
const ANSWER: Duration = Duration::from_secs(35);

type Answer = Response<Box<DynBody>>;
type Usual = BoxService<Request<Body>, Answer, BoxError>;

/// Sends the watches of a namespace's Secrets over shared connections, and all else to `usual`.
pub(super) struct Multiplex {
    usual: Usual,
    /// `None` if the configuration cannot share connections.
    config: Option<Config>,
    open: fn(&Config) -> kube::Result<Client>,
    lanes: Vec<Lane>,
    /// Set when a watch has waited in vain, as behind a proxy that allows fewer than [`STREAMS`].
    is_off: Arc<AtomicBool>,
}

/// One connection. Each watch on it holds a clone of `users`.
#[derive(Clone)]
struct Lane {
    client: Client,
    users: Arc<()>,
}

/// Whether [`open`] reaches the server as the library does. A credential plugin must not run once for each connection.
pub(super) fn can_share(config: &Config) -> bool {
    config.cluster_url.scheme_str() == Some("https")
        && config.proxy_url.is_none()
        && config.tls_server_name.is_none()
        && config.auth_info.exec.is_none()
        && config.auth_info.auth_provider.is_none()
}

/// A process has only a few watches of a Secret by its name, so these gain nothing.
fn is_shared(uri: &Uri) -> bool {
    let segments = Vec::from_iter(uri.path().split('/'));
    let has = |start: &str| uri.query().unwrap_or_default().split('&').any(|pair| pair.starts_with(start));
    matches!(segments[..], ["", "api", "v1", "namespaces", _, "secrets"]) && has("watch=true") && !has("fieldSelector=")
}

impl Multiplex {
    pub(super) fn new(usual: Usual, config: Option<Config>) -> Self {
        Self { usual, config, open, lanes: Vec::new(), is_off: Arc::default() }
    }

    /// Takes a place on the first lane that has one, or on a new lane.
    fn take_place(&mut self) -> Option<Lane> {
        let config = self.config.as_ref().filter(|_| !self.is_off.load(Ordering::Relaxed))?;
        if let Some(lane) = self.lanes.iter().find(|lane| Arc::strong_count(&lane.users) <= STREAMS) {
            return Some(lane.clone());
        }
        let lane = Lane { client: (self.open)(config).ok()?, users: Arc::default() };
        self.lanes.push(lane.clone());
        Some(lane)
    }
}

impl Service<Request<Body>> for Multiplex {
    type Response = Answer;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<Answer, BoxError>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        self.usual.poll_ready(cx)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        if is_shared(request.uri())
            && let Some(lane) = self.take_place()
        {
            return send(lane, request, Arc::clone(&self.is_off)).boxed();
        }
        self.usual.call(request)
    }
}

async fn send(
    Lane { client, users }: Lane,
    request: Request<Body>,
    is_off: Arc<AtomicBool>,
) -> Result<Answer, BoxError> {
    let Ok(answer) = timeout(ANSWER, client.send(request)).await else {
        if !is_off.swap(true, Ordering::Relaxed) {
            tracing::warn!("a watch got no answer on a shared connection, so each new watch gets its own");
        }
        return Err(io::Error::new(io::ErrorKind::TimedOut, "no answer on a shared connection").into());
    };
    Ok(holding(answer?, users))
}

/// The same answer, which keeps its place until its body is dropped.
fn holding(answer: Response<Body>, users: Arc<()>) -> Answer {
    let (head, body) = answer.into_parts();
    let body: Box<DynBody> = Box::new(http_body_util::BodyExt::map_err(body, move |error: kube::Error| {
        let _held = &users;
        BoxError::from(error)
    }));
    Response::from_parts(head, body)
}

/// A client that keeps one connection, and opens another when that ends. A server without HTTP/2 gets HTTP/1.1.
fn open(config: &Config) -> kube::Result<Client> {
    let mut tls = config.rustls_client_config()?;
    tls.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    let mut tcp = HttpConnector::new();
    tcp.enforce_http(false);
    tcp.set_nodelay(true);
    let https: HttpsConnector<HttpConnector> = HttpsConnector::from((tcp, tls));
    let connector = service_fn(move |server: Uri| {
        let connecting = timeout(CONNECT, tower::ServiceExt::oneshot(https.clone(), server));
        connecting.map(|outcome| outcome.unwrap_or_else(|late| Err(BoxError::from(late)))).boxed()
    });
    let http = hyper_util::client::legacy::Builder::new(TokioExecutor::new())
        .timer(TokioTimer::new())
        // The pool would take a connection for idle that has only old watches.
        .pool_idle_timeout(None::<Duration>)
        .http2_keep_alive_interval(PING)
        .http2_keep_alive_timeout(PING)
        .http2_keep_alive_while_idle(true)
        .build::<_, Body>(connector);
    let service = ServiceBuilder::new()
        .layer(config.base_uri_layer())
        .option_layer(config.auth_layer()?)
        .layer(config.extra_headers_layer()?)
        .map_err(BoxError::from)
        .service(http);
    Ok(Client::new(service, config.default_namespace.as_str()))
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use serde_json::json;

    use super::*;

    const WATCH: &str = "/api/v1/namespaces/n/secrets?&watch=true&timeoutSeconds=290";
    /// The statuses by which the two ways are known.
    const USUAL: u16 = 200;
    const SHARED: u16 = 202;

    fn direct() -> Config {
        Config::new(Uri::from_static("https://cluster.example"))
    }

    fn answering(_: &Config) -> kube::Result<Client> {
        let server = service_fn(|_: Request<Body>| ready(Response::builder().status(SHARED).body(Body::empty())));
        Ok(Client::new(server, "n"))
    }

    fn silent(_: &Config) -> kube::Result<Client> {
        Ok(Client::new(service_fn(|_: Request<Body>| pending::<io::Result<Response<Body>>>()), "n"))
    }

    fn multiplex(config: Option<Config>, open: fn(&Config) -> kube::Result<Client>) -> Multiplex {
        let answer = || holding(Response::new(Body::empty()), Arc::default());
        let usual = service_fn(move |_: Request<Body>| ready(Ok::<Answer, BoxError>(answer())));
        Multiplex { open, ..Multiplex::new(BoxService::new(usual), config) }
    }

    async fn get(multiplex: &mut Multiplex, path: &str) -> Result<Answer, BoxError> {
        multiplex.call(Request::get(path).body(Body::empty()).unwrap()).await
    }

    #[tokio::test]
    async fn only_watches_of_the_secrets_of_a_namespace_share_connections() {
        let mut multiplex = multiplex(Some(direct()), answering);
        for (path, way) in [
            (WATCH, SHARED),
            ("/api/v1/namespaces/n/secrets?&watch=true&labelSelector=a%3Db", SHARED),
            ("/api/v1/namespaces/n/secrets?&watch=true&fieldSelector=metadata.name%3Da", USUAL),
            ("/api/v1/namespaces/n/secrets?&labelSelector=watch%3Dtrue", USUAL),
            ("/api/v1/namespaces/n/secrets", USUAL),
            ("/api/v1/namespaces/n/secrets/a?watch=true", USUAL),
            ("/api/v1/namespaces/n/pods?&watch=true", USUAL),
            ("/api/v1/secrets?&watch=true", USUAL),
        ] {
            assert_eq!(get(&mut multiplex, path).await.unwrap().status(), way, "{path}");
        }
    }

    #[test]
    fn only_a_direct_way_over_tls_without_a_plugin_is_shared() {
        let with = |change: fn(&mut Config)| {
            let mut config = direct();
            change(&mut config);
            can_share(&config)
        };
        assert!(with(|config| config.auth_info.token_file = Some("token".into())));
        assert!(!with(|config| config.cluster_url = Uri::from_static("http://cluster.example")));
        assert!(!with(|config| config.proxy_url = Some(Uri::from_static("http://proxy.example"))));
        assert!(!with(|config| config.tls_server_name = Some("other.example".into())));
        for user in [json!({"exec": {"command": "login"}}), json!({"auth-provider": {"name": "oidc", "config": {}}})] {
            let mut config = direct();
            config.auth_info = bko_base::json::from_value(&user).unwrap();
            assert!(!can_share(&config), "{user}");
        }
    }

    #[tokio::test]
    async fn a_full_connection_gets_a_neighbour_and_an_ended_watch_frees_its_place() {
        let (mut multiplex, mut watches) = (multiplex(Some(direct()), answering), Vec::new());
        let loads = |multiplex: &Multiplex| {
            Vec::from_iter(multiplex.lanes.iter().map(|lane| Arc::strong_count(&lane.users) - 1))
        };
        for _ in 0..=STREAMS {
            watches.push(get(&mut multiplex, WATCH).await.unwrap().into_body());
        }
        assert_eq!(loads(&multiplex), [STREAMS, 1]);
        drop(watches.remove(0));
        assert_eq!(loads(&multiplex), [STREAMS - 1, 1]);
        let _next = get(&mut multiplex, WATCH).await.unwrap();
        assert_eq!(loads(&multiplex), [STREAMS, 1]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_watch_without_an_answer_fails_and_the_next_gets_its_own_connection() {
        let mut multiplex = multiplex(Some(direct()), silent);
        assert!(get(&mut multiplex, WATCH).await.is_err());
        assert_eq!(get(&mut multiplex, WATCH).await.unwrap().status(), USUAL);
    }

    #[tokio::test]
    async fn a_watch_goes_the_usual_way_if_no_connection_can_be_shared() {
        let broken = multiplex(Some(direct()), |_| Err(kube::Error::TlsRequired));
        for mut multiplex in [broken, multiplex(None, answering)] {
            assert_eq!(get(&mut multiplex, WATCH).await.unwrap().status(), USUAL);
        }
    }
}
