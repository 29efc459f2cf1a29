//! Which files of a folder Git ignores. IO: Git, and files.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Those of the `paths` below `root` that Git ignores and does not track. Outside a repository there are none.
pub(crate) fn ignored<'p>(root: &Path, paths: impl Iterator<Item = &'p str>) -> BTreeSet<&'p str> {
    let paths = Vec::from_iter(paths);
    let folders = BTreeSet::from_iter(paths.iter().flat_map(|path| Path::new(path).ancestors().skip(1)));
    // Git does not look into submodules and other nested repositories, so each is asked by itself.
    let is_asked = |folder: &&Path| folder.as_os_str().is_empty() || root.join(folder).join(".git").exists();
    let mut ignored = BTreeSet::new();
    for folder in folders.into_iter().filter(is_asked) {
        let inside = paths.iter().filter_map(|path| Some((*path, Path::new(path).strip_prefix(folder).ok()?)));
        let place = root.join(folder);
        if let Some(listed) = listed_by_git(&place) {
            let is_listed = |inner: &Path| inner.ancestors().any(|step| listed.contains(step));
            ignored.extend(inside.filter(|(_, inner)| is_listed(inner)).map(|(path, _)| path));
        } else {
            let kept = kept_by_patterns(&place);
            ignored.extend(inside.filter(|(_, inner)| !kept.contains(*inner)).map(|(path, _)| path));
        }
    }
    ignored
}

/// The ignored files and nested repositories. None if Git is missing, finds no repository, or distrusts its owner.
fn listed_by_git(folder: &Path) -> Option<BTreeSet<PathBuf>> {
    // The folder may come from somebody else, and Git would run the monitor that it configures.
    let list = ["-c", "core.fsmonitor=false", "ls-files", "-z", "--others", "--ignored", "--exclude-standard"];
    let output = Command::new("git").current_dir(folder).args(list).output().ok()?;
    let listed = String::from_utf8_lossy(&output.stdout);
    output.status.success().then(|| listed.split_terminator('\0').map(PathBuf::from).collect())
}

/// The files that no pattern of a repository matches. Without Git, a file that was added by force counts as ignored.
fn kept_by_patterns(folder: &Path) -> BTreeSet<PathBuf> {
    let entries = ignore::WalkBuilder::new(folder).hidden(false).ignore(false).build().flatten();
    entries.filter_map(|entry| Some(entry.path().strip_prefix(folder).ok()?.to_owned())).collect()
}
