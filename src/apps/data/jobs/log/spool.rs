//! The folder between `receive` and `ship`. It holds only what the server's slot holds too, so losing it loses nothing.
//!
//! Each connection to the server is a session with a folder of its own, so the files of two servers never mix.

use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;

use anyhow::Context as _;
use bko_apps_data_core::dump::log::{Chain, Piece, SEGMENT, segment_name, segment_position};
use jiff::Timestamp;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::job::Job;

const PROGRESS: &str = "progress.json";
const ANSWER: &str = "answer.json";
/// How `pg_receivewal` ends the name of the segment that it is writing.
const PARTIAL: &str = ".partial";
const MOST_MARKS: usize = 1024;

/// What `receive` tells `ship`.
#[derive(Clone, PartialEq, Deserialize, Serialize)]
pub(super) struct Progress {
    pub(super) session: String,
    pub(super) chain: Chain,
    /// The spool has the log from here, where a segment begins.
    pub(super) start: u64,
    /// It has it up to here.
    pub(super) received: u64,
    /// The server has it up to here.
    pub(super) flushed: u64,
    /// The log up to each position has every commit that was acknowledged before its time.
    pub(super) marks: Vec<(u64, Timestamp)>,
}

impl Progress {
    /// Adds the newest mark, and forgets those that say less than another about what follows `stored`.
    pub(super) fn mark(&mut self, time: Timestamp, stored: u64) {
        if self.marks.last().is_none_or(|(_, last)| *last < time) {
            self.marks.pop_if(|(position, _)| *position == self.flushed);
            self.marks.push((self.flushed, time));
        }
        let passed = self.marks.partition_point(|(position, _)| *position <= stored);
        self.marks.drain(..passed.saturating_sub(1));
        if self.marks.len() > MOST_MARKS {
            self.marks = self.marks.iter().step_by(2).copied().collect();
        }
    }

    /// The latest time before which the log up to this position has every commit.
    pub(super) fn until(&self, position: u64) -> Option<Timestamp> {
        self.marks.iter().rfind(|(marked, _)| *marked <= position).map(|(_, time)| *time)
    }
}

/// What `ship` tells `receive`.
#[derive(Deserialize, Serialize)]
pub(super) enum Answer {
    /// The place has the log up to this position.
    Stored(u64),
    /// The server's log does not continue what the place has of this chain.
    Diverged,
}

pub(super) struct Spool(PathBuf);

impl Spool {
    pub(super) fn of(job: &Job<'_>) -> Self {
        Self(job.work.join("spool"))
    }

    /// Where `pg_receivewal` writes.
    pub(super) fn folder(&self, progress: &Progress) -> PathBuf {
        self.0.join(&progress.session)
    }

    /// Removes what earlier sessions have left.
    pub(super) fn begin(&self, progress: &Progress) -> anyhow::Result<()> {
        let _ = fs::remove_file(self.0.join(PROGRESS));
        let _ = fs::remove_dir_all(&self.0);
        fs::create_dir_all(self.folder(progress)).context("cannot make the spool")
    }

    fn read<T: DeserializeOwned>(&self, name: &str) -> Option<T> {
        bko_base::json::from_slice(&fs::read(self.0.join(name)).ok()?).ok()
    }

    fn write(&self, name: &str, value: &impl Serialize) -> anyhow::Result<()> {
        let draft = self.0.join(format!("{name}.new"));
        let written =
            fs::write(&draft, serde_json::to_vec(value)?).and_then(|()| fs::rename(&draft, self.0.join(name)));
        written.context("cannot write to the spool")
    }

    pub(super) fn progress(&self) -> Option<Progress> {
        self.read(PROGRESS)
    }

    pub(super) fn tell(&self, progress: &Progress) -> anyhow::Result<()> {
        self.write(PROGRESS, progress)
    }

    /// The answer in this session.
    pub(super) fn answer(&self, progress: &Progress) -> Option<Answer> {
        self.read::<(String, Answer)>(ANSWER).filter(|(session, _)| *session == progress.session).map(|both| both.1)
    }

    pub(super) fn reply(&self, progress: &Progress, answer: Answer) -> anyhow::Result<()> {
        self.write(ANSWER, &(&progress.session, answer))
    }

    fn files(&self, progress: &Progress, position: u64) -> [PathBuf; 2] {
        let name = segment_name(progress.chain.timeline, position);
        ["", PARTIAL].map(|suffix| self.folder(progress).join(format!("{name}{suffix}")))
    }

    /// Makes sure that `pg_receivewal` begins no earlier and no later than it must. It goes on from its newest file.
    pub(super) fn seed(&self, progress: &Progress) -> anyhow::Result<()> {
        let [whole, partial] = self.files(progress, progress.start);
        if !whole.exists() && !partial.exists() {
            File::create(partial).context("cannot write to the spool")?;
        }
        Ok(())
    }

    /// Deletes the whole segments before the start. Returns where the newest of the others ends.
    pub(super) fn sweep(&self, progress: &Progress) -> anyhow::Result<u64> {
        let mut end = progress.start;
        for entry in fs::read_dir(self.folder(progress)).context("cannot read the spool")? {
            let entry = entry?;
            match entry.file_name().to_str().and_then(segment_position) {
                Some(position) if position < progress.start => fs::remove_file(entry.path())?,
                Some(position) => end = end.max(position + SEGMENT),
                None => {}
            }
        }
        Ok(end)
    }

    /// The bytes of a piece that was received.
    pub(super) fn bytes(&self, progress: &Progress, piece: &Piece) -> anyhow::Result<Vec<u8>> {
        let mut bytes = vec![0; usize::try_from(piece.bytes())?];
        if !bytes.is_empty() {
            // The file is renamed when it is whole.
            let [whole, partial] = self.files(progress, piece.from);
            let file = File::open(partial).or_else(|_| File::open(whole));
            file.and_then(|file| file.read_exact_at(&mut bytes, piece.from % SEGMENT))
                .context("cannot read the spool")?;
        }
        Ok(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marks_stay_few_and_never_claim_too_much() {
        let time = |second| Timestamp::from_second(second).unwrap();
        let chain = Chain { begun: time(0), system: 1, timeline: 1 };
        let mut progress = Progress { session: String::new(), chain, start: 0, received: 0, flushed: 0, marks: vec![] };
        for (flushed, second) in [(10, 1), (10, 2), (20, 2), (30, 1), (40, 5)] {
            progress.flushed = flushed;
            progress.mark(time(second), 0);
        }
        assert_eq!([9, 39, 40].map(|position| progress.until(position)), [None, Some(time(2)), Some(time(5))]);
        for second in 6..5000_u64 {
            progress.flushed = second * 10;
            progress.mark(time(second.cast_signed()), 45);
        }
        assert!(progress.marks.len() <= MOST_MARKS && progress.marks[0] == (40, time(5)));
        assert_eq!(progress.until(49_990), Some(time(4999)));
    }
}
