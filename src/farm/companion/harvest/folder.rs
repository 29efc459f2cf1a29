//! The folder of a spool. The daemon can write there, so anything in it may be a link or a pipe. No link is followed,
//! and only plain files are opened.

use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, Dir, Mode, OFlags};

/// The key of the owner follows. `cache_folder/forget.sh` knows this name too.
const PREFIX: &str = ".bko-history.";

const CAREFUL: OFlags = OFlags::NOFOLLOW.union(OFlags::NONBLOCK).union(OFlags::CLOEXEC);

/// Removes the spools that came with a copy of another project's cache, and says whether there was one.
pub(super) fn remove_inherited(cache_dir: &Path, owner: &str) -> io::Result<bool> {
    let mut has_found = false;
    for entry in fs::read_dir(cache_dir)? {
        let entry = entry?;
        if entry.file_name().to_string_lossy().strip_prefix(PREFIX).is_some_and(|key| key != owner) {
            discard(&entry.path())?;
            has_found = true;
        }
    }
    Ok(has_found)
}

/// The files of another user can neither be read nor removed here. The next `prepare-cache` tries again.
fn discard(path: &Path) -> io::Result<()> {
    let aside = path.with_file_name(format!(".bko-discarded{}", path.file_name().unwrap_or_default().display()));
    fs::remove_file(path).or_else(|_| fs::remove_dir_all(path)).or_else(|_| fs::rename(path, aside))
}

/// It is opened for each access, so that it keeps no volume busy. It is made by the first write.
#[derive(Debug)]
pub(super) struct Folder(PathBuf);

impl Folder {
    /// Whatever else has its name is removed.
    pub(super) fn new(cache_dir: &Path, owner: &str) -> io::Result<Self> {
        use rustix::io::Errno;
        let folder = Self(cache_dir.join(format!("{PREFIX}{owner}")));
        if matches!(folder.open(), Err(Errno::NOTDIR | Errno::LOOP | Errno::ACCESS)) {
            discard(&folder.0)?;
        }
        Ok(folder)
    }

    fn open(&self) -> rustix::io::Result<OwnedFd> {
        rustix::fs::open(&self.0, OFlags::RDONLY | OFlags::DIRECTORY | CAREFUL, Mode::empty())
    }

    fn file(&self, name: &str, flags: OFlags) -> io::Result<File> {
        let file = File::from(rustix::fs::openat(self.open()?, name, flags | CAREFUL, Mode::RUSR | Mode::WUSR)?);
        let metadata = file.metadata()?;
        if !metadata.is_file() || metadata.nlink() > 1 {
            return Err(io::Error::new(io::ErrorKind::InvalidData, format!("\"{name}\" is not a regular file")));
        }
        Ok(file)
    }

    pub(super) fn for_reading(&self, name: &str) -> io::Result<File> {
        self.file(name, OFlags::RDONLY)
    }

    /// A new or an existing file.
    pub(super) fn for_writing(&self, name: &str) -> io::Result<File> {
        let _ = rustix::fs::mkdir(&self.0, Mode::RWXU);
        self.file(name, OFlags::WRONLY | OFlags::CREATE)
    }

    /// At most so many bytes of a file.
    pub(super) fn read(&self, name: &str, limit: usize) -> io::Result<Vec<u8>> {
        let mut content = Vec::new();
        self.for_reading(name)?.take(limit as u64).read_to_end(&mut content)?;
        Ok(content)
    }

    /// Readers see the old content or the new one.
    pub(super) fn replace(&self, name: &str, content: &[u8]) -> io::Result<()> {
        const PART: &str = "part";
        self.remove(PART);
        self.for_writing(PART)?.write_all(content).inspect_err(|_| self.remove(PART))?;
        let folder = self.open()?;
        Ok(rustix::fs::renameat(&folder, PART, &folder, name)?)
    }

    pub(super) fn remove(&self, name: &str) {
        let _ = self.open().and_then(|folder| rustix::fs::unlinkat(folder, name, AtFlags::empty()));
    }

    /// 0 of a file that is not there.
    pub(super) fn size(&self, name: &str) -> u64 {
        self.for_reading(name).and_then(|file| file.metadata()).map_or(0, |metadata| metadata.len())
    }

    pub(super) fn names(&self) -> impl Iterator<Item = String> {
        let entries = self.open().and_then(Dir::new).into_iter().flatten().map_while(Result::ok);
        entries.map(|entry| entry.file_name().to_string_lossy().into_owned())
    }
}
