//! The files of a commit and of its submodules, as a checkout has them. Runs `git`.
//!
//! `git archive` is no checkout: it has no submodules, and obeys `export-ignore` and `export-subst`.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::io::{self, BufRead, BufReader, Read, Seek as _, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::rc::Rc;

use crate::ops::{Outcome, usage};

const SUBMODULE: &str = "160000";
const LINK: &str = "120000";
const EXECUTABLE: &str = "100755";

pub(super) enum Entry {
    Folder,
    /// Without a blob, it is on the disk.
    File {
        executable: bool,
        blob: Option<Blob>,
    },
    Link(PathBuf),
    /// A submodule that is not checked out.
    Absent,
}

pub(super) type Entries = BTreeMap<PathBuf, Entry>;
/// Gets the size and the content of a file.
pub(super) type Reader<'a, T> = &'a mut dyn FnMut(u64, &mut dyn Read) -> io::Result<T>;

fn git(folder: &Path, args: &[&str]) -> Command {
    let mut command = Command::new("git");
    command.arg("-C").arg(folder).args(args).stdin(Stdio::null());
    command
}

fn output(command: &mut Command) -> io::Result<Vec<u8>> {
    let output = command.output().map_err(|error| io::Error::other(format!("cannot run git: {error}")))?;
    let said = || io::Error::other(String::from_utf8_lossy(&output.stderr).trim().to_owned());
    if output.status.success() { Ok(output.stdout) } else { Err(said()) }
}

pub(super) fn answer(folder: &Path, args: &[&str]) -> io::Result<String> {
    Ok(String::from_utf8_lossy(&output(&mut git(folder, args))?).trim_end_matches('\n').into())
}

#[cfg(unix)]
fn path(bytes: &[u8]) -> PathBuf {
    <std::ffi::OsStr as std::os::unix::ffi::OsStrExt>::from_bytes(bytes).into()
}

#[cfg(not(unix))]
fn path(bytes: &[u8]) -> PathBuf {
    String::from_utf8_lossy(bytes).into_owned().into()
}

/// The words before the tab, and the path, of each row of a listing.
fn rows(listing: &[u8]) -> impl Iterator<Item = (Vec<&str>, &[u8])> {
    listing.split(|byte| *byte == 0).filter_map(|row| {
        let tab = row.iter().position(|byte| *byte == b'\t')?;
        Some((str::from_utf8(&row[..tab]).ok()?.split(' ').collect(), &row[tab + 1..]))
    })
}

/// The way from the top of its repository to a folder, if it is in one.
pub(crate) fn prefix(folder: &Path) -> Option<String> {
    Some(answer(folder, &["rev-parse", "--show-prefix"]).ok()?.trim_end_matches('/').into())
}

/// Those below a folder, if it is in a repository.
pub(super) fn submodules(folder: &Path) -> Vec<PathBuf> {
    let listing = output(&mut git(folder, &["ls-files", "--stage", "-z"])).unwrap_or_default();
    rows(&listing).filter(|(words, _)| words.first() == Some(&SUBMODULE)).map(|(_, name)| path(name)).collect()
}

/// The last commit of a folder.
pub(crate) struct Commit {
    pub(crate) hash: String,
    pub(crate) subject: String,
    pub(crate) author: String,
}

impl Commit {
    pub(crate) fn of(folder: &Path) -> Outcome<Self> {
        let none = |why: io::Error| {
            usage(format!("nothing in {} is committed: {why}", folder.display()))
                .hint("commit your files, or deploy them uncommitted with --working-tree")
        };
        let hash = answer(folder, &["rev-parse", "--verify", "HEAD"]).map_err(none)?;
        if answer(folder, &["ls-tree", &hash]).map_err(none)?.is_empty() {
            return Err(none(io::Error::other("the last commit has no files in this folder")));
        }
        let args = ["log", "-1", "--no-show-signature", "--encoding=UTF-8", "--format=%an%x00%s", &hash, "--"];
        let printed = answer(folder, &args).unwrap_or_default();
        let (author, subject) = printed.split_once('\0').unwrap_or_default();
        Ok(Self { subject: subject.into(), author: author.into(), hash })
    }

    pub(crate) fn is_behind(folder: &Path) -> bool {
        answer(folder, &["status", "--porcelain", "--", "."]).is_ok_and(|changes| !changes.is_empty())
    }
}

/// A folder of a repository, at one commit.
struct Repository {
    folder: PathBuf,
    commit: String,
    is_submodule: bool,
    /// `git cat-file --batch`, from the first blob that is read.
    batch: RefCell<Option<(Child, BufReader<ChildStdout>)>>,
}

impl Drop for Repository {
    fn drop(&mut self) {
        if let Some((mut child, answers)) = self.batch.take() {
            // With both pipes closed it ends, also in the middle of a blob.
            drop(answers);
            drop(child.wait());
        }
    }
}

impl Repository {
    fn new(folder: PathBuf, commit: &str, is_submodule: bool) -> Rc<Self> {
        Rc::new(Self { folder, commit: commit.into(), is_submodule, batch: RefCell::default() })
    }

    fn git(&self, args: &[&str]) -> Command {
        let mut command = git(&self.folder, args);
        // A hook has these of the repository that runs it.
        for name in ["GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE"].into_iter().filter(|_| self.is_submodule) {
            command.env_remove(name);
        }
        command
    }

    /// Without `.git`, the repository above it would answer.
    fn is_there(&self) -> bool {
        self.folder.join(".git").exists() && output(&mut self.git(&["cat-file", "-e", &self.commit])).is_ok()
    }

    /// The files whose attributes make a checkout differ from the blob, as those of Git LFS do.
    fn converted<'a>(&self, names: impl Iterator<Item = &'a [u8]>) -> io::Result<BTreeSet<PathBuf>> {
        let mut input = tempfile::tempfile()?;
        input.write_all(&Vec::from_iter(names.flat_map(|name| name.iter().copied().chain([0]))))?;
        input.rewind()?;
        let args = ["check-attr", "--stdin", "-z", "filter", "eol", "ident", "working-tree-encoding"];
        let listing = output(self.git(&args).stdin(input))?;
        let fields = Vec::from_iter(listing.split(|byte| *byte == 0));
        let rows = fields.chunks_exact(3).filter(|row| !matches!(row[2], b"unspecified" | b"unset" | b"lf"));
        Ok(rows.map(|row| path(row[0])).collect())
    }

    fn list(self: &Rc<Self>, below: &Path, entries: &mut Entries) -> io::Result<()> {
        let listing = output(&mut self.git(&["ls-tree", "-r", "-z", &self.commit]))?;
        let converted = self.converted(rows(&listing).map(|(_, name)| name))?;
        for (words, name) in rows(&listing) {
            let ([mode, _, id], name) = (<[&str; 3]>::try_from(words).unwrap_or_default(), path(name));
            let blob = |converted| Blob { repository: self.clone(), id: id.into(), converted };
            let entry = match mode {
                SUBMODULE => match Self::new(self.folder.join(&name), id, true) {
                    inner if inner.is_there() => inner.list(&below.join(&name), entries).map(|()| Entry::Folder)?,
                    _ => Entry::Absent,
                },
                LINK => blob(None).read(&mut |_, content| {
                    let mut target = Vec::new();
                    content.read_to_end(&mut target).map(|_| Entry::Link(path(&target)))
                })?,
                _ => Entry::File { executable: mode == EXECUTABLE, blob: Some(blob(converted.get(&name).cloned())) },
            };
            for folder in name.ancestors().skip(1).filter(|folder| !folder.as_os_str().is_empty()) {
                entries.insert(below.join(folder), Entry::Folder);
            }
            entries.insert(below.join(name), entry);
        }
        Ok(())
    }
}

pub(super) fn list(folder: &Path, commit: &str) -> anyhow::Result<Entries> {
    let mut entries = Entries::new();
    Repository::new(folder.into(), commit, false).list(Path::new(""), &mut entries)?;
    Ok(entries)
}

/// The content of a committed file.
pub(super) struct Blob {
    repository: Rc<Repository>,
    id: String,
    /// Its path, if filters apply to it.
    converted: Option<PathBuf>,
}

impl Blob {
    pub(super) fn read<T>(&self, reader: Reader<'_, T>) -> io::Result<T> {
        let repository = &self.repository;
        // A batch announces the size from before the filters.
        if let Some(name) = &self.converted {
            let (mut file, mut object) = (tempfile::tempfile()?, OsString::from(format!("{}:./", repository.commit)));
            object.push(name);
            output(repository.git(&["cat-file", "--filters"]).arg(object).stdout(file.try_clone()?))?;
            file.rewind()?;
            return reader(file.metadata()?.len(), &mut file);
        }
        let (mut batch, lost) = (repository.batch.borrow_mut(), || io::Error::other("git cannot read it"));
        if batch.is_none() {
            let mut child =
                repository.git(&["cat-file", "--batch"]).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
            *batch = child.stdout.take().map(|answers| (child, BufReader::new(answers)));
        }
        let (child, answers) = batch.as_mut().ok_or_else(lost)?;
        child.stdin.as_mut().ok_or_else(lost)?.write_all(format!("{}\n", self.id).as_bytes())?;
        let mut head = String::new();
        answers.read_line(&mut head)?;
        let bytes = head.split_whitespace().nth(2).and_then(|bytes| bytes.parse().ok()).ok_or_else(lost)?;
        let mut content = answers.take(bytes);
        let result = reader(bytes, &mut content);
        // The rest, and the line break after it.
        content.set_limit(content.limit() + 1);
        io::copy(&mut content, &mut io::sink())?;
        result
    }
}
