//! Restores a new volume, bucket or Redis from the backup that its `spec.recovery` names. Existing data always stays.
//!
//! In: a pass over this backup source. Out: Jobs, Events and the conditions `Restored` and `VerifiedOrigin`. IO: none.
//!
//! All state is in the condition `Restored`. Its `observedGeneration` is the one at which the restore began. Its
//! `lastTransitionTime` is that of the last failure, and goes into the names of the next attempt's Jobs. After a
//! failure, a person can run `accept-empty`: the next attempt then only deletes what earlier ones have written.

use std::time::Duration;

use bko_apps_core::api::{RESTORED, RESTORING, Recovery, annotation};
use bko_apps_core::claims;
use bko_apps_core::facts::{VERIFIED_ORIGIN, legacy};
use bko_base::printable;
use bko_workload::fields::MetadataExt as _;
use jiff::SignedDuration;

use super::pass::ResticPass;
use super::pod::Purpose;
use super::run::{self, Task};
use crate::backups::pass::MAX_MESSAGE_CHARS;
use crate::backups::restore::{self, Target};
use crate::job_failure::{Failure, Reason};
use crate::jobs::{Outcome, Progress};
use crate::restic::Kind;
use crate::restic::job::{NO_BACKUP, Order, Report};
use crate::unfilled::{EMPTY, INVALID, MISSING, OTHER_DATA, RESTORE_FAILED, failure};

/// The shortest and longest delay before a failed restore is retried. Between them, it is the object's age at failure.
const BACKOFF: [SignedDuration; 2] = [SignedDuration::from_secs(15), SignedDuration::from_mins(5)];
/// The running time after which a restore's main container is assumed to have found its backup and to be writing data.
const LOOKUP_TIME: SignedDuration = SignedDuration::from_secs(10);
const STAYS: &str = "data already exists, and was left unchanged";

/// Advances the pending restore.
pub(super) fn advance<'a>(pass: &mut ResticPass<'a>, recovery: &'a Recovery, target: Result<Target, String>) {
    match target {
        Ok(Target { name, not_after, keeps_data }) => {
            fill(pass, recovery, Order { name, not_after, keeps_data, ..Order::default() });
        }
        Err(why) => fail(pass, INVALID, &why),
    }
    let begun = pass
        .old_condition(RESTORED)
        .and_then(|reported| reported.observed_generation)
        .or(pass.source.metadata.generation);
    for reported in pass.conditions.iter_mut().filter(|reported| reported.type_ == RESTORED) {
        reported.observed_generation = begun;
    }
}

/// Restores the data, provided that its new disk or bucket exists and the project can have backups.
fn fill<'a>(pass: &mut ResticPass<'a>, recovery: &'a Recovery, order: Order) {
    let (source, claim, is_own) = (pass.source, pass.method.observed.claim.as_ref(), order.keeps_data);
    let is_made = pass.created_bucket().is_some() || claim.is_some();
    let is_leaving = claim.is_some_and(|claim| {
        claim.metadata.deletion_timestamp.is_some() || claims::is_leftover(claim, &source.metadata)
    });
    if !is_made || is_leaving {
        let age =
            source.metadata.creation_timestamp.as_ref().map_or(0, |time| pass.now.duration_since(time.0).as_secs());
        return pass.again(Duration::from_secs(if age < 120 { 2 } else { 60 }));
    }
    if claim.is_some_and(|claim| claim.metadata.annotation(annotation::UNFILLED).is_none()) {
        let why = "a disk from an earlier volume or add-on was kept under this name: delete the new one, and choose \
             another name";
        return if is_own { succeed(pass, true, STAYS) } else { fail(pass, OTHER_DATA, why) };
    }
    if !pass.has_location() {
        no_backup(pass, is_own, &Failure::no_location().to_string());
    } else if !pass.has_seed() {
        no_backup(pass, is_own, &format!("{NO_BACKUP} of any data of this project"));
    } else {
        attempt(pass, recovery, order);
    }
}

/// Advances the current attempt, once the delay after the last failure has passed.
fn attempt<'a>(pass: &mut ResticPass<'a>, recovery: &'a Recovery, order: Order) {
    let (source, claim, is_own) = (pass.source, pass.method.observed.claim.as_ref(), order.keeps_data);
    let empties = pass
        .old_condition(RESTORED)
        .is_some_and(|reported| source.metadata.annotation(EMPTY) == Some(failure(reported).as_str()));
    let restoring = |pass: &mut ResticPass<'_>, how: &str| {
        let what = if empties { "emptied".into() } else { format!("restored from a backup of {:?}", recovery.from) };
        pass.set_condition(RESTORED, false, RESTORING, &format!("the data is being {what}: {how}"));
    };
    let Some(reported) = pass.old_condition(RESTORED) else { return restoring(pass, "creating the restore Job") };
    let (since, has_failed) = (reported.last_transition_time.0, reported.reason != RESTORING && !empties);
    let created = source.metadata.creation_timestamp.as_ref().map_or(since, |time| time.0);
    let rest = since.duration_since(created).clamp(BACKOFF[0], BACKOFF[1]) - pass.now.duration_since(since);
    if has_failed && rest.is_positive() {
        return pass.again(rest.unsigned_abs());
    }
    // With backup.volumes off, the images may be missing. But after a failed restore, a part of the data may be there.
    let expects_none = is_own && !pass.config.backup.volumes && !empties && reported.reason != RESTORE_FAILED;
    // A claim is filled only once. A bucket may be used as it is, and later be filled again.
    let restore = claim.and_then(|claim| claim.metadata.uid.clone()).unwrap_or_else(|| {
        format!("{}-{}", source.metadata.uid.as_deref().unwrap_or_default(), reported.observed_generation.unwrap_or(0))
    });
    let attempt = format!("{}-{}", if empties { "empty" } else { "restore" }, since.as_second());
    let order = Order { restore, empties, ..order };
    match run::advance(pass, Task { purpose: Purpose::Restore, attempt, source: &recovery.from, order }) {
        // Until data flows the failure stays, so that a person can still accept empty storage.
        Ok(Outcome::Running(progress)) if has_failed && !is_writing(&progress) => {}
        Ok(Outcome::Running(progress)) => restoring(pass, &progress.to_string()),
        Err(failure) => {
            // The new condition gets the time of this failure.
            pass.remove_condition(RESTORED);
            match failure.reason {
                _ if empties => fail(pass, RESTORE_FAILED, &format!("cannot empty the data: {failure}")),
                Reason::NoBackup => no_backup(pass, is_own, &failure.to_string()),
                Reason::ImageUnavailable if expects_none => {
                    let why = format!("backup.volumes is off, and no Job can look for older backups: {failure}");
                    no_backup(pass, is_own, &why);
                }
                _ => fail(pass, RESTORE_FAILED, &failure.to_string()),
            }
        }
        Ok(Outcome::Succeeded(report)) if empties && report.warning.is_none() => {
            succeed(pass, true, "started empty, because a user accepted that after the restore failed");
        }
        Ok(Outcome::Succeeded(report)) => {
            let message = origin(&report, pass.method.kind, &recovery.from);
            succeed(pass, report.warning.is_some(), &message);
            if !report.name.is_empty() {
                // The Job may have begun before an upgrade.
                let warns = report.warning.as_deref().is_some_and(legacy::says_unverified);
                pass.set_condition(VERIFIED_ORIGIN, report.unproved.is_none() && !warns, RESTORED, &report.name);
            }
        }
    }
}

fn is_writing(progress: &Progress) -> bool {
    matches!(progress, Progress::Step(step) if step.is_last && step.elapsed > LOOKUP_TIME)
}

/// Reports that there is no backup to restore. That is a failure, except for a bucket that still has objects and whose
/// `recovery.from` is its own name (`is_own`).
fn no_backup(pass: &mut ResticPass<'_>, is_own: bool, why: &str) {
    let has_objects = pass.created_bucket().is_some_and(|bucket| bucket.objects > Some(0));
    if is_own && has_objects { succeed(pass, true, STAYS) } else { fail(pass, MISSING, why) }
}

/// The message that says which backup the data came from.
fn origin(report: &Report, kind: Kind, from: &str) -> String {
    if report.name.is_empty() {
        return STAYS.into();
    }
    let origin = format!("the backup {} of {from:?}", report.name);
    restore::describe(&origin, &report.contents.describe(kind), report.warning.as_deref())
}

fn succeed(pass: &mut ResticPass<'_>, is_warning: bool, message: &str) {
    restore::succeed(pass, is_warning, printable::line(message, MAX_MESSAGE_CHARS));
}

/// Reports a failure, with the command that accepts the data as it is.
fn fail(pass: &mut ResticPass<'_>, reason: &str, why: &str) {
    let (verb, name) = (pass.source.kind.verb(), pass.source.name());
    let (again, way) = match reason {
        RESTORE_FAILED => ("; the restore will be retried", "start empty"),
        OTHER_DATA => ("", "use that disk"),
        _ => ("", "start empty"),
    };
    let why = printable::line(why, 800);
    let message = format!("{why}{again}; to {way}, run `bko-install app {verb} accept-empty {name}`");
    // An add-on's own plan records this Event.
    if pass.set_condition(RESTORED, false, reason, &message) && pass.method.kind == Kind::Volume {
        pass.event(true, reason, &message);
    }
}
