//! Deletes expired records, then the snapshots that no record names, and then the data that no snapshot needs.
//!
//! Only the records' times count, and never one that a pod of the project has written into a snapshot.

use std::collections::BTreeSet;

use anyhow::{anyhow, bail};
use bko_apps_data_core::job_failure::Failure;
use bko_apps_data_core::restic::job::{KEY, Report};
use bko_apps_data_core::restic::{self, About, SUFFIX};
use bko_backup::{Backup, Place, Record, State};
use jiff::{SignedDuration, Timestamp};

use super::rclone::Rclone;
use super::staging::ids;
use crate::promise::in_force;
use crate::retention::Retention;
use crate::trim::{Facts, oldest_spare};
use crate::upload::prune;

/// Notes the names of the backups that are gone in `report`, also if it fails after that.
pub(super) fn apply(rclone: &Rclone<'_>, place: &Place, hours: u32, report: &mut Report) -> anyhow::Result<()> {
    let (job, is_proved) = (rclone.job, report.unproved.is_none());
    let before = job.wait(place.backups())?;
    let taken = abouts(&before)?.into_iter().map(|(record, about)| (record.created, about.retention_hours));
    let hours = in_force(hours, taken, Timestamp::now());
    let window = is_proved.then(|| SignedDuration::from_hours(hours.into()));
    let retention = Retention { hours, window, is_verified: |about| About::parse(about).map(|about| about.proved) };
    report.expired = job.wait(prune(place, &retention, SUFFIX))?;
    if !is_proved && report.expired.is_empty() {
        return Ok(());
    }
    let backups = if report.expired.is_empty() { before } else { job.wait(place.backups())? };
    sweep(rclone, place, &backups, !report.expired.is_empty())
}

/// Deletes the oldest backups while the server's own disk is too full for `bytes` more, and adds their names to `gone`.
pub(super) fn make_space(rclone: &Rclone<'_>, place: &Place, bytes: u64, gone: &mut Vec<String>) -> anyhow::Result<()> {
    let job = rclone.job;
    while place.is_short(bytes) {
        let mut backups = job.wait(place.backups())?;
        // Beside a backup without a record, a sweep frees nothing.
        if backups.iter().any(|backup| backup.record().is_none()) {
            break;
        }
        let Some(oldest) = oldest_spare(&backups, Facts::of_snapshot, Timestamp::now()).cloned() else { break };
        job.wait(place.remove(&oldest))?;
        gone.extend(oldest.name.strip_suffix(SUFFIX).map(String::from));
        backups.retain(|backup| backup.name != oldest.name);
        sweep(rclone, place, &backups, true)?;
    }
    Ok(())
}

/// Deletes the snapshots and the data that none of the remaining `backups` needs.
fn sweep(rclone: &Rclone<'_>, place: &Place, backups: &[Backup], has_deleted: bool) -> anyhow::Result<()> {
    let job = rclone.job;
    match backups.iter().find(|backup| backup.record().is_none()) {
        // It may be under way in another cluster. If it is dead, it expires within a day.
        Some(Backup { state: State::Unfinished, .. }) => return Ok(()),
        Some(Backup { name, state, .. }) => {
            let message = format!("{name} is {}, so its snapshot is not known", state.word());
            bail!(Failure::other(message).hint("delete its files"))
        }
        None => {}
    }
    delete_unused_repositories(rclone, place, backups)?;
    let named = BTreeSet::from_iter(abouts(backups)?.into_iter().map(|(_, about)| about.saved.snapshot));
    let repository = place.below(&rclone.repository)?;
    let strays = Vec::from_iter(job.wait(ids(&repository, "snapshots"))?.into_iter().filter(|id| !named.contains(id)));
    for id in &strays {
        job.wait(repository.below("snapshots")?.delete(id))?;
    }
    if strays.is_empty() && !has_deleted {
        return Ok(());
    }
    rclone.restic(rclone.url(&rclone.repository), "prune")?.run(&["prune"])
}

/// A repository that another one has replaced goes with its last backup.
fn delete_unused_repositories(rclone: &Rclone<'_>, place: &Place, kept: &[Backup]) -> anyhow::Result<()> {
    let used = BTreeSet::from_iter(abouts(kept)?.into_iter().map(|(_, about)| about.repository));
    let secret = rclone.job.secret(KEY)?;
    for name in rclone.job.wait(place.places())? {
        if restic::is_repository_of(&secret, &name) && name != rclone.repository && !used.contains(&name) {
            // In a bucket, `purge` would also delete the old versions that protect against a mistake.
            let verb = if rclone.is_folder() { "purge" } else { "delete" };
            rclone.run(&[verb, &format!("here:{name}")])?;
        }
    }
    Ok(())
}

/// It fails on a record that this release does not understand.
fn abouts(backups: &[Backup]) -> anyhow::Result<Vec<(&Record, About)>> {
    let records = backups.iter().filter_map(Backup::record);
    records.map(|it| Ok((it, About::parse(&it.about).map_err(|why| anyhow!("{}: {why}", it.name))?))).collect()
}
