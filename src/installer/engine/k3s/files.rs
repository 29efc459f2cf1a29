//! The host's files. IO: reads and writes below a root folder, which is `/` except in tests.
#![expect(clippy::disallowed_methods, reason = "shell: the host's configuration is read and written here")]

use std::fs::{self, DirBuilder, Permissions};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use bko_base::error::{Failure, failed};

/// The first line of each file that we own. A file without it is never changed.
pub(crate) const HEADER: &str =
    "# Written by `bko-install cluster prepare`. Remove this line to keep your own edits.\n";

/// Takes paths as the host sees them.
pub(crate) struct Files {
    root: PathBuf,
}

impl Files {
    pub(crate) fn new(root: impl Into<PathBuf>) -> Self {
        Self { root: root.into() }
    }

    pub(super) fn locate(&self, path: &str) -> PathBuf {
        self.root.join(path.trim_start_matches('/'))
    }

    /// A link counts even if its target is missing.
    pub(crate) fn exists(&self, path: &str) -> bool {
        self.locate(path).symlink_metadata().is_ok()
    }

    pub(crate) fn is_folder(&self, path: &str) -> bool {
        self.locate(path).is_dir()
    }

    /// Whether systemd has booted the host, tested as `sd_booted` does.
    pub(crate) fn has_systemd(&self) -> bool {
        self.is_folder("/run/systemd/system")
    }

    pub(crate) fn modified(&self, path: &str) -> Option<SystemTime> {
        self.locate(path).metadata().ok()?.modified().ok()
    }

    /// The text of a file, or `None` if it does not exist.
    pub(crate) fn read(&self, path: &str) -> Result<Option<String>, Failure> {
        match fs::read(self.locate(path)) {
            Ok(bytes) => Ok(Some(String::from_utf8_lossy(&bytes).into_owned())),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(failure("read", path, &error)),
        }
    }

    /// The sorted paths of a folder's entries. A missing folder has none.
    pub(crate) fn list(&self, folder: &str) -> Result<Vec<String>, Failure> {
        let entries = match fs::read_dir(self.locate(folder)) {
            Ok(entries) => entries,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
            Err(error) => return Err(failure("list", folder, &error)),
        };
        let mut paths = Vec::new();
        for entry in entries {
            let name = entry.map_err(|error| failure("list", folder, &error))?.file_name();
            paths.push(format!("{folder}/{}", name.to_string_lossy()));
        }
        paths.sort();
        Ok(paths)
    }

    /// Creates a folder that only its owner can enter. An existing one keeps its mode.
    pub(crate) fn create_private_folder(&self, path: &str) -> Result<(), Failure> {
        let folder = self.locate(path);
        let created =
            create_parent(&folder).and_then(|_| DirBuilder::new().recursive(true).mode(0o700).create(&folder));
        created.map_err(|error| failure("create", path, &error))
    }

    /// Replaces a file atomically, because half a file would keep k3s from starting.
    pub(crate) fn replace(&self, path: &str, content: &str) -> Result<(), Failure> {
        let target = self.locate(path);
        let write = || -> io::Result<()> {
            let mut file = tempfile::NamedTempFile::new_in(create_parent(&target)?)?;
            file.write_all(content.as_bytes())?;
            file.as_file().set_permissions(Permissions::from_mode(0o644))?;
            file.as_file().sync_all()?;
            file.persist(&target)?;
            Ok(())
        };
        write().map_err(|error| failure("write", path, &error))
    }

    /// Writes into an existing file, as `/proc` requires.
    pub(crate) fn overwrite(&self, path: &str, content: &str) -> Result<(), Failure> {
        fs::write(self.locate(path), content).map_err(|error| failure("write", path, &error))
    }

    pub(crate) fn remove(&self, path: &str) -> Result<(), Failure> {
        fs::remove_file(self.locate(path)).map_err(|error| failure("remove", path, &error))
    }
}

fn create_parent(path: &Path) -> io::Result<&Path> {
    let parent = path.parent().unwrap_or(path);
    DirBuilder::new().recursive(true).mode(0o755).create(parent)?;
    Ok(parent)
}

fn failure(verb: &str, path: &str, error: &io::Error) -> Failure {
    let hint = match error.kind() {
        ErrorKind::PermissionDenied => "run this command as root on the server",
        _ => "fix that, and run this command again",
    };
    failed(format!("cannot {verb} \"{path}\": {error}")).hint(hint)
}
