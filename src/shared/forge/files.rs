//! Files of a work tree. IO: the file system.
//!
//! Whoever can commit can plant a symbolic link, so none is followed.

#![expect(clippy::disallowed_methods, reason = "the shell around a work tree")]

use std::fs::{self, Permissions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use bko_base::fault::Fault;
use bko_base::text;

/// A file cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The file system failed.
    #[error("cannot {verb} {path:?}")]
    Io {
        /// What was tried.
        verb: &'static str,
        /// The file or folder.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// The file is in an encoding that is not read.
    #[error("{0}")]
    Encoding(Fault),
}

/// The text of a file in UTF-8 or UTF-16, if it exists. A byte order mark stays, since the text may be written back.
pub fn read(root: &Path, path: &str) -> Result<Option<String>, Error> {
    match below(root, path).and_then(fs::read) {
        Ok(bytes) => transcode(path, &bytes).map(Some),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(source) => Err(Error::Io { verb: "read", path: root.join(path), source }),
    }
}

pub(crate) fn transcode(path: &str, bytes: &[u8]) -> Result<String, Error> {
    let text = text::transcode(bytes).map_err(|error| Error::Encoding(Fault::at(path, error.line, error.to_string())));
    Ok(text?.into_owned())
}

/// The paths of all files below a folder, sorted.
pub fn list(root: &Path, folder: &str) -> Result<Vec<String>, Error> {
    let failed = |source| Error::Io { verb: "list", path: root.join(folder), source };
    let entries = match below(root, folder).and_then(fs::read_dir) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        other => other.map_err(failed)?,
    };
    let mut paths = Vec::new();
    for entry in entries {
        let entry = entry.map_err(failed)?;
        let path = format!("{folder}/{}", entry.file_name().display());
        match entry.file_type().map_err(failed)?.is_dir() {
            true => paths.extend(list(root, &path)?),
            false => paths.push(path),
        }
    }
    paths.sort();
    Ok(paths)
}

/// Replaces a file in one step, and keeps its mode.
pub fn write(root: &Path, path: &str, text: &str) -> Result<(), Error> {
    let written = below(root, path).and_then(|target| {
        let folder = target.parent().unwrap_or(root);
        fs::create_dir_all(folder)?;
        let mut file = tempfile::Builder::new().permissions(Permissions::from_mode(0o666)).tempfile_in(folder)?;
        if let Ok(existing) = target.metadata() {
            file.as_file().set_permissions(existing.permissions())?;
        }
        file.write_all(text.as_bytes())?;
        file.persist(&target).map(drop).map_err(|error| error.error)
    });
    written.map_err(|source| Error::Io { verb: "write", path: root.join(path), source })
}

fn below(root: &Path, path: &str) -> io::Result<PathBuf> {
    let mut full = root.to_owned();
    for step in path.split('/') {
        full.push(step);
        if step == ".." || full.is_symlink() {
            return Err(io::Error::other(format!("{step:?} is a link, which may lead out of the tree")));
        }
    }
    Ok(full)
}
