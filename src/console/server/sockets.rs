//! The WebSocket between a client and the handler of its operation. IO: that connection.
#![expect(clippy::disallowed_methods, reason = "an idle socket is closed")]

use std::pin::pin;
use std::sync::Mutex;
use std::time::Duration;

use axum::body::Body;
use axum::http::request::Parts;
use axum::http::{HeaderName, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use bko_api::socket::{Control, Link, Message, wire};
use bko_api::{Outcome, Problem, Reason};
use bko_runtime::lock;
use futures::stream::{SplitSink, SplitStream};
use futures::{SinkExt as _, StreamExt as _, future};
use hyper::upgrade::{OnUpgrade, Upgraded};
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::time::{Instant, sleep_until, timeout};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;
use tokio_tungstenite::tungstenite::protocol::Role;
use tokio_tungstenite::tungstenite::{Error, Message as Frame};

const START_TIMEOUT: Duration = Duration::from_secs(10);
/// Proxies close a connection that is silent for a minute, and a client that has vanished shows only by a write.
const PING: Duration = Duration::from_secs(20);
/// A connection that is closed on a client who still sends is reset, and its last message is lost.
const LINGER: Duration = Duration::from_secs(30);
/// For the reason of a cut to reach the client.
const LAST_WORDS: Duration = Duration::from_secs(1);

type Wire = WebSocketStream<TokioIo<Upgraded>>;

/// A request that asks for a WebSocket.
pub(crate) struct Handshake {
    upgrade: OnUpgrade,
    accept: String,
}

impl Handshake {
    pub(crate) fn of(head: &mut Parts) -> Outcome<Self> {
        let is = |name: HeaderName, wanted: &str| {
            head.headers.get(name).is_some_and(|value| value.as_bytes().eq_ignore_ascii_case(wanted.as_bytes()))
        };
        let is_asked = is(header::UPGRADE, "websocket") && is(header::SEC_WEBSOCKET_VERSION, "13");
        match (head.headers.get(header::SEC_WEBSOCKET_KEY).filter(|_| is_asked), head.extensions.remove()) {
            (Some(key), Some(upgrade)) => Ok(Self { upgrade, accept: derive_accept_key(key.as_bytes()) }),
            _ => Err(Problem::new(
                Reason::Invalid,
                "this operation needs a WebSocket, but the request did not ask for one",
            )
            .hint("a proxy in front of the console must pass on the headers Upgrade and Connection")),
        }
    }

    /// The answer, and the client once that is sent.
    pub(crate) fn accept(self) -> (Response, impl Future<Output = Option<Client>>) {
        let headers = [
            (header::CONNECTION, "upgrade"),
            (header::UPGRADE, "websocket"),
            (header::SEC_WEBSOCKET_ACCEPT, &self.accept),
        ];
        let response = (StatusCode::SWITCHING_PROTOCOLS, headers, Body::empty()).into_response();
        (response, async move {
            let upgraded = TokioIo::new(timeout(START_TIMEOUT, self.upgrade).await.ok()?.ok()?);
            let (to, from) = Wire::from_raw_socket(upgraded, Role::Server, Some(wire::config())).await.split();
            Some(Client { to, from })
        })
    }
}

pub(crate) struct Client {
    to: SplitSink<Wire, Frame>,
    from: SplitStream<Wire>,
}

/// None once the client has gone.
async fn receive(from: &mut SplitStream<Wire>) -> Outcome<Option<Message>> {
    loop {
        let frame = match from.next().await {
            Some(Ok(frame)) if !frame.is_close() => frame,
            Some(Err(Error::Capacity(_))) => {
                let most = wire::LONGEST_MESSAGE;
                return Err(Problem::new(Reason::TooLarge, format!("a message is larger than {most} bytes")));
            }
            _ => return Ok(None),
        };
        if let Some(message) = wire::decode(frame)? {
            return Ok(Some(message));
        }
    }
}

impl Client {
    /// What it asks for.
    pub(crate) async fn start(&mut self) -> Outcome<Value> {
        match timeout(START_TIMEOUT, receive(&mut self.from)).await.unwrap_or(Ok(None))? {
            Some(Message::Control(Control::Start(start))) => Ok(start),
            _ => Err(Problem::new(Reason::Invalid, format!("expected {{\"start\": {{…}}}} within {START_TIMEOUT:?}"))),
        }
    }

    /// Passes messages both ways, until one side has ended or nothing has passed for `idle`.
    pub(crate) async fn relay(&mut self, Link { to, mut from }: Link, idle: Duration) -> Outcome<()> {
        let last = Mutex::new(Instant::now());
        let touch = || *lock(&last) = Instant::now();
        let mut inward = pin!(async {
            while let Some(message) = receive(&mut self.from).await? {
                touch();
                drop(to.send(message).await);
            }
            Ok(())
        });
        let outward = async {
            loop {
                let frame = match timeout(PING, from.recv()).await {
                    Ok(Some(message)) => wire::encode(message),
                    Ok(None) => return self.to.close().await,
                    Err(_) => Frame::Ping(Default::default()),
                };
                let is_use = !frame.is_ping();
                self.to.send(frame).await?;
                if is_use {
                    touch();
                }
            }
        };
        let unused = async {
            let end = || *lock(&last) + idle;
            while Instant::now() < end() {
                sleep_until(end()).await;
            }
        };
        tokio::select! {
            ended = &mut inward => return ended,
            sent = outward => if sent.is_err() {
                return Ok(());
            },
            () = unused => {
                let error = format!("the connection was closed because it was idle for {} seconds", idle.as_secs());
                return Err(Problem::new(Reason::Timeout, error).hint("connect again"));
            }
        }
        drop(timeout(LINGER, inward).await);
        Ok(())
    }

    /// Ends it, and says why.
    pub(crate) async fn refuse(mut self, problem: Problem) {
        let tell = async {
            self.to.send(wire::encode(Message::Control(Control::Problem(problem)))).await?;
            self.to.close().await
        };
        let discard = self.from.all(|frame| future::ready(frame.is_ok()));
        drop(timeout(LAST_WORDS, future::join(tell, discard)).await);
    }
}
