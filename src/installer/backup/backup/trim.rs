//! Deletes older backups from the server's own disk as that fills. IO: that folder.

use anyhow::Result;
use bko_backup::{Backup, Keep, Place};
use jiff::Timestamp;

use super::expiry;
use crate::blobs;
use crate::contract::Contributor;
use crate::summary::Summary;

/// Deletes the oldest archive of a shelf that the shortest retention would, and returns whether there was one.
async fn oldest_archive(shelf: &Place) -> Result<bool> {
    let (all, now) = (shelf.backups().await?, Timestamp::now());
    let expired = expiry::archives(all.clone(), &Keep::NEWEST, now);
    let spare = expired.iter().filter(|archive| !is_last_of_a_project(archive, &all, now));
    let Some(oldest) = spare.min_by_key(|archive| archive.created) else { return Ok(false) };
    shelf.remove(oldest).await.map(|()| true)
}

/// Such an archive has the only settings, config vars and key of an app that was destroyed since.
fn is_last_of_a_project(archive: &Backup, all: &[Backup], now: Timestamp) -> bool {
    let Some(own) = Summary::of_backup(archive) else { return false };
    let later = all.iter().filter(|other| other.created > archive.created && other.created <= now);
    let later =
        Vec::from_iter(later.filter_map(Summary::of_backup).filter(|other| own.incomplete || !other.incomplete));
    match &own.projects {
        Some(names) => names.split_whitespace().any(|name| !later.iter().any(|other| other.may_hold(name))),
        // Earlier releases did not note their projects.
        None => later.iter().all(|other| other.projects.is_some()),
    }
}

/// Makes space for an archive as large as the last one.
pub(super) async fn before_archive(shelf: &Place) -> Result<()> {
    if shelf.own_disk().is_none() {
        return Ok(());
    }
    let bytes = shelf.last_good().await?.map_or(0, |record| record.digest.size);
    while shelf.is_short(bytes) {
        let is_deleted = oldest_archive(shelf).await?;
        blobs::prune(shelf, Timestamp::now()).await?;
        if !is_deleted {
            break;
        }
    }
    Ok(())
}

/// Deletes the oldest backups of every kind in turns, until the disk has space or only the newest are left. Returns how
/// many. Blobs are left to the next archive, which may be writing them.
pub(super) async fn all(root: &Place, shelf: &Place, contributors: &[Contributor]) -> Result<usize> {
    let mut deleted = 0;
    while root.is_short(0) {
        let before = deleted;
        deleted += usize::from(oldest_archive(shelf).await?);
        for contributor in contributors {
            deleted += (contributor.trim)(root).await?;
        }
        if deleted == before {
            break;
        }
    }
    Ok(deleted)
}

#[cfg(test)]
mod tests {
    use bko_backup::Upload;
    use serde_json::json;

    use super::*;

    #[tokio::test]
    async fn the_newest_archive_and_the_last_one_of_a_destroyed_app_stay() {
        let root = tempfile::tempdir().unwrap();
        let shelf = Place::folder(root.path());
        for (second, projects) in (1..).zip(["blog shop", "blog shop", "shop", "shop"]) {
            let created = Timestamp::from_second(second).unwrap();
            let mut upload = Upload::begin_encrypted(&shelf, &format!("{second}.age"), created).await.unwrap();
            upload.write(b"objects").await.unwrap();
            upload.finish(json!({"projects": projects})).await.unwrap();
        }
        for (is_deleted, left) in [(true, "4.age 3.age 2.age"), (true, "4.age 2.age"), (false, "4.age 2.age")] {
            assert_eq!(oldest_archive(&shelf).await.unwrap(), is_deleted);
            assert_eq!(Vec::from_iter(shelf.backups().await.unwrap().into_iter().map(|it| it.name)).join(" "), left);
        }
    }
}
