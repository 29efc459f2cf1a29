//! Finds SQLite databases by their header, and names the files that belong to one. IO: reads files.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use percent_encoding::{NON_ALPHANUMERIC, percent_encode};
use rusqlite::{Connection, OpenFlags};
use rustix::fs::{Mode, OFlags};

const MAGIC: &[u8; 16] = b"SQLite format 3\0";
pub(super) const WAL: &str = "-wal";
pub(super) const SHM: &str = "-shm";
pub(super) const JOURNAL: &str = "-journal";
/// What SQLite appends to a database's name for the files that it keeps beside it.
pub(super) const SIDECARS: [&str; 3] = [WAL, SHM, JOURNAL];

/// The databases below `volume`, by their path in it. What cannot be read is skipped, since restic reports it.
pub(super) fn find(volume: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut folders = vec![PathBuf::new()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(volume.join(&folder)).into_iter().flatten().flatten() {
            let path = folder.join(entry.file_name());
            match entry.file_type() {
                Ok(kind) if kind.is_dir() && path != Path::new("lost+found") => folders.push(path),
                Ok(kind) if kind.is_file() && is_database(&entry.path()) => found.push(path),
                _ => {}
            }
        }
    }
    found.sort();
    found
}

fn is_database(path: &Path) -> bool {
    head(path).is_ok_and(|head| head == Some(*MAGIC))
}

pub(super) fn sidecar(database: &Path, suffix: &str) -> PathBuf {
    let mut name = database.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}

/// Opens a regular file for reading, if there is one. It does not wait for the writer of a pipe.
pub(super) fn open(path: &Path) -> io::Result<Option<File>> {
    let flags = OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC;
    match rustix::fs::open(path, flags, Mode::empty()).map(File::from).map_err(io::Error::from) {
        Ok(file) => Ok(file.metadata()?.is_file().then_some(file)),
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::InvalidFilename) => Ok(None),
        Err(error) => Err(error),
    }
}

/// The first bytes of a file, if it has that many.
pub(super) fn head<const N: usize>(path: &Path) -> io::Result<Option<[u8; N]>> {
    let Some(file) = open(path)? else { return Ok(None) };
    let mut bytes = [0; N];
    match file.read_exact_at(&mut bytes, 0) {
        Err(error) if error.kind() == ErrorKind::UnexpectedEof => Ok(None),
        read => read.map(|()| Some(bytes)),
    }
}

/// The header of a database's write-ahead log. Its salts change whenever the log starts over.
pub(super) fn wal_header(database: &Path) -> io::Result<Option<[u8; 32]>> {
    Ok(head::<32>(&sidecar(database, WAL))?.filter(|header| header.starts_with(&[0x37, 0x7f, 0x06])))
}

/// Opens a database of the volume with these URI parameters.
pub(super) fn connect_read_only(path: &Path, parameters: &str) -> rusqlite::Result<Connection> {
    let uri = format!("file:{}?{parameters}", percent_encode(path.as_os_str().as_bytes(), NON_ALPHANUMERIC));
    Connection::open_with_flags(uri, OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_URI)
}

/// What changes when a file is written or replaced.
#[derive(Clone, Copy, PartialEq)]
pub(super) struct Stamp {
    pub(super) inode: u64,
    pub(super) size: u64,
    modified: (i64, i64),
}

impl Stamp {
    pub(super) fn of(path: &Path) -> Option<Self> {
        let file = fs::metadata(path).ok()?;
        Some(Self { inode: file.ino(), size: file.len(), modified: (file.mtime(), file.mtime_nsec()) })
    }

    /// The stamps of the files that hold a database's data.
    pub(super) fn of_database(path: &Path) -> [Option<Self>; 3] {
        ["", WAL, JOURNAL].map(|suffix| Self::of(&sidecar(path, suffix)))
    }
}
