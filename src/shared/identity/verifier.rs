//! The cached keys of one issuer, and when they are looked up again.
//!
//! A request waits for an issuer only if its key id is unknown: that triggers a look-up, at most once
//! a minute, and a short wait. Keys of an issuer that cannot be reached stay good for a day; while
//! there are none at all, its tokens can be neither accepted nor refused.
#![expect(clippy::disallowed_methods, reason = "shell: tokens and keys have an age")]

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bko_identity_core::claims::Claims;
use bko_identity_core::keys::KeySet;
use bko_identity_core::token::Token;
use bko_identity_core::url::Issuer;
use bko_identity_core::{TokenRefusal, verify};
use bko_runtime::backoff::Backoff;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep_until, timeout};
use tracing::{info, warn};

use crate::cluster::OwnCluster;
use crate::fetch::{FetchError, Fetcher};

/// How often keys are looked up.
#[derive(Clone, Copy, Debug)]
pub struct Timing {
    /// From one successful look-up to the next.
    pub refresh: Duration,
    /// From a failed look-up to the next: at first, doubled each time.
    pub retry: Duration,
    /// The longest retry delay.
    pub retry_most: Duration,
    /// Least time from a look-up to one that an unknown key id causes.
    pub ask_again: Duration,
    /// How long keys stay valid when they cannot be refreshed.
    pub stale: Duration,
    /// How long one look-up may take.
    pub budget: Duration,
    /// How long a request with an unknown key id waits for a look-up.
    pub wait_timeout: Duration,
}

impl Default for Timing {
    fn default() -> Self {
        let seconds = Duration::from_secs;
        Self {
            refresh: seconds(600),
            retry: seconds(1),
            retry_most: seconds(60),
            ask_again: seconds(60),
            stale: seconds(24 * 3600),
            budget: seconds(10),
            wait_timeout: seconds(5),
        }
    }
}

/// Why a token gives no identity now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum IssuerRefusal {
    /// The token is refused for good.
    Refused(TokenRefusal),
    /// Its issuer's keys are not known yet.
    Unavailable {
        /// When to try again.
        retry_after: Duration,
    },
}

/// The refusal while an issuer is not known yet.
const UNAVAILABLE: IssuerRefusal = IssuerRefusal::Unavailable { retry_after: Duration::from_secs(5) };

/// Where an issuer's keys come from.
pub enum KeySource {
    /// The address in its discovery document.
    Discovery(Box<Fetcher>),
    /// The API server, which also names the real issuer.
    Cluster(Arc<OwnCluster>),
}

/// Verifies the tokens of one issuer for one audience.
pub struct Verifier {
    issuer: Issuer,
    audience: String,
    source: KeySource,
    timing: Timing,
    state: watch::Sender<State>,
    wake: Notify,
}

#[derive(Clone, Debug, Default)]
struct State {
    keys: Option<(Arc<KeySet>, Instant)>,
    /// Look-ups that have ended.
    looked: u64,
    /// When the last one began.
    last: Option<Instant>,
    running: bool,
    failing: bool,
}

impl Verifier {
    /// Knows no keys until [`keep_fresh`](Self::keep_fresh) runs. For the own cluster, `issuer` is only a name for logs.
    pub fn new(issuer: Issuer, audience: String, source: KeySource, timing: Timing) -> Self {
        Self { issuer, audience, source, timing, state: watch::Sender::default(), wake: Notify::new() }
    }

    /// The token's claims, if its signature, issuer, audience and times are right.
    pub async fn verify<'a>(&self, token: &'a Token<'_>) -> Result<&'a Claims, IssuerRefusal> {
        let issuer = match &self.source {
            KeySource::Discovery(_) => self.issuer.clone(),
            KeySource::Cluster(cluster) => match cluster.issuer().ok_or(UNAVAILABLE)? {
                // Every pod has a token with that audience.
                issuer if issuer.is(&self.audience) => return Err(IssuerRefusal::Refused(TokenRefusal::Audience)),
                issuer => issuer,
            },
        };
        if !token.unverified_issuer().is_some_and(|claimed| issuer.is(claimed)) {
            return Err(IssuerRefusal::Refused(TokenRefusal::UnknownIssuer));
        }
        let verify = || {
            let keys = self.keys().ok_or(UNAVAILABLE)?;
            verify(token, &issuer, &self.audience, &keys, now()).map_err(IssuerRefusal::Refused)
        };
        match verify() {
            Err(IssuerRefusal::Refused(TokenRefusal::UnknownKey)) if self.look_again().await => verify(),
            result => result,
        }
    }

    /// Looks up the keys again and again. `report` hears of each look-up: with the time, in seconds since 1970, if it
    /// succeeded.
    pub async fn keep_fresh(&self, report: impl Fn(Option<i64>)) {
        let (timing, mut failures) = (&self.timing, 0u32);
        loop {
            let began = Instant::now();
            self.state.send_modify(|state| (state.running, state.last) = (true, Some(began)));
            let looked = match &self.source {
                KeySource::Discovery(fetcher) => timeout(timing.budget, fetcher.keys(&self.issuer)).await,
                KeySource::Cluster(cluster) => timeout(timing.budget, cluster.keys()).await,
            };
            let looked = looked.unwrap_or(Err(FetchError::TimedOut));
            report(looked.is_ok().then(now));
            failures = if looked.is_ok() { 0 } else { failures.saturating_add(1) };
            self.publish(looked);
            let pause = match failures {
                0 => timing.refresh,
                n => Backoff::new(timing.retry, timing.retry_most).pause(n - 1),
            };
            self.wait_until_due(Instant::now() + pause, began + timing.ask_again).await;
        }
    }

    fn keys(&self) -> Option<Arc<KeySet>> {
        let state = self.state.borrow();
        state.keys.as_ref().filter(|(_, at)| at.elapsed() < self.timing.stale).map(|(keys, _)| keys.clone())
    }

    /// Has the keys looked up because of an unknown key id, unless they just
    /// were; returns whether they were looked up meanwhile.
    async fn look_again(&self) -> bool {
        let mut changes = self.state.subscribe();
        let before = {
            let state = changes.borrow_and_update();
            let due = state.last.is_none_or(|last| last.elapsed() >= self.timing.ask_again);
            if !due && !state.running {
                return false;
            }
            state.looked
        };
        self.wake.notify_one();
        let looked = changes.wait_for(|state| state.looked > before);
        matches!(timeout(self.timing.wait_timeout, looked).await, Ok(Ok(_)))
    }

    /// Sleeps until the next refresh, or until a look-up is requested and allowed.
    async fn wait_until_due(&self, until: Instant, ask_from: Instant) {
        loop {
            tokio::select! {
                () = sleep_until(until) => return,
                () = self.wake.notified() => {
                    if Instant::now() >= ask_from {
                        return;
                    }
                }
            }
        }
    }

    /// Keys that could not be looked up stay as they are.
    fn publish(&self, looked: Result<KeySet, FetchError>) {
        let issuer = self.issuer.as_str();
        let was_failing = self.state.borrow().failing;
        match &looked {
            Ok(keys) if keys.is_empty() => {
                warn!(oidc.issuer = issuer, unusable = keys.unusable(), "issuer has no key that we can use");
            }
            Ok(keys) if was_failing || self.state.borrow().keys.is_none() => {
                info!(oidc.issuer = issuer, keys = keys.len(), "issuer's keys are known");
            }
            Ok(_) => {}
            Err(error) if !was_failing => {
                warn!(oidc.issuer = issuer, error = describe(error), "cannot look up an issuer's keys, trying again");
            }
            Err(_) => {}
        }
        self.state.send_modify(|state| {
            state.running = false;
            state.failing = looked.is_err();
            state.looked += 1;
            if let Ok(keys) = looked {
                state.keys = Some((Arc::new(keys), Instant::now()));
            }
        });
    }
}

/// An error with its causes, on one line.
fn describe(error: &dyn std::error::Error) -> String {
    let causes = std::iter::successors(error.source(), |cause| cause.source());
    causes.fold(error.to_string(), |text, cause| format!("{text}: {cause}"))
}

fn now() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_secs()).unwrap_or(i64::MAX)
}
