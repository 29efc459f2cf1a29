//! Keeps a marker in the folder of each volume, by which a wiped disk differs from one whose app has deleted its files.
//!
//! In: the provisioner's folders. Out: since when each has had its contents. IO: reads and writes the markers.
//!
//! An empty folder gets no marker, because programs such as `initdb` refuse a folder with any file in it.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::path::Path;

use bko_apps_core::data_loss::MARKER;
use bko_apps_core::disk::measurement::Mark;
use bko_apps_core::project;
use jiff::{SignedDuration, Timestamp};
use rustix::fs::{Mode, OFlags};

/// A program that fails at its first start may empty its folder again.
const FIRST_MARK_DELAY: SignedDuration = SignedDuration::from_secs(5);
/// A deleted marker comes back only after this time, because the rest of the folder may be about to follow it.
const REPLACEMENT_DELAY: SignedDuration = SignedDuration::from_mins(5);
/// The marker is kept young, so that an app that deletes its old files leaves it.
const TOUCH_INTERVAL: SignedDuration = SignedDuration::from_mins(10);

/// What a folder's marker said, and when it was last there.
#[derive(Clone, Copy)]
struct Seen {
    since: Timestamp,
    at: Timestamp,
}

#[derive(Default)]
pub(super) struct Marks(BTreeMap<String, Seen>);

impl Marks {
    /// The mark of each entry of `root`, by its name.
    pub(super) fn keep(&mut self, root: &Path, now: Timestamp) -> io::Result<BTreeMap<String, Mark>> {
        let mut marks = BTreeMap::new();
        for entry in fs::read_dir(root)? {
            let entry = entry?;
            let Ok(name) = entry.file_name().into_string() else { continue };
            let is_marked = is_volume(&name) && entry.file_type().is_ok_and(|kind| kind.is_dir());
            let mark = is_marked.then(|| self.mark(&name, &entry.path(), now).ok()).flatten();
            marks.insert(name, mark.unwrap_or(Mark::Unknown));
        }
        self.0.retain(|name, _| marks.contains_key(name));
        Ok(marks)
    }

    fn mark(&mut self, name: &str, folder: &Path, now: Timestamp) -> io::Result<Mark> {
        let marker = folder.join(MARKER);
        let since = if let Some(since) = read(&marker, name, now) {
            since
        } else {
            let Some(oldest) = oldest_entry(folder)? else { return Ok(Mark::Absent) };
            // An entry that was there together with the marker shows that this is still the same disk.
            let since = match self.0.get(name).filter(|seen| oldest <= seen.at) {
                Some(seen) if now.duration_since(seen.at) < REPLACEMENT_DELAY => return Ok(Mark::Since(seen.since)),
                Some(seen) => seen.since,
                None if now.duration_since(oldest).abs() < FIRST_MARK_DELAY => return Ok(Mark::Absent),
                None => oldest,
            };
            write(&marker, name, since)?;
            since
        };
        self.0.insert(name.to_owned(), Seen { since, at: now });
        Ok(Mark::Since(since))
    }
}

/// Whether this is the name that local-path gives the folder of a project's Volume: `VOLUME_NAMESPACE_CLAIM`.
fn is_volume(folder: &str) -> bool {
    matches!(Vec::from_iter(folder.split('_'))[..], [_, namespace, claim]
        if namespace.starts_with(&project::namespace("")) && claim.starts_with(&project::claim("")))
}

/// The time in the marker of the folder `name`. The app may have put a link, a pipe or the marker of another volume in
/// its place.
fn read(marker: &Path, name: &str, now: Timestamp) -> Option<Timestamp> {
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let file = File::from(rustix::fs::open(marker, flags, Mode::empty()).ok()?);
    let modified = file.metadata().ok().filter(fs::Metadata::is_file)?.modified().ok()?;
    let text = io::read_to_string((&file).take(512)).ok()?;
    let since = text.trim().strip_suffix(name)?.trim().parse().ok()?;
    if now.duration_since(Timestamp::try_from(modified).ok()?) > TOUCH_INTERVAL {
        // Unlike setting the time, this needs no capability after the app has taken the file over.
        let writable = rustix::fs::open(marker, flags | OFlags::WRONLY, Mode::empty()).map(File::from);
        let _ = writable.map(|mut file| file.write_all(text.as_bytes()));
    }
    Some(since)
}

fn write(marker: &Path, name: &str, since: Timestamp) -> io::Result<()> {
    // What is there is unreadable, as after a full disk. `create_new` follows no link.
    let _ = fs::remove_file(marker);
    let mut file = File::create_new(marker)?;
    file.write_all(format!("{since} {name}\n").as_bytes())?;
    file.sync_all()
}

/// When the oldest entry at the top of a folder was made.
fn oldest_entry(folder: &Path) -> io::Result<Option<Timestamp>> {
    let mut times = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let is_data = entry.file_name() != MARKER && entry.file_name() != "lost+found";
        let Some(metadata) = entry.metadata().ok().filter(|_| is_data) else { continue };
        times.extend(Timestamp::try_from(metadata.created().or_else(|_| metadata.modified())?).ok());
    }
    Ok(times.into_iter().min())
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;

    const VOLUME: &str = "pvc-1_app-shop_vol-data";

    fn volume_with_a_file() -> (tempfile::TempDir, PathBuf) {
        let root = tempfile::tempdir().unwrap();
        let folder = root.path().join(VOLUME);
        fs::create_dir(&folder).unwrap();
        fs::write(folder.join("file"), "data").unwrap();
        (root, folder)
    }

    fn mark_in(marks: &mut Marks, root: &Path, seconds: i64) -> Mark {
        marks.keep(root, Timestamp::now() + SignedDuration::from_secs(seconds)).unwrap()[VOLUME]
    }

    #[test]
    fn the_mark_outlasts_the_files_of_the_app_and_not_a_wipe() {
        let ((root, folder), mut marks) = (volume_with_a_file(), Marks::default());
        let first = mark_in(&mut marks, root.path(), 10);
        assert!(matches!(first, Mark::Since(_)));
        fs::remove_file(folder.join("file")).unwrap();
        assert_eq!(mark_in(&mut Marks::default(), root.path(), 3600), first);
        assert_eq!(mark_in(&mut marks, root.path(), 3600), first);
        fs::remove_file(folder.join(MARKER)).unwrap();
        assert_eq!(mark_in(&mut marks, root.path(), 7200), Mark::Absent);
        assert_eq!(fs::read_dir(&folder).unwrap().count(), 0);
    }

    #[test]
    fn files_that_are_written_after_a_wipe_get_a_later_mark() {
        let (root, _) = volume_with_a_file();
        let before = Timestamp::now() - SignedDuration::from_hours(1);
        let mut marks = Marks([(VOLUME.to_owned(), Seen { since: before, at: before })].into());
        assert!(matches!(mark_in(&mut marks, root.path(), 10), Mark::Since(since) if since > before));
    }

    #[test]
    fn a_marker_that_alone_was_deleted_comes_back_later() {
        let ((root, folder), mut marks) = (volume_with_a_file(), Marks::default());
        let first = mark_in(&mut marks, root.path(), 10);
        fs::remove_file(folder.join(MARKER)).unwrap();
        assert_eq!((mark_in(&mut marks, root.path(), 20), folder.join(MARKER).exists()), (first, false));
        assert_eq!((mark_in(&mut marks, root.path(), 400), folder.join(MARKER).exists()), (first, true));
    }

    #[test]
    fn the_marker_of_a_newer_volume_that_is_copied_in_does_not_count() {
        let ((root, folder), mut marks) = (volume_with_a_file(), Marks::default());
        let first = mark_in(&mut marks, root.path(), 10);
        let later = Timestamp::now() + SignedDuration::from_secs(15);
        write(&folder.join(MARKER), "pvc-2_app-shop_vol-copy", later).unwrap();
        assert_eq!(mark_in(&mut marks, root.path(), 20), first);
        assert_eq!(mark_in(&mut Marks::default(), root.path(), 30), first);
    }

    #[test]
    fn nothing_is_written_through_a_link_or_into_other_folders() {
        let (root, folder) = volume_with_a_file();
        let database = root.path().join("pvc-2_app-shop_postgres-db");
        fs::create_dir_all(database.join("data")).unwrap();
        std::os::unix::fs::symlink(database.join("target"), folder.join(MARKER)).unwrap();
        assert!(matches!(mark_in(&mut Marks::default(), root.path(), 10), Mark::Since(_)));
        assert_eq!(fs::read_dir(&database).unwrap().count(), 1);
    }
}
