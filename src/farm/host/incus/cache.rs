//! Converts a cache between the form that root's daemons keep on this host and that of an unprivileged container.
//!
//! Overlayfs marks a folder that hides the one below it with `trusted.overlay.opaque`, but within a user namespace
//! with `user.overlay.opaque`. A cache that is read in the wrong form builds images with files that were deleted. And
//! where the file system cannot map ids, the files need the container's.
//!
//! A file in the cache says which form it has, so copies and snapshots know theirs. Each change of a file can be made
//! twice, so a conversion that was cut is repeated. No link is followed, since builds made them.

use std::fs::{self, File, Metadata, Permissions};
use std::io::{self, Read as _};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, lchown};
use std::path::Path;

use rustix::fs::{Mode, OFlags, XattrFlags, lgetxattr, llistxattr, llistxattr_query, lremovexattr, lsetxattr};
use rustix::io::Errno;
use serde::{Deserialize, Serialize};

use crate::certificates::replace;

const MARKER: &str = ".bko-container";
const VERSION: u32 = 1;

/// `TMPFS_MAGIC`.
const TMPFS: i64 = 0x0102_1994;

const ON_HOST: &str = "trusted.overlay.";
const CONTAINED: &str = "user.overlay.";
const CAPABILITY: &str = "security.capability";

/// The owner that the files of the container's root have on the disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Ids {
    pub(super) uid: u32,
    pub(super) gid: u32,
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Marker {
    version: u32,
    ids: Ids,
    is_whole: bool,
}

/// Whether the files have a container's ids.
pub(super) fn is_shifted(cache: &Path) -> bool {
    matches!(read(cache), Ok(Some(marker)) if marker.ids != Ids::default())
}

/// Gives a cache the form for a container with these ids, or for this host. Nothing else may use it meanwhile.
pub(crate) async fn fit(cache: &Path, ids: Option<Ids>) -> Result<(), String> {
    let folder = cache.to_owned();
    let fitted = tokio::task::spawn_blocking(move || convert(&folder, ids)).await;
    fitted.unwrap_or_else(|error| Err(io::Error::other(error))).map_err(|error| {
        let key = cache.file_name().unwrap_or_default().display();
        format!(
            "the cache \"{}\" cannot be converted for this runtime: {error}; go back to the other --runtime, or \
                 delete the cache with `bko-install rm {key}`",
            cache.display()
        )
    })
}

fn convert(cache: &Path, ids: Option<Ids>) -> io::Result<()> {
    let marker = |ids, is_whole| Marker { version: VERSION, ids, is_whole };
    let mark = |ids, is_whole| replace(&cache.join(MARKER), &serde_json::to_vec(&marker(ids, is_whole))?);
    let there = read(cache)?;
    if there == ids.map(|ids| marker(ids, true)) {
        return Ok(());
    }
    if let Some(Marker { ids, .. }) = there {
        mark(ids, false)?;
        walk(cache, Change { ids, is_inwards: false })?;
        fs::remove_file(cache.join(MARKER))?;
    }
    let Some(ids) = ids else { return Ok(()) };
    mark(ids, false)?;
    walk(cache, Change { ids, is_inwards: true })?;
    mark(ids, true)
}

fn read(cache: &Path) -> io::Result<Option<Marker>> {
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let file = match rustix::fs::open(cache.join(MARKER), flags, Mode::empty()) {
        Err(Errno::NOENT) => return Ok(None),
        file => File::from(file?),
    };
    let marker = serde_json::from_reader::<_, Marker>(file.take(4096)).ok().filter(|marker| marker.version == VERSION);
    marker
        .map(Some)
        .ok_or_else(|| io::Error::other(format!("its file \"{MARKER}\" is damaged, or was written by a newer release")))
}

#[derive(Clone, Copy)]
struct Change {
    ids: Ids,
    is_inwards: bool,
}

fn walk(cache: &Path, change: Change) -> io::Result<()> {
    let mut folders = vec![cache.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder)? {
            let path = entry?.path();
            let metadata = path.symlink_metadata()?;
            let changed = change.marks(&path).and_then(|()| change.owner(&path, &metadata));
            changed.map_err(|error| io::Error::other(format!("\"{}\": {error}", path.display())))?;
            folders.extend(metadata.is_dir().then_some(path));
        }
    }
    if change.ids != Ids::default() {
        // The folder itself stays root's, as all that the state folder holds.
        let (group, mode) = if change.is_inwards { (change.ids.gid, 0o770) } else { (0, 0o700) };
        lchown(cache, None, Some(group))?;
        fs::set_permissions(cache, Permissions::from_mode(mode))?;
    }
    // The marker must not reach the disk before the changes.
    Ok(rustix::fs::syncfs(File::open(cache)?)?)
}

impl Change {
    fn marks(self, path: &Path) -> io::Result<()> {
        let (from, to) = if self.is_inwards { (ON_HOST, CONTAINED) } else { (CONTAINED, ON_HOST) };
        let mut names = vec![0; llistxattr_query(path).or_else(none)?];
        let length = llistxattr(path, &mut names[..]).or_else(none)?;
        for name in String::from_utf8_lossy(&names[..length]).split('\0') {
            match name.strip_prefix(from) {
                None => continue,
                Some("opaque") if self.is_inwards && rustix::fs::statfs(path)?.f_type == TMPFS => {
                    return Err(io::Error::other("BuildKit in a container does not detect deleted folders on tmpfs"));
                }
                Some("opaque") => {
                    let value = attribute(path, name)?;
                    lsetxattr(path, format!("{to}opaque"), &value, XattrFlags::empty())?;
                }
                Some("redirect" | "metacopy") => {
                    return Err(io::Error::other(format!("\"{name}\" has no counterpart")));
                }
                // The others only speed overlayfs up.
                Some(_) => {}
            }
            lremovexattr(path, name)?;
        }
        Ok(())
    }

    /// A change of the owner takes the set-id bits and the capabilities from a file, so they are put back.
    fn owner(self, path: &Path, metadata: &Metadata) -> io::Result<()> {
        let (uid, gid) = (self.moved(metadata.uid(), self.ids.uid), self.moved(metadata.gid(), self.ids.gid));
        if (uid, gid) == (None, None) {
            return Ok(());
        }
        let capabilities = if metadata.is_file() { attribute(path, CAPABILITY)? } else { Vec::new() };
        lchown(path, uid, gid)?;
        if metadata.mode() & 0o6000 != 0 && !metadata.is_symlink() {
            fs::set_permissions(path, metadata.permissions())?;
        }
        // Revision 3 ends with the root of one namespace. Revision 2 holds in all.
        if let Some(mut capabilities) = capabilities.first_chunk::<20>().copied() {
            capabilities[3] = 2;
            lsetxattr(path, CAPABILITY, &capabilities, XattrFlags::empty())?;
        }
        Ok(())
    }

    /// The new id; none for one that has moved already.
    fn moved(self, id: u32, base: u32) -> Option<u32> {
        match self.is_inwards {
            true => id.checked_add(base).filter(|_| id < base),
            false => id.checked_sub(base).filter(|id| *id < base),
        }
    }
}

/// Empty where there is none.
fn attribute(path: &Path, name: &str) -> io::Result<Vec<u8>> {
    let mut value = [0; 64];
    let length = lgetxattr(path, name, &mut value[..]).or_else(none)?;
    Ok(value[..length].to_vec())
}

fn none(error: Errno) -> Result<usize, Errno> {
    if matches!(error, Errno::NODATA | Errno::NOTSUP) { Ok(0) } else { Err(error) }
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "tests read and write files")]
mod tests {
    use super::*;

    const SHIFTED: Ids = Ids { uid: 1_000_000, gid: 2_000_000 };

    /// A cache of root's daemon, with a folder that hides another and a set-id program of two names.
    fn cache() -> tempfile::TempDir {
        // Beside the executable, since /tmp may be a tmpfs.
        let cache = tempfile::tempdir_in(std::env::current_exe().unwrap().parent().unwrap()).unwrap();
        let at = |name: &str| cache.path().join(name);
        fs::create_dir(at("etc")).unwrap();
        lsetxattr(at("etc"), "trusted.overlay.opaque", b"y", XattrFlags::empty()).unwrap();
        fs::write(at("etc/su"), "").unwrap();
        lchown(at("etc/su"), Some(5), Some(6)).unwrap();
        fs::set_permissions(at("etc/su"), Permissions::from_mode(0o4755)).unwrap();
        let capabilities = [[1, 0, 0, 2], [0, 4, 0, 0], [0; 4], [0; 4], [0; 4]].concat();
        lsetxattr(at("etc/su"), CAPABILITY, &capabilities, XattrFlags::empty()).unwrap();
        fs::hard_link(at("etc/su"), at("su")).unwrap();
        cache
    }

    fn facts(cache: &Path) -> String {
        let opaque =
            [ON_HOST, CONTAINED].map(|of| attribute(&cache.join("etc"), &format!("{of}opaque")).unwrap().len());
        let (su, capabilities) =
            (cache.join("su").metadata().unwrap(), attribute(&cache.join("su"), CAPABILITY).unwrap());
        format!("{opaque:?} {}:{} {:o} {}", su.uid(), su.gid(), su.mode() & 0o7777, capabilities.len())
    }

    #[test]
    #[ignore = "needs root; run make test"]
    fn a_cache_goes_into_a_container_and_back_and_links_lead_nowhere() {
        let (cache, outside) = (cache(), cache());
        std::os::unix::fs::symlink(outside.path(), cache.path().join("link")).unwrap();
        let on_host = "[1, 0] 5:6 4755 20";
        for (ids, wanted) in [
            (Some(Ids::default()), "[0, 1] 5:6 4755 20"),
            (Some(SHIFTED), "[0, 1] 1000005:2000006 4755 20"),
            (None, on_host),
        ] {
            convert(cache.path(), ids).unwrap();
            assert_eq!((facts(cache.path()), facts(outside.path())), (wanted.to_owned(), on_host.to_owned()));
            assert_eq!(is_shifted(cache.path()), ids == Some(SHIFTED));
        }
    }

    #[test]
    #[ignore = "needs root; run make test"]
    fn a_conversion_that_cannot_end_is_refused_each_time_and_undone_for_the_host() {
        let cache = cache();
        lsetxattr(cache.path().join("etc/su"), "trusted.overlay.metacopy", b"", XattrFlags::empty()).unwrap();
        for _ in 0..2 {
            assert!(convert(cache.path(), Some(SHIFTED)).unwrap_err().to_string().contains("has no counterpart"));
        }
        convert(cache.path(), None).unwrap();
        assert_eq!(facts(cache.path()), "[1, 0] 5:6 4755 20");
        fs::write(cache.path().join(MARKER), r#"{"version":2,"ids":{"uid":0,"gid":0},"isWhole":true}"#).unwrap();
        assert!(convert(cache.path(), None).unwrap_err().to_string().contains("by a newer release"));
    }
}
