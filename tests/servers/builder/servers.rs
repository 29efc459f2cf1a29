//! What a Job talks to, beside the daemon: the routing API, the source store and the registry's tokens over TLS; a
//! Git server and a gate before the real registry without.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard};

use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, Request, State};
use axum::response::{IntoResponse as _, Response};
use axum::routing::{any, get, post};
use axum::{Json, Router};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bko_testkit::git::upload_pack;
use bko_testkit::registries::{Kind, Registry};
use http::{HeaderMap, Method, StatusCode};
use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use serde_json::json;
use tokio::net::{TcpListener, TcpSocket, TcpStream};

use bko_testkit::daemon::daemon;

pub(crate) const IDENTITY: &str = "canary.identity.token";
pub(crate) const STORE_TOKEN: &str = "canary-store-token";
pub(crate) const GIT_TOKEN: &str = "canary-git-token";
pub(crate) const PASSWORD: &str = "canary-push-password";

#[derive(Default)]
pub(crate) struct Scene {
    /// So many calls of `/route` get a 429.
    pub(crate) busy: u32,
    /// So many routes lead to a port where nobody listens yet.
    pub(crate) starting: u32,
    /// The user that the Git server wants, if not the usual one.
    pub(crate) git_user: Option<&'static str>,
    /// The daemon for arm64, if that is another. Images are then published for both architectures.
    pub(crate) arm64: Option<SocketAddr>,
    pub(crate) routed: u32,
    pub(crate) completed: u32,
    /// Empty for none.
    pub(crate) archive: Vec<u8>,
    /// What the registry answers to writes during the next builds.
    pub(crate) outages: VecDeque<u16>,
    outage: Option<u16>,
}

pub(crate) struct Servers {
    pub(crate) tls: SocketAddr,
    pub(crate) plain: SocketAddr,
    /// Bound, and not listening.
    deaf: TcpSocket,
    repository: PathBuf,
    scene: Mutex<Scene>,
}

type Shared = State<Arc<Servers>>;

impl Servers {
    pub(crate) async fn start(repository: PathBuf) -> Arc<Self> {
        let bind = async || TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (secure, open) = (bind().await, bind().await);
        let (tls, plain) = (secure.local_addr().unwrap(), open.local_addr().unwrap());
        let deaf = TcpSocket::new_v4().unwrap();
        deaf.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let servers = Arc::new(Self { tls, plain, deaf, repository, scene: Mutex::default() });
        let router = Router::new()
            .route("/route", post(route))
            .route("/complete", post(async |State(servers): Shared| servers.state().completed += 1))
            .route("/sources/shop", get(source))
            .route("/token", any(token))
            .route("/shop.git/{*rest}", any(git))
            .route("/theme.git/{*rest}", any(submodule))
            .fallback(registry)
            .layer(DefaultBodyLimit::disable())
            .with_state(servers.clone());
        tokio::spawn(axum::serve(open, router.clone()).into_future());
        tokio::spawn(axum::serve(Tls::new(secure), router).into_future());
        servers
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, Scene> {
        self.scene.lock().unwrap()
    }
}

fn has(headers: &HeaderMap, name: &str, value: &str) -> bool {
    headers.get(name).is_some_and(|given| given == value)
}

async fn route(State(servers): Shared, headers: HeaderMap, request: String) -> Response {
    let mut scene = servers.state();
    if !headers.values().any(|value| value.as_bytes().ends_with(IDENTITY.as_bytes())) {
        return StatusCode::UNAUTHORIZED.into_response();
    }
    if scene.busy > 0 {
        scene.busy -= 1;
        return (StatusCode::TOO_MANY_REQUESTS, [("retry-after", "1")], "the farm is full").into_response();
    }
    scene.routed += 1;
    scene.outage = scene.outages.pop_front();
    let (cert, key) = daemon().authority.issue(&["client"], ClientAuth);
    let address = scene.arm64.filter(|_| request.contains("arm64")).unwrap_or(daemon().address);
    let address = if scene.starting > 0 { servers.deaf.local_addr().unwrap() } else { address };
    scene.starting = scene.starting.saturating_sub(1);
    let endpoint = format!("tcp://{address}");
    Json(json!({"key": "p1", "buildId": "b1", "endpoint": endpoint, "clientCert": cert, "clientKey": key}))
        .into_response()
}

async fn source(State(servers): Shared, headers: HeaderMap) -> Result<Vec<u8>, StatusCode> {
    has(&headers, "x-shpyrd-token", STORE_TOKEN).then_some(()).ok_or(StatusCode::UNAUTHORIZED)?;
    Some(servers.state().archive.clone()).filter(|archive| !archive.is_empty()).ok_or(StatusCode::NOT_FOUND)
}

async fn token(headers: HeaderMap, form: String) -> Result<Json<serde_json::Value>, StatusCode> {
    let basic = format!("Basic {}", BASE64_STANDARD.encode(format!("push-shop:{PASSWORD}")));
    (form.contains(PASSWORD) || has(&headers, "authorization", &basic))
        .then(|| Json(json!({"access_token": "granted"})))
        .ok_or(StatusCode::FORBIDDEN)
}

async fn git(State(servers): Shared, method: Method, headers: HeaderMap, body: Bytes) -> Response {
    let user = servers.state().git_user.unwrap_or("x-access-token");
    let login = BASE64_STANDARD.encode(format!("{user}:{GIT_TOKEN}"));
    if !has(&headers, "authorization", &format!("basic {login}")) {
        return (StatusCode::UNAUTHORIZED, [("www-authenticate", "Basic")]).into_response();
    }
    upload_pack(&servers.repository, &method, &body)
}

/// The folder `theme` of the repository is one of its own, and public.
async fn submodule(State(servers): Shared, method: Method, body: Bytes) -> Response {
    upload_pack(&servers.repository.join("theme"), &method, &body)
}

async fn registry(State(servers): Shared, request: Request) -> Response {
    let (request, body) = request.into_parts();
    let body = axum::body::to_bytes(body, usize::MAX).await.unwrap();
    let outage = servers.state().outage.filter(|_| request.method != Method::HEAD);
    if let Some(status) = outage.or((!has(&request.headers, "authorization", "Bearer granted")).then_some(401)) {
        let challenge = format!("Bearer realm=\"https://{}/token\",service=\"registry\"", servers.tls);
        return (StatusCode::from_u16(status).unwrap(), [("www-authenticate", challenge)]).into_response();
    }
    static CLIENT: std::sync::LazyLock<reqwest::Client> = std::sync::LazyLock::new(|| {
        let builder = reqwest::Client::builder().tls_backend_preconfigured(bko_registry::tls_config(b"").unwrap());
        builder.no_proxy().pool_max_idle_per_host(0).build().unwrap()
    });
    let url = format!("{}{}", Registry::shared(Kind::Distribution3).url(), request.uri);
    let answer = CLIENT.request(request.method, url).headers(request.headers).body(body).send().await.unwrap();
    (answer.status(), answer.headers().clone(), answer.bytes().await.unwrap()).into_response()
}

struct Tls(TcpListener, tokio_rustls::TlsAcceptor);

impl Tls {
    fn new(listener: TcpListener) -> Self {
        let (cert, key) = daemon().authority.issue(&["127.0.0.1"], ServerAuth);
        let chain = vec![CertificateDer::from_pem_slice(cert.as_bytes()).unwrap()];
        let config = rustls::ServerConfig::builder_with_provider(rustls::crypto::ring::default_provider().into());
        let config = config.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
        let config = config.with_single_cert(chain, PrivateKeyDer::from_pem_slice(key.as_bytes()).unwrap());
        Self(listener, Arc::new(config.unwrap()).into())
    }
}

impl axum::serve::Listener for Tls {
    type Io = tokio_rustls::server::TlsStream<TcpStream>;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Self::Io, SocketAddr) {
        loop {
            let (stream, peer) = self.0.accept().await.unwrap();
            if let Ok(stream) = self.1.accept(stream).await {
                return (stream, peer);
            }
        }
    }

    fn local_addr(&self) -> std::io::Result<SocketAddr> {
        self.0.local_addr()
    }
}
