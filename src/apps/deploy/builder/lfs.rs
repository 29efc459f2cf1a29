//! Finds files that stand for objects of Git LFS, which BuildKit does not fetch. IO: reads small files.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

const POINTER: &[u8] = b"version https://git-lfs.github.com/spec/v1\n";
/// A pointer has fewer bytes, by its specification.
const LARGEST: u64 = 1024;
const MOST_NAMED: usize = 5;

/// Names the pointers below a folder, if it has any.
pub(crate) fn warning(root: &Path) -> Option<String> {
    let mut found = pointers(root);
    found.sort();
    let mut names: Vec<_> = found.iter().take(MOST_NAMED).map(|path| format!("\"{}\"", path.display())).collect();
    let what = match found.len() {
        0 => return None,
        1 => "is a Git LFS pointer",
        _ => "are Git LFS pointers",
    };
    names.extend((found.len() > MOST_NAMED).then(|| format!("{} more", found.len() - MOST_NAMED)));
    let fix = "LFS objects are not fetched from a Git source, so deploy from a clone that has them";
    Some(format!("warning: {} {what}; {fix}", names.join(", ")))
}

/// No link is followed.
fn pointers(root: &Path) -> Vec<PathBuf> {
    let (mut folders, mut found) = (vec![PathBuf::new()], Vec::new());
    while let Some(folder) = folders.pop() {
        for entry in root.join(&folder).read_dir().into_iter().flatten().flatten() {
            let (path, Ok(metadata)) = (folder.join(entry.file_name()), entry.metadata()) else { continue };
            if metadata.is_dir() {
                folders.push(path);
            } else if metadata.is_file() && metadata.len() < LARGEST && is_pointer(&entry.path()) {
                found.push(path);
            }
        }
    }
    found
}

fn is_pointer(path: &Path) -> bool {
    let mut start = [0; POINTER.len()];
    File::open(path).and_then(|mut file| file.read_exact(&mut start)).is_ok() && start == POINTER
}
