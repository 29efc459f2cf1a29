//! The backup location on the server's own disk: what it covers, and how much of that disk it may take. IO: measures
//! the file system.
//!
//! The shares continue the disk's policy for apps: build caches go from 75%, builds fail from 82%, and apps are stopped
//! from 90%.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::{fs, io};

use bko_base::error::{Problem, hinted};
use bko_base::quantity::size;

/// The folder. It is outside `/var/lib/rancher/k3s` and `/var/lib/kubelet`, which the uninstaller of k3s deletes.
pub const FOLDER: &str = "/var/lib/bko-backups";

/// The used share of the disk, in percent, from which older backups are deleted.
const TRIM_PERCENT: u64 = 75;
/// The share of the disk that backups keep for their history, unless a new backup would have to wait.
const RESERVED_PERCENT: u64 = 5;
/// The used share that no large backup may take the disk beyond.
const LIMIT_PERCENT: u64 = 80;
/// The limit for a small backup, so that logs and small databases keep theirs on a disk that others fill.
const SMALL_LIMIT_PERCENT: u64 = 88;
/// A backup is small up to this fraction of the disk.
const SMALL_DIVISOR: u64 = 200;
/// Files up to this size always fit. Among them is the record without which a finished backup would not count.
const NEGLIGIBLE_BYTES: u64 = 64 << 10;

/// Whether the backups survive the loss of the server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Coverage {
    /// Nothing is backed up.
    NoLocation,
    /// Mistakes can be undone, but the backups are lost with the server.
    OwnDisk,
    /// The backups are in a bucket, or in a folder of the user's choice.
    Outside,
}

impl Coverage {
    /// The coverage of the value `backup.url`, which is empty if there is no location. Pure.
    pub fn of(url: &str) -> Self {
        match url.trim_end_matches('/') {
            "" => Self::NoLocation,
            FOLDER => Self::OwnDisk,
            _ => Self::Outside,
        }
    }

    /// What is not covered, and the command that fixes it.
    pub fn warning(self) -> Option<String> {
        let cause = match self {
            Self::NoLocation => "nothing is backed up",
            Self::OwnDisk => "the backups are on its own disk",
            Self::Outside => return None,
        };
        let command = "bko-install cluster backup-location s3://BUCKET/PREFIX";
        Some(format!(
            "the loss of this server is not covered, because {cause}; set an outside location with `{command}`"
        ))
    }
}

/// The space that the files below a folder take. Those that go meanwhile, or cannot be read, are left out.
pub fn used_bytes(folder: &Path) -> u64 {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let of_entry = |entry: fs::DirEntry| match entry.metadata() {
        Ok(metadata) if metadata.is_dir() => used_bytes(&entry.path()),
        Ok(metadata) => metadata.blocks() * 512,
        Err(_) => 0,
    };
    entries.map(of_entry).sum()
}

/// The size of a file system and its free space, in bytes.
#[derive(Clone, Copy, Debug)]
pub struct Space {
    /// The size.
    pub total: u64,
    /// What an ordinary user can still write.
    pub free: u64,
}

impl Space {
    /// Measures the file system that holds `path`.
    pub fn of(path: &Path) -> io::Result<Self> {
        let stats = rustix::fs::statvfs(path)?;
        let [total, free] = [stats.f_blocks, stats.f_bavail].map(|blocks| blocks.saturating_mul(stats.f_frsize));
        Ok(Self { total, free })
    }

    /// Whether older backups should be deleted before `more` bytes are written. `backups` measures all of them, and is
    /// called only on a full disk.
    pub fn is_short(self, more: u64, backups: impl FnOnce() -> u64) -> bool {
        self.exceeds(TRIM_PERCENT, more)
            && (self.admit(0, more).is_err() || backups() > self.total / 100 * RESERVED_PERCENT)
    }

    /// Fails unless a backup that has `written` so many bytes may write `more`.
    pub fn admit(self, written: u64, more: u64) -> Result<(), Problem> {
        let bytes = written.saturating_add(more);
        let limit = if bytes <= self.total / SMALL_DIVISOR { SMALL_LIMIT_PERCENT } else { LIMIT_PERCENT };
        if bytes <= NEGLIGIBLE_BYTES || !self.exceeds(limit, more) {
            return Ok(());
        }
        let message = format!(
            "the backup waits for disk space: {} or more would fill the server's disk beyond {limit}%",
            size(bytes)
        );
        let hint = "free space with `bko-install cluster usage`, or move the backups with `cluster backup-location`";
        Err(hinted(message, hint))
    }

    fn exceeds(self, percent: u64, more: u64) -> bool {
        // A file system that reports no size must not prevent backups.
        self.total > 0 && self.total.saturating_sub(self.free).saturating_add(more) > self.total / 100 * percent
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GIB: u64 = 1 << 30;

    fn used(percent: u64) -> Space {
        Space { total: 100 * GIB, free: (100 - percent) * GIB }
    }

    #[test]
    fn only_an_outside_location_covers_the_loss_of_the_server() {
        let all = ["", "/var/lib/bko-backups/", "/mnt/nas/bko", "s3://acme/prod"].map(Coverage::of);
        assert_eq!(all, [Coverage::NoLocation, Coverage::OwnDisk, Coverage::Outside, Coverage::Outside]);
        assert_eq!(all.map(|coverage| coverage.warning().is_some()), [true, true, false, false]);
    }

    #[test]
    fn older_backups_go_before_a_new_one_has_to_wait() {
        assert_eq!([0, 5, 6].map(|more| used(70).is_short(more * GIB, || 6 * GIB)), [false, false, true]);
        assert_eq!([10, 11].map(|more| used(70).admit(0, more * GIB).is_ok()), [true, false]);
        let error = used(80).admit(3 * GIB, 1).unwrap_err().line();
        assert!(error.contains("waits for disk space") && error.contains("beyond 80%"), "{error}");
    }

    #[test]
    fn a_small_history_goes_only_for_a_backup_that_would_have_to_wait() {
        assert_eq!([0, 2, 3].map(|more| used(78).is_short(more * GIB, || 5 * GIB)), [false, false, true]);
        assert!(!used(95).is_short(0, || 5 * GIB));
    }

    #[test]
    fn small_backups_continue_for_longer_and_stop_before_apps_do() {
        assert_eq!([87, 88].map(|percent| used(percent).admit(0, 16 << 20).is_ok()), [true, false]);
        assert!(used(99).admit(0, 4096).is_ok());
    }
}
