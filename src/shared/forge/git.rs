//! A clone, driven through the stock `git`.
//!
//! In: paths relative to the folder that was opened. IO: the `git` program, the work tree.
//! Local commands block, so that cancelling never leaves half a commit. Those on the network can be cancelled.

use std::fs::{File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use crate::address::without_credentials;
use crate::files;

/// What went wrong. No variant holds credentials.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The program is missing.
    #[error("cannot run git")]
    Run(#[source] io::Error),
    /// A command failed: its verb, and what it printed.
    #[error("git {0} failed: {1}")]
    Command(String, String),
    /// The lock against other runs cannot be taken.
    #[error("cannot lock the clone")]
    Lock(#[source] io::Error),
    /// There is uncommitted work: the first lines of `git status`.
    #[error("the work tree is dirty:\n{0}")]
    Dirty(String),
    /// The server's rules refuse a push: the branch, and what the server said.
    #[error("branch {0:?} is protected: {1}")]
    Protected(String, String),
    /// A file cannot be written, or is no text.
    #[error(transparent)]
    File(files::Error),
}

impl Error {
    /// Whether the branch that was asked for does not exist.
    pub fn is_missing_branch(&self) -> bool {
        let words = ["couldn't find remote ref", "not a valid ref"];
        matches!(self, Self::Command(_, said) if words.iter().any(|words| said.to_lowercase().contains(words)))
    }
}

/// A commit of a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Commit {
    /// The full hash.
    pub id: String,
    /// The committer's time, in seconds since 1970.
    pub time: i64,
    /// The author's name.
    pub author: String,
    /// The first line of the message.
    pub subject: String,
}

/// How a push ended.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub enum Pushed {
    /// The branch is at the commit.
    Done,
    /// Somebody else moved the branch first; with what Git said.
    Lost(String),
}

/// A folder of a clone, and one of its remotes.
#[derive(Debug)]
pub struct Git {
    folder: PathBuf,
    remote: String,
}

impl Git {
    /// Runs nothing yet.
    pub fn new(folder: &Path, remote: &str) -> Self {
        Self { folder: folder.to_owned(), remote: remote.to_owned() }
    }

    /// Waits until no other run uses this clone. Dropping the file ends the lock.
    pub async fn lock(&self) -> Result<File, Error> {
        let path = self.folder.join(self.line(&["rev-parse", "--git-common-dir"])?).join("bko-install.flock");
        let file = File::create(path).map_err(Error::Lock)?;
        loop {
            match file.try_lock() {
                Ok(()) => return Ok(file),
                Err(TryLockError::WouldBlock) => tokio::time::sleep(Duration::from_millis(50)).await,
                Err(TryLockError::Error(error)) => return Err(Error::Lock(error)),
            }
        }
    }

    /// The remote's URL as it is configured. It may hold credentials.
    pub fn remote_url(&self) -> Option<String> {
        self.line(&["config", "--get", &format!("remote.{}.url", self.remote)]).ok()
    }

    /// Fails if a tracked file has changed, or if `folder` has a file that Git does not track.
    pub fn ensure_clean(&self, folder: &str) -> Result<(), Error> {
        let dirty = self.run(&["status", "--porcelain", "--untracked-files=no"])?
            + &self.run(&["ls-files", "--others", "-t", "--", folder])?;
        match dirty.is_empty() {
            true => Ok(()),
            false => Err(Error::Dirty(dirty.lines().take(10).collect::<Vec<_>>().join("\n"))),
        }
    }

    /// Fetches a branch and returns its commit.
    pub async fn fetch(&self, branch: &str) -> Result<String, Error> {
        let name = format!("refs/remotes/{}/{branch}", self.remote);
        let refspec = format!("+refs/heads/{branch}:{name}");
        checked("fetch", self.talk(&["fetch", "--quiet", "--no-tags", "--", &self.remote, &refspec]).await?)?;
        self.line(&["show-ref", "--verify", "--hash", &name])
    }

    /// The commit that a branch has now. It is fetched under the lock, unless the repository has no remote at all.
    pub async fn latest(&self, branch: &str) -> Result<String, Error> {
        if self.line(&["remote"])?.is_empty() {
            return self.line(&["show-ref", "--verify", "--hash", &format!("refs/heads/{branch}")]);
        }
        let _lock = self.lock().await?;
        self.fetch(branch).await
    }

    /// The branch that the remote's HEAD names. Where nothing names one: `master`, or the only branch.
    pub async fn default_branch(&self) -> Result<Option<String>, Error> {
        let listed = if self.line(&["remote"])?.is_empty() {
            self.run(&["for-each-ref", "refs/heads"])?
        } else {
            let arguments = ["ls-remote", "--symref", "--", &self.remote, "HEAD", "refs/heads/*"];
            checked("ls-remote", self.talk(&arguments).await?)?
        };
        let head = listed.lines().find_map(|line| line.strip_prefix("ref: refs/heads/")?.strip_suffix("\tHEAD"));
        let branches: Vec<_> = listed.lines().filter_map(|line| Some(line.split_once("\trefs/heads/")?.1)).collect();
        let only = branches.first().copied().filter(|_| branches.len() == 1);
        Ok([head, Some("master"), only].into_iter().flatten().find(|name| branches.contains(name)).map(str::to_owned))
    }

    /// Deepens a shallow clone until two commits can be compared. They come from these branches of the remote.
    pub async fn deepen(&self, [base, head]: [&str; 2], branches: [&str; 2]) -> Result<(), Error> {
        let [first, second] = branches.map(|branch| format!("refs/heads/{branch}"));
        for more in ["--deepen=32", "--deepen=1024", "--unshallow"] {
            // Where history is cut, a commit has no parents. A merge base alone could be an older one than the true.
            if self.line(&["rev-parse", "--is-shallow-repository"])? != "true"
                || self.line(&["rev-list", "--max-parents=0", &format!("{base}...{head}"), "--"])?.is_empty()
            {
                break;
            }
            let arguments = ["fetch", "--quiet", "--no-tags", more, "--", &self.remote, &first, &second];
            checked("fetch", self.talk(&arguments).await?)?;
        }
        Ok(())
    }

    /// The paths of all files at or below a path in a commit.
    pub fn list(&self, commit: &str, path: &str) -> Result<Vec<String>, Error> {
        let paths = self.run(&["ls-tree", "-r", "-z", "--name-only", commit, "--", path])?;
        Ok(paths.split_terminator('\0').map(str::to_owned).collect())
    }

    /// The text of a file in a commit, if it exists, as [`files::read`] gives it.
    pub fn read(&self, commit: &str, path: &str) -> Result<Option<String>, Error> {
        let output = self.command(&["cat-file", "blob", &format!("{commit}:./{path}")]).output();
        match output.map_err(Error::Run).and_then(|output| succeeded("cat-file", output)) {
            Err(_) if self.list(commit, path)?.is_empty() => Ok(None),
            other => files::transcode(path, &other?).map(Some).map_err(Error::File),
        }
    }

    /// The commits that brought a change of a path into a branch, newest first. A merge stands for what it merged.
    pub fn changes(&self, range: &str, path: &str, most: usize) -> Result<Vec<Commit>, Error> {
        self.log(&["--first-parent", &format!("--max-count={most}"), range, "--", path])
    }

    /// The commits that `head` has and `base` lacks, without merges.
    pub fn ahead(&self, base: &str, head: &str) -> Result<Vec<Commit>, Error> {
        self.log(&["--no-merges", &format!("{base}..{head}"), "--"])
    }

    /// How many files of the whole repository a merge of `head` into `base` would change.
    pub fn touched(&self, base: &str, head: &str) -> Result<usize, Error> {
        let fork = self.line(&["merge-base", base, head])?;
        Ok(self.run(&["diff-tree", "-r", "-z", "--name-only", &fork, head])?.matches('\0').count())
    }

    fn log(&self, selection: &[&str]) -> Result<Vec<Commit>, Error> {
        // The user's configuration must neither add lines nor follow a file to the one that it was copied from.
        let log = ["-c", "log.follow=false", "log", "--no-show-signature", "--format=%H%x00%ct%x00%an%x00%s"];
        let commit = |line: &str| {
            let mut fields = line.splitn(4, '\0').map(str::to_owned);
            let (id, time) = (fields.next()?, fields.next()?.parse().ok()?);
            Some(Commit { id, time, author: fields.next()?, subject: fields.next()? })
        };
        Ok(self.run(&[&log, selection].concat())?.lines().filter_map(commit).collect())
    }

    /// Commits files (path, text) on top of `parent`, on no branch. The work tree must be clean, and ends as it was.
    ///
    /// The commit is made in the work tree itself, because hooks expect their tools and all files there.
    pub fn commit(&self, parent: &str, changed: &[(&str, &str)], message: &str) -> Result<String, Error> {
        let (branch, head) = (self.line(&["branch", "--show-current"])?, self.line(&["rev-parse", "HEAD"])?);
        let committed = self.run(&["switch", "--quiet", "--detach", parent]).and_then(|_| {
            for (path, text) in changed {
                files::write(&self.folder, path, text).map_err(Error::File)?;
                self.run(&["add", "--force", "--", path])?;
            }
            self.run(&["commit", "--quiet", "--message", message])?;
            self.line(&["rev-parse", "HEAD"])
        });
        if committed.is_err() {
            for (path, _) in changed {
                // Fails for a file that was never written.
                let _ = self.run(&["restore", "--staged", "--worktree", "--", path]);
            }
        }
        let back = if branch.is_empty() { ["--detach", &head] } else { ["--no-guess", &branch] };
        let returned = self.run(&["switch", "--quiet", back[0], back[1]]);
        committed.and_then(|commit| returned.map(|_| commit))
    }

    /// Moves a branch of the remote forward. With `replacing`, moves it anywhere if it still is at that commit.
    pub async fn push(&self, commit: &str, branch: &str, replacing: Option<&str>) -> Result<Pushed, Error> {
        let lease =
            replacing.map_or("--no-force".into(), |old| format!("--force-with-lease=refs/heads/{branch}:{old}"));
        let refspec = format!("{commit}:refs/heads/{branch}");
        let output = self.talk(&["push", "--no-follow-tags", &lease, "--", &self.remote, &refspec]).await?;
        if output.status.success() { Ok(Pushed::Done) } else { refusal(branch, said(&output)) }
    }

    /// Deletes a branch of the remote.
    pub async fn delete(&self, branch: &str) -> Result<(), Error> {
        self.push("", branch, None).await.map(drop)
    }

    /// Fast-forwards the local branch, if it is checked out.
    pub fn follow(&self, branch: &str, commit: &str) -> Result<(), Error> {
        if self.line(&["branch", "--show-current"])? == branch {
            self.run(&["merge", "--quiet", "--ff-only", commit])?;
        }
        Ok(())
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new("git");
        // Refusals are told apart by Git's English words.
        command.arg("-C").arg(&self.folder).args(arguments).env("LANGUAGE", "en").stdin(Stdio::null());
        command
    }

    fn run(&self, arguments: &[&str]) -> Result<String, Error> {
        let verb = arguments.iter().find(|word| !word.starts_with('-') && !word.contains('='));
        checked(verb.unwrap_or(&""), self.command(arguments).output().map_err(Error::Run)?)
    }

    fn line(&self, arguments: &[&str]) -> Result<String, Error> {
        Ok(self.run(arguments)?.trim_end().to_owned())
    }

    async fn talk(&self, arguments: &[&str]) -> Result<Output, Error> {
        tokio::process::Command::from(self.command(arguments)).kill_on_drop(true).output().await.map_err(Error::Run)
    }
}

fn succeeded(verb: &str, output: Output) -> Result<Vec<u8>, Error> {
    if output.status.success() { Ok(output.stdout) } else { Err(Error::Command(verb.to_owned(), said(&output))) }
}

fn checked(verb: &str, output: Output) -> Result<String, Error> {
    String::from_utf8(succeeded(verb, output)?)
        .map_err(|_| Error::Command(verb.to_owned(), "the text is not UTF-8".to_owned()))
}

fn said(output: &Output) -> String {
    let text = without_credentials(&String::from_utf8_lossy(&output.stderr));
    let lines =
        text.lines().map(str::trim).filter(|line| !line.starts_with("hint:") && !["", "remote:"].contains(line));
    let said = lines.collect::<Vec<_>>().join("\n");
    if said.is_empty() { output.status.to_string() } else { said }
}

fn refusal(branch: &str, said: String) -> Result<Pushed, Error> {
    let has = |words: &[&str]| words.iter().any(|word| said.to_lowercase().contains(word));
    if has(&[
        "[rejected]",
        "cannot lock ref",
        "failed to update ref",
        "incorrect old value",
        "reference already exists",
    ]) {
        Ok(Pushed::Lost(said))
    } else if has(&["protected branch", "is protected", "rule violations"]) {
        Err(Error::Protected(branch.to_owned(), said))
    } else {
        Err(Error::Command("push".to_owned(), said))
    }
}
