//! Copies the files of a database that may be in use, in a state from which SQLite recovers. IO: files and their locks.
//!
//! SQLite's backup API will not do: on a read-only mount it cannot open a database that needs recovery, and it never
//! gets past an exclusive lock. So the bytes are copied, and a copy counts if one of these holds:
//!
//! - The write-ahead log was copied after the database, and has not started over meanwhile. Then it has every page that
//!   a checkpoint wrote during the copy.
//! - The database and its rollback journal have not changed during the copy.
//!
//! A read lock makes that so. Where none can be had, the copy is repeated until it counts.

use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, Read as _, Seek as _};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::Path;
use std::time::{Duration, Instant};

use rusqlite::{Connection, ErrorCode};
use rustix::fs::{FlockOperation, fcntl_lock};

use super::files::{self, JOURNAL, SHM, SIDECARS, Stamp, WAL, sidecar};
use crate::job::CHUNK;
use crate::space::{self, Priority};

/// A database is given up after both this time and this many attempts.
const COPY_TIMEOUT: Duration = Duration::from_secs(60);
const MIN_ATTEMPTS: u32 = 4;
const RETRY_INTERVAL: Duration = Duration::from_millis(50);
const LOCK_TIMEOUT: Duration = Duration::from_secs(1);
/// SQLite's own backoff would miss the short gaps between the commits of a busy app.
const LOCK_INTERVAL: Duration = Duration::from_millis(1);
/// The byte of the database's header that is 2 in WAL mode.
const READ_VERSION_OFFSET: u64 = 19;

/// Copies `source` and its journal to `target`. Returns false if it kept changing.
pub(super) fn consistently(source: &Path, target: &Path) -> io::Result<bool> {
    let started = Instant::now();
    let mut attempts = 0;
    while attempts < MIN_ATTEMPTS || started.elapsed() < COPY_TIMEOUT {
        // Closing any descriptor of a file drops the process's locks on it, so this one serves a whole attempt.
        let database = files::open(source)?.ok_or(io::ErrorKind::NotFound)?;
        let mut version = [0];
        database.read_at(&mut version, READ_VERSION_OFFSET)?;
        let attempt = Attempt { source, target, database };
        let is_consistent = if version == [2] || files::wal_header(source)?.is_some() {
            attempt.in_wal_mode()?
        } else {
            attempt.in_rollback_mode(attempts > 0, started.elapsed() < COPY_TIMEOUT / 2)?
        };
        let inode = attempt.database.metadata()?.ino();
        if is_consistent && Stamp::of(source).is_some_and(|now| now.inode == inode) {
            return Ok(true);
        }
        drop(attempt);
        attempts += 1;
        std::thread::sleep(RETRY_INTERVAL);
    }
    Ok(false)
}

/// Deletes a copy with its journals.
pub(super) fn discard(target: &Path) -> io::Result<()> {
    let paths = [""].into_iter().chain(SIDECARS).map(|suffix| sidecar(target, suffix));
    paths.filter(|path| path.exists()).try_for_each(fs::remove_file)
}

struct Attempt<'a> {
    source: &'a Path,
    target: &'a Path,
    database: File,
}

impl Attempt<'_> {
    /// In this mode a reader delays no writer.
    fn in_wal_mode(&self) -> io::Result<bool> {
        let is_open = [WAL, SHM].iter().all(|suffix| sidecar(self.source, suffix).is_file());
        let reader = is_open.then(|| begin_reading(self.source).ok()).flatten();
        if reader.is_none() {
            // This keeps an app that connects for each request from deleting the log when it disconnects.
            let _ = fcntl_lock(&self.database, FlockOperation::NonBlockingLockShared);
        }
        // A log that was fully checkpointed when the reader began may start over, but only once.
        Ok(self.copy_with_wal()? || self.copy_with_wal()?)
    }

    fn copy_with_wal(&self) -> io::Result<bool> {
        let before = Stamp::of(self.source);
        let header = files::wal_header(self.source)?;
        self.copy_database()?;
        if header.is_none() {
            return self.is_unchanged(before);
        }
        self.copy_sidecar(WAL)?;
        Ok(files::wal_header(self.source)? == header)
    }

    /// In this mode a reader delays every commit, so the lock is held only after a copy without it has failed.
    fn in_rollback_mode(&self, holds_lock: bool, awaits_writer: bool) -> io::Result<bool> {
        let reader = begin_reading(self.source);
        let before = Stamp::of(self.source);
        let journal = sidecar(self.source, JOURNAL);
        if reader.is_ok() && holds_lock {
            // No writer can have touched the database, so a journal has nothing to undo.
            self.copy_database()?;
            return Ok(Stamp::of(self.source) == before);
        }
        // A writer whose journal is in its memory may have written half of a transaction.
        if awaits_writer && reader.as_ref().is_err_and(is_busy) && !journal.exists() {
            return Ok(false);
        }
        drop(reader);
        self.copy_database()?;
        let is_journal_whole = match self.copy_sidecar(JOURNAL)? {
            Some(journal) => has_same_bytes(&journal, &sidecar(self.target, JOURNAL))?,
            None => true,
        };
        Ok(is_journal_whole && self.is_unchanged(before)?)
    }

    fn copy_database(&self) -> io::Result<()> {
        discard(self.target)?;
        copy_bytes(&self.database, self.target)
    }

    /// Returns the original, if there is one.
    fn copy_sidecar(&self, suffix: &str) -> io::Result<Option<File>> {
        let Some(file) = files::open(&sidecar(self.source, suffix))? else { return Ok(None) };
        copy_bytes(&file, &sidecar(self.target, suffix))?;
        Ok(Some(file))
    }

    /// File times are too coarse to show every write, so the bytes are compared too.
    fn is_unchanged(&self, before: Option<Stamp>) -> io::Result<bool> {
        Ok(Stamp::of(self.source) == before && has_same_bytes(&self.database, self.target)?)
    }
}

/// Opens a read transaction, which lasts until the connection is dropped. It does not parse the schema.
fn begin_reading(path: &Path) -> rusqlite::Result<Connection> {
    let connection = files::connect_read_only(path, "readonly_shm=1")?;
    connection.busy_timeout(Duration::ZERO)?;
    connection.execute_batch("BEGIN")?;
    let started = Instant::now();
    loop {
        match connection.query_row("PRAGMA schema_version", [], |_| Ok(())) {
            Err(error) if is_busy(&error) && started.elapsed() < LOCK_TIMEOUT => std::thread::sleep(LOCK_INTERVAL),
            read => return read.map(|()| connection),
        }
    }
}

fn is_busy(error: &rusqlite::Error) -> bool {
    error.sqlite_error_code() == Some(ErrorCode::DatabaseBusy)
}

/// Stops at the file's present length, since a log may grow as fast as it is read.
fn copy_bytes(mut source: &File, target: &Path) -> io::Result<()> {
    /// The free space is checked after so many bytes, since other Jobs may be writing too.
    const PART: u64 = 64 << 20;
    source.rewind()?;
    let (length, mut file) = (source.metadata()?.len(), File::create(target)?);
    for written in (0..length).step_by(PART as usize) {
        if written > 0 {
            space::check(target, Priority::Optional, written, 0).map_err(space::into_io)?;
        }
        io::copy(&mut source.take(PART.min(length - written)), &mut file)?;
    }
    Ok(())
}

fn has_same_bytes(mut source: &File, copy: &Path) -> io::Result<bool> {
    source.rewind()?;
    let mut source = BufReader::with_capacity(CHUNK, source);
    let mut copy = BufReader::with_capacity(CHUNK, File::open(copy)?);
    loop {
        let (left, right) = (source.fill_buf()?, copy.fill_buf()?);
        let count = left.len().min(right.len());
        if count == 0 || left[..count] != right[..count] {
            return Ok(left.is_empty() && right.is_empty());
        }
        source.consume(count);
        copy.consume(count);
    }
}
