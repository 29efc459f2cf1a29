//! Stores a dump and reads it back, whatever has come of its proof. Then it applies the retention.

use anyhow::{Context as _, bail};
use bko_apps_data_core::dump::job::{LISTED, Report};
use bko_apps_data_core::dump::{About, DUMP};
use bko_backup::{Digest, Place, Upload};
use bko_base::error::{hinted, one_line};
use bko_base::printable;
use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use crate::job::Job;
use crate::retention::{self, Retention};
use crate::take::Taken;
use crate::verdict::Verdict;
use crate::{location, promise, trim};

/// In hex. A record may have 1 MiB.
const LONGEST_SETTINGS: usize = 512 << 10;
const TOO_MANY_SETTINGS: &str = "the settings of the database and its role have more than 256 KiB";

pub(crate) async fn run(job: &Job<'_>) -> anyhow::Result<Report> {
    let (taken, place) = (job.note::<Taken>()?, job.place()?);
    let name = job.order.name.clone().context("the Job's instructions specify no backup")?;
    let Verdict { unproved, warning, .. } = Verdict::read(job, &taken.digest);
    let settings = Some(taken.settings).filter(|sealed| sealed.len() <= LONGEST_SETTINGS);
    let too_many = || hinted(TOO_MANY_SETTINGS, "keep long values in a table").line();
    let unproved = unproved.or_else(|| settings.is_none().then(too_many));
    let about = About {
        proof: taken.counts.proof(taken.version),
        is_proved: unproved.is_none(),
        key: Some(taken.key),
        recipients: job.recipients()?.iter().map(ToString::to_string).collect(),
        // Only PostgreSQL has them.
        settings: settings.filter(|sealed| !sealed.is_empty()),
    };
    let recorded = trim::with_uid(retention::mark(about.to_value(), about.is_proved), job.order.data_uid.as_deref());
    trim::make_space(job, taken.digest.size, async || trim::oldest_dump(&place).await).await?;
    store(job, &place, &format!("{name}{DUMP}"), (taken.at, &taken.digest), recorded).await?;
    let mut report =
        Report { name, bytes: taken.digest.size, proof: about.proof, warning, unproved, ..Report::default() };
    if let Some(hours) = job.order.retention_hours {
        note_expired(&mut report, retire(&place, hours, about.is_proved).await);
    }
    Ok(report)
}

/// A shorter retention waits for the dumps that were taken under a longer one.
async fn retire(place: &Place, hours: u32, is_proved: bool) -> anyhow::Result<Vec<String>> {
    let hours = promise::in_force_at(place, hours).await?;
    let window = is_proved.then(|| SignedDuration::from_hours(hours.into()));
    let retention = Retention { hours, window, is_verified: |about| About::parse(about).map(|about| about.is_proved) };
    prune(place, &retention, DUMP).await
}

/// Stores the Job's file, which was begun at that time and has that digest, and reads it back.
pub(crate) async fn store(
    job: &Job<'_>,
    place: &Place,
    name: &str,
    (at, digest): (Timestamp, &Digest),
    mut about: Value,
) -> anyhow::Result<()> {
    let root = location::open(&job.order.place)?;
    location::require_ownership(&root).await?;
    about[promise::FIELD] = job.order.retention_hours.into();
    let file = tokio::fs::File::open(job.file()).await.context("cannot open the dump")?;
    let mut upload = Upload::begin_encrypted(place, name, at).await?;
    let copied = match upload.reserve(digest.size) {
        Ok(()) => upload.copy(file).await,
        Err(error) => Err(error),
    };
    if copied.as_ref().ok() != Some(digest) {
        upload.abort().await;
        bail!("the dump has changed on the Job's disk: {digest} were written, and {} read", copied?);
    }
    // An upload can take hours. Its record makes it count, and pruning follows.
    if let Err(error) = location::require_ownership(&root).await {
        upload.abort().await;
        return Err(error);
    }
    upload.finish(about).await.map(drop)
}

/// Puts the outcome of the retention into a report.
pub(crate) fn note_expired(report: &mut Report, expired: anyhow::Result<Vec<String>>) {
    match expired {
        Ok(expired) => report.expired = expired,
        Err(error) => warn(report, printable::line(&format!("cannot delete old backups: {}", one_line(&error)), 300)),
    }
}

pub(crate) fn warn(report: &mut Report, warning: String) {
    report.warning = Some(Vec::from_iter(report.warning.take().into_iter().chain([warning])).join("; "));
}

/// Deletes the expired backups, and returns the names of the newest of them without their `suffix`.
pub(crate) async fn prune(place: &Place, retention: &Retention, suffix: &str) -> anyhow::Result<Vec<String>> {
    let backups = place.backups().await?;
    let expired = retention.expired(&backups, Timestamp::now())?;
    for backup in &expired {
        place.remove(backup).await?;
    }
    Ok(expired.iter().filter_map(|backup| backup.name.strip_suffix(suffix)).map(Into::into).take(LISTED).collect())
}

#[cfg(test)]
mod tests {
    use bko_apps_data_core::dump::name;

    use super::*;

    #[tokio::test]
    async fn a_shorter_retention_of_dumps_waits_until_the_longer_one_has_passed() {
        let now = Timestamp::now();
        let before = |hours| now - SignedDuration::from_hours(hours);
        for (oldest, expired) in [(24, vec![]), (72, vec![name(before(72))])] {
            let root = tempfile::tempdir().unwrap();
            let place = Place::folder(root.path());
            for (age, retention) in [(oldest, 48), (3, 1), (2, 1), (1, 1)] {
                let file = format!("{}{DUMP}", name(before(age)));
                let mut upload = Upload::begin_encrypted(&place, &file, before(age)).await.unwrap();
                upload.write(b"rows").await.unwrap();
                let mut about = About { is_proved: true, ..About::default() }.to_value();
                about[promise::FIELD] = retention.into();
                upload.finish(about).await.unwrap();
            }
            assert_eq!(retire(&place, 1, true).await.unwrap(), expired, "{oldest}");
        }
    }
}
