//! What runs before and beside the app's code. IO: TCP.

use std::net::SocketAddr;
use std::pin::pin;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use bko_apps_addons_core::scratch::{Hold, NOT_ISOLATED, Prove};
use futures::future::{join_all, try_join_all};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

/// What the sidecar says first at a control port.
pub(super) const HOLD: u8 = b'h';
/// What it says when its pod ends.
pub(super) const END: u8 = b'e';
/// What the proof says there, and what the server answers once it watches.
pub(super) const BEGIN: u8 = b'b';

/// How long a connection may take that should open.
const CONNECT: Duration = Duration::from_secs(1);
/// How long a connection is given at least that should not.
const SILENCE: Duration = Duration::from_millis(500);
const PAUSE: Duration = Duration::from_millis(200);

/// Keeps a connection to each server until it is `stopped`.
pub(super) async fn hold(order: &Hold, stopped: impl Future<Output = ()>) {
    let mut stopped = pin!(stopped);
    let streams = tokio::select! {
        streams = join_all(order.servers.iter().map(|server| say(*server, HOLD))) => streams,
        () = &mut stopped => return,
    };
    stopped.await;
    for mut stream in streams {
        let _ = stream.write_u8(END).await;
    }
}

/// Tries until the server has the word. The Job has a deadline.
async fn say(server: SocketAddr, word: u8) -> TcpStream {
    loop {
        if let Some(mut stream) = dial(server, CONNECT).await
            && stream.write_u8(word).await.is_ok()
        {
            return stream;
        }
        sleep(PAUSE).await;
    }
}

async fn dial(address: SocketAddr, patience: Duration) -> Option<TcpStream> {
    timeout(patience, TcpStream::connect(address)).await.ok()?.ok()
}

/// Proves the pod's isolation, and then waits until the servers watch.
pub(super) async fn prove(order: &Prove) -> anyhow::Result<()> {
    ensure!(!order.open.is_empty() && !order.closed.is_empty(), "a proof needs an open address and a closed one");
    let start = Instant::now();
    while let Err(error) = attempt(order).await {
        if start.elapsed() >= Duration::from_secs(order.patience_seconds.into()) {
            return Err(error);
        }
        sleep(PAUSE).await;
    }
    let begin = async |server: SocketAddr| say(server, BEGIN).await.read_u8().await;
    try_join_all(order.begin.iter().copied().map(begin)).await.context("the scratch server has ended").map(drop)
}

/// The network must work before and after the silence. Where it is slow, the silence must be long.
async fn attempt(order: &Prove) -> anyhow::Result<()> {
    let start = Instant::now();
    reaches(&order.open).await?;
    let patience = SILENCE.max(start.elapsed() * 10);
    let answers = join_all(order.closed.iter().map(|(_, address)| dial(*address, patience))).await;
    let reached = order.closed.iter().zip(answers).filter(|(_, answer)| answer.is_some());
    let reached = Vec::from_iter(reached.map(|((what, _), _)| what.as_str()));
    ensure!(reached.is_empty(), "{NOT_ISOLATED}: it reaches {}", reached.join(", and "));
    reaches(&order.open).await
}

async fn reaches(addresses: &[SocketAddr]) -> anyhow::Result<()> {
    let answers = join_all(addresses.iter().map(|address| dial(*address, CONNECT))).await;
    match addresses.iter().zip(answers).find(|(_, answer)| answer.is_none()) {
        Some((address, _)) => bail!("its pod does not reach the scratch server at {address}"),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::{TcpListener, TcpSocket};

    use super::*;

    async fn listener() -> (SocketAddr, TcpListener) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        (listener.local_addr().unwrap(), listener)
    }

    /// A port that nobody else gets, and that takes no connection.
    fn deaf() -> (SocketAddr, TcpSocket) {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        (socket.local_addr().unwrap(), socket)
    }

    fn order(open: SocketAddr, closed: SocketAddr, patience_seconds: u32) -> Prove {
        Prove { open: vec![open], closed: vec![("the witness".into(), closed)], begin: Vec::new(), patience_seconds }
    }

    #[tokio::test]
    async fn only_silence_beside_an_answer_is_a_proof() {
        let ((open, _open), (closed, _closed)) = (listener().await, deaf());
        prove(&order(open, closed, 0)).await.unwrap();
        let said = async |order: Prove| prove(&order).await.unwrap_err().to_string();
        assert_eq!(said(order(open, open, 0)).await, format!("{NOT_ISOLATED}: it reaches the witness"));
        assert_eq!(
            said(order(closed, closed, 0)).await,
            format!("its pod does not reach the scratch server at {closed}")
        );
        assert!(said(Prove::default()).await.starts_with("a proof needs"));
    }

    #[tokio::test]
    async fn a_policy_may_come_late() {
        let ((open, _open), (late, witness)) = (listener().await, listener().await);
        let close = async move { drop(witness.accept().await.unwrap()) };
        let order = order(open, late, 60);
        tokio::join!(prove(&order), close).0.unwrap();
    }
}
