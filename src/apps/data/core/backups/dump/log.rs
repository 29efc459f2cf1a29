//! Plans the backup of a database's write-ahead log, and reports it in the condition `Log`.
//!
//! In: a database, the pod that stores its log, and the listing of the backup location. Out: writes, and the log's part
//! of the status. IO: none.
//!
//! A *gap* is a missing part of the log. Nothing after a gap can be restored until there is a new base backup. The pod
//! becomes unready at each gap, and the location is listed whenever it is ready again, so the listing shows the gap.

use bko_apps_core::api::{DatabaseBackup, DatabaseLog};
use bko_apps_core::backup_source::BackupSource;
use bko_apps_core::bindings::AddonKind;
use bko_base::condition;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::method::DumpPass;
use super::{bases, streamer};
use crate::backups::health::OVERDUE;
use crate::backups::history::{self, BackupPhase};
use crate::backups::schedule::Schedule;
use crate::dump::listing::Listing;
use crate::pass::WHILE_UNWATCHED;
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
pub fn has_failed(source: &BackupSource) -> bool {
    condition::find(&source.conditions, LOG)
        .is_some_and(|log| [INTERRUPTED, GAP, BASE_FAILED].contains(&log.reason.as_str()))
}

/// What is wrong with the backup of a database's write-ahead log, once the problem has outlasted its grace period.
pub fn trouble(source: &BackupSource, now: Timestamp) -> Option<String> {
    let (log, reported) = (source.database().log.as_ref()?, condition::find(&source.conditions, LOG)?);
    let lasted = now.duration_since(reported.last_transition_time.0);
    let is_wrong = match reported.reason.as_str() {
        STREAMING => {
            let due = Schedule::of_source(source).ok()?.due(log.last_good_base.as_ref()?.0, &[])?;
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

/// Whether the installation backs up the log of this database, provided that its server is a builtin one.
pub(super) fn is_wanted(pass: &DumpPass<'_>) -> bool {
    pass.method.addon.kind == AddonKind::Postgres && replication::is_on(&pass.method.addon)
}

/// Deletes the pod that stores the write-ahead log, and the log's part of the status.
pub(super) fn stop(pass: &mut DumpPass<'_>) {
    pass.method.addon.plan.writes.extend(pass.method.jobs.streamers.clear(None));
    pass.method.log = None;
    pass.remove_condition(LOG);
}

/// Reconciles the pod that stores the write-ahead log, the base backups and the condition `Log`.
pub(super) fn keep(pass: &mut DumpPass<'_>) {
    let (source, mut log) = (pass.source, pass.method.log.take().unwrap_or_default());
    let (reason, message) = match source.database().provider.as_deref().filter(|_| is_wanted(pass)) {
        None => return stop(pass),
        Some("builtin") => {
            let is_up = pass.method.is_up && pass.has_seed();
            let stream = streamer::keep(&mut pass.method.addon, source, pass.method.jobs, is_up);
            let second = Timestamp::from_second(pass.now.as_second()).ok().map(Time);
            log.streaming_since = log.streaming_since.take().or(second).filter(|_| stream.is_ok());
            let listing = pass.listing();
            let is_needed = bases::last_stored(&log).is_none() || has_gap(pass, &log, &listing);
            bases::keep(pass, &mut log, is_up, is_needed);
            let reported = match stream {
                Ok(()) => while_streaming(pass, &log, &listing),
                Err(failure) => while_stopped(pass, &log, &failure.to_string()),
            };
            pass.method.log = Some(log);
            reported
        }
        Some(other) => {
            ("NotSupported", format!("the provider {other} supports only dumps, so point-in-time recovery is off"))
        }
    };
    if pass.set_condition(LOG, reason == STREAMING, reason, &message) && reason == GAP {
        pass.event(true, "LogGap", &message);
    }
}

/// Whether the listing shows a gap that no base backup follows. A listing older than the newest base does not count.
fn has_gap(pass: &DumpPass<'_>, log: &DatabaseLog, listing: &Listing) -> bool {
    let wants_base = listing.logs.get(pass.source.name()).is_some_and(|log| log.wants_base);
    wants_base && listing.listed_at >= bases::last_stored(log)
}

/// The reason and message for the condition `Log` while the write-ahead log is not being stored.
fn while_stopped(pass: &mut DumpPass<'_>, log: &DatabaseLog, why: &str) -> (&'static str, String) {
    // The reasons of its pod are not watched.
    pass.again(WHILE_UNWATCHED);
    let is_young = pass.old_condition(LOG).is_none_or(|old| {
        old.reason == STARTING && pass.now.duration_since(old.last_transition_time.0) < STREAMER_START_TIMEOUT
    });
    if is_young && log.bases.is_empty() {
        return (STARTING, format!("the write-ahead log is not being archived yet: {why}"));
    }
    (INTERRUPTED, format!("the write-ahead log is not being archived: {why}"))
}

/// The reason and message for the condition `Log` while the write-ahead log is being stored.
fn while_streaming(pass: &DumpPass<'_>, log: &DatabaseLog, listing: &Listing) -> (&'static str, String) {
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
