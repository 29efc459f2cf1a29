//! The client's end of a socket, such as a shell. IO: a WebSocket, or what the handler does.

use std::marker::PhantomData;
use std::time::Duration;

use axum::body::Bytes;
use bko_api::socket::{self, Control, Conversation, Link, Message, WindowSize, wire};
use futures::{SinkExt as _, StreamExt as _};
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::protocol::Role;

use crate::Outcome;
use crate::error::{cut, failed, failure, unreadable};

/// The console pings several times in this.
const SILENCE: Duration = Duration::from_secs(90);

/// An operation that is under way, with the result `T`. Dropping it ends the operation.
pub struct Session<T> {
    link: Link,
    /// The handler, where it runs in this process.
    handler: Option<JoinHandle<()>>,
    /// Who answers, for errors.
    peer: String,
    result: PhantomData<T>,
}

/// What an operation has sent. `T` is its result.
pub enum Received<T> {
    /// Its output.
    Output(Bytes),
    /// Its error output.
    Errors(Bytes),
    /// It reads input from now on.
    Ready(Value),
    /// Its progress.
    Event(Value),
    /// It has succeeded.
    End(T),
}

/// The way to an operation. What is sent after it has ended is dropped.
#[derive(Clone)]
pub struct SessionInput(mpsc::Sender<Message>);

impl SessionInput {
    /// It waits while the operation does not read. Returns whether that is still there.
    pub async fn send(&self, bytes: impl Into<Bytes>) -> bool {
        socket::send(&self.0, Message::Input, bytes.into()).await
    }

    /// Says that the input is whole.
    pub async fn end(&self) {
        drop(self.0.send(Message::Control(Control::EndInput)).await);
    }

    /// Tells the size of the terminal.
    pub async fn resize(&self, size: WindowSize) {
        drop(self.0.send(Message::Control(Control::Resize(size))).await);
    }
}

impl<T> Session<T> {
    pub(crate) fn in_process(Conversation { link, work }: Conversation) -> Self {
        Self { link, handler: Some(tokio::spawn(work)), peer: "this process".into(), result: PhantomData }
    }

    pub(crate) fn over(connection: reqwest::Upgraded, peer: String) -> Self {
        let (link, own) = Link::pair();
        tokio::spawn(relay(connection, own));
        Self { link, handler: None, peer, result: PhantomData }
    }

    pub(crate) async fn started(self, start: Value) -> Outcome<Self> {
        let sent = self.link.to.send(Message::Control(Control::Start(start))).await;
        sent.map_err(|_| cut(&self.peer)).map(|()| self)
    }

    /// The way to the operation.
    pub fn input(&self) -> SessionInput {
        SessionInput(self.link.to.clone())
    }

    /// The next thing that it has sent.
    ///
    /// # Errors
    /// Its problem, or that the connection was cut.
    pub async fn next(&mut self) -> Outcome<Received<T>>
    where
        T: DeserializeOwned,
    {
        match self.link.from.recv().await {
            Some(Message::Output(bytes)) => Ok(Received::Output(bytes)),
            Some(Message::Errors(bytes)) => Ok(Received::Errors(bytes)),
            Some(Message::Control(Control::Ready(details))) => Ok(Received::Ready(details)),
            Some(Message::Control(Control::Event(event))) => Ok(Received::Event(event)),
            Some(Message::Control(Control::End(end))) => {
                bko_base::json::from_value(&end).map(Received::End).map_err(|error| unreadable(&self.peer, &error))
            }
            Some(Message::Control(Control::Problem(problem))) => Err(failure(problem)),
            _ => Err(failed(format!("the connection to {} was closed unexpectedly", self.peer))),
        }
    }

    /// Ends it. A handler in this process gets the time to tidy up.
    pub async fn close(self) {
        drop(self.link);
        if let Some(handler) = self.handler {
            drop(handler.await);
        }
    }
}

async fn relay(connection: reqwest::Upgraded, Link { to, mut from }: Link) {
    let (mut sink, mut frames) =
        WebSocketStream::from_raw_socket(connection, Role::Client, Some(wire::config())).await.split();
    let inward = async {
        while let Ok(Some(Ok(frame))) = tokio::time::timeout(SILENCE, frames.next()).await {
            if let Ok(Some(message)) = wire::decode(frame) {
                drop(to.send(message).await);
            }
        }
    };
    let outward = async {
        while let Some(message) = from.recv().await {
            if sink.send(wire::encode(message)).await.is_err() {
                break;
            }
        }
        // What has come before a failed write may say why.
        std::future::pending().await
    };
    tokio::select! {
        () = inward => {}
        () = outward => {}
        () = to.closed() => {}
    }
}
