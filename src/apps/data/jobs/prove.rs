//! Restores the encrypted file into a server of its own, as no superuser, and compares the rows of every table and the
//! settings. A proof that fails is no failure of the step, since the dump is stored all the same.

use std::io;
use std::process::Command;

use anyhow::{Context as _, ensure};
use bko_apps_data_core::job_failure::Failure;
use jiff::Timestamp;

use crate::counts::{COUNT, Counts};
use crate::database::Database;
use crate::job::Job;
use crate::program::{Program, listed};
use crate::settings::Settings;
use crate::space::{self, Priority};
use crate::take::Taken;
use crate::verdict::{OTHER_IMAGE, Verdict};
use crate::{load, scratch};

/// Nothing of this server has to last. One transaction locks every table that it makes. Its errors may quote rows.
const SETTINGS: [&str; 13] = [
    "--log_min_messages=log",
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
    let (taken, data) = (job.note::<Taken>()?, scratch::data(job));
    // The copy is larger than the compressed dump, but may be far smaller than a bloated original.
    let proof = match space::check(job.scratch, Priority::Optional, 0, taken.digest.size) {
        Ok(()) => in_a_new_server(job, Some(taken.at), |admin| prove(job, &taken, admin)),
        Err(failure) => Err(failure.into()),
    };
    // The server may have filled the disk. If no verdict can be written even so, the upload says that.
    let _ = std::fs::remove_dir_all(&data);
    let _ = Verdict::new(taken.digest, proof).write(job);
    Ok(())
}

/// Gives `work` an empty scratch server, as its superuser. A proof has the time at which its backup was `taken`.
pub(crate) fn in_a_new_server<T>(
    job: &Job<'_>,
    taken: Option<Timestamp>,
    work: impl FnOnce(&Database) -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let data = scratch::data(job);
    let mut init = Command::new("initdb");
    init.args(["--no-sync", "--username=postgres", "--auth=trust", "--encoding=UTF8", "--locale=C.UTF-8"]).arg(data);
    Program::output(&mut init, io::empty()).context("cannot create the temporary server")?;
    scratch::serve(job, taken, Command::new("postgres").args(SETTINGS), |server| {
        let admin = scratch::database(job, "postgres", "postgres", None)?;
        admin.wait(|| !matches!(server.child.try_wait(), Ok(None))).context("the temporary server did not start")?;
        work(&admin)
    })
}

/// Returns what a restore will leave out.
fn prove(job: &Job<'_>, taken: &Taken, admin: &Database) -> anyhow::Result<Option<String>> {
    let database = scratch::database(job, "bko_proof", "proof", None)?;
    let mut prepare = admin.psql();
    prepare.arg(format!("--set=snapshot={}", taken.snapshot));
    let prepared = Program::output(&mut prepare, include_bytes!("sql/scratch.sql").as_slice());
    let prepared = prepared.context("the PostgreSQL image does not support this database");
    prepared.map_err(|error| Failure::from_error(error.as_ref()).hint(OTHER_IMAGE))?;
    let settings = Settings::open(&taken.settings, job.identity()?)?.moved_to(&Settings::read(&database)?);
    load::whole(job, &settings.for_loading(&database)?).context("the dump cannot be restored")?;
    taken.counts.expect(&Counts::parse(&database.ask(COUNT)?)?)?;
    let left_out = settings.apply(&database)?;
    let message = format!("the temporary server rejects the settings {}", listed(left_out.refused.iter()));
    let hint = "reset them, or set another image in the value apps.addons.images.scratch";
    ensure!(left_out.refused.is_empty(), Failure::other(message).hint(hint));
    Ok(left_out.warning())
}
