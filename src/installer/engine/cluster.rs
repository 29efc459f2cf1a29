//! The cluster: connect, observe, apply, wait, record, lock.
//!
//! In: desired objects, plans and records. Out: observations and events. IO: everything here talks
//! to the API server. Every request has a deadline, and transient failures are retried until then.

mod admission;
mod applied;
pub mod apply;
mod ask;
pub mod client;
mod definition;
mod delete;
mod dependents;
mod diagnostics;
mod error;
mod event;
pub mod exported;
mod kinds;
pub(crate) mod leader;
mod list;
pub mod lock;
pub mod observe;
mod owners;
pub mod prune_candidates;
pub mod record;
mod refusal;
mod request;
mod retry;
pub mod stored_profile;
mod undo;
pub mod wait;

use std::sync::Arc;
use std::time::Duration;

use bko_base::object::ObjectId;
use bko_core::family::Family;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

pub use ask::ApiAnswer;
pub use ask::ProxyError;
pub use error::RequestError;
pub(crate) use event::PRUNED;
pub use event::{Event, Phase, PlannedComponent, PlannedKept, PlannedLevel, PlannedStep, Reporter, Verb};
pub use undo::{Undo, UndoHook};

const LAST_WORDS: Duration = Duration::from_secs(10);

/// A cluster, and the limits within which this run may use it.
#[derive(Clone)]
pub struct Cluster {
    client: kube::Client,
    kinds: Arc<kinds::Kinds>,
    limits: Limits,
    lock_duration: Duration,
    optional_timeout: Duration,
    interrupt: CancellationToken,
    report: Reporter,
    families: Arc<[Family]>,
    preflights: Arc<[Preflight]>,
    undo_hooks: Arc<[UndoHook]>,
    webhooks: Arc<admission::FailedWebhooks>,
}

/// A family's check before the first write that needs more than lists of the cluster.
pub type Preflight =
    for<'a> fn(
        &'a Cluster,
        &'a bko_core::manifest::Rendered,
    ) -> futures::future::BoxFuture<'a, Result<Vec<bko_core::preflight::Finding>, RequestError>>;

/// Limits of a run.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// How many requests are in flight at once, at least one.
    pub concurrency: usize,
    /// When the whole run must have ended.
    pub deadline: Instant,
}

impl Cluster {
    /// A cluster behind a client. `interrupt` ends the run after the requests in flight; `report`
    /// receives the events.
    pub fn new(client: kube::Client, limits: Limits, interrupt: CancellationToken, report: Reporter) -> Self {
        let limits = Limits { concurrency: limits.concurrency.max(1), ..limits };
        Self {
            kinds: Arc::new(kinds::Kinds::new(client.clone())),
            client,
            limits,
            lock_duration: lock::DURATION,
            optional_timeout: wait::OPTIONAL_TIMEOUT,
            interrupt,
            report,
            families: Arc::default(),
            preflights: Arc::default(),
            undo_hooks: Arc::default(),
            webhooks: Arc::default(),
        }
    }

    /// The same cluster, for an installer that has these families.
    #[must_use]
    pub fn with_families(self, families: Vec<Family>) -> Self {
        Self { families: families.into(), ..self }
    }

    /// The same cluster, for an installer that also makes these checks.
    #[must_use]
    pub(crate) fn with_preflights(self, preflights: Vec<Preflight>) -> Self {
        Self { preflights: preflights.into(), ..self }
    }

    /// The checks of [`Self::with_preflights`].
    pub(crate) fn preflights(&self) -> &[Preflight] {
        &self.preflights
    }

    /// Adds the hooks by which families undo their own state.
    #[must_use]
    pub(crate) fn with_undo_hooks(self, hooks: Vec<UndoHook>) -> Self {
        Self { undo_hooks: hooks.into(), ..self }
    }

    /// The hooks that a rollback and a return call.
    pub(crate) fn undo_hooks(&self) -> &[UndoHook] {
        &self.undo_hooks
    }

    /// The same cluster, for a run whose lock lives this long without renewal: whole seconds, a minute at most.
    #[must_use]
    pub(crate) fn with_lock_duration(self, lock_duration: Duration) -> Self {
        Self { lock_duration, ..self }
    }

    /// The same cluster, for a run that waits this long for an optional object.
    #[must_use]
    pub(crate) fn with_optional_timeout(self, optional_timeout: Duration) -> Self {
        Self { optional_timeout, ..self }
    }

    /// The installer's families, whether they are installed or not.
    pub fn families(&self) -> &[Family] {
        &self.families
    }

    /// The client, for requests that are none of an installation's.
    pub fn client(&self) -> kube::Client {
        self.client.clone()
    }

    /// Reports an event.
    pub fn report(&self, event: Event) {
        (self.report)(event);
    }

    /// How many requests may be in flight at once.
    pub(crate) fn concurrency(&self) -> usize {
        self.limits.concurrency
    }

    /// The same cluster with another deadline.
    #[must_use]
    pub fn until(&self, deadline: Instant) -> Self {
        Self { limits: Limits { deadline, ..self.limits }, ..self.clone() }
    }

    /// A handle whose deadline is `time` from now, even if this one's has passed.
    #[must_use]
    pub(crate) fn for_another(&self, time: Duration) -> Self {
        self.until(request::now() + time)
    }

    /// A handle that may use half of the time that is left.
    #[must_use]
    pub(crate) fn for_half_the_time(&self) -> Self {
        self.for_another(self.limits.deadline.saturating_duration_since(request::now()) / 2)
    }

    /// The same cluster, for writes that must happen even after the deadline or an interruption.
    #[must_use]
    pub(crate) fn for_cleanup(&self) -> Self {
        let deadline = self.limits.deadline.max(request::now() + LAST_WORDS);
        Self { interrupt: CancellationToken::new(), ..self.until(deadline) }
    }

    /// The same cluster, which reports events about `object` under the name `stands_for`.
    pub(crate) fn reporting_as(&self, object: &ObjectId, stands_for: &ObjectId) -> Self {
        let (report, from, to) = (Arc::clone(&self.report), object.to_string(), stands_for.to_string());
        let report: Reporter = Arc::new(move |event| {
            report(match event {
                Event::Retrying { request, why, delay_ms } => {
                    Event::Retrying { request: request.replace(&from, &to), why, delay_ms }
                }
                event => event,
            });
        });
        Self { report, ..self.clone() }
    }

    /// Awaits work that is no request, unless the deadline or an interruption comes first.
    pub(crate) async fn within_limits<T>(&self, what: &str, work: impl Future<Output = T>) -> Result<T, RequestError> {
        let late = |_| RequestError::Deadline { request: what.to_owned(), last: None };
        tokio::select! {
            result = tokio::time::timeout_at(self.limits.deadline, work) => result.map_err(late),
            () = self.interrupt.cancelled() => Err(RequestError::Interrupted),
        }
    }

    /// Whether the run was asked to end.
    pub fn is_interrupted(&self) -> bool {
        self.interrupt.is_cancelled()
    }
}
