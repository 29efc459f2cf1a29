//! The builds of a daemon on its cache's volume, within bounds. The oldest make room.
//!
//! `index.json` lists them. Each has `NAME.log`, and `NAME.report` or, until it has ended, `NAME.checkpoint`.
#![expect(clippy::disallowed_methods, reason = "shell: the key of the fingerprints is random")]

use std::collections::HashSet;
use std::io;
use std::os::unix::fs::FileExt as _;

use bko_farm_history_core::feed::{ANSWER_BYTES, Offer};
use bko_farm_history_core::harvest::{Checkpoint, Fingerprints, Tally};
use bko_farm_history_core::report::{Line, Report};
use jiff::Timestamp;
use rustix::io::Errno;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::Place;
use super::folder::{Folder, remove_inherited};
use super::frames::{self, Cursor};
use crate::prune::Volume;
use crate::upkeep;

/// Of all files. A spool of a later version is left alone.
const VERSION: u32 = 1;

const INDEX: &str = "index.json";
const INDEX_BYTES: usize = 4 << 20;

const LOG: &str = "log";
const REPORT: &str = "report";
const CHECKPOINT: &str = "checkpoint";

/// The most builds that have ended.
const BUILDS: usize = 500;

/// The most reports that are held in memory because the volume has no room.
const HELD: usize = 8;

pub(super) struct Spool {
    place: Place,
    folder: Folder,
    index: Index,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Index {
    version: u32,
    /// Builds that began until then have been here, or are another project's.
    passed_until: Option<Timestamp>,
    fingerprints: Fingerprints,
    /// By their begin.
    builds: Vec<Entry>,
}

#[derive(Deserialize)]
struct Versioned {
    version: u32,
}

#[derive(Default, Serialize, Deserialize)]
struct Entry {
    reference: String,
    started: Timestamp,
    #[serde(skip)]
    state: EntryState,
}

#[derive(Default)]
struct EntryState {
    is_final: bool,
    log_bytes: u64,
    /// Those of its report or its checkpoint.
    other_bytes: u64,
    cursor: Cursor,
    held: Option<Box<Report>>,
}

/// A client chooses the reference, so it is no name for a file.
fn file(reference: &str, kind: &str) -> String {
    format!("{}.{kind}", hex::encode(&Sha256::digest(reference)[..12]))
}

fn is_nearly_full(volume: &Volume) -> bool {
    volume.bytes_available < (volume.bytes_total / 20).min(1 << 30) || volume.inode_ratio() > 0.95
}

impl Spool {
    /// Builds before `now` are passed over if the cache turns out to be a copy.
    pub(super) fn open(place: Place, now: Timestamp) -> io::Result<Self> {
        let is_copy = remove_inherited(&place.cache_dir, &place.owner)?;
        let folder = Folder::new(&place.cache_dir, &place.owner)?;
        let index = Index::read(&folder)?;
        let mut spool = Self { place, folder, index };
        spool.take_stock();
        // A clock that was ahead must not hide builds.
        spool.index.passed_until = if is_copy { Some(now) } else { spool.index.passed_until.min(Some(now)) };
        if is_copy {
            spool.save_index();
        }
        Ok(spool)
    }

    /// Makes the index and the files agree. A kill can come between two writes.
    fn take_stock(&mut self) {
        let folder = &self.folder;
        let mut wanted = HashSet::from([INDEX, ".", ".."].map(str::to_owned));
        self.index.builds.retain_mut(|Entry { reference, state, .. }| {
            state.is_final = folder.size(&file(reference, REPORT)) > 0;
            let (log, other) =
                (file(reference, LOG), file(reference, if state.is_final { REPORT } else { CHECKPOINT }));
            (state.log_bytes, state.other_bytes) = (folder.size(&log), folder.size(&other));
            if state.other_bytes > 0 {
                wanted.extend([log, other]);
            }
            state.other_bytes > 0
        });
        folder.names().filter(|name| !wanted.contains(name)).for_each(|name| folder.remove(&name));
    }

    pub(super) fn offers(&self) -> Vec<Offer> {
        let offer = |entry: &Entry| Offer { reference: entry.reference.clone(), is_final: entry.state.is_final };
        self.index.builds.iter().map(offer).collect()
    }

    /// Whether a build that has ended is still to be read.
    pub(super) fn lacks(&self, reference: &str, started: Timestamp) -> bool {
        self.state(reference).map_or(Some(started) > self.index.passed_until, |state| !state.is_final)
    }

    pub(super) fn is_final(&self, reference: &str) -> bool {
        self.state(reference).is_some_and(|state| state.is_final)
    }

    pub(super) fn fingerprints(&mut self) -> &mut Fingerprints {
        &mut self.index.fingerprints
    }

    /// Lists a build, unless it is listed.
    pub(super) fn add(&mut self, reference: &str, started: Timestamp) {
        if self.state(reference).is_none() {
            let at = self.index.builds.partition_point(|entry| entry.started <= started);
            self.index.builds.insert(at, Entry { reference: reference.to_owned(), started, ..Entry::default() });
            self.save_index();
        }
    }

    /// What an earlier reader has left of a build. Further lines follow the counted ones.
    pub(super) fn recover(&mut self, reference: &str) -> (Option<Checkpoint>, Tally) {
        let log = self.folder.for_reading(&file(reference, LOG));
        let (tally, end) = log.map(|log| frames::tally(&log)).unwrap_or_default();
        if let Some(state) = self.state_mut(reference) {
            (state.log_bytes, state.cursor) = (end, Cursor::default());
        }
        (self.unpack(&file(reference, CHECKPOINT)).ok(), tally)
    }

    /// Adds lines to a log, and says whether they had room. Logs leave a tenth of the spool to reports.
    pub(super) fn append(&mut self, reference: &str, lines: &[Line]) -> bool {
        let Some(end) = self.state(reference).map(|state| state.log_bytes) else { return false };
        let Ok(frame) = frames::frame(lines) else { return false };
        let length = frame.len() as u64;
        let write = |folder: &Folder| {
            let log = folder.for_writing(&file(reference, LOG))?;
            log.set_len(end)?;
            log.write_all_at(&frame, end)
        };
        let is_written = self.make_room(length + self.place.bytes / 10) && noted(write(&self.folder));
        if let Some(state) = self.state_mut(reference).filter(|_| is_written) {
            state.log_bytes += length;
        }
        is_written
    }

    pub(super) fn checkpoint(&mut self, reference: &str, checkpoint: &Checkpoint) {
        self.save(reference, CHECKPOINT, checkpoint);
    }

    /// Makes a build final.
    pub(super) fn finish(&mut self, report: Report) {
        let reference = report.summary.reference.clone();
        let is_saved = self.save(&reference, REPORT, &report);
        if is_saved {
            self.folder.remove(&file(&reference, CHECKPOINT));
        }
        if let Some(state) = self.state_mut(&reference) {
            (state.is_final, state.held) = (true, (!is_saved).then(|| Box::new(report)));
        }
        let held: Vec<_> = self.index.builds.iter().filter(|entry| entry.state.held.is_some()).collect();
        if held.len() > HELD {
            self.remove(&held[0].reference.clone());
        }
        if self.index.builds.iter().filter(|entry| entry.state.is_final).count() > BUILDS {
            self.evict();
        }
        // It has the recipes of this build's steps.
        self.save_index();
    }

    /// Removes the log of a build that has ended. Its report stays, so the build is not read again.
    pub(super) fn erase_log(&mut self, reference: &str) -> io::Result<()> {
        if self.state(reference).is_some_and(|state| !state.is_final) {
            return Err(io::Error::other("the build is still being read"));
        }
        self.folder.remove(&file(reference, LOG));
        if self.folder.size(&file(reference, LOG)) > 0 {
            return Err(io::Error::other("the log file cannot be removed"));
        }
        if let Some(state) = self.state_mut(reference) {
            (state.log_bytes, state.cursor) = (0, Cursor::default());
        }
        Ok(())
    }

    pub(super) fn remove(&mut self, reference: &str) {
        self.index.builds.retain(|entry| entry.reference != reference);
        for kind in [REPORT, CHECKPOINT, LOG] {
            self.folder.remove(&file(reference, kind));
        }
    }

    /// The final report, or else that of the checkpoint. A final one that is damaged is not offered again.
    pub(super) fn report(&mut self, reference: &str) -> io::Result<Option<Report>> {
        let Some(state) = self.state(reference) else { return Ok(None) };
        if !state.is_final {
            return Ok(self.unpack(&file(reference, CHECKPOINT)).ok().map(|checkpoint: Checkpoint| checkpoint.report));
        }
        if let Some(held) = &state.held {
            return Ok(Some(Report::clone(held)));
        }
        match self.unpack(&file(reference, REPORT)) {
            Err(error) if !may_pass(&error) => {
                self.remove(reference);
                Ok(None)
            }
            read => read.map(Some),
        }
    }

    pub(super) fn log(&mut self, reference: &str, from: u32) -> io::Result<Vec<Line>> {
        let log = self.folder.for_reading(&file(reference, LOG));
        match self.state_mut(reference).filter(|state| state.log_bytes > 0) {
            Some(state) => Ok(frames::read(&log?, from, &mut state.cursor)),
            None => Ok(Vec::new()),
        }
    }

    fn state(&self, reference: &str) -> Option<&EntryState> {
        self.index.builds.iter().find(|entry| entry.reference == reference).map(|entry| &entry.state)
    }

    fn state_mut(&mut self, reference: &str) -> Option<&mut EntryState> {
        self.index.builds.iter_mut().find(|entry| entry.reference == reference).map(|entry| &mut entry.state)
    }

    fn unpack<T: DeserializeOwned>(&self, name: &str) -> io::Result<T> {
        frames::unpack(&self.folder.read(name, ANSWER_BYTES)?)
    }

    fn save(&mut self, reference: &str, kind: &str, value: &impl Serialize) -> bool {
        let Ok(packed) = frames::pack(value) else { return false };
        let length = packed.len() as u64;
        let is_saved = self.make_room(length) && noted(self.folder.replace(&file(reference, kind), &packed));
        if let Some(state) = self.state_mut(reference).filter(|_| is_saved) {
            state.other_bytes = length;
        }
        is_saved
    }

    fn save_index(&self) {
        if self.volume_has_room() {
            let json = serde_json::to_vec(&self.index).map_err(io::Error::from);
            noted(json.and_then(|json| self.folder.replace(INDEX, &json)));
        }
    }

    fn volume_has_room(&self) -> bool {
        upkeep::volume(&self.place.cache_dir).is_ok_and(|volume| !is_nearly_full(&volume))
    }

    fn make_room(&mut self, bytes: u64) -> bool {
        let used = |spool: &Self, with_final: bool| {
            let states =
                spool.index.builds.iter().map(|entry| &entry.state).filter(|state| with_final || !state.is_final);
            states.fold(bytes, |sum, state| sum.saturating_add(state.log_bytes).saturating_add(state.other_bytes))
        };
        if used(self, false) > self.place.bytes || !self.volume_has_room() {
            return false;
        }
        let mut has_evicted = false;
        while used(self, true) > self.place.bytes && self.evict() {
            has_evicted = true;
        }
        if has_evicted {
            self.save_index();
        }
        true
    }

    /// Removes the oldest final build for good, if there is one.
    fn evict(&mut self) -> bool {
        let Some(oldest) = self.index.builds.iter().find(|entry| entry.state.is_final) else { return false };
        let (reference, started) = (oldest.reference.clone(), oldest.started);
        self.index.passed_until = self.index.passed_until.max(Some(started));
        self.remove(&reference);
        true
    }
}

impl Index {
    /// One that is missing or damaged begins anew. The daemon's own history refills it.
    fn read(folder: &Folder) -> io::Result<Self> {
        let json = match folder.read(INDEX, INDEX_BYTES) {
            Err(error) if may_pass(&error) => return Err(error),
            read => read.unwrap_or_default(),
        };
        if let Ok(Versioned { version }) = bko_base::json::from_slice(&json)
            && version > VERSION
        {
            return Err(io::Error::other(format!(
                "the spool was written by a newer release, in format version {version}"
            )));
        }
        bko_base::json::from_slice(&json).or_else(|_| {
            let mut key = [0; 32];
            getrandom::fill(&mut key).map_err(io::Error::other)?;
            Ok(Self { version: VERSION, passed_until: None, fingerprints: Fingerprints::new(key), builds: Vec::new() })
        })
    }
}

/// Whether a read has failed for another reason than its file.
fn may_pass(error: &io::Error) -> bool {
    matches!(Errno::from_io_error(error), Some(Errno::IO | Errno::MFILE | Errno::NFILE | Errno::NOMEM))
}

/// A write that fails costs history, and nothing else.
fn noted(written: io::Result<()>) -> bool {
    written.inspect_err(|error| tracing::debug!(%error, "cannot write to the spool of builds")).is_ok()
}

#[cfg(test)]
mod tests;
