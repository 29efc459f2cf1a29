//! A scratch server that starts from a base, and replays the log that was downloaded.

use std::fs::{self, File, Permissions};
use std::io::{self, BufReader};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use bko_apps_data_core::dump::job::ORDER;
use bko_apps_data_core::dump::log::{Base, SEGMENT, lsn, position, segment_name};
use bko_apps_data_core::job_failure::Failure;
use jiff::Timestamp;

use super::segment;
use crate::database::Database;
use crate::job::{CHUNK, Job};
use crate::program::{Program, major};
use crate::scratch;
use crate::space::{self, Guarded};

/// The database of a builtin server, and its owner.
const APP: &str = "app";
const POLL: Duration = Duration::from_millis(50);
/// How a server ends that has found no commit after its target.
const UNREACHED: &str = "recovery ended before configured recovery target was reached";
/// The bytes of a page of the log.
const PAGE: u64 = 8192;
/// Where the header of a page says how much is left of the record that it continues.
const LEFT_OF_RECORD: u64 = 16;

/// Nothing of this server has to last. It takes no connection while it replays, so it needs none of the source's limits.
const SETTINGS: [&str; 15] = [
    "--listen_addresses=",
    "--port=5432",
    "--ssl=off",
    "--fsync=off",
    "--archive_mode=off",
    "--hot_standby=off",
    "--autovacuum=off",
    "--logging_collector=off",
    "--lc_messages=C",
    "--shared_buffers=64MB",
    "--max_wal_size=128MB",
    "--max_locks_per_transaction=512",
    "--dynamic_shared_memory_type=mmap",
    "--recovery_target_timeline=current",
    "--recovery_target_action=promote",
];
/// The code 1 is the end of the log, and one above 125 ends the server.
const RESTORE: &str = "--restore_command=test -d \"$BKO_LOG/%f\" && { \"$BKO_AGENT\" app-agent dump segment --segment=%f \
    --work-dir=\"$BKO_WORK\" --secrets-dir=\"$BKO_SECRETS\" --report-file=\"$BKO_REPORT\" >\"%p\" || exit 255; }";

pub(super) struct Recovery<'a> {
    pub(super) job: &'a Job<'a>,
    pub(super) base: &'a Base,
    /// The base, encrypted.
    pub(super) file: &'a Path,
    /// For a proof: when its base was taken.
    pub(super) taken: Option<Timestamp>,
}

impl Recovery<'_> {
    /// Works on the database as it was just before a position.
    pub(super) fn before<T>(&self, at: u64, work: impl Fn(&Database) -> anyhow::Result<T>) -> anyhow::Result<T> {
        let target = [format!("--recovery_target_lsn={}", lsn(at)), "--recovery_target_inclusive=off".into()];
        self.unpacked(|| self.serve(&target, work))
    }

    /// Works on the database as it was at a time, or else at the end of a log that reaches the position `end`. Also
    /// returns whether the log has a commit after that time.
    pub(super) fn at<T>(
        &self,
        time: Option<Timestamp>,
        end: u64,
        work: impl Fn(&Database) -> anyhow::Result<T>,
    ) -> anyhow::Result<(T, bool)> {
        self.unpacked(|| {
            if let Some(time) = time {
                let target = format!("--recovery_target_time={}+00", time.strftime("%Y-%m-%d %H:%M:%S%.6f"));
                match self.serve(&[target], &work) {
                    Err(error) if format!("{error:#}").contains(UNREACHED) => {}
                    done => return done.map(|done| (done, true)),
                }
            }
            self.serve(&[], |database| Ok((self.is_at_the_end(database, end).and_then(|()| work(database))?, false)))
        })
    }

    fn unpacked<T>(&self, work: impl FnOnce() -> anyhow::Result<T>) -> anyhow::Result<T> {
        let data = scratch::data(self.job);
        let done = self.unpack(&data).with_context(|| format!("the base backup {} cannot be used", self.base.name));
        let done = done.and_then(|()| work());
        let _ = fs::remove_dir_all(data);
        done
    }

    fn unpack(&self, data: &Path) -> anyhow::Result<()> {
        let (own, version) = (major("postgres")?, self.base.version);
        ensure!(own == version, "it is from PostgreSQL {version}, but the image of the temporary server has {own}");
        if let Some(lack) = scratch::lacks_room(self.job, "the temporary server", self.base.bytes) {
            bail!(lack);
        }
        let priority = scratch::priority(self.job, self.taken);
        space::check(self.job.scratch, priority, 0, self.base.bytes)?;
        let file = BufReader::with_capacity(CHUNK, File::open(self.file)?);
        let plain = bko_backup::decrypt(&[self.job.identity()?], file)?;
        let files = Guarded::new(zstd::stream::read::Decoder::new(plain)?, self.job.scratch, priority);
        let mut archive = tar::Archive::new(BufReader::with_capacity(CHUNK, files));
        archive.unpack(data).map_err(space::from_io)?;
        // Only its end shows that nothing was cut off.
        io::copy(&mut archive.into_inner(), &mut io::sink())?;
        Program::output(Command::new("pg_verifybackup").args(["--quiet", "--no-parse-wal"]).arg(data), io::empty())?;
        fs::set_permissions(data, Permissions::from_mode(0o700))?;
        for name in ["postgresql.auto.conf", "standby.signal", "pg_hba.conf"] {
            let _ = fs::remove_file(data.join(name));
        }
        fs::write(data.join("pg_hba.conf"), "local all all trust\n")?;
        Ok(fs::write(data.join("recovery.signal"), "")?)
    }

    fn serve<T>(&self, target: &[String], work: impl Fn(&Database) -> anyhow::Result<T>) -> anyhow::Result<T> {
        let (job, mut postgres) = (self.job, Command::new("postgres"));
        let report = job.scratch.join("segment-error");
        let _ = fs::remove_file(&report);
        postgres.args(SETTINGS).arg(RESTORE).args(target).env(ORDER, serde_json::to_string(&job.order)?);
        postgres.envs([("BKO_WORK", job.work), ("BKO_SECRETS", job.secrets), ("BKO_REPORT", report.as_path())]);
        postgres.envs([("BKO_AGENT", std::env::current_exe()?), ("BKO_LOG", segment::downloads(job))]);
        let done = scratch::serve(job, self.taken, &mut postgres, |server| {
            // Each connection that it refuses would be an error in its log, in the place of the one that matters.
            let state = scratch::data(job).join("postmaster.pid");
            while !fs::read_to_string(&state).is_ok_and(|text| text.trim_end().ends_with("\nready")) {
                ensure!(server.child.try_wait()?.is_none(), "the write-ahead log cannot be replayed");
                std::thread::sleep(POLL);
            }
            work(&scratch::database(job, APP, APP, job.order.reader.as_deref())?)
        });
        done.map_err(|error| fs::read_to_string(&report).map_or(error, |cause| Failure::decode(&cause).into()))
    }

    /// PostgreSQL takes a damaged record for the end of the log, and starts without all that follows.
    fn is_at_the_end(&self, database: &Database, end: u64) -> anyhow::Result<()> {
        let replayed = position(database.ask("SELECT pg_last_wal_replay_lsn();")?.trim());
        let replayed = replayed.context("psql returned no log position")?;
        let number = |at: u64| {
            let segment = segment::join(self.job, &segment_name(self.base.chain.timeline, at))?;
            anyhow::Ok(u64::from(u32::from_ne_bytes(segment[(at % SEGMENT) as usize..][..4].try_into()?)))
        };
        let is_intact = is_unfinished(replayed, end, number)?;
        ensure!(is_intact, "the write-ahead log is damaged at {}, and continues to {}", lsn(replayed), lsn(end));
        Ok(())
    }
}

/// Whether all that lies between two positions is the beginning of one record. `number` reads four bytes of the log.
fn is_unfinished(from: u64, end: u64, number: impl Fn(u64) -> anyhow::Result<u64>) -> anyhow::Result<bool> {
    let after_header = |at: u64| match (at % SEGMENT, at % PAGE) {
        (0, _) => at + 40,
        (_, 0) => at + 24,
        _ => at,
    };
    let mut at = after_header(from);
    if at + 4 > end {
        return Ok(true);
    }
    // A record begins with its length.
    let mut left = number(at)?;
    loop {
        let next_page = at - at % PAGE + PAGE;
        if left <= next_page.min(end) - at {
            return Ok(false);
        } else if after_header(next_page) > end {
            let page = at - at % PAGE;
            return Ok(page <= from || number(page + LEFT_OF_RECORD)? == left);
        }
        (left, at) = (left - (next_page - at), after_header(next_page));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_record_that_the_end_cuts_may_stay_unplayed() {
        let judge = |from, end, numbers: &[(u64, u64)]| {
            let number =
                |at| numbers.iter().find(|(place, _)| *place == at).map(|(_, number)| *number).context("other");
            is_unfinished(from, end, number).unwrap()
        };
        assert!(judge(104, 104, &[]) && judge(SEGMENT, 104, &[]) && judge(PAGE, PAGE + 24, &[]));
        assert!(judge(104, PAGE, &[(104, 9000)]) && judge(PAGE, PAGE + 100, &[(PAGE + 24, 80)]));
        assert!(!judge(104, 200, &[(104, 96)]) && !judge(104, PAGE, &[(104, 0)]));
        assert!(!judge(104, 2 * PAGE, &[(104, 9000)]), "it is whole, so it is damaged");
        let long = |left| judge(104, 2 * PAGE, &[(104, 20_000), (PAGE + 16, left)]);
        assert!(long(20_000 - (PAGE - 104)) && !long(0));
    }
}
