//! What a backup has written beside the repository, and how it gets into it.
//!
//! A project knows the password, so it could write an index that keeps older snapshots from being restored. So it
//! writes only into a staging folder. The new packs are read back there and held against the new indexes, which may name
//! no others.

use std::collections::BTreeMap;

use anyhow::{Context as _, bail, ensure};
use bko_apps_data_core::restic::is_id;
use bko_backup::Place;
use bko_base::printable;
use serde::Deserialize;
use sha2::{Digest as _, Sha256};

use super::rclone::Rclone;

/// The longest index or snapshot.
const LONGEST: usize = 128 << 20;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct File {
    path: String,
    size: u64,
}

/// The files of a staging folder.
#[derive(Debug, Default, PartialEq)]
struct Staged {
    /// Their paths below `data`, with their sizes.
    packs: BTreeMap<String, u64>,
    indexes: Vec<String>,
}

impl Staged {
    /// It fails on a file that restic would not have written for this snapshot.
    fn of(files: Vec<File>, snapshot: &str) -> anyhow::Result<Self> {
        let (mut staged, mut has_snapshot) = (Self::default(), false);
        for File { path, size } in files {
            match Vec::from_iter(path.split('/'))[..] {
                ["data", fan, id] if is_id(id) && id.get(..2) == Some(fan) => {
                    staged.packs.insert(format!("{fan}/{id}"), size);
                }
                ["index", id] if is_id(id) => staged.indexes.push(id.into()),
                ["snapshots", id] if is_id(id) && id == snapshot => has_snapshot = true,
                ["locks", _] => {}
                _ => bail!("{:?} was sent, which is not part of its snapshot", printable::line(&path, 80)),
            }
        }
        ensure!(has_snapshot, "the reported snapshot was not sent");
        Ok(staged)
    }
}

/// Checks the folder `staging` of the place, and moves its packs, its indexes and then its snapshot into the
/// repository. Returns by how many bytes that has grown.
pub(super) fn admit(rclone: &Rclone<'_>, place: &Place, staging: &str, snapshot: &str) -> anyhow::Result<u64> {
    let job = rclone.job;
    let (from, to) = (place.below(staging)?, place.below(&rclone.repository)?);
    let listed =
        rclone.run(&["lsjson", "-R", "--files-only", "--no-modtime", "--no-mimetype", &format!("here:{staging}")])?;
    let files = if listed.is_empty() { Vec::new() } else { bko_base::json::from_slice(&listed)? };
    let Staged { packs, indexes } = Staged::of(files, snapshot)?;
    // It needs older packs too, so the check is not to see it.
    let file = job.wait(read(&from, "snapshots", snapshot))?;
    job.wait(from.below("snapshots")?.delete(snapshot))?;
    let mut added = file.len() as u64;
    if !indexes.is_empty() {
        job.wait(lend_keys(&to, &from))?;
        let checked = rclone.restic(rclone.url(staging), "check")?.run(&["check", "--no-lock", "--read-data"]);
        checked.context("the uploaded data cannot be read back completely, so none of it was kept")?;
        let list = job.scratch.join("packs");
        std::fs::write(&list, String::from_iter(packs.keys().map(|pack| format!("{pack}\n"))))?;
        let [source, target] = [staging, rclone.repository.as_str()].map(|folder| format!("here:{folder}/data"));
        let only = format!("--files-from-raw={}", list.display());
        rclone.run(&["move", "--ignore-existing", "--no-traverse", &only, &source, &target])?;
        crate::location::flush(&job.order.place)?;
        added += packs.values().sum::<u64>();
    }
    for index in &indexes {
        let file = job.wait(read(&from, "index", index))?;
        job.wait(store(&to, "index", index, &file))?;
        added += file.len() as u64;
    }
    job.wait(store(&to, "snapshots", snapshot, &file))?;
    Ok(added)
}

/// Makes a repository of the staging folder.
async fn lend_keys(repository: &Place, staging: &Place) -> anyhow::Result<()> {
    for key in ids(repository, "keys").await? {
        staging.below("keys")?.put(&key, &read(repository, "keys", &key).await?).await?;
    }
    staging.put("config", &repository.read("config").await?.bytes(LONGEST).await?).await
}

/// The files of restic in a folder of a repository.
pub(super) async fn ids(repository: &Place, folder: &str) -> anyhow::Result<Vec<String>> {
    Ok(repository.below(folder)?.list().await?.into_iter().map(|file| file.name).filter(|name| is_id(name)).collect())
}

/// A file whose name is its SHA-256.
async fn read(repository: &Place, folder: &str, id: &str) -> anyhow::Result<Vec<u8>> {
    let place = repository.below(folder)?;
    let bytes = place.read(id).await?.bytes(LONGEST).await?;
    ensure!(hex::encode(Sha256::digest(&bytes)) == id, "{} does not match the checksum in its name", place.locate(id));
    Ok(bytes)
}

/// Writes such a file unless it is there, and reads it back.
async fn store(repository: &Place, folder: &str, id: &str, bytes: &[u8]) -> anyhow::Result<()> {
    let place = repository.below(folder)?;
    if !place.has(id).await? {
        place.put(id, bytes).await?;
    }
    read(repository, folder, id).await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_files_of_one_snapshot_are_let_in() {
        let id = "0a".repeat(32);
        let of = |paths: &[&str]| {
            Staged::of(paths.iter().map(|path| File { path: path.replace("ID", &id), size: 7 }).collect(), &id)
        };
        let wanted = Staged { packs: [(format!("0a/{id}"), 7)].into(), indexes: vec![id.clone()] };
        assert_eq!(of(&["data/0a/ID", "index/ID", "locks/ID", "snapshots/ID"]).unwrap(), wanted);
        assert!(of(&["index/ID"]).unwrap_err().to_string().contains("was not sent"));
        for path in ["config", "keys/ID", "data/0b/ID", "data/ID", "index/0a/ID", "index/0a", "snapshots/0a"] {
            assert!(of(&["snapshots/ID", path]).unwrap_err().to_string().contains("not part of"), "{path}");
        }
    }
}
