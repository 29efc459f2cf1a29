//! Makes a dump of a database as it was at a time, from the base and the log that `fetch` has downloaded. So a restore
//! from the log loads the new database as any other does, also one of a later major version.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, anyhow};
use bko_apps_data_core::dump::job::Report;
use bko_apps_data_core::job_failure::{Failure, Reason};

use super::notes::Fetched;
use super::recovery::Recovery;
use crate::database::Database;
use crate::fetch::{self, Chosen};
use crate::job::{Job, LONGEST_CAUSE};
use crate::program::listed;
use crate::take::{Purpose, take};

const WAYS_OUT: &str = "restore to an earlier time, or choose a dump with `--backup` or in spec.recovery.backup";
const SKIP: &str = "`--skip-errors`, or spec.recovery.skipErrors, recovers as much as possible";

/// Where the dump is left. This step can write to no other folder.
pub(crate) fn folder(job: &Job<'_>) -> PathBuf {
    job.scratch.join("replayed")
}

/// The Job with its dump in that `folder`, if `fetch` has taken the log.
pub(crate) fn moved<'a>(job: &Job<'a>, folder: &'a Path) -> Job<'a> {
    let work = if job.work.join(Fetched::NOTE).exists() { folder } else { job.work };
    Job { order: job.order.clone(), work, scratch: job.scratch, secrets: job.secrets }
}

pub(crate) fn run(job: &Job<'_>) -> anyhow::Result<()> {
    let Some(fetched) = Fetched::read(job)? else { return Ok(()) };
    let folder = folder(job);
    std::fs::create_dir_all(&folder).context("cannot write to the Job's disk")?;
    let output = moved(job, &folder);
    let chosen = dump(job, &output, fetched).map_err(|error| {
        let failure = Failure::from_error(error.as_ref()).truncate(LONGEST_CAUSE);
        let hint = match failure.reason {
            Reason::DiskSpace => failure.hint.clone().unwrap_or_else(|| "raise spec.backups.diskSpace".into()),
            _ => WAYS_OUT.to_owned(),
        };
        anyhow!(failure.hint(hint))
    });
    fetch::leave(&output, chosen)
}

fn dump(job: &Job<'_>, output: &Job<'_>, fetched: Fetched) -> anyhow::Result<Chosen> {
    let (Fetched { base, end, until, mut warnings, lacks_later_data, others }, wanted) = (fetched, job.order.not_after);
    let (file, recipients) = (job.file(), [job.identity()?.recipient()]);
    let recovery = Recovery { job, base: &base, file: &file, taken: None };
    let work = |database: &Database| {
        let taken = take(output, database, &recipients, Purpose::Handover)?;
        anyhow::Ok((taken, emptied(database)?))
    };
    let ((taken, emptied), is_passed) = recovery.at(wanted, end, work)?;
    if let Some(fuller) = others.fuller_than(taken.counts.proof(taken.version).rows) {
        warnings.insert(0, format!("the restored database has {fuller}"));
    }
    warnings.extend(emptied);
    let instant = wanted.filter(|wanted| is_passed || *wanted <= until).unwrap_or(until);
    if let Some(wanted) = wanted.filter(|wanted| *wanted != instant) {
        warnings.insert(0, format!("the write-ahead log reaches only {until}, not {wanted}"));
    }
    let report = Report {
        name: base.name.clone(),
        bytes: taken.digest.size,
        proof: taken.counts.proof(taken.version),
        warning: Some(warnings.join("; ")).filter(|warning| !warning.is_empty()),
        instant: Some(instant),
        lacks_later_data,
        ..Report::default()
    };
    Ok(Chosen { report, settings: Some(taken.settings), hint: (!job.order.skips_errors).then(|| SKIP.into()) })
}

/// Names the unlogged tables. A dump of the source would have had their rows.
fn emptied(database: &Database) -> anyhow::Result<Option<String>> {
    let names = "SELECT coalesce(jsonb_agg(nspname || '.' || relname ORDER BY nspname, relname), '[]')";
    let names: Vec<String> =
        serde_json::from_str(&database.ask(&format!("{names} :tables AND relpersistence = 'u';"))?)?;
    Ok((!names.is_empty()).then(|| {
        format!(
            "the unlogged tables {} are empty, because their rows are not in the write-ahead log",
            listed(names.iter())
        )
    }))
}
