//! Adds up the space that a folder takes, a few entries at a time. IO: reads folders and the status of their entries.
//!
//! An app can change its folder during the walk. So each entry is opened relative to its parent's descriptor, and no
//! symbolic link is followed.

use std::path::Path;

use rustix::fs::{AtFlags, Dir, FileType, Mode, OFlags, Stat, open, openat, statat};
use rustix::io::Errno;

/// Each level holds a file descriptor.
const MAX_DEPTH: usize = 128;
const FLAGS: OFlags = OFlags::RDONLY.union(OFlags::DIRECTORY).union(OFlags::NOFOLLOW).union(OFlags::CLOEXEC);

/// A walk through one folder. Its memory does not grow with the number of files.
#[derive(Default)]
pub(super) struct Walk {
    /// The open folders, from the top down.
    stack: Vec<Dir>,
    device: i128,
    pub(super) bytes: u64,
    pub(super) entries: u64,
    /// Why files were left out.
    pub(super) error: Option<String>,
}

impl Walk {
    pub(super) fn start(path: &Path) -> Self {
        let mut walk = Self::default();
        let outcome = walk.enter_top(path);
        walk.note(outcome);
        walk
    }

    /// Visits at most so many entries, and returns whether the walk has ended.
    pub(super) fn advance(&mut self, entries: usize) -> bool {
        for _ in 0..entries {
            let outcome = self.visit_next();
            self.note(outcome);
        }
        self.stack.is_empty()
    }

    fn enter_top(&mut self, path: &Path) -> Result<(), Errno> {
        let top = Dir::new(open(path, FLAGS, Mode::empty())?)?;
        self.device = top.stat()?.st_dev.into();
        self.stack.push(top);
        Ok(())
    }

    fn visit_next(&mut self) -> Result<(), Errno> {
        let depth = self.stack.len();
        let Some(parent) = self.stack.last_mut() else { return Ok(()) };
        // After an error, the next read returns `None`.
        let Some(entry) = parent.read().transpose()? else {
            self.stack.pop();
            return Ok(());
        };
        let name = entry.file_name();
        if name == c"." || name == c".." {
            return Ok(());
        }
        self.entries += 1;
        let status = statat(parent.fd()?, name, AtFlags::SYMLINK_NOFOLLOW)?;
        let is_folder = FileType::from_raw_mode(status.st_mode) == FileType::Directory;
        if is_folder && i128::from(status.st_dev) != self.device {
            return Ok(());
        }
        self.bytes = self.bytes.saturating_add(allocated(&status, is_folder));
        if is_folder && depth >= MAX_DEPTH {
            self.error = Some(format!("folders are nested more than {MAX_DEPTH} deep"));
        } else if is_folder {
            let child = Dir::new(openat(parent.fd()?, name, FLAGS, Mode::empty())?)?;
            self.stack.push(child);
        }
        Ok(())
    }

    fn note(&mut self, outcome: Result<(), Errno>) {
        match outcome {
            // These errors mean that an entry was deleted or replaced meanwhile.
            Ok(()) | Err(Errno::NOENT | Errno::NOTDIR | Errno::LOOP) => {}
            Err(error) => self.error = Some(error.to_string()),
        }
    }
}

/// Each hard link counts for its share of the file, so the file counts once and no inode must be remembered.
fn allocated(status: &Stat, is_folder: bool) -> u64 {
    let links = if is_folder { 1 } else { i128::from(status.st_nlink).max(1) };
    u64::try_from(i128::from(status.st_blocks) * 512 / links).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::{MetadataExt as _, symlink};

    use super::*;

    fn finish(mut walk: Walk) -> Walk {
        assert!(walk.advance(1000));
        walk
    }

    #[test]
    fn blocks_count_once_and_links_are_not_followed() {
        let (top, outside) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let path = |name: &str| top.path().join(name);
        fs::create_dir(path("sub")).unwrap();
        fs::write(path("sub/file"), vec![1_u8; 1 << 20]).unwrap();
        fs::hard_link(path("sub/file"), path("hard")).unwrap();
        fs::File::create(path("sparse")).unwrap().set_len(1 << 30).unwrap();
        fs::write(outside.path().join("file"), vec![1_u8; 1 << 20]).unwrap();
        symlink(outside.path(), path("soft")).unwrap();

        let blocks = ["sub", "hard", "sparse", "soft"].map(|name| path(name).symlink_metadata().unwrap().blocks());
        let walk = finish(Walk::start(top.path()));
        assert_eq!((walk.bytes, walk.entries, walk.error), (blocks.iter().sum::<u64>() * 512, 5, None));
        assert_eq!(finish(Walk::start(&path("soft"))).entries, 0);
    }

    #[test]
    fn a_walk_pauses_and_survives_the_deletion_of_its_folder() {
        let top = tempfile::tempdir().unwrap();
        for number in 0..20 {
            fs::create_dir(top.path().join(number.to_string())).unwrap();
        }
        let mut walk = Walk::start(top.path());
        assert!(!walk.advance(5));
        assert!((1..=5).contains(&walk.entries));
        top.close().unwrap();
        assert_eq!(finish(walk).error, None);
    }

    #[test]
    fn folders_that_are_nested_too_deep_are_reported() {
        let top = tempfile::tempdir().unwrap();
        fs::create_dir_all(top.path().join("a/".repeat(130))).unwrap();
        let walk = finish(Walk::start(top.path()));
        assert_eq!((walk.entries, walk.error.as_deref()), (128, Some("folders are nested more than 128 deep")));
    }
}
