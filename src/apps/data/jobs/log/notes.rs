//! What the steps of a base, and of a restore from the log, leave for the next.

use anyhow::Context as _;
use bko_apps_data_core::dump::log::Base;
use bko_backup::Digest;
use jiff::Timestamp;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::counts::Counts;
use crate::job::Job;

/// Leaves unlogged tables out of a count. No replay brings their rows back.
pub(super) const LOGGED: &str = "\\set tables :tables ' AND c.relpersistence = ''p'''\n";

/// The note of a base that was taken.
#[derive(Deserialize, Serialize)]
pub(super) struct Taken {
    pub(super) base: Base,
    /// Of the encrypted file.
    pub(super) digest: Digest,
    pub(super) point: Point,
    /// In the snapshot of that point.
    pub(super) counts: Counts,
}

/// What `sql/point.sql` prints.
#[derive(Deserialize, Serialize)]
pub(super) struct Point {
    /// The log before it has every commit that the snapshot sees.
    pub(super) position: u64,
    pub(super) snapshot: String,
}

/// The proved base before the one that was taken, if the log between the two has no gap.
#[derive(Deserialize, Serialize)]
pub(super) struct Earlier {
    pub(super) base: Base,
    /// Why it or that log could not be downloaded.
    pub(super) failure: Option<String>,
}

impl Earlier {
    pub(super) const FILE: &str = "earlier.age";
    const NOTE: &str = "earlier.json";

    pub(super) fn write(&self, job: &Job<'_>) -> anyhow::Result<()> {
        write(job, Self::NOTE, self)
    }

    pub(super) fn read(job: &Job<'_>) -> anyhow::Result<Option<Self>> {
        read(job, Self::NOTE)
    }
}

/// The base and the log that were downloaded for a restore.
#[derive(Deserialize, Serialize)]
pub(super) struct Fetched {
    pub(super) base: Base,
    /// The position that the log reaches.
    pub(super) end: u64,
    /// The time that it reaches.
    pub(super) until: Timestamp,
    pub(super) warnings: Vec<String>,
    /// Whether the log continues after a gap.
    pub(super) lacks_later_data: bool,
    /// In case this log leads to a database that was emptied.
    pub(super) others: crate::fetch::Others,
}

impl Fetched {
    pub(super) const NOTE: &str = "log.json";

    pub(super) fn write(&self, job: &Job<'_>) -> anyhow::Result<()> {
        write(job, Self::NOTE, self)
    }

    pub(super) fn read(job: &Job<'_>) -> anyhow::Result<Option<Self>> {
        read(job, Self::NOTE)
    }
}

fn write(job: &Job<'_>, name: &str, note: &impl Serialize) -> anyhow::Result<()> {
    std::fs::write(job.work.join(name), serde_json::to_vec(note)?).context("cannot write to the Job's disk")
}

fn read<T: DeserializeOwned>(job: &Job<'_>, name: &str) -> anyhow::Result<Option<T>> {
    let file = job.work.join(name);
    Ok(if file.try_exists()? { Some(bko_base::json::from_slice(&std::fs::read(file)?)?) } else { None })
}
