//! Whether this process still gets its work done, which `/healthz` reports. IO: the monotonic clock.
//!
//! A pass that hangs blocks its object for good, while the process keeps its Lease. Only a restart ends it. The record
//! belongs to the whole process, as the restart does.
#![expect(clippy::disallowed_methods, reason = "shell: passes are timed by the monotonic clock")]

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::time::Instant;

use crate::lock;

/// Far longer than the timeouts of a pass's requests, so that an outage of another server restarts nothing.
pub(crate) const PASS_TIMEOUT: Duration = Duration::from_secs(30 * 60);

static NEXT_ID: AtomicU64 = AtomicU64::new(0);
/// The start and the object of each running pass, oldest first.
static RUNNING: Mutex<BTreeMap<u64, (Instant, String)>> = Mutex::new(BTreeMap::new());

/// A pass that counts as running until this is dropped.
pub(crate) struct RunningPass(u64);

impl RunningPass {
    pub(crate) fn begin(object: String) -> Self {
        let id = NEXT_ID.fetch_add(1, Ordering::Relaxed);
        lock(&RUNNING).insert(id, (Instant::now(), object));
        Self(id)
    }
}

impl Drop for RunningPass {
    fn drop(&mut self) {
        lock(&RUNNING).remove(&self.0);
    }
}

/// The object of a pass that has run for longer than [`PASS_TIMEOUT`].
pub(crate) fn stuck_object() -> Option<String> {
    let running = lock(&RUNNING);
    let (started, object) = running.values().next()?;
    (started.elapsed() > PASS_TIMEOUT).then(|| object.clone())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use futures::FutureExt as _;
    use tokio::time::sleep;
    use tower::ServiceExt as _;

    use super::*;
    use crate::admin::{Readiness, routes};
    use crate::queue::{Key, Next, Queue};

    async fn health_after(pause: Duration) -> u16 {
        sleep(pause).await;
        let request = http::Request::get("/healthz").body(axum::body::Body::empty()).unwrap();
        routes(Arc::default(), Readiness::default()).oneshot(request).await.unwrap().status().as_u16()
    }

    #[tokio::test(start_paused = true)]
    async fn the_process_is_unhealthy_while_a_pass_is_stuck() {
        for (queue, want) in [(Queue::default(), [200, 503, 200]), (Queue::for_long_passes(), [200; 3])] {
            queue.add(Key::new("app-shop", "shop"));
            let work = |_| sleep(PASS_TIMEOUT * 2).map(|()| Next::Done).boxed();
            let running = tokio::spawn(async move { queue.run(1, &work).await });
            let early = health_after(PASS_TIMEOUT / 2).await;
            assert_eq!([early, health_after(PASS_TIMEOUT).await, health_after(PASS_TIMEOUT).await], want);
            running.abort();
        }
    }
}
