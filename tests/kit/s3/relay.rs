//! What becomes of one request. An error closes its connection without an answer.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Result, bail};
use http::request::Parts;
use http_body_util::{BodyExt as _, Full};
use hyper::body::{Bytes, Incoming};
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio::sync::oneshot;

use super::Mode;
use crate::tcp_proxy::{Held, Moment};

const NO_SPACE: &str = "<Error><Code>XMinioStorageFull</Code>\
    <Message>Storage backend has reached its minimum free drive threshold.</Message></Error>";

type Answer = Response<Full<Bytes>>;

#[derive(Default)]
pub(super) struct State {
    pub(super) mode: Mode,
    pub(super) rules: Vec<String>,
    pub(super) faults: usize,
    pub(super) traps: Vec<Trap>,
}

pub(super) struct Trap {
    pub(super) method: String,
    pub(super) text: String,
    pub(super) moment: Moment,
    pub(super) sprung: oneshot::Sender<Held>,
}

impl Trap {
    /// Succeeds when the test lets the request go on.
    async fn hold(self) -> Result<()> {
        let (resume, resumed) = oneshot::channel();
        drop(self.sprung.send(Held(resume)));
        Ok(resumed.await?)
    }
}

impl State {
    /// The mode, if it spoils this request.
    fn fault(&mut self, head: &Parts, has_body: bool) -> Option<Mode> {
        let is_put = head.method == Method::PUT;
        let is_spoiled = match self.mode {
            Mode::Down => true,
            Mode::Full => is_put || head.method == Method::POST && !asks_for(head, "delete"),
            Mode::Cut => is_put && has_body,
            _ => false,
        };
        self.faults += usize::from(is_spoiled);
        is_spoiled.then_some(self.mode)
    }

    fn spring(&mut self, head: &Parts) -> Option<Trap> {
        self.traps.retain(|trap| !trap.sprung.is_closed());
        let target = head.uri.to_string();
        let index =
            self.traps.iter().position(|trap| trap.method == head.method.as_str() && target.contains(&trap.text));
        Some(self.traps.remove(index?))
    }
}

fn asks_for(head: &Parts, what: &str) -> bool {
    head.uri.query().is_some_and(|query| query.split(['&', '=']).any(|word| word == what))
}

pub(super) async fn relay(request: Request<Incoming>, behind: SocketAddr, state: Arc<Mutex<State>>) -> Result<Answer> {
    let (head, body) = request.into_parts();
    let sent = body.collect().await?.to_bytes();
    let fault = state.lock().unwrap().fault(&head, !sent.is_empty());
    match fault {
        None => {}
        Some(Mode::Full) => return Ok(Response::builder().status(507).body(NO_SPACE.into())?),
        Some(Mode::Cut) => {
            send_half(&head, &sent, behind).await?;
            bail!("the upload is cut");
        }
        Some(_) => bail!("the server is down"),
    }
    let trap = state.lock().unwrap().spring(&head);
    let Some(trap) = trap else { return pass(head, sent, behind, &state).await };
    match trap.moment {
        Moment::BeforeSend => trap.hold().await?,
        Moment::Midway => {
            let _open = send_half(&head, &sent, behind).await?;
            trap.hold().await?;
        }
        Moment::AfterSend | Moment::BeforeReply => {
            let answer = pass(head, sent, behind, &state).await?;
            return trap.hold().await.map(|()| answer);
        }
    }
    pass(head, sent, behind, &state).await
}

/// The server waits for the rest until the connection is dropped.
async fn send_half(head: &Parts, body: &[u8], behind: SocketAddr) -> Result<TcpStream> {
    let mut bytes = format!("{} {} HTTP/1.1\r\n", head.method, head.uri).into_bytes();
    for (name, value) in &head.headers {
        bytes.extend([name.as_str().as_bytes(), b": ", value.as_bytes(), b"\r\n"].concat());
    }
    bytes.extend([b"\r\n", &body[..body.len() / 2]].concat());
    let mut server = TcpStream::connect(behind).await?;
    server.write_all(&bytes).await?;
    Ok(server)
}

async fn pass(mut head: Parts, sent: Bytes, behind: SocketAddr, state: &Mutex<State>) -> Result<Answer> {
    let mode = state.lock().unwrap().mode;
    let (is_lifecycle, method) = (asks_for(&head, "lifecycle"), head.method.clone());
    let is_cut = mode == Mode::Truncated && method == Method::GET && head.uri.path().ends_with(".age");
    let spoiled = if mode == Mode::Forbidden { "x" } else { "" };
    head.uri = format!("http://{behind}{}{spoiled}", head.uri).parse()?;
    if mode == Mode::Slow {
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    let client = Client::builder(TokioExecutor::new()).build_http();
    let (head, body) = client.request(Request::from_parts(head, Full::new(sent.clone()))).await?.into_parts();
    let body = body.collect().await?.to_bytes();
    if is_cut && head.status.is_success() {
        return Ok(Response::new(Full::new(body.slice(..body.len() / 2))));
    }
    let answer = Response::from_parts(head, Full::new(body));
    if !is_lifecycle || [StatusCode::FORBIDDEN, StatusCode::BAD_REQUEST].contains(&answer.status()) {
        return Ok(answer);
    }
    if mode != Mode::Lifecycle {
        return Ok(Response::builder().status(501).body("<Error><Code>NotImplemented</Code></Error>".into())?);
    }
    let mut state = state.lock().unwrap();
    if method == Method::PUT {
        state.rules.push(String::from_utf8(sent.to_vec())?);
    }
    Ok(match state.rules.last() {
        Some(rules) => Response::new(rules.clone().into()),
        None => {
            Response::builder().status(404).body("<Error><Code>NoSuchLifecycleConfiguration</Code></Error>".into())?
        }
    })
}
