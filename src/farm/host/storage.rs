//! Creates, copies and removes caches with the best method of the file system. A cache appears
//! whole or not at all. Caches and snapshots are named by their paths in the [`Layout`], also where
//! they are kept by ZFS. There, those that are folders already stay folders, and so do their copies.
//!
//! In: project keys. Out: caches and snapshots. IO: the file system and helper programs.

mod folders;
mod pool;
mod probe;
mod snapshotter;
mod zfs;

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use clap::ValueEnum;

use super::layout::Layout;
use super::{chain, mounts};
pub use pool::Pool;
use zfs::Zfs;

/// How caches are kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Kind {
    /// The best option that the state folder's file system supports.
    Auto,
    /// One subvolume per cache; copies share unchanged data and can be made while the daemon runs.
    Btrfs,
    /// One folder per cache; copies share unchanged data (XFS, btrfs).
    Reflink,
    /// One folder per cache; copies duplicate all data.
    Dir,
    /// One dataset per cache, with a quota; copies are clones and can be made while the daemon runs.
    Zfs,
}

/// Why caches cannot be kept.
#[derive(Debug, thiserror::Error)]
pub enum StorageError {
    /// The file system cannot do what was asked for.
    #[error("--storage {kind}: {why}")]
    Unusable {
        /// What was asked for.
        kind: &'static str,
        /// What is missing.
        why: String,
    },
    /// The flags would leave caches behind that are datasets.
    #[error(
        "the caches of this state folder are datasets below \"{parent}\", and {why}; omit --storage and \
             --zfs-dataset to keep using them, or destroy them and remove \"{}\"",
        record.display()
    )]
    OnZfs {
        /// Their parent.
        parent: String,
        /// Why it cannot be given up.
        why: String,
        /// The file that names it.
        record: PathBuf,
    },
    /// A folder cannot be used.
    #[error("cache folder \"{}\"", .0.display())]
    Folder(PathBuf, #[source] io::Error),
    /// A program that works on caches failed.
    #[error("\"{command}\" failed: {said}")]
    Program {
        /// What was run.
        command: String,
        /// What it said.
        said: String,
    },
}

/// The caches of one farm.
#[derive(Clone, Debug)]
pub struct Storage {
    kind: Kind,
    layout: Layout,
    zfs: Option<Arc<Zfs>>,
    /// An ordinary user reaches the files of its own containers only within its user namespace.
    rootlesskit: Option<PathBuf>,
    /// What could not be removed, where it was, and why.
    left: Arc<Mutex<BTreeMap<PathBuf, Left>>>,
}

#[derive(Clone, Debug)]
struct Left {
    of: PathBuf,
    why: String,
}

/// How often the removal of what could not be removed is tried again.
pub const AGAIN: Duration = Duration::from_secs(60);

/// `BTRFS_SUPER_MAGIC`.
const BTRFS: i64 = 0x9123_683e;

/// The name prefix of unfinished caches, which may be removed at any time.
const UNFINISHED: &str = ".unfinished-";

impl Storage {
    /// Finds out what the file system can do, and removes what an earlier run left unfinished.
    ///
    /// # Errors
    /// See [`StorageError`].
    pub async fn open(asked: Kind, layout: Layout, rootlesskit: Option<PathBuf>) -> Result<Self, StorageError> {
        let mut storage = Self::swept(layout, rootlesskit).await?;
        let zfs = match asked {
            Kind::Zfs => Some(Zfs::open(None, &storage.layout).await?),
            Kind::Auto => Zfs::auto(&storage.layout).await?,
            Kind::Btrfs | Kind::Reflink | Kind::Dir => Zfs::leave(&storage.layout).await.map(|()| None)?,
        };
        storage.zfs = zfs.map(Arc::new);
        storage.kind = match asked {
            Kind::Dir | Kind::Zfs => asked,
            Kind::Auto if storage.zfs.is_some() => Kind::Zfs,
            Kind::Btrfs => storage.probe_btrfs().await.map(|()| Kind::Btrfs)?,
            Kind::Reflink => storage.probe_reflink().map(|()| Kind::Reflink)?,
            Kind::Auto if storage.probe_btrfs().await.is_ok() => Kind::Btrfs,
            Kind::Auto if storage.probe_reflink().is_ok() => Kind::Reflink,
            Kind::Auto => Kind::Dir,
        };
        Ok(storage)
    }

    /// Keeps caches as datasets below `parent`, wherever the state folder lies.
    ///
    /// # Errors
    /// See [`StorageError`].
    pub async fn below(parent: &str, layout: Layout) -> Result<Self, StorageError> {
        let storage = Self::swept(layout, None).await?;
        let zfs = Zfs::open(Some(parent), &storage.layout).await?;
        Ok(Self { kind: Kind::Zfs, zfs: Some(Arc::new(zfs)), ..storage })
    }

    async fn swept(layout: Layout, rootlesskit: Option<PathBuf>) -> Result<Self, StorageError> {
        let folder = layout.caches();
        fs::create_dir_all(&folder).map_err(|error| StorageError::Folder(folder.clone(), error))?;
        let storage = Self { kind: Kind::Dir, layout, zfs: None, rootlesskit, left: Arc::default() };
        storage.sweep().await;
        Ok(storage)
    }

    /// The kind that was chosen.
    pub fn kind(&self) -> Kind {
        self.kind
    }

    /// Whether every cache can be copied while its daemon runs.
    pub(crate) fn copies_running(&self) -> bool {
        self.kind == Kind::Btrfs
    }

    /// Whether this project's can.
    pub(super) fn copies_in_use(&self, key: &str) -> bool {
        self.copies_running() || self.zfs_of(&self.layout.cache(key)).is_some()
    }

    /// Whether there is such a cache or snapshot.
    pub(super) fn has(&self, path: &Path) -> bool {
        // An empty folder is a mount point that was left.
        self.zfs.as_ref().map_or_else(|| path.exists(), |zfs| zfs.keeps(path) || !names(path).is_empty())
    }

    fn zfs_of(&self, path: &Path) -> Option<&Zfs> {
        self.zfs.as_deref().filter(|zfs| zfs.keeps(path))
    }

    /// Makes the cache of a project, unless it is there: empty, or a copy.
    ///
    /// # Errors
    /// See [`StorageError`].
    pub async fn prepare(&self, key: &str, seed: Option<&Path>) -> Result<(), StorageError> {
        let cache = self.layout.cache(key);
        if let Some(zfs) = &self.zfs {
            let decides = if self.has(&cache) { Some(cache.as_path()) } else { seed };
            if decides.is_none_or(|path| zfs.keeps(path)) {
                return zfs.prepare(key, seed).await;
            }
            let _ = fs::remove_dir(&cache);
        }
        self.make(&cache, seed).await
    }

    /// Limits a cache to `size` bytes, where that can be done. Whether it was full, and so got more for a while.
    pub async fn limit(&self, key: &str, size: u64) -> bool {
        let Some(zfs) = &self.zfs else { return false };
        zfs.limit(key, size).await
    }

    /// The snapshotter that the daemon of a prepared cache must use; `None` leaves the choice to BuildKit.
    pub(super) fn snapshotter(&self, key: &str) -> Option<&'static str> {
        self.zfs.as_ref().and_then(|_| snapshotter::of(&self.layout.cache(key)))
    }

    /// Copies the cache of a project to a snapshot.
    ///
    /// # Errors
    /// See [`StorageError`].
    pub async fn snapshot(&self, key: &str, name: &str) -> Result<(), StorageError> {
        if let Some(zfs) = self.zfs_of(&self.layout.cache(key)) {
            return zfs.snapshot(key, name).await;
        }
        let folder = self.layout.snapshots(key);
        fs::create_dir_all(&folder).map_err(|error| StorageError::Folder(folder.clone(), error))?;
        self.make(&folder.join(name), Some(&self.layout.cache(key))).await
    }

    /// Names of a project's snapshots, oldest first.
    pub fn snapshots(&self, key: &str) -> Vec<String> {
        let mut names = names(&self.layout.snapshots(key));
        names.retain(|name| !name.starts_with(UNFINISHED));
        names.extend(self.zfs.iter().flat_map(|zfs| zfs.snapshots(key)));
        names.sort_unstable();
        names
    }

    /// Removes a cache or a snapshot. A missing one is not an error.
    ///
    /// # Errors
    /// See [`StorageError`].
    pub async fn remove(&self, path: &Path) -> Result<(), StorageError> {
        if let Some(zfs) = self.zfs_of(path) {
            return self.noted(path, path, zfs.remove(path).await);
        }
        if !path.exists() {
            return Ok(());
        }
        // Rename it first: a half-removed cache must never be taken for a whole one.
        let aside = unfinished(path);
        let renamed = || fs::rename(path, &aside).map_err(|error| StorageError::Folder(path.to_owned(), error));
        self.noted(path, path, detach(path).and_then(|()| renamed()))?;
        self.discard(&aside, path).await
    }

    /// Why parts of a removed cache remain; `None` if none do.
    pub fn left(&self, path: &Path) -> Option<String> {
        self.lefts().values().find(|left| left.of == path).map(|left| left.why.clone())
    }

    /// Tries again to remove what could not be removed.
    pub async fn again(&self) {
        if let Some(zfs) = &self.zfs
            && zfs.again().await.is_ok()
        {
            self.lefts().retain(|path, _| path.exists());
        }
        let left = self.lefts().clone();
        // A path that was never renamed may hold a new cache by now.
        for (path, Left { of, .. }) in left.into_iter().filter(|(path, _)| name(path).starts_with(UNFINISHED)) {
            if self.discard(&path, &of).await.is_ok() {
                tracing::info!(path = %path.display(), "removed leftover files that could not be removed earlier");
            }
        }
    }

    /// Removes what is not finished; where that fails it is noted, to be tried again.
    async fn discard(&self, path: &Path, of: &Path) -> Result<(), StorageError> {
        self.noted(path, of, self.delete(path).await)
    }

    /// Notes how the removal of a path has ended.
    fn noted(&self, path: &Path, of: &Path, removed: Result<(), StorageError>) -> Result<(), StorageError> {
        match &removed {
            Ok(()) => self.lefts().remove(path),
            Err(error) => self.lefts().insert(path.to_owned(), Left { of: of.to_owned(), why: chain(error) }),
        };
        removed
    }

    fn lefts(&self) -> MutexGuard<'_, BTreeMap<PathBuf, Left>> {
        bko_runtime::lock(&self.left)
    }
}

fn name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

/// An unused name, which does not collide with leftovers of earlier removals.
fn unfinished(path: &Path) -> PathBuf {
    let name = name(path);
    let first = path.with_file_name(format!("{UNFINISHED}{name}"));
    let others = (1..).map(|n: u32| path.with_file_name(format!("{UNFINISHED}{n}-{name}")));
    std::iter::once(first.clone()).chain(others).find(|path| path.symlink_metadata().is_err()).unwrap_or(first)
}

fn detach(path: &Path) -> Result<(), StorageError> {
    mounts::detach(path).map(drop).map_err(|error| StorageError::Folder(path.to_owned(), error))
}

fn names(folder: &Path) -> Vec<String> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().into_string().ok()).collect()
}

#[cfg(test)]
mod tests;
