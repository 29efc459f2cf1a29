//! Copies a restic repository, and gives the copy another password. IO: the backup location, files, and restic.

use std::path::Path;
use std::process::Stdio;

use anyhow::{Context as _, Result, ensure};
use bko_apps_data_core::restic::is_id;
use bko_backup::Place;
use bko_base::error::hinted;
use bko_base::printable;
use sha2::{Digest as _, Sha256};

/// restic's largest packs have 128 MiB.
const MAX_FILE_BYTES: usize = 256 << 20;
const CONFIG: &str = "config";

pub(super) async fn copy(source: &Place, target: &Place, old_password: &[u8], password: &str) -> Result<()> {
    // It is written last.
    if target.has(CONFIG).await? {
        return Ok(());
    }
    // A password only opens a file in `keys`, so restic needs neither the data nor the location.
    let scratch = tempfile::tempdir().context("cannot create a temporary folder")?;
    let local = Place::folder(scratch.path().join("repository"));
    let config = source.read(CONFIG).await?.bytes(MAX_FILE_BYTES).await?;
    local.put(CONFIG, &config).await?;
    copy_folder(source, &local, "keys").await?;
    change_password(scratch.path(), old_password, password).await?;
    copy_folder(&local, target, "keys").await?;
    for prefix in source.below("data")?.places().await? {
        copy_folder(source, target, &format!("data/{prefix}")).await?;
    }
    for folder in ["index", "snapshots"] {
        copy_folder(source, target, folder).await?;
    }
    target.put(CONFIG, &config).await
}

async fn copy_folder(source: &Place, target: &Place, folder: &str) -> Result<()> {
    let (source, target) = (source.below(folder)?, target.below(folder)?);
    for file in source.list().await? {
        if is_id(&file.name) && !target.has(&file.name).await? {
            let bytes = source.read(&file.name).await?.bytes(MAX_FILE_BYTES).await?;
            ensure!(hex::encode(Sha256::digest(&bytes)) == file.name, "{} is damaged", source.locate(&file.name));
            target.put(&file.name, &bytes).await?;
        }
    }
    Ok(())
}

async fn change_password(scratch: &Path, old: &[u8], new: &str) -> Result<()> {
    // Only their owner can read the files of a place.
    let files = Place::folder(scratch);
    files.put("old", old).await?;
    files.put("new", new.as_bytes()).await?;
    files.below("repository/locks")?.make().await?;
    let mut restic = tokio::process::Command::new("restic");
    restic.args(["key", "passwd", "--no-cache", "--repo=repository", "--password-file=old", "--new-password-file=new"]);
    restic.env_remove("RESTIC_REPOSITORY_FILE").env_remove("RESTIC_PASSWORD_COMMAND");
    let ended = restic.current_dir(scratch).stdin(Stdio::null()).output().await;
    let hint = "install restic 0.14 or later on this machine";
    let ended = ended.map_err(|error| hinted(format!("cannot start restic: {error}"), hint))?;
    ensure!(ended.status.success(), "restic: {}", printable::line(&String::from_utf8_lossy(&ended.stderr), 400));
    Ok(())
}
