//! What is logged of refused clients: the first of each reason at once, and
//! then no more than one line a minute for each, however many there are.
#![expect(clippy::disallowed_methods, reason = "spaces out its lines")]

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use super::limits::Full;
use super::outcome::RefusalReason;

/// At most one line of each reason in this time.
const SPACING: Duration = Duration::from_secs(60);

/// When each reason was last logged, and how many refusals came since.
#[derive(Debug, Default)]
pub(super) struct Refusals(Mutex<HashMap<(RefusalReason, Option<&'static str>), LastLogged>>);

#[derive(Debug)]
struct LastLogged {
    at: Instant,
    since: u64,
}

/// One refused client.
#[derive(Debug)]
pub(super) struct RefusedClient {
    pub(super) peer: SocketAddr,
    pub(super) sni: Option<Arc<str>>,
    pub(super) rejection: RefusalReason,
    pub(super) full: Option<Full>,
    pub(super) duration_ms: u64,
}

impl Refusals {
    /// Counts a refusal. If a warning is due, returns the call that logs it.
    pub(super) fn tell(&self, refused: RefusedClient) -> Option<impl FnOnce() + Send + use<>> {
        let RefusedClient { peer, sni, rejection, full, duration_ms } = refused;
        let (reason, limit) = (rejection.as_str(), full.map(Full::as_str));
        let Some(others) = self.count(rejection, limit) else {
            tracing::debug!(sni = sni.as_deref(), peer.addr = %peer, duration_ms, reason, limit, "connection refused");
            return None;
        };
        Some(move || {
            tracing::warn!(sni = sni.as_deref(), peer.addr = %peer, duration_ms, reason, limit, others,
                "connection refused; for one minute, further refusals for this reason are only counted");
        })
    }

    /// Counts a refusal. If a log line is due, returns how many were suppressed.
    fn count(&self, rejection: RefusalReason, limit: Option<&'static str>) -> Option<u64> {
        let now = Instant::now();
        let mut told = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        match told.get_mut(&(rejection, limit)) {
            Some(told) if now.duration_since(told.at) < SPACING => {
                told.since += 1;
                None
            }
            Some(told) => {
                told.at = now;
                Some(std::mem::take(&mut told.since))
            }
            None => {
                told.insert((rejection, limit), LastLogged { at: now, since: 0 });
                Some(0)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn each_reason_has_one_line_a_minute_that_counts_the_others() {
        let refusals = Refusals::default();
        assert_eq!(refusals.count(RefusalReason::Unmatched, None), Some(0));
        assert_eq!(refusals.count(RefusalReason::Timeout, None), Some(0));
        for _ in 0..5 {
            assert_eq!(refusals.count(RefusalReason::Unmatched, None), None);
        }
        tokio::time::advance(SPACING).await;
        assert_eq!(refusals.count(RefusalReason::Unmatched, None), Some(5));
        assert_eq!(refusals.count(RefusalReason::Unmatched, None), None);
        assert_eq!(refusals.count(RefusalReason::Timeout, None), Some(0));
    }
}
