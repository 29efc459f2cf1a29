//! Plans the backup of a database's write-ahead log, and reports it in the condition `Log`.
//!
//! In: a database, the pod that stores its log, and the listing of the backup location. Out: writes, and the log's part
//! of the status. IO: none.
//!
//! A *gap* is a missing part of the log. Nothing after a gap can be restored until there is a new base backup. The pod
//! becomes unready at each gap, and the location is listed whenever it is ready again, so the listing shows the gap.

use bko_apps_core::api::{DatabaseBackup, DatabaseLog, Postgres, PostgresStatus};
use bko_apps_core::bindings::AddonKind;
use bko_base::{condition, printable};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::jobs::Jobs;
use super::{bases, streamer};
use crate::dump::listing::{self, Listing};
use crate::backups::health::OVERDUE;
use crate::backups::history::{self, BackupPhase};
use crate::backups::schedule;
use crate::pass::{Pass, WHILE_UNWATCHED, Write};
use crate::postgres::replication;

/// The condition that is true while a database can be restored to within seconds of its latest write.
pub const LOG: &str = "Log";

const STREAMING: &str = "Streaming";
const STARTING: &str = "Starting";
const INTERRUPTED: &str = "Interrupted";
const GAP: &str = "Gap";
const BASE_FAILED: &str = "BaseFailed";
/// How long the pod that stores the write-ahead log may take to start or to come back.
const STREAMER_START_TIMEOUT: SignedDuration = SignedDuration::from_mins(5);
/// How long a required base backup may wait for its turn among the backup Jobs.
const BASE_START_TIMEOUT: SignedDuration = SignedDuration::from_hours(1);

/// Whether a database's newest writes cannot be restored, or its last base backup has failed or is not verified.
pub fn has_failed(status: &PostgresStatus) -> bool {
    condition::find(&status.addon.conditions, LOG)
        .is_some_and(|log| [INTERRUPTED, GAP, BASE_FAILED].contains(&log.reason.as_str()))
}

/// What is wrong with the backup of a database's log, once that has had the time to pass by itself.
pub fn trouble(database: &Postgres, now: Timestamp) -> Option<String> {
    let status = database.status.as_ref()?;
    let (log, reported) = (status.log.as_ref()?, condition::find(&status.addon.conditions, LOG)?);
    let lasted = now.duration_since(reported.last_transition_time.0);
    let is_wrong = match reported.reason.as_str() {
        STREAMING => {
            let due = schedule::of_database(database, status)?.ok()?.due(log.last_good_base.as_ref()?.0, &[])?;
            let late = now.duration_since(due);
            return (late > OVERDUE)
                .then(|| format!("a base backup for point-in-time recovery is {} hours overdue", late.as_hours()));
        }
        BASE_FAILED => true,
        INTERRUPTED => lasted > STREAMER_START_TIMEOUT,
        _ => lasted > BASE_START_TIMEOUT && history::running(&log.bases).is_none(),
    };
    is_wrong.then(|| reported.message.clone())
}

/// Reconciles the pod that stores the write-ahead log, the base backups and the condition `Log`. Returns the Events to
/// write after the status.
pub(super) fn keep(
    pass: &mut Pass<'_>,
    database: &Postgres,
    status: &mut PostgresStatus,
    jobs: &Jobs,
    is_up: bool,
) -> Vec<Write> {
    let (mut log, mut after) = (status.log.take().unwrap_or_default(), Vec::new());
    let provider = status.provider.clone().filter(|_| pass.kind == AddonKind::Postgres && replication::is_on(pass));
    let (reason, message) = match provider.as_deref() {
        None => {
            pass.plan.writes.extend(jobs.streamers.clear(None));
            status.addon.conditions.retain(|condition| condition.type_ != LOG);
            return after;
        }
        Some("builtin") => {
            let stream = streamer::keep(pass, (database, status), jobs, is_up);
            let second = || Timestamp::from_second(pass.now.as_second()).ok().map(Time);
            log.streaming_since = log.streaming_since.take().or_else(second).filter(|_| stream.is_ok());
            let listing = pass.project.secret(listing::SECRET).and_then(Listing::of).unwrap_or_default();
            let is_needed = bases::last_stored(&log).is_none() || has_gap(pass, &log, &listing);
            after.extend(bases::keep(pass, (database, status), &mut log, jobs, (is_up, is_needed)));
            let reported = match stream {
                Ok(()) => while_streaming(pass, &log, &listing),
                Err(failure) => while_stopped(pass, status, &log, &failure.to_string()),
            };
            status.log = Some(log);
            reported
        }
        Some(other) => {
            ("NotSupported", format!("the provider {other} supports only dumps, so point-in-time recovery is off"))
        }
    };
    let (conditions, message) = (&mut status.addon.conditions, printable::line(&message, 1000));
    if reason == GAP && condition::find(conditions, LOG).is_none_or(|old| old.reason != GAP) {
        after.push(Write::Event { is_warning: true, reason: "LogGap".into(), message: message.clone() });
    }
    condition::set(conditions, condition::new(LOG, reason == STREAMING, reason, &message, None, pass.now));
    after
}

/// Whether the listing shows a gap that no base backup follows. A listing older than the newest base does not count.
fn has_gap(pass: &Pass<'_>, log: &DatabaseLog, listing: &Listing) -> bool {
    listing.listed_at >= bases::last_stored(log) && listing.logs.get(pass.name).is_some_and(|log| log.wants_base)
}

/// The reason and message for the condition `Log` while the write-ahead log is not being stored.
fn while_stopped(pass: &mut Pass<'_>, status: &PostgresStatus, log: &DatabaseLog, why: &str) -> (&'static str, String) {
    // The reasons of its pod are not watched.
    pass.again(WHILE_UNWATCHED);
    let is_young = condition::find(&status.addon.conditions, LOG).is_none_or(|old| {
        old.reason == STARTING && pass.now.duration_since(old.last_transition_time.0) < STREAMER_START_TIMEOUT
    });
    if is_young && log.bases.is_empty() {
        return (STARTING, format!("the write-ahead log is not being archived yet: {why}"));
    }
    (INTERRUPTED, format!("the write-ahead log is not being archived: {why}"))
}

/// The reason and message for the condition `Log` while the write-ahead log is being stored.
fn while_streaming(pass: &Pass<'_>, log: &DatabaseLog, listing: &Listing) -> (&'static str, String) {
    let about =
        |base: &DatabaseBackup| format!("base {}: {}", base.name, base.message.as_deref().unwrap_or("starting"));
    let next = history::running(&log.bases).map_or("one is about to start".into(), about);
    match history::last_finished(&log.bases) {
        None => (
            STARTING,
            format!(
                "the write-ahead log is being archived, and point-in-time recovery is waiting for the first base \
             backup; {next}"
            ),
        ),
        Some(base) if BackupPhase::of(base) != BackupPhase::Proved => (BASE_FAILED, about(base)),
        Some(_) if has_gap(pass, log, listing) => (
            GAP,
            format!(
                "the write-ahead log has a gap, so later points in time cannot be restored until there is a new \
                 base backup; {next}"
            ),
        ),
        Some(_) if listing.listed_at < log.streaming_since.as_ref().map(|time| time.0) => {
            let why = listing.problem.as_ref().map(|why| format!(": {why}")).unwrap_or_default();
            (STARTING, format!("the write-ahead log is being archived, but has not been checked for gaps yet{why}"))
        }
        Some(base) => (
            STREAMING,
            format!("the write-ahead log is being archived, so point-in-time recovery is available; {}", about(base)),
        ),
    }
}
