//! The bases from which a database's log is replayed: when one is taken, and what has come of it.
//!
//! As a dump, a base is in the status before it has a Job, and its Job goes after the status has its outcome.

use std::time::Duration;

use bko_apps_core::api::{DatabaseBackup, DatabaseLog, Postgres, PostgresStatus};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, Time};

use super::jobs::{self, Jobs, Outcome};
use super::pod::{self, Task};
use super::schedule::{self, FAILED, RUNNING};
use crate::dump::job::{LogOrder, Order};
use crate::dump::{self, PROVED, UNPROVED};
use crate::pass::{Pass, Write, hash};
use crate::postgres::replication;

/// How many the status lists.
const LISTED: usize = 10;
/// Gaps that keep opening get no more bases in an hour, since each reads the whole database.
const IN_AN_HOUR: usize = 6;

/// The name of the first Job of a base.
pub(super) fn job(database: &ObjectMeta, base: &str) -> String {
    format!("base-{}-{base}", hash(database.uid.as_deref().unwrap_or_default()))
}

pub(super) fn running(log: &DatabaseLog) -> Option<&DatabaseBackup> {
    log.bases.first().filter(|base| base.phase == RUNNING)
}

fn is_stored(backup: &DatabaseBackup) -> bool {
    backup.phase == PROVED || backup.phase == UNPROVED
}

/// When the newest base that is stored had ended, or else begun.
pub(super) fn last_stored(log: &DatabaseLog) -> Option<Timestamp> {
    let listed = log.bases.iter().find(|base| is_stored(base)).and_then(|base| base.ended_at.as_ref());
    listed.or(log.last_good_base.as_ref()).map(|time| time.0)
}

/// Takes the running base a step further, or begins one that is due. It `is_needed` while no base leads to the newest
/// log. Returns the Event of an end.
pub(super) fn keep(
    pass: &mut Pass<'_>,
    (database, status): (&Postgres, &PostgresStatus),
    log: &mut DatabaseLog,
    jobs: &Jobs,
    (is_up, is_needed): (bool, bool),
) -> Option<Write> {
    if let Some(base) = running(log) {
        let outcome = advance(pass, (database, status), &base.name, jobs, is_up);
        return record(log, outcome, pass.now);
    }
    let due = due((database, status), log, is_needed, pass.now).filter(|_| is_up && !pass.is_deleted())?;
    pass.again(due.duration_since(pass.now).max(SignedDuration::from_secs(1)).unsigned_abs());
    let name = dump::name(pass.now);
    if due <= pass.now && log.bases.iter().all(|base| base.name != name) {
        let started_at = dump::begun(&name).map(Time);
        log.bases.insert(0, DatabaseBackup { name, phase: RUNNING.into(), started_at, ..DatabaseBackup::default() });
        log.bases.truncate(LISTED);
    }
    None
}

/// `None` while the log is not being stored, since a base is of no use without it, and while a dump goes first.
fn due(
    (database, status): (&Postgres, &PostgresStatus),
    log: &DatabaseLog,
    is_needed: bool,
    now: Timestamp,
) -> Option<Timestamp> {
    let since = log.streaming_since.as_ref()?;
    let Some(last) = log.bases.first() else { return Some(now) };
    // What has interrupted the log may have been the cause.
    if last.phase == FAILED && last.ended_at.as_ref().is_some_and(|ended| ended.0 < since.0) {
        return Some(now);
    }
    if is_needed {
        let oldest = log.bases.get(IN_AN_HOUR - 1).and_then(|base| base.started_at.as_ref());
        let paced = oldest.and_then(|time| time.0.checked_add(SignedDuration::from_hours(1)).ok());
        return schedule::retry(&log.bases, SignedDuration::from_mins(1)).or(paced).or(Some(now));
    }
    match status.backups.first() {
        Some(dump) if dump.phase == RUNNING => None,
        Some(dump) if dump.request.is_some() && is_stored(dump) && dump.name > last.name => Some(now),
        _ => schedule::schedule(database, status)?.ok()?.due(now, &log.bases),
    }
}

fn advance(
    pass: &mut Pass<'_>,
    (database, status): (&Postgres, &PostgresStatus),
    name: &str,
    jobs: &Jobs,
    is_up: bool,
) -> Outcome {
    // A retention that cannot be read deletes nothing.
    let retention_hours = schedule::retention_hours(&database.spec.backups.clone().unwrap_or_default()).ok();
    let order = Order { name: Some(name.into()), retention_hours, log: Some(LogOrder::default()), ..Order::default() };
    let Some(url) = replication::url(pass) else {
        pass.again(Duration::from_secs(1));
        return Outcome::Running("it waits for the server's new password".into());
    };
    match jobs::task(pass, (database, status), (job(pass.metadata, name), pod::BASE), pass.name, order) {
        Ok(task) => jobs.back_up(pass, Task { log_url: Some(url), ..task }, is_up),
        Err(why) => jobs::failed(&why),
    }
}

fn record(log: &mut DatabaseLog, outcome: Outcome, now: Timestamp) -> Option<Write> {
    let base = log.bases.first_mut()?;
    let (phase, message, report) = match outcome {
        Outcome::Running(how) => {
            base.message = Some(how);
            return None;
        }
        Outcome::Failed(why) => (FAILED, why.line(), None),
        Outcome::Good(report) => match &report.unproved {
            Some(why) => (UNPROVED, format!("it is stored, but not proved: {why}"), Some(report)),
            None => {
                log.last_good_base = base.started_at.clone();
                let warning = report.warning.as_ref().map(|it| format!("; {it}")).unwrap_or_default();
                let proof = format!("{}, replayed in a scratch server and read back", report.proof.contents());
                (PROVED, proof + &warning, Some(report))
            }
        },
    };
    let told = format!("base {}: {message}", base.name);
    (base.phase, base.message) = (phase.into(), Some(message));
    base.bytes = report.as_ref().and_then(|report| report.bytes.try_into().ok());
    base.ended_at = Timestamp::from_second(now.as_second()).ok().map(Time);
    log.bases.retain(|base| report.as_ref().is_none_or(|report| !report.expired.contains(&base.name)));
    Some(Write::Event { is_warning: phase != PROVED, reason: format!("Base{phase}"), message: told })
}
