//! Which snapshotter BuildKit gets on ZFS.
//!
//! BuildKit takes overlayfs wherever it can mount one. That is also so on ZFS before 2.2, where steps then cannot
//! rename a file of a lower layer. And since each snapshotter has its own folder, a change of it loses the cache.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use rustix::fs::{CWD, RenameFlags, renameat_with};
use rustix::io::Errno;

use super::names;

const NATIVE: &str = "native";

/// The snapshotter that the daemon of a cache must be told; `None` leaves the choice to BuildKit.
pub(super) fn of(cache: &Path) -> Option<&'static str> {
    let is_native = match last_used(cache) {
        Some(snapshotter) => snapshotter == NATIVE,
        None => has_whiteouts(cache).is_ok_and(|has| !has),
    };
    is_native.then_some(NATIVE)
}

/// Which one new caches get beside this folder, and why.
pub(super) fn told(folder: &Path) -> String {
    match has_whiteouts(folder) {
        Ok(true) => "new caches use the snapshotter overlayfs, because this ZFS supports its whiteouts".to_owned(),
        Ok(false) => {
            "new caches use the slower snapshotter native, because this ZFS does not support the whiteouts of \
             overlayfs; OpenZFS 2.2 does"
                .to_owned()
        }
        Err(error) => format!("cannot test now which snapshotter new caches should use: {error}"),
    }
}

fn last_used(cache: &Path) -> Option<String> {
    let used = names(cache).into_iter().filter_map(|folder| {
        let snapshotter = folder.strip_prefix("runc-")?.to_owned();
        Some((fs::metadata(cache.join(&folder).join("metadata_v2.db")).ok()?.modified().ok()?, snapshotter))
    });
    used.max().map(|(_, snapshotter)| snapshotter)
}

/// Whether the file system renames as overlayfs needs it.
fn has_whiteouts(folder: &Path) -> io::Result<bool> {
    let scratch = tempfile::tempdir_in(folder)?;
    let [from, to] = ["from", "to"].map(|name| scratch.path().join(name));
    File::create(&from)?;
    match renameat_with(CWD, &from, CWD, &to, RenameFlags::WHITEOUT) {
        Ok(()) => Ok(true),
        Err(Errno::INVAL | Errno::NOSYS | Errno::NOTSUP) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, UNIX_EPOCH};

    use super::*;

    #[test]
    fn a_cache_keeps_the_snapshotter_that_last_wrote_it() {
        // tmpfs has whiteouts, as OpenZFS 2.2 has.
        let cache = tempfile::tempdir_in("/dev/shm").unwrap();
        assert!(told(cache.path()).contains("snapshotter overlayfs"));
        assert_eq!(of(cache.path()), None);
        assert!(names(cache.path()).is_empty(), "the probe leaves nothing");
        for (second, snapshotter, wanted) in
            [(1, NATIVE, Some(NATIVE)), (2, "overlayfs", None), (3, NATIVE, Some(NATIVE))]
        {
            let folder = cache.path().join(format!("runc-{snapshotter}"));
            fs::create_dir_all(&folder).unwrap();
            let database = File::create(folder.join("metadata_v2.db")).unwrap();
            database.set_modified(UNIX_EPOCH + Duration::from_secs(second)).unwrap();
            assert_eq!(of(cache.path()), wanted, "{second}");
        }
    }
}
