//! Restores the encrypted file into a server of its own, as no superuser, and compares the rows of every table and the
//! settings. A proof that fails is no failure of the step, since the dump is stored all the same.

use std::io;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, ensure};

use crate::counts::{COUNT, Counts};
use crate::job::Job;
use crate::program::{Program, listed};
use crate::settings::Settings;
use crate::take::Taken;
use crate::verdict::Verdict;
use crate::{load, scratch};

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
    let (taken, data) = (job.note::<Taken>()?, scratch::data(job));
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
    scratch::serve(job, Some(taken.at), Command::new("postgres").args(SETTINGS), |server| prove(job, taken, server))
}

/// Returns what a restore will leave out.
fn prove(job: &Job<'_>, taken: &Taken, server: &mut Program) -> anyhow::Result<Option<String>> {
    let open = |user, name| scratch::database(job, user, name, None);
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
