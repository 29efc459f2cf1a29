//! Restores a dump into an empty database, in one transaction, and then its settings.

use anyhow::{Context as _, bail, ensure};
use bko_apps_data_core::dump::Proof;
use bko_apps_data_core::dump::job::Report;
use bko_apps_data_core::job_failure::{Failure, Reason};
use bko_base::printable;

use crate::counts::{COUNT, Counts};
use crate::database::Database;
use crate::fetch::{Chosen, Fetched};
use crate::job::{Job, LONGEST_CAUSE};
use crate::load;
use crate::program::major;
use crate::settings::Settings;

/// In characters.
const LONGEST_WARNING: usize = 900;
const NO_ROLE_SETTINGS: &str = "the backup is from a version that did not save `ALTER ROLE … SET`, so repeat any such settings that the \
         source had";
/// The empty schema that tells a part of a dump from kept data, while a load that skips errors is under way.
const MARKER: &str = "bko_restoring";

pub(crate) fn run(job: &Job<'_>) -> anyhow::Result<Report> {
    // The settings that an earlier Job has restored may say otherwise.
    let database = job.database()?.with([("default_transaction_read_only", "off")]);
    let report = restore_into(job, &database)?;
    if job.order.announces_end {
        load::roles::announce_end(&database).context("cannot tell the temporary server that the restore has ended")?;
    }
    Ok(report)
}

fn restore_into(job: &Job<'_>, database: &Database) -> anyhow::Result<Report> {
    let (before, here) = (count(database)?, Settings::read(database)?);
    ensure!(
        before.tables == 0 || database.ask(&format!("SELECT to_regnamespace('{MARKER}') IS NULL;"))?.trim() == "t",
        Failure::other(format!(
            "an earlier restore with skipped errors was interrupted, and left {}",
            before.contents()
        ))
        .hint("drop its tables with `bko-install app pg psql`")
    );
    let chosen = match job.note::<Fetched>()? {
        fetched if before.tables == 0 => fetched?,
        // An earlier Job has ended after its commit. Kept data that has settings keeps those too.
        Ok(chosen) if chosen.report.proof.counts == before.counts && (!job.order.keeps_data || here.is_empty()) => {
            let settings = saved(job, &chosen)?.moved_to(&here);
            if job.order.keeps_data && settings.is_empty() {
                return Ok(untouched(&before));
            }
            return finish(chosen, &settings, (database, &here), Vec::new());
        }
        _ if job.order.keeps_data => return Ok(untouched(&before)),
        _ => bail!(
            Failure::other(format!("the database already contains {}, so nothing was changed", before.contents()))
                .hint("choose a name that has no kept data")
        ),
    };
    let (own, version) = (major("pg_restore")?, chosen.report.proof.version);
    let too_new = Failure::other(format!("PostgreSQL {own} cannot read a dump of {version}"));
    ensure!(own >= version, too_new.hint(format!("restore into {version} or later")));
    let settings = saved(job, &chosen)?.moved_to(&here);
    let skipped = fill(job, &settings.for_loading(database)?, &chosen)?;
    finish(chosen, &settings, (database, &here), skipped)
}

fn count(database: &Database) -> anyhow::Result<Proof> {
    Ok(Counts::parse(&database.ask(COUNT)?)?.proof(0))
}

pub(crate) fn untouched(before: &Proof) -> Report {
    let warning = Some(format!("nothing was restored, because the database already contains {}", before.contents()));
    Report { warning, ..Report::default() }
}

fn saved(job: &Job<'_>, chosen: &Chosen) -> anyhow::Result<Settings> {
    let settings = match &chosen.settings {
        Some(sealed) => Settings::open(sealed, job.identity()?),
        None => Settings::of_archive(job),
    };
    Ok(settings.map_err(|error| unrestorable(&chosen.report.name, &error))?)
}

/// The failure of a dump that cannot be restored. PostgreSQL reports a missing extension only in its message.
fn unrestorable(name: &str, error: &anyhow::Error) -> Failure {
    let mut cause = Failure::from_error(error.as_ref()).truncate(LONGEST_CAUSE);
    cause.reason = if cause.message.contains("extension \"") { Reason::MissingExtension } else { Reason::Other };
    cause.context(&format!("the backup {name} cannot be restored")).of_backup(name)
}

/// Loads the dump and counts its rows. Returns what was skipped.
fn fill(job: &Job<'_>, database: &Database, chosen: &Chosen) -> anyhow::Result<Vec<String>> {
    let Report { name, proof: wanted, .. } = &chosen.report;
    if job.order.keeps_data && job.order.skips_errors {
        database.ask(&format!("CREATE SCHEMA IF NOT EXISTS {MARKER};"))?;
    }
    load::roles::make(job, database).context("cannot create the roles that the dump's policies refer to")?;
    let loaded = match job.order.skips_errors {
        true => load::skipping_errors(job, database),
        false => load::whole(job, database).map(|()| Vec::new()),
    };
    let mut skipped = loaded.map_err(|error| {
        let mut failure = unrestorable(name, &error);
        failure.hint = chosen.hint.clone().or(failure.hint.take());
        failure
    })?;
    let found = count(database)?;
    if found.counts != wanted.counts {
        skipped
            .insert(0, format!("the backup {name} has {}, but {} were restored", wanted.contents(), found.contents()));
        ensure!(job.order.skips_errors && found.tables > 0, Failure::other(skipped.join("; ")).of_backup(name));
    }
    if job.order.keeps_data {
        database.ask(&format!("DROP SCHEMA IF EXISTS {MARKER};"))?;
    }
    Ok(skipped)
}

/// Restores the settings, and says all in which the database differs from its source.
fn finish(
    chosen: Chosen,
    settings: &Settings,
    (database, here): (&Database, &Settings),
    skipped: Vec<String>,
) -> anyhow::Result<Report> {
    let Chosen { report, settings: sealed, .. } = chosen;
    let unsaved = sealed.is_none().then(|| NO_ROLE_SETTINGS.to_owned());
    let others = [settings.apply(database)?.warning(), settings.unlike(here), unsaved];
    let warnings = report.warning.iter().cloned().chain(skipped).chain(others.into_iter().flatten());
    let warning = printable::line(&Vec::from_iter(warnings).join("; "), LONGEST_WARNING);
    Ok(Report { warning: Some(warning).filter(|warning| !warning.is_empty()), ..report })
}
