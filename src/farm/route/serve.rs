//! The API on a listener, and an end that leaves no build behind.

use bko_runtime::http::{self, Bounds, Listen};
pub use bko_runtime::http::{Arrival, Timeouts};
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use super::Router;

/// Serves the routing API until `shutdown`, then lets open calls end, cuts what
/// is left, and waits until the builds of the cut calls are released. With `tls`
/// every connection begins with a handshake.
pub async fn run(
    listener: impl Listen,
    router: Router,
    bounds: Bounds,
    tls: Option<TlsAcceptor>,
    shutdown: CancellationToken,
) {
    let grace = bounds.timeouts().shutdown;
    http::run(listener, router.service(), bounds, tls, shutdown).await;
    router.releases.close();
    if timeout(grace, router.releases.wait()).await.is_err() {
        warn!(entries = router.releases.len(), "entries of interrupted routes stay until they expire");
    }
}
