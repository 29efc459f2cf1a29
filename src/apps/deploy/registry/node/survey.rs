//! Keeps the usage of the provisioner's folders current at a bounded cost. IO: lists and walks those folders.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;

use bko_apps_core::disk::measurement::{Folder, Space, Usage};
use jiff::Timestamp;

use super::walk::Walk;

/// The walks alternate after so many entries, so a folder with millions of files does not delay the others.
const SLICE: usize = 250;
const MAX_FOLDERS: usize = 5000;

#[derive(Default)]
pub(super) struct Survey {
    folders: BTreeMap<String, Tracked>,
    available_bytes: u64,
}

#[derive(Default)]
struct Tracked {
    walk: Option<Walk>,
    usage: Option<Usage>,
    error: Option<String>,
    entries: u64,
    started_at: Timestamp,
    /// The sum of the changes of the disk's free space since the last walk began.
    changed_bytes: u64,
}

/// Measures the file system of a path.
pub(super) fn space(path: &Path) -> io::Result<Space> {
    let status = rustix::fs::statvfs(path)?;
    let bytes = |blocks: u64| blocks.saturating_mul(status.f_frsize);
    Ok(Space { capacity_bytes: bytes(status.f_blocks), available_bytes: bytes(status.f_bavail) })
}

impl Survey {
    /// Starts the walks that are due, and continues all walks for as long as `has_time` allows.
    pub(super) fn advance(
        &mut self,
        root: &Path,
        space: Space,
        now: Timestamp,
        has_time: &dyn Fn() -> bool,
    ) -> io::Result<Vec<Folder>> {
        let names = folder_names(root)?;
        let change = self.available_bytes.abs_diff(space.available_bytes);
        self.available_bytes = space.available_bytes;
        self.folders.retain(|name, _| names.contains(name));
        for name in names {
            let path = root.join(&name);
            let folder = self.folders.entry(name).or_default();
            folder.changed_bytes = folder.changed_bytes.saturating_add(change);
            if folder.walk.is_none() {
                folder.start_if_due(&path, space, now);
            }
        }
        loop {
            for folder in self.folders.values_mut() {
                folder.continue_walk(now);
            }
            if !has_time() || self.folders.values().all(|folder| folder.walk.is_none()) {
                break;
            }
        }
        let all = self.folders.iter();
        Ok(all.map(|(name, it)| Folder { name: name.clone(), usage: it.usage, error: it.error.clone() }).collect())
    }
}

impl Tracked {
    fn start_if_due(&mut self, path: &Path, space: Space, now: Timestamp) {
        // On a quiet disk, the pause between walks grows with the number of files.
        let max_age = (self.entries / 10).clamp(60, 6 * 3600);
        let age = now.duration_since(self.started_at).as_secs().unsigned_abs();
        let is_current = age < max_age && self.changed_bytes <= space.capacity_bytes / 500;
        match &mut self.usage {
            Some(usage) if is_current => usage.at = now,
            _ => (self.walk, self.started_at, self.changed_bytes) = (Some(Walk::start(path)), now, 0),
        }
    }

    fn continue_walk(&mut self, now: Timestamp) {
        if let Some(ended) = self.walk.take_if(|walk| walk.advance(SLICE)) {
            self.usage = Some(Usage { bytes: ended.bytes, at: now });
            (self.entries, self.error) = (ended.entries, ended.error);
        }
    }
}

fn folder_names(root: &Path) -> io::Result<BTreeSet<String>> {
    let mut names = BTreeSet::new();
    for entry in std::fs::read_dir(root)? {
        let entry = entry?;
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            names.extend(entry.file_name().into_string().ok());
        }
        if names.len() > MAX_FOLDERS {
            return Err(io::Error::other(format!("it has more than {MAX_FOLDERS} folders")));
        }
    }
    Ok(names)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    /// Runs one slice of each walk, and returns whether each measured folder has data.
    fn step(survey: &mut Survey, root: &Path, second: i64, available_bytes: u64) -> Vec<Option<bool>> {
        let space = Space { capacity_bytes: 5000, available_bytes };
        let folders = survey.advance(root, space, Timestamp::from_second(second).unwrap(), &|| false).unwrap();
        folders.iter().map(|folder| folder.usage.map(|usage| usage.bytes > 0)).collect()
    }

    #[test]
    fn a_folder_is_walked_again_after_enough_change_or_time() {
        let (top, mut survey) = (tempfile::tempdir().unwrap(), Survey::default());
        let root = top.path();
        fs::create_dir(root.join("a")).unwrap();
        assert_eq!(step(&mut survey, root, 0, 1000), [Some(false)]);
        fs::write(root.join("a/file"), [1_u8; 8192]).unwrap();
        assert_eq!(step(&mut survey, root, 2, 990), [Some(false)]);
        assert_eq!(step(&mut survey, root, 4, 991), [Some(true)]);
        fs::remove_file(root.join("a/file")).unwrap();
        assert_eq!(step(&mut survey, root, 63, 991), [Some(true)]);
        assert_eq!(step(&mut survey, root, 64, 991), [Some(false)]);
        fs::remove_dir(root.join("a")).unwrap();
        assert!(step(&mut survey, root, 66, 991).is_empty());
    }

    #[test]
    fn a_large_folder_does_not_delay_a_small_one() {
        let (top, mut survey) = (tempfile::tempdir().unwrap(), Survey::default());
        let root = top.path();
        fs::create_dir(root.join("large")).unwrap();
        fs::create_dir(root.join("small")).unwrap();
        for number in 0..300 {
            fs::write(root.join(format!("large/{number}")), [1_u8; 4096]).unwrap();
        }
        assert_eq!(step(&mut survey, root, 0, 1000), [None, Some(false)]);
        assert_eq!(step(&mut survey, root, 2, 1000), [Some(true), Some(false)]);
    }
}
