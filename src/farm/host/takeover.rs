//! What buildkit-operator's backend for one host has left: daemons that still run, and folders with caches. Its
//! datasets are a matter of [`crate::storage`]. IO: asks Incus, and moves folders.

use std::fs::{self, File, TryLockError};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use bko_farm_core::key::ProjectKey;

use crate::args::StateArgs;
use crate::files;
use crate::folder::{self, FolderError};
use crate::incus::{Api, ApiError, Instance};
use crate::layout::{Layout, LayoutError};

/// What marks its instances.
const THEIR_KEY: &str = "user.buildkit-operator.key";

/// Why its caches are not taken over.
#[derive(Debug, thiserror::Error)]
pub enum TakeoverError {
    /// Two daemons would write to one cache.
    #[error("daemons of buildkit-operator still use their caches: {}", names.join(", "))]
    InUse {
        /// The program that runs them.
        runtime: &'static str,
        /// Their names there.
        names: Vec<String>,
    },
    /// Incus does not tell which instances run.
    #[error("cannot ask Incus whether daemons of buildkit-operator still run")]
    Incus(#[source] ApiError),
    /// The state folder's path.
    #[error(transparent)]
    Layout(#[from] LayoutError),
    /// The state folder.
    #[error(transparent)]
    Folder(#[from] FolderError),
    /// A folder cannot be read or moved.
    #[error("--incus-pool: cannot take over \"{}\"", .0.display())]
    Io(PathBuf, #[source] io::Error),
}

impl TakeoverError {
    /// How to mend it, where there is a way.
    pub fn hint(&self) -> Option<String> {
        match self {
            Self::InUse { runtime, names } => {
                Some(format!("stop buildd, and then its daemons: {runtime} stop {}", names.join(" ")))
            }
            Self::Layout(error) => Some(error.hint()),
            Self::Folder(error) => error.hint(),
            Self::Io(cache, error) if error.kind() == io::ErrorKind::CrossesDevices => Some(format!(
                "keep the state on the file system of the caches: set BKO_STATE_DIR to \"{}\"",
                cache.with_file_name("bko").display()
            )),
            Self::Incus(_) | Self::Io(..) => None,
        }
    }
}

/// Refuses while instances of its runtime `incus` run on datasets below `dataset`. They are not ours to stop.
///
/// # Errors
/// See [`TakeoverError`].
pub async fn check_instances(socket: PathBuf, dataset: &str) -> Result<(), TakeoverError> {
    let instances = match Api::new(socket).instances().await {
        // `up` says what is missing.
        Err(error) if error.is_absent() => return Ok(()),
        instances => instances.map_err(TakeoverError::Incus)?,
    };
    // Where it takes every dataset to be mounted.
    let pool = Path::new("/").join(dataset);
    let is_on_pool = |instance: &Instance| {
        let source = instance.devices.get("cache").and_then(|device| device.get("source"));
        source.is_some_and(|source| Path::new(source).starts_with(&pool))
    };
    let running = instances.into_iter().filter(|it| it.status != "Stopped" && it.config.contains_key(THEIR_KEY));
    let names: Vec<_> = running.filter(is_on_pool).map(|instance| instance.name).collect();
    if names.is_empty() { Ok(()) } else { Err(TakeoverError::InUse { runtime: "incus", names }) }
}

/// Moves the caches of its runtime `docker` from `pool` into the state folder, unless a project has one there.
///
/// # Errors
/// See [`TakeoverError`]. While one cache is in use, none is moved.
pub fn folders(pool: &Path, state: &StateArgs) -> Result<(), TakeoverError> {
    let uid = rustix::process::geteuid().as_raw();
    let layout = Layout::new(state.folder(uid)?)?;
    let mut keys = keys(pool).map_err(|error| TakeoverError::Io(pool.to_owned(), error))?;
    keys.retain(|key| !layout.cache(key.as_str()).exists());
    let names: Vec<_> = keys.iter().filter(|key| is_used(&pool.join(key.as_str()))).map(ProjectKey::daemon).collect();
    if !names.is_empty() {
        return Err(TakeoverError::InUse { runtime: "docker", names });
    }
    for key in keys {
        let (from, to) = (pool.join(key.as_str()), layout.cache(key.as_str()));
        let failed = |error| TakeoverError::Io(from.clone(), error);
        let found = fs::symlink_metadata(&from).map_err(failed)?;
        // Its daemons ran as root, so nobody else can use what they wrote.
        if uid != 0 || !found.is_dir() || found.uid() != 0 || found.mode() & 0o022 != 0 {
            tracing::warn!(
                "\"{}\" was not moved, so its project starts with an empty cache: only root can take over a \
                     folder, and only one that no other user can write to",
                from.display()
            );
            continue;
        }
        folder::take(layout.root(), uid)?;
        files::make_private_folder(&layout.caches()).map_err(failed)?;
        fs::rename(&from, &to).map_err(failed)?;
        tracing::info!(project.key = key.as_str(), "moved the cache \"{}\" to \"{}\"", from.display(), to.display());
    }
    Ok(())
}

/// The projects that have a folder in `pool`. A fork's cache is left behind.
fn keys(pool: &Path) -> io::Result<Vec<ProjectKey>> {
    let entries = match fs::read_dir(pool) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?.collect::<io::Result<Vec<_>>>()?,
    };
    let keys = entries.iter().filter_map(|entry| entry.file_name().to_str()?.parse::<ProjectKey>().ok());
    let is_digest = |text: &str| text.len() == 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    let mut keys: Vec<_> = keys.filter(|key| key.as_str().strip_prefix('p').is_some_and(is_digest)).collect();
    keys.sort();
    Ok(keys)
}

/// `buildkitd` locks this file for as long as it runs, in whichever container.
fn is_used(cache: &Path) -> bool {
    File::open(cache.join("buildkitd.lock")).is_ok_and(|file| matches!(file.try_lock(), Err(TryLockError::WouldBlock)))
}
