//! Writes the audit trail: to the log at once, and to the database as soon as it answers. IO: both.

mod floods;

use std::collections::VecDeque;
use std::sync::Mutex;
use std::time::Duration;

use bko_api::Caller;
use bko_api_core::audit::{AuditEvent, LONGEST_FIELD};
use bko_api_core::rights::Credential;
use bko_api_store::Store;
use bko_base::clock::Clock;
use bko_base::printable;
use bko_runtime::lock;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use self::floods::Floods;
use crate::metrics::Metrics;

/// Entries that wait for the database.
const MOST_WAITING: usize = 10_000;
/// Entries in one write.
const BATCH: usize = 200;
/// How long an answer waits for its entry, and the end of the process for all.
const PATIENCE: Duration = Duration::from_secs(2);
const RETRY_PAUSE: Duration = Duration::from_secs(1);
const SUMMARY_INTERVAL: Duration = Duration::from_secs(60);

pub(crate) struct Trail {
    /// None where no database is configured.
    store: Option<Store>,
    clock: Clock,
    metrics: Metrics,
    floods: Mutex<Floods>,
    queue: watch::Sender<Queue>,
}

#[derive(Default)]
struct Queue {
    waiting: VecDeque<AuditEvent>,
    written: usize,
    /// Those for which there was no room, since that was last told.
    dropped: usize,
    /// Whether the last write has failed.
    is_away: bool,
}

/// Names the caller in an event, with the credential that it has used.
pub(crate) fn attribute(event: &mut AuditEvent, caller: &Caller) {
    let credential = match caller.credential {
        Credential::AdminToken => "admin-token",
        Credential::Session => "session",
        Credential::Token => "token",
    };
    (event.actor, event.credential) = (caller.actor().into(), credential.into());
    (event.token_id, event.token_name) = caller.token.clone().map(|token| (token.id, token.name)).unwrap_or_default();
}

impl Trail {
    pub(crate) fn new(store: Option<Store>, clock: Clock, metrics: Metrics) -> Self {
        Self { store, clock, metrics, floods: Mutex::default(), queue: watch::Sender::default() }
    }

    /// Dates an event and adds it. While the database answers, it is there when this returns.
    pub(crate) async fn add(&self, mut event: AuditEvent) {
        event.time = self.clock.now();
        for text in [&mut event.actor, &mut event.object] {
            *text = printable::line(text, LONGEST_FIELD);
        }
        let is_admitted = lock(&self.floods).admits(&event);
        if is_admitted {
            let (number, mut queue) = (self.keep(event), self.queue.subscribe());
            let written = async { queue.wait_for(|queue| queue.is_away || queue.written >= number).await.is_ok() };
            let _ = timeout(PATIENCE, written).await;
        }
    }

    /// Returns how many entries are written once this one is.
    fn keep(&self, event: AuditEvent) -> usize {
        let AuditEvent { actor, credential, action, object, project, source, outcome, token_id, token_name, .. } =
            &event;
        tracing::info!(actor, credential, action, object, project, source, outcome, token_id, token_name, "audit");
        let mut number = 0;
        if self.store.is_some() {
            self.queue.send_modify(|queue| {
                if queue.waiting.len() < MOST_WAITING {
                    queue.waiting.push_back(event);
                    self.metrics.audit_waiting.inc();
                    number = queue.written + queue.waiting.len();
                } else {
                    queue.dropped += 1;
                    self.metrics.audit_dropped.inc();
                }
            });
        }
        number
    }

    /// Never ends. It is the only writer, so entries keep their order.
    pub(crate) async fn run(&self) {
        let summarise = async {
            loop {
                sleep(SUMMARY_INTERVAL).await;
                self.summarise();
            }
        };
        tokio::join!(self.write(), summarise);
    }

    /// Gives [`Self::run`] a moment for what is left.
    pub(crate) async fn finish(&self) {
        self.summarise();
        let mut queue = self.queue.subscribe();
        if timeout(PATIENCE, async { queue.wait_for(|queue| queue.waiting.is_empty()).await.is_ok() }).await.is_err() {
            tracing::warn!(entries = queue.borrow().waiting.len(), "audit entries are only in this log");
        }
    }

    fn summarise(&self) {
        let summaries = lock(&self.floods).summaries(self.clock.now());
        for summary in summaries {
            self.keep(summary);
        }
    }

    async fn write(&self) {
        let Some(store) = &self.store else { return };
        let mut queue = self.queue.subscribe();
        while queue.wait_for(|queue| !queue.waiting.is_empty()).await.is_ok() {
            let batch = Vec::from_iter(queue.borrow().waiting.iter().take(BATCH).cloned());
            match store.append_audit(&batch).await {
                Ok(()) => self.done(batch.len()),
                Err(error) => {
                    if self.queue.send_if_modified(|queue| !std::mem::replace(&mut queue.is_away, true)) {
                        tracing::warn!(%error, "audit entries are queued until the database is available");
                    }
                    sleep(RETRY_PAUSE).await;
                }
            }
        }
    }

    fn done(&self, written: usize) {
        let mut dropped = 0;
        self.queue.send_modify(|queue| {
            queue.waiting.drain(..written);
            (queue.written, queue.is_away) = (queue.written + written, false);
            dropped = std::mem::take(&mut queue.dropped);
            self.metrics.audit_waiting.set(queue.waiting.len().try_into().unwrap_or_default());
        });
        if dropped > 0 {
            let (time, object) = (self.clock.now(), format!("{dropped} entries are only in the console's log"));
            let (action, outcome) = ("dropped".into(), "DatabaseUnavailable".into());
            self.keep(AuditEvent { time, action, object, outcome, ..AuditEvent::default() });
        }
    }
}
