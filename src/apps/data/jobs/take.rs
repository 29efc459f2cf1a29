//! Dumps a database into an encrypted file. A session holds the snapshot for `pg_dump`, and counts the rows in it.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, BufWriter, Read as _, Write};

use anyhow::{Context as _, anyhow};
use bko_apps_data_core::job_failure::Failure;
use bko_backup::{Digest, Recipient};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::counts::{COUNT, Counts};
use crate::database::{Database, SESSION};
use crate::job::{CHUNK, Hashed, Job};
use crate::pooler;
use crate::program::{Program, major};
use crate::settings::Settings;
use crate::space::{self, Guarded, Priority};

/// Begins a transaction that has locked every table, and has no snapshot yet.
pub(crate) const LOCK: &str = include_str!("sql/lock.sql");
const OTHER_URL: &str = "pass a URL that psql accepts to `bko-install app pg update NAME --backup-url-file FILE`";
const OTHER_AUTHORITY: &str =
    "pass the server's CA certificate to `bko-install app pg update NAME --backup-ca-file FILE`";
/// The fastest of zstd's regular levels.
const HANDOVER_LEVEL: i32 = 1;

/// What a dump is taken for.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Purpose {
    /// To be stored, as an archive that `pg_restore` reads by itself.
    Backup,
    /// To be loaded by the next step of the same pod. The gzip of `pg_dump` would take longer than the load, and an
    /// uncompressed archive might not fit on the Job's disk. So it is wrapped in zstd: see [`Job::archive`].
    Handover,
}

/// The note of a dump that was taken.
#[derive(Deserialize, Serialize)]
pub(crate) struct Taken {
    /// When the snapshot had been taken.
    pub(crate) at: Timestamp,
    /// What `sql/snapshot.sql` prints.
    pub(crate) snapshot: Value,
    pub(crate) counts: Counts,
    /// The major version of `pg_dump`.
    pub(crate) version: u32,
    /// Of the encrypted file.
    pub(crate) digest: Digest,
    /// What the record calls the project's key.
    pub(crate) key: String,
    /// Those of the database and its role, sealed.
    pub(crate) settings: String,
    /// What the dump leaves out.
    pub(crate) warning: Option<String>,
}

pub(crate) fn run(job: &Job<'_>) -> anyhow::Result<()> {
    let recipients = job.all_recipients()?;
    let database = job.database().map_err(explain)?;
    pooler::refuse(&database)?;
    job.write_note(&take(job, &database, &recipients, Purpose::Backup)?)?;
    // An older external server cannot report its collations, which must not fail the backup.
    let _ = crate::collations::inspect(&database, job.work);
    Ok(())
}

/// Leaves the dump in the Job's file.
pub(crate) fn take(
    job: &Job<'_>,
    database: &Database,
    recipients: &[Recipient],
    purpose: Purpose,
) -> anyhow::Result<Taken> {
    let settings = Settings::read(database)?.seal(recipients)?;
    let mut session = Program::start(&mut database.psql())?;
    let (stdin, stdout) = session.child.stdin.as_mut().zip(session.child.stdout.take()).context("no pipes")?;
    let script = format!("{SESSION}{LOCK}{}{COUNT}", include_str!("sql/snapshot.sql"));
    let (mut stdout, mut printed) = (BufReader::new(stdout), String::new());
    if stdin.write_all(script.as_bytes()).is_err() || stdout.read_line(&mut printed)? == 0 {
        return Err(explain(session.finish().err().unwrap_or_else(|| anyhow!("psql returned no snapshot"))));
    }
    let (at, snapshot) = (Timestamp::now(), serde_json::from_str::<Value>(&std::mem::take(&mut printed))?);
    let dumped = dump(job, database, snapshot["id"].as_str().unwrap_or_default(), recipients, purpose);
    drop(session.child.stdin.take());
    stdout.read_to_string(&mut printed)?;
    // A session that has failed has taken its snapshot along, and knows the cause.
    let digest = session.finish().and(dumped).map_err(explain)?;
    let (counts, version) = (Counts::parse(&printed)?, major("pg_dump")?);
    Ok(Taken { at, snapshot, counts, version, digest, key: job.key_id()?, settings, warning: None })
}

fn dump(
    job: &Job<'_>,
    database: &Database,
    snapshot: &str,
    recipients: &[Recipient],
    purpose: Purpose,
) -> anyhow::Result<Digest> {
    let mut command = database.command("pg_dump");
    command.args(["--format=custom", "--no-subscriptions", "--lock-wait-timeout=60000", "--snapshot", snapshot]);
    if purpose == Purpose::Handover {
        command.arg("--compress=0");
    }
    let mut dump = Program::start(&mut command)?;
    let mut plain = BufReader::with_capacity(CHUNK, dump.child.stdout.take().context("no pipe")?);
    let digest = write_encrypted(job, recipients, |cipher| match purpose {
        Purpose::Backup => io::copy(&mut plain, cipher).map(drop),
        Purpose::Handover => zstd::stream::copy_encode(&mut plain, cipher, HANDOVER_LEVEL),
    });
    let digest = digest.context("cannot write the dump to the Job's disk")?;
    dump.finish()?;
    Ok(digest)
}

/// Makes the Job's file of what `write` writes.
pub(crate) fn write_encrypted(
    job: &Job<'_>,
    recipients: &[Recipient],
    write: impl FnOnce(&mut dyn Write) -> io::Result<()>,
) -> anyhow::Result<Digest> {
    let file = Guarded::new(File::create(job.file())?, job.work, Priority::Essential);
    let file = Hashed::new(BufWriter::with_capacity(CHUNK, file));
    let mut cipher = bko_backup::encrypt(recipients, file)?;
    write(&mut cipher).map_err(space::from_io)?;
    let mut file = cipher.finish().map_err(space::from_io)?;
    file.flush().map_err(space::from_io)?;
    Ok(file.1.digest())
}

pub(crate) fn explain(error: anyhow::Error) -> anyhow::Error {
    let hints = [
        ("row-level security", "the database's user needs BYPASSRLS, or the dump would be missing rows"),
        ("due to lock timeout", "a table stayed locked for a minute; pg_locks shows the transaction"),
        ("version mismatch", "set spec.version to that of the server, or a later one"),
        ("certificate verify failed", OTHER_AUTHORITY),
        ("invalid URI query parameter", OTHER_URL),
        ("invalid sslmode", OTHER_URL),
    ];
    match hints.iter().find(|(words, _)| format!("{error:#}").contains(words)) {
        Some((_, hint)) => Failure::from_error(error.as_ref()).hint(*hint).into(),
        None => error,
    }
}
