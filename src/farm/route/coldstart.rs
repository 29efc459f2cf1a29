//! Waits for a cold daemon, and says where it stands in the queue when the time runs out.
//! The queue itself belongs to whoever starts daemons; see [`bko_farm_core::queue`].

use std::pin::pin;
use std::time::Duration;

use bko_farm_core::key::ProjectKey;
use bko_farm_core::provisioner::{ProvisionError, Provisioner};
use bko_farm_core::queue::Position;
use tokio::time::timeout;

/// How long the answer waits for its place to be held. The write goes on after that.
const HOLD_BUDGET: Duration = Duration::from_secs(1);

/// Why a cold start did not end in a ready daemon.
#[derive(Debug)]
pub(super) enum ColdStartError {
    /// The budget ended in the queue. The daemon's turn is expected after this time.
    Queued(Position, Duration),
    /// The budget ended, or the start failed, beyond the queue.
    Provision(ProvisionError),
}

/// Waits until the daemon is ready. The second half of the budget shows how fast the queue moves.
pub(super) async fn wait(farm: &dyn Provisioner, key: &ProjectKey, budget: Duration) -> Result<(), ColdStartError> {
    let (mut ready, half) = (pin!(farm.wait_ready(key, budget)), budget / 2);
    let (earlier, result) = match timeout(half, &mut ready).await {
        Ok(result) => (None, result),
        Err(_) => (farm.position(key), ready.await),
    };
    let Err(error) = result else { return Ok(()) };
    let (ProvisionError::NotReady { .. }, Some(now)) = (&error, farm.position(key)) else {
        return Err(ColdStartError::Provision(error));
    };
    // The route's entry is about to be released, and the idle time may end before the retry comes.
    if let Ok(Err(error)) = timeout(HOLD_BUDGET, farm.hold(key)).await {
        tracing::warn!(project.key = %key, %error, "a project may lose its position in the queue");
    }
    Err(ColdStartError::Queued(now, now.retry_after(earlier, half)))
}
