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

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs a script that must succeed, and returns what it prints.
    fn sh(folder: &Path, script: &str) -> String {
        let mut command = Command::new("sh");
        command.args(["-ec", script]).current_dir(folder).env_clear().env("PATH", std::env::var_os("PATH").unwrap());
        let output = command.env("PROJECT", env!("CARGO_MANIFEST_DIR")).output().unwrap();
        assert!(output.status.success(), "{script}: {output:?}");
        String::from_utf8(output.stdout).unwrap().trim().to_owned()
    }

    const COMMIT: &str = "git -c user.name=a -c user.email=a@example.org commit -q --allow-empty -m a";

    fn named(root: &Path) -> Option<String> {
        find(root, "").unwrap().name
    }

    /// Commits, and checks that cargo would notice and that the new commit is named.
    fn advance(root: &Path) {
        let watched = find(root, "").unwrap().watched;
        let list: String = watched.iter().map(|path| format!(" '{}'", path.display())).collect();
        let state = || sh(root, &format!("find {list} -type f -exec sha256sum {{}} +"));
        let before = state();
        let head = sh(root, &format!("{COMMIT}; git rev-parse HEAD"));
        assert_ne!(state(), before, "{watched:?}");
        assert_eq!(named(root).as_deref(), Some(&head[..12]));
    }

    #[test]
    #[ignore = "needs git; run make test"]
    fn the_commit_is_found_in_a_checkout_a_worktree_and_an_archive_and_is_never_guessed() {
        let folder = tempfile::tempdir().unwrap();
        let root = &folder.path().join("own");
        sh(folder.path(), "git init -q own; cd own; mkdir src; cp \"$PROJECT/.gitattributes\" .");
        sh(root, "echo '$Format:%H$' > src/commit.txt; git add .");
        assert_eq!(named(root), None, "there is no commit yet");
        for step in
            [":", "git pack-refs --all", "git checkout -q -b a/b; git pack-refs --all", "git checkout -q --detach"]
        {
            advance(root);
            let head = sh(root, &format!("{step}; git rev-parse HEAD"));
            assert_eq!(named(root).as_deref(), Some(&head[..12]), "{step}");
        }
        advance(root);
        sh(
            root,
            "git worktree add -q -b side ../side; mkdir archive copy; git archive HEAD | tar -xC archive; cp -r src copy",
        );
        advance(&folder.path().join("side"));
        let archived = named(root);
        advance(root);
        assert_eq!(named(&root.join("archive")), archived);
        assert_eq!(named(&root.join("copy")), None, "the repository around it is not its own");

        let given = |text: &str| find(root, text).map(|found| (found.name.unwrap(), found.watched));
        assert_eq!(given(&"ab".repeat(20)), Ok(("abababababab".to_owned(), vec![])));
        assert_eq!(given("1a2b3c4-dirty"), Ok(("1a2b3c4-dirty".to_owned(), vec![])));
        assert!(given("a\nb").unwrap_err().contains("BKO_COMMIT"));
    }
}
