//! The gateway: reads the server name of a TLS ClientHello, maps it to a daemon, and relays the
//! still-encrypted bytes. It terminates no TLS.
//!
//! In: client connections and the directory of daemons. Out: relayed streams, wake requests and
//! metrics. IO: TCP, and the file of rules.
//!
//! Event loops on threads of their own (`reactor`) carry each `connection` along the short way:
//! accept → `peek` → `tally` (limits) → dial → `relay` → end. What waits runs on tokio: `backend`
//! ([`wake`] and hold, further addresses), an `alert` that lingers, and log lines. Domains and limits
//! are [`rules`], which [`reload`] changes. A stream counts as use of its daemon once its TLS handshake
//! has ended. Parsing and the moving of bytes are decided in `bko_gateway_core`.

mod alert;
pub mod args;
mod backend;
mod client;
mod config;
mod connection;
mod context;
pub mod directory;
mod limits;
mod mailbox;
pub mod metrics;
mod outcome;
mod peek;
mod pipes;
mod reactor;
mod refusals;
mod relay;
pub mod reload;
mod routes;
pub mod rules;
mod shared;
mod socket;
pub mod source;
pub mod streams;
mod tally;
pub mod wake;

use std::io;
use std::sync::Arc;

use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

pub use config::{Config, Deps};
pub use limits::{Full, LimitArgs, Limits};
use mailbox::Message;
pub use outcome::{Close, RefusalReason};
use shared::Gateway;

/// Serves `listener` until `shutdown`, then lets streams finish for
/// [`Config::drain`] and cuts those that are left. When to stop accepting is the
/// caller's choice. Dropping the future cuts them at once.
///
/// The process exits if the system grants no threads or descriptors for the event loops.
pub async fn run(listener: TcpListener, config: Config, links: Deps, shutdown: CancellationToken) {
    let mut losses = links.directory.losses();
    let running = start(listener, config, links).unwrap_or_else(|error| {
        // Living on would show a ready gateway that serves nobody.
        tracing::error!(%error, "cannot start the event loops: lower --loops, or raise the limits of threads and open files");
        std::process::exit(1)
    });
    let gateway = &running.0;
    let tell_losses = async {
        while losses.changed().await.is_ok() {
            gateway.tell_all(|| Message::PodLost);
        }
        std::future::pending().await
    };
    tokio::select! {
        () = drain(gateway, &shutdown) => {}
        () = tell_losses => {}
    }
}

/// Event loops that end when this is dropped.
struct Running(Arc<Gateway>);

impl Drop for Running {
    fn drop(&mut self) {
        self.0.mailboxes[0].post(Message::Drain);
        self.0.tell_all(|| Message::Cut);
    }
}

fn start(listener: TcpListener, config: Config, links: Deps) -> io::Result<Running> {
    socket::tune(&listener);
    let mut listener = Some(listener.into_std()?.into());
    let running = Running(Arc::new(Gateway::new(config, links)?));
    for home in 0..running.0.mailboxes.len() {
        reactor::spawn(&running.0, home, listener.take())?;
    }
    Ok(running)
}

async fn drain(gateway: &Gateway, shutdown: &CancellationToken) {
    shutdown.cancelled().await;
    // The first loop tells the others, behind the last client that it hands over.
    gateway.mailboxes[0].post(Message::Drain);
    gateway.tasks.close();
    tracing::info!(connections = gateway.metrics.active.get(), "draining");
    if tokio::time::timeout(gateway.config.drain, gateway.tasks.wait()).await.is_err() {
        gateway.tell_all(|| Message::Cut);
        gateway.tasks.wait().await;
    }
    tracing::info!("drained");
}
