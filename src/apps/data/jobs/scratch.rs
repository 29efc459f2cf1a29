//! A database server in the scratch folder, which is stopped before it breaks a limit of its Job.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::Duration;

use bko_apps_data_core::job_failure::{Failure, Reason};
use jiff::{SignedDuration, Timestamp};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use rustix::process::{Pid, Signal, kill_process};

use crate::database::Database;
use crate::job::Job;
use crate::program::Program;
use crate::space::{self, Priority};

/// From the snapshot on. It leaves the upload three of the Job's twelve hours.
const PROOF_TIMEOUT: SignedDuration = SignedDuration::from_hours(9);
const WATCH_INTERVAL: Duration = Duration::from_secs(1);

/// The folder of its files and its socket.
pub(crate) fn data(job: &Job<'_>) -> PathBuf {
    job.scratch.join("data")
}

/// One of its databases.
pub(crate) fn database(job: &Job<'_>, user: &str, name: &str, reader: Option<&str>) -> anyhow::Result<Database> {
    let socket = data(job).to_string_lossy().into_owned();
    Database::new(&format!("postgresql://{user}@{}/{name}", utf8_percent_encode(&socket, NON_ALPHANUMERIC)), reader)
}

/// Starts `postgres`, and stops it after `work`. A proof has the time at which its backup was `taken`.
pub(crate) fn serve<T>(
    job: &Job<'_>,
    taken: Option<Timestamp>,
    postgres: &mut Command,
    work: impl FnOnce(&mut Program) -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    run(job, taken, postgres.arg("-D").arg(data(job)).arg("-k").arg(data(job)), work)
}

/// Starts a database server by its complete `command`, and stops it after `work`. It must exit at SIGQUIT.
pub(crate) fn run<T>(
    job: &Job<'_>,
    taken: Option<Timestamp>,
    command: &mut Command,
    work: impl FnOnce(&mut Program) -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    // A server that has only just started may miss the signal that stops it.
    if let Some(limit) = limit(job, taken) {
        return Err(limit.into());
    }
    let mut server = Program::start(command)?;
    let (pid, (running, ended)) = (Pid::from_child(&server.child), mpsc::channel());
    let (done, limit) = std::thread::scope(|scope| {
        let watcher = scope.spawn(move || {
            let limit = watch(job, taken, &ended)?;
            kill_process(pid, Signal::QUIT).ok().map(|()| limit)
        });
        let done = work(&mut server);
        drop(running);
        (done, watcher.join().ok().flatten())
    });
    // Unlike SIGKILL, this ends its children too, and frees its shared memory.
    if server.child.try_wait()?.is_none() {
        kill_process(pid, Signal::QUIT)?;
    }
    match (done, server.finish(), limit) {
        (Err(_), _, Some(limit)) => Err(limit.into()),
        (Err(error), Err(cause), None) => Err(error.context(format!("the temporary server exited: {cause}"))),
        (done, ..) => done,
    }
}

/// Returns the limit that the server is about to break, or nothing once its work has ended. At the limit itself,
/// Kubernetes would remove the pod with the backup in it.
fn watch(job: &Job<'_>, taken: Option<Timestamp>, ended: &Receiver<()>) -> Option<Failure> {
    while ended.recv_timeout(WATCH_INTERVAL) == Err(RecvTimeoutError::Timeout) {
        if let Some(limit) = limit(job, taken) {
            return Some(limit);
        }
    }
    None
}

/// The limit of disk space or time that the server has come too close to, if any.
fn limit(job: &Job<'_>, taken: Option<Timestamp>) -> Option<Failure> {
    let is_late = taken.is_some_and(|taken| Timestamp::now().duration_since(taken) > PROOF_TIMEOUT);
    let late = || format!("the backup and its verification took more than {} hours", PROOF_TIMEOUT.as_hours());
    let written = size(job.scratch);
    lacks_room(job, "the temporary server", written)
        .or_else(|| space::check(job.scratch, priority(job, taken), written, 0).err())
        .or_else(|| is_late.then(late).map(Failure::other))
}

/// Only the server of a restore is essential, and not that of a verification or of a preview's copy.
pub(crate) fn priority(job: &Job<'_>, taken: Option<Timestamp>) -> Priority {
    if taken.is_some() || job.order.scrub.is_some() { Priority::Optional } else { Priority::Essential }
}

/// Says so if `what` comes too close to the disk space of one of the Job's folders with so many bytes.
pub(crate) fn lacks_room(job: &Job<'_>, what: &str, bytes: u64) -> Option<Failure> {
    let most = job.order.disk_bytes.map(|all| all / 10 * 9).filter(|most| bytes > *most)?;
    Some(Failure::new(Reason::DiskSpace, format!("{what} needs more than {} MiB of disk space", most >> 20)))
}

/// The bytes below a folder. Files come and go meanwhile.
pub(crate) fn size(folder: &Path) -> u64 {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let of =
        |entry: std::fs::DirEntry| entry.metadata().map(|it| if it.is_dir() { size(&entry.path()) } else { it.len() });
    entries.flat_map(of).sum()
}
