//! Deletes expired records, then the snapshots that no record names, and then the data that no snapshot needs.
//!
//! Only the records' times count, and never one that a pod of the project has written into a snapshot.

use std::collections::BTreeSet;

use anyhow::{anyhow, bail};
use bko_apps_addons_core::dump::job::LISTED;
use bko_apps_addons_core::restic::{About, SUFFIX};
use bko_backup::{Backup, Keep, Place, Record, State};
use jiff::{SignedDuration, Timestamp};

use super::job::Job;
use super::rclone::Rclone;
use super::staging::ids;

/// So many proved ones stay whatever their age, or the first backup after a long pause would be the only one.
const ALWAYS_KEPT: usize = 3;
/// How long a backup keeps the retention of its day at most, so that one that was set far too long can be taken back.
const LONGEST_PROMISE_HOURS: u32 = 14 * 24;

/// Notes the names of the backups that are gone in `expired`, also if it fails after that.
pub(super) fn apply(
    job: &Job<'_>,
    rclone: &Rclone<'_>,
    place: &Place,
    hours: u32,
    expired: &mut Vec<String>,
) -> anyhow::Result<()> {
    let (mut backups, now) = (job.wait(place.backups())?, Timestamp::now());
    // An unproved one takes the place of no proved one, so all stay back to the last of those that are always kept.
    let past = abouts(&backups)?.into_iter().filter(|(record, _)| record.created <= now);
    let last = (1..).zip(past).filter(|(_, (_, about))| about.proved).nth(ALWAYS_KEPT - 1).map(|(count, _)| count);
    let taken = abouts(&backups)?.into_iter().map(|(record, about)| (record.created, about.retention_hours));
    let within = in_force(hours, taken, now);
    let deleted = job.wait(place.prune(&Keep { last: last.unwrap_or(backups.len()), within, ..Keep::NEWEST }, now))?;
    expired.extend(deleted.iter().filter_map(|file| file.strip_suffix(SUFFIX)).map(String::from).take(LISTED));
    backups.retain(|backup| !deleted.contains(&backup.name));
    match backups.iter().find(|backup| backup.record().is_none()) {
        // It may be under way in another cluster. If it is dead, it expires within a day.
        Some(Backup { state: State::Unfinished, .. }) => return Ok(()),
        Some(Backup { name, state, .. }) => {
            bail!("{name} is {}, so its snapshot is not known; hint: delete its files", state.word())
        }
        None => {}
    }
    let named = BTreeSet::from_iter(abouts(&backups)?.into_iter().map(|(_, about)| about.saved.snapshot));
    let repository = place.below(&rclone.repository)?;
    let strays = Vec::from_iter(job.wait(ids(&repository, "snapshots"))?.into_iter().filter(|id| !named.contains(id)));
    for id in &strays {
        job.wait(repository.below("snapshots")?.delete(id))?;
    }
    if strays.is_empty() && deleted.is_empty() {
        return Ok(());
    }
    rclone.restic(rclone.url(&rclone.repository), "prune")?.run(&["prune"])
}

/// A shorter retention waits for the backups that were taken under a longer one. Otherwise a project could delete all
/// of its backups within a minute, by a retention of one hour and three backups of nothing.
fn in_force(hours: u32, taken: impl Iterator<Item = (Timestamp, Option<u32>)>, now: Timestamp) -> SignedDuration {
    let span = |hours: u32| SignedDuration::from_hours(hours.into());
    let promises = taken.filter_map(|(created, own)| {
        let promise = span(own.unwrap_or(u32::MAX).min(LONGEST_PROMISE_HOURS));
        (now.duration_since(created) <= promise).then_some(promise)
    });
    promises.fold(span(hours), Ord::max)
}

/// It fails on a record that this release does not understand.
fn abouts(backups: &[Backup]) -> anyhow::Result<Vec<(&Record, About)>> {
    let records = backups.iter().filter_map(Backup::record);
    records.map(|it| Ok((it, About::parse(&it.about).map_err(|why| anyhow!("{}: {why}", it.name))?))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shorter_retention_deletes_no_backup_before_its_own_has_passed() {
        let hour = |hour: i64| Timestamp::from_second(hour * 3600).unwrap();
        for (then, asked, age, want) in [
            (Some(48), 1, 48, 48),
            (Some(48), 1, 49, 1),
            (Some(48), 720, 2, 720),
            (Some(87_600), 1, 336, 336),
            (Some(87_600), 1, 337, 1),
            (None, 1, 2, 336),
        ] {
            let taken = [(hour(age), Some(asked)), (hour(0), then)];
            assert_eq!(in_force(asked, taken.into_iter(), hour(age)).as_hours(), want, "{then:?} {asked} {age}");
        }
    }
}
