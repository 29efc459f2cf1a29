//! The two steps of our agent that share a pod with the app's code in a rehearsal.
//!
//! An init container verifies that the pod is isolated before the app's code starts. In a pod that has started early,
//! it also waits for the scratch servers, which hold the copies of the databases. A sidecar notifies those servers when
//! the release command has exited.
//!
//! In: addresses. Out: one-byte signals to the servers, or an error that keeps the app's code from starting. IO: TCP.

use std::net::SocketAddr;
use std::pin::pin;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use bko_apps_data_core::job_failure::{Failure, Reason};
use bko_apps_data_core::rehearsal_agent::{Hold, NOT_ISOLATED, Prove, Stage};
use futures::future::{join_all, try_join_all};
use rustix::net::sockopt::{set_socket_keepalive, set_tcp_keepidle};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

/// The signal with which the sidecar identifies itself at a server's control port.
pub(super) const HOLD: u8 = b'h';
/// The same, for a sidecar that may have started before the end of the restore.
pub(super) const HOLD_EARLY: u8 = b'w';
/// The sidecar's signal that the release command has exited.
pub(super) const END: u8 = b'e';
/// The signal that asks a server to watch locks. The server echoes it once it is watching.
pub(super) const BEGIN: u8 = b'b';
/// The signal that waits for [`Stage::Surveyed`]. The server echoes it once it has reached that stage.
pub(super) const SURVEYED: u8 = b's';
/// The same for [`Stage::Compared`].
pub(super) const COMPARED: u8 = b'c';

/// The timeout for connecting to an address that should be open.
const OPEN_TIMEOUT: Duration = Duration::from_secs(1);
/// The shortest wait after which an address that does not answer counts as closed.
const MIN_CLOSED_TIMEOUT: Duration = Duration::from_millis(500);
const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// The longest wait at a gate after which the isolation is not verified again.
const PROOF_LIFETIME: Duration = Duration::from_secs(5);
/// A connection can be silent for hours during a restore, and a network plugin would forget it.
const KEEPALIVE_IDLE: Duration = Duration::from_secs(60);

/// The signal that waits for a stage.
pub(super) fn gate_signal(until: Stage) -> u8 {
    match until {
        Stage::Surveyed => SURVEYED,
        Stage::Compared => COMPARED,
    }
}

/// Runs the sidecar: keeps a connection to each server, and sends [`END`] once `stopped` completes.
pub(super) async fn hold(order: &Hold, stopped: impl Future<Output = ()>) {
    let mut stopped = pin!(stopped);
    let signal = if order.awaits_restore { HOLD_EARLY } else { HOLD };
    let streams = tokio::select! {
        streams = join_all(order.servers.iter().map(|server| send(*server, signal))) => streams,
        () = &mut stopped => return,
    };
    stopped.await;
    for mut stream in streams {
        let _ = stream.write_u8(END).await;
    }
}

/// Connects to a server and sends a signal. Only the Job's deadline limits the retries.
async fn send(server: SocketAddr, signal: u8) -> TcpStream {
    loop {
        if let Some(mut stream) = dial(server, OPEN_TIMEOUT).await
            && stream.write_u8(signal).await.is_ok()
        {
            let _ = set_tcp_keepidle(&stream, KEEPALIVE_IDLE).and_then(|()| set_socket_keepalive(&stream, true));
            return stream;
        }
        sleep(RETRY_INTERVAL).await;
    }
}

async fn dial(address: SocketAddr, limit: Duration) -> Option<TcpStream> {
    timeout(limit, TcpStream::connect(address)).await.ok()?.ok()
}

/// Verifies that the pod is isolated, waits at its gate if it has one, and then waits until the servers in
/// `order.begin` are watching locks.
pub(super) async fn verify_isolation(order: &Prove) -> anyhow::Result<()> {
    verify_and_wait(order, PROOF_LIFETIME).await
}

async fn verify_and_wait(order: &Prove, proof_lifetime: Duration) -> anyhow::Result<()> {
    ensure!(
        !order.open.is_empty() && !order.closed.is_empty(),
        "the isolation check needs an open address and a closed one"
    );
    check_patiently(order).await?;
    if let Some((server, names)) = &order.announce {
        super::names::announce(*server, names).await.context("cannot reach the temporary name server")?;
    }
    if let Some(gate) = &order.gate {
        let start = Instant::now();
        await_echoes(&gate.servers, gate_signal(gate.until)).await?;
        if start.elapsed() >= proof_lifetime {
            check_patiently(order).await?;
        }
    }
    // This comes after the whole gate, or the restore of one database would count as migration time of another.
    await_echoes(&order.begin, BEGIN).await
}

/// Sends a signal to each server, and waits for all replies. A connection that closes without one is an error.
async fn await_echoes(servers: &[SocketAddr], signal: u8) -> anyhow::Result<()> {
    let echoes = servers.iter().copied().map(|server| async move { send(server, signal).await.read_u8().await });
    try_join_all(echoes).await.context("the temporary server exited").map(drop)
}

/// Repeats the check until it succeeds or the order's patience ends.
async fn check_patiently(order: &Prove) -> anyhow::Result<()> {
    let start = Instant::now();
    while let Err(error) = check_once(order).await {
        if start.elapsed() >= Duration::from_secs(order.patience_seconds.into()) {
            return Err(error);
        }
        sleep(RETRY_INTERVAL).await;
    }
    Ok(())
}

/// Checks that no closed address answers. The open addresses must answer before and afterwards, and a slow network gets
/// a longer timeout, so that an outage does not pass for isolation.
async fn check_once(order: &Prove) -> anyhow::Result<()> {
    let start = Instant::now();
    ensure_reachable(&order.open).await?;
    let limit = MIN_CLOSED_TIMEOUT.max(start.elapsed() * 10);
    let answers = join_all(order.closed.iter().map(|(_, address)| dial(*address, limit))).await;
    let reached = order.closed.iter().zip(answers).filter(|(_, answer)| answer.is_some());
    let reached = Vec::from_iter(reached.map(|((what, _), _)| what.as_str()));
    if !reached.is_empty() {
        bail!(Failure::new(Reason::NotIsolated, format!("{NOT_ISOLATED}: it reaches {}", reached.join(", and "))));
    }
    ensure_reachable(&order.open).await
}

/// Fails unless every address accepts a connection.
async fn ensure_reachable(addresses: &[SocketAddr]) -> anyhow::Result<()> {
    let answers = join_all(addresses.iter().map(|address| dial(*address, OPEN_TIMEOUT))).await;
    match addresses.iter().zip(answers).find(|(_, answer)| answer.is_none()) {
        Some((address, _)) => bail!("the pod cannot reach the temporary server at {address}"),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use bko_apps_data_core::rehearsal_agent::Gate;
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
        Prove { open: vec![open], closed: vec![("the witness".into(), closed)], patience_seconds, ..Prove::default() }
    }

    fn gated(order: Prove, servers: &[SocketAddr]) -> Prove {
        Prove { gate: Some(Gate { servers: servers.to_vec(), until: Stage::Surveyed }), ..order }
    }

    /// The next connection, which must begin with this signal.
    async fn expect_signal(listener: &TcpListener, signal: u8) -> TcpStream {
        let (mut stream, _) = listener.accept().await.unwrap();
        assert_eq!(stream.read_u8().await.unwrap(), signal);
        stream
    }

    #[tokio::test]
    async fn no_server_is_asked_to_begin_before_all_have_opened_the_gate() {
        let ((open, _open), (closed, _closed)) = (listener().await, deaf());
        let ((quick, quick_server), (slow, slow_server)) = (listener().await, listener().await);
        let order = gated(Prove { begin: vec![quick], ..order(open, closed, 0) }, &[quick, slow]);
        let servers = async {
            expect_signal(&quick_server, SURVEYED).await.write_u8(SURVEYED).await.unwrap();
            let mut waiting = expect_signal(&slow_server, SURVEYED).await;
            assert!(timeout(Duration::from_millis(200), quick_server.accept()).await.is_err());
            waiting.write_u8(SURVEYED).await.unwrap();
            expect_signal(&quick_server, BEGIN).await.write_u8(BEGIN).await.unwrap();
        };
        tokio::join!(verify_isolation(&order), servers).0.unwrap();
    }

    #[tokio::test]
    async fn a_connection_that_closes_is_not_an_open_gate() {
        let ((open, _open), (closed, _closed), (gate, server)) = (listener().await, deaf(), listener().await);
        let order = gated(order(open, closed, 0), &[gate]);
        let close = async { drop(expect_signal(&server, SURVEYED).await) };
        let error = tokio::join!(verify_isolation(&order), close).0.unwrap_err();
        assert_eq!(error.to_string(), "the temporary server exited");
    }

    #[tokio::test]
    async fn the_isolation_is_verified_again_after_a_long_wait() {
        let ((open, _open), (closed, witness), (gate, server)) = (listener().await, deaf(), listener().await);
        let order = gated(order(open, closed, 0), &[gate]);
        let open_both = async {
            let mut waiting = expect_signal(&server, SURVEYED).await;
            let witness = witness.listen(1).unwrap();
            waiting.write_u8(SURVEYED).await.unwrap();
            witness
        };
        let (outcome, _witness) = tokio::join!(verify_and_wait(&order, Duration::ZERO), open_both);
        assert_eq!(outcome.unwrap_err().to_string(), format!("{NOT_ISOLATED}: it reaches the witness"));
    }

    #[tokio::test]
    async fn only_silence_beside_an_answer_is_a_proof() {
        let ((open, _open), (closed, _closed)) = (listener().await, deaf());
        verify_isolation(&order(open, closed, 0)).await.unwrap();
        let error_of = async |order: Prove| verify_isolation(&order).await.unwrap_err().to_string();
        assert_eq!(error_of(order(open, open, 0)).await, format!("{NOT_ISOLATED}: it reaches the witness"));
        assert_eq!(
            error_of(order(closed, closed, 0)).await,
            format!("the pod cannot reach the temporary server at {closed}")
        );
        assert!(error_of(Prove::default()).await.starts_with("the isolation check needs"));
    }

    #[tokio::test]
    async fn only_a_reachable_closed_address_is_reported_as_not_isolated() {
        let ((open, _open), (closed, _closed)) = (listener().await, deaf());
        for (address, reason) in [(open, Reason::NotIsolated), (closed, Reason::Other)] {
            let error = verify_isolation(&order(address, address, 0)).await.unwrap_err();
            assert_eq!(Failure::from_error(error.as_ref()).reason, reason);
        }
    }

    #[tokio::test]
    async fn a_policy_may_come_late() {
        let ((open, _open), (late, witness)) = (listener().await, listener().await);
        let close = async move { drop(witness.accept().await.unwrap()) };
        let order = order(open, late, 60);
        tokio::join!(verify_isolation(&order), close).0.unwrap();
    }
}
