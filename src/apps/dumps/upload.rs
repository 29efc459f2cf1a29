//! Stores a dump and reads it back, whatever has come of its proof. Only after a proved one may older ones go.

use anyhow::{Context as _, anyhow, bail};
use bko_apps_addons_core::dump::job::{LISTED, Report};
use bko_apps_addons_core::dump::{About, DUMP};
use bko_backup::{Backup, Keep, Place, Upload};
use bko_base::printable;
use jiff::{SignedDuration, Timestamp};

use crate::fetch::is_unproved;
use crate::job::Job;
use crate::take::Taken;
use crate::verdict::Verdict;

/// So many proved ones stay whatever their age, or the first backup after a long pause would be the only one.
const ALWAYS_KEPT: usize = 3;
/// In hex. A record may have 1 MiB.
const LONGEST_SETTINGS: usize = 512 << 10;
const TOO_MANY_SETTINGS: &str =
    "the settings of the database and its role have more than 256 KiB; hint: keep long values in a table";

pub(crate) async fn run(job: &Job<'_>) -> anyhow::Result<Report> {
    let (taken, place) = (job.note::<Taken>()?, job.place()?);
    let name = job.order.name.clone().context("the order names no backup")?;
    let Verdict { unproved, warning, .. } = Verdict::read(job, &taken.digest);
    let settings = Some(taken.settings).filter(|sealed| sealed.len() <= LONGEST_SETTINGS);
    let unproved = unproved.or_else(|| settings.is_none().then(|| TOO_MANY_SETTINGS.into()));
    let about = About {
        proof: taken.counts.proof(taken.version),
        is_proved: unproved.is_none(),
        key: Some(taken.key),
        recipients: job.recipients()?.iter().map(ToString::to_string).collect(),
        settings,
    };
    let file = tokio::fs::File::open(job.file()).await.context("cannot open the dump")?;
    let mut upload = Upload::begin_encrypted(&place, &format!("{name}{DUMP}"), taken.at).await?;
    let copied = upload.copy(file).await;
    if copied.as_ref().ok() != Some(&taken.digest) {
        upload.abort().await;
        bail!("the dump has changed on the Job's disk: {} were written, and {} read", taken.digest, copied?);
    }
    upload.finish(about.to_value()).await?;
    let mut report =
        Report { name, bytes: taken.digest.size, proof: about.proof, expired: Vec::new(), warning, unproved };
    if let Some(hours) = job.order.retention_hours.filter(|_| about.is_proved) {
        match prune(&place, hours).await {
            Ok(expired) => report.expired = expired,
            Err(error) => {
                let left = printable::line(&format!("old backups are left: {error:#}"), 300);
                report.warning = Some(Vec::from_iter(report.warning.take().into_iter().chain([left])).join("; "));
            }
        }
    }
    Ok(report)
}

/// It deletes nothing beside a dump that this release does not understand.
async fn prune(place: &Place, hours: u32) -> anyhow::Result<Vec<String>> {
    let (backups, now) = (place.backups().await?, Timestamp::now());
    for record in backups.iter().filter_map(Backup::record) {
        About::parse(&record.about).map_err(|why| anyhow!("{}: {why}", record.name))?;
    }
    // An unproved dump takes the place of no proved one, so all stay back to the last of those that are always kept.
    let counted = (1..).zip(backups.iter().filter_map(Backup::record).filter(|record| record.created <= now));
    let proved = Vec::from_iter(counted.filter(|(_, record)| !is_unproved(record)).map(|(count, _)| count));
    let last = proved.get(ALWAYS_KEPT - 1).copied().unwrap_or(backups.len());
    let keep = Keep { last, within: SignedDuration::from_hours(hours.into()), ..Keep::NEWEST };
    let deleted = place.prune(&keep, now).await?;
    Ok(deleted.iter().filter_map(|file| file.strip_suffix(DUMP)).map(Into::into).take(LISTED).collect())
}
