//! Deletes older backups of databases from the server's own disk while that is short of space. IO: that folder.
//!
//! Only restic can free the space of a volume, a bucket or a Redis, so the Job of their next backup does that.

use anyhow::Result;
use bko_apps_data_jobs::trim::{oldest_base, oldest_dump};
use bko_backup::Place;

use super::inventory;

/// Deletes at most one dump and one base of each database, so that all keep a similar history. Returns how many.
pub(super) async fn oldest(root: &Place) -> Result<usize> {
    let mut deleted = 0;
    for data in inventory::list(root, &[]).await? {
        let Some(log) = data.log_folder().filter(|_| root.is_short(0)) else { continue };
        deleted += usize::from(oldest_dump(&root.below(&data.folder())?).await?);
        deleted += usize::from(root.is_short(0) && oldest_base(&root.below(&log)?).await?);
    }
    Ok(deleted)
}
