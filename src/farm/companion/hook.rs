//! The `preStop` hook of the daemon's container. The stock image has nothing
//! to make a request with, so the companion leaves its own executable in a
//! shared volume.

use std::path::{Path, PathBuf};
use std::time::Duration;

use bko_engine::image;
use bko_farm_core::names::EXECUTABLE;
use bko_runtime::http_client::exchange;
use clap::Args;
use http::{Request, header};
use tokio::net::UnixStream;
use tokio::time::timeout;

use super::daemon::{Daemon, SocketAddress};
use super::metrics::Counters;
use super::watch::{Drained, Watch};

/// Flags of `companion wait-idle`.
#[derive(Clone, Debug, Args)]
pub struct WaitIdleArgs {
    /// Control socket of the companion
    #[arg(long, value_name = "PATH", default_value = super::CONTROL_SOCKET, env = "BUILDKIT_OPERATOR_CONTROL_SOCKET")]
    pub control_socket: PathBuf,
    /// The daemon's socket, used when the companion is unreachable
    #[arg(long, value_name = "ADDRESS", default_value = super::BUILDKIT_ADDRESS, env = "BUILDKIT_OPERATOR_BUILDKIT_ADDR")]
    pub buildkit_addr: SocketAddress,
    /// Maximum number of seconds to wait
    #[arg(long, value_name = "SECONDS", default_value_t = super::DRAIN_SECONDS, env = "BUILDKIT_OPERATOR_DRAIN_SECONDS")]
    pub drain_seconds: u64,
}

/// The companion could not be asked.
#[derive(Debug, thiserror::Error)]
enum AskCompanion {
    #[error("cannot connect to \"{0}\"")]
    Connect(PathBuf, #[source] std::io::Error),
    #[error("no response from the companion")]
    Request(#[source] hyper::Error),
    #[error("the companion returned {0}")]
    Status(http::StatusCode),
}

/// Time that the companion gets beyond the budget to answer that it is over.
const MARGIN: Duration = Duration::from_secs(5);

/// Waits until no build runs. Asks the companion; asks the daemon itself when
/// the companion is not there, or goes away: its absence must not cut a build.
/// Returns whether builds may still be running.
pub async fn wait_idle(args: &WaitIdleArgs) -> bool {
    let budget = Duration::from_secs(args.drain_seconds);
    let (watch, observer) = Watch::new(Daemon::new(args.buildkit_addr.clone()), Counters::default(), None);
    match timeout(budget + MARGIN, ask(&args.control_socket, args.drain_seconds)).await {
        Ok(Ok(cut)) => return cut,
        Ok(Err(error)) => tracing::warn!(%error, "asking the daemon instead of the companion"),
        Err(_) => return true,
    }
    let left = budget.saturating_sub(watch.clock.now());
    tokio::select! {
        () = observer.run() => true,
        drained = watch.drain(false, left) => drained.outcome.cuts(),
    }
}

async fn ask(socket: &Path, seconds: u64) -> Result<bool, AskCompanion> {
    let stream = UnixStream::connect(socket).await.map_err(|e| AskCompanion::Connect(socket.to_owned(), e))?;
    let mut request = Request::new(());
    *request.method_mut() = http::Method::POST;
    *request.uri_mut() = http::Uri::try_from(format!("/drain?until=process&seconds={seconds}")).unwrap_or_default();
    request.headers_mut().insert(header::HOST, header::HeaderValue::from_static("companion"));
    let mut answer = exchange(stream, request).await.map_err(AskCompanion::Request)?;
    if !answer.response.status().is_success() {
        return Err(AskCompanion::Status(answer.response.status()));
    }
    let body = answer.body(4096).await.unwrap_or_default();
    let drained: Option<Drained> = bko_base::json::from_slice(&body).ok();
    Ok(drained.is_none_or(|drained| drained.outcome.cuts()))
}

/// Copies the running executable into a folder, in place of what was there. The copy runs in any image.
///
/// # Errors
/// When the folder is missing, read-only or full.
pub fn install(folder: &Path) -> std::io::Result<PathBuf> {
    let target = folder.join(EXECUTABLE);
    image::transplant(&image::running_executable()?, &target)?;
    Ok(target)
}
