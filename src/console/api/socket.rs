//! An operation in which bytes flow both ways, such as a shell. IO: channels.
//!
//! Its handler gets a [`Socket`], and its client has the other end of a [`Link`]. At a console a WebSocket lies between
//! the two ([`wire`]), and with a kubeconfig nothing does.

pub mod wire;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::body::Bytes;
use axum::response::Response;
use bko_runtime::lock;
use futures::future::{BoxFuture, pending};
use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

use crate::{Outcome, Problem, Reason};

/// The most bytes of input or output in one message.
pub const CHUNK: usize = 64 << 10;
/// Messages that may wait in each direction. Beyond that the sender waits, so memory does not grow with a transfer.
const QUEUE: usize = 4;
/// How long a handler may tidy up after its client has gone.
const GRACE: Duration = Duration::from_secs(40);

/// What goes over a link.
#[derive(Debug, PartialEq)]
pub enum Message {
    /// From the client.
    Input(Bytes),
    /// From the handler.
    Output(Bytes),
    /// From the handler, for the client's error output.
    Errors(Bytes),
    /// All else.
    Control(Control),
}

/// The client sends the first four, and the handler the others.
#[derive(Debug, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Control {
    /// The first message: what an ordinary request has in its body. An address would show it to every proxy.
    Start(Value),
    /// The terminal has a new size.
    Resize(WindowSize),
    /// The input is whole. A link that ends without this was cut.
    EndInput,
    /// The client wants no more.
    Cancel,
    /// Input is read from now on.
    Ready(Value),
    /// Progress.
    Event(Value),
    /// The last message of a success.
    End(Value),
    /// The last message of a failure.
    Problem(Problem),
}

/// Of a terminal, in characters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub struct WindowSize {
    /// Its width.
    pub columns: u16,
    /// Its height.
    pub rows: u16,
}

/// One end of a conversation.
pub struct Link {
    /// To the other end.
    pub to: mpsc::Sender<Message>,
    /// From it.
    pub from: mpsc::Receiver<Message>,
}

impl Link {
    /// Both ends.
    pub fn pair() -> (Self, Self) {
        let ((to_one, from_other), (to_other, from_one)) = (mpsc::channel(QUEUE), mpsc::channel(QUEUE));
        (Self { to: to_other, from: from_other }, Self { to: to_one, from: from_one })
    }
}

/// Sends bytes in messages of [`CHUNK`]. Returns whether the other end is still there.
pub async fn send(to: &mpsc::Sender<Message>, message: fn(Bytes) -> Message, mut bytes: Bytes) -> bool {
    while !bytes.is_empty() {
        if to.send(message(bytes.split_to(bytes.len().min(CHUNK)))).await.is_err() {
            return false;
        }
    }
    true
}

/// What a handler has of its client.
pub struct Socket {
    /// What the client sends.
    pub input: SocketInput,
    /// The newest size of its terminal.
    pub sizes: watch::Receiver<Option<WindowSize>>,
    /// What it is sent.
    pub output: SocketOutput,
    /// Says that it has gone, or has lost its right. The handler must then tidy up and end.
    pub closed: CancellationToken,
}

/// The bytes of a client.
pub struct SocketInput(mpsc::Receiver<Option<Bytes>>);

impl SocketInput {
    /// None at their end.
    ///
    /// # Errors
    /// When they are cut off, so that no part is taken for the whole.
    pub async fn next(&mut self) -> Outcome<Option<Bytes>> {
        self.0.recv().await.ok_or_else(|| Problem::new(Reason::Invalid, "the input was cut off"))
    }
}

/// The way to a client. What is sent after it has gone is dropped.
#[derive(Clone)]
pub struct SocketOutput {
    to: mpsc::Sender<Message>,
    events: mpsc::UnboundedSender<Value>,
}

impl SocketOutput {
    /// It waits while the client does not read.
    pub async fn print(&self, bytes: impl Into<Bytes>) {
        send(&self.to, Message::Output, bytes.into()).await;
    }

    /// The same for the error output.
    pub async fn complain(&self, bytes: impl Into<Bytes>) {
        send(&self.to, Message::Errors, bytes.into()).await;
    }

    /// Asks for the input.
    pub async fn ready(&self, details: Value) {
        drop(self.to.send(Message::Control(Control::Ready(details))).await);
    }

    /// Tells of progress, without waiting.
    pub fn report(&self, event: &impl Serialize) {
        drop(self.events.send(json!(event)));
    }
}

/// What the handler of such an operation answers with. Nothing happens until `work` runs and `link` brings the start.
pub struct Conversation {
    /// The client's end.
    pub link: Link,
    /// The handler.
    pub work: BoxFuture<'static, ()>,
}

/// An extension of a response must be `Clone`.
#[derive(Clone)]
struct Carried(Arc<Mutex<Option<Conversation>>>);

impl Conversation {
    pub(crate) fn answer<I, O, F>(handler: impl FnOnce(I, Socket) -> F + Send + 'static) -> Response
    where
        I: DeserializeOwned + Send + 'static,
        O: Serialize + 'static,
        F: Future<Output = Outcome<O>> + Send + 'static,
    {
        let (link, own) = Link::pair();
        let mut response = Response::default();
        let conversation = Self { link, work: Box::pin(serve(own, handler)) };
        response.extensions_mut().insert(Carried(Arc::new(Mutex::new(Some(conversation)))));
        response
    }

    /// Takes it out of a handler's answer.
    ///
    /// # Errors
    /// When the operation is of another kind.
    pub fn of(response: &Response) -> Outcome<Self> {
        let carried = response.extensions().get::<Carried>().and_then(|carried| lock(&carried.0).take());
        carried.ok_or_else(|| Problem::new(Reason::Failed, "this operation does not use a WebSocket"))
    }
}

async fn serve<I, O, F>(Link { to, mut from }: Link, handler: impl FnOnce(I, Socket) -> F)
where
    I: DeserializeOwned,
    O: Serialize,
    F: Future<Output = Outcome<O>>,
{
    let start = match from.recv().await {
        Some(Message::Control(Control::Start(start))) => crate::handler::typed(start),
        _ => Err(Problem::new(Reason::Invalid, "expected {\"start\": {…}} as the first message")),
    };
    let ((chunks, input), (events, mut reported)) = (mpsc::channel(1), mpsc::unbounded_channel());
    let ((resized, sizes), closed) = (watch::channel(None), CancellationToken::new());
    let output = SocketOutput { to: to.clone(), events };
    let socket = Socket { input: SocketInput(input), sizes, output, closed: closed.clone() };
    let (ended, gone) = (CancellationToken::new(), async {
        tokio::select! {
            () = listen(from, chunks, resized) => {}
            () = to.closed() => {}
        }
        closed.cancel();
        tokio::time::sleep(GRACE).await;
    });
    let work = async {
        let _ended = ended.drop_guard_ref();
        tokio::select! {
            outcome = async { handler(start?, socket).await.map(|end| json!(end)) } => outcome,
            () = gone => Err(Problem::new(Reason::Timeout, "the operation did not finish in time")),
        }
    };
    let report = async {
        loop {
            let event = tokio::select! {
                biased;
                Some(event) = reported.recv() => event,
                () = ended.cancelled() => return,
            };
            drop(to.send(Message::Control(Control::Event(event))).await);
        }
    };
    let (outcome, ()) = tokio::join!(work, report);
    drop(to.send(Message::Control(outcome.map_or_else(Control::Problem, Control::End))).await);
}

/// Returns when the client wants no more.
async fn listen(
    mut from: mpsc::Receiver<Message>,
    chunks: mpsc::Sender<Option<Bytes>>,
    resized: watch::Sender<Option<WindowSize>>,
) {
    while let Some(message) = from.recv().await {
        match message {
            Message::Input(bytes) => drop(chunks.send(Some(bytes)).await),
            Message::Control(Control::EndInput) => drop(chunks.send(None).await),
            Message::Control(Control::Resize(size)) => drop(resized.send_replace(Some(size))),
            _ => return,
        }
    }
}

impl Socket {
    /// The next size of a terminal.
    pub async fn resized(sizes: &mut watch::Receiver<Option<WindowSize>>) -> WindowSize {
        let newest = sizes.changed().await.ok().and_then(|()| *sizes.borrow_and_update());
        match newest {
            Some(size) => size,
            None => pending().await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sends these to a handler that counts its input, and returns all that comes back.
    async fn answers(sent: Vec<Message>) -> Vec<Message> {
        let count = |(): (), mut socket: Socket| async move {
            let mut count = 0;
            while let Some(bytes) = socket.input.next().await? {
                count += bytes.len();
            }
            socket.output.report(&"counted");
            Ok(count)
        };
        let Conversation { link: Link { to, mut from }, work } =
            Conversation::of(&Conversation::answer(count)).unwrap();
        tokio::spawn(work);
        for message in sent {
            to.send(message).await.unwrap();
        }
        let mut all = Vec::new();
        while let Some(message) = from.recv().await {
            all.push(message);
        }
        all
    }

    #[tokio::test]
    async fn only_input_that_was_ended_is_whole() {
        let sent = |last| vec![Message::Control(Control::Start(Value::Null)), Message::Input("abc".into()), last];
        let whole = answers(sent(Message::Control(Control::EndInput))).await;
        assert_eq!(whole, [Control::Event(json!("counted")), Control::End(json!(3))].map(Message::Control));
        let cut = answers(sent(Message::Control(Control::Cancel))).await;
        let problem = Problem::new(Reason::Invalid, "the input was cut off");
        assert_eq!(cut, [Message::Control(Control::Problem(problem))]);
    }
}
