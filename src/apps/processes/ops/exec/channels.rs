//! The channels of `exec` and `attach` on one WebSocket to the API server. IO.
//!
//! kube's own loop reads nothing while it sends, so it hangs on a command that prints much before it reads its input.
//! It also sends 4 KiB at a time, which halves the rate.

use std::future::pending;
use std::time::Duration;

use bko_api::socket::{CHUNK, WindowSize};
use bytes::{BufMut as _, BytesMut};
use futures::{Sink, SinkExt as _, Stream, StreamExt as _};
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Status;
use kube::Resource as _;
use kube::api::AttachParams;
use kube::core::Request;
use serde_json::json;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, SimplexStream, WriteHalf};
use tokio::sync::{mpsc, oneshot};
use tokio_tungstenite::tungstenite::{Error, Message};
use tokio_util::task::AbortOnDropHandle;

use crate::ops::context::{Context, Outcome, ask};

// The first byte of a message, as in `v5.channel.k8s.io`.
const STDIN: u8 = 0;
const STDOUT: u8 = 1;
const STDERR: u8 = 2;
const STATUS: u8 = 3;
const RESIZE: u8 = 4;
const CLOSE: u8 = 255;
/// A load balancer ends a connection that is silent for long.
const PING: Duration = Duration::from_secs(30);

/// A command in a container. Dropping `connection` cuts it off.
pub(crate) struct Channels {
    /// Only `shutdown` ends it, so that a part which is dropped is not taken for the whole.
    pub(crate) stdin: WriteHalf<SimplexStream>,
    pub(crate) stdout: DuplexStream,
    pub(crate) stderr: DuplexStream,
    /// It fails when the connection has broken off.
    pub(crate) status: oneshot::Receiver<Status>,
    pub(crate) sizes: mpsc::Sender<WindowSize>,
    pub(crate) connection: AbortOnDropHandle<()>,
}

impl Channels {
    /// Starts a command in a pod, or without one attaches to its container.
    pub(crate) async fn open(
        ctx: &Context,
        pod: &str,
        command: Option<Vec<String>>,
        params: &AttachParams,
    ) -> Outcome<Self> {
        let pods = Request::new(Pod::url_path(&(), Some(&ctx.namespace)));
        let (what, request) = match command {
            Some(command) => (format!("run a command in pod {pod}"), pods.exec(pod, command, params)),
            None => (format!("attach to pod {pod}"), pods.attach(pod, params)),
        };
        let connect = async { ctx.client.connect(request.map_err(kube::Error::BuildRequest)?).await };
        let connection = ask(what, connect).await?;
        Ok(Self::on(connection.supports_stream_close(), connection.into_stream()))
    }

    fn on<S>(can_close: bool, socket: S) -> Self
    where
        S: Sink<Message, Error = Error> + Stream<Item = Result<Message, Error>> + Send + 'static,
    {
        let ((typed, stdin), (sizes, resized)) = (tokio::io::simplex(CHUNK), mpsc::channel(1));
        let ((out, stdout), (err, stderr)) = (tokio::io::duplex(CHUNK), tokio::io::duplex(CHUNK));
        let ((ended, status), (to, from)) = (oneshot::channel(), socket.split());
        let connection = AbortOnDropHandle::new(tokio::spawn(async move {
            let outward = async {
                drop(send(to, typed, resized, can_close).await);
                // What has come before a failed write may have the exit code.
                pending().await
            };
            let end = tokio::select! {
                end = receive(from, out, err) => end,
                never = outward => never,
            };
            if let Some(end) = end {
                drop(ended.send(end));
            }
        }));
        Self { stdin, stdout, stderr, status, sizes, connection }
    }
}

/// Returns only when the connection fails. Before Kubernetes 1.30, the input can end only with the connection.
async fn send(
    mut to: impl Sink<Message, Error = Error> + Unpin,
    mut input: impl AsyncRead + Unpin,
    mut sizes: mpsc::Receiver<WindowSize>,
    can_close: bool,
) -> Result<(), Error> {
    let (mut bytes, mut is_open) = (BytesMut::new(), true);
    loop {
        bytes.clear();
        bytes.reserve(1 + CHUNK);
        bytes.put_u8(STDIN);
        let message = tokio::select! {
            count = input.read_buf(&mut bytes), if is_open => {
                is_open = count? > 0;
                match (is_open, can_close) {
                    (true, _) => Message::binary(bytes.split()),
                    (false, true) => Message::binary(vec![CLOSE, STDIN]),
                    (false, false) => Message::Close(None),
                }
            }
            Some(WindowSize { columns, rows }) = sizes.recv() => {
                let size = json!({"Width": columns, "Height": rows}).to_string();
                Message::binary([&[RESIZE], size.as_bytes()].concat())
            }
            () = tokio::time::sleep(PING) => Message::Ping(Vec::new().into()),
        };
        to.send(message).await?;
    }
}

/// Passes the output on, until the status comes.
async fn receive(
    mut from: impl Stream<Item = Result<Message, Error>> + Unpin,
    mut stdout: DuplexStream,
    mut stderr: DuplexStream,
) -> Option<Status> {
    loop {
        let Message::Binary(message) = from.next().await?.ok()? else { continue };
        match &*message {
            [STDOUT, bytes @ ..] => drop(stdout.write_all(bytes).await),
            [STDERR, bytes @ ..] => drop(stderr.write_all(bytes).await),
            [STATUS, status @ ..] if !status.is_empty() => return bko_base::json::from_slice(status).ok(),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio_tungstenite::WebSocketStream;
    use tokio_tungstenite::tungstenite::protocol::Role;

    use super::*;

    async fn pair() -> (Channels, WebSocketStream<DuplexStream>) {
        let (ours, theirs) = tokio::io::duplex(CHUNK);
        let ours = WebSocketStream::from_raw_socket(ours, Role::Client, None).await;
        (Channels::on(true, ours), WebSocketStream::from_raw_socket(theirs, Role::Server, None).await)
    }

    #[tokio::test(start_paused = true)]
    async fn output_is_read_while_nobody_takes_the_input() {
        let (mut ours, mut theirs) = pair().await;
        let (input, mut output) = (vec![1; 20 * CHUNK], Vec::new());
        let command = async {
            tokio::time::sleep(Duration::from_secs(1)).await;
            for _ in 0..20 {
                theirs.send(Message::binary(vec![STDOUT; 1 + CHUNK])).await.unwrap();
            }
            theirs.send(Message::binary([&[STATUS], &br#"{"status": "Success"}"#[..]].concat())).await.unwrap();
            pending::<()>().await;
        };
        tokio::select! {
            _ = ours.stdout.read_to_end(&mut output) => {}
            _ = async { tokio::join!(ours.stdin.write_all(&input), command) } => {}
            () = tokio::time::sleep(Duration::from_secs(10)) => {}
        }
        assert_eq!(output.len(), 20 * CHUNK);
        assert_eq!(ours.status.await.unwrap().status.as_deref(), Some("Success"));
    }

    #[tokio::test(start_paused = true)]
    async fn input_ends_when_it_is_shut_down_and_not_when_it_is_dropped() {
        let (mut ours, mut theirs) = pair().await;
        ours.stdin.shutdown().await.unwrap();
        assert_eq!(theirs.next().await.unwrap().unwrap(), Message::binary(vec![CLOSE, STDIN]));

        let (ours, mut theirs) = pair().await;
        drop(ours.stdin);
        assert!(theirs.next().await.unwrap().unwrap().is_ping());
    }
}
