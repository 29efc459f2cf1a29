//! A folder → a compressed tar archive in a temporary file. Reads the folder, and runs `git`.

use std::io::{self, Seek as _, Write};
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::Context as _;
use flate2::Compression;
use flate2::write::GzEncoder;
use sha2::{Digest as _, Sha256};

use super::Outcome;
use super::file::{self, File};
use super::session::{failed, usage};

/// The source store takes no more.
const LARGEST: u64 = 512 << 20;

pub(super) struct Archive {
    /// Has no name, so it is gone with the process.
    pub(super) file: std::fs::File,
    pub(super) sha256: String,
    pub(super) bytes: u64,
}

/// Hashes and counts what goes into the file.
struct Sink {
    file: std::fs::File,
    hash: Sha256,
    room: u64,
}

impl Write for Sink {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let full = || io::Error::other("it is larger than 512 MiB; leave out what the build does not need");
        self.room = self.room.checked_sub(bytes.len() as u64).ok_or_else(full)?;
        self.hash.update(bytes);
        self.file.write_all(bytes).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn pack(room: u64, fill: impl FnOnce(&mut dyn Write) -> anyhow::Result<()>) -> anyhow::Result<Archive> {
    let mut out =
        GzEncoder::new(Sink { file: tempfile::tempfile()?, hash: Sha256::new(), room }, Compression::default());
    fill(&mut out)?;
    let Sink { mut file, hash, room: left } = out.finish()?;
    file.rewind()?;
    Ok(Archive { file, sha256: hex::encode(hash.finalize()), bytes: room - left })
}

fn git(folder: &Path, args: &[&str]) -> Command {
    let mut command = Command::new("git");
    command.arg("-C").arg(folder).args(args).stdin(Stdio::null());
    command
}

fn answer(folder: &Path, args: &[&str]) -> Result<String, String> {
    let output = git(folder, args).output().map_err(|error| format!("cannot run git: {error}"))?;
    let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
    if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr).trim().into()) }
}

/// A folder as its last commit has it.
pub(super) struct Commit<'a> {
    folder: &'a Path,
    pub(super) hash: String,
}

impl<'a> Commit<'a> {
    pub(super) fn of(folder: &'a Path) -> Outcome<Self> {
        let none = |why: String| {
            usage(format!("nothing of {} is committed: {why}", folder.display()))
                .hint("commit it, or deploy the files as they are with --working-tree")
        };
        let hash = answer(folder, &["rev-parse", "--verify", "HEAD"]).map_err(none)?.trim().to_owned();
        if answer(folder, &["ls-tree", &hash]).map_err(none)?.is_empty() {
            return Err(none("the last commit has no file in it".into()));
        }
        Ok(Self { folder, hash })
    }

    pub(super) fn is_behind(&self) -> bool {
        answer(self.folder, &["status", "--porcelain", "--", "."]).is_ok_and(|changes| !changes.is_empty())
    }

    pub(super) fn file(&self) -> Outcome<Option<File>> {
        let show = |name: &str| answer(self.folder, &["cat-file", "blob", &format!("{}:./{name}", self.hash)]).ok();
        Ok(file::find(self.folder, |name| show(name).map(Ok))?.0)
    }

    pub(super) fn archive(&self) -> Outcome<Archive> {
        let args = ["-c", "tar.umask=022", "archive", "--format=tar", &self.hash];
        let packed = pack(LARGEST, |out| {
            let mut child = git(self.folder, &args).stdout(Stdio::piped()).spawn()?;
            // Closing the pipe ends `git` when the archive is too large.
            let copied = child.stdout.take().map(|mut tar| io::copy(&mut tar, out));
            let status = child.wait()?;
            copied.transpose()?;
            anyhow::ensure!(status.success(), "`git archive` ended with {status}");
            Ok(())
        });
        packed.map_err(|error| failed(format!("cannot archive {}: {error:#}", self.folder.display())))
    }
}

/// The files as they are, without those that Git ignores. The same files give the same bytes.
pub(super) fn working_tree(folder: &Path) -> Outcome<Archive> {
    pack(LARGEST, |out| walk(folder, out))
        .map_err(|error| failed(format!("cannot archive {}: {error:#}", folder.display())))
}

fn walk(folder: &Path, out: &mut dyn Write) -> anyhow::Result<()> {
    let folder = folder.canonicalize()?;
    let in_git = folder.ancestors().any(|above| above.join(".git").exists());
    let mut walk = ignore::WalkBuilder::new(&folder);
    walk.hidden(false).ignore(false).require_git(in_git).parents(in_git).sort_by_file_name(Ord::cmp);
    let mut tar = tar::Builder::new(out);
    tar.mode(tar::HeaderMode::Deterministic);
    tar.follow_symlinks(false);
    tar.sparse(false);
    for entry in walk.filter_entry(|entry| entry.file_name() != ".git").build() {
        let entry = entry?;
        let name = entry.path().strip_prefix(&folder)?;
        if entry.depth() > 0 && entry.file_type().is_some_and(|is| is.is_file() || is.is_dir() || is.is_symlink()) {
            tar.append_path_with_name(entry.path(), name).with_context(|| name.display().to_string())?;
        }
    }
    Ok(tar.finish()?)
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "tests write files")]
mod tests {
    use super::*;

    fn tree(files: &[(&str, &str)]) -> tempfile::TempDir {
        let root = tempfile::tempdir().unwrap();
        for (name, text) in files {
            std::fs::create_dir_all(root.path().join(name).parent().unwrap()).unwrap();
            std::fs::write(root.path().join(name), text).unwrap();
        }
        root
    }

    fn files(archive: Archive) -> Vec<String> {
        let mut tar = tar::Archive::new(flate2::read::GzDecoder::new(archive.file));
        let entries = tar.entries().unwrap().map(Result::unwrap).filter(|entry| entry.header().entry_type().is_file());
        entries.map(|entry| entry.path().unwrap().display().to_string()).collect()
    }

    #[test]
    fn a_working_tree_is_deterministic_and_without_ignored_files() {
        let one = tree(&[(".gitignore", "*.key"), ("a.key", "1"), ("src/b", "b"), ("a", "a")]);
        let two = tree(&[("a", "a"), ("src/b", "b"), ("a.key", "2"), (".gitignore", "*.key")]);
        std::fs::File::open(two.path().join("a")).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
        let archive = working_tree(one.path()).unwrap();
        assert_eq!(archive.sha256, working_tree(two.path()).unwrap().sha256);
        assert_eq!(files(archive), [".gitignore", "a", "src/b"]);
        assert!(pack(20, |out| walk(one.path(), out)).is_err());
    }

    #[test]
    fn a_commit_gives_only_its_folder_and_its_own_file() {
        let root = tree(&[("other", ""), ("web/shpyrd.yaml", "name: committed")]);
        let who = ["-c", "user.name=a", "-c", "user.email=a@example.com", "-c", "commit.gpgsign=false"];
        for args in [&["init"][..], &["add", "."], &["commit", "-m", "first"]] {
            answer(root.path(), &[&who, args].concat()).unwrap();
        }
        let folder = root.path().join("web");
        let commit = Commit::of(&folder).unwrap();
        assert!(!commit.is_behind());
        std::fs::write(folder.join("shpyrd.yaml"), "name: changed").unwrap();
        std::fs::write(folder.join("new"), "").unwrap();
        assert!(commit.is_behind());
        assert_eq!(commit.file().unwrap().unwrap().name.as_deref(), Some("committed"));
        assert_eq!(files(commit.archive().unwrap()), ["shpyrd.yaml"]);
    }
}
