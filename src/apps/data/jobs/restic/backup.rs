//! Takes a snapshot in, lets it into the repository once it is checked, proves it, and writes its record.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use bko_apps_data_core::dump::job::LISTED;
use bko_apps_data_core::job_failure::Failure;
use bko_apps_data_core::restic::job::{KEY, Report};
use bko_apps_data_core::restic::{About, FORMAT, Kind, SUFFIX, Saved};
use bko_backup::{Backup, Identity, Place, Upload};
use bko_base::error::one_line;
use bko_base::printable;
use jiff::Timestamp;
use serde_json::json;

use super::bucket::Bucket;
use super::job::{Done, Job};
use super::rclone::{Rclone, STAGING};
use super::staging::{self, ids};
use super::{objects, proof, repository, retention, store};
use crate::location;
use crate::retention::mark;
use crate::trim::{Meter, Metered};

const DAMAGED: &str = "check the storage, and fix the repository with `restic repair index`";

pub(super) fn run(job: &Job<'_>) -> anyhow::Result<Report> {
    let (place, name) = (job.place()?, job.order.name.clone().context("the Job's instructions specify no backup")?);
    let mut recipients = location::recipients(&job.order.place)?;
    let operators = Vec::from_iter(recipients.iter().map(ToString::to_string));
    recipients.push(Identity::from_hex(&job.secret(KEY)?)?.recipient());
    let earlier = job.wait(place.backups())?;
    let records = earlier.iter().filter_map(Backup::record).map(|record| &record.about);
    let repository = repository::choose(&job.secret(KEY)?, &operators, records);
    let (password, staging) = (job.password(&repository)?, format!("{STAGING}/{name}"));
    job.require_ownership()?;
    let rclone = Rclone::new(job, repository, Some(&staging))?;
    let clear = |patience| rclone.run_within(patience, &["delete", "--rmdirs", &format!("here:{STAGING}")]);
    // What a killed run has left may be what fills the place.
    if !job.wait(place.below(STAGING)?.places())?.is_empty() {
        clear(job.patience())?;
    }
    let last = earlier.iter().find_map(|backup| About::parse(&backup.record()?.about).ok());
    let (expected, mut trimmed) = (last.map_or(0, |about| about.added), Vec::new());
    let mut not_trimmed = None;
    if place.is_short(expected) {
        prepare(job, &rclone, &place.below(&rclone.repository)?)?;
        // The new backup may fit all the same.
        not_trimmed = retention::make_space(&rclone, &place, expected, &mut trimmed).err();
    }
    let mut upload = job.wait(Upload::begin(&place, &format!("{name}{SUFFIX}"), &recipients, Timestamp::now()))?;
    let made = snapshot(&rclone, &place, &staging);
    // What stays here goes with the next run.
    let _ = clear(Duration::ZERO);
    let (about, unproved) = match made.and_then(|made| job.wait(upload.write(password.as_bytes())).map(|()| made)) {
        Ok((about, unproved)) => (About { recipients: operators, ..about }, unproved),
        Err(error) => {
            job.wait(upload.abort());
            return Err(error);
        }
    };
    let recorded = crate::trim::with_uid(mark(json!(about), about.proved), job.order.data_uid.as_deref());
    job.wait(upload.finish(recorded))?;
    let mut report = Report { name, contents: about.saved.contents, added: about.added, unproved, ..Report::default() };
    if let Some(hours) = job.order.retention_hours {
        let left = retention::apply(&rclone, &place, hours, &mut report).err().or(not_trimmed);
        report.warning =
            left.map(|error| printable::line(&format!("cannot delete old backups: {}", one_line(&error)), 400));
    }
    report.expired.extend(trimmed.into_iter().take(LISTED.saturating_sub(report.expired.len())));
    report.warning = report.warning.or_else(|| job.wait(place.versions_warning()).map(|warning| warning.to_string()));
    Ok(report)
}

/// Also returns why it is unproved.
fn snapshot(rclone: &Rclone<'_>, place: &Place, staging: &str) -> anyhow::Result<(About, Option<String>)> {
    let job = rclone.job;
    let repository = place.below(&rclone.repository)?;
    prepare(job, rclone, &repository)?;
    let Done { saved, remark, .. } = receive(job, rclone, place, &repository)?;
    job.require_ownership()?;
    let added = staging::admit(rclone, place, staging, &saved.snapshot)?;
    let failure = proof::run(job, rclone, &saved)?.err().map(|error| Failure::from_error(error.as_ref()).truncate(500));
    let unproved =
        failure.map(|failure| failure.context("the backup cannot be restored").hint(DAMAGED).to_string()).or(remark);
    // Each stage can take hours. The record and the pruning follow this one.
    job.require_ownership()?;
    let (repository, proved) = (rclone.repository.clone(), unproved.is_none());
    let retention_hours = job.order.retention_hours;
    Ok((About { format: FORMAT, repository, saved, proved, added, recipients: Vec::new(), retention_hours }, unproved))
}

/// Makes the repository if there is none.
fn prepare(job: &Job<'_>, rclone: &Rclone<'_>, repository: &Place) -> anyhow::Result<()> {
    let empty = |folder: &str| {
        let (place, files) = (repository.below(folder)?, job.wait(ids(repository, folder))?);
        files.iter().try_for_each(|id| job.wait(place.delete(id)))
    };
    // The controller runs one backup of a repository at a time, and restores take no lock. So any is a killed run's.
    empty("locks")?;
    if job.wait(repository.has("config"))? {
        return Ok(());
    }
    let is_new = job.wait(ids(repository, "index"))?.is_empty();
    let gone = Failure::other(format!("{} is missing", repository.locate("config")));
    ensure!(is_new, gone.hint("restore that file, or move the repository elsewhere"));
    // restic writes the key first, and makes no repository where a killed run has left one.
    empty("keys")?;
    rclone.restic(rclone.url(&rclone.repository), "init")?.run(&["init"])
}

fn receive(job: &Job<'_>, rclone: &Rclone<'_>, place: &Place, repository: &Place) -> anyhow::Result<Done> {
    let (kind, restic) = (job.order.kind, rclone.restic("rclone:both:".into(), "save")?);
    let meter = Meter::start(place.clone());
    match kind {
        Kind::Volume => {
            let (stored, backups) = (job.wait(ids(repository, "snapshots"))?, job.wait(place.backups())?);
            let mut abouts = backups.iter().filter_map(Backup::record).filter_map(|it| About::parse(&it.about).ok());
            let parent = abouts.find(|about| about.proved && stored.contains(&about.saved.snapshot));
            let done = rclone.serve(Ok(parent), Some(&meter))?;
            Ok(Done { saved: Saved { sha256: None, ..done.saved }, ..done })
        }
        Kind::Bucket => {
            let (bucket, mut remark) = (Bucket::of(job)?, None);
            let saved =
                restic.save_stream(kind, |output| objects::pack(&bucket, &mut Metered(output, &meter), &mut remark))?;
            Ok(Done { saved, remark: remark.map(|problem| problem.line()), is_kept: false })
        }
        Kind::Redis => Ok(Done {
            saved: restic.save_stream(kind, |output| store::copy(job, &mut Metered(output, &meter)))?,
            ..Done::default()
        }),
    }
}
