//! Changes since the base of the store was written: whole records, appended. An appended entry
//! survives the end of this process, however it ends; only a power cut may take what the kernel has
//! not written yet.
//!
//! An entry is its length (4 bytes, little endian), the first 8 bytes of its SHA-256, and JSON. A
//! length of 0, or the first entry that is not whole, ends the journal. Later bytes are stale: the
//! file is written over and never shortened, so that its blocks stay its own when the disk is full.

use std::fs::{File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::Path;

use rustix::fs::{FallocateFlags, fallocate};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::files;
use super::record::StoredProject;

/// One change: the record as it is now; none when it is gone.
#[derive(Debug, Serialize, Deserialize)]
pub struct JournalEntry<R = StoredProject> {
    /// The version of the base that it follows. Entries for an older base are ignored.
    pub base: u64,
    /// The project.
    pub key: String,
    /// Its record.
    pub record: Option<R>,
}

/// The file.
#[derive(Debug)]
pub struct Journal {
    file: File,
    /// Where the next entry goes.
    end: u64,
    /// A failed append that could not be taken back: later entries would be lost behind it.
    broken: bool,
}

const HEAD: usize = 12;

/// The end marker: a length of zero.
const END: [u8; 4] = [0; 4];

/// Preallocated space, enough for hundreds of changes on a full disk.
const ROOM: u64 = 1 << 20;

impl Journal {
    /// Opens the journal and reads what is in it. A torn end is cut off.
    ///
    /// # Errors
    /// An error of the operating system.
    pub fn open(path: &Path) -> io::Result<(Self, Vec<JournalEntry>)> {
        let mut file = files::open(path, OpenOptions::new().read(true).write(true))?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes)?;
        let (entries, end) = read(&bytes);
        let is_torn = !bytes[end..].iter().take(END.len()).all(|byte| *byte == 0);
        let end = end as u64;
        if is_torn {
            tracing::warn!(
                journal.bytes = bytes.len() as u64 - end,
                "truncating an incomplete entry at the end of the journal"
            );
            file.set_len(end)?;
        }
        let journal = Self { file, end, broken: false };
        journal.keep_room();
        Ok((journal, entries))
    }

    /// Appends entries, all or none.
    ///
    /// # Errors
    /// The operating system's; nothing was appended then.
    pub fn append<R: Serialize>(&mut self, entries: &[JournalEntry<R>]) -> io::Result<()> {
        if self.broken {
            return Err(io::Error::other("an earlier write was interrupted and could not be rolled back"));
        }
        let mut bytes = Vec::new();
        for entry in entries {
            let json = serde_json::to_vec(entry)?;
            let length = u32::try_from(json.len()).map_err(io::Error::other)?;
            bytes.extend_from_slice(&length.to_le_bytes());
            bytes.extend_from_slice(&Sha256::digest(&json)[..8]);
            bytes.extend_from_slice(&json);
        }
        let length = bytes.len() as u64;
        bytes.extend_from_slice(&END);
        let written = self.file.seek(SeekFrom::Start(self.end)).and_then(|_| self.file.write_all(&bytes));
        if let Err(error) = written {
            self.broken = self.finish().or_else(|_| self.file.set_len(self.end)).is_err();
            return Err(error);
        }
        self.end += length;
        Ok(())
    }

    /// Ends the journal where its last entry does.
    fn finish(&mut self) -> io::Result<()> {
        self.file.seek(SeekFrom::Start(self.end)).and_then(|_| self.file.write_all(&END))
    }

    /// Preallocates space. A failure only makes a full disk fail sooner.
    fn keep_room(&self) {
        let _ = fallocate(&self.file, FallocateFlags::KEEP_SIZE, 0, ROOM);
    }

    /// Whether it has no entry.
    pub fn is_empty(&self) -> bool {
        self.end == 0
    }

    /// Forgets all entries: the base has them now.
    ///
    /// # Errors
    /// An error of the operating system.
    pub fn clear(&mut self) -> io::Result<()> {
        self.end = 0;
        self.finish().or_else(|_| self.file.set_len(0))?;
        self.broken = false;
        if self.file.metadata()?.len() > ROOM {
            self.file.set_len(ROOM)?;
        }
        self.keep_room();
        Ok(())
    }
}

/// The entries that are whole, and where they end.
fn read(bytes: &[u8]) -> (Vec<JournalEntry>, usize) {
    let (mut entries, mut end) = (Vec::new(), 0);
    while let Some((entry, length)) = first(&bytes[end..]) {
        entries.push(entry);
        end += length;
    }
    (entries, end)
}

fn first(bytes: &[u8]) -> Option<(JournalEntry, usize)> {
    let length = u32::from_le_bytes(bytes.get(..4)?.try_into().ok()?) as usize;
    let json = bytes.get(HEAD..HEAD.checked_add(length)?)?;
    if Sha256::digest(json)[..8] != bytes[4..HEAD] {
        return None;
    }
    Some((bko_base::json::from_slice(json).ok()?, HEAD + length))
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "tests read and write files")]
mod tests {
    use super::*;
    use crate::store::tests::record;

    fn entry(key: &str) -> JournalEntry {
        JournalEntry { base: 0, key: key.into(), record: Some(record(key)) }
    }

    fn keys(entries: &[JournalEntry]) -> Vec<&str> {
        entries.iter().map(|entry| entry.key.as_str()).collect()
    }

    #[test]
    fn every_cut_and_every_flipped_byte_leaves_the_entries_before_it() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("journal");
        let (mut journal, _) = Journal::open(&path).unwrap();
        journal.append(&[entry("p1")]).unwrap();
        let first = journal.end as usize;
        journal.append(&[entry("p2"), JournalEntry { base: 0, key: "p1".into(), record: None }]).unwrap();
        let bytes = std::fs::read(&path).unwrap();
        assert_eq!(keys(&read(&bytes).0), ["p1", "p2", "p1"]);
        for cut in 0..bytes.len() {
            let (entries, end) = read(&bytes[..cut]);
            assert!(end <= cut && (cut < first || keys(&entries)[0] == "p1"), "cut at {cut}");
        }
        for at in first..bytes.len() {
            let mut flipped = bytes.clone();
            flipped[at] ^= 0x10;
            assert_eq!(keys(&read(&flipped).0)[0], "p1", "flipped at {at}");
        }
    }

    #[test]
    fn a_torn_end_is_cut_and_written_over() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("journal");
        let (mut journal, _) = Journal::open(&path).unwrap();
        journal.append(&[entry("p1"), entry("p2")]).unwrap();
        let whole = std::fs::read(&path).unwrap();
        std::fs::write(&path, &whole[..whole.len() - END.len() - 3]).unwrap();
        let (mut journal, entries) = Journal::open(&path).unwrap();
        assert_eq!(keys(&entries), ["p1"]);
        journal.append(&[entry("p3")]).unwrap();
        assert_eq!(keys(&Journal::open(&path).unwrap().1), ["p1", "p3"]);
        journal.clear().unwrap();
        journal.append(&[entry("p4")]).unwrap();
        assert_eq!(keys(&Journal::open(&path).unwrap().1), ["p4"]);
    }

    #[test]
    fn what_was_forgotten_stays_so_and_leaves_its_room() {
        use std::os::unix::fs::MetadataExt as _;
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("journal");
        let (mut journal, _) = Journal::open(&path).unwrap();
        let blocks = || std::fs::metadata(&path).unwrap().blocks() * 512;
        let before = blocks();
        // The entries have equal lengths, so a new one ends exactly where an old one begins.
        journal.append(&[entry("p1"), entry("p2"), entry("p3")]).unwrap();
        journal.clear().unwrap();
        assert_eq!(keys(&Journal::open(&path).unwrap().1), [""; 0]);
        journal.append(&[entry("p4")]).unwrap();
        assert_eq!(keys(&Journal::open(&path).unwrap().1), ["p4"]);
        // Not every file system can set room aside.
        assert!(blocks() >= before, "{} of {before}", blocks());
    }

    #[test]
    fn a_full_disk_leaves_the_journal_as_it_was() {
        // A device that is always full.
        let file = OpenOptions::new().read(true).write(true).open("/dev/full").unwrap();
        let mut journal = Journal { file, end: 0, broken: false };
        let error = journal.append(&[entry("p1")]).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::StorageFull);
        assert!(journal.is_empty());
    }
}
