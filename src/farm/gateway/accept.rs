//! The accept loop, which outlives every error that a socket can raise.

use std::sync::Arc;

use bko_engine::runtime::accept::Trouble;
use futures::FutureExt;
use tokio::net::{TcpListener, TcpStream};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::{Gateway, connection};

/// Accepts and serves until `shutdown`, then takes what the kernel has already
/// accepted: closing the listener would reset those.
pub(super) async fn accept(
    gateway: &Arc<Gateway>,
    listener: &TcpListener,
    tasks: &TaskTracker,
    shutdown: &CancellationToken,
) {
    let serve = |(client, peer): (TcpStream, _)| {
        gateway.metrics.accepted.inc();
        tasks.spawn(connection::serve(Arc::clone(gateway), client, peer));
    };
    let mut trouble = Trouble::of("gateway");
    loop {
        let accepted = tokio::select! {
            biased;
            () = shutdown.cancelled() => break,
            accepted = listener.accept() => accepted,
        };
        match accepted {
            Ok(accepted) => serve(accepted),
            Err(error) => tokio::select! {
                () = shutdown.cancelled() => break,
                // Evict unidentified clients to free file descriptors.
                exhausted = trouble.met(&error) => if exhausted { gateway.tally.make_room() },
            },
        }
    }
    while let Some(Ok(accepted)) = listener.accept().now_or_never() {
        serve(accepted);
    }
}
