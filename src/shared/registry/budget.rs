//! How much a registry is asked: requests at once, requests a second, and pauses after failures. IO: timers.
#![expect(clippy::disallowed_methods, reason = "shell: paces requests by the clock")]

use std::hash::{BuildHasher as _, RandomState};
use std::sync::Arc;
use std::time::Duration;

use bko_runtime::backoff;
use tokio::sync::{Mutex, OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep, sleep_until};

use crate::Error;

const FIRST_PAUSE: Duration = Duration::from_millis(250);

/// A longer `Retry-After` is left to the caller.
const LONGEST_PAUSE: Duration = Duration::from_secs(60);

/// The limits of one host.
pub(crate) struct Budget {
    slots: Arc<Semaphore>,
    interval: Option<Duration>,
    next: Mutex<Instant>,
}

impl Budget {
    pub(crate) fn new(concurrency: usize, rate: u32) -> Self {
        let slots = Arc::new(Semaphore::new(concurrency.clamp(1, Semaphore::MAX_PERMITS)));
        Self { slots, interval: Duration::from_secs(1).checked_div(rate), next: Mutex::new(Instant::now()) }
    }

    /// Waits until a request may begin. It counts as running while the permit lives.
    pub(crate) async fn admit(&self) -> Option<OwnedSemaphorePermit> {
        let permit = self.slots.clone().acquire_owned().await.ok();
        if let Some(interval) = self.interval {
            let mut next = self.next.lock().await;
            sleep_until(*next).await;
            *next = Instant::now() + interval;
        }
        permit
    }

    pub(crate) fn is_idle(&self) -> bool {
        Arc::strong_count(&self.slots) == 1
    }
}

/// Counts the failures of one operation.
pub(crate) struct Backoff {
    attempts: u32,
    failed: u32,
}

impl Backoff {
    pub(crate) fn new(attempts: u32) -> Self {
        Self { attempts, failed: 0 }
    }

    /// Pauses before the next attempt, or returns the error if there is to be none.
    pub(crate) async fn after(&mut self, error: Error) -> Result<(), Error> {
        // Jitter parts clients that failed together.
        let jitter = Duration::from_millis(RandomState::new().hash_one(0) % 125);
        let first = FIRST_PAUSE + jitter;
        let pause =
            backoff::Backoff::new(first, first * 64).pause(self.failed).max(error.retry_after().unwrap_or_default());
        self.failed += 1;
        if !error.is_brief() || self.failed >= self.attempts || pause > LONGEST_PAUSE {
            return Err(error);
        }
        tracing::debug!(%error, "asking the registry again");
        sleep(pause).await;
        Ok(())
    }
}

/// Reads `Retry-After`: seconds, or a date.
pub(crate) fn retry_after(value: &str) -> Option<Duration> {
    value.parse().ok().map(Duration::from_secs).or_else(|| {
        let date = jiff::fmt::rfc2822::DateTimeParser::new().parse_timestamp(value).ok()?;
        date.duration_since(jiff::Timestamp::now()).try_into().ok()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_host_gets_no_more_than_its_budget() {
        let (budget, begin) = (Budget::new(2, 10), Instant::now());
        let held = (budget.admit().await, budget.admit().await);
        assert_eq!(begin.elapsed(), Duration::from_millis(100));
        assert!(tokio::time::timeout(LONGEST_PAUSE, budget.admit()).await.is_err());
        drop(held);
        assert!(budget.is_idle() && budget.admit().await.is_some());
    }

    #[test]
    fn retry_after_has_two_forms() {
        assert_eq!(retry_after("7"), Some(Duration::from_secs(7)));
        assert!(retry_after("Fri, 01 Jan 2100 00:00:00 GMT").unwrap() > LONGEST_PAUSE);
        assert_eq!(retry_after("Sat, 01 Jan 2000 00:00:00 GMT"), None);
    }
}
