//! The files of a folder, as they are or as a commit has them. Reads the folder.

use std::io;
use std::path::{Component, Path, PathBuf};

use super::git::{self, Commit, Entries, Entry, Reader};
use crate::deploy::cli::file;
use crate::ops::{Outcome, failed};

/// As many as Linux follows.
const MOST_LINKS: usize = 40;

pub(crate) struct Tree {
    pub(super) root: PathBuf,
    /// A folder comes before what it holds.
    pub(super) entries: Entries,
}

impl Tree {
    /// Without a commit, the files as they are, but not those that Git ignores.
    pub(crate) fn of(folder: &Path, commit: Option<&Commit>) -> Outcome<Self> {
        let entries = commit.map_or_else(|| walk(folder), |commit| git::list(folder, &commit.hash));
        let entries = entries.map_err(|error| failed(format!("cannot archive {}: {error:#}", folder.display())))?;
        Ok(Self { root: folder.into(), entries })
    }

    /// All but its folders.
    pub(crate) fn files(&self) -> usize {
        self.entries.values().filter(|entry| matches!(entry, Entry::File { .. } | Entry::Link(_))).count()
    }

    /// Leaves out the files that match. Returns the first few of their names, if there were any.
    pub(crate) fn remove_files(&mut self, matches: fn(&Path) -> bool) -> Option<String> {
        let found = self.entries.extract_if(.., |path, entry| matches!(entry, Entry::File { .. }) && matches(path));
        let removed = Vec::from_iter(found.map(|(path, _)| path));
        (!removed.is_empty()).then(|| super::some(&removed))
    }

    pub(super) fn read<T>(&self, path: &Path, reader: Reader<'_, T>) -> io::Result<T> {
        if let Some(Entry::File { blob: Some(blob), .. }) = self.entries.get(path) {
            return blob.read(reader);
        }
        let mut file = std::fs::File::open(self.root.join(path))?;
        reader(file.metadata()?.len(), &mut file)
    }

    pub(crate) fn text(&self, path: &Path) -> Option<io::Result<String>> {
        Some(self.bytes(path)?.and_then(bko_base::text::of_file))
    }

    /// The content of the small file that a path leads to, if there is one.
    pub(crate) fn bytes(&self, path: &Path) -> Option<io::Result<Vec<u8>>> {
        let Some((path, _)) = self.resolve(path) else {
            return Some(Err(io::Error::other("the link points outside the source, or forms a loop")));
        };
        self.is_file(&path).then(|| self.read(&path, &mut |_, content| file::bytes(content)))
    }

    pub(super) fn is_file(&self, path: &Path) -> bool {
        self.resolve(path).is_some_and(|(path, _)| matches!(self.entries.get(&path), Some(Entry::File { .. })))
    }

    /// The path without links and `..`, and the links on its way. None if it leaves the tree, or never ends.
    pub(super) fn resolve(&self, path: &Path) -> Option<(PathBuf, Vec<PathBuf>)> {
        let (mut done, mut left, mut links) = (PathBuf::new(), Vec::from_iter(path.components().rev()), Vec::new());
        while let Some(part) = left.pop() {
            match part {
                Component::CurDir => {}
                Component::ParentDir => done.pop().then_some(())?,
                Component::Normal(name) => match self.entries.get(&done.join(name)) {
                    Some(Entry::Link(_)) if links.len() == MOST_LINKS => return None,
                    Some(Entry::Link(target)) => {
                        links.push(done.join(name));
                        left.extend(target.components().rev());
                    }
                    _ => done.push(name),
                },
                Component::RootDir | Component::Prefix(_) => return None,
            }
        }
        Some((done, links))
    }
}

fn walk(folder: &Path) -> anyhow::Result<Entries> {
    let folder = folder.canonicalize()?;
    let in_git = folder.ancestors().any(|above| above.join(".git").exists());
    let mut walk = ignore::WalkBuilder::new(&folder);
    walk.hidden(false).ignore(false).require_git(in_git).parents(in_git);
    let mut entries = Entries::new();
    for found in walk.filter_entry(|entry| entry.file_name() != ".git").build() {
        let found = found?;
        let entry = match found.file_type().filter(|_| found.depth() > 0) {
            Some(is) if is.is_dir() => Entry::Folder,
            Some(is) if is.is_symlink() => Entry::Link(found.path().read_link()?),
            Some(is) if is.is_file() => Entry::File { executable: is_executable(&found.metadata()?), blob: None },
            _ => continue,
        };
        entries.insert(found.path().strip_prefix(&folder)?.into(), entry);
    }
    for path in git::submodules(&folder) {
        if folder.join(&path).read_dir().map_or(true, |mut inside| inside.next().is_none()) {
            entries.insert(path, Entry::Absent);
        }
    }
    Ok(entries)
}

#[cfg(unix)]
fn is_executable(metadata: &std::fs::Metadata) -> bool {
    std::os::unix::fs::MetadataExt::mode(metadata) & 0o100 != 0
}

#[cfg(not(unix))]
fn is_executable(_: &std::fs::Metadata) -> bool {
    false
}
