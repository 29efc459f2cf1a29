//! Stands before an HTTP server, records the requests, and spoils those that a rule picks.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::bail;
use axum::body::{Body, Bytes};
use futures::{StreamExt as _, stream};
use http::{HeaderMap, Request, Response};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;
use tokio::sync::oneshot;

/// A request.
#[derive(Clone, Debug)]
pub struct Seen {
    pub method: String,
    /// With the query.
    pub path: String,
    pub headers: HeaderMap,
    /// The first 64 KiB.
    pub body: Vec<u8>,
}

/// What becomes of a request.
#[derive(Clone, Debug)]
pub enum Fault {
    None,
    /// Answers in the server's place.
    Status(u16),
    /// The same, with headers and a body.
    Answer(u16, Vec<(&'static str, String)>, String),
    /// Removes a header from request and answer.
    DropHeader(&'static str),
    /// Sets a header of the answer.
    SetHeader(&'static str, String),
    /// Ends the connection after so many bytes of the answer's body.
    CutAfter(usize),
    /// Changes one byte of the answer's body.
    Corrupt,
    /// Ends the connection without asking the server.
    Disconnect,
    Delay(Duration),
}

type Rule = Arc<dyn Fn(&Seen) -> Fault + Send + Sync>;

struct State {
    upstream: String,
    http: reqwest::Client,
    rule: Mutex<Rule>,
    seen: Mutex<Vec<Seen>>,
}

/// Plain HTTP on loopback, on a thread of its own.
pub struct HttpProxy {
    address: SocketAddr,
    state: Arc<State>,
    _alive: oneshot::Sender<()>,
}

impl HttpProxy {
    /// `upstream` is `http://HOST:PORT`. It gets the proxy's `Host` header.
    pub fn start(upstream: &str) -> Self {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let (rule, http) = (Mutex::<Rule>::new(Arc::new(|_| Fault::None)), crate::service::http());
        let state = Arc::new(State { upstream: upstream.to_owned(), http, rule, seen: Mutex::default() });
        let (alive, dropped) = oneshot::channel();
        let proxy = Self { address: listener.local_addr().unwrap(), state: state.clone(), _alive: alive };
        std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            runtime.spawn(serve(listener, state));
            let _ = runtime.block_on(dropped);
        });
        proxy
    }

    pub fn host(&self) -> String {
        self.address.to_string()
    }

    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    /// The rule is asked before each request is passed on. It may block.
    pub fn set(&self, rule: impl Fn(&Seen) -> Fault + Send + Sync + 'static) {
        *self.state.rule.lock().unwrap() = Arc::new(rule);
    }

    /// Removes the rule.
    pub fn clear(&self) {
        self.set(|_| Fault::None);
    }

    /// All requests so far.
    pub fn seen(&self) -> Vec<Seen> {
        self.state.seen.lock().unwrap().clone()
    }
}

async fn serve(listener: std::net::TcpListener, state: Arc<State>) {
    let listener = TcpListener::from_std(listener).unwrap();
    while let Ok((stream, _)) = listener.accept().await {
        let state = state.clone();
        let service = service_fn(move |request| answer(state.clone(), request));
        tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
    }
}

async fn answer(state: Arc<State>, request: Request<Incoming>) -> anyhow::Result<Response<Body>> {
    let (mut head, body) = request.into_parts();
    let path = head.uri.path_and_query().map(ToString::to_string).unwrap_or_default();
    let (url, body) = (format!("{}{path}", state.upstream), body.collect().await?.to_bytes());
    let first = body[..body.len().min(64 << 10)].to_vec();
    let seen = Seen { method: head.method.to_string(), path, headers: head.headers.clone(), body: first };
    state.seen.lock().unwrap().push(seen.clone());
    let rule = state.rule.lock().unwrap().clone();
    let fault = tokio::task::spawn_blocking(move || rule(&seen)).await?;
    match fault {
        Fault::Status(status) => return Ok(Response::builder().status(status).body(Body::empty())?),
        Fault::Answer(status, headers, body) => {
            let builder = headers.into_iter().fold(Response::builder(), |to, (name, value)| to.header(name, value));
            return Ok(builder.status(status).body(body.into())?);
        }
        Fault::Disconnect => bail!("disconnected"),
        Fault::Delay(delay) => tokio::time::sleep(delay).await,
        Fault::DropHeader(name) => drop(head.headers.remove(name)),
        _ => {}
    }
    head.headers.remove("transfer-encoding");
    let upstream = state.http.request(head.method, url).headers(head.headers).body(body).send().await?;
    let (status, mut headers) = (upstream.status(), upstream.headers().clone());
    headers.remove("transfer-encoding");
    match &fault {
        Fault::DropHeader(name) => drop(headers.remove(*name)),
        Fault::SetHeader(name, value) => drop(headers.insert(*name, value.parse()?)),
        _ => {}
    }
    let mut response = Response::new(spoil(upstream.bytes().await?, &fault));
    (*response.status_mut(), *response.headers_mut()) = (status, headers);
    Ok(response)
}

fn spoil(body: Bytes, fault: &Fault) -> Body {
    match *fault {
        Fault::Corrupt if !body.is_empty() => {
            let mut changed = body.to_vec();
            changed[body.len() / 2] ^= 1;
            changed.into()
        }
        Fault::CutAfter(length) if length < body.len() => {
            let cut = async {
                // What came before is flushed meanwhile.
                tokio::time::sleep(Duration::from_millis(10)).await;
                Err(std::io::Error::other("cut"))
            };
            Body::from_stream(stream::iter([Ok(body.slice(..length))]).chain(stream::once(cut)))
        }
        _ => body.into(),
    }
}
