//! Unpacks a tar archive, compressed with gzip, that somebody else made. IO: writes below one folder.
//!
//! A link may lead anywhere. Nothing is written through one, `Tree` follows none out of the source, and `buildctl`
//! sends each as a link.
//!
//! Files get the time of unpacking, never that of the archive. A daemon keeps the last context, and takes a file of
//! the same size and time for unchanged; so do compilers with a cache mount, for a file that is not newer. An archive
//! with fixed times, or an older commit, would be built from stale files. The cache of steps ignores times.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Component, Path, PathBuf};

use bko_base::tar_headers::Allowance;
use flate2::read::MultiGzDecoder;
use tar::EntryType;

use crate::tree::{make_folder, resolve, set_mode, symlink};

/// Bytes between two files. Long names are read into memory.
const LONGEST_HEADER: u64 = 1 << 20;

/// How much a source may hold.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Size {
    pub(crate) bytes: u64,
    pub(crate) entries: u64,
}

pub(crate) const LARGEST: Size = Size { bytes: 2 << 30, entries: 200_000 };

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("\"{}\" in the archive {why}", path.display())]
    Refuse { path: PathBuf, why: &'static str },
    #[error("the archive unpacks to more than {} bytes or {} entries; exclude files that the build does not need", .0.bytes, .0.entries)]
    Exceed(Size),
    #[error("cannot read the archive as a tar file compressed with gzip: {0}")]
    Read(io::Error),
    #[error("cannot unpack \"{}\": {error}", path.display())]
    Write { path: PathBuf, error: io::Error },
}

/// Unpacks into an empty folder, and returns how much it was.
pub(crate) fn unpack(archive: impl Read, root: &Path, most: Size) -> Result<Size, Error> {
    from_tar(MultiGzDecoder::new(archive), root, most)
}

/// The same for an archive that is not compressed.
pub(crate) fn from_tar(archive: impl Read, root: &Path, most: Size) -> Result<Size, Error> {
    let allowance = Allowance::new(LONGEST_HEADER);
    let mut archive = tar::Archive::new(allowance.meter(archive));
    let mut writer = Writer { root, most, size: Size { bytes: 0, entries: 0 } };
    for entry in archive.entries().map_err(Error::Read)? {
        let mut entry = entry.map_err(Error::Read)?;
        writer.count(entry.size())?;
        allowance.renew(entry.size());
        writer.write(&mut entry)?;
        io::copy(&mut entry, &mut io::sink()).map_err(Error::Read)?;
    }
    Ok(writer.size)
}

struct Writer<'a> {
    root: &'a Path,
    most: Size,
    size: Size,
}

impl Writer<'_> {
    fn count(&mut self, bytes: u64) -> Result<(), Error> {
        self.size = Size { bytes: self.size.bytes.saturating_add(bytes), entries: self.size.entries + 1 };
        let fits = self.size.bytes <= self.most.bytes && self.size.entries <= self.most.entries;
        if fits { Ok(()) } else { Err(Error::Exceed(self.most)) }
    }

    fn write(&mut self, entry: &mut tar::Entry<'_, impl Read>) -> Result<(), Error> {
        let kind = entry.header().entry_type();
        if kind == EntryType::XGlobalHeader {
            return Ok(());
        }
        let name = entry.path().map_err(Error::Read)?.into_owned();
        let refuse = |why| Error::Refuse { path: name.clone(), why };
        let path = plain(&name).ok_or_else(|| refuse("is absolute or contains \"..\""))?;
        self.make_parents(&path, &name)?;
        let path = self.root.join(path);
        let mode = entry.header().mode().map_err(Error::Read)? & 0o777;
        let target = entry.link_name().map_err(Error::Read)?.unwrap_or_default().into_owned();
        let written = match (kind, path.symlink_metadata()) {
            (EntryType::Directory, Ok(there)) if there.is_dir() => set_mode(&path, mode | 0o700),
            (_, Ok(_)) => return Err(refuse("appears twice")),
            (EntryType::Directory, _) => make_folder(&path).and_then(|()| set_mode(&path, mode | 0o700)),
            (EntryType::Regular | EntryType::Continuous, _) => {
                let size = entry.size();
                match File::create_new(&path).and_then(|mut file| io::copy(entry, &mut file)) {
                    Ok(copied) if copied < size => Err(io::ErrorKind::UnexpectedEof.into()),
                    copied => copied.and_then(|_| set_mode(&path, mode | 0o400)),
                }
            }
            (EntryType::Symlink, _) => symlink(target, &path),
            (EntryType::Link, _) => {
                let (original, size) =
                    self.file(&target).ok_or_else(|| refuse("is a hard link to a file that is not in the archive"))?;
                self.count(size)?;
                std::fs::copy(original, &path).map(drop)
            }
            _ => return Err(refuse("is a device, a pipe or a sparse file; expected files, folders and links")),
        };
        written.map_err(|error| Error::Write { path: name, error })
    }

    fn make_parents(&mut self, path: &Path, name: &Path) -> Result<(), Error> {
        let mut folder = self.root.to_owned();
        for part in path.parent().into_iter().flatten() {
            folder.push(part);
            match folder.symlink_metadata() {
                Ok(there) if there.is_dir() => {}
                Ok(_) => return Err(Error::Refuse { path: name.into(), why: "is below a link or a file" }),
                Err(_) => {
                    self.count(0)?;
                    make_folder(&folder).map_err(|error| Error::Write { path: name.into(), error })?;
                }
            }
        }
        Ok(())
    }

    /// A file that was unpacked and is named without any link, and its size.
    fn file(&self, name: &Path) -> Option<(PathBuf, u64)> {
        let path = plain(name).filter(|path| resolve(self.root, path).as_ref() == Some(path))?;
        let path = self.root.join(path);
        let there = path.symlink_metadata().ok().filter(std::fs::Metadata::is_file)?;
        Some((path, there.len()))
    }
}

fn plain(name: &Path) -> Option<PathBuf> {
    let parts = name.components().filter(|part| *part != Component::CurDir);
    parts.map(|part| matches!(part, Component::Normal(_)).then_some(part)).collect()
}

#[cfg(test)]
mod tests;
