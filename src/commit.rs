//! Which commit a source tree is. A part of `build.rs`.
//!
//! It reads Git's files itself: `cargo install --git` works without the program `git`.

use std::fs::read_to_string;
use std::path::{Path, PathBuf};
use std::process::Command;

/// `git archive` writes the commit into this file; see `.gitattributes`.
const ARCHIVED: &str = "src/commit.txt";

/// What is known of a tree.
pub(crate) struct Commit {
    /// Twelve digits, or what was given. `None` if nothing tells.
    pub(crate) name: Option<String>,
    /// The files and folders that change when it does. All exist: cargo takes a missing one for changed.
    pub(crate) watched: Vec<PathBuf>,
}

/// The commit that is `given`, else that of the archive, else that of the repository whose root is `root`.
/// A repository further up is somebody else's.
pub(crate) fn find(root: &Path, given: &str) -> Result<Commit, String> {
    if !given.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._+-".contains(&byte)) {
        return Err(format!("BKO_COMMIT is {given:?}; hint: set it to what `git rev-parse HEAD` prints, or unset it"));
    }
    let mut watched = Vec::new();
    let name = if given.is_empty() {
        watched.push(root.join(ARCHIVED));
        line(&root.join(ARCHIVED)).and_then(|text| short(&text)).or_else(|| short(&head(root, &mut watched)?))
    } else {
        short(given).or_else(|| Some(given.to_owned()))
    };
    watched.retain(|path| path.exists());
    Ok(Commit { name, watched })
}

fn head(root: &Path, watched: &mut Vec<PathBuf>) -> Option<String> {
    // In a worktree or a submodule, `.git` is a file that names the folder.
    let entry = root.join(".git");
    let own = if entry.is_dir() { entry } else { root.join(line(&entry)?.strip_prefix("gitdir: ")?) };
    let common = line(&own.join("commondir")).map_or_else(|| own.clone(), |path| own.join(path));
    if common.join("reftable").is_dir() {
        watched.extend([own.join("reftable"), common.join("reftable")]);
        let answer = Command::new("git").arg("--git-dir").arg(own).args(["rev-parse", "HEAD"]).output().ok()?;
        return Some(String::from_utf8(answer.stdout).ok()?.trim().to_owned());
    }
    watched.push(own.join("HEAD"));
    let head = line(&own.join("HEAD"))?;
    let Some(branch) = head.strip_prefix("ref: ") else { return Some(head) };
    // A packed branch has no file until its next commit, which then changes the folder.
    let loose = common.join(branch);
    watched.extend(loose.ancestors().find(|path| path.exists()).map(Path::to_owned));
    line(&loose).or_else(|| {
        watched.push(common.join("packed-refs"));
        let packed = read_to_string(common.join("packed-refs")).ok()?;
        packed.lines().find_map(|line| Some(line.strip_suffix(branch)?.strip_suffix(' ')?.to_owned()))
    })
}

fn line(path: &Path) -> Option<String> {
    Some(read_to_string(path).ok()?.trim().to_owned())
}

/// The start of a whole SHA-1 or SHA-256.
fn short(hash: &str) -> Option<String> {
    let is_hash = matches!(hash.len(), 40 | 64) && hash.bytes().all(|byte| byte.is_ascii_hexdigit());
    is_hash.then(|| hash[..12].to_owned())
}
