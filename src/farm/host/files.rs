//! Files of the state folder, opened for writing: never through a link, and never one that has
//! another hard link or another owner.

use std::fs::{DirBuilder, File, OpenOptions};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::Path;

use rustix::fs::OFlags;

/// Opens a file of the state folder, or makes it. `options` must not truncate: what is
/// opened is looked at first, and [`File::set_len`] comes after.
///
/// # Errors
/// The operating system's; or the file is not a plain one that belongs to this user alone.
pub(super) fn open(path: &Path, options: &mut OpenOptions) -> io::Result<File> {
    // Do not block if a pipe was put in the file's place.
    let flags = OFlags::NOFOLLOW | OFlags::NONBLOCK;
    let flags = i32::try_from(flags.bits()).map_err(io::Error::other)?;
    let opened = options.create(true).mode(0o600).custom_flags(flags).open(path);
    let file = opened.map_err(|error| match error.raw_os_error() == Some(rustix::io::Errno::LOOP.raw_os_error()) {
        true => refused("a symbolic link"),
        false => error,
    })?;
    let metadata = file.metadata()?;
    if !metadata.is_file() {
        return Err(refused("not a regular file"));
    }
    if metadata.uid() != rustix::process::geteuid().as_raw() {
        return Err(refused("owned by another user"));
    }
    if metadata.nlink() > 1 {
        return Err(refused("hard-linked from somewhere else"));
    }
    Ok(file)
}

/// Makes a folder, and those above it, that only this user may enter. One that is there stays as it is.
pub(super) fn make_private_folder(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

/// The result of a removal, for which it is no failure that nothing was there.
pub(super) fn or_absent(removed: io::Result<()>) -> io::Result<()> {
    removed.or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

fn refused(what: &str) -> io::Error {
    io::Error::new(
        io::ErrorKind::PermissionDenied,
        format!("the file is {what}, so nothing is written to it; remove it"),
    )
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "tests read and write files")]
mod tests {
    use std::fs;
    use std::io::Write as _;

    use super::*;

    #[test]
    fn nothing_is_written_through_a_link_or_into_a_pipe() {
        let folder = tempfile::tempdir().unwrap();
        let (victim, path) = (folder.path().join("victim"), folder.path().join("lock"));
        fs::write(&victim, "theirs").unwrap();
        let write = || {
            let mut file = open(&path, OpenOptions::new().append(true))?;
            file.write_all(b"ours")
        };
        let refused = |what: &str| {
            let error = write().unwrap_err().to_string();
            assert!(error.contains(what), "{error}");
            assert_eq!(fs::read_to_string(&victim).unwrap(), "theirs");
            fs::remove_file(&path).unwrap();
        };
        std::os::unix::fs::symlink(&victim, &path).unwrap();
        refused("a symbolic link");
        fs::hard_link(&victim, &path).unwrap();
        refused("hard-linked");
        std::os::unix::fs::symlink(folder.path().join("nowhere"), &path).unwrap();
        refused("a symbolic link");
        assert!(!folder.path().join("nowhere").exists());
        assert!(std::process::Command::new("mkfifo").arg(&path).status().unwrap().success());
        assert!(write().is_err());
        fs::remove_file(&path).unwrap();
        write().unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "ours");
    }
}
