//! Keeps a Job from filling its node's disk. IO: measures the file system.
//!
//! Every check reads the free space again, so Jobs that run at once see what the others have written.

use std::io::{self, ErrorKind, Read, Write};
use std::path::Path;

use bko_apps_data_core::job_failure::{Failure, Reason};
use bko_backup::local::Space;
use bko_base::quantity::size;

const FREE_SPACE: &str = "free disk space on the node; `bko-install cluster usage` shows what uses it";
/// The most that essential work leaves free beyond the eviction threshold.
const MAX_MARGIN: u64 = 1 << 30;

/// How far some work may fill the disk.
#[derive(Clone, Copy)]
pub(crate) enum Priority {
    /// Taking or restoring a backup leaves the 5% at which k3s evicts pods, and a margin of up to 2%.
    Essential,
    /// A verification or a copy leaves a sixth free, so it stops first. A default kubelet evicts pods at 15%.
    Optional,
}

/// The size of a file system and its free space, in bytes.
#[derive(Clone, Copy)]
pub(crate) struct Disk {
    total: u64,
    free: u64,
}

impl Disk {
    pub(crate) fn of(path: &Path) -> io::Result<Self> {
        Space::of(path).map(|Space { total, free }| Self { total, free })
    }

    /// How many bytes new work may write.
    pub(crate) fn usable(self, priority: Priority) -> u64 {
        self.free.saturating_sub(self.reserve(priority)).max(self.negligible())
    }

    fn reserve(self, priority: Priority) -> u64 {
        match priority {
            Priority::Essential => self.total / 20 + (self.total / 50).min(MAX_MARGIN),
            Priority::Optional => self.total / 6,
        }
    }

    /// Work of this size may use the reserve, so that small databases keep their backups on a disk that others fill.
    fn negligible(self) -> u64 {
        self.free / 20
    }

    fn admits(self, priority: Priority, written: u64, more: u64) -> bool {
        self.reserve(priority).saturating_add(more) <= self.free || written.saturating_add(more) <= self.negligible()
    }
}

/// Fails unless work that has `written` so many bytes to the disk of `path` may write `more`.
pub(crate) fn check(path: &Path, priority: Priority, written: u64, more: u64) -> Result<(), Failure> {
    // A file system that reports no size must not prevent backups.
    let measured = Disk::of(path).ok().filter(|disk| disk.total > 0);
    let Some(disk) = measured.filter(|disk| !disk.admits(priority, written, more)) else { return Ok(()) };
    let [needed, free, reserve] = [written.saturating_add(more), disk.free, disk.reserve(priority)].map(size);
    let message =
        format!("the node's disk is too full for {needed} or more: {free} is free, and {reserve} must stay free");
    Err(Failure::new(Reason::DiskSpace, message).hint(FREE_SPACE))
}

/// A stream whose bytes end up in `folder`. It fails before they fill the disk.
pub(crate) struct Guarded<'a, T> {
    stream: T,
    folder: &'a Path,
    priority: Priority,
    bytes: u64,
}

impl<'a, T> Guarded<'a, T> {
    pub(crate) fn new(stream: T, folder: &'a Path, priority: Priority) -> Self {
        Self { stream, folder, priority, bytes: 0 }
    }

    fn admit(&mut self, count: usize) -> io::Result<()> {
        check(self.folder, self.priority, self.bytes, count as u64).map_err(into_io)?;
        self.bytes += count as u64;
        Ok(())
    }
}

impl<T: Read> Read for Guarded<'_, T> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.stream.read(buffer)?;
        self.admit(count).map(|()| count)
    }
}

impl<T: Write> Write for Guarded<'_, T> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.admit(bytes.len())?;
        self.stream.write_all(bytes).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.stream.flush()
    }
}

/// Wraps the failure of a [`check`] for code that returns IO errors.
pub(crate) fn into_io(failure: Failure) -> io::Error {
    io::Error::new(ErrorKind::StorageFull, failure)
}

/// Unwraps such a failure with its reason and hint. Other errors stay as they are.
pub(crate) fn from_io(error: io::Error) -> anyhow::Error {
    let error = anyhow::Error::new(error);
    let failure = error
        .chain()
        .find_map(|cause| cause.downcast_ref::<io::Error>()?.get_ref()?.downcast_ref::<Failure>().cloned());
    failure.map_or(error, anyhow::Error::new)
}

#[cfg(test)]
mod tests {
    use super::Priority::{Essential, Optional};
    use super::*;

    /// A disk of 40 GB, in megabytes.
    fn disk(free: u64) -> Disk {
        Disk { total: 40_000, free }
    }

    #[test]
    fn a_dump_fits_where_its_verification_does_not() {
        assert_eq!([Essential, Optional].map(|priority| disk(8000).usable(priority)), [5200, 1334]);
        assert!(disk(8000).admits(Essential, 0, 2000) && !disk(8000).admits(Optional, 0, 2000));
        assert!(disk(4000).admits(Optional, 150, 50) && !disk(4000).admits(Optional, 150, 51));
    }

    #[test]
    fn a_large_disk_that_is_mostly_full_still_takes_backups() {
        let usable_mib = |total: u64, free: u64| {
            let disk = Disk { total: total << 30, free: free << 30 };
            [Essential, Optional].map(|priority| disk.usable(priority) >> 20)
        };
        assert_eq!(usable_mib(252, 15), [1433, 768]);
        assert_eq!(usable_mib(2000, 140), [39 << 10, 7 << 10]);
    }

    #[test]
    fn four_jobs_at_once_stop_before_the_eviction_threshold() {
        for (priority, left) in [(Essential, 2800), (Optional, 6700)] {
            let (mut free, mut written) = (12_000, [0; 4]);
            for job in (0..4).cycle().take(1000) {
                if disk(free).admits(priority, written[job], 100) {
                    written[job] += 100;
                    free -= 100;
                }
            }
            assert_eq!(free, left);
        }
    }

    #[test]
    fn a_refusal_keeps_its_reason_and_hint_through_a_stream() {
        let folder = tempfile::tempdir().unwrap();
        let error = from_io(into_io(check(folder.path(), Essential, 0, 1 << 60).unwrap_err()));
        let failure = Failure::from_error(error.as_ref());
        assert!(failure.reason == Reason::DiskSpace && failure.hint.as_deref() == Some(FREE_SPACE), "{failure}");
    }
}
