//! When a backup is taken, and what the status says of it. It is in the status before it has a Job.

use std::time::Duration;

use bko_apps_core::api::{AppSpec, BACKUPS, Backups, DataBackups, DatabaseBackup, annotation};
use bko_base::quantity::Quantity;
use bko_base::{condition, printable, quantity};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::object::Holding;
use super::pass::{NO_PLACE, Pass};
use super::pod::Purpose;
use super::run::{self, Outcome, Task};
use super::site::capacity;
use crate::dump::job::LISTED;
use crate::dump::{self, PROVED, UNPROVED};
use crate::location::DRILL;
use crate::postgres::schedule::{FAILED, OVERDUE, RUNNING, Schedule, retention_hours};
use crate::restic::Kind;
use crate::restic::job::Order;
use crate::whereabouts;

/// Between two passes at most. They find a clock that was set.
const AT_REST: Duration = Duration::from_secs(3600);
const OPTED_OUT: &str = "OptedOut";
const NO_DATA: &str = "NoData";
const LONGEST_MESSAGE: usize = 800;
/// What the backup of any volume may send. Some storage lets a volume hold more than its size, and cannot grow it.
const LEAST_ALLOWANCE: u64 = 100 << 30;

/// What is wrong with a schedule or a retention.
pub fn check(backups: &DataBackups) -> Result<(), String> {
    Schedule::of(&terms(backups), "")?;
    retention_hours(&terms(backups)).map(drop)
}

/// Whether it is backed up only on request, by its own spec or by that of its app.
pub fn is_opted_out(holding: &Holding, app: Option<&AppSpec>) -> bool {
    let request = app.filter(|_| holding.kind == Kind::Volume).and_then(|app| app.volumes.get(holding.name()));
    holding.backups.enabled.or(request.and_then(|request| request.backups)) == Some(false)
}

/// Whether the newest backup that has ended has failed or is unproved, while it is meant to have backups.
pub fn has_failed(holding: &Holding) -> bool {
    let told = condition::find(&holding.conditions, BACKUPS);
    told.is_some_and(|told| ["BackupFailed", "BackupUnproved"].contains(&told.reason.as_str()))
}

/// When the schedule wants the backup after the newest proved one, or the first. `None` if no schedule backs it up.
pub fn due(holding: &Holding) -> Option<Timestamp> {
    let told = condition::find(&holding.conditions, BACKUPS)?;
    if [OPTED_OUT, NO_DATA].contains(&told.reason.as_str()) {
        return None;
    }
    let since = holding.data.last_good_backup.as_ref().or(holding.metadata.creation_timestamp.as_ref())?.0;
    let since = whereabouts::moved_at(&holding.conditions).map_or(since, |moved| moved.max(since));
    // No backup follows from a schedule that cannot be read, so one is missing from then on.
    schedule(holding).map_or(Some(since), |schedule| schedule.due(since, &[]))
}

/// Why it lacks the good backup that it should have: the last one is no good, or the next is overdue.
pub fn trouble(holding: &Holding, now: Timestamp) -> Option<String> {
    if has_failed(holding) {
        return condition::find(&holding.conditions, BACKUPS).map(|told| told.message.clone());
    }
    let late = now.duration_since(due(holding)?);
    (late > OVERDUE).then(|| format!("a good backup is {} hours overdue", late.as_hours()))
}

fn terms(backups: &DataBackups) -> Backups {
    Backups { schedule: backups.schedule.clone(), retention: backups.retention.clone(), ..Backups::default() }
}

fn schedule(holding: &Holding) -> Result<Schedule, String> {
    let whose = format!("{}/{}/{}", holding.namespace(), holding.kind.word(), holding.name());
    Schedule::of(&terms(&holding.backups), &whose)
}

/// Why no such data is backed up here.
fn exclusion(pass: &Pass<'_>) -> Option<&'static str> {
    if !pass.has_place() {
        Some(NO_PLACE)
    } else if pass.config.drill {
        Some(DRILL)
    } else if !pass.config.backup.volumes {
        Some("the installation takes no such backups; hint: an administrator sets the value backup.volumes to true")
    } else if pass.observed.is_preview {
        Some("the data of a preview is not backed up")
    } else {
        (!pass.holding.keeps_data()).then_some("a cache is not backed up")
    }
}

/// Why it has nothing to back up yet. A backup of an empty disk would pass for the newest state.
fn emptiness(pass: &Pass<'_>, is_filled: bool) -> Option<&'static str> {
    let claim = pass.observed.claim.as_ref().and_then(|claim| claim.status.as_ref()?.phase.as_deref());
    match pass.holding.kind {
        _ if !is_filled => Some("it is not filled from its backup yet"),
        Kind::Bucket if pass.holding.status["bucket"].is_null() => Some("it has not been made yet"),
        Kind::Volume | Kind::Redis if claim.is_none_or(|phase| phase == "Pending") => Some("it has no disk yet"),
        _ => None,
    }
}

pub(super) fn keep(pass: &mut Pass<'_>, is_filled: bool) {
    follow_location(pass);
    let (excluded, empty) = (exclusion(pass), emptiness(pass, is_filled));
    let is_opted_out = is_opted_out(pass.holding, pass.observed.app.as_ref().map(|app| &app.spec));
    // Early, so that the cluster's archive has it before the first backup needs it.
    let can_begin = excluded.is_some() || pass.keep_seed();
    if let Some(name) = pass.data.backups.first().filter(|last| last.phase == RUNNING).map(|last| last.name.clone()) {
        let outcome = excluded.or(empty).map_or_else(|| advance(pass, name), |why| Outcome::Failed(why.into()));
        record(pass, outcome);
    } else if can_begin {
        let asked = pass.holding.annotation(annotation::BACKUP_AT);
        let asked = asked.filter(|asked| pass.data.observed_backup_request.as_deref() != Some(*asked));
        if asked.is_some() || (excluded.or(empty).is_none() && !is_opted_out && is_due(pass)) {
            begin(pass, asked);
        }
    }
    match (excluded, empty) {
        (Some(_), _) => pass.forget(BACKUPS),
        _ if is_opted_out => _ = pass.tell(BACKUPS, false, OPTED_OUT, "it is backed up only on request"),
        (_, Some(why)) => {
            pass.tell(BACKUPS, false, NO_DATA, why);
            pass.again(AT_REST);
        }
        _ => tell(pass),
    }
}

/// Forgets the backups of an earlier location. A request that was under way there is answered anew.
fn follow_location(pass: &mut Pass<'_>) {
    let data = &mut pass.data;
    if whereabouts::follow(&mut pass.conditions, &pass.config.backup, !data.backups.is_empty(), pass.now) {
        if data.backups.first().is_some_and(|backup| backup.phase == RUNNING && backup.request.is_some()) {
            data.observed_backup_request = None;
        }
        (data.backups, data.last_good_backup) = (Vec::new(), None);
    }
}

fn is_due(pass: &mut Pass<'_>) -> bool {
    // A copy has data from the start, and the backups of its source expire without regard to it.
    let is_copy = pass.holding.recovery.as_ref().is_some_and(|it| it.from != pass.holding.name());
    if pass.data.backups.is_empty() && (is_copy || whereabouts::moved_at(&pass.conditions).is_some()) {
        return true;
    }
    let created = pass.holding.metadata.creation_timestamp.as_ref().map_or(pass.now, |time| time.0);
    let Some(due) = schedule(pass.holding).ok().and_then(|it| it.due(created, &pass.data.backups)) else {
        return false;
    };
    if due > pass.now {
        pass.again(due.duration_since(pass.now).unsigned_abs().min(AT_REST));
    }
    due <= pass.now
}

/// Two backups never have one name, so the second of one second waits for the next pass.
fn begin(pass: &mut Pass<'_>, request: Option<&str>) {
    pass.again(Duration::from_secs(1));
    let (name, data, request) = (dump::name(pass.now), &mut pass.data, request.map(str::to_owned));
    if data.backups.iter().any(|backup| backup.name == name) {
        return;
    }
    data.observed_backup_request = request.clone().or(data.observed_backup_request.take());
    let started_at = dump::begun(&name).map(Time);
    data.backups.insert(0, DatabaseBackup { name, phase: RUNNING.into(), started_at, request, ..Default::default() });
    // Failures go first, or a bad week would push the good backups out of the list.
    if data.backups.len() > LISTED {
        let failed = data.backups.iter().rposition(|backup| backup.phase == FAILED).filter(|at| *at > 6);
        data.backups.remove(failed.unwrap_or(LISTED));
    }
}

fn advance(pass: &mut Pass<'_>, name: String) -> Outcome {
    // A retention that cannot be read deletes nothing.
    let retention_hours = retention_hours(&terms(&pass.holding.backups)).ok();
    // Twice, since what an outage has cut off is sent again.
    let size = pass.observed.claim.as_ref().and_then(capacity).and_then(Quantity::parse).map_or(0, Quantity::units);
    let most_bytes = u64::try_from(size).ok().map(|size| size.saturating_mul(2).max(LEAST_ALLOWANCE));
    let order = Order { name: Some(name.clone()), retention_hours, most_bytes, ..Order::default() };
    let source = pass.holding.name();
    run::advance(pass, Task { purpose: Purpose::Backup, attempt: name, source, order })
}

/// Puts the outcome of the running backup into the status.
fn record(pass: &mut Pass<'_>, outcome: Outcome) {
    let (kind, data) = (pass.holding.kind, &mut pass.data);
    let Some(backup) = data.backups.first_mut() else { return };
    let (phase, message, expired) = match outcome {
        Outcome::Running { how, .. } => {
            backup.message = Some(printable::line(&how, LONGEST_MESSAGE));
            return;
        }
        Outcome::Failed(why) => (FAILED, why, Vec::new()),
        Outcome::Good(report) => {
            let (contents, added) = (report.contents.describe(kind), quantity::size(report.added));
            backup.bytes = report.contents.bytes.try_into().ok();
            if let Some(why) = report.unproved {
                (UNPROVED, format!("it holds {contents}, and is not proved: {why}"), Vec::new())
            } else {
                data.last_good_backup.clone_from(&backup.started_at);
                let proof = format!("{contents}, read back from the location, which has grown by {added}");
                (PROVED, Vec::from_iter([proof].into_iter().chain(report.warning)).join("; "), report.expired)
            }
        }
    };
    let told = format!("backup {}: {message}", backup.name);
    (backup.phase, backup.message) = (phase.into(), Some(printable::line(&message, LONGEST_MESSAGE)));
    backup.ended_at = Timestamp::from_second(pass.now.as_second()).ok().map(Time);
    data.backups.retain(|backup| !expired.contains(&backup.name));
    pass.event(phase != PROVED, &format!("Backup{phase}"), &told);
}

/// The condition of data that is meant to be backed up by its schedule.
fn tell(pass: &mut Pass<'_>) {
    let failure = pass.data.backups.iter().find(|last| last.phase != RUNNING).filter(|last| last.phase != PROVED);
    let (reason, message) = match (schedule(pass.holding), failure, retention_hours(&terms(&pass.holding.backups))) {
        (Err(why), ..) => ("InvalidSchedule", format!("it is backed up only on request: {why}")),
        (_, Some(DatabaseBackup { name, phase, message, .. }), _) => {
            let reason = if phase == UNPROVED { "BackupUnproved" } else { "BackupFailed" };
            (reason, format!("backup {name}: {}", message.as_deref().unwrap_or_default()))
        }
        (.., Err(why)) => ("InvalidRetention", format!("no old backup is deleted: {why}")),
        (Ok(schedule), ..) => ("Scheduled", format!("it is backed up at {:?} in UTC", schedule.cron)),
    };
    if pass.tell(BACKUPS, reason == "Scheduled", reason, &message) && reason.starts_with("Invalid") {
        pass.event(true, reason, &message);
    }
}
