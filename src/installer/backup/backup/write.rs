//! Writes one archive or save, and deletes the archives that have expired. IO: the location, and the families' streams.

use anyhow::Result;
use bko_backup::{ArchiveWriter, Keep, Place, Recipient};
use bko_base::error::one_line;
use bko_engine::cli::report;
use jiff::Timestamp;
use serde_json::{Value, json};

use super::written::Written;
use super::{Backup, expiry};
use crate::blobs::{self, IS_LISTED, Store, Tally};
use crate::layout::{Manifest, Planned};
use crate::shelf::{OF_CLUSTER, OF_STATE_DIR};
use crate::summary::Summary;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// An archive in a location, with its blobs beside it.
    Archive,
    /// An archive with its blobs inside.
    File,
    /// A save of changes, which shares the blobs of the archives.
    Save,
}

/// Where one archive goes.
pub(super) struct Target {
    pub(super) place: Place,
    pub(super) name: String,
    pub(super) created: Timestamp,
    pub(super) recipients: Vec<Recipient>,
    pub(super) kind: Kind,
}

impl Backup<'_> {
    /// `summary` has what only the caller knows: the fingerprint and the retries.
    pub(super) async fn write(&self, target: &Target, planned: Planned<'_>, summary: Summary) -> Result<Written> {
        let Target { place, name, created, recipients, kind } = target;
        let projects: Vec<_> = planned.families.iter().flat_map(|(_, saved)| saved.projects.clone()).collect();
        let mut archive = ArchiveWriter::begin(place, name, recipients, *created).await?;
        self.countdown.tick();
        let (manifest, tally) = match self.fill(&mut archive, target, planned).await {
            Ok(filled) => filled,
            Err(error) => {
                archive.abort().await;
                return Err(error);
            }
        };
        self.countdown.tick();
        let summary = Summary { projects: Some(projects.join(" ")), lacks_blobs: !tally.missed.is_empty(), ..summary };
        let about = about(&manifest, summary, *kind);
        let entries = archive.entries().to_vec();
        let record = archive.finish(about.clone(), about).await?;
        self.countdown.tick();
        let Manifest { not_held, missed, failed, dated, beside, .. } = manifest;
        Ok(Written {
            location: place.locate(name),
            digest: record.digest,
            entries,
            not_held,
            missed,
            failed,
            dated,
            beside,
            blobs: tally,
            deleted: Vec::new(),
            warning: None,
            archives: Vec::new(),
        })
    }

    /// Stores the blobs, and then writes the entries, whose manifest names the blobs that could not be read.
    async fn fill(
        &self,
        archive: &mut ArchiveWriter,
        target: &Target,
        mut planned: Planned<'_>,
    ) -> Result<(Manifest, Tally)> {
        let is_alone = target.kind == Kind::File;
        let all: Vec<_> = planned.families.iter_mut().flat_map(|(_, saved)| std::mem::take(&mut saved.blobs)).collect();
        let inside = all.iter().filter(|_| is_alone).flat_map(|it| &it.digests).map(|blob| blob.size);
        archive.reserve(planned.families.iter().map(|(_, saved)| saved.bytes).chain(inside).sum())?;
        let store = if all.is_empty() || is_alone {
            Store::Inside(&mut *archive)
        } else {
            planned.manifest.blobs = Some(blobs::tag(&target.recipients));
            let at = (&target.place, target.name.as_str());
            match target.kind {
                Kind::Save => Store::of_save(at, &target.recipients, &all, self.started).await?,
                _ => Store::beside(at, &target.recipients, &all, self.started).await?,
            }
        };
        let tally = store.save(&all, &self.countdown).await?;
        planned.manifest.add_failures(&tally.missed);
        let projects = tally.missed.iter().cloned().zip(tally.projects.iter().cloned());
        planned.manifest.phrase_projects.get_or_insert_default().extend(projects);
        Ok((planned.write(archive, &self.countdown).await?, tally))
    }

    /// An incomplete archive deletes nothing.
    pub(super) async fn prune(&self, place: &Place, keep: Option<Keep>, written: &mut Written) {
        let Some(keep) = keep.filter(|_| written.failed.is_empty()) else { return };
        let delete_archives = async {
            for archive in expiry::archives(place.backups().await?, &keep, Timestamp::now()) {
                place.remove(&archive).await?;
                written.deleted.push(archive.name);
            }
            anyhow::Ok(())
        };
        // A key that may not delete is a wise choice, and the new archive is good all the same.
        if let Err(error) = delete_archives.await {
            report::message(self.global, &format!("warning: cannot delete older archives: {}", one_line(&error)));
        }
        match blobs::prune(place, Timestamp::now()).await {
            Ok(count) => written.blobs.deleted = count,
            Err(error) => report::message(
                self.global,
                &format!("warning: cannot delete older parts of images: {}", one_line(&error)),
            ),
        }
        self.countdown.tick();
    }
}

/// What the unencrypted record says.
fn about(manifest: &Manifest, summary: Summary, kind: Kind) -> Value {
    let incomplete = !manifest.failed.is_empty();
    let mut about = json!(Summary {
        // Without a fingerprint, an incomplete archive is followed by a save, which may be able to read more.
        fingerprint: summary.fingerprint.filter(|_| kind == Kind::Save || !incomplete),
        left_out: manifest.left_out.join(" "),
        incomplete,
        has_gaps: !manifest.missed.is_empty(),
        ..summary
    });
    about["of"] = if manifest.record.is_some() { OF_CLUSTER } else { OF_STATE_DIR }.into();
    if manifest.blobs.is_some() {
        about[IS_LISTED] = true.into();
    }
    about
}
