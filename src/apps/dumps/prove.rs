//! Restores the encrypted file into a server of its own, as no superuser, and compares the rows of every table and the
//! settings. A proof that fails is no failure of the step, since the dump is stored all the same.

use std::io;
use std::path::Path;
use std::process::Command;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use jiff::{SignedDuration, Timestamp};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use rustix::process::{Pid, Signal, kill_process};

use crate::counts::{COUNT, Counts};
use crate::database::Database;
use crate::job::Job;
use crate::load;
use crate::program::{Program, listed};
use crate::settings::Settings;
use crate::take::Taken;
use crate::verdict::Verdict;

/// From the snapshot on. It leaves the upload three of the Job's twelve hours.
const PROOF_TIMEOUT: SignedDuration = SignedDuration::from_hours(9);
const WATCH_INTERVAL: Duration = Duration::from_secs(1);

/// Nothing of this server has to last. One transaction locks every table that it makes.
const SETTINGS: [&str; 12] = [
    "--listen_addresses=",
    "--fsync=off",
    "--full_page_writes=off",
    "--wal_level=minimal",
    "--max_wal_senders=0",
    "--max_wal_size=128MB",
    "--autovacuum=off",
    "--shared_buffers=16MB",
    "--maintenance_work_mem=16MB",
    "--max_parallel_maintenance_workers=0",
    "--max_locks_per_transaction=512",
    "--dynamic_shared_memory_type=mmap",
];

pub(crate) fn run(job: &Job<'_>) -> anyhow::Result<()> {
    let (taken, data) = (job.note::<Taken>()?, job.scratch.join("data"));
    let proof = in_a_scratch_server(job, &taken, &data);
    // The server may have filled the disk. If no verdict can be written even so, the upload says that.
    let _ = std::fs::remove_dir_all(&data);
    let _ = Verdict::new(taken.digest, proof).write(job);
    Ok(())
}

fn in_a_scratch_server(job: &Job<'_>, taken: &Taken, data: &Path) -> anyhow::Result<Option<String>> {
    let mut init = Command::new("initdb");
    init.args(["--no-sync", "--username=postgres", "--auth=trust", "--encoding=UTF8", "--locale=C.UTF-8"]).arg(data);
    Program::output(&mut init, io::empty()).context("cannot make the scratch server")?;
    // A server that has only just started may miss the signal that stops it.
    if let Some(limit) = limit(job, taken, data) {
        return Err(anyhow::Error::msg(limit));
    }
    let mut server = Program::start(Command::new("postgres").args(SETTINGS).arg("-D").arg(data).arg("-k").arg(data))?;
    let (pid, (running, ended)) = (Pid::from_child(&server.child), mpsc::channel());
    let (proved, limit) = std::thread::scope(|scope| {
        let watcher = scope.spawn(move || {
            let limit = watch(job, taken, data, &ended)?;
            kill_process(pid, Signal::QUIT).ok().map(|()| limit)
        });
        let proved = prove(job, taken, &mut server);
        drop(running);
        (proved, watcher.join().ok().flatten())
    });
    // Unlike SIGKILL, this ends its children too, and frees its shared memory.
    if server.child.try_wait()?.is_none() {
        kill_process(pid, Signal::QUIT)?;
    }
    match (proved, server.finish(), limit) {
        (Err(_), _, Some(limit)) => Err(anyhow::Error::msg(limit)),
        (Err(error), Err(cause), None) => Err(error.context(format!("the scratch server has ended: {cause}"))),
        (proved, ..) => proved,
    }
}

/// Returns the limit that the proof is about to break, or nothing once it has ended. At the limit itself, Kubernetes
/// would remove the pod with the dump in it.
fn watch(job: &Job<'_>, taken: &Taken, data: &Path, ended: &Receiver<()>) -> Option<String> {
    while ended.recv_timeout(WATCH_INTERVAL) == Err(RecvTimeoutError::Timeout) {
        if let Some(limit) = limit(job, taken, data) {
            return Some(limit);
        }
    }
    None
}

/// The limit of disk space or time that the proof has come too close to, if any.
fn limit(job: &Job<'_>, taken: &Taken, data: &Path) -> Option<String> {
    if let Some(most) = job.order.disk_bytes.map(|all| all / 10 * 9).filter(|most| size(data) > *most) {
        return Some(format!("the scratch server needs more than {} MiB of disk space", most >> 20));
    }
    let is_late = Timestamp::now().duration_since(taken.at) > PROOF_TIMEOUT;
    is_late.then(|| format!("the dump and its proof have taken more than {} hours", PROOF_TIMEOUT.as_hours()))
}

/// The bytes below a folder. Files come and go meanwhile.
fn size(folder: &Path) -> u64 {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let of =
        |entry: std::fs::DirEntry| entry.metadata().map(|it| if it.is_dir() { size(&entry.path()) } else { it.len() });
    entries.flat_map(of).sum()
}

/// Returns what a restore will leave out.
fn prove(job: &Job<'_>, taken: &Taken, server: &mut Program) -> anyhow::Result<Option<String>> {
    let socket = job.scratch.join("data").to_string_lossy().into_owned();
    let socket = utf8_percent_encode(&socket, NON_ALPHANUMERIC);
    let open = |user, name| Database::new(&format!("postgresql://{user}@{socket}/{name}"), None);
    let (admin, database) = (open("postgres", "postgres")?, open("bko_proof", "proof")?);
    admin.wait(|| !matches!(server.child.try_wait(), Ok(None))).context("the scratch server does not start")?;
    let mut prepare = admin.psql();
    prepare.arg(format!("--set=snapshot={}", taken.snapshot));
    let prepared = Program::output(&mut prepare, include_bytes!("sql/scratch.sql").as_slice());
    prepared.context("the image of PostgreSQL cannot hold this database")?;
    let settings = Settings::open(&taken.settings, job.identity()?)?.moved_to(&Settings::read(&database)?);
    load::whole(job, &settings.for_loading(&database)?).context("the dump cannot be restored")?;
    taken.counts.expect(&Counts::parse(&database.ask(COUNT)?)?)?;
    let left_out = settings.apply(&database)?;
    ensure!(
        left_out.refused.is_empty(),
        "the scratch server does not take the settings {}",
        listed(left_out.refused.iter())
    );
    Ok(left_out.warning())
}
