//! Fills new data from a backup. The condition `Restored` says how far that is.
//!
//! Its generation is the one at which the restore began, and its time is that of the last failure.

use std::time::Duration;

use bko_apps_core::api::{DataRecovery, RESTORED, RESTORING, annotation};
use bko_base::dns;
use jiff::SignedDuration;

use super::pass::{NO_PLACE, Pass};
use super::pod::Purpose;
use super::progress::NO_IMAGE;
use super::run::{self, Outcome, Task};
use crate::dump;
use crate::restic::Kind;
use crate::restic::job::{NO_BACKUP, Order, Report};
use crate::unfilled::{EMPTY, INVALID, MISSING, OTHER_DATA, RESTORE_FAILED, failure};

/// The pause after a failure is as long as all before it has taken, within these bounds.
const PAUSES: [SignedDuration; 2] = [SignedDuration::from_secs(15), SignedDuration::from_mins(5)];
const STAYS: &str = "it has data, which stays as it is";

fn order(recovery: &DataRecovery, own: &str) -> Result<Order, String> {
    // It becomes a part of a path.
    if !dns::is_name(&recovery.from) {
        return Err(format!("recovery.from: want a name, found {:?}", recovery.from));
    }
    let not_after = dump::check_recovery(recovery.backup.as_deref(), recovery.target_time.as_deref())?;
    Ok(Order { name: recovery.backup.clone(), not_after, keeps_data: recovery.from == own, ..Order::default() })
}

/// Returns whether the data was there before this pass, or is not to come from a backup.
pub(super) fn keep(pass: &mut Pass<'_>) -> bool {
    let Some(recovery) = &pass.holding.recovery else {
        pass.forget(RESTORED);
        return true;
    };
    if pass.told(RESTORED).is_some_and(|told| told.status == "True") {
        return true;
    }
    match order(recovery, pass.holding.name()) {
        Ok(order) => fill(pass, recovery, order),
        Err(why) => fail(pass, INVALID, &why),
    }
    let begun = pass.told(RESTORED).and_then(|told| told.observed_generation).or(pass.holding.metadata.generation);
    for told in pass.conditions.iter_mut().filter(|told| told.type_ == RESTORED) {
        told.observed_generation = begun;
    }
    false
}

fn fill<'a>(pass: &mut Pass<'a>, recovery: &'a DataRecovery, order: Order) {
    let (holding, claim, is_own) = (pass.holding, pass.observed.claim.as_ref(), order.keeps_data);
    let is_made = if holding.kind == Kind::Bucket { !holding.status["bucket"].is_null() } else { claim.is_some() };
    if !is_made || claim.is_some_and(|claim| claim.metadata.deletion_timestamp.is_some()) {
        let age =
            holding.metadata.creation_timestamp.as_ref().map_or(0, |time| pass.now.duration_since(time.0).as_secs());
        return pass.again(Duration::from_secs(if age < 120 { 2 } else { 60 }));
    }
    let notes = claim.map(|claim| claim.metadata.annotations.as_ref());
    if notes.is_some_and(|notes| notes.is_none_or(|notes| !notes.contains_key(annotation::UNFILLED))) {
        let why = "the disk of an earlier one was kept under this name: delete this one, and choose another name";
        return if is_own { succeed(pass, true, STAYS) } else { fail(pass, OTHER_DATA, why) };
    }
    let missing = |pass: &mut Pass<'_>, why: &str| {
        let has_objects = holding.status["objects"].as_i64().is_some_and(|objects| objects > 0);
        if is_own && has_objects { succeed(pass, true, STAYS) } else { fail(pass, MISSING, why) }
    };
    if !pass.has_place() {
        return missing(pass, NO_PLACE);
    } else if pass.seed().is_none() {
        return missing(pass, &format!("{NO_BACKUP} of any data of this project"));
    }
    let empties = pass.told(RESTORED).is_some_and(|told| holding.annotation(EMPTY) == Some(failure(told).as_str()));
    let restoring = |pass: &mut Pass<'_>, how: &str| {
        let what = if empties { "emptied".into() } else { format!("filled from a backup of {:?}", recovery.from) };
        pass.tell(RESTORED, false, RESTORING, &format!("it is {what}: {how}"));
    };
    let Some(told) = pass.told(RESTORED) else { return restoring(pass, "its Job is being made") };
    let (since, has_failed) = (told.last_transition_time.0, told.reason != RESTORING && !empties);
    let created = holding.metadata.creation_timestamp.as_ref().map_or(since, |time| time.0);
    let rest = since.duration_since(created).clamp(PAUSES[0], PAUSES[1]) - pass.now.duration_since(since);
    if has_failed && rest.is_positive() {
        return pass.again(rest.unsigned_abs());
    }
    // An installation that takes no such backups need not have their images. After another failure it may hold a part.
    let expects_none = is_own && !pass.config.backup.volumes && !empties && told.reason != RESTORE_FAILED;
    // A claim is filled only once. A bucket may be used as it is, and later be filled again.
    let restore = claim.and_then(|claim| claim.metadata.uid.clone()).unwrap_or_else(|| {
        format!("{}-{}", holding.metadata.uid.as_deref().unwrap_or_default(), told.observed_generation.unwrap_or(0))
    });
    let attempt = format!("{}-{}", if empties { "empty" } else { "restore" }, since.as_second());
    let order = Order { restore, empties, ..order };
    match run::advance(pass, Task { purpose: Purpose::Restore, attempt, source: &recovery.from, order }) {
        // Until data flows the failure stays, so that a person can still accept empty storage.
        Outcome::Running { is_under_way: false, .. } if has_failed => {}
        Outcome::Running { how, .. } => restoring(pass, &how),
        Outcome::Failed(why) if expects_none && why.starts_with(NO_IMAGE) => {
            pass.forget(RESTORED);
            missing(pass, &format!("backup.volumes is off, and no Job can look for older backups: {why}"));
        }
        Outcome::Failed(why) => {
            pass.forget(RESTORED);
            let why = if empties { format!("it cannot be emptied: {why}") } else { why };
            if why.starts_with(NO_BACKUP) { missing(pass, &why) } else { fail(pass, RESTORE_FAILED, &why) }
        }
        Outcome::Good(report) if empties && report.warning.is_none() => {
            succeed(pass, true, "it began empty, as a person has accepted after its restore failed");
        }
        Outcome::Good(report) => {
            let message = origin(&report, holding.kind, &recovery.from);
            succeed(pass, report.warning.is_some(), &message);
        }
    }
}

fn origin(report: &Report, kind: Kind, from: &str) -> String {
    let message = format!("it began from the backup {} of {from:?}: {}", report.name, report.contents.describe(kind));
    match &report.warning {
        _ if report.name.is_empty() => STAYS.into(),
        Some(warning) => format!("{message}{}{warning}", dump::WARNING),
        None => message,
    }
}

fn succeed(pass: &mut Pass<'_>, is_warning: bool, message: &str) {
    pass.tell(RESTORED, true, RESTORED, message);
    pass.event(is_warning, RESTORED, message);
}

fn fail(pass: &mut Pass<'_>, reason: &str, why: &str) {
    let (verb, name) = (pass.holding.verb(), pass.holding.name());
    let (again, way) = match reason {
        RESTORE_FAILED => ("; it is tried again", "begin empty"),
        OTHER_DATA => ("", "use that disk"),
        _ => ("", "begin empty"),
    };
    let why = bko_base::printable::line(why, 800);
    let message = format!("{why}{again}; to {way}, run `bko-install app {verb} accept-empty {name}`");
    // The pass of an add-on tells of it.
    if pass.tell(RESTORED, false, reason, &message) && pass.holding.kind == Kind::Volume {
        pass.event(true, reason, &message);
    }
}
