//! The files of a source → a compressed tar archive in a temporary file. Shell.

mod git;
mod progress;
mod select;
mod tree;

use std::io::{self, BufWriter, Read as _, Seek as _, Write};
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use flate2::Compression;
use flate2::write::GzEncoder;
use sha2::{Digest as _, Sha256};
use tar::{EntryType, Header};

use crate::deploy::ops::store::LARGEST_SOURCE;
use crate::ops::{Outcome, failed};
pub(crate) use bko_base::quantity::size;
use git::Entry;
pub(crate) use git::{Commit, prefix};
pub(crate) use progress::Progress;
pub(crate) use select::{Refusal, select, without_absent_submodules};
pub(crate) use tree::Tree;

/// How the file begins that Git holds in place of one in Git LFS. It has less than 1 KiB.
const POINTER: &[u8] = b"version https://git-lfs.github.com/spec/";
/// The time of all entries, so that the same files give the same bytes.
const TIME: u64 = 1_153_704_088;

pub(crate) struct Archive {
    /// Has no name, so it is gone with the process.
    pub(crate) file: std::fs::File,
    pub(crate) sha256: String,
    pub(crate) bytes: u64,
}

/// Hashes and counts what goes into the file.
struct Sink {
    file: std::fs::File,
    hash: Sha256,
    room: u64,
}

impl Write for Sink {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let full =
            || io::Error::other("the archive is larger than 512 MiB; exclude files that the build does not need");
        self.room = self.room.checked_sub(bytes.len() as u64).ok_or_else(full)?;
        self.hash.update(bytes);
        self.file.write_all(bytes).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Counts what goes into the compressor, and tells of it.
struct Told<'a> {
    out: GzEncoder<Sink>,
    bytes: u64,
    progress: Progress<'a>,
}

impl Write for Told<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.out.write_all(bytes)?;
        self.bytes += bytes.len() as u64;
        self.progress.tell(|| format!("    packed {}", size(self.bytes)));
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

pub(crate) fn pack(tree: &Tree, say: &dyn Fn(&str)) -> Outcome<Archive> {
    within(LARGEST_SOURCE, tree, say)
        .map_err(|error| failed(format!("cannot archive {}: {error:#}", tree.root.display())))
}

fn within(room: u64, tree: &Tree, say: &dyn Fn(&str)) -> anyhow::Result<Archive> {
    let out = GzEncoder::new(Sink { file: tempfile::tempfile()?, hash: Sha256::new(), room }, Compression::fast());
    let told = Told { out, bytes: 0, progress: Progress::new(say) };
    let (mut tar, mut pointers) = (tar::Builder::new(BufWriter::with_capacity(64 << 10, told)), Vec::new());
    for (path, entry) in &tree.entries {
        let is_pointer = append(&mut tar, tree, path, entry).with_context(|| path.display().to_string())?;
        pointers.extend(is_pointer.then(|| path.clone()));
    }
    let told = tar.into_inner()?.into_inner().map_err(io::IntoInnerError::into_error)?;
    let Sink { mut file, hash, room: left } = told.out.finish()?;
    if !pointers.is_empty() {
        let what = if pointers.len() == 1 { "is a Git LFS pointer" } else { "are Git LFS pointers" };
        let mend = "to deploy the actual content, run `git lfs install` and `git lfs pull`, and deploy again";
        say(&format!("warning: {} {what}; {mend}", some(&pointers)));
    }
    file.rewind()?;
    Ok(Archive { file, sha256: hex::encode(hash.finalize()), bytes: room - left })
}

/// Returns whether it is a pointer of Git LFS.
fn append(tar: &mut tar::Builder<impl Write>, tree: &Tree, path: &Path, entry: &Entry) -> io::Result<bool> {
    let (kind, mode) = match entry {
        Entry::Folder | Entry::Absent => (EntryType::Directory, 0o755),
        Entry::Link(_) => (EntryType::Symlink, 0o777),
        Entry::File { executable, .. } => (EntryType::Regular, if *executable { 0o755 } else { 0o644 }),
    };
    let mut header = Header::new_gnu();
    header.set_entry_type(kind);
    header.set_mode(mode);
    header.set_mtime(TIME);
    header.set_uid(0);
    header.set_gid(0);
    header.set_size(0);
    match entry {
        Entry::Folder | Entry::Absent => tar.append_data(&mut header, path, io::empty())?,
        Entry::Link(target) => tar.append_link(&mut header, path, target)?,
        Entry::File { .. } => {
            return tree.read(path, &mut |bytes, content| {
                let (mut content, mut start) = (content.take(bytes), Vec::new());
                (&mut content).take(POINTER.len() as u64).read_to_end(&mut start)?;
                header.set_size(bytes);
                tar.append_data(&mut header, path, start.as_slice().chain(&mut content))?;
                match content.limit() {
                    0 => Ok(bytes < 1024 && start == POINTER),
                    _ => Err(io::Error::other("the file changed while it was being read")),
                }
            });
        }
    }
    Ok(false)
}

/// The first few, for a message.
fn some(paths: &[PathBuf]) -> String {
    const MOST: usize = 5;
    let named = Vec::from_iter(paths.iter().take(MOST).map(|path| path.to_string_lossy())).join(", ");
    if paths.len() > MOST { format!("{named} and {} more", paths.len() - MOST) } else { named }
}

#[cfg(test)]
mod tests;
