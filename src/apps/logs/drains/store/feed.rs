//! Writes the log of one app to the store. IO: the store, and the API server through the readers of a drain.
//!
//! The positions and the budget are checkpoints in the store itself, so a feed writes nothing to the cluster. While the
//! store is down, the feed's buffer fills and further lines wait on the nodes. No drain shares that buffer.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use bko_apps_core::api::DrainStatus;
use bko_runtime::backoff::Backoff;
use bko_runtime::lock;
use jiff::{SignedDuration, Timestamp};
use prometheus_client::metrics::gauge::Gauge;
use tokio::time::{sleep, timeout};

use super::record::{Checkpoint, Record, Recorder, VERSION};
use super::{Store, query};
use crate::buffer::Batch;
use crate::drain::Forwarder;
use crate::format::{Format, LONGEST_OBJECT};
use crate::ledger::Ledger;
use crate::metrics::Metrics;
use crate::reader::Drain;
use crate::story::Sources;

const BACKOFF: Backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(15));
/// A forwarder that is killed stores the lines of this long again.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(10);
/// How far back the feed of an existing app starts, if the nodes still have those lines.
const BACKFILL: SignedDuration = SignedDuration::from_hours(24);
/// Longer lines are split, which bounds the memory that a search needs in the store.
const MAX_RECORD_BYTES: usize = 16 << 10;

pub(super) struct FedApp {
    pub(super) name: String,
    pub(super) uid: String,
    pub(super) created: Timestamp,
}

/// Feeds the store until the forwarder shuts down, and then writes a last checkpoint.
pub(super) async fn run(forwarder: Forwarder, store: Arc<Store>, sources: Arc<Sources>, app: FedApp) {
    let stop = &forwarder.server.shutdown.leaving;
    let waiting = &forwarder.metrics.waiting_feeds;
    let Some(last) = stop.run_until_cancelled(last_checkpoint(&store, &app, waiting)).await else { return };
    let checkpoint = resume(last, &app, forwarder.server.clock.now());
    let status = DrainStatus { positions: checkpoint.positions, ..DrainStatus::default() };
    // These series are not exported, since the alerts on drains would name a drain that does not exist.
    let ledger = Arc::new(Mutex::new(Ledger::new(status, None, Metrics::default().of(&app.name, ""))));
    let positions = lock(&ledger).open().unwrap_or_default();
    let reserved = LONGEST_OBJECT - MAX_RECORD_BYTES;
    let drain = forwarder.new_drain(&app.name, Format::Json, reserved, checkpoint.since, ledger, Some(sources));
    let recorder = Recorder::new(&app.uid, &app.name, checkpoint.budget);
    let mut writer = Writer { store: &store, drain: &drain, waiting, recorder, last_checkpoint: Timestamp::UNIX_EPOCH };
    let work = async { tokio::join!(forwarder.read_sources(&drain, positions, &[]), writer.run()) };
    stop.run_until_cancelled(work).await;
    if let Err(error) = store.insert(writer.checkpoint()).await {
        tracing::warn!(project = app.name, error = format!("{error:#}"), "cannot write the last checkpoint");
    }
}

async fn last_checkpoint(store: &Store, app: &FedApp, waiting: &Gauge) -> Option<Record> {
    let (query, mut retries) = (query::checkpoints(&app.uid), Retries::new(waiting));
    loop {
        match store.select(&query, 1, 4 << 20).await {
            Ok((records, _)) => return records.into_iter().next(),
            Err(error) => retries.pause(&app.name, &error).await,
        }
    }
}

/// Where to continue. After a checkpoint that this release cannot read, it continues at that checkpoint's time.
fn resume(last: Option<Record>, app: &FedApp, now: Timestamp) -> Checkpoint {
    let start_at = |since: Timestamp| Checkpoint { since: since.max(app.created), ..Checkpoint::default() };
    let Some(last) = last else { return start_at(now.checked_sub(BACKFILL).unwrap_or(now)) };
    let is_readable = |checkpoint: &Checkpoint| {
        last.version == VERSION
            && checkpoint.positions.as_deref().is_none_or(|text| crate::position::read(text).is_ok())
    };
    let checkpoint = bko_base::json::from_slice::<Checkpoint>(last.text.as_bytes()).ok().filter(is_readable);
    checkpoint.unwrap_or_else(|| start_at(last.time))
}

/// The attempts at one request. Its feed counts as waiting from the first failure until this is dropped.
struct Retries<'a> {
    waiting: &'a Gauge,
    failures: u32,
}

impl<'a> Retries<'a> {
    fn new(waiting: &'a Gauge) -> Self {
        Self { waiting, failures: 0 }
    }

    /// Logs the first failure, and waits before the next attempt.
    async fn pause(&mut self, project: &str, error: &anyhow::Error) {
        if self.failures == 0 {
            self.waiting.inc();
            tracing::warn!(project, error = format!("{error:#}"), "cannot reach the log store, trying again");
        }
        let pause = BACKOFF.pause(self.failures);
        self.failures = self.failures.saturating_add(1);
        sleep(pause).await;
    }
}

impl Drop for Retries<'_> {
    fn drop(&mut self) {
        if self.failures > 0 {
            self.waiting.dec();
        }
    }
}

struct Writer<'a> {
    store: &'a Store,
    drain: &'a Drain,
    waiting: &'a Gauge,
    recorder: Recorder,
    last_checkpoint: Timestamp,
}

impl Writer<'_> {
    async fn run(&mut self) {
        let mut batch = Batch::new(Format::Json);
        loop {
            if timeout(CHECKPOINT_INTERVAL, self.drain.buffer.exchange(&mut batch)).await.is_ok() {
                let (count, now) = (batch.count(), self.drain.clock.now());
                let records = self.recorder.lines(batch.records(&(0..count)), self.store.daily_bytes(), now);
                self.insert(records).await;
                lock(&self.drain.ledger).commit(&mut batch, count, now);
            }
            if self.is_checkpoint_due() {
                let records = self.checkpoint();
                self.insert(records).await;
            }
        }
    }

    fn is_checkpoint_due(&self) -> bool {
        let age = self.drain.clock.now().duration_since(self.last_checkpoint).unsigned_abs();
        let ledger = lock(&self.drain.ledger);
        ledger.is_urgent || (ledger.is_changed && age >= CHECKPOINT_INTERVAL)
    }

    fn checkpoint(&mut self) -> Vec<u8> {
        let now = self.drain.clock.now();
        self.last_checkpoint = now;
        let positions = lock(&self.drain.ledger).status(now).positions;
        let checkpoint = Checkpoint { since: self.drain.since, positions, budget: self.recorder.budget.clone() };
        self.recorder.checkpoint(&checkpoint, self.store.daily_bytes(), now)
    }

    /// Returns once the store has accepted the records.
    async fn insert(&self, records: Vec<u8>) {
        let mut retries = Retries::new(self.waiting);
        while !records.is_empty()
            && let Err(error) = self.store.insert(records.clone()).await
        {
            retries.pause(&self.drain.project, &error).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn a_feed_counts_as_waiting_from_its_first_failure_until_its_request_ends() {
        let (waiting, error): (Gauge, _) = (Gauge::default(), anyhow::anyhow!("the store answers 429"));
        let (mut refused, accepted) = (Retries::new(&waiting), Retries::new(&waiting));
        assert_eq!(waiting.get(), 0);
        for _ in 0..2 {
            // The pause is cancelled, as when the feed's app is destroyed.
            let _ = refused.pause("shop", &error).now_or_never();
        }
        drop(accepted);
        assert_eq!(waiting.get(), 1);
        drop(refused);
        assert_eq!(waiting.get(), 0);
    }

    #[test]
    fn a_feed_starts_within_a_day_and_never_before_its_app() {
        let hour = |hours: i64| Timestamp::from_second(hours * 3600).unwrap();
        let app = FedApp { name: "shop".into(), uid: "u".into(), created: hour(10) };
        assert_eq!([11, 100].map(|now| resume(None, &app, hour(now)).since), [hour(10), hour(76)]);
        let text = bko_base::json::to_value(&Checkpoint { since: hour(12), ..Checkpoint::default() }).to_string();
        let since = |version: &str| {
            let last = Record { version: version.into(), time: hour(50), text: text.clone(), ..Record::default() };
            resume(Some(last), &app, hour(100)).since
        };
        assert_eq!(["1", "2"].map(since), [hour(12), hour(50)]);
    }
}
