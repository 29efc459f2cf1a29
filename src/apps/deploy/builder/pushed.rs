//! Gets the files of a commit out of the packs that were pushed. IO: runs the `git` of the Job's image, in one folder.
//!
//! Git writes no file of the source itself: its archive goes through `unpack`, which holds the limits.
#![expect(clippy::disallowed_methods, reason = "writes the attributes of a repository")]

use std::fs::File;
use std::io::{self, BufRead, Read};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use bko_apps_core::api::{BuildFailure, Commit};
use bko_base::printable;

use crate::packs::Packs;
use crate::report::{broken, failure};
use crate::tree::invalid;
use crate::unpack::{self, Size};

/// Git has to fit the Job's memory, and gives the modes that `app deploy` gives.
const SETTINGS: [&str; 5] =
    ["pack.threads=1", "core.deltaBaseCacheLimit=32m", "core.bigFileThreshold=16m", "core.fsync=none", "tar.umask=022"];
/// Of one piece of Git's memory, in MiB. Beyond it Git says why it stops, where the kernel would only kill the Job.
const LARGEST_OBJECT: u32 = 64;
/// The file that gets what Git says.
const SAID: &str = "said";

/// The files of a commit are there.
#[derive(Debug)]
pub(crate) struct Unpacked {
    pub(crate) size: Size,
    /// For the log.
    pub(crate) notes: Vec<String>,
    pub(crate) commit: Option<Commit>,
}

/// Takes the first line of a source that was pushed, and nothing of any other.
pub(crate) fn packs(source: &mut impl BufRead) -> io::Result<Option<Packs>> {
    let line = source.fill_buf()?.split_inclusive(|byte| *byte == b'\n').next().unwrap_or_default();
    let (packs, length) = (Packs::parse(line), line.len());
    source.consume(if packs.is_some() { length } else { 0 });
    Ok(packs)
}

/// A bare repository, in a folder that does not exist yet.
pub(crate) struct Repository(pub(crate) PathBuf);

impl Repository {
    /// Unpacks a commit into the empty folder `root`, and removes the repository.
    pub(crate) fn unpack(
        &self,
        mut source: impl Read,
        packs: &Packs,
        commit: &str,
        root: &Path,
        most: Size,
    ) -> Result<Unpacked, BuildFailure> {
        if !Packs::is_hash(commit) {
            return Err(invalid("source.blob.ref: expected the full hash of the commit that was pushed".into()));
        }
        self.create(commit)?;
        for length in packs.earlier.iter().copied().chain([u64::MAX]) {
            self.add((&mut source).take(length))?;
        }
        let lost = |said| invalid(format!("the push does not contain its commit {commit}; push again: {said}"));
        let kind = self.end(self.start(&["cat-file", "-t", commit])?).map_err(lost)?;
        if kind != "commit" {
            let cure = "for the commit of a tag, push 'TAG^{commit}:refs/heads/main'";
            return Err(invalid(format!("a {kind} was pushed instead of a commit; {cure}")));
        }
        let described = self.describe(commit);
        let subject = described.as_ref().map_or("", |described| described.subject.as_str());
        let size = self.export(commit, root, most)?;
        std::fs::remove_dir_all(&self.0).map_err(|error| broken("remove the repository", &error))?;

        let mut notes = vec![format!("commit {commit}: {subject}")];
        if root.join(".gitmodules").symlink_metadata().is_ok() {
            let cure = "if the build needs them, run `bko-install app deploy` in a clone";
            notes.push(format!("warning: a push does not include submodules, so their folders are empty; {cure}"));
        }
        notes.extend(crate::lfs::warning(root));
        Ok(Unpacked { size, notes, commit: described })
    }

    /// Reads the commit that BuildKit has checked out into `root`, and removes `.git`, which must not reach the image.
    pub(crate) fn take_from_checkout(root: &Path) -> Result<Option<Commit>, BuildFailure> {
        let repository = Self(root.join(".git"));
        if !repository.0.symlink_metadata().is_ok_and(|found| found.is_dir()) {
            return Ok(None);
        }
        let commit = repository.describe("HEAD");
        std::fs::remove_dir_all(&repository.0).map_err(|error| broken("remove the repository", &error))?;
        Ok(commit)
    }

    /// Reads a commit's subject and author. A build does not fail for the lack of them.
    fn describe(&self, revision: &str) -> Option<Commit> {
        let log = self.start(&["log", "--no-walk", "--encoding=UTF-8", "--format=%H%x00%an%x00%s", revision, "--"]);
        let printed = self.end(log.ok()?).ok()?;
        let (id, rest) = printed.split_once('\0')?;
        let (author, subject) = rest.split_once('\0')?;
        Some(Commit::new(id, subject, author))
    }

    fn create(&self, commit: &str) -> Result<(), BuildFailure> {
        let info = self.0.join("info");
        // These come before the source's own attributes, so the archive is what a checkout would be.
        let write = |()| std::fs::write(info.join("attributes"), "* -export-ignore -export-subst\n");
        std::fs::create_dir_all(&info).and_then(write).map_err(|error| broken("create a repository", &error))?;
        let format = if commit.len() == 64 { "--object-format=sha256" } else { "--object-format=sha1" };
        let made = self.end(self.start(&["init", "--quiet", "--bare", "--template=", format])?);
        made.map(drop).map_err(|said| failure("JobFailed", format!("cannot create a repository: {said}")))
    }

    fn add(&self, mut pack: impl Read) -> Result<(), BuildFailure> {
        let mut child = self.start(&["index-pack", "--stdin", "--fix-thin"])?;
        // Git says why it has not got or not taken all.
        drop(child.stdin.take().map(|mut input| io::copy(&mut pack, &mut input)));
        let cure = "if the push was corrupted in transit, push again after `git config http.version HTTP/1.1`";
        self.end(child).map(drop).map_err(|said| unreadable(&said, cure))
    }

    fn export(&self, commit: &str, root: &Path, most: Size) -> Result<Size, BuildFailure> {
        let mut child = self.start(&["archive", "--format=tar", commit])?;
        let mut archive = child.stdout.take().ok_or_else(|| broken("run git", &io::ErrorKind::BrokenPipe.into()))?;
        let unpacked = unpack::from_tar(&mut archive, root, most);
        if unpacked.is_ok() {
            drop(io::copy(&mut archive, &mut io::sink()));
        }
        // Without a reader Git ends, and says nothing.
        drop(archive);
        match self.end(child) {
            Err(said) if unpacked.is_ok() || !said.is_empty() => Err(unreadable(&said, "check it with `git fsck`")),
            _ => unpacked.map_err(|error| invalid(error.to_string())),
        }
    }

    fn start(&self, words: &[&str]) -> Result<Child, BuildFailure> {
        let said = File::create(self.0.join(SAID)).map_err(|error| broken("write to the work folder", &error))?;
        let mut command = Command::new("git");
        command.arg("--git-dir").arg(&self.0).args(SETTINGS.iter().flat_map(|setting| ["-c", *setting])).args(words);
        command.envs([("GIT_CONFIG_GLOBAL", "/dev/null"), ("GIT_CONFIG_NOSYSTEM", "1"), ("LC_ALL", "C")]);
        command.env("GIT_ALLOC_LIMIT", format!("{LARGEST_OBJECT}m"));
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(said);
        command.spawn().map_err(|error| broken("run git, which the image of daemon.image must have", &error))
    }

    /// What it has printed, or else what it has said.
    fn end(&self, child: Child) -> Result<String, String> {
        let output = child.wait_with_output().map_err(|error| error.to_string())?;
        if output.status.success() {
            return Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned());
        }
        let mut said = Vec::new();
        drop(File::open(self.0.join(SAID)).and_then(|file| file.take(4096).read_to_end(&mut said)));
        Err(printable::line(&String::from_utf8_lossy(&said), 300))
    }
}

fn unreadable(said: &str, cure: &str) -> BuildFailure {
    invalid(if said.contains(" over limit ") {
        format!(
            "the history has a file of more than {LARGEST_OBJECT} MiB in several versions, or too many objects; push \
             from a shallow clone, or run `bko-install app deploy`: {said}"
        )
    } else {
        format!("Git cannot read what was pushed; {cure}: {said}")
    })
}

#[cfg(test)]
mod tests;
