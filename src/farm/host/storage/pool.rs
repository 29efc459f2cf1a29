//! The record by which a state folder knows that its caches are datasets, and the room of their pool.
#![expect(clippy::disallowed_methods, reason = "shell: reads the record")]

use std::io;
use std::path::{Path, PathBuf};

use bko_farm_companion::prune::Volume;
use bko_farm_companion::upkeep;
use serde::{Deserialize, Serialize};

use super::StorageError;
use crate::certificates::replace;

/// An empty dataset without a quota, beside the caches. `statfs` on it tells what the pool has left. No key has a `_`.
pub(super) const GAUGE: &str = "_pool";

const FILE: &str = "zfs.json";
const VERSION: u32 = 1;

/// Where the datasets of a farm are.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pool {
    version: u32,
    /// Their parent.
    pub dataset: String,
    /// The size of the pool, or the least quota above them.
    pub bytes: u64,
    #[serde(skip)]
    caches: PathBuf,
}

impl Pool {
    pub(super) fn new(caches: &Path, dataset: &str, bytes: u64) -> Self {
        Self { version: VERSION, dataset: dataset.to_owned(), bytes, caches: caches.to_owned() }
    }

    /// The record in a folder of caches, if it has one.
    ///
    /// # Errors
    /// When it cannot be read, or is of a newer release.
    pub fn read(caches: &Path) -> Result<Option<Self>, StorageError> {
        let file = Self::file(caches);
        let failed = |error| StorageError::Folder(file.clone(), error);
        let pool: Self = match std::fs::read(&file) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            read => bko_base::json::from_slice(&read.map_err(failed)?).map_err(|error| {
                failed(io::Error::other(format!(
                    "{error}; remove the file, and set the parent dataset with --zfs-dataset"
                )))
            })?,
        };
        if pool.version != VERSION {
            return Err(failed(io::Error::other(format!(
                "the file has version {}; run a newer release",
                pool.version
            ))));
        }
        Ok(Some(Self { caches: caches.to_owned(), ..pool }))
    }

    pub(super) fn write(&self) -> Result<(), StorageError> {
        let file = Self::file(&self.caches);
        let written = serde_json::to_vec(self).map_err(io::Error::other).and_then(|json| replace(&file, &json));
        written.map_err(|error| StorageError::Folder(file, error))
    }

    pub(super) fn file(caches: &Path) -> PathBuf {
        caches.join(FILE)
    }

    /// Where the one dataset is mounted that every farm on ZFS has.
    pub(crate) fn gauge(&self) -> PathBuf {
        self.caches.join(GAUGE)
    }

    /// How full it is. `statfs` alone does not tell: to it, a dataset is as large as its own files and what is free.
    ///
    /// # Errors
    /// An error of the operating system.
    pub fn volume(&self) -> io::Result<Volume> {
        let bytes_available = upkeep::volume(&self.gauge())?.bytes_available;
        let bytes_total = self.bytes.max(bytes_available);
        let bytes_used = bytes_total - bytes_available;
        Ok(Volume { bytes_total, bytes_used, bytes_available, inodes_total: 0, inodes_used: 0 })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chain;

    #[test]
    fn a_record_is_read_back_or_refused_with_its_cure() {
        let folder = tempfile::tempdir().unwrap();
        let (caches, file) = (folder.path(), Pool::file(folder.path()));
        assert_eq!(Pool::read(caches).unwrap(), None);
        let pool = Pool::new(caches, "tank/bko", 5);
        pool.write().unwrap();
        assert_eq!(std::fs::read_to_string(&file).unwrap(), r#"{"version":1,"dataset":"tank/bko","bytes":5}"#);
        assert_eq!(Pool::read(caches).unwrap(), Some(pool));
        for (text, cure) in [("{", "--zfs-dataset"), (r#"{"version":2,"dataset":"t","bytes":5}"#, "a newer release")] {
            std::fs::write(&file, text).unwrap();
            let said = chain(&Pool::read(caches).unwrap_err());
            assert!(said.contains("zfs.json") && said.contains(cure), "{said}");
        }
    }
}
