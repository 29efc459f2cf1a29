//! The agent's step `count`: counts the files in the copy of a volume. It reads no file, and reports no name.
//!
//! In: a folder, which the app may be writing to. Out: a [`Census`]. IO: lists folders.

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use bko_apps_data_core::rehearsal_agent::{Census, Count};
use sha2::{Digest as _, Sha256};

/// So many files fit into a termination message.
const SAMPLE_SIZE: usize = 100;
/// The names of folders that a new image may empty.
const DISPOSABLE_FOLDERS: [&str; 8] = ["cache", ".cache", "caches", "tmp", "temp", "log", "logs", "lost+found"];
/// The ends of the names of files that a new image may delete.
const DISPOSABLE_SUFFIXES: [&str; 8] = [".log", ".pid", ".lock", ".tmp", ".cache", "-wal", "-shm", "-journal"];
/// The file by which any other folder declares that it is a cache.
const CACHE_TAG: &str = "CACHEDIR.TAG";
/// The start of the names of the platform's own markers.
const OWN_PREFIX: &str = ".bko-";

/// Counts the files below `root`, and follows no link. What vanishes meanwhile or cannot be read is left out.
pub(super) fn take(root: &Path, order: &Count) -> io::Result<Census> {
    let (mut census, mut largest, mut folders) = (Census::default(), BTreeSet::new(), vec![root.to_owned()]);
    while let Some(folder) = folders.pop() {
        let entries = match fs::read_dir(&folder) {
            Err(error) if folder != root && is_skipped(&error) => continue,
            entries => entries?,
        };
        for entry in entries.flatten() {
            let (path, name) = (entry.path(), entry.file_name().to_string_lossy().to_lowercase());
            let metadata = match entry.metadata() {
                Err(error) if is_skipped(&error) => continue,
                metadata => metadata?,
            };
            let is_disposable =
                name.starts_with(OWN_PREFIX) || DISPOSABLE_SUFFIXES.iter().any(|end| name.ends_with(end));
            if metadata.is_dir() && !DISPOSABLE_FOLDERS.contains(&name.as_str()) && !path.join(CACHE_TAG).exists() {
                folders.push(path);
            } else if metadata.is_file() && metadata.len() > 0 && !is_disposable {
                census.files += 1;
                census.bytes = census.bytes.saturating_add(metadata.len());
                let id = path_hash(&path);
                if order.sample.is_empty() || order.sample.contains(&id) {
                    largest.insert((metadata.len(), id));
                }
                if largest.len() > SAMPLE_SIZE {
                    largest.pop_first();
                }
            }
        }
    }
    Ok(Census { sample: largest.into_iter().map(|(size, id)| (id, size)).collect(), ..census })
}

fn is_skipped(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::NotFound | ErrorKind::PermissionDenied | ErrorKind::NotADirectory)
}

fn path_hash(path: &Path) -> u32 {
    Sha256::digest(path.as_os_str().as_bytes()).iter().take(4).fold(0, |hash, byte| (hash << 8) | u32::from(*byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(root: &Path, path: &str, size: usize) {
        let path = root.join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, vec![b'x'; size]).unwrap();
    }

    #[test]
    fn caches_logs_links_and_empty_files_are_not_counted() {
        let root = tempfile::tempdir().unwrap();
        for path in ["app/Cache/a", "thumbs/CACHEDIR.TAG", "thumbs/b", "server.log", "db.sqlite-wal", ".bko-restoring"]
        {
            write(root.path(), path, 1000);
        }
        for (path, size) in [("db.sqlite", 7), ("app/uploads/a", 5), ("empty", 0)] {
            write(root.path(), path, size);
        }
        std::os::unix::fs::symlink(root.path().join("app"), root.path().join("link")).unwrap();
        let census = take(root.path(), &Count::default()).unwrap();
        assert_eq!((census.files, census.bytes, census.sample.len()), (2, 12, 2));
    }

    #[test]
    fn the_second_count_lists_what_is_left_of_the_largest_files_of_the_first() {
        let root = tempfile::tempdir().unwrap();
        (1..=120).for_each(|size| write(root.path(), &size.to_string(), size));
        let before = take(root.path(), &Count::default()).unwrap();
        assert_eq!((before.files, before.sample.len(), before.sample[0].1), (120, SAMPLE_SIZE, 21));
        fs::remove_file(root.path().join("120")).unwrap();
        write(root.path(), "new", 500);
        let after = take(root.path(), &Count { sample: before.sample.iter().map(|(id, _)| *id).collect() }).unwrap();
        assert_eq!((after.files, after.sample.as_slice()), (120, &before.sample[..SAMPLE_SIZE - 1]));
        let widest = Census { files: u64::MAX, bytes: u64::MAX, sample: vec![(u32::MAX, u64::MAX); SAMPLE_SIZE] };
        assert!(serde_json::to_string(&widest).unwrap().len() <= 4096);
    }
}
