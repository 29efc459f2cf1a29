//! Disk space reserved for pruning. BuildKit writes its databases even to prune, so a full volume
//! would stay full. Deleting a placeholder file then frees the space.

use std::fs::OpenOptions;
use std::io;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use rustix::fs::{FallocateFlags, fallocate};

use super::prune::Volume;

const NAME: &str = ".bko-reserve";
/// Enough for a database that grows by 16 MiB at a time, on volumes of a usual size.
const MOST: u64 = 64 << 20;
const LEAST: u64 = 4 << 20;
/// The file is created only while this many times its size is free.
const PLENTY: u64 = 4;

/// The file on the cache's volume.
#[derive(Debug)]
pub struct Reserve {
    path: PathBuf,
}

impl Reserve {
    /// The reserve on the volume of `cache_dir`.
    pub fn new(cache_dir: &Path) -> Self {
        Self { path: cache_dir.join(NAME) }
    }

    /// Makes the file, unless it is there or there is too little room for it.
    ///
    /// # Errors
    /// The volume cannot be written.
    pub fn keep(&self, volume: &Volume) -> io::Result<()> {
        let bytes = (volume.bytes_total / 100).clamp(LEAST, MOST);
        if volume.bytes_available < bytes * PLENTY || self.path.exists() {
            return Ok(());
        }
        let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&self.path)?;
        match fallocate(file, FallocateFlags::empty(), 0, bytes) {
            Ok(()) => Ok(()),
            Err(error) => {
                // A file without blocks would only look like a reserve.
                std::fs::remove_file(&self.path)?;
                Err(error.into())
            }
        }
    }

    /// Gives the room back. False when there was none.
    ///
    /// # Errors
    /// The file cannot be removed.
    pub fn give(&self) -> io::Result<bool> {
        match std::fs::remove_file(&self.path) {
            Ok(()) => Ok(true),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            Err(error) => Err(error),
        }
    }
}
