//! The steps that dump a MariaDB, verify the dump in a temporary server, and restore it.
//!
//! A dump is the SQL of `mariadb-dump`, compressed with zstd. No other session can share its snapshot, so the rows of
//! each table are counted in the SQL as it passes, and a restored database must have exactly those.

mod broken_views;
mod client;
mod rows;

use std::io::{self, BufReader, Write as _};
use std::process::Command;

use anyhow::{Context as _, bail, ensure};
use bko_apps_data_core::dump::job::{Report, URL};
use bko_apps_data_core::job_failure::Failure;
use bko_apps_data_core::mariadb::DUMP_ARGUMENTS;
use jiff::Timestamp;
use serde_json::Value;

use self::broken_views::BrokenViews;
use self::client::Client;
use self::rows::RowCounter;
use crate::fetch::{Chosen, Fetched};
use crate::job::{CHUNK, Job, LONGEST_CAUSE};
use crate::program::Program;
use crate::restore::untouched;
use crate::scratch;
use crate::space::{self, Priority};
use crate::take::{Taken, write_encrypted};
use crate::verdict::Verdict;

/// The lowest level keeps up with `mariadb-dump`.
const COMPRESSION_LEVEL: i32 = 1;
/// While a restore is under way, the database's comment is this and the name of the backup.
const RESTORING: &str = "bko is restoring ";
/// Nothing of the temporary server has to last, and its Job has little memory.
const SCRATCH_OPTIONS: [&str; 7] = [
    "--skip-networking",
    "--max-allowed-packet=1G",
    "--innodb-buffer-pool-size=64M",
    "--innodb-flush-log-at-trx-commit=0",
    "--innodb-fast-shutdown=2",
    "--key-buffer-size=8M",
    "--aria-pagecache-buffer-size=8M",
];
/// The temporary server gets the database and the user of a real one, so the dump is loaded with the same rights.
const SCRATCH_SETUP: &str = "CREATE DATABASE app;\nCREATE USER app@'%';\nGRANT ALL ON app.* TO app@'%';\n";

fn connect(job: &Job<'_>) -> anyhow::Result<Client> {
    let client = Client::from_url(job.secret(URL)?.trim())?;
    client.wait(|| false).context("cannot connect to the database")?;
    Ok(client)
}

/// Leaves the encrypted dump in the Job's file, and a note for the next steps.
pub(crate) fn take(job: &Job<'_>) -> anyhow::Result<()> {
    let (recipients, client) = (job.all_recipients()?, connect(job)?);
    // `mariadb-dump` leaves out the default collation of the database, which later tables get.
    let collation = client.ask("SELECT @@collation_database")?;
    let broken = BrokenViews::find(&client)?;
    let (version, at) = (client.version()?, Timestamp::now());
    let mut dump = Program::start(client.command("mariadb-dump").args(broken.exclusions()).args(DUMP_ARGUMENTS))?;
    let mut sql = BufReader::with_capacity(CHUNK, dump.child.stdout.take().context("no pipe")?);
    let mut counter = RowCounter::default();
    let digest = write_encrypted(job, &recipients, |cipher| {
        let mut compressed = zstd::Encoder::new(cipher, COMPRESSION_LEVEL)?;
        writeln!(compressed, "ALTER DATABASE COLLATE {collation};")?;
        broken.write_comments(&mut compressed)?;
        counter.copy(&mut sql, &mut compressed)?;
        compressed.finish().map(drop)
    });
    let digest = digest.context("cannot write the dump to the Job's disk")?;
    dump.finish()?;
    let (counts, key, warning) = (counter.finish()?, job.key_id()?, broken.warning());
    job.write_note(&Taken { at, snapshot: Value::Null, counts, version, digest, key, settings: String::new(), warning })
}

/// Restores the dump into a temporary server. A failure is only noted, since the dump is stored all the same.
pub(crate) fn prove(job: &Job<'_>) -> anyhow::Result<()> {
    let taken = job.note::<Taken>()?;
    let proof = match space::check(job.scratch, Priority::Optional, 0, taken.digest.size) {
        Ok(()) => verify(job, &taken).map(|()| taken.warning.clone()),
        Err(failure) => Err(failure.into()),
    };
    // The server may have filled the disk. If no verdict can be written even so, the upload says that.
    let _ = std::fs::remove_dir_all(scratch::data(job));
    let _ = Verdict::new(taken.digest, proof).write(job);
    Ok(())
}

fn verify(job: &Job<'_>, taken: &Taken) -> anyhow::Result<()> {
    let (socket, setup) = (job.scratch.join("socket"), job.scratch.join("setup.sql"));
    // The container's /tmp cannot be written.
    let folders = [
        "--no-defaults".to_owned(),
        format!("--datadir={}", scratch::data(job).display()),
        format!("--tmpdir={}", job.scratch.display()),
    ];
    let mut install = Command::new("mariadb-install-db");
    // With `--force`, it does not look up the name of its host.
    install.args(&folders).args(["--skip-test-db", "--skip-name-resolve", "--force"]);
    Program::output(&mut install, io::empty()).context("cannot create the temporary server")?;
    std::fs::write(&setup, SCRATCH_SETUP).context("cannot write to the Job's disk")?;
    let mut server = Command::new("mariadbd");
    server.args(&folders).args(SCRATCH_OPTIONS);
    server.args([format!("--socket={}", socket.display()), format!("--init-file={}", setup.display())]);
    scratch::run(job, Some(taken.at), &mut server, |server| {
        let client = Client::at_socket(&socket);
        client.wait(|| !matches!(server.child.try_wait(), Ok(None))).context("the temporary server did not start")?;
        load(job, &client, false).context("the dump cannot be restored")?;
        taken.counts.expect(&client.count()?)
    })
}

fn load(job: &Job<'_>, client: &Client, skips_errors: bool) -> anyhow::Result<()> {
    client.load(zstd::Decoder::new(job.decrypted()?)?, skips_errors)
}

/// Restores the downloaded dump into an empty database. MariaDB cannot take back a part of that, so the database is
/// emptied again after a failure, and its comment tells the next Job of an interruption.
pub(crate) fn restore(job: &Job<'_>) -> anyhow::Result<Report> {
    let (client, fetched) = (connect(job)?, job.note::<Fetched>()?);
    if let Some(interrupted) = client.comment()?.strip_prefix(RESTORING) {
        // With another backup, somebody may have accepted the partial data and added to it.
        let is_repeated = fetched.as_ref().is_ok_and(|chosen| chosen.report.name == interrupted);
        let message = "an earlier restore was interrupted, and may have left a part of its backup";
        let hint = "restore under a new name, or keep that data with `bko-install app mariadb accept-empty`";
        ensure!(is_repeated, Failure::other(message).hint(hint));
        client.empty()?;
    }
    let before = client.count()?.proof(0);
    let chosen = match fetched {
        fetched if before.tables == 0 => fetched?,
        _ if job.order.keeps_data => return Ok(untouched(&before)),
        // An earlier Job has ended before its report.
        Ok(chosen) if chosen.report.proof.counts == before.counts => return Ok(chosen.report),
        _ => bail!(
            Failure::other(format!("the database already contains {}, so nothing was changed", before.contents()))
                .hint("choose a name that has no kept data")
        ),
    };
    let Chosen { mut report, hint, .. } = chosen;
    client.set_comment(&format!("{RESTORING}{}", report.name))?;
    match fill(job, &client, &report) {
        Ok(warning) => {
            client.set_comment("")?;
            warning.into_iter().for_each(|warning| crate::upload::warn(&mut report, warning));
            Ok(report)
        }
        Err(error) => {
            // If this fails too, the comment stays.
            let _ = client.empty();
            let name = &report.name;
            let mut failure = Failure::from_error(error.as_ref()).truncate(LONGEST_CAUSE);
            failure.hint = hint.or(failure.hint.take());
            bail!(failure.context(&format!("the backup {name} cannot be restored")).of_backup(name))
        }
    }
}

/// Loads the dump and counts the rows. Returns how the result may differ from the backup.
fn fill(job: &Job<'_>, client: &Client, report: &Report) -> anyhow::Result<Option<String>> {
    let skips_errors = job.order.skips_errors;
    load(job, client, skips_errors)?;
    client.follow_collation()?;
    let found = client.count()?.proof(0);
    if found.counts == report.proof.counts {
        return Ok(skips_errors.then(|| "any view, trigger or routine that failed was skipped".to_owned()));
    }
    let difference = format!("the backup has {}, but the database has {}", report.proof.contents(), found.contents());
    if skips_errors && found.tables > 0 {
        return Ok(Some(difference));
    }
    ensure!(client.has_run_events()?, "{difference}");
    Ok(Some(format!("{difference}; its scheduled events have run since")))
}
