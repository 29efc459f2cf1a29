//! Reports the end of a build to the routing API.

use std::time::Duration;

use bko_runtime::os::{Stop, Stops};
use tokio::time::{sleep, timeout};

use super::Build;
use crate::api::Routed;
use crate::clock::now;
use crate::progress::{Notice, ProgressPrinter};
use crate::retry::{Next, RetryState, reason};

/// How long a release may take. It gets less time after a signal.
pub(super) const RELEASE: Duration = Duration::from_secs(30);
pub(super) const HASTY_RELEASE: Duration = Duration::from_secs(8);
/// The default timeout of one release call.
const RELEASE_CALL: Duration = Duration::from_secs(10);

impl Build {
    /// Releases what was routed; a signal meanwhile ends the wait.
    pub(super) async fn release(
        &self,
        routes: &[Routed],
        hasty: bool,
        stops: &mut Stops,
        narrator: &ProgressPrinter,
    ) -> Option<Stop> {
        // A dead local socket means that `up` has ended. A restart takes seconds, so a short wait is enough.
        let budget = if hasty || self.api.base.socket().is_some() { HASTY_RELEASE } else { RELEASE };
        let all = routes.iter().map(|routed| self.release_one(routed, budget, narrator));
        let all = futures::future::join_all(all);
        let results = tokio::select! {
            results = all => results,
            stop = stops.next() => {
                narrator.warn("could not report the end of the build; the server releases the build automatically later");
                return Some(stop);
            }
        };
        for error in results.into_iter().flatten() {
            narrator.warn(&format!(
                "could not report the end of the build ({error}); the server releases the build automatically later"
            ));
        }
        None
    }

    pub(super) async fn release_one(
        &self,
        routed: &Routed,
        budget: Duration,
        narrator: &ProgressPrinter,
    ) -> Option<String> {
        let begun = now();
        let mut retry = RetryState::new(budget);
        loop {
            let most = self.api_timeout.unwrap_or(RELEASE_CALL);
            let left = budget.saturating_sub(begun.elapsed()).min(most);
            let error = match timeout(left, self.api.complete(routed)).await {
                Ok(Ok(())) => return None,
                Ok(Err(error)) => error,
                Err(_) => return Some("timed out".into()),
            };
            match retry.after(&error, begun.elapsed()) {
                Next::Again(pause) => {
                    let what = format!(
                        "retrying to report the end of the build, for up to {} s: {}",
                        budget.as_secs(),
                        reason(&error)
                    );
                    narrator.wait(Notice::Progress, &what, sleep(pause)).await;
                }
                Next::GiveUp | Next::TimeIsUp => return Some(reason(&error)),
            }
        }
    }
}
