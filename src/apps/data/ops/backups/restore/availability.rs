//! Refuses a restore whose backup certainly does not exist. In doubt the restore starts, and its Job finds out. Shell.

use bko_apps_core::api::DatabaseBackup;
use bko_apps_core::data_kind::DataKind;
use bko_apps_data_core::dump::job::NO_BACKUP;
use bko_apps_data_core::dump::listing::{Listing, MOST, MOST_OF_LOGS};
use bko_apps_data_core::dump::{self, PROVED, UNPROVED};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Secret;
use kube::api::DynamicObject;

use crate::data::ops::backups::history::{History, other_names, runs};
use crate::data::ops::backups::refuse_cache;
use crate::data::ops::objects::absent;
use crate::ops::context::{Context, Outcome, Reason, because, timestamp};

/// How far the caller's clock may be behind that of a database.
const DATABASE_CLOCK_SKEW: SignedDuration = SignedDuration::from_mins(5);

/// Requires a restic snapshot of this name, or a verified one that is not later than the time.
pub(crate) async fn require_snapshot(
    ctx: &Context,
    (kind, name): (DataKind, &str),
    object: Option<&DynamicObject>,
    (backup, not_after): (Option<&str>, Option<Timestamp>),
) -> Outcome {
    object.map_or(Ok(()), |object| refuse_cache(kind, object))?;
    let history = History::refreshed(ctx, kind).await;
    let (all, verb) = (history.backups(name, object), kind.verb());
    if history.problem.is_some() || all.iter().any(|one| matches_request(one, backup, not_after)) {
        return Ok(());
    }
    let hint = match (all.is_empty(), object) {
        (true, None) => return Err(absent(kind, name)),
        (true, Some(_)) => format!("there are no backups yet; take one with `bko-install app {verb} backup {name}`"),
        (false, _) => format!("list the available backups with `bko-install app {verb} backups {name}`"),
    };
    Err(because(Reason::Refused, format!("{kind} {name} has no such backup")).hint(hint))
}

fn is_stored(backup: &DatabaseBackup) -> bool {
    [PROVED, UNPROVED].contains(&backup.phase.as_str())
}

/// Whether a backup matches the requested name or time. An unverified backup matches only by name.
fn matches_request(one: &DatabaseBackup, name: Option<&str>, not_after: Option<Timestamp>) -> bool {
    match name {
        Some(name) => one.name == name && is_stored(one),
        None => one.phase == PROVED && not_after.is_none_or(|time| dump::begun(&one.name) <= Some(time)),
    }
}

/// Requires a dump of this name, or a dump or a log that reaches back to the time.
pub(super) async fn require_dump(
    ctx: &Context,
    (kind, from): (DataKind, &str),
    object: Option<&DynamicObject>,
    (backup, time): (Option<&str>, Option<Timestamp>),
) -> Outcome {
    let listed = object.map(runs).unwrap_or_default();
    ctx.app().await?;
    let refusal = |why: &str| because(Reason::Refused, format!("{why}, so no database was created"));
    if ctx.config().await.is_ok_and(|config| config.backup.url.is_empty()) {
        let hint = bko_apps_data_core::location::NO_LOCATION_HINT;
        return Err(refusal("the installation has no backup location").hint(hint));
    }
    // No dump is written, found or opened without it.
    if ctx.get::<Secret>(dump::SEED_SECRET).await?.is_none() {
        let hint = "to get the backups of a destroyed project, restore the project with `bko-install cluster restore \
             --project`";
        return Err(refusal("this project has no verified backup").hint(hint));
    }
    if let Some(name) = backup.filter(|name| is_ruled_out(name, &listed)) {
        let hint = format!("list the backups with `bko-install app {} backups {from}`", kind.verb());
        return Err(refusal(&format!("{from} has no verified backup {name}")).hint(hint));
    }
    let history = History::refreshed(ctx, kind).await;
    match why_not_restorable(&history.dumps(), kind, from, time, timestamp()) {
        Some((why, hint)) if history.is_refreshed && history.problem.is_none() => Err(refusal(&why).hint(hint)),
        _ => Ok(()),
    }
}

/// Why no listed backup can restore a database to the given time, and a hint.
fn why_not_restorable(
    listed: &Listing,
    kind: DataKind,
    from: &str,
    time: Option<Timestamp>,
    now: Timestamp,
) -> Option<(String, String)> {
    let (dumps, log) = (listed.databases.get(from).map_or(&[][..], Vec::as_slice), listed.logs.get(from));
    // A listing that is full may have left it out.
    let is_full = dumps.len() >= MOST / listed.databases.len().max(1) || listed.logs.len() >= MOST_OF_LOGS.0;
    if dumps.is_empty() && log.is_none() && !is_full {
        let take = || format!("take a backup with `bko-install app {} backup NAME`", kind.verb());
        let hint = other_names(listed).unwrap_or_else(take);
        return Some((NO_BACKUP.into(), hint));
    }
    let time = time?;
    // The log would be replayed to its end, and so past the mistake that is to be undone.
    if log.is_some() && time.duration_since(now) > DATABASE_CLOCK_SKEW {
        return Some((format!("{time} is in the future"), format!("it is now {now:.0}")));
    }
    // A base that is not proved has no span, and can be restored all the same.
    let spans = log.map_or(Some(&[][..]), |log| Some(&log.spans[..]).filter(|all| !all.is_empty()))?;
    let begun = dumps.iter().filter_map(|dump| dump.started_at.as_ref()).map(|time| time.0);
    let first = begun.chain(spans.iter().map(|span| span.from)).min()?;
    (time < first && !is_full && spans.len() < MOST_OF_LOGS.1)
        .then(|| (format!("{from} has no backup from {time} or earlier"), format!("the oldest backup is from {first}")))
}

/// Whether a status shows that the backup `name` does not exist. A status lists every verified backup since its oldest
/// entry, but an earlier database with the same name may have older ones.
fn is_ruled_out(name: &str, listed: &[DatabaseBackup]) -> bool {
    listed.iter().any(|one| one.name.as_str() <= name) && !listed.iter().any(|one| one.name == name && is_stored(one))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_wrong_name_and_a_time_that_no_backup_can_have_are_refused() {
        let at = |hour: u8| format!("2026-03-01T{hour:02}:00:00Z");
        let dumps = json!([{"name": "a", "phase": "Proved", "startedAt": at(4)}]);
        let log = json!({"spans": [{"from": at(2), "to": at(9), "version": 17}]});
        let listed = json!({"databases": {"db": dumps, "dumped": dumps}, "logs": {"db": log, "unproved": {}}});
        let listed: Listing = bko_base::json::from_value(&listed).unwrap();
        let hint = |from: &str, hour: Option<u8>| {
            let time = hour.map(|hour| at(hour).parse().unwrap());
            why_not_restorable(&listed, DataKind::Postgres, from, time, at(10).parse().unwrap()).map(|(_, hint)| hint)
        };
        assert_eq!(hint("bd", None).unwrap(), "the backup location has backups of db, dumped");
        assert_eq!(hint("db", Some(11)).unwrap(), "it is now 2026-03-01T10:00:00Z");
        assert_eq!(hint("db", Some(1)).unwrap(), "the oldest backup is from 2026-03-01T02:00:00Z");
        assert_eq!(hint("dumped", Some(3)).unwrap(), "the oldest backup is from 2026-03-01T04:00:00Z");
        for (from, hour) in
            [("db", None), ("db", Some(2)), ("db", Some(10)), ("dumped", Some(11)), ("unproved", Some(1))]
        {
            assert_eq!(hint(from, hour), None, "{from} {hour:?}");
        }
    }

    #[test]
    fn a_backup_is_ruled_out_only_by_a_list_that_would_have_it() {
        let listed = [("20260304-020000", "Failed"), ("20260302-020000", "Proved")]
            .map(|(name, phase)| DatabaseBackup { name: name.into(), phase: phase.into(), ..Default::default() });
        let ruled_out = [1, 2, 3, 4, 5].map(|day| is_ruled_out(&format!("2026030{day}-020000"), &listed));
        assert_eq!(ruled_out, [false, false, true, true, true]);
        assert!(!is_ruled_out("20260301-020000", &[]));
    }

    #[test]
    fn only_a_stored_backup_fits_and_an_unproved_one_only_by_its_name() {
        let name = "20260301-020000";
        let one = |phase: &str| DatabaseBackup { name: name.into(), phase: phase.into(), ..Default::default() };
        let phases = [PROVED, UNPROVED, "Failed"].map(one);
        assert_eq!(phases.each_ref().map(|one| matches_request(one, None, None)), [true, false, false]);
        assert_eq!(phases.each_ref().map(|one| matches_request(one, Some(name), None)), [true, true, false]);
        let times = ["2026-03-01T01:59:59Z", "2026-03-01T02:00:00Z"];
        assert_eq!(times.map(|time| matches_request(&phases[0], None, time.parse().ok())), [false, true]);
    }
}
