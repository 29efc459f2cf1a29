//! The private folder beside the installed executable, which holds the release until the upgrade ends. IO: files.
//!
//! It is on the executable's file system, so the last step is a rename, and creating it shows that the rename is allowed.
//! Its path follows from the executable's, so nothing in the cluster names a file that is run.
#![expect(clippy::disallowed_methods, reason = "shell: the release's files are kept here")]

use std::ffi::OsString;
use std::fs::{self, DirBuilder, File, TryLockError};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use bko_base::error::hinted;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

const NAME: &str = ".bko-install-upgrade";
const RELEASE: &str = "bko-install";
const INIT_FLAGS: &str = "init-flags.json";

/// What the new version's `cluster init` is given. A later run continues with the same.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct InitFlags {
    pub(super) flags: Vec<OsString>,
    /// Relative paths among the flags begin here.
    pub(super) directory: PathBuf,
}

/// The folder, locked. The kernel releases the lock when the process ends.
pub(super) struct Folder {
    path: PathBuf,
    handle: File,
}

impl Folder {
    pub(super) fn exists(executable: &Path) -> bool {
        executable.with_file_name(NAME).exists()
    }

    /// Creates the folder if it is missing. `None` if another run has locked it.
    pub(super) fn lock(executable: &Path) -> anyhow::Result<Option<Self>> {
        let hint = "run this command as the user who owns that folder, usually root; if a package manager owns the \
                    executable, upgrade with that and run `bko-install cluster init`";
        Self::try_lock(executable.with_file_name(NAME))
            .with_context(|| hinted(format!("cannot replace the executable {executable:?}"), hint))
    }

    fn try_lock(path: PathBuf) -> io::Result<Option<Self>> {
        match DirBuilder::new().mode(0o700).create(&path) {
            Err(error) if error.kind() != ErrorKind::AlreadyExists => return Err(error),
            _ => {}
        }
        let handle = File::open(&path)?;
        match handle.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Ok(None),
            Err(TryLockError::Error(error)) => return Err(error),
        }
        let found = path.symlink_metadata()?;
        if !found.is_dir() || found.uid() != rustix::process::geteuid().as_raw() || found.mode() & 0o077 != 0 {
            return Err(io::Error::other(format!("{path:?} is not a private folder of this user")));
        }
        // A run that was ending may have removed the folder that was opened.
        Ok((found.ino() == handle.metadata()?.ino()).then_some(Self { path, handle }))
    }

    /// Where the release's executable is kept.
    pub(super) fn release(&self) -> PathBuf {
        self.path.join(RELEASE)
    }

    pub(super) fn release_sha256(&self) -> io::Result<String> {
        let mut hasher = Sha256::new();
        io::copy(&mut File::open(self.release())?, &mut hasher)?;
        Ok(hex::encode(hasher.finalize()))
    }

    pub(super) fn save_flags(&self, flags: &InitFlags) -> io::Result<()> {
        let mut file = File::create(self.path.join(INIT_FLAGS))?;
        file.write_all(&serde_json::to_vec(flags)?)?;
        file.sync_all()?;
        self.handle.sync_all()
    }

    pub(super) fn flags(&self) -> io::Result<InitFlags> {
        Ok(serde_json::from_slice(&fs::read(self.path.join(INIT_FLAGS))?)?)
    }

    /// Moves the release over the installed executable, whose owner and mode it takes.
    pub(super) fn replace(&self, executable: &Path) -> io::Result<()> {
        let (release, old) = (self.release(), executable.metadata()?);
        // Only root may give a file away, and any other user can run their own.
        let _ = std::os::unix::fs::chown(&release, Some(old.uid()), Some(old.gid()));
        fs::set_permissions(&release, old.permissions())?;
        fs::rename(&release, executable)?;
        // The rename has happened, so a failure to sync it must not cause a rollback.
        let _ = File::open(executable.parent().unwrap_or(executable)).and_then(|parent| parent.sync_all());
        Ok(())
    }

    /// The next run tries again if this fails.
    pub(super) fn remove(self) {
        let _ = fs::remove_dir_all(&self.path);
    }
}

#[cfg(test)]
mod tests {
    use std::fs::Permissions;
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn one_run_holds_the_folder_and_the_next_finishes_with_its_files() {
        let root = tempfile::tempdir().unwrap();
        let executable = root.path().join("bko-install");
        fs::write(&executable, "old").unwrap();
        fs::set_permissions(&executable, Permissions::from_mode(0o750)).unwrap();
        let folder = Folder::lock(&executable).unwrap().unwrap();
        assert!(Folder::lock(&executable).unwrap().is_none());
        let flags = InitFlags { flags: vec!["--confirm-prune".into()], directory: "/root".into() };
        fs::write(folder.release(), "new").unwrap();
        folder.save_flags(&flags).unwrap();
        // A child that another test is starting may share the descriptor for a moment.
        folder.handle.unlock().unwrap();

        let folder = Folder::lock(&executable).unwrap().unwrap();
        assert_eq!(folder.flags().unwrap(), flags);
        assert_eq!(folder.release_sha256().unwrap(), hex::encode(Sha256::digest("new")));
        folder.replace(&executable).unwrap();
        folder.remove();
        assert_eq!(fs::read_to_string(&executable).unwrap(), "new");
        assert_eq!(executable.metadata().unwrap().mode() & 0o777, 0o750);
        assert!(!Folder::exists(&executable));
    }

    #[test]
    fn a_folder_that_others_can_write_to_is_refused() {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir(root.path().join(NAME)).unwrap();
        fs::set_permissions(root.path().join(NAME), Permissions::from_mode(0o777)).unwrap();
        let error = Folder::lock(&root.path().join("bko-install")).err().unwrap();
        assert!(format!("{error:#}").contains("not a private folder"), "{error:#}");
    }
}
