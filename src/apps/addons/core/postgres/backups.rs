//! What backups mean for a database: when one is taken, whether it is filled, and whether it may go.
//!
//! A backup is in the status before it has a Job, and its Job goes after the status has its outcome.

mod bases;
mod copy;
mod jobs;
mod load;
mod log;
mod pod;
mod recovery;
pub(crate) mod schedule;
mod streamer;

use bko_apps_core::api::{Backups, DatabaseBackup, DatabaseLog, Postgres, PostgresStatus, annotation};
use bko_base::condition;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

pub use self::copy::Source;
use self::jobs::Outcome;
pub use self::jobs::{DATABASE, Jobs};
pub(crate) use self::load::{Copying, Load};
pub use self::log::{LOG, has_failed as has_log_failed, trouble as log_trouble};
use self::schedule::{FAILED, OVERDUE, RUNNING, schedule};
pub use self::streamer::{LOG_OF, ROLE, Streamers};
use crate::dump::job::{LISTED, Order, Report};
use crate::dump::listing::{self, Listing};
use crate::dump::{self, PROVED, UNPROVED};
use crate::location::DRILL;
use crate::pass::{Pass, Phase, State, Write};
use crate::whereabouts;

/// The condition that says whether a database is backed up.
const BACKUPS: &str = "Backups";
/// The reason of the condition of a database that no schedule backs up, since it goes with its pull request.
const OF_PREVIEW: &str = "Preview";
const NO_PLACE: &str = "the installation has no backup location; hint: an administrator sets the value backup.url";
/// Time for the first deploy to create its tables, which a restore of the cluster would not create again.
const FIRST_DUMP_DELAY: SignedDuration = SignedDuration::from_mins(3);

/// What is wrong with a schedule, a retention or the disk space.
pub fn check(backups: &Backups) -> Result<(), String> {
    schedule::Schedule::of(backups, "")?;
    schedule::disk_gibibytes(backups)?;
    schedule::retention_hours(backups).map(drop)
}

/// Whether the newest backup that has ended has failed, or is unproved.
pub fn has_failed(status: &PostgresStatus) -> bool {
    last_failure(status).is_some()
}

/// When the schedule wants the backup after the newest proved one, or the first. Failed attempts do not move it.
/// `None` if the database is not meant to be backed up by a schedule.
pub fn due(database: &Postgres) -> Option<Timestamp> {
    let status = database.status.as_ref()?;
    if ["NoPlace", OF_PREVIEW].contains(&condition::find(&status.addon.conditions, BACKUPS)?.reason.as_str()) {
        return None;
    }
    let since = status.last_good_backup.as_ref().or(database.metadata.creation_timestamp.as_ref())?.0;
    let since = whereabouts::moved_at(&status.addon.conditions).map_or(since, |moved| moved.max(since));
    // No backup follows from a schedule that cannot be read, so one is missing from then on.
    schedule(database, status)?.map_or(Some(since), |it| it.due(since, &[]))
}

/// Why a database lacks the good backup that it should have: the last one is no good, or the next is overdue.
pub fn trouble(database: &Postgres, now: Timestamp) -> Option<String> {
    let backups = condition::find(&database.status.as_ref()?.addon.conditions, BACKUPS)?;
    if matches!(backups.reason.as_str(), "BackupFailed" | "BackupUnproved") {
        return Some(backups.message.clone());
    }
    let late = now.duration_since(due(database)?);
    (late > OVERDUE).then(|| format!("a good backup is {} hours overdue", late.as_hours()))
}

fn last_failure(status: &PostgresStatus) -> Option<&DatabaseBackup> {
    status.backups.iter().find(|backup| backup.phase != RUNNING).filter(|backup| backup.phase != PROVED)
}

/// The request for the final backup that a deleted database still waits for. It is made once no app writes any more.
fn final_request(pass: &Pass<'_>, database: &Postgres, status: &PostgresStatus) -> Option<String> {
    let request = format!("deletion at {}", pass.metadata.deletion_timestamp.as_ref()?.0);
    // Unasked, it waits for none that cannot be taken. The disk is kept either way.
    let can_be_taken = !pass.config.backup.url.is_empty() && pass.project.has_ready_pod();
    let is_policy = database.spec.deletion_policy.as_deref().map_or(can_be_taken, |policy| policy == "FinalBackup");
    let is_wanted = is_policy && !pass.deletes_data(false) && !pass.config.drill;
    let has_data = status.provider.is_some() && recovery::pending(database, status).is_none();
    // An unproved one will do, since the next would be no better.
    let is_stored = |one: &DatabaseBackup| one.phase == PROVED || one.phase == UNPROVED;
    let is_done = status.backups.iter().any(|one| is_stored(one) && one.request.as_ref() == Some(&request));
    (is_wanted && has_data && !is_done && !pass.project.is_leaving && pass.bound().is_none()).then_some(request)
}

/// Whether a deleted database that no app uses may go. If so, its Jobs and the pod of its log go first.
pub(super) fn let_go(pass: &mut Pass<'_>, database: &Postgres, jobs: &Jobs) -> bool {
    let may_go = database.status.as_ref().and_then(|status| final_request(pass, database, status)).is_none();
    if may_go {
        pass.plan.writes.extend(jobs.clear(pass.metadata, &[]));
        pass.plan.writes.extend(jobs.streamers.clear(None));
    }
    may_go
}

/// The state of a database whose server is in the state `server`, and what to write after its status.
pub(super) fn keep(
    pass: &mut Pass<'_>,
    database: &Postgres,
    status: &mut PostgresStatus,
    jobs: &Jobs,
    server: State,
) -> (State, Vec<Write>) {
    if let Some(recovery) = recovery::pending(database, status) {
        return recovery::keep(pass, (database, status), recovery, jobs, server);
    }
    follow_location(pass, status);
    let has_place = !pass.config.backup.url.is_empty();
    // A server runs on beside a wrong spec, a full quota or a claim that is being deleted.
    let is_up = server.phase == Phase::Ready || (server.phase == Phase::Failed && pass.project.has_ready_pod());
    // Early, so that the cluster's archive has it before the first dump needs it.
    let can_begin = !has_place || (is_up && jobs::keep_seed(pass));
    let last = final_request(pass, database, status);
    let mut after = Vec::new();
    if status.backups.first().is_some_and(|backup| backup.phase == RUNNING) {
        let outcome = advance(pass, database, status, jobs, is_up);
        after.extend(record(status, outcome, pass.now));
    } else if let Some(request) = wanted(pass, database, status, last.clone()).filter(|_| can_begin) {
        begin(status, request, pass.now);
        pass.again(std::time::Duration::from_secs(1));
    }
    after.extend(log::keep(pass, database, status, jobs, is_up && can_begin));
    let running = status.backups.first().filter(|backup| backup.phase == RUNNING);
    let dump = running.map(|backup| jobs::name(pass.metadata, &backup.name));
    let base = status.log.as_ref().and_then(bases::running).map(|base| bases::job(pass.metadata, &base.name));
    let in_use = Vec::from_iter(dump.into_iter().chain(base).map(|first| jobs.latest(pass.metadata, &first)));
    after.extend(jobs.clear(pass.metadata, &in_use));
    after.extend(tell(pass, database, status));
    (if last.is_some() { waiting(pass, status, &server) } else { server }, after)
}

/// Forgets the dumps and bases of an earlier location. A request that was under way there is answered anew.
fn follow_location(pass: &Pass<'_>, status: &mut PostgresStatus) {
    let has_backups = !status.backups.is_empty() || status.log.as_ref().is_some_and(|log| !log.bases.is_empty());
    if whereabouts::follow(&mut status.addon.conditions, &pass.config.backup, has_backups, pass.now) {
        if status.backups.first().is_some_and(|backup| backup.phase == RUNNING && backup.request.is_some()) {
            status.observed_backup_request = None;
        }
        (status.backups, status.last_good_backup) = (Vec::new(), None);
        status.log = status.log.is_some().then(DatabaseLog::default);
    }
}

/// Whether a backup is to begin now, and on which request.
fn wanted(
    pass: &mut Pass<'_>,
    database: &Postgres,
    status: &PostgresStatus,
    last: Option<String>,
) -> Option<Option<String>> {
    let (has_place, now) = (!pass.config.backup.url.is_empty(), pass.now);
    if let Some(last) = last {
        let was_tried = status.backups.first().is_some_and(|backup| backup.request.as_ref() == Some(&last));
        let retry = schedule::retry(&status.backups, SignedDuration::from_mins(1)).filter(|_| was_tried);
        return (has_place && retry.is_none_or(|retry| retry <= now)).then_some(Some(last));
    }
    let asked = pass.annotation(annotation::BACKUP_AT);
    if let Some(asked) = asked.filter(|asked| status.observed_backup_request.as_deref() != Some(*asked)) {
        return Some(Some(asked.into()));
    }
    if pass.config.drill {
        return None;
    }
    // No dump lies under the new name of a restored database, and the cluster's archive holds only dumps.
    let is_copy = database.spec.recovery.as_ref().is_some_and(|recovery| recovery.from != pass.name);
    if is_copy && status.backups.is_empty() && status.log.is_some() {
        return Some(None);
    }
    let created = pass.metadata.creation_timestamp.as_ref()?.0;
    let due = schedule(database, status)
        .filter(|_| has_place && !pass.project.is_preview)?
        .ok()?
        .due(created, &status.backups)?;
    if status.backups.is_empty() && whereabouts::moved_at(&status.addon.conditions).is_some() {
        return Some(None);
    }
    let listing = || pass.project.secret(listing::SECRET).and_then(Listing::of).unwrap_or_default();
    let due = first_dump(database, status, listing).map_or(due, |first| first.min(due));
    if due > now {
        pass.again(due.duration_since(now).unsigned_abs());
    }
    (due <= now).then_some(None)
}

/// When a new database without a log gets its first dump, since nothing else could restore it before the night.
fn first_dump(database: &Postgres, status: &PostgresStatus, listing: impl FnOnce() -> Listing) -> Option<Timestamp> {
    if !status.backups.is_empty() || status.log.is_some() || status.provider.as_deref() == Some("external") {
        return None;
    }
    // An empty successor must not become the newest dump of a database that was just deleted by mistake.
    let name = database.metadata.name.as_ref()?;
    let source = database.spec.recovery.as_ref().map(|recovery| &recovery.from);
    let has_dumps = source.map_or_else(|| !listing().backups(name, Vec::new()).is_empty(), |source| source == name);
    database.metadata.creation_timestamp.as_ref().filter(|_| !has_dumps)?.0.checked_add(FIRST_DUMP_DELAY).ok()
}

/// Two backups never have one name, so the second of one second waits for the next pass.
fn begin(status: &mut PostgresStatus, request: Option<String>, now: Timestamp) {
    let name = dump::name(now);
    if status.backups.iter().any(|backup| backup.name == name) {
        return;
    }
    status.observed_backup_request = request.clone().or(status.observed_backup_request.take());
    let started_at = dump::begun(&name).map(Time);
    status.backups.insert(0, DatabaseBackup { name, phase: RUNNING.into(), started_at, request, ..Default::default() });
    // Failures go first, or a bad week would push the good backups out of the list.
    if status.backups.len() > LISTED {
        let failed = status.backups.iter().rposition(|backup| backup.phase == FAILED).filter(|at| *at > 6);
        status.backups.remove(failed.unwrap_or(LISTED));
    }
}

fn advance(pass: &mut Pass<'_>, database: &Postgres, status: &PostgresStatus, jobs: &Jobs, is_up: bool) -> Outcome {
    let Some(DatabaseBackup { name, .. }) = status.backups.first().filter(|_| !pass.config.backup.url.is_empty())
    else {
        return jobs::failed(NO_PLACE);
    };
    if pass.config.drill {
        return jobs::failed(DRILL);
    }
    // A retention that cannot be read deletes nothing.
    let retention_hours = schedule::retention_hours(&database.spec.backups.clone().unwrap_or_default()).ok();
    let order = Order { name: Some(name.clone()), retention_hours, ..Order::default() };
    let task = jobs::task(pass, (database, status), (jobs::name(pass.metadata, name), pod::BACKUP), pass.name, order);
    task.map_or_else(|why| jobs::failed(&why), |task| jobs.back_up(pass, task, is_up))
}

/// Puts the outcome of the running backup into the status. Returns the Event of its end.
fn record(status: &mut PostgresStatus, outcome: Outcome, now: Timestamp) -> Option<Write> {
    let backup = status.backups.first_mut()?;
    let (phase, message, expired) = match outcome {
        Outcome::Running(how) => {
            backup.message = Some(how);
            return None;
        }
        Outcome::Failed(why) => (FAILED, why.line(), Vec::new()),
        Outcome::Good(report) if report.unproved.is_some() => {
            backup.bytes = report.bytes.try_into().ok();
            (UNPROVED, unproved(&report, &backup.name), Vec::new())
        }
        Outcome::Good(report) => {
            (status.last_good_backup, backup.bytes) = (backup.started_at.clone(), report.bytes.try_into().ok());
            let proof = format!("{}, restored into a scratch server and read back", report.proof.contents());
            (PROVED, [Some(proof), report.warning].into_iter().flatten().collect::<Vec<_>>().join("; "), report.expired)
        }
    };
    let told = format!("backup {}: {message}", backup.name);
    (backup.phase, backup.message) = (phase.into(), Some(message));
    backup.ended_at = Timestamp::from_second(now.as_second()).ok().map(Time);
    status.backups.retain(|backup| !expired.contains(&backup.name));
    Some(Write::Event { is_warning: phase != PROVED, reason: format!("Backup{phase}"), message: told })
}

fn unproved(report: &Report, name: &str) -> String {
    let (contents, why) = (report.proof.contents(), report.unproved.as_deref().unwrap_or_default());
    format!(
        "the dump of {contents} is stored, but not proved: {why}; \
         `pg restore` takes it with `--backup {name}`, and `--skip-errors` leaves out what fails"
    )
}

/// Sets the condition. Returns the Event of a mistake in the spec, if it is news.
fn tell(pass: &Pass<'_>, database: &Postgres, status: &mut PostgresStatus) -> Option<Write> {
    let retention = schedule::retention_hours(&database.spec.backups.clone().unwrap_or_default());
    let disk = database.spec.backups.as_ref().map_or(Ok(None), schedule::disk_gibibytes);
    let limit =
        if status.log.is_some() { "" } else { "; it can return to a backup, and not to a point in time between two" };
    let (reason, message) = match (schedule(database, status), retention, last_failure(status)) {
        _ if pass.config.backup.url.is_empty() => ("NoPlace", format!("it is not backed up: {NO_PLACE}")),
        _ if pass.config.drill => ("NoPlace", format!("it is not backed up: {DRILL}")),
        _ if pass.project.is_preview => (OF_PREVIEW, "the database of a preview is backed up only on request".into()),
        (Some(Err(why)), ..) => ("InvalidSchedule", format!("it is backed up only on request: {why}")),
        (.., Some(DatabaseBackup { name, phase, message, .. })) => {
            let reason = if phase == UNPROVED { "BackupUnproved" } else { "BackupFailed" };
            (reason, format!("backup {name}: {}", message.as_deref().unwrap_or_default()))
        }
        (_, Err(why), _) => ("InvalidRetention", format!("no old backup is deleted: {why}")),
        _ if disk.is_err() => {
            ("InvalidDiskSpace", format!("its Jobs get the default: {}", disk.err().unwrap_or_default()))
        }
        (None, ..) => {
            ("NotScheduled", "an external database is backed up on request, or once spec.backups is set".into())
        }
        (Some(Ok(schedule)), ..) => ("Scheduled", format!("it is dumped at {:?} in UTC{limit}", schedule.cron)),
    };
    let message = bko_base::printable::line(&message, 1000);
    let conditions = &mut status.addon.conditions;
    let is_news = condition::find(conditions, BACKUPS).is_none_or(|old| old.reason != reason);
    condition::set(conditions, condition::new(BACKUPS, reason == "Scheduled", reason, &message, None, pass.now));
    (is_news && reason.starts_with("Invalid")).then(|| Write::Event {
        is_warning: true,
        reason: reason.into(),
        message,
    })
}

fn waiting(pass: &Pass<'_>, status: &PostgresStatus, server: &State) -> State {
    let how = match status.backups.first() {
        _ if pass.config.backup.url.is_empty() => "the installation has no backup location".to_owned(),
        _ if server.phase != Phase::Ready && !pass.project.has_ready_pod() => {
            format!("the database is not ready: {}", server.message)
        }
        Some(backup) if backup.phase == FAILED => {
            format!("backup {} has failed, and is tried again (see the condition {BACKUPS})", backup.name)
        }
        _ => "it is being taken".to_owned(),
    };
    let patch = r#"--type merge -p '{"spec":{"deletionPolicy":"Retain"}}'"#;
    let way = format!("`kubectl -n {} patch postgres {} {patch}`", pass.namespace, pass.name);
    State::new(
        Phase::Deleting,
        "FinalBackup",
        format!("it waits for a final backup, and goes without one after {way}: {how}"),
    )
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn a_database_that_nothing_could_restore_is_dumped_after_three_minutes() {
        let first = |spec: Value, status: Value, dumps: usize| {
            let metadata = json!({"name": "db", "creationTimestamp": "2026-01-01T12:00:00Z"});
            let database = serde_json::from_value(json!({"metadata": metadata, "spec": spec})).unwrap();
            let databases = [("db".to_owned(), vec![DatabaseBackup::default(); dumps])].into();
            let listing = || Listing { databases, ..Listing::default() };
            first_dump(&database, &serde_json::from_value(status).unwrap(), listing).map(|time| time.to_string())
        };
        let from = |name: &str| json!({"recovery": {"from": name}});
        assert_eq!(first(json!({}), json!({"provider": "cnpg"}), 0).unwrap(), "2026-01-01T12:03:00Z");
        assert_eq!(first(from("other"), json!({}), 1).unwrap(), "2026-01-01T12:03:00Z");
        assert_eq!(first(from("db"), json!({}), 0), None);
        assert_eq!(first(json!({}), json!({}), 1), None);
        assert_eq!(first(json!({}), json!({"log": {}}), 0), None);
        assert_eq!(first(json!({}), json!({"provider": "external"}), 0), None);
    }

    #[test]
    fn a_backup_is_due_by_the_schedule_after_the_last_good_one_or_the_creation() {
        let due_at = |backups: Value, provider: &str, reason: &str, good: Option<&str>| {
            let condition = condition::new(BACKUPS, false, reason, "", None, Timestamp::UNIX_EPOCH);
            let failed = json!({"name": "x", "phase": FAILED, "startedAt": "2026-01-09T03:00:00Z"});
            let database = json!({
                "apiVersion": "shpyrd.io/v1alpha1", "kind": "Postgres",
                "metadata": {"name": "db", "namespace": "app-shop", "creationTimestamp": "2026-01-01T12:00:00Z"},
                "spec": {"backups": backups},
                "status": {"provider": provider, "conditions": [condition], "lastGoodBackup": good, "backups": [failed]},
            });
            due(&serde_json::from_value(database).unwrap()).map(|time| time.to_string())
        };
        let (daily, good) = (|| json!({"schedule": "0 3 * * *"}), Some("2026-01-05T03:00:01Z"));
        assert_eq!(due_at(daily(), "builtin", "BackupFailed", None).unwrap(), "2026-01-02T03:00:00Z");
        assert_eq!(due_at(daily(), "external", "BackupFailed", good).unwrap(), "2026-01-06T03:00:00Z");
        assert_eq!(due_at(json!({"schedule": "often"}), "builtin", "InvalidSchedule", good).as_deref(), good);
        assert_eq!(due_at(daily(), "builtin", "NoPlace", good), None);
        assert_eq!(due_at(Value::Null, "external", "BackupFailed", good), None);
    }
}
