//! Caches and snapshots that are folders or subvolumes. Each is made under another name and then renamed.

use std::ffi::OsStr;
use std::fs;
use std::path::Path;
use std::process::Stdio;

use rustix::fs::statfs;
use tokio::process::Command;

use super::{BTRFS, Kind, Storage, StorageError, UNFINISHED, detach, names, unfinished};
use crate::environment;

impl Storage {
    pub(super) async fn make(&self, target: &Path, seed: Option<&Path>) -> Result<(), StorageError> {
        if target.exists() {
            return Ok(());
        }
        let draft = unfinished(target);
        let drafted = self.draft(&draft, seed).await;
        let renamed = |()| fs::rename(&draft, target).map_err(|error| StorageError::Folder(target.to_owned(), error));
        let made = drafted.and_then(renamed);
        if made.is_err() {
            // The original error matters more, and a leftover draft does no harm.
            let _ = self.discard(&draft, &draft).await;
        }
        made
    }

    async fn draft(&self, draft: &Path, seed: Option<&Path>) -> Result<(), StorageError> {
        match (self.kind, seed) {
            (Kind::Btrfs, Some(seed)) if is_subvolume(seed) => {
                self.run("btrfs", &["subvolume".as_ref(), "snapshot".as_ref(), seed.as_ref(), draft.as_ref()]).await
            }
            (kind, seed) => {
                if kind == Kind::Btrfs {
                    self.run("btrfs", &["subvolume".as_ref(), "create".as_ref(), draft.as_ref()]).await?;
                } else {
                    fs::create_dir(draft).map_err(|error| StorageError::Folder(draft.to_owned(), error))?;
                }
                let Some(seed) = seed else { return Ok(()) };
                let how = if matches!(kind, Kind::Dir | Kind::Zfs) { "--reflink=auto" } else { "--reflink=always" };
                let contents = seed.join(".");
                self.run("cp", &["--archive".as_ref(), how.as_ref(), contents.as_ref(), draft.as_ref()]).await
            }
        }
    }

    pub(super) async fn delete(&self, path: &Path) -> Result<(), StorageError> {
        if !path.exists() {
            return Ok(());
        }
        detach(path)?;
        if is_subvolume(path)
            && self.run("btrfs", &["subvolume".as_ref(), "delete".as_ref(), path.as_ref()]).await.is_ok()
        {
            return Ok(());
        }
        self.run("rm", &["--recursive".as_ref(), "--force".as_ref(), "--one-file-system".as_ref(), path.as_ref()]).await
    }

    /// Removes unfinished caches. One that cannot be removed does no harm.
    pub(super) async fn sweep(&self) {
        let caches = self.layout.caches();
        let snapshots = self.layout.root().join("snapshots");
        let folders = names(&snapshots).into_iter().map(|key| snapshots.join(key)).chain([caches]);
        for folder in folders {
            for name in names(&folder).into_iter().filter(|name| name.starts_with(UNFINISHED)) {
                let path = folder.join(name);
                if let Err(error) = self.discard(&path, &path).await {
                    tracing::warn!(path = %path.display(), %error, "cannot remove leftover files, trying again later");
                }
            }
        }
    }

    pub(super) async fn run(&self, program: &str, arguments: &[&OsStr]) -> Result<(), StorageError> {
        let mut command = match &self.rootlesskit {
            Some(rootlesskit) => {
                let mut command = Command::new(rootlesskit);
                command.arg(program);
                command
            }
            None => Command::new(program),
        };
        environment::restrict(&mut command).args(arguments).stdin(Stdio::null()).kill_on_drop(true);
        let shown = || {
            let words = arguments.iter().map(|word| word.to_string_lossy());
            std::iter::once(program.into()).chain(words).collect::<Vec<_>>().join(" ")
        };
        let failed = |said: String| StorageError::Program { command: shown(), said };
        let output = command.output().await.map_err(|error| failed(error.to_string()))?;
        if output.status.success() {
            return Ok(());
        }
        let said = String::from_utf8_lossy(&output.stderr);
        Err(failed(said.lines().last().unwrap_or("no error output").to_owned()))
    }
}

/// The root of a btrfs subvolume has inode number 256.
fn is_subvolume(path: &Path) -> bool {
    use std::os::unix::fs::MetadataExt as _;
    let on_btrfs = statfs(path).is_ok_and(|fs| fs.f_type == BTRFS);
    on_btrfs && fs::metadata(path).is_ok_and(|metadata| metadata.ino() == 256)
}
