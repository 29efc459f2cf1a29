//! Which installation may write to a backup location. IO: the location.
//!
//! ```text
//! installations/ID/heartbeat.json    overwritten at an interval for as long as the installation runs
//! installations/ID/replaced.json     written once, by the restore that takes the installation's place
//! installations/clock.json           overwritten by a restore, to read the location's own time
//! ```

use std::fmt;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bko_base::error::hinted;
use bko_base::printable;
use jiff::Timestamp;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::place::Place;

const FOLDER: &str = "installations";
const HEARTBEAT: &str = "heartbeat.json";
const REPLACED: &str = "replaced.json";
const CLOCK: &str = "clock.json";
/// The version of all three files.
const FORMAT: u32 = 1;
const MAX_FILE_BYTES: usize = 64 << 10;

/// The installation on whose behalf a process writes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Writer {
    /// The ID in `archives/ID/`.
    pub installation: String,
    /// Whether it was made by a restore drill.
    pub drill: bool,
}

/// The error of an installation that must not write. Trying again does not help.
#[derive(Debug)]
pub enum NotOwner {
    /// It is a restore drill.
    Drill,
    /// A restore has replaced it.
    Replaced {
        /// The URL or path of the file that says so.
        marker: String,
    },
}

impl fmt::Display for NotOwner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Drill => f.write_str(
                "this installation is a restore drill, which only reads the backup location; hint: to get an \
                     installation that takes backups, restore on an empty cluster without --drill",
            ),
            Self::Replaced { marker } => write!(
                f,
                "this installation was replaced by a restore, and no longer writes to the backup location; \
                     hint: shut it down or give it another backup.url; only if the restored installation is gone, \
                     delete {marker}"
            ),
        }
    }
}

impl std::error::Error for NotOwner {}

/// The last sign of life of an installation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Heartbeat {
    /// When it was written, by the clock of the location.
    pub written: Timestamp,
    /// How often the installation writes one.
    pub interval: Duration,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct HeartbeatFile {
    format: u32,
    interval_seconds: u64,
}

#[derive(Serialize, Deserialize)]
struct ReplacedFile {
    format: u32,
    by: String,
}

impl Writer {
    /// Fails with [`NotOwner`] unless it may write and delete in the location `root`.
    pub async fn require_ownership(&self, root: &Place) -> Result<()> {
        ensure!(!self.drill, NotOwner::Drill);
        let folder = folder(root, &self.installation)?;
        ensure!(!folder.has(REPLACED).await?, NotOwner::Replaced { marker: folder.locate(REPLACED) });
        Ok(())
    }

    /// Shows that the installation still runs, unless it may not write.
    pub async fn send_heartbeat(&self, root: &Place, interval: Duration) -> Result<()> {
        self.require_ownership(root).await?;
        let file = HeartbeatFile { format: FORMAT, interval_seconds: interval.as_secs() };
        folder(root, &self.installation)?.overwrite(HEARTBEAT, &serde_json::to_vec(&file)?).await
    }
}

fn folder(root: &Place, installation: &str) -> Result<Place> {
    root.below(FOLDER)?.below(installation)
}

async fn modified(folder: &Place, name: &str) -> Result<Option<Timestamp>> {
    Ok(folder.list().await?.into_iter().find(|object| object.name == name).map(|object| object.modified))
}

async fn read<T: DeserializeOwned>(folder: &Place, name: &str) -> Result<T> {
    let location = folder.locate(name);
    let damaged = |error: serde_json::Error| {
        hinted(
            format!("{location} is damaged: {error}"),
            "make sure that the installation that wrote this file is shut down, and delete the file",
        )
    };
    let bytes = folder.read(name).await?.bytes(MAX_FILE_BYTES).await?;
    let file: serde_json::Value = bko_base::json::from_slice(&bytes).map_err(damaged)?;
    ensure!(
        file["format"].as_u64() <= Some(FORMAT.into()),
        hinted(format!("{location} was written by a later release"), "use that release")
    );
    Ok(bko_base::json::from_value(&file).map_err(damaged)?)
}

/// The IDs of the installations that have sent a heartbeat, or were replaced.
pub async fn installations(root: &Place) -> Result<Vec<String>> {
    root.below(FOLDER)?.places().await
}

/// `None` for an installation that has never sent one.
pub async fn last_heartbeat(root: &Place, installation: &str) -> Result<Option<Heartbeat>> {
    let folder = folder(root, installation)?;
    let Some(written) = modified(&folder, HEARTBEAT).await? else { return Ok(None) };
    let file: HeartbeatFile = read(&folder, HEARTBEAT).await?;
    Ok(Some(Heartbeat { written, interval: Duration::from_secs(file.interval_seconds) }))
}

/// The installation that has replaced this one.
pub async fn successor(root: &Place, installation: &str) -> Result<Option<String>> {
    let folder = folder(root, installation)?;
    if !folder.has(REPLACED).await? {
        return Ok(None);
    }
    Ok(Some(printable::line(&read::<ReplacedFile>(&folder, REPLACED).await?.by, 64)))
}

/// The installation that writes this one's backups today: itself, or the last of its successors.
pub async fn current(root: &Place, installation: &str) -> Result<String> {
    let (mut current, mut earlier) = (installation.to_owned(), Vec::new());
    while let Some(next) = successor(root, &current).await? {
        ensure!(
            !earlier.contains(&next),
            hinted(
                "installations have replaced each other in a loop",
                &format!("delete {}", folder(root, &current)?.locate(REPLACED))
            )
        );
        earlier.push(std::mem::replace(&mut current, next));
    }
    Ok(current)
}

/// Makes `new` the only one that may write the backups of `old`. It is safe to repeat.
pub async fn replace(root: &Place, old: &str, new: &str) -> Result<()> {
    let owner = current(root, old).await?;
    if owner != new {
        Writer { installation: new.to_owned(), drill: false }.require_ownership(root).await?;
        let file = ReplacedFile { format: FORMAT, by: new.to_owned() };
        folder(root, &owner)?.put(REPLACED, &serde_json::to_vec(&file)?).await?;
    }
    // Not every S3 server refuses the second of two writes.
    ensure!(
        current(root, old).await? == new,
        hinted(format!("another restore has just taken over {root}"), "stop one of the two restores")
    );
    Ok(())
}

/// The present time by the clock that dates the location's objects. It needs the right to write.
pub async fn clock(root: &Place) -> Result<Timestamp> {
    let folder = root.below(FOLDER)?;
    folder.overwrite(CLOCK, format!("{{\"format\":{FORMAT}}}").as_bytes()).await?;
    modified(&folder, CLOCK).await?.with_context(|| format!("{folder} does not list what was just written to it"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    async fn may_write(root: &Place, installation: &str) -> bool {
        let sent = Writer { installation: installation.into(), drill: false }.send_heartbeat(root, MINUTE).await;
        sent.map_err(|error| assert!(error.is::<NotOwner>(), "{error:#}")).is_ok()
    }

    #[tokio::test]
    async fn only_the_last_restore_of_an_archive_may_write() {
        let folder = tempfile::tempdir().unwrap();
        let root = Place::folder(folder.path());
        assert!(may_write(&root, "lost").await && may_write(&root, "lost").await);
        let last = last_heartbeat(&root, "lost").await.unwrap();
        assert_eq!(last.unwrap().interval, MINUTE);
        for new in ["first", "second", "second"] {
            replace(&root, "lost", new).await.unwrap();
        }
        assert!(replace(&root, "lost", "first").await.unwrap_err().is::<NotOwner>());
        for (installation, may) in [("lost", false), ("first", false), ("second", true), ("unrelated", true)] {
            assert_eq!(may_write(&root, installation).await, may, "{installation}");
        }
        assert_eq!(last_heartbeat(&root, "lost").await.unwrap(), last);
    }

    #[tokio::test]
    async fn a_drill_sends_no_heartbeat() {
        let folder = tempfile::tempdir().unwrap();
        let (root, drill) = (Place::folder(folder.path()), Writer { installation: "copy".into(), drill: true });
        assert!(drill.send_heartbeat(&root, MINUTE).await.unwrap_err().is::<NotOwner>());
        assert!(root.places().await.unwrap().is_empty());
    }
}
