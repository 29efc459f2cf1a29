//! Restores a snapshot from the place as a stream, and compares it with what was read.
//!
//! No file of a project is made beside the bucket's key, and nothing reaches the Job's disk unencrypted.

use std::io::{self, Read};

use anyhow::ensure;
use bko_apps_data_core::restic::{Contents, Kind, Saved};
use serde_json::Value;

use super::job::Job;
use super::program::Restic;
use super::rclone::Rclone;
use crate::job::Hashed;
use crate::space::{Disk, Priority};

/// The Job's disk, if the order does not say.
const DISK: u64 = 20 << 30;

/// The outer error is that of the place, and says nothing of the snapshot.
pub(super) fn run(job: &Job<'_>, rclone: &Rclone<'_>, saved: &Saved) -> anyhow::Result<anyhow::Result<()>> {
    let (stored, copy) = (format!("here:{}", rclone.repository), job.scratch.join("copy").display().to_string());
    // restic asks for each small file alone, which takes a bucket much longer than all packs do.
    if job.order.kind != Kind::Volume || rclone.is_folder() || !fits(job, rclone, &stored)? {
        return Ok(compare(&rclone.restic(rclone.url(&rclone.repository), "proof")?, job.order.kind, saved));
    }
    rclone.run(&["copy", "--fast-list", &stored, &copy])?;
    let compared = compare(&rclone.restic(copy.clone(), "proof")?, job.order.kind, saved);
    std::fs::remove_dir_all(copy)?;
    Ok(compared)
}

/// Beyond its share the pod would be evicted, and on a full disk other pods too.
fn fits(job: &Job<'_>, rclone: &Rclone<'_>, stored: &str) -> anyhow::Result<bool> {
    let size: Value = bko_base::json::from_slice(&rclone.run(&["size", "--json", "--fast-list", stored])?)?;
    // Four Jobs may measure the same free space at once.
    let share = Disk::of(job.scratch)?.usable(Priority::Optional) / 4;
    let room = (job.order.disk_bytes.unwrap_or(DISK) / 4 * 3).min(share);
    Ok(size["bytes"].as_u64().is_some_and(|bytes| bytes <= room))
}

/// restic holds each piece of a file against the SHA-256 that it had when it was read.
fn compare(restic: &Restic, kind: Kind, saved: &Saved) -> anyhow::Result<()> {
    if kind != Kind::Volume {
        return restic.dump(&saved.snapshot, kind.entry(), |file| Hashed::new(file).expect_all_of(saved));
    }
    if let Some(copies) = &saved.sqlite {
        compare_folder(restic, &format!("{}:{}", saved.snapshot, copies.folder), copies.contents)?;
    }
    compare_folder(restic, &format!("{}:/{}", saved.snapshot, kind.entry()), saved.contents)
}

fn compare_folder(restic: &Restic, folder: &str, read: Contents) -> anyhow::Result<()> {
    let found = restic.dump(folder, "", count)?;
    // In restic's tar, a pipe or a device may be an empty file.
    let [sent, received] = [read, found].map(|contents| contents.describe(Kind::Volume));
    ensure!(found.bytes == read.bytes && found.count >= read.count, "{sent} were read, and {received} came back");
    Ok(())
}

fn count(tar: &mut dyn Read) -> anyhow::Result<Contents> {
    let (mut archive, mut found) = (tar::Archive::new(tar), Contents::default());
    for entry in archive.entries()? {
        let mut entry = entry?;
        found.count += u64::from(entry.header().entry_type().is_file());
        found.bytes += io::copy(&mut entry, &mut io::sink())?;
    }
    Ok(found)
}
