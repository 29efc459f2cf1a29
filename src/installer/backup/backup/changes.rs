//! Writes a save if the installation has changed. IO: the API server and the backup location.
//!
//! A save is an archive without the large streams, such as dumps. Saves have their own folder, so no release counts
//! them as archives.

use anyhow::Result;
use bko_backup::{Place, Record, SUFFIX, name_at};
use bko_base::error::{Failure, failed, one_line};
use bko_engine::cli::report;
use jiff::SignedDuration;

use super::write::{Kind, Target};
use super::{Backup, expiry, fingerprint};
use crate::installation::{Found, Installation};
use crate::summary::Summary;
use crate::{blobs, shelf};

/// The pause before an unreadable image is tried again starts at a minute, and doubles so many times.
const MAX_RETRY_DOUBLINGS: u32 = 6;

impl Backup<'_> {
    /// Succeeds if `place` holds the whole present state afterwards, and returns whether that took a save.
    pub(super) async fn save_changes(
        &self,
        installation: &Installation,
        found: &Found,
        place: &Place,
    ) -> Result<bool, Failure> {
        let archives = shelf::of(place, &found.id)?;
        let saves = archives.below(shelf::SAVES)?;
        let recipients = self.recipients_of(installation).await?;
        let state = fingerprint::read(installation, found, self.contributors, &recipients).await?;
        let newest = [archives.last_good().await?, saves.last_good().await?];
        let newest = newest.into_iter().flatten().max_by_key(|record| record.created);
        let unchanged = newest.as_ref().filter(|record| Summary::of(record).fingerprint.as_ref() == Some(&state));
        if unchanged.is_some_and(|record| !Summary::of(record).incomplete) {
            return Ok(false);
        }

        let planned = self.plan(installation, found, Kind::Save).await?;
        if let Some(record) = unchanged {
            self.require_progress(record, &planned.manifest.left_out, &planned.manifest.failed)?;
        }
        let summary = Summary {
            fingerprint: self.confirm(Some(state), installation, found, &recipients).await,
            retries: unchanged.map_or(0, |record| Summary::of(record).retries.saturating_add(1)),
            ..Summary::default()
        };
        // An archive from a machine whose clock is ahead must not hide later changes from a restore.
        let after_newest = newest.and_then(|record| record.created.checked_add(SignedDuration::from_millis(1)).ok());
        let created = after_newest.map_or(self.started, |time| time.max(self.started));
        let target = Target { place: saves, name: name_at(created, SUFFIX), created, recipients, kind: Kind::Save };
        let written = self.write(&target, planned, summary).await;
        // After a failure too, or each attempt would leave its files behind.
        if let Err(error) = prune(&target.place).await {
            report::message(self.global, &format!("warning: cannot delete older saved changes: {}", one_line(&error)));
        }
        let written = written?;
        report::message(self.global, &format!("saved the changes as {}", written.location));
        match written.failed.as_slice() {
            [] => Ok(true),
            failures => Err(lacks(failures)),
        }
    }

    /// Fails if another save of the same state would lack what the incomplete `last` one lacks.
    fn require_progress(&self, last: &Record, left_out: &[String], failures: &[String]) -> Result<(), Failure> {
        let summary = Summary::of(last);
        if summary.left_out != left_out.join(" ") {
            return Ok(());
        }
        // Only an upload shows whether an image can be read again.
        let pause = SignedDuration::from_mins(1 << summary.retries.min(MAX_RETRY_DOUBLINGS));
        if summary.lacks_blobs && self.started.duration_since(last.verified) >= pause {
            return Ok(());
        }
        Err(match failures {
            [] => {
                failed("the last saved changes are missing an image or a source that cannot be read from the registry")
            }
            failures => lacks(failures),
        })
    }
}

fn lacks(failures: &[String]) -> Failure {
    failed(format!("the last saved changes are missing {}", failures.join("; ")))
}

/// Blobs are left to the next archive, so that a save never deletes one while that archive is written.
async fn prune(saves: &Place) -> Result<()> {
    for save in expiry::saves(&saves.backups().await?) {
        saves.remove(save).await?;
    }
    blobs::prune_lists_of_saves(saves).await
}
