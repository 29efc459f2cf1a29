//! Chooses a dump in the place and downloads it, unless the log comes closer to the time that is wanted.

use anyhow::{Context as _, bail};
use bko_apps_data_core::dump::job::{NO_BACKUP, Order, Report};
use bko_apps_data_core::dump::{About, DUMP, Proof};
use bko_apps_data_core::job_failure::{Failure, Reason};
use bko_backup::{Backup, Record, State};
use serde::{Deserialize, Serialize};

use crate::job::Job;
use crate::log::gather::{self, Source};
use crate::space::{self, Priority};
use crate::upload::warn;

/// The note of this step. It has an error if the database may turn out to need no dump.
pub(crate) type Fetched = Result<Chosen, Failure>;

/// The dump that was downloaded.
#[derive(Deserialize, Serialize)]
pub(crate) struct Chosen {
    /// Its warning says how the choice differs from the newest proved dump, or from the newest one.
    pub(crate) report: Report,
    /// As its record has them.
    pub(crate) settings: Option<String>,
    /// What to do if it cannot be restored.
    pub(crate) hint: Option<String>,
}

pub(crate) async fn run(job: &Job<'_>) -> anyhow::Result<()> {
    fetch(job).await.transpose().map_or(Ok(()), |fetched| leave(job, fetched))
}

/// Leaves the note for `restore`.
pub(crate) fn leave(job: &Job<'_>, fetched: anyhow::Result<Chosen>) -> anyhow::Result<()> {
    match fetched {
        Err(error) if !job.order.keeps_data => Err(error),
        fetched => job.write_note(&fetched.map_err(|error| Failure::from_error(error.as_ref()))),
    }
}

/// `None` if it has taken the log.
async fn fetch(job: &Job<'_>) -> anyhow::Result<Option<Chosen>> {
    let place = job.place()?;
    let backups = place.backups().await?;
    let dumped = backups.iter().find(|backup| fits(backup, &job.order)).map(|backup| backup.created);
    let others = Others::of(&backups, &job.order);
    let Source::Dump { remark } = gather::for_restore(job, dumped, others.clone()).await? else { return Ok(None) };
    let (record, warning) = match (choose(&backups, &job.order), &remark) {
        (Err(_), Some(remark)) if is_empty(&backups) => bail!("{remark}, and there is no dump"),
        (Err(mut failure), Some(remark)) => {
            failure.message = format!("{remark}, and {}", failure.message);
            bail!(failure)
        }
        (chosen, _) => chosen?,
    };
    let name = short(&record.name).to_owned();
    let about = About::parse(&record.about)
        .map_err(|why| Failure::other(format!("the backup {name} cannot be used: {why}")).of_backup(&name))?;
    space::check(job.work, Priority::Essential, 0, record.digest.size)?;
    let mut file = tokio::fs::File::create(job.file()).await.context("cannot write to the Job's disk")?;
    let copied = place.open(&record.name).await?.copy_to(&mut file).await;
    let copied = copied.with_context(|| format!("cannot download the backup {name}"));
    let bytes = copied.map_err(|error| Failure::from_error(error.as_ref()).of_backup(&name))?.size;
    let hint = (!about.is_proved && !job.order.skips_errors).then(|| ways_out(&backups, &name, &job.order));
    let mut report = Report { name, bytes, proof: about.proof, warning, ..Report::default() };
    report.lacks_later_data =
        remark.is_some() || backups.iter().find(|it| fits(it, &job.order)).is_some_and(|it| it.name != record.name);
    if let Some(fuller) = others.fuller_than(report.proof.rows) {
        warn(&mut report, format!("that backup has {fuller}"));
    }
    if let Some(remark) = remark {
        warn(&mut report, format!("{remark}, so the database has the rows of that dump"));
    }
    Ok(Some(Chosen { report, settings: about.settings, hint }))
}

/// The dumps that a restore could have taken, the newest first. There are none if it names a backup.
#[derive(Clone, Deserialize, Serialize)]
pub(crate) struct Others(Vec<(String, Proof)>);

impl Others {
    fn of(backups: &[Backup], order: &Order) -> Self {
        let fitting = backups.iter().filter(|backup| order.name.is_none() && fits(backup, order));
        let proof = |backup: &Backup| Some(About::parse(&backup.record()?.about).ok()?.proof);
        Self(fitting.filter_map(|backup| Some((short(&backup.name).to_owned(), proof(backup)?))).collect())
    }

    /// Completes "the database has", if it seems to have been emptied since one of these dumps.
    pub(crate) fn fuller_than(&self, rows: u64) -> Option<String> {
        let (name, proof) = self.0.iter().find(|(_, proof)| seems_emptied(rows, proof.rows))?;
        let own = if rows == 0 { "no rows" } else { "few rows" };
        Some(format!("{own}, but the backup {name} has {}, and `--backup {name}` restores it", proof.contents()))
    }
}

/// Whether a store has lost most of what it had. One that starts over soon has a little, such as a table of migrations.
pub(crate) fn seems_emptied(count: u64, earlier: u64) -> bool {
    count.saturating_mul(2) < earlier
}

fn short(file: &str) -> &str {
    file.strip_suffix(DUMP).unwrap_or(file)
}

fn is_empty(backups: &[Backup]) -> bool {
    backups.iter().all(|backup| backup.state == State::Unfinished)
}

fn is_unproved(record: &Record) -> bool {
    About::parse(&record.about).is_ok_and(|about| !about.is_proved)
}

/// The names of the proved dumps, the newest first.
fn proved(backups: &[Backup]) -> impl Iterator<Item = &str> {
    backups.iter().filter_map(Backup::record).filter(|record| !is_unproved(record)).map(|record| short(&record.name))
}

fn fits(backup: &Backup, order: &Order) -> bool {
    match &order.name {
        Some(name) => short(&backup.name) == name,
        None => {
            !matches!(backup.state, State::Unfinished | State::Unrecorded)
                && order.not_after.is_none_or(|latest| backup.created <= latest)
        }
    }
}

/// `backups` has the newest first. One that is unusable or unproved is never passed over in silence.
fn choose<'a>(backups: &'a [Backup], order: &Order) -> Result<(&'a Record, Option<String>), Failure> {
    let fitting = || backups.iter().filter(|backup| fits(backup, order));
    let newest = usable(fitting().next(), backups, order)?;
    let name = short(&newest.name);
    if order.name.is_some() || !is_unproved(newest) {
        return Ok((newest, None));
    }
    // Under its own name a database goes back to its app, which must not start on older rows unasked.
    let wants_newest = order.keeps_data || order.skips_errors;
    match fitting().find(|backup| !backup.record().is_some_and(is_unproved)).filter(|_| !wants_newest) {
        None => Ok((newest, Some("that backup is the newest, and was not verified".into()))),
        older => {
            let warning = format!("the backup {name} is newer, but not verified; `--backup {name}` restores that one");
            Ok((usable(older, backups, order)?, Some(warning)))
        }
    }
}

fn usable<'a>(backup: Option<&'a Backup>, backups: &[Backup], order: &Order) -> Result<&'a Record, Failure> {
    let verb = order.kind().verb();
    let good: Vec<&str> = proved(backups).take(15).collect();
    let hint = match good.is_empty() {
        true => format!("no backup is verified; `bko-install app {verb} backups` lists all backups"),
        false => format!("the newest verified backups are {}", good.join(", ")),
    };
    let Some(backup) = backup.filter(|_| !is_empty(backups)) else {
        return Err(match is_empty(backups) {
            true => Failure::new(Reason::NoBackup, NO_BACKUP),
            false => Failure::other("no backup has that name, or is from that time or earlier").hint(hint),
        });
    };
    let name = short(&backup.name);
    match &backup.state {
        State::Good(record) => Ok(record),
        State::Newer => {
            Err(Failure::other(format!("the backup {name} was written by a newer version of the platform"))
                .of_backup(name))
        }
        state => Err(Failure::other(format!("the backup {name} is {}", state.word())).hint(hint).of_backup(name)),
    }
}

/// For an unproved dump that cannot be restored. Only a database under its own name can change its recovery.
fn ways_out(backups: &[Backup], name: &str, order: &Order) -> String {
    let (skip, take) = match order.keeps_data {
        true => ("set spec.recovery.skipErrors to true".to_owned(), "set spec.recovery.backup to"),
        false => (format!("restore with `--backup {name} --skip-errors`"), "pass --backup"),
    };
    let other = proved(backups).next().map(|proved| format!(", or {take} {proved}, which is verified"));
    format!("the backup is not verified; {skip} to recover as much as possible{}", other.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_database_that_has_started_over_names_the_newest_dump_from_before() {
        let dump = |name: &str, rows| (name.to_owned(), Proof { tables: 2, rows, ..Proof::default() });
        let others = Others(vec![dump("c", 12), dump("b", 77), dump("a", 90)]);
        let want = "few rows, but the backup b has 2 tables with 77 rows, and `--backup b` restores it";
        assert_eq!(others.fuller_than(12).as_deref(), Some(want));
        assert!(others.fuller_than(0).unwrap().starts_with("no rows, but the backup c has"));
        assert_eq!(others.fuller_than(60), None);
    }
}
