//! Stores a proved dump and reads it back. Only then may older ones go.

use anyhow::{Context as _, anyhow, bail};
use bko_apps_addons_core::dump::job::{LISTED, Report};
use bko_apps_addons_core::dump::{About, DUMP, Proof};
use bko_backup::{Backup, Keep, Place, Recipient, Upload};
use bko_base::printable;
use jiff::{SignedDuration, Timestamp};

use crate::job::Job;
use crate::take::Taken;

/// So many stay whatever their age, or the first backup after a long pause would be the only one.
const ALWAYS_KEPT: usize = 3;

pub(crate) async fn run(job: &Job<'_>) -> anyhow::Result<Report> {
    let (taken, place) = (job.note::<Taken>()?, job.place()?);
    let name = job.order.name.clone().context("the order names no backup")?;
    let file = tokio::fs::File::open(job.file()).await.context("cannot open the dump")?;
    let mut upload = Upload::begin_encrypted(&place, &format!("{name}{DUMP}"), taken.at).await?;
    let copied = upload.copy(file).await;
    if copied.as_ref().ok() != Some(&taken.digest) {
        upload.abort().await;
        bail!("the dump has changed on the Job's disk: {} were written, and {} read", taken.digest, copied?);
    }
    let proof = taken.counts.proof(taken.version);
    let recipients = Recipient::parse_list(&job.order.place.recipients.join("\n"))?;
    let recipients = recipients.iter().map(ToString::to_string).collect();
    let about = About { proof: proof.clone(), is_proved: true, key: Some(taken.key), recipients, settings: None };
    upload.finish(about.to_value()).await?;
    let mut report = Report { name, bytes: taken.digest.size, proof, expired: Vec::new(), warning: None };
    if let Some(hours) = job.order.retention_hours {
        match prune(&place, hours).await {
            Ok(expired) => report.expired = expired,
            Err(error) => report.warning = Some(printable::line(&format!("old backups are left: {error:#}"), 300)),
        }
    }
    Ok(report)
}

/// It deletes nothing beside a dump that this release does not understand.
async fn prune(place: &Place, hours: u32) -> anyhow::Result<Vec<String>> {
    for record in place.backups().await?.iter().filter_map(Backup::record) {
        Proof::parse(&record.about).map_err(|why| anyhow!("{}: {why}", record.name))?;
    }
    let keep = Keep { last: ALWAYS_KEPT, within: SignedDuration::from_hours(hours.into()), ..Keep::NEWEST };
    let deleted = place.prune(&keep, Timestamp::now()).await?;
    Ok(deleted.iter().filter_map(|file| file.strip_suffix(DUMP)).map(Into::into).take(LISTED).collect())
}
