//! The loop of every controller: it polls watches, runs a pass for each queued key, and logs, counts and retries failures.
//!
//! In: a [`Queue`], watches whose listeners fill it, and the function that makes a pass. IO: those watches, and timers.

use std::sync::Arc;
use std::time::Duration;

use futures::future::{self, BoxFuture};
use futures::{FutureExt as _, StreamExt as _};

use crate::queue::{Key, Next, Queue};
use crate::requests::Error;
use crate::watches::{self, Signal, Watch};

/// Why a pass must be repeated.
#[derive(Debug)]
pub enum PassError {
    /// Somebody else wrote first, or a cache lags. That is expected, so it is neither logged nor counted.
    Conflict,
    /// Any other failure, with its message for the log.
    Failed(String),
}

impl From<Error> for PassError {
    fn from(error: Error) -> Self {
        match error {
            Error::Overtaken | Error::Exists => Self::Conflict,
            other => Self::Failed(other.to_string()),
        }
    }
}

/// One controller during one term as leader.
#[must_use]
pub struct Controller {
    queue: Queue,
    concurrency: usize,
    watches: Vec<Watch>,
    failures: FailurePolicy,
}

struct FailurePolicy {
    name: String,
    after_conflict: Next,
    after_failure: Next,
    count: Box<dyn Fn() + Send + Sync>,
}

impl Controller {
    /// A controller that runs up to `concurrency` passes at once. Its log lines have `name` in the field `controller`.
    pub fn new(name: impl Into<String>, queue: &Queue, concurrency: usize) -> Self {
        let (after_conflict, after_failure) = (Next::Retry, Next::Retry);
        let failures = FailurePolicy { name: name.into(), after_conflict, after_failure, count: Box::new(|| ()) };
        Self { queue: queue.clone(), concurrency, watches: Vec::new(), failures }
    }

    /// Polls a watch while the controller runs. Passes do not wait for it to be filled; [`fill`] does that.
    pub fn watching(mut self, watch: Watch) -> Self {
        self.watches.push(watch);
        self
    }

    /// Calls `count` for each [`PassError::Failed`].
    pub fn counting_failures(mut self, count: impl Fn() + Send + Sync + 'static) -> Self {
        self.failures.count = Box::new(count);
        self
    }

    /// Retries after these fixed pauses, instead of pauses that double.
    pub fn retrying_after(mut self, conflict: Duration, failure: Duration) -> Self {
        (self.failures.after_conflict, self.failures.after_failure) = (Next::After(conflict), Next::After(failure));
        self
    }

    /// Runs `pass` for each queued key. It never returns, and dropping it aborts the passes and the watches.
    pub fn run<'a, F, E>(self, pass: impl Fn(Key) -> F + Send + Sync + 'a) -> BoxFuture<'a, ()>
    where
        F: Future<Output = Result<Next, E>> + Send + 'static,
        E: Into<PassError> + 'static,
    {
        let Self { queue, concurrency, watches, failures } = self;
        let failures = Arc::new(failures);
        let work = move |key: Key| {
            let failures = Arc::clone(&failures);
            let outcome = pass(key.clone());
            outcome.map(move |outcome| outcome.unwrap_or_else(|error| failures.handle(&key, error.into()))).boxed()
        };
        Box::pin(async move {
            future::join(watches::follow(watches::merge(watches)), queue.run(concurrency, &work)).await;
        })
    }
}

impl FailurePolicy {
    fn handle(&self, key: &Key, error: PassError) -> Next {
        let PassError::Failed(error) = error else { return self.after_conflict };
        tracing::warn!(controller = self.name, object.name = %key, error, "reconcile failed, trying again");
        (self.count)();
        self.after_failure
    }
}

/// Polls watches until all are filled, and returns them as one, which must be polled further. Each 403 is logged as
/// missing permissions for `purpose`.
pub async fn fill(watches: Vec<Watch>, purpose: &'static str) -> Watch {
    let is_filled = move |signal: &Signal| {
        if *signal == Signal::Forbidden {
            tracing::error!(
                "the controller is missing permissions for {purpose}; `bko-install cluster init` restores its roles"
            );
        }
        future::ready(*signal == Signal::Filled)
    };
    let mut watch = watches::merge(watches).filter(is_filled).boxed();
    watch.next().await;
    watch
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "the passes are timed by the paused clock")]
mod tests {
    use std::sync::Mutex;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use futures::stream;
    use tokio::time::{Instant, timeout};

    use super::*;
    use crate::lock;

    /// The milliseconds at which a conflict, a failure and a success began, and the number of counted failures.
    async fn passes(configure: fn(Controller) -> Controller) -> (Vec<u128>, usize) {
        let (queue, start, begun) = (Queue::default(), Instant::now(), Mutex::new(Vec::new()));
        let failures = Arc::new(AtomicUsize::new(0));
        let (counted, added) = (failures.clone(), queue.clone());
        let watch = stream::iter([Signal::Filled]).inspect(move |_| added.add(Key::new("n", "a"))).boxed();
        let controller = Controller::new("test", &queue, 1).watching(watch).counting_failures(move || {
            counted.fetch_add(1, Ordering::Relaxed);
        });
        let running = configure(controller).run(|_| {
            let mut begun = lock(&begun);
            begun.push(start.elapsed().as_millis());
            future::ready(match begun.len() {
                1 => Err(Error::Overtaken),
                2 => Err(Error::Failed("no answer".into())),
                _ => Ok(Next::Done),
            })
        });
        timeout(Duration::from_secs(600), running).await.unwrap_err();
        (lock(&begun).clone(), failures.load(Ordering::Relaxed))
    }

    #[tokio::test(start_paused = true)]
    async fn conflicts_and_failures_are_retried_and_only_failures_are_counted() {
        assert_eq!(passes(|controller| controller).await, (vec![0, 200, 600], 1));
        let fixed = passes(|it| it.retrying_after(Duration::from_millis(100), Duration::from_secs(2))).await;
        assert_eq!(fixed, (vec![0, 100, 2100], 1));
    }

    #[tokio::test(start_paused = true)]
    async fn filling_waits_for_every_watch_and_outlasts_a_refusal() {
        let watch = |signals: &[Signal]| stream::iter(signals.to_vec()).chain(stream::pending()).boxed();
        let fills = async |last: &[Signal]| {
            timeout(Duration::from_secs(1), fill(vec![watch(&[Signal::Filled]), watch(last)], "tests")).await.is_ok()
        };
        assert!(!fills(&[Signal::Forbidden]).await);
        assert!(fills(&[Signal::Forbidden, Signal::Filled]).await);
    }
}
