//! Plans the backups of a database: when a dump begins, and whether a deleted database must wait for a final one.
//! A MariaDB takes the same way, as [`MariaDb::as_database`](bko_apps_core::api::MariaDb::as_database) presents it.
//!
//! In: a database, its server's state and its Jobs. Out: writes, its list of backups and its conditions. IO: none.
//!
//! | | |
//! |---|---|
//! | `restore`, `copy`, `load` | restoring a new database; a scrubbed copy for a preview; a copy for a rehearsal |
//! | `log`, `streamer`, `bases` | point-in-time recovery: its condition, the pod that stores the log, base backups |
//! | `task`, `pod`, `jobs` | the steps of each kind of work, their pod, and running that as a Job |

mod bases;
mod copy;
mod jobs;
mod load;
mod log;
mod pod;
mod restore;
mod streamer;
mod task;

use bko_apps_core::api::{BACKUPS, Backups, DatabaseBackup, DatabaseLog, Postgres, PostgresStatus, annotation};
use bko_apps_core::bindings::AddonKind;
use bko_base::condition;
use jiff::{SignedDuration, Timestamp};

pub use self::copy::Source;
pub use self::jobs::{DATABASE, Jobs};
pub(crate) use self::load::{DatabaseToCopy, Load};
pub use self::log::{LOG, has_failed as has_log_failed, trouble as log_trouble};
pub use self::streamer::{LOG_OF, ROLE, Streamers};
use self::task::Task;
use crate::dump::job::Report;
use crate::dump::listing::{self, Listing};
use crate::job_failure::Failure;
use crate::backups::history::{self, BackupPhase, History, StoredBackup};
use crate::backups::{health, schedule};
use crate::jobs::Outcome;
use crate::location::DRILL;
use crate::pass::{Pass, Phase, State, Write};
use crate::whereabouts;

/// The reason of the condition `Backups` for a preview's database, which has no scheduled backups.
const OF_PREVIEW: &str = "Preview";

/// Validates the schedule, the retention and the disk space in `spec.backups`.
pub fn check(backups: &Backups) -> Result<(), String> {
    schedule::Schedule::of(backups, "")?;
    schedule::disk_gibibytes(backups)?;
    schedule::retention_hours(backups).map(drop)
}

/// Whether a database's newest finished backup has failed, or is not verified.
pub fn has_failed(status: &PostgresStatus) -> bool {
    health::last_failure(&status.backups).is_some()
}

/// When a database's next verified backup is due. Failed attempts do not move that time.
/// `None` if the database is not meant to be backed up by a schedule.
pub fn due(database: &Postgres) -> Option<Timestamp> {
    let status = database.status.as_ref()?;
    if ["NoPlace", OF_PREVIEW].contains(&condition::find(&status.addon.conditions, BACKUPS)?.reason.as_str()) {
        return None;
    }
    let since = status.last_good_backup.as_ref().or(database.metadata.creation_timestamp.as_ref())?.0;
    let since = whereabouts::moved_at(&status.addon.conditions).map_or(since, |moved| moved.max(since));
    // No backup follows from a schedule that cannot be read, so one is missing from then on.
    schedule::of_database(database, status)?.map_or(Some(since), |it| it.due(since, &[]))
}

/// Why a database lacks a recent verified backup: the last one has failed or is unverified, or the next is overdue.
pub fn trouble(database: &Postgres, now: Timestamp) -> Option<String> {
    health::trouble(&database.status.as_ref()?.addon.conditions, due(database), now)
}

/// The request for the final backup that a deleted database still waits for. It is made once no app writes any more.
fn final_request(pass: &Pass<'_>, database: &Postgres, status: &PostgresStatus) -> Option<String> {
    let request = format!("deletion at {}", pass.metadata.deletion_timestamp.as_ref()?.0);
    // By default, deletion does not wait for a backup that cannot be taken. The disk is kept either way.
    let can_be_taken = !pass.config.backup.url.is_empty() && pass.project.has_ready_pod();
    let is_policy = database.spec.deletion_policy.as_deref().map_or(can_be_taken, |policy| policy == "FinalBackup");
    let is_wanted = is_policy && !pass.deletes_data(false) && !pass.config.drill;
    let has_data = status.provider.is_some() && restore::pending(database, status).is_none();
    // An unverified backup will do, since the next would be no better.
    let is_stored = |one: &DatabaseBackup| BackupPhase::of(one).is_stored();
    let is_done = status.backups.iter().any(|one| is_stored(one) && one.request.as_ref() == Some(&request));
    (is_wanted && has_data && !is_done && !pass.project.is_leaving && pass.bound().is_none()).then_some(request)
}

/// Whether a deleted database needs no final backup any more. If so, its Jobs and the pod of its log are deleted.
pub(crate) fn let_go(pass: &mut Pass<'_>, database: &Postgres, jobs: &Jobs) -> bool {
    let may_go = database.status.as_ref().and_then(|status| final_request(pass, database, status)).is_none();
    if may_go {
        pass.plan.writes.extend(jobs.clear(pass.metadata, &[]));
        pass.plan.writes.extend(jobs.streamers.clear(None));
    }
    may_go
}

/// Advances a database's restore, or else its dumps and its log. Returns the database's state, which is usually that of
/// its `server`, and the writes that must follow the status.
pub(crate) fn keep(
    pass: &mut Pass<'_>,
    database: &Postgres,
    status: &mut PostgresStatus,
    jobs: &Jobs,
    server: State,
) -> (State, Vec<Write>) {
    restore::report_wait(pass, database, status, &server);
    if let Some(recovery) = restore::pending(database, status) {
        // The server that replaces a lost one begins a new log, which needs its own base backup.
        if pass.annotation(bko_apps_core::data_loss::ANSWER).is_some() {
            pass.plan.writes.extend(jobs.streamers.clear(None));
            status.log = None;
            status.addon.conditions.retain(|condition| condition.type_ != LOG);
        }
        return restore::keep(pass, (database, status), recovery, jobs, server);
    }
    follow_location(pass, status);
    let has_location = !pass.config.backup.url.is_empty();
    // A server runs on beside a wrong spec, a full quota or a claim that is being deleted.
    let is_up = server.phase == Phase::Ready || (server.phase == Phase::Failed && pass.project.has_ready_pod());
    // The seed is created early, so that the cluster's archive has it before the first dump needs it.
    let can_begin = !has_location || (is_up && jobs::ensure_seed(pass));
    let final_request = final_request(pass, database, status);
    let mut after = Vec::new();
    if let Some(backup) = history::running(&status.backups) {
        let outcome = advance(pass, (database, status), &backup.name, jobs, is_up);
        if let Some(message) = jobs.termination_message(pass, &jobs::name(pass.metadata, &backup.name)) {
            crate::collations::record(&mut status.addon.conditions, &message, pass.now);
        }
        after.extend(History::of_dumps(status).record(outcome, pass.now));
    } else if let Some(request) = due_request(pass, database, status, final_request.clone()).filter(|_| can_begin) {
        History::of_dumps(status).begin(request, pass.now);
        pass.again(std::time::Duration::from_secs(1));
    }
    after.extend(log::keep(pass, database, status, jobs, is_up && can_begin));
    let dump = history::running(&status.backups).map(|dump| jobs::name(pass.metadata, &dump.name));
    let base = status.log.as_ref().and_then(|log| history::running(&log.bases));
    let base = base.map(|base| bases::job_name(pass.metadata, &base.name));
    let in_use = Vec::from_iter(dump.into_iter().chain(base).map(|first| jobs.current_name(pass, &first)));
    after.extend(jobs.clear(pass.metadata, &in_use));
    after.extend(set_condition(pass, database, status));
    (if final_request.is_some() { deleting_state(pass, status, &server) } else { server }, after)
}

/// Whether a restore or a requested dump is unfinished, so that the server of a preview must not sleep.
pub(crate) fn need_server(pass: &Pass<'_>, database: &Postgres, status: &PostgresStatus) -> bool {
    let request = pass.annotation(annotation::BACKUP_AT);
    restore::pending(database, status).is_some()
        || history::running(&status.backups).is_some()
        || (request.is_some() && request != status.observed_backup_request.as_deref())
}

/// Forgets all dumps and base backups if the backup location has changed.
fn follow_location(pass: &Pass<'_>, status: &mut PostgresStatus) {
    let has_backups = !status.backups.is_empty() || status.log.as_ref().is_some_and(|log| !log.bases.is_empty());
    if whereabouts::follow(&mut status.addon.conditions, &pass.config.backup, has_backups, pass.now) {
        History::of_dumps(status).clear();
        status.log = status.log.is_some().then(DatabaseLog::default);
    }
}

/// `Some` if a dump should begin now. It holds the request that the dump answers, or `None` for a scheduled dump.
fn due_request(
    pass: &mut Pass<'_>,
    database: &Postgres,
    status: &PostgresStatus,
    final_request: Option<String>,
) -> Option<Option<String>> {
    let (has_location, now) = (!pass.config.backup.url.is_empty(), pass.now);
    if let Some(final_request) = final_request {
        let was_tried = status.backups.first().is_some_and(|backup| backup.request.as_ref() == Some(&final_request));
        let retry = schedule::retry(&status.backups, SignedDuration::from_mins(1)).filter(|_| was_tried);
        return (has_location && retry.is_none_or(|retry| retry <= now)).then_some(Some(final_request));
    }
    let asked = pass.annotation(annotation::BACKUP_AT);
    if let Some(asked) = asked.filter(|asked| status.observed_backup_request.as_deref() != Some(*asked)) {
        return Some(Some(asked.into()));
    }
    if pass.config.drill {
        return None;
    }
    if has_location && crate::postgres::upgrade::needs_dump(pass, status) {
        return Some(None);
    }
    // No dump lies under the new name of a restored database, and the cluster's archive holds only dumps.
    let is_copy = database.spec.recovery.as_ref().is_some_and(|recovery| recovery.from != pass.name);
    if is_copy && status.backups.is_empty() && status.log.is_some() {
        return Some(None);
    }
    let created = pass.metadata.creation_timestamp.as_ref()?.0;
    let due = schedule::of_database(database, status)
        .filter(|_| has_location && !pass.project.is_preview)?
        .ok()?
        .due(created, &status.backups)?;
    if status.backups.is_empty() && whereabouts::moved_at(&status.addon.conditions).is_some() {
        return Some(None);
    }
    let listing = || pass.project.secret(listing::SECRET).and_then(Listing::of).unwrap_or_default().of_kind(pass.kind);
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
    database
        .metadata
        .creation_timestamp
        .as_ref()
        .filter(|_| !has_dumps)?
        .0
        .checked_add(schedule::FIRST_BACKUP_DELAY)
        .ok()
}

/// Advances the Job of the running dump with this name.
fn advance(
    pass: &mut Pass<'_>,
    (database, status): (&Postgres, &PostgresStatus),
    name: &str,
    jobs: &Jobs,
    is_up: bool,
) -> Result<Outcome<StoredBackup>, Failure> {
    if pass.config.backup.url.is_empty() {
        return Err(Failure::no_location());
    } else if pass.config.drill {
        return Err(Failure::other(DRILL));
    }
    let order = task::backup_order(database, name);
    let task = Task::new(pass, (database, status), (jobs::name(pass.metadata, name), task::DUMP), pass.name, order)?;
    Ok(jobs.back_up(pass, task, is_up)?.map(|report| stored(report, name, pass.kind.verb())))
}

/// Describes a stored dump for the list of backups.
fn stored(Report { bytes, proof, expired, warning, unproved, .. }: Report, name: &str, verb: &str) -> StoredBackup {
    let contents = proof.contents();
    let summary = match &unproved {
        None => format!("{contents}, restored into a temporary server and read back"),
        Some(why) => format!(
            "the dump of {contents} is stored, but not verified: {why}; `{verb} restore` restores it with `--backup \
                 {name}`, and `--skip-errors` skips whatever fails"
        ),
    };
    StoredBackup { is_verified: unproved.is_none(), summary, warning, bytes, expired }
}

/// Sets the condition `Backups`. Returns an Event if the spec has a new mistake.
fn set_condition(pass: &Pass<'_>, database: &Postgres, status: &mut PostgresStatus) -> Option<Write> {
    let retention = schedule::retention_hours(&database.spec.backups.clone().unwrap_or_default());
    let disk = database.spec.backups.as_ref().map_or(Ok(None), schedule::disk_gibibytes);
    let limit =
        if status.log.is_some() || pass.kind == AddonKind::MariaDb { "" } else { "; point-in-time recovery is off" };
    let failure = health::last_failure(&status.backups);
    let (reason, message) = match (schedule::of_database(database, status), retention, failure) {
        _ if pass.config.backup.url.is_empty() => {
            ("NoPlace", format!("the database is not backed up: {}", Failure::no_location()))
        }
        _ if pass.config.drill => ("NoPlace", format!("the database is not backed up: {DRILL}")),
        _ if pass.project.is_preview => (OF_PREVIEW, "the database of a preview is backed up only on request".into()),
        (Some(Err(why)), ..) => ("InvalidSchedule", format!("the database is backed up only on request: {why}")),
        (.., Some(failure)) => failure,
        (_, Err(why), _) => ("InvalidRetention", format!("old backups are not deleted: {why}")),
        _ if disk.is_err() => {
            ("InvalidDiskSpace", format!("backup Jobs use the default disk space: {}", disk.err().unwrap_or_default()))
        }
        (None, ..) => {
            ("NotScheduled", "an external database is backed up on request, or once spec.backups is set".into())
        }
        (Some(Ok(schedule)), ..) => {
            ("Scheduled", format!("the database is backed up on the schedule {:?} (UTC){limit}", schedule.cron))
        }
    };
    let message = bko_base::printable::line(&message, 1000);
    let conditions = &mut status.addon.conditions;
    let is_news = condition::find(conditions, BACKUPS).is_none_or(|old| old.reason != reason);
    condition::set(conditions, condition::new(BACKUPS, reason == "Scheduled", reason, &message, None, pass.now));
    let is_new_mistake = is_news && health::INVALID_SPEC_REASONS.contains(&reason);
    is_new_mistake.then(|| Write::Event { is_warning: true, reason: reason.into(), message })
}

/// The state of a deleted database that waits for its final backup.
fn deleting_state(pass: &Pass<'_>, status: &PostgresStatus, server: &State) -> State {
    let how = match status.backups.first() {
        _ if pass.config.backup.url.is_empty() => "the installation has no backup location".to_owned(),
        _ if server.phase != Phase::Ready && !pass.project.has_ready_pod() => {
            format!("the database is not ready: {}", server.message)
        }
        Some(backup) if BackupPhase::of(backup) == BackupPhase::Failed => {
            format!("backup {} failed and will be retried (see the condition {BACKUPS})", backup.name)
        }
        _ => "the backup is in progress".to_owned(),
    };
    let patch = r#"--type merge -p '{"spec":{"deletionPolicy":"Retain"}}'"#;
    let way = format!("`kubectl -n {} patch {} {} {patch}`", pass.namespace, pass.kind.plural(), pass.name);
    State::new(
        Phase::Deleting,
        "FinalBackup",
        format!("deletion is waiting for a final backup (to skip it, run {way}): {how}"),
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
            let database = bko_base::json::from_value(&json!({"metadata": metadata, "spec": spec})).unwrap();
            let databases = [("db".to_owned(), vec![DatabaseBackup::default(); dumps])].into();
            let listing = || Listing { databases, ..Listing::default() };
            first_dump(&database, &bko_base::json::from_value(&status).unwrap(), listing).map(|time| time.to_string())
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
            let failed = json!({"name": "x", "phase": "Failed", "startedAt": "2026-01-09T03:00:00Z"});
            let database = json!({
                "apiVersion": "shpyrd.io/v1alpha1", "kind": "Postgres",
                "metadata": {"name": "db", "namespace": "app-shop", "creationTimestamp": "2026-01-01T12:00:00Z"},
                "spec": {"backups": backups},
                "status": {"provider": provider, "conditions": [condition], "lastGoodBackup": good, "backups": [failed]},
            });
            due(&bko_base::json::from_value(&database).unwrap()).map(|time| time.to_string())
        };
        let (daily, good) = (|| json!({"schedule": "0 3 * * *"}), Some("2026-01-05T03:00:01Z"));
        assert_eq!(due_at(daily(), "builtin", "BackupFailed", None).unwrap(), "2026-01-02T03:00:00Z");
        assert_eq!(due_at(daily(), "external", "BackupFailed", good).unwrap(), "2026-01-06T03:00:00Z");
        assert_eq!(due_at(json!({"schedule": "often"}), "builtin", "InvalidSchedule", good).as_deref(), good);
        assert_eq!(due_at(daily(), "builtin", "NoPlace", good), None);
        assert_eq!(due_at(Value::Null, "external", "BackupFailed", good), None);
    }
}
