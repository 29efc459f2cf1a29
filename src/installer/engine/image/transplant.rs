//! A copy of an executable that runs in any image, whatever C library that has, or none.
//!
//! A static executable is copied as it is. A dynamic one gets its loader and libraries in a folder beside it,
//! and headers that name them. No script stands in between, so it needs no shell and can start itself again.

use std::fs::{File, Permissions};
use std::io::{self, Read as _, Seek as _, Write as _};
use std::os::unix::fs::{FileExt as _, PermissionsExt as _};
use std::path::Path;

use super::libraries::{self, Library};
use super::relink::relink;
use super::{elf, native_arch};

/// Copies `executable` to `target`, in place of what was there. Wherever the copy is to run, its folder must
/// have the same path as here.
///
/// # Errors
/// The folder is missing, read-only or full, or a library cannot be found.
pub fn transplant(executable: &Path, target: &Path) -> io::Result<()> {
    let arch = native_arch().ok_or_else(|| io::Error::other("this machine's architecture has no images"))?;
    let mut file = File::open(executable)?;
    let elf = elf::check(&mut file, arch)?.map_err(io::Error::other)?;
    let Some(libraries) = libraries::find(executable, &mut file, &elf, arch).map_err(io::Error::other)? else {
        file.rewind()?;
        return replace(target, |copy| io::copy(&mut file, copy).map(drop));
    };

    let folder = std::path::absolute(target.with_added_extension("libraries"))?;
    let named = folder.to_str().filter(|path| !path.contains([':', '$'])).ok_or_else(|| {
        io::Error::other("a loader cannot search that path: expected a UTF-8 path without \":\" and \"$\"")
    })?;
    match std::fs::create_dir(&folder) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
        made => made?,
    }
    std::fs::set_permissions(&folder, Permissions::from_mode(0o755))?;
    let loader = format!("{named}/{}", libraries.loader.name.rsplit('/').next().unwrap_or_default());
    replace(loader.as_ref(), |copy| copy.write_all(&libraries.loader.content))?;
    for Library { name, content } in &libraries.shared {
        replace(&folder.join(name), |copy| copy.write_all(content))?;
    }

    let names: Vec<&str> = libraries.shared.iter().map(|library| library.name.as_str()).collect();
    let relinked = relink(&elf, elf.dynamic(&mut file)?, &loader, named, &names)?;
    file.rewind()?;
    replace(target, |copy| {
        io::copy(&mut file.take(relinked.kept), copy)?;
        copy.write_all_at(&relinked.header, 0)?;
        copy.write_all_at(&relinked.segment, relinked.offset)
    })
}

/// Writes an executable file that appears whole or not at all. The old one may be running, and cannot be written then.
fn replace(target: &Path, write: impl FnOnce(&mut File) -> io::Result<()>) -> io::Result<()> {
    let part = target.with_added_extension(format!("{}.part", std::process::id()));
    let written = File::create(&part).and_then(|mut file| {
        write(&mut file)?;
        file.set_permissions(Permissions::from_mode(0o755))
    });
    written.and_then(|()| std::fs::rename(&part, target)).inspect_err(|_| {
        // The first failure is the one to tell.
        let _ = std::fs::remove_file(&part);
    })
}
