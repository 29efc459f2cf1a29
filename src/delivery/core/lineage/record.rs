//! The runs of one PackageDeployment whose events the lineage server has not all received.
//!
//! In: the stored record, and what a pass has observed. Out: the next record, and its events. IO: none.
//! The record is `status.lineage`, so one write stores both a run's state and the event that is due for it.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{Read as _, Write as _};

use bko_base::json;
use bko_workload::deployment::{self, Rollout};
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use jiff::Timestamp;
use k8s_openapi::ByteString;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::{Event, Subject};
use crate::api::{Run, RunStatus, annotation};
use crate::metrics::transitions;
use crate::reconcile::observed::annotated;

/// The version of the stored format, which includes the JSON of a [`Subject`].
const VERSION: u32 = 1;
/// A schedule of one run a minute reaches this after more than three hours.
const MAX_RUNS: usize = 200;
/// The size of the stored text. The whole object must stay far below the limit of the API server.
const MAX_BYTES: usize = 256 << 10;
/// The size of one subject as JSON.
const MAX_SUBJECT_BYTES: usize = 8 << 20;
/// The size of one compressed subject. Two of these fit into a record beside all its runs.
const MAX_PACKED_BYTES: usize = 64 << 10;

/// The runs that are open or have unsent events, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
pub struct Record {
    version: u32,
    runs: Vec<Entry>,
    /// Each [`Subject`] as gzipped JSON, by its hash. Runs of the same package share one.
    subjects: BTreeMap<String, ByteString>,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
struct Entry {
    id: String,
    /// The digest of the package that runs.
    digest: String,
    /// The key in `subjects`. It is missing until the controller has pulled the package.
    #[serde(skip_serializing_if = "Option::is_none")]
    subject: Option<String>,
    /// The time of the start event, until that is sent.
    #[serde(skip_serializing_if = "Option::is_none")]
    start: Option<Timestamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    end: Option<End>,
    /// Missing for a Job.
    #[serde(skip_serializing_if = "Option::is_none")]
    stream: Option<Stream>,
}

#[derive(Clone, Copy, Debug, PartialEq, Deserialize, Serialize)]
struct End {
    status: RunStatus,
    time: Timestamp,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    rows: Option<i64>,
}

/// How far the run of a streaming package has come.
#[derive(Clone, Copy, Debug, PartialEq, Deserialize, Serialize)]
enum Stream {
    Starting,
    Serving,
}

/// Names one of the two events of a run.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct EventId {
    run: String,
    is_end: bool,
}

impl Entry {
    /// Ends the run if it is open. A stream that has served is complete, and any other run is aborted.
    fn stop(&mut self, time: Timestamp) {
        let status = if self.stream == Some(Stream::Serving) { RunStatus::Succeeded } else { RunStatus::Aborted };
        self.end = self.end.or(Some(End { status, time, rows: None }));
    }

    fn pending(&self) -> impl Iterator<Item = EventId> + use<> {
        let id = |is_end| EventId { run: self.id.clone(), is_end };
        [self.start.map(|_| id(false)), self.end.map(|_| id(true))].into_iter().flatten()
    }
}

impl Record {
    /// Reads `status.lineage`. `None` if it is damaged, or in the format of a later release.
    pub fn parse(text: Option<&str>) -> Option<Self> {
        let Some(text) = text else { return Some(Self { version: VERSION, ..Self::default() }) };
        json::from_slice::<Self>(text.as_bytes()).ok().filter(|record| record.version == VERSION)
    }

    /// Returns the text to store, if any, and the number of events that were dropped to stay within the limits.
    pub fn into_text(mut self) -> (Option<String>, usize) {
        self.version = VERSION;
        let mut dropped = 0;
        while !self.runs.is_empty() {
            self.subjects.retain(|key, _| self.runs.iter().any(|run| run.subject.as_ref() == Some(key)));
            let text = json::to_value(&self).to_string();
            if self.runs.len() <= MAX_RUNS && text.len() <= MAX_BYTES {
                return (Some(text), dropped);
            }
            let oldest = self.runs.iter().position(|run| run.end.is_some()).unwrap_or(0);
            dropped += self.runs.remove(oldest).pending().count();
        }
        (None, dropped)
    }

    /// Removes the events that need no further attempt, and the runs that have none left.
    pub fn acknowledge(&mut self, done: &BTreeSet<EventId>) {
        self.runs.retain_mut(|run| {
            if done.contains(&EventId { run: run.id.clone(), is_end: false }) {
                run.start = None;
            }
            !done.contains(&EventId { run: run.id.clone(), is_end: true })
        });
    }

    /// Follows the Jobs from the stored history to the next one.
    pub fn follow_jobs(&mut self, old: &[Run], new: &[Run], now: Timestamp) {
        for (run, reached) in transitions(old, new) {
            if self.runs.iter().all(|entry| entry.id != run.uid) {
                let time = run.start_time.as_ref().or(run.completion_time.as_ref()).map_or(now, |time| time.0);
                let start = (reached == RunStatus::Running).then_some(time);
                self.runs.push(Entry { id: run.uid.clone(), digest: run.digest.clone(), start, ..Entry::default() });
            }
        }
        for entry in self.runs.iter_mut().filter(|entry| entry.stream.is_none() && entry.end.is_none()) {
            match new.iter().find(|run| run.uid == entry.id) {
                Some(run) if run.status == RunStatus::Running => {}
                Some(run) => {
                    let time = run.completion_time.as_ref().map_or(now, |time| time.0);
                    entry.end = Some(End { status: run.status, time, rows: run.records_processed });
                }
                None => entry.stop(now),
            }
        }
    }

    /// Follows the Deployment of a streaming package, in which each digest is one run. `owner` is the UID of the
    /// PackageDeployment, and `pulled` the digest of the package that the controller has at hand.
    pub fn follow_stream(&mut self, owner: &str, live: Option<&Deployment>, pulled: Option<&str>, now: Timestamp) {
        let live = live.filter(|live| live.spec.as_ref().is_some_and(|spec| spec.replicas != Some(0)));
        let digest = live.and_then(|live| annotated(&live.metadata, annotation::DIGEST));
        let rollout = live.map(deployment::rollout);
        let mut is_open = false;
        for entry in self.runs.iter_mut().filter(|entry| entry.stream.is_some() && entry.end.is_none()) {
            let is_current = digest == Some(entry.digest.as_str());
            is_open |= is_current;
            match (is_current, &rollout) {
                (true, Some(Rollout::Complete)) => entry.stream = Some(Stream::Serving),
                (true, Some(Rollout::Failed(_))) => {
                    entry.end = Some(End { status: RunStatus::Failed, time: now, rows: None });
                }
                (true, _) => {}
                // Its pods serve until the next version is rolled out, and a rollback returns to them.
                (false, Some(Rollout::Progressing(_) | Rollout::Failed(_)))
                    if entry.stream == Some(Stream::Serving) => {}
                (false, _) => entry.stop(now),
            }
        }
        let stream = match rollout {
            Some(Rollout::Complete) => Some(Stream::Serving),
            Some(Rollout::Progressing(_)) => Some(Stream::Starting),
            Some(Rollout::Failed(_)) | None => return,
        };
        if let Some(digest) = digest.filter(|digest| !is_open && pulled == Some(*digest)) {
            let id = run_id(owner, digest, now);
            self.runs.push(Entry { id, digest: digest.to_owned(), start: Some(now), stream, ..Entry::default() });
        }
    }

    /// Gives each run without a subject the one for its digest. `None` means that the package wants no lineage.
    /// A run keeps its subject, so it ends with the data sets that it began with.
    pub fn describe(&mut self, subject_of: &dyn Fn(&str) -> Option<Subject>) {
        self.runs.retain_mut(|run| {
            if run.subject.is_some() {
                return true;
            }
            let Some(subject) = subject_of(&run.digest) else { return false };
            let packed = pack_within_limits(if run.stream.is_some() { subject.streaming() } else { subject });
            let key = hex::encode(&Sha256::digest(&packed)[..8]);
            self.subjects.insert(key.clone(), ByteString(packed));
            run.subject = Some(key);
            true
        });
    }

    /// Ends all open runs, since their PackageDeployment is gone.
    pub fn stop_all(&mut self, now: Timestamp) {
        self.runs.iter_mut().for_each(|run| run.stop(now));
    }

    /// The events that can be sent, in order.
    pub fn pending(&self) -> impl Iterator<Item = EventId> {
        self.runs.iter().filter(|run| run.subject.is_some()).flat_map(Entry::pending)
    }

    /// The number of events that wait for the package to be pulled.
    pub fn undescribed(&self) -> usize {
        self.runs.iter().filter(|run| run.subject.is_none()).flat_map(Entry::pending).count()
    }

    /// A pending event with its time. It is the same at each attempt. `None` if its subject is damaged.
    pub fn event(&self, id: &EventId) -> Option<(Event, Timestamp)> {
        let entry = self.runs.iter().find(|run| run.id == id.run)?;
        let subject = unpack(&self.subjects.get(entry.subject.as_ref()?)?.0)?;
        let End { status, time, rows } =
            if id.is_end { entry.end? } else { End { status: RunStatus::Running, time: entry.start?, rows: None } };
        let run =
            Run { uid: entry.id.clone(), completion_time: Some(Time(time)), records_processed: rows, ..Run::default() };
        Some((subject.event(&run, status, time), time))
    }
}

/// A UUID of version 8, since a stream has no Job whose UID could name its run.
fn run_id(owner: &str, digest: &str, start: Timestamp) -> String {
    let hex = hex::encode(Sha256::digest(format!("{owner} {digest} {start}")));
    format!("{}-{}-8{}-8{}-{}", &hex[..8], &hex[8..12], &hex[12..15], &hex[15..18], &hex[18..30])
}

/// A subject that is too large loses its columns, and then its data sets.
fn pack_within_limits(mut subject: Subject) -> Vec<u8> {
    if let Some(packed) = pack(&subject) {
        return packed;
    }
    subject.inputs.iter_mut().chain(&mut subject.outputs).for_each(|data_set| data_set.facets.clear());
    pack(&subject).or_else(|| pack(&Subject { inputs: Vec::new(), outputs: Vec::new(), ..subject })).unwrap_or_default()
}

fn pack(subject: &Subject) -> Option<Vec<u8>> {
    let text = serde_json::to_vec(subject).ok().filter(|text| text.len() <= MAX_SUBJECT_BYTES)?;
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(&text).ok()?;
    encoder.finish().ok().filter(|packed| packed.len() <= MAX_PACKED_BYTES)
}

fn unpack(packed: &[u8]) -> Option<Subject> {
    let mut text = Vec::new();
    GzDecoder::new(packed).take(MAX_SUBJECT_BYTES as u64).read_to_end(&mut text).ok()?;
    json::from_slice(&text).ok()
}

#[cfg(test)]
mod tests;
