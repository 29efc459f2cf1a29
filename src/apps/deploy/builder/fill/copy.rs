//! Copies a folder of the image into an empty volume, so that a kill at any moment leaves nothing half done.
//!
//! The copy is made in [`PARTIAL`], which the next attempt discards. Renaming that to [`COMPLETE`] commits it, and the
//! next attempt then finishes moving its entries into place. Neither folder remains, because programs such as `initdb`
//! refuse a folder that has any entry.

use std::fs::{self, File, Metadata};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt as _, lchown, symlink};
use std::path::Path;

use bko_apps_core::volume_fill::Fill;

use crate::tree::set_mode;

const PARTIAL: &str = ".bko-filling";
const COMPLETE: &str = ".bko-filled";
/// A new ext4 disk has it.
const LOST_AND_FOUND: &str = "lost+found";
const MODE_BITS: u32 = 0o7777;

/// Prepares the volume if it is empty. Returns how many entries of the image could not be read.
pub(super) fn prepare(fill: &Fill) -> io::Result<usize> {
    let folder = Path::new(&fill.folder);
    // A subPath may name a file. A folder that this user cannot list has been claimed by another one.
    let handle = match File::open(folder) {
        Err(error) if error.kind() == ErrorKind::PermissionDenied => return Ok(0),
        Ok(_) if !folder.is_dir() => return Ok(0),
        opened => opened?,
    };
    // Pods that share the volume start together. A network file system may have no locks, and must still be filled.
    let _ = handle.lock();
    let (partial, complete) = (folder.join(PARTIAL), folder.join(COMPLETE));
    if partial.exists() {
        fs::remove_dir_all(&partial)?;
    }
    let mut copier = Copier { keeps_owners: fill.keeps_owners, unreadable: 0 };
    if is_empty(folder)? {
        let source = fill.source.as_deref().map(Path::new).filter(|source| source.is_dir());
        let with_files = source.filter(|source| is_empty(source).is_ok_and(|is_empty| !is_empty));
        // An owner that a process has given to a volume stays, as long as there is nothing to copy.
        if fill.keeps_owners && (with_files.is_some() || handle.metadata()?.uid() == 0) {
            set_top_owner(folder, source, fill.owner)?;
        }
        if let Some(source) = with_files {
            fs::create_dir(&partial)?;
            copier.copy_entries(source, &partial)?;
            fs::rename(&partial, &complete)?;
        }
    }
    if complete.exists() {
        move_up(&complete, folder)?;
    }
    Ok(copier.unreadable)
}

fn is_empty(folder: &Path) -> io::Result<bool> {
    for entry in fs::read_dir(folder)? {
        let name = entry?.file_name();
        if name != LOST_AND_FOUND && name != bko_apps_core::data_loss::MARKER {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Gives the volume the owner and the mode of the image's folder. One that root would get goes to `user` instead.
fn set_top_owner(folder: &Path, source: Option<&Path>, user: Option<(u32, u32)>) -> io::Result<()> {
    let original = source.map(fs::metadata).transpose()?;
    let of_image = original.as_ref().map(|original| (original.uid(), original.gid()));
    if let Some((uid, gid)) = of_image.filter(|(uid, _)| *uid != 0).or(user).or(of_image) {
        set_owner(folder, uid, gid)?;
        unless_refused(set_mode(folder, original.map_or(0o755, |original| original.mode() & MODE_BITS)))?;
    }
    Ok(())
}

fn set_owner(path: &Path, uid: u32, gid: u32) -> io::Result<()> {
    unless_refused(lchown(path, Some(uid), Some(gid)))
}

/// A network file system may refuse root, and a user namespace has only some ids. The files are usable nevertheless.
fn unless_refused(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if matches!(error.kind(), ErrorKind::PermissionDenied | ErrorKind::InvalidInput) => Ok(()),
        result => result,
    }
}

/// Moves the entries of a complete copy into the volume. What another process has written meanwhile stays.
fn move_up(complete: &Path, folder: &Path) -> io::Result<()> {
    for entry in fs::read_dir(complete)?.collect::<io::Result<Vec<_>>>()? {
        let target = folder.join(entry.file_name());
        if target.symlink_metadata().is_err() {
            fs::rename(entry.path(), target)?;
        }
    }
    fs::remove_dir_all(complete)
}

struct Copier {
    keeps_owners: bool,
    unreadable: usize,
}

impl Copier {
    fn copy_entries(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        let Some(entries) = self.readable(fs::read_dir(from))? else { return Ok(()) };
        for entry in entries {
            let entry = entry?;
            if let Some(original) = self.readable(entry.metadata())? {
                self.copy(&entry.path(), &to.join(entry.file_name()), &original)?;
            }
        }
        Ok(())
    }

    /// Links are copied as links. Devices, sockets and pipes are left out, and hard links become separate files.
    fn copy(&mut self, from: &Path, to: &Path, original: &Metadata) -> io::Result<()> {
        let mut mode = original.mode() & MODE_BITS;
        if original.is_symlink() {
            symlink(fs::read_link(from)?, to)?;
        } else if original.is_dir() {
            fs::create_dir(to)?;
            self.copy_entries(from, to)?;
            File::open(to)?.set_modified(original.modified()?)?;
            if !self.keeps_owners {
                // Without root's rights, only a writable folder can be moved or emptied.
                mode |= 0o700;
            }
        } else if original.is_file() {
            let Some(mut content) = self.readable(File::open(from))? else { return Ok(()) };
            let mut copy = File::create(to)?;
            io::copy(&mut content, &mut copy)?;
            copy.set_modified(original.modified()?)?;
        } else {
            return Ok(());
        }
        // The owner comes first, because changing it clears the bits `setuid` and `setgid`.
        if self.keeps_owners {
            set_owner(to, original.uid(), original.gid())?;
        }
        if original.is_symlink() { Ok(()) } else { set_mode(to, mode) }
    }

    /// Counts what this user may not read, which the process could not use either.
    fn readable<T>(&mut self, result: io::Result<T>) -> io::Result<Option<T>> {
        match result {
            Err(error) if error.kind() == ErrorKind::PermissionDenied => {
                self.unreadable += 1;
                Ok(None)
            }
            result => result.map(Some),
        }
    }
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "makes an image and a volume")]
mod tests {
    use tempfile::TempDir;

    use super::*;

    /// An image with a private file, a link and a folder, and a volume with these folders.
    fn setup(present: &[&str]) -> (TempDir, Fill) {
        let root = tempfile::tempdir().unwrap();
        let (image, volume) = (root.path().join("image"), root.path().join("volume"));
        fs::create_dir_all(image.join("conf")).unwrap();
        fs::write(image.join("conf/key"), "secret").unwrap();
        set_mode(&image.join("conf/key"), 0o400).unwrap();
        symlink("/nowhere", image.join("link")).unwrap();
        fs::create_dir(&volume).unwrap();
        for folder in present {
            fs::create_dir_all(volume.join(folder)).unwrap();
        }
        let [source, folder] = [image, volume].map(|path| path.to_str().unwrap().to_owned());
        (root, Fill { folder, source: Some(source), keeps_owners: true, owner: None })
    }

    fn filled(fill: &Fill) -> Vec<String> {
        assert_eq!(prepare(fill).unwrap(), 0);
        let entries = fs::read_dir(&fill.folder).unwrap();
        let mut names = Vec::from_iter(entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()));
        names.sort();
        names
    }

    #[test]
    fn an_empty_volume_gets_files_modes_times_and_links_and_no_marker() {
        let (root, fill) = setup(&[LOST_AND_FOUND]);
        assert_eq!(filled(&fill), ["conf", "link", LOST_AND_FOUND]);
        let [original, copy] =
            ["image", "volume"].map(|top| root.path().join(top).join("conf/key").metadata().unwrap());
        assert_eq!((copy.mode() & MODE_BITS, copy.len(), copy.uid()), (0o400, 6, original.uid()));
        assert_eq!(copy.modified().unwrap(), original.modified().unwrap());
        assert_eq!(fs::read_link(root.path().join("volume/link")).unwrap(), Path::new("/nowhere"));
    }

    #[test]
    fn a_volume_with_data_and_a_path_that_the_image_lacks_are_left_alone() {
        let (_root, fill) = setup(&["data"]);
        assert_eq!(filled(&fill), ["data"]);
        let (_root, fill) = setup(&[]);
        assert!(filled(&Fill { source: Some(format!("{}/absent", fill.folder)), ..fill }).is_empty());
    }

    #[test]
    fn a_killed_copy_starts_again_and_a_killed_move_is_finished() {
        let (_root, fill) = setup(&[".bko-filling/half"]);
        assert_eq!(filled(&fill), ["conf", "link"]);
        let (_root, fill) = setup(&["moved", ".bko-filled/rest"]);
        assert_eq!(filled(&fill), ["moved", "rest"]);
    }
}
