//! A folder that another disk is mounted on, and that root and the users of several Jobs share. IO: that folder.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::{fmt, fs};

use anyhow::{Context as _, bail};
use bko_base::error::hinted;

use crate::local::FOLDER;

/// The empty file by which an administrator says that a folder is the one for backups. It is gone with its disk.
pub const MARKER: &str = "BKO-BACKUP";

const RIGHTS: &str = "give the folder the group 65532 and the mode 2770, and use it as root";

pub(super) struct Mount {
    root: PathBuf,
    /// Its path on the server, which differs from `root` in a pod.
    name: PathBuf,
}

#[derive(Debug)]
struct Unmounted(PathBuf, io::Error);

impl fmt::Display for Unmounted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (folder, cause) = (self.0.display(), &self.1);
        if cause.kind() != ErrorKind::NotFound {
            return write!(f, "the folder {folder} cannot be read: {cause}; hint: check its disk or network share");
        }
        write!(f, "the folder {folder} is not mounted on this machine: the file {MARKER} is missing")?;
        write!(f, "; hint: mount the folder on the server, and run commands there; a new folder needs that empty file")
    }
}

impl std::error::Error for Unmounted {}

/// Whether the cause is a folder whose mount is missing or broken. Only a new container sees a later mount.
pub fn is_unmounted(error: &anyhow::Error) -> bool {
    error.chain().any(|cause| cause.is::<Unmounted>())
}

impl Mount {
    pub(super) fn new(root: PathBuf, name: &str) -> Self {
        Self { root, name: name.into() }
    }

    /// Its root, if it is the folder on the server's own disk.
    pub(super) fn own_disk(&self) -> Option<&Path> {
        (self.name == Path::new(FOLDER)).then_some(self.root.as_path())
    }

    pub(super) fn shown(&self, path: &Path) -> PathBuf {
        self.name.components().chain(self.inside(path).components()).collect()
    }

    fn inside<'a>(&self, path: &'a Path) -> &'a Path {
        path.strip_prefix(&self.root).unwrap_or(path)
    }

    pub(super) async fn check(&self) -> anyhow::Result<()> {
        match tokio::fs::metadata(self.root.join(MARKER)).await {
            Ok(_) => Ok(()),
            Err(error) if error.kind() == ErrorKind::PermissionDenied => {
                bail!(hinted(
                    format!("this user does not have permission to enter the folder {}", self.name.display()),
                    RIGHTS
                ))
            }
            Err(error) => Err(Unmounted(self.name.clone(), error).into()),
        }
    }

    /// Makes the folders below the root, and never the root itself.
    pub(super) fn make(&self, folder: &Path) -> anyhow::Result<()> {
        let mut path = self.root.clone();
        for name in self.inside(folder) {
            path.push(name);
            match fs::create_dir(&path) {
                Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
                Err(error) if error.kind() == ErrorKind::PermissionDenied => {
                    bail!(hinted(
                        format!("this user does not have permission to write in the folder {}", self.name.display()),
                        RIGHTS
                    ))
                }
                made => made.with_context(|| format!("cannot create {}", self.shown(&path).display()))?,
            }
            // Also one that is there, since its maker may have been killed at this point.
            self.share(&path);
        }
        Ok(())
    }

    /// Gives a file or a folder the group and the permissions of the root. Where that fails, it is another user's, or
    /// the options of the mount decide.
    #[cfg(unix)]
    pub(super) fn share(&self, path: &Path) {
        use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};

        let (Ok(root), Ok(own)) = (fs::metadata(&self.root), fs::metadata(path)) else { return };
        if own.gid() != root.gid() {
            let _ = chown(path, None, Some(root.gid()));
        }
        let mode = root.mode() & if own.is_dir() { 0o2777 } else { 0o666 };
        if own.mode() & 0o7777 != mode {
            let _ = fs::set_permissions(path, fs::Permissions::from_mode(mode));
        }
    }

    #[cfg(not(unix))]
    pub(super) fn share(&self, _: &Path) {}
}
