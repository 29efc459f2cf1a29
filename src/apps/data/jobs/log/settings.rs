//! What the order of a Job means for the log: where it lies, and the times that follow from its interval.

use std::time::Duration;

use anyhow::Context as _;
use bko_apps_data_core::dump::job::LogOrder;
use bko_apps_data_core::dump::log::SEGMENT;
use bko_backup::Place;

use crate::job::Job;
use crate::location;

#[derive(Clone, Copy)]
pub(super) struct Settings {
    /// Between two looks at the server, the spool or the place.
    pub(super) poll: Duration,
    /// Between two pieces of one segment.
    pub(super) interval: Duration,
    /// A log that fills a segment within this time is fast.
    pub(super) busy: Duration,
    /// Between two signs of life of a log that does not grow.
    pub(super) heartbeat: Duration,
    /// How long a failure may last. The kubelet starts a container again at once if it has run for ten minutes.
    pub(super) patience: Duration,
    /// The spool keeps the segment that was stored last, so it needs room for one more.
    pub(super) spool_bytes: u64,
    pub(super) ready_port: Option<u16>,
}

fn order<'a>(job: &'a Job<'_>) -> anyhow::Result<&'a LogOrder> {
    job.order.log.as_ref().filter(|log| !log.folder.is_empty()).context("the Job's instructions specify no log folder")
}

impl Settings {
    pub(super) fn of(job: &Job<'_>) -> anyhow::Result<Self> {
        let order = order(job)?;
        let interval = Duration::from_secs(order.interval_seconds.max(1).into());
        Ok(Self {
            poll: interval / 5,
            interval,
            busy: interval * 3 / 5,
            heartbeat: interval * 4,
            patience: interval * 40,
            spool_bytes: order.spool_bytes.max(2 * SEGMENT),
            ready_port: order.ready_port,
        })
    }
}

/// The folder of the database's log and bases.
pub(super) fn place(job: &Job<'_>) -> anyhow::Result<Place> {
    location::open(&job.order.place)?.below(&order(job)?.folder)
}
