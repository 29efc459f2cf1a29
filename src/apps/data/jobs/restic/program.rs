//! Stock restic as a child process. It gets nothing of the environment but the search path.

use std::ffi::OsString;
use std::io::{BufRead as _, BufReader, BufWriter, Read, Write};
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::{ChildStdin, ChildStdout, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail};
use bko_apps_data_core::job_failure::Failure;
use bko_apps_data_core::restic::{Contents, Kind, Saved};
use bko_base::error::one_line;
use bko_base::printable;
use rustix::process::{Pid, Signal, kill_process};
use serde::Deserialize;
use serde_json::Value;

use crate::job::{CHUNK, Hashed};

/// The name that goes with the token of a run.
pub(super) const USER: &str = "bko";
/// The exit code of a backup that has left something out.
const INCOMPLETE: i32 = 3;
/// Its memory grows with the processors that it uses.
const PROCESSORS: usize = 4;
/// restic would repeat a request for a quarter of an hour. It may always do so for this long.
const LEAST_PATIENCE: Duration = Duration::from_secs(5);
/// Longer than its longest pause between two attempts.
const CALM: Duration = Duration::from_secs(180);
const LONGEST_LINE: u64 = 16 << 10;
/// How many of its errors a message quotes.
const QUOTED: usize = 2;
/// A backup lacks nothing after these: the app has just deleted a file, or the last snapshot is of no use for it.
const HARMLESS: [&str; 3] =
    [": no such file or directory", "; storing the file again", "; the repository could be damaged"];
/// What rclone says of a part of the repository that a staging folder does not have yet.
pub(super) const NO_FAULT: &str = "error listing: directory not found";

pub(super) struct Restic {
    pub(super) repository: String,
    pub(super) password: String,
    /// What leads to the repository.
    pub(super) env: Vec<(String, String)>,
    /// How long that may fail.
    pub(super) patience: Duration,
    /// For its cache and its temporary files.
    pub(super) folder: PathBuf,
}

/// What restic has complained of.
#[derive(Default)]
struct Complaints {
    /// The first errors about single files, and the number of all.
    files: (Vec<String>, usize),
    /// Why it has ended.
    fatal: Option<String>,
    /// Its first other line.
    other: Option<String>,
    /// The last error of its rclone.
    rclone: Option<String>,
    /// When it began to repeat requests, and when it last did.
    trouble: Option<(Instant, Instant)>,
}

/// With the folder of this program, where [`bring`] leaves restic.
pub(super) fn search_path() -> OsString {
    let own = std::env::current_exe().ok().and_then(|program| Some(program.parent()?.to_owned()));
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::join_paths(std::env::split_paths(&path).chain(own)).unwrap_or_else(|_| path.clone())
}

/// Its makers link it statically, so it runs in any image.
pub(super) fn bring() -> anyhow::Result<()> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let found = std::env::split_paths(&path).map(|folder| folder.join("restic")).find(|program| program.is_file());
    let target = std::env::current_exe()?.with_file_name("restic");
    let program = found.ok_or_else(|| cannot_start(std::io::ErrorKind::NotFound.into()))?;
    std::fs::copy(program, target).map(drop).context("cannot write to the Job's disk")
}

fn cannot_start(error: std::io::Error) -> Failure {
    Failure::other(format!("cannot start restic: {error}")).hint("check the value backup.resticImage")
}

/// The end of a line of rclone's log, which has the server's own words.
pub(super) fn cause(line: &str) -> String {
    let line = printable::line(line, LONGEST_LINE as usize);
    let line = line.split_once(" : ").map_or(line.as_str(), |(_time, rest)| rest);
    let start = line.char_indices().rev().nth(220).map_or(0, |(at, _)| at);
    format!("rclone: {}{}", if start > 0 { "…" } else { "" }, &line[start..])
}

impl Restic {
    fn command(&self, arguments: &[&str]) -> Command {
        let processors = std::thread::available_parallelism().map_or(1, |count| count.get().min(PROCESSORS));
        let mut command = Command::new("restic");
        command.args(["--json", "--quiet"]).args(arguments).env_clear();
        command.env("PATH", search_path()).envs(self.env.iter().cloned()).env("HOME", &self.folder);
        command.envs([("RESTIC_REPOSITORY", &self.repository), ("RESTIC_PASSWORD", &self.password)]);
        command.env("RESTIC_CACHE_DIR", self.folder.join("cache")).env("TMPDIR", &self.folder);
        command.env("GOMAXPROCS", processors.to_string());
        command
    }

    /// Runs it while `work` has its input and its output. Also returns what a backup has left out.
    fn with<T>(
        &self,
        mut command: Command,
        work: impl FnOnce(ChildStdin, ChildStdout) -> anyhow::Result<T>,
    ) -> anyhow::Result<(T, Option<String>)> {
        std::fs::create_dir_all(&self.folder).context("cannot write to the Job's disk")?;
        let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
        let mut child = child.map_err(cannot_start)?;
        let pipes = child.stdin.take().zip(child.stdout.take()).zip(child.stderr.take());
        let ((input, output), errors) = pipes.context("no pipes")?;
        let (pid, patience) = (Pid::from_child(&child), self.patience.max(LEAST_PATIENCE));
        let give_up = move || kill_process(pid, Signal::KILL).unwrap_or_default();
        let complaints = std::thread::spawn(move || Complaints::read(errors, patience, give_up));
        let worked = work(input, output);
        let (complaints, status) = (complaints.join().unwrap_or_default(), child.wait()?);
        let is_cut_off = status.signal() == Some(Signal::PIPE.as_raw()) && worked.is_err();
        if matches!(status.code(), Some(0 | INCOMPLETE)) || is_cut_off {
            return Ok((worked?, complaints.files()));
        }
        let why = complaints.files().or(complaints.fatal).or(complaints.other);
        let why = why.unwrap_or_else(|| format!("it exited with {status}"));
        let why = complaints.rclone.into_iter().fold(why, |why, cause| format!("{why}; {cause}"));
        match worked {
            Ok(_) => bail!("restic: {why}"),
            Err(error) => bail!("restic: {why} ({})", one_line(&error)),
        }
    }

    /// Repeats `work` while an outage may last. Through rclone's union, a place that is down seems to lack its files,
    /// and restic does not ask for those again.
    pub(super) fn patiently<T>(&self, work: impl Fn() -> anyhow::Result<T>) -> anyhow::Result<T> {
        let mut first_failure = None;
        loop {
            match work() {
                Err(_) if first_failure.get_or_insert_with(Instant::now).elapsed() < self.patience => {
                    std::thread::sleep(LEAST_PATIENCE);
                }
                ended => return ended,
            }
        }
    }

    /// Runs it to its end.
    pub(super) fn run(&self, arguments: &[&str]) -> anyhow::Result<()> {
        let discard = |_, mut output: ChildStdout| Ok(std::io::copy(&mut output, &mut std::io::sink())?);
        self.with(self.command(arguments), discard).map(drop)
    }

    /// Whether a snapshot has something in its folder `data` that belongs to another user, or to none of these groups.
    pub(super) fn has_others(&self, snapshot: &str, user: u32, groups: &[u32]) -> anyhow::Result<bool> {
        let command = self.command(&["ls", "--no-lock", &format!("{snapshot}:/{}", Kind::Volume.entry())]);
        let work = |_, output: ChildStdout| {
            let mut is_found = false;
            for line in BufReader::new(output).split(b'\n') {
                let node: Value = bko_base::json::from_slice(&line?)?;
                let is_own = node["uid"] == user && groups.iter().any(|group| node["gid"] == *group);
                is_found |= node["message_type"] == "node" && !is_own;
            }
            Ok(is_found)
        };
        Ok(self.with(command, work)?.0)
    }

    /// Gives `read` a file of a snapshot, or a folder as a tar. What it leaves unread is not checked.
    pub(super) fn dump<T>(
        &self,
        snapshot: &str,
        path: impl AsRef<Path>,
        read: impl FnOnce(&mut dyn Read) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let mut command = self.command(&["dump", "--no-lock", snapshot]);
        command.arg(Path::new("/").join(path));
        let work = |_, output: ChildStdout| {
            let mut output = BufReader::with_capacity(CHUNK, output);
            let value = read(&mut output)?;
            std::io::copy(&mut output, &mut std::io::sink())?;
            Ok(value)
        };
        Ok(self.with(command, work)?.0)
    }

    /// Makes a snapshot of the folder `data` in `root`. Also returns what it has left out.
    pub(super) fn save_folder(&self, root: &Path, arguments: &[&str]) -> anyhow::Result<(Saved, Option<String>)> {
        let mut command = self.command(&["backup", "--host", USER, "--no-scan", Kind::Volume.entry()]);
        command.args(arguments).current_dir(root);
        let (printed, left_out) = self.with(command, |_, output| Ok(std::io::read_to_string(output)?))?;
        Ok((summary(&printed)?, left_out))
    }

    /// Makes a snapshot of the one file that `write` writes.
    pub(super) fn save_stream(
        &self,
        kind: Kind,
        write: impl FnOnce(&mut dyn Write) -> anyhow::Result<Contents>,
    ) -> anyhow::Result<Saved> {
        let command = self.command(&["backup", "--host", USER, "--force", "--stdin", "--stdin-filename", kind.entry()]);
        let work = |input: ChildStdin, output: ChildStdout| {
            let mut input = Hashed::new(BufWriter::with_capacity(CHUNK, input));
            let contents = write(&mut input)?;
            input.flush()?;
            let sha256 = input.sha256();
            drop(input);
            Ok((contents, sha256, std::io::read_to_string(output)?))
        };
        let ((contents, sha256, printed), _) = self.with(command, work)?;
        Ok(Saved { contents, sha256, ..summary(&printed)? })
    }
}

/// The last line that `restic backup --json` prints.
#[derive(Deserialize)]
struct Summary {
    snapshot_id: String,
    total_files_processed: u64,
    total_bytes_processed: u64,
}

/// A line of JSON on restic's standard error, or the error inside such a line.
#[derive(Default, Deserialize)]
struct ErrorLine {
    message_type: Option<String>,
    message: Option<String>,
    during: Option<String>,
    error: Option<Box<ErrorLine>>,
}

fn summary(printed: &str) -> anyhow::Result<Saved> {
    let summary = printed.lines().find_map(|line| bko_base::json::from_slice::<Summary>(line.as_bytes()).ok());
    let summary = summary.context("restic reported no snapshot")?;
    let contents = Contents { count: summary.total_files_processed, bytes: summary.total_bytes_processed };
    Ok(Saved { snapshot: summary.snapshot_id, contents, ..Saved::default() })
}

impl Complaints {
    fn read(stream: impl Read, patience: Duration, give_up: impl Fn()) -> Self {
        let (mut stream, mut line, mut all) = (BufReader::new(stream), Vec::new(), Self::default());
        while stream.by_ref().take(LONGEST_LINE).read_until(b'\n', &mut line).is_ok_and(|count| count > 0) {
            all.add(String::from_utf8_lossy(&line).trim());
            line.clear();
            if all.trouble.is_some_and(|(first, last)| last - first >= patience) {
                give_up();
            }
        }
        all
    }

    fn add(&mut self, line: &str) {
        let json: ErrorLine = bko_base::json::from_slice(line.as_bytes()).unwrap_or_default();
        let short = |text: &str| printable::line(text.trim_start_matches("Fatal: "), 160);
        if let Some(message) = json.error.as_ref().and_then(|error| error.message.as_deref()) {
            if json.during.as_deref() != Some("archival") || !HARMLESS.iter().any(|words| message.contains(words)) {
                self.files.0.extend((self.files.1 < QUOTED).then(|| short(message)));
                self.files.1 += 1;
            }
        } else if line.starts_with("rclone: ") {
            self.rclone = (!line.ends_with(NO_FAULT)).then(|| cause(line)).or(self.rclone.take());
        } else if let Some((_, why)) = line.split_once(" returned error, retrying after ") {
            let now = Instant::now();
            let first = self.trouble.filter(|(_, last)| now - *last < CALM).map_or(now, |(first, _)| first);
            let why = why.split_once(": ").map_or(why, |(_pause, why)| why);
            (self.trouble, self.fatal) =
                (Some((first, now)), Some(format!("the backup repository is failing: {}", short(why))));
        } else if line.contains(" operation successful after ") {
            (self.trouble, self.fatal) = (None, None);
        } else if json.message_type.as_deref() == Some("exit_error") {
            self.fatal = json.message.as_deref().map(short);
        } else if self.other.is_none() && !line.is_empty() {
            self.other = Some(short(json.message.as_deref().unwrap_or(line)));
        }
    }

    fn files(&self) -> Option<String> {
        let (first, count) = &self.files;
        let more = if *count > QUOTED { format!(", and {} more", count - QUOTED) } else { String::new() };
        (*count > 0).then(|| first.join(", ") + &more)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_file_that_is_gone_is_no_complaint_and_the_others_are_counted() {
        let error = |text: &str| json!({"message_type": "error", "error": {"message": text}, "during": "archival"});
        let read = |texts: &[&str]| {
            let lines = texts.iter().map(|text| format!("{}\n", error(text)));
            Complaints::read(String::from_iter(lines).as_bytes(), CALM, || ()).files()
        };
        let gone = "lstat data/tmp: no such file or directory";
        assert_eq!(read(&[gone, "parts of a not found in the repository index; storing the file again"]), None);
        assert_eq!(read(&["a: denied", gone, "b: denied", "c: denied"]).unwrap(), "a: denied, b: denied, and 1 more");
    }
}
